//! Prints tables. No cell is cut: on a terminal, the columns that don't fit continue below each row.

use std::io::{self, Write};

use textwrap::core::display_width;

use crate::base::text::{escaped, wrapped};
use crate::base::util::table::aligned;

/// Number of rows from which the widths of the columns are computed.
const MEASURED_ROWS_MAX: usize = 500;

/// The space between two columns.
const GAP: usize = 2;

/// A wide column stays in the first line of the rows if at least this many characters are left for
/// it. Only those of its cells that don't fit then move below their row.
const ROOM_MIN: usize = 20;

/// A column.
#[derive(Clone, Copy, Debug)]
pub(super) struct Column {
    /// The text in the table's first line.
    heading: &'static str,
    /// Shortens a cell for a terminal. Other outputs get the whole cell.
    short: fn(&str) -> String,
}

impl Column {
    pub(super) const fn new(heading: &'static str) -> Self {
        Self { heading, short: str::to_owned }
    }

    /// Shortens the cells with a function if the output is a terminal.
    pub(super) const fn in_short(self, short: fn(&str) -> String) -> Self {
        Self { short, ..self }
    }
}

/// A row: a cell for each column.
pub(super) type AuditRow = Vec<String>;

/// A table that buffers rows until the widths are known, and then prints each row at once.
pub(super) struct Table<W> {
    out: W,
    columns: &'static [Column],
    /// Width of the terminal. `None` if the output is no terminal, or if lines may be longer.
    terminal: Option<usize>,
    /// The widths of the columns in a row's first line.
    widths: Vec<usize>,
    /// Rows that are buffered until the widths are known; `None` from then on.
    waiting: Option<Vec<AuditRow>>,
}

impl<W: Write> Table<W> {
    /// Returns an empty table with these columns.
    pub(super) fn new(out: W, columns: &'static [Column], terminal: Option<usize>) -> Self {
        let widths = columns.iter().map(|column| column.heading.len()).collect();
        Self { out, columns, terminal, widths, waiting: Some(Vec::new()) }
    }

    /// Adds a row.
    pub(super) fn row(&mut self, mut row: AuditRow) -> io::Result<()> {
        for (cell, column) in row.iter_mut().zip(self.columns) {
            let short = if self.terminal.is_some() { (column.short)(cell) } else { cell.clone() };
            *cell = escaped(&short);
        }
        match &mut self.waiting {
            Some(waiting) => {
                waiting.push(row);
                if waiting.len() >= MEASURED_ROWS_MAX { self.settle() } else { Ok(()) }
            }
            None => self.print(&row),
        }
    }

    /// Computes the widths and prints the headings and the buffered rows. Later rows are printed at
    /// once.
    pub(super) fn settle(&mut self) -> io::Result<()> {
        // Without a row, keep buffering: an empty table gets no headings.
        let Some(waiting) = self.waiting.take_if(|waiting| !waiting.is_empty()) else {
            return self.out.flush();
        };

        for row in &waiting {
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = (*width).max(display_width(cell));
            }
        }

        self.widths.truncate(self.count_fitting_columns());
        let columns = self.columns.iter().take(self.widths.len());
        self.print(&columns.map(|column| column.heading.to_owned()).collect::<AuditRow>())?;
        for row in &waiting {
            self.print(row)?;
        }
        self.out.flush()
    }

    fn count_fitting_columns(&self) -> usize {
        let mut room = self.terminal.unwrap_or(usize::MAX);
        let fitting = self.widths.iter().take_while(|width| {
            let fits = room >= ROOM_MIN.min(**width);
            room = room.saturating_sub(**width + GAP);
            fits
        });
        fitting.count().max(1)
    }

    /// Prints text below the table, after an empty line if a table was printed.
    pub(super) fn below(&mut self, text: &str) -> io::Result<()> {
        let has_printed_table = self.waiting.is_none();
        if has_printed_table {
            writeln!(self.out)?;
        }
        for line in text.lines() {
            writeln!(self.out, "{}", wrapped(line, self.terminal, "  "))?;
        }
        self.out.flush()
    }

    /// Prints as many cells in a line as fit, and the others below it, with their headings.
    fn print(&mut self, row: &[String]) -> io::Result<()> {
        let mut cells: AuditRow = row.iter().take(self.widths.len()).cloned().collect();
        let mut line = self.align(&cells);
        while cells.len() > 1 && self.terminal.is_some_and(|width| display_width(&line) > width) {
            cells.pop();
            line = self.align(&cells);
        }
        writeln!(self.out, "{line}")?;

        let others = self.columns.iter().zip(row).skip(cells.len());
        let labelled: Vec<String> = others
            .filter(|(_, cell)| !cell.is_empty())
            .map(|(column, cell)| format!("{}: {cell}", column.heading.to_lowercase()))
            .collect();
        if labelled.is_empty() {
            return Ok(());
        }

        let together = format!("  {}", labelled.join("  "));
        if self.terminal.is_none_or(|width| display_width(&together) <= width) {
            return writeln!(self.out, "{together}");
        }
        for cell in labelled {
            writeln!(self.out, "{}", wrapped(&format!("  {cell}"), self.terminal, "    "))?;
        }
        Ok(())
    }

    fn align(&self, cells: &[String]) -> String {
        aligned(&[cells.to_vec()], &self.widths).concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[Column] = &[Column::new("NAME"), Column::new("USER"), Column::new("RULES")];

    fn row(name: &str, user: &str, rules: &str) -> AuditRow {
        vec![name.into(), user.into(), rules.into()]
    }

    fn printed(rows: &[AuditRow], terminal: Option<usize>) -> String {
        let mut table = Table::new(Vec::new(), COLUMNS, terminal);
        for row in rows {
            table.row(row.clone()).unwrap();
        }

        table.settle().unwrap();
        String::from_utf8(table.out).unwrap()
    }

    #[test]
    fn columns_are_as_wide_as_their_cells() {
        let rows = [row("a", "alice", "ports"), row("abcdefghijkl", "b\u{1b}", "ports, type")];
        for terminal in [Some(80), None] {
            assert_eq!(
                printed(&rows, terminal),
                "NAME          USER     RULES\na             alice    ports\nabcdefghijkl  \
                 b\\u{1b}  ports, type\n"
            );
        }
        assert_eq!(printed(&[], None), "");
    }

    #[test]
    fn columns_without_room_continue_below_the_row() {
        let rows = [row("main", "alice@example.com", "ports, type"), row("events", "bob", "")];
        assert_eq!(
            printed(&rows, Some(30)),
            "NAME    USER\nmain    alice@example.com\n  rules: ports, type\nevents  bob\n"
        );
    }

    #[test]
    fn no_line_is_wider_than_the_terminal_and_no_cell_is_cut() {
        let rows =
            [row("a", &"ü".repeat(70), "ports, replicas-range"), row("b", "字字字字字字", "type")];
        for terminal in 8..110 {
            let text = printed(&rows, Some(terminal));
            assert!(text.lines().all(|line| display_width(line) <= terminal), "{text}");

            let joined = text.replace([' ', '\n'], "");
            for cell in rows.iter().flatten() {
                assert!(joined.contains(&cell.replace(' ', "")), "{text}");
            }
        }
    }

    #[test]
    fn cells_are_shortened_only_on_a_terminal() {
        const COLUMNS: &[Column] =
            &[Column::new("USER").in_short(str::to_uppercase), Column::new("RULES")];
        for (terminal, shown) in [(None, "bob   ports"), (Some(80), "BOB   ports")] {
            let mut table = Table::new(Vec::new(), COLUMNS, terminal);
            table.row(vec!["bob".into(), "ports".into()]).unwrap();
            table.settle().unwrap();
            assert!(String::from_utf8(table.out).unwrap().contains(shown), "{terminal:?}");
        }
    }

    #[test]
    fn text_below_a_table_follows_an_empty_line() {
        for (rows, expected) in [(vec![row("a", "b", "c")], "c\n\nend\n"), (vec![], "end\n")] {
            let mut table = Table::new(Vec::new(), COLUMNS, None);
            for row in rows {
                table.row(row).unwrap();
            }

            table.settle().unwrap();
            table.below("end\n").unwrap();
            assert!(String::from_utf8(table.out).unwrap().ends_with(expected));
        }
    }

    #[test]
    fn rows_after_settle_are_printed_at_once() {
        let mut table = Table::new(Vec::new(), COLUMNS, None);
        table.settle().unwrap();
        table.row(row("a", "b", "c")).unwrap();
        table.settle().unwrap();
        table.row(row("longer", "b", "c")).unwrap();
        assert_eq!(
            String::from_utf8(table.out).unwrap(),
            "NAME  USER  RULES\na     b     c\nlonger  b     c\n"
        );
    }
}
