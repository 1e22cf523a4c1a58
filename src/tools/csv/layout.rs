//! Detects the column layout of an offsets file from its header, or assumes the export order if there is no header.

use super::sheet::SheetRow;

/// The column index of each field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// `None` if all rows belong to the single group given on the command line.
    pub(super) group: Option<usize>,
    pub(super) topic: usize,
    pub(super) partition: usize,
    pub(super) offset: usize,
    /// The expected number of columns. `None` if the file has a header, in which case extra columns are ignored.
    pub(super) column_count: Option<usize>,
}

// The accepted header names, lowercased and with non-letters removed. They include the headers that the tools print.
const GROUP: &[&str] = &["group", "groupid", "consumergroup", "consumergroupid"];
const TOPIC: &[&str] = &["topic", "topicname"];
const PARTITION: &[&str] = &["partition", "partitionid"];
const OFFSET: &[&str] = &["offset", "newoffset", "currentoffset", "committedoffset"];

/// Returns the layout and the number of rows that precede the data. `needs_group` is true if every row must name its
/// group.
pub(super) fn find(rows: &[SheetRow], needs_group: bool) -> (Layout, usize) {
    // A title row may precede the header.
    for (index, row) in rows.iter().take_while(|row| !row.is_data()).enumerate() {
        if let Some(layout) = from_header(row) {
            return (layout, index + 1);
        }
    }
    (from_data(rows, needs_group), 0)
}

fn from_header(row: &SheetRow) -> Option<Layout> {
    let letters = |field: &String| -> String {
        field.chars().filter(char::is_ascii_alphabetic).map(|char| char.to_ascii_lowercase()).collect()
    };
    let names: Vec<String> = row.fields.iter().map(letters).collect();
    let column = |accepted: &[&str]| {
        let mut columns = names.iter().enumerate().filter(|(_, name)| accepted.contains(&name.as_str()));
        let (column, _) = columns.next()?;
        // Two matching columns are ambiguous.
        let is_unique = columns.next().is_none();
        is_unique.then_some(column)
    };
    Some(Layout {
        group: column(GROUP),
        topic: column(TOPIC)?,
        partition: column(PARTITION)?,
        offset: column(OFFSET)?,
        column_count: None,
    })
}

fn from_data(rows: &[SheetRow], needs_group: bool) -> Layout {
    let width = rows.iter().map(SheetRow::width).max().unwrap_or(0);
    let leading_blanks = |row: &SheetRow| row.fields.iter().take_while(|field| field.trim().is_empty()).count();
    let min_width = if needs_group { 4 } else { 3 };
    // Skip empty leading columns, which appear if the table does not start in the sheet's first column.
    let blank_columns = rows.iter().map(leading_blanks).min().unwrap_or(0);
    let first = blank_columns.min(width.saturating_sub(min_width));
    let has_group = needs_group || width - first > 3;
    let topic = first + usize::from(has_group);
    Layout {
        group: has_group.then_some(first),
        topic,
        partition: topic + 1,
        offset: topic + 2,
        column_count: Some(topic + 3),
    }
}
