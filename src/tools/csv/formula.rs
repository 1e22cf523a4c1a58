//! Keeps spreadsheets from evaluating names as formulas.
//!
//! The escape is an apostrophe. A cell that already has apostrophes before a formula gets one more, so that
//! [`unescape`] is exact.

/// Splits a name into the cells that a spreadsheet may see. One that splits at semicolons or tabs ignores the quotes.
fn cells(name: &str) -> impl Iterator<Item = &str> {
    name.split_inclusive([';', '\t', '\r', '\n'])
}

fn is_formula(cell: &str) -> bool {
    cell.trim_start().starts_with(['=', '+', '-', '@'])
}

fn needs_escape(cell: &str) -> bool {
    let rest = cell.trim_start_matches(['\'', '"']);
    is_formula(rest) || rest.starts_with(['\t', '\r'])
}

/// Whether a spreadsheet may evaluate part of `name`.
pub(super) fn has_formula(name: &str) -> bool {
    cells(name).any(is_formula)
}

pub(super) fn escape(name: &str) -> String {
    cells(name).flat_map(|cell| [if needs_escape(cell) { "'" } else { "" }, cell]).collect()
}

pub(super) fn unescape(field: &str) -> String {
    cells(field).map(|cell| cell.strip_prefix('\'').filter(|rest| needs_escape(rest)).unwrap_or(cell)).collect()
}
