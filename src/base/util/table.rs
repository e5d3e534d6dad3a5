//! Aligns tables for a terminal.

use comfy_table::presets::NOTHING;
use comfy_table::{ColumnConstraint, Table, Width};

use crate::base::text::shortened;

/// Maximum length of a cell before the last column, in characters. The crate would break a much
/// longer cell into lines.
const CELL_MAX: usize = 16_000;

/// Returns one line for each row. Cells must be escaped. Each column has at least the width in
/// `widths`, if given.
pub(crate) fn aligned(rows: &[Vec<String>], widths: &[usize]) -> Vec<String> {
    let mut table = Table::new();
    table.load_style(NOTHING);
    for row in rows {
        let cells = row.split_last().map_or(&[][..], |(_, before)| before);
        // The empty cell keeps the padding of the previous cell.
        table.add_row(cells.iter().map(|cell| shortened(cell, CELL_MAX)).chain([String::new()]));
    }

    let count = table.column_count();
    for (at, column) in table.column_iter_mut().enumerate().take(count.saturating_sub(1)) {
        let least =
            widths.get(at).and_then(|width| u16::try_from(width + 2).ok()).unwrap_or_default();
        column
            .set_padding((0, 2))
            .set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(least)));
    }

    if let Some(last) = table.column_iter_mut().last() {
        last.set_constraint(ColumnConstraint::Hidden);
    }

    let starts = table.lines().chain(std::iter::repeat(String::new()));
    let mut lines = Vec::with_capacity(rows.len());
    for (start, row) in starts.zip(rows) {
        let line = start + row.last().map_or("", String::as_str);
        lines.push(line.trim_end().to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_with_wide_and_empty_cells() {
        let rows = [["KEY", "KIND", "NOTE"], ["店", "", "x"], ["", "", ""], ["long one", "a", "y"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(
            aligned(&rows, &[0, 5]),
            ["KEY       KIND   NOTE", "店               x", "", "long one  a      y"]
        );
    }
}
