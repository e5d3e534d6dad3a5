//! Prints tables. Columns are as wide as their cells, and the last column gets the remaining width.

use std::io::{self, Write};

use crate::text::{escaped, shortened};
use crate::util::table::aligned;

/// Number of rows from which the widths of the columns are computed.
const MEASURED_ROWS_MAX: usize = 500;

/// Minimum width of the last column.
const LAST_WIDTH_MIN: usize = 20;

/// Minimum width to which a column is narrowed, because less text would be useless.
const NARROWED_WIDTH_MIN: usize = 16;

/// A column.
#[derive(Clone, Copy, Debug)]
pub(super) struct Column {
    /// The text in the table's first line.
    pub(super) heading: &'static str,
    /// Maximum length of a cell, in characters.
    pub(super) most: usize,
    /// Minimum width, however narrow the terminal is.
    pub(super) least: usize,
    /// Shortens a cell for a terminal. Other outputs get the whole cell.
    short: fn(&str) -> String,
}

impl Column {
    /// Returns a column whose cells may be cut, as long as the rest is useful.
    pub(super) const fn new(heading: &'static str, most: usize) -> Self {
        Self { heading, most, least: NARROWED_WIDTH_MIN, short: str::to_owned }
    }

    /// Shortens the cells with a function if the output is a terminal.
    pub(super) const fn in_short(self, short: fn(&str) -> String) -> Self {
        Self { short, ..self }
    }

    /// Keeps the cells from being cut, because a part of a cell would be useless.
    pub(super) const fn whole(self) -> Self {
        Self { most: usize::MAX, least: usize::MAX, ..self }
    }
}

/// A row: a cell for each column but the last, and the words of the last column. Only the words
/// that fit are shown.
#[derive(Clone, Debug)]
pub(super) struct Row {
    /// The cells of all columns but the last.
    pub(super) cells: Vec<String>,
    /// The words of the last column.
    pub(super) words: Vec<String>,
}

/// A table that buffers rows until the widths are known, and then prints each row at once.
pub(super) struct Table<W> {
    out: W,
    columns: &'static [Column],
    /// Width of the terminal. `None` if the output is no terminal, or if nothing is cut.
    terminal: Option<usize>,
    widths: Vec<usize>,
    /// Maximum length of a cell in each column. Unlimited if the output is no terminal.
    most: Vec<usize>,
    /// Rows that are buffered until the widths are known; `None` from then on.
    waiting: Option<Vec<Row>>,
}

impl<W: Write> Table<W> {
    /// Returns an empty table with these columns.
    pub(super) fn new(out: W, columns: &'static [Column], terminal: Option<usize>) -> Self {
        let widths = columns.iter().map(|column| column.heading.len()).collect();
        let room = |column: &Column| if terminal.is_some() { column.most } else { usize::MAX };
        let most = columns.iter().map(room).collect();
        Self { out, columns, terminal, widths, most, waiting: Some(Vec::new()) }
    }

    /// Adds a row.
    pub(super) fn row(&mut self, mut row: Row) -> io::Result<()> {
        for ((cell, column), most) in row.cells.iter_mut().zip(self.columns).zip(&self.most) {
            let short = if self.terminal.is_some() { (column.short)(cell) } else { cell.clone() };
            *cell = shortened(&escaped(&short), *most);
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
        let Some(waiting) = self.waiting.take_if(|waiting| !waiting.is_empty()) else {
            return self.out.flush();
        };

        for row in &waiting {
            for (width, cell) in self.widths.iter_mut().zip(&row.cells) {
                *width = (*width).max(cell.chars().count());
            }
        }

        self.narrow();
        let headings: Vec<String> =
            self.columns.iter().map(|column| column.heading.to_owned()).collect();
        self.print_cells(&headings)?;
        for row in &waiting {
            self.print(row)?;
        }
        self.out.flush()
    }

    /// Narrows the widest columns until the table fits the terminal.
    fn narrow(&mut self) {
        let Some(terminal) = self.terminal else { return };
        while self.before_last() + LAST_WIDTH_MIN > terminal {
            let fixed = self.widths.len().saturating_sub(1);
            let columns = self.widths.iter_mut().zip(&mut self.most).zip(self.columns).take(fixed);
            let may_be_cut = columns.filter(|((width, _), column)| **width > column.least);
            let Some(((width, most), _)) = may_be_cut.max_by_key(|((width, _), _)| **width) else {
                return;
            };
            *width -= 1;
            *most = *width;
        }
    }

    /// Returns the width of a line before its last column.
    fn before_last(&self) -> usize {
        self.widths.iter().take(self.widths.len().saturating_sub(1)).map(|width| width + 2).sum()
    }

    /// Prints text below the table, after an empty line if a table was printed.
    pub(super) fn below(&mut self, text: &str) -> io::Result<()> {
        let separator = if self.waiting.is_none() { "\n" } else { "" };
        write!(self.out, "{separator}{text}")?;
        self.out.flush()
    }

    fn print(&mut self, row: &Row) -> io::Result<()> {
        let before = self.before_last();
        let room = self
            .terminal
            .map_or(usize::MAX, |terminal| terminal.saturating_sub(before).max(LAST_WIDTH_MIN));
        let cells = row.cells.iter().zip(&self.most).map(|(cell, most)| shortened(cell, *most));
        let mut cells: Vec<String> = cells.collect();
        cells.push(join_fitting_words(&row.words, room));
        self.print_cells(&cells)
    }

    fn print_cells(&mut self, cells: &[String]) -> io::Result<()> {
        writeln!(self.out, "{}", aligned(&[cells.to_vec()], &self.widths).concat())
    }
}

/// Joins as many words as fit, and adds the number of the others. Always includes the first word.
fn join_fitting_words(words: &[String], room: usize) -> String {
    let mut text = String::new();
    for (at, word) in words.iter().enumerate() {
        let word = escaped(word);
        let separator = if at == 0 { "" } else { ", " };
        let more = words.len() - at;

        // Room for " +N", unless this is the last word.
        let rest = if more > 1 { 2 + more.to_string().len() } else { 0 };
        let length = text.chars().count() + separator.len() + word.chars().count() + rest;
        if at > 0 && length > room {
            return format!("{text} +{more}");
        }
        text = text + separator + &word;
    }

    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[Column] =
        &[Column::new("NAME", 8), Column::new("USER", 100), Column::new("RULES", 0)];

    fn row(name: &str, user: &str, words: &[&str]) -> Row {
        Row {
            cells: vec![name.into(), user.into()],
            words: words.iter().map(|word| (*word).to_owned()).collect(),
        }
    }

    fn printed(rows: &[Row], terminal: Option<usize>) -> String {
        let mut out = Vec::new();
        let mut table = Table::new(&mut out, COLUMNS, terminal);
        for row in rows {
            table.row(row.clone()).unwrap();
        }

        table.settle().unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn columns_are_as_wide_as_their_cells() {
        let rows =
            [row("a", "alice", &["ports"]), row("abcdefghijkl", "b\u{1b}", &["ports", "type"])];
        assert_eq!(
            printed(&rows, Some(80)),
            "NAME      USER     RULES\na         alice    ports\nabcd…jkl  b\\u{1b}  ports, type\n"
        );
        assert_eq!(
            printed(&rows, None),
            "NAME          USER     RULES\na             alice    ports\nabcdefghijkl  b\\u{1b}  \
             ports, type\n"
        );
        assert_eq!(printed(&[], None), "");
    }

    #[test]
    fn the_widest_columns_are_cut_to_the_terminal() {
        let rows = [row("a", &"u".repeat(40), &["ports", "replicas-range"])];
        let text = printed(&rows, Some(60));
        let width = text.lines().map(|line| line.chars().count()).max().unwrap();
        assert!(width <= 60, "{text}");
        assert!(text.contains("uuu…uuu"), "{text}");
        assert!(text.contains("ports +1"), "{text}");
        assert!(printed(&rows, Some(10)).contains(&"u".repeat(8)), "no narrower than that");
    }

    #[test]
    fn a_whole_column_is_never_cut() {
        const COLUMNS: &[Column] =
            &[Column::new("TIME", 0).whole(), Column::new("USER", 100), Column::new("RULES", 0)];

        let mut out = Vec::new();
        let mut table = Table::new(&mut out, COLUMNS, Some(10));
        table.row(row(&"t".repeat(24), &"u".repeat(20), &["ports"])).unwrap();
        table.settle().unwrap();
        drop(table);
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains(&format!("{}  uuuuuuuu…uuuuuuu  ports", "t".repeat(24))), "{text}");
    }

    #[test]
    fn cells_are_shortened_only_on_a_terminal() {
        const COLUMNS: &[Column] =
            &[Column::new("USER", 40).in_short(str::to_uppercase), Column::new("RULES", 0)];
        for (terminal, shown) in [(None, "bob   ports"), (Some(80), "BOB   ports")] {
            let mut out = Vec::new();
            let mut table = Table::new(&mut out, COLUMNS, terminal);
            table.row(Row { cells: vec!["bob".into()], words: vec!["ports".into()] }).unwrap();
            table.settle().unwrap();
            drop(table);
            assert!(String::from_utf8(out).unwrap().contains(shown), "{terminal:?}");
        }
    }

    #[test]
    fn text_below_a_table_follows_an_empty_line() {
        for (rows, expected) in [(vec![row("a", "b", &["c"])], "c\n\nend\n"), (vec![], "end\n")] {
            let mut out = Vec::new();
            let mut table = Table::new(&mut out, COLUMNS, None);
            for row in rows {
                table.row(row).unwrap();
            }

            table.settle().unwrap();
            table.below("end\n").unwrap();
            drop(table);
            assert!(String::from_utf8(out).unwrap().ends_with(expected));
        }
    }

    #[test]
    fn the_last_column_has_as_many_words_as_fit() {
        let words = ["one", "three", "eleven"].map(String::from);
        for (room, expected) in [
            (18, "one, three, eleven"),
            (17, "one, three +1"),
            (13, "one, three +1"),
            (12, "one +2"),
            (1, "one +2"),
        ] {
            assert_eq!(join_fitting_words(&words, room), expected, "{room}");
        }

        assert_eq!(join_fitting_words(&[], 9), "");
    }

    #[test]
    fn rows_after_settle_are_printed_at_once() {
        let mut out = Vec::new();
        let mut table = Table::new(&mut out, COLUMNS, None);
        table.settle().unwrap();
        table.row(row("a", "b", &["c"])).unwrap();
        table.settle().unwrap();
        table.row(row("longer", "b", &["c"])).unwrap();
        drop(table);
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "NAME  USER  RULES\na     b     c\nlonger  b     c\n"
        );
    }
}
