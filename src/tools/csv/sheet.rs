//! Splits delimited text into rows. The separator may be a comma, semicolon or tab, and lines may end in LF, CRLF or
//! CR.

use csv::{ReaderBuilder, StringRecord};

use super::number;

const SEPARATORS: [u8; 3] = [b',', b';', b'\t'];

/// A non-empty row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SheetRow {
    /// The 1-based line number where the row starts.
    pub(super) line: u64,
    pub(super) fields: Vec<String>,
    /// The content of the first field if it is quoted, in which case its spaces are significant.
    pub(super) quoted_first_field: Option<String>,
}

impl SheetRow {
    /// Returns the field in this column, or an empty string if the row is shorter.
    pub(super) fn field(&self, column: usize) -> &str {
        self.fields.get(column).map_or("", String::as_str)
    }

    /// The number of columns up to and including the last non-empty one.
    pub(super) fn width(&self) -> usize {
        self.fields.iter().rposition(|field| !field.trim().is_empty()).map_or(0, |last| last + 1)
    }

    /// Whether the row has a topic name followed by a number, as every data row does.
    pub(super) fn is_data(&self) -> bool {
        self.topic_candidates().next().is_some()
    }

    /// The fields that could be the topic: valid topic names followed by a number.
    fn topic_candidates(&self) -> impl Iterator<Item = &str> {
        let pairs = self.fields.iter().zip(self.fields.iter().skip(1));
        pairs
            .filter(|(topic, partition)| is_topic(topic.trim().trim_start_matches('\'')) && is_number(partition))
            .map(|(topic, _)| topic.trim())
    }
}

/// Whether a field is a number, even if it is rounded or ambiguous.
fn is_number(field: &str) -> bool {
    number::parse(field) != Err(None)
}

fn is_topic(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

/// Splits a file into rows, using the separator that yields the most data rows.
pub(super) fn rows(text: &str) -> Vec<SheetRow> {
    let candidates = SEPARATORS.into_iter().map(|separator| split(text, separator));
    let data_rows = |rows: &Vec<SheetRow>| rows.iter().filter(|row| row.is_data()).count();
    // Prefer non-numeric topic names, because 1,234,567 could also be read as topic 234, partition 567.
    let is_non_numeric = |topic: &str| topic.bytes().any(|byte| !byte.is_ascii_digit());
    let named_rows =
        |rows: &Vec<SheetRow>| rows.iter().filter(|row| row.topic_candidates().any(is_non_numeric)).count();
    let columns = |rows: &Vec<SheetRow>| rows.iter().map(SheetRow::width).max().unwrap_or(0);
    // `max_by_key` returns the last maximum, so reversing makes the first separator win a tie.
    let best = candidates.rev().max_by_key(|rows| (data_rows(rows), named_rows(rows), columns(rows)));
    let mut rows = best.unwrap_or_default();
    // Skip the `sep=` line that spreadsheets use to declare the separator.
    if rows.first().is_some_and(|first| first.field(0).starts_with("sep=") && first.width() <= 1) {
        rows.remove(0);
    }
    rows
}

fn split(text: &str, separator: u8) -> Vec<SheetRow> {
    let mut reader =
        ReaderBuilder::new().has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes());
    let mut record = StringRecord::new();
    let mut rows = Vec::new();
    let mut line = 1;
    let mut counted_up_to = 0;
    // Reading cannot fail: the input is valid UTF-8 and rows may differ in length.
    while reader.read_record(&mut record).unwrap_or(false) {
        let reported_begin =
            record.position().and_then(|position| usize::try_from(position.byte()).ok()).unwrap_or(counted_up_to);
        let rest = text.get(reported_begin..).unwrap_or_default();
        // The CSV reader's position for a row includes the blank lines before it.
        let blank_len = rest.len() - rest.trim_start_matches(['\r', '\n']).len();
        let begin = reported_begin + blank_len;
        line += count_line_ends(text.get(counted_up_to..begin).unwrap_or_default());
        counted_up_to = begin;
        let row = SheetRow {
            line,
            fields: record.iter().map(|field| unquote_padded(field).unwrap_or_else(|| field.to_owned())).collect(),
            quoted_first_field: text.get(begin..).and_then(|rest| rest.strip_prefix('"')).map(up_to_quote),
        };
        if row.width() > 0 {
            rows.push(row);
        }
    }
    rows
}

/// Returns the text up to the closing quote, given the text after the opening quote. A doubled quote is an escaped
/// quote.
fn up_to_quote(text: &str) -> String {
    let mut parts = text.split('"');
    let mut quoted = parts.next().unwrap_or_default().to_owned();
    // An empty part lies between the two quotes of an escaped quote.
    while let (Some(""), Some(next)) = (parts.next(), parts.next()) {
        quoted.push('"');
        quoted.push_str(next);
    }
    quoted
}

/// Unquotes a field like ` "orders"`. The CSV reader treats its quotes as literal text because of the leading space.
fn unquote_padded(field: &str) -> Option<String> {
    let trimmed = field.strip_prefix(' ')?.trim();
    let quoted = trimmed.strip_prefix('"')?.strip_suffix('"')?;
    Some(quoted.replace("\"\"", "\""))
}

fn count_line_ends(text: &str) -> u64 {
    let ends = text.matches(['\r', '\n']).count() - text.matches("\r\n").count();
    u64::try_from(ends).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(u64, String)> {
        rows(text).into_iter().map(|row| (row.line, row.fields.join("|"))).collect()
    }

    #[test]
    fn line_numbers_are_correct_with_any_line_ending() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["a,0,1", "", ",,", "\"b,\n\",1,2", "c,2,3", ""].join(end);
            let expected = [(1, "a|0|1".to_owned()), (4, "b,\n|1|2".to_owned()), (6, "c|2|3".to_owned())];
            assert_eq!(read(&text), expected, "{end:?}");
        }
    }

    #[test]
    fn separator_is_detected() {
        for text in ["g;t;0;1", "g\tt\t0\t1", "g,t,0,1", "sep=;\ng;t;0;1"] {
            assert_eq!(read(text).last().map(|(_, fields)| fields.as_str()), Some("g|t|0|1"), "{text}");
        }
        assert_eq!(read("a;b,t,0,1"), [(1, "a;b|t|0|1".to_owned())]);
        assert_eq!(read("t;0;1,234,567"), [(1, "t|0|1,234,567".to_owned())]);
        assert_eq!(read("t;0;1,23E+11"), [(1, "t|0|1,23E+11".to_owned())]);
    }
}
