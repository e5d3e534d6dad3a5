//! Aligns tables for a terminal.

use comfy_table::presets::NOTHING;
use comfy_table::{ColumnConstraint, Table, Width};

use crate::text::shortened;

/// Maximum length of a cell before the last column, in characters. The crate would break a much longer one into lines.
const CELL_MAX: usize = 16_000;

/// Returns one line for each row. Cells must be escaped. Each column has at least the width in `widths`, if that has one.
pub(crate) fn aligned(rows: &[Vec<String>], widths: &[usize]) -> Vec<String> {
    let mut table = Table::new();
    table.load_style(NOTHING);
    for row in rows {
        let cells = row.split_last().map_or(&[][..], |(_, before)| before);
        // The empty cell keeps the padding of the one before it.
        table.add_row(cells.iter().map(|cell| shortened(cell, CELL_MAX)).chain([String::new()]));
    }

    let count = table.column_count();
    for (at, column) in table.column_iter_mut().enumerate().take(count.saturating_sub(1)) {
        let least = widths.get(at).and_then(|width| u16::try_from(width + 2).ok()).unwrap_or_default();
        column.set_padding((0, 2)).set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(least)));
    }

    if let Some(last) = table.column_iter_mut().last() {
        last.set_constraint(ColumnConstraint::Hidden);
    }

    let whole = |(start, row): (String, &Vec<String>)| {
        (start + row.last().map_or("", String::as_str)).trim_end().to_owned()
    };
    table.lines().chain(std::iter::repeat(String::new())).zip(rows).map(whole).collect()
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
