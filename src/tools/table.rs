//! Tables in the layout of Kafka's tools, which can also be rendered as JSON.

use std::fmt::{self, Write};

use serde_json::{Map, Value};
use streamkeeper_base::types::printable::printable;

/// The width of a column. Columns are separated by one space.
#[derive(Clone, Copy, Debug)]
pub(super) enum Width {
    /// A fixed width. A longer value shifts the rest of its row to the right.
    Fixed(usize),
    /// The width of the longest value, with this minimum.
    Longest(usize),
    /// No padding, so that the last column has no trailing spaces.
    Unpadded,
}

/// The value of a table cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cell {
    Text(String),
    Number(i64),
    /// An unknown or absent value, printed as `-`.
    Missing,
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<i64> for Cell {
    fn from(number: i64) -> Self {
        Self::Number(number)
    }
}

impl From<i32> for Cell {
    fn from(number: i32) -> Self {
        Self::Number(number.into())
    }
}

impl From<usize> for Cell {
    fn from(count: usize) -> Self {
        Self::Number(i64::try_from(count).unwrap_or(i64::MAX))
    }
}

impl<T: Into<Cell>> From<Option<T>> for Cell {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Missing, Into::into)
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.pad(&printable(text)),
            Self::Number(number) => f.pad(&number.to_string()),
            Self::Missing => f.pad("-"),
        }
    }
}

/// A table with a header.
#[derive(Debug)]
pub(super) struct Table {
    columns: Vec<(&'static str, Width)>,
    rows: Vec<Vec<Cell>>,
}

impl Table {
    pub(super) fn new(columns: &[(&'static str, Width)]) -> Self {
        Self { columns: columns.to_vec(), rows: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Adds a row, which must have one cell per column.
    pub(super) fn row(&mut self, cells: impl IntoIterator<Item = Cell>) {
        let cells: Vec<Cell> = cells.into_iter().collect();
        assert_eq!(cells.len(), self.columns.len(), "a row must have one cell per column");
        self.rows.push(cells);
    }

    /// Converts each row to a JSON object. Keys derive from the headers: `CURRENT-OFFSET` becomes `current_offset`.
    pub(super) fn json(&self) -> impl Iterator<Item = Value> {
        self.rows.iter().map(|row| {
            let fields = self.columns.iter().zip(row).map(|((header, _), cell)| (json_name(header), json_value(cell)));
            Value::Object(fields.collect::<Map<_, _>>())
        })
    }

    fn widths(&self) -> Vec<usize> {
        let mut widths = Vec::new();
        for (index, (_, width)) in self.columns.iter().enumerate() {
            widths.push(match width {
                Width::Fixed(width) => *width,
                Width::Longest(min) => self.longest_in_column(index).max(*min),
                Width::Unpadded => 0,
            });
        }
        widths
    }

    fn longest_in_column(&self, index: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(index));
        cells.map(|cell| cell.to_string().chars().count()).max().unwrap_or(0)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let widths = self.widths();
        write_row(f, self.columns.iter().map(|(header, _)| (*header).to_owned()), &widths)?;
        for row in &self.rows {
            write_row(f, row.iter().map(Cell::to_string), &widths)?;
        }
        Ok(())
    }
}

fn write_row(f: &mut fmt::Formatter<'_>, cells: impl Iterator<Item = String>, widths: &[usize]) -> fmt::Result {
    for (index, (cell, width)) in cells.zip(widths).enumerate() {
        let separator = if index == 0 { "" } else { " " };
        write!(f, "{separator}{cell:<width$}")?;
    }
    f.write_char('\n')
}

fn json_name(header: &str) -> String {
    let first_word = header.split_whitespace().next().unwrap_or_default();
    first_word.trim_start_matches('#').to_lowercase().replace('-', "_")
}

fn json_value(cell: &Cell) -> Value {
    match cell {
        Cell::Text(text) => text.as_str().into(),
        Cell::Number(number) => (*number).into(),
        Cell::Missing => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_padded_and_grow() {
        let columns = [("GROUP", Width::Longest(15)), ("LAG", Width::Fixed(5)), ("#MEMBERS", Width::Unpadded)];
        let mut table = Table::new(&columns);
        table.row(["tour".into(), 7_i64.into(), Cell::Missing]);
        assert_eq!(table.to_string(), "GROUP           LAG   #MEMBERS\ntour            7     -\n");
        table.row(["a-group-with-a-long-name".into(), 1_234_567_i64.into(), 2_usize.into()]);
        let printed = "GROUP                    LAG   #MEMBERS\n\
                       tour                     7     -\n\
                       a-group-with-a-long-name 1234567 2\n";
        assert_eq!(table.to_string(), printed);
        let first = table.json().next().unwrap();
        assert_eq!(first, serde_json::json!({"group": "tour", "lag": 7, "members": null}));
    }
}
