//! Reads and writes offsets as CSV: `topic,partition,offset`, with a leading group column if there are several groups.
//!
//! The writer has one fixed format. The reader also accepts what spreadsheets produce, such as headers, semicolons and
//! other line endings. Ambiguous input is rejected with an error that explains how to fix it.
//!
//! Native commands escape formulas. Kafka's tools do not, and would read the escape as part of the name.

mod formula;
mod layout;
mod number;
mod sheet;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_client::admin::TopicPartition;

use self::formula::has_formula;
use self::layout::Layout;
use self::sheet::SheetRow;
use super::ToolError;
use super::style::Style;

const AMBIGUOUS_SPACES: &str =
    "has surrounding spaces that may or may not be part of the group ID; quote the ID or remove the spaces";

/// The offsets of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupOffsets {
    pub(super) group_id: String,
    pub(super) offsets: BTreeMap<TopicPartition, i64>,
}

/// An offset and the line of the file that it came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) offset: i64,
    pub(super) line: u64,
}

/// The rows of a file, by group and partition.
pub(super) type Rows = BTreeMap<String, BTreeMap<TopicPartition, Row>>;

/// Formats offsets as `--export` does: no header, and a trailing blank line.
pub(super) fn write_offsets(groups: &[GroupOffsets], with_group: bool, style: Style) -> String {
    let field = |name: &str| quoted(&style.pick(name.to_owned(), formula::escape(name)));
    let mut text = String::new();
    for GroupOffsets { group_id, offsets } in groups {
        let group = if with_group { field(group_id) + "," } else { String::new() };
        for (TopicPartition { topic, partition }, offset) in offsets {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{group}{},{partition},{offset}", field(topic));
        }
    }
    text + "\n"
}

/// Returns the exported names that a spreadsheet may evaluate as formulas if they are not escaped.
pub(super) fn formulas(groups: &[GroupOffsets], with_group: bool) -> BTreeSet<&str> {
    let ids = groups.iter().filter(|group| with_group && !group.offsets.is_empty()).map(|group| &group.group_id);
    let topics = groups.iter().flat_map(|group| group.offsets.keys()).map(|partition| &partition.topic);
    ids.chain(topics).map(String::as_str).filter(|name| has_formula(name)).collect()
}

/// Quotes a name if a reader could mistake part of it for CSV syntax or a formula.
fn quoted(id: &str) -> String {
    let is_plain = id.trim() == id && !has_formula(id) && !id.contains(['"', ',', ';', '\t', '\r', '\n']);
    if is_plain { id.to_owned() } else { format!("\"{}\"", id.replace('"', "\"\"")) }
}

/// Parses the offsets for `group_ids`, or for any group if the list is empty. Rows have four columns, or three if there
/// is exactly one group. The first invalid row is an error that gives its line and column.
pub(super) fn read_offsets(file: &str, text: &str, group_ids: &[String], style: Style) -> Result<Rows, ToolError> {
    let group_ids: &Vec<_> = &group_ids.iter().collect::<BTreeSet<_>>().into_iter().cloned().collect();
    let mut sheet = sheet::rows(text);
    let (layout, header_rows) = layout::find(&sheet, group_ids.len() != 1);
    sheet.drain(..header_rows);
    if style == Style::Native {
        for SheetRow { fields, quoted_first_field, .. } in &mut sheet {
            for field in fields.iter_mut().chain(quoted_first_field) {
                *field = formula::unescape(field);
            }
        }
    }
    let mut rows = Rows::new();
    for row in &sheet {
        let line = row.line;
        let ParsedRow { group_id, partition, offset } = read_row(row, layout, group_ids)
            .map_err(|error| ToolError::failed(format!("{file}, line {line}, {error}")))?;
        let group_rows = rows.entry(group_id).or_default();
        if let Some(earlier) = group_rows.get(&partition) {
            let error = format!("{file}, line {line}: partition {partition} already appears on line {}", earlier.line);
            return Err(ToolError::failed(error));
        }
        group_rows.insert(partition, Row { offset, line });
    }
    check_spaces(file, &sheet, layout, &rows)?;
    Ok(rows)
}

/// Rejects a file that has the same group ID both with and without surrounding spaces, which is most likely a mistake.
fn check_spaces(file: &str, sheet: &[SheetRow], layout: Layout, rows: &Rows) -> Result<(), ToolError> {
    let Some(column) = layout.group else { return Ok(()) };
    for row in sheet {
        let is_quoted = column == 0 && row.quoted_first_field.is_some();
        let raw = row.field(column);
        let has_both_forms = raw != raw.trim() && rows.contains_key(raw) && rows.contains_key(raw.trim());
        if has_both_forms && !is_quoted {
            return Err(ToolError::failed(format!(
                "{file}, line {}, column {} (group): '{raw}' {AMBIGUOUS_SPACES}",
                row.line,
                column + 1
            )));
        }
    }
    Ok(())
}

struct ParsedRow {
    group_id: String,
    partition: TopicPartition,
    offset: i64,
}

/// Parses one row. The error message starts with the column number.
fn read_row(row: &SheetRow, layout: Layout, group_ids: &[String]) -> Result<ParsedRow, String> {
    check_width(row, layout, group_ids)?;
    let invalid = |column: usize, name: &str, reason: &str| {
        format!("column {} ({name}): '{}' {reason}", column + 1, abbreviated(row.field(column), EXCERPT_BYTES_MAX))
    };
    let group_id = match (layout.group, group_ids) {
        (Some(column), _) => {
            group_id(row, column, layout, group_ids).map_err(|reason| invalid(column, "group", reason))?
        }
        (None, [only]) => only,
        (None, _) => return Err("column 1: there is no group column; specify the group with --group".to_owned()),
    };
    // No topic has an apostrophe, so an escape is also recognized after padding.
    let topic = formula::unescape(row.field(layout.topic).trim());
    if topic.is_empty() {
        return Err(invalid(layout.topic, "topic", "is not a valid topic"));
    }
    let invalid_partition =
        |reason: Option<&str>| invalid(layout.partition, "partition", reason.unwrap_or("is not a valid partition"));
    let index = number::parse(row.field(layout.partition)).map_err(invalid_partition)?;
    let partition = i32::try_from(index).map_err(|_| invalid_partition(None))?;
    let offset = number::parse(row.field(layout.offset))
        .map_err(|reason| invalid(layout.offset, "offset", reason.unwrap_or("is not a valid offset")))?;
    Ok(ParsedRow { group_id: group_id.to_owned(), partition: TopicPartition::new(topic, partition), offset })
}

fn check_width(row: &SheetRow, layout: Layout, group_ids: &[String]) -> Result<(), String> {
    let Some(end) = layout.column_count else { return Ok(()) };
    let expected = match group_ids {
        [_] => "expected topic,partition,offset",
        [] => "expected group,topic,partition,offset (or specify the group with --group)",
        _ => "expected group,topic,partition,offset",
    };
    if row.width() > end {
        return Err(format!("column {}: too many columns; {expected}", end + 1));
    }
    if row.fields.len() < end {
        return Err(format!("column {}: missing; {expected}", row.fields.len() + 1));
    }
    Ok(())
}

/// Returns the group ID of a row. Surrounding spaces are normally part of the ID. If other columns are padded too, the
/// spaces are ambiguous, so the ID must be quoted or match one of `group_ids`, which are sorted.
fn group_id<'a>(
    row: &'a SheetRow,
    column: usize,
    layout: Layout,
    group_ids: &[String],
) -> Result<&'a str, &'static str> {
    let quoted = if column == 0 { row.quoted_first_field.as_deref() } else { None };
    let raw = quoted.unwrap_or_else(|| row.field(column));
    let trimmed = raw.trim();
    let is_selected = |id: &str| group_ids.binary_search_by(|selected| selected.as_str().cmp(id)).is_ok();
    let others = [layout.topic, layout.partition, layout.offset];
    let is_padded = others.iter().any(|other| row.field(*other) != row.field(*other).trim());
    let is_exact = raw == trimmed || quoted.is_some() || !is_padded;
    let id = if is_exact || is_selected(raw) {
        raw
    } else if is_selected(trimmed) {
        trimmed
    } else {
        return Err(AMBIGUOUS_SPACES);
    };

    let is_allowed = group_ids.is_empty() || is_selected(id);
    if trimmed.is_empty() || !is_allowed {
        return Err("is not one of the selected groups");
    }
    Ok(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_offsets(file: &str, text: &str, group_ids: &[String]) -> Result<Rows, ToolError> {
        super::read_offsets(file, text, group_ids, Style::Native)
    }

    fn write_offsets(groups: &[GroupOffsets], with_group: bool) -> String {
        super::write_offsets(groups, with_group, Style::Native)
    }

    fn ids(ids: &[&str]) -> Vec<String> {
        ids.iter().map(|id| (*id).to_owned()).collect()
    }

    fn offsets(rows: Rows) -> Vec<GroupOffsets> {
        let offsets =
            |rows: BTreeMap<_, Row>| rows.into_iter().map(|(partition, row)| (partition, row.offset)).collect();
        rows.into_iter().map(|(group_id, rows)| GroupOffsets { group_id, offsets: offsets(rows) }).collect()
    }

    #[test]
    fn mutated_file_is_rejected_or_round_trips() {
        for valid in ["g,t,0,5\n\"a,b\",t,1,6\n", "group;topic;partition;offset\r\ng;t;0;1000\r\n"] {
            assert!(read_offsets("f.csv", valid, &[]).is_ok());
            for bytes in streamkeeper_protocol::mutations::of(valid.as_bytes(), 1).take(1000) {
                let text = String::from_utf8_lossy(&bytes);
                match read_offsets("f.csv", &text, &[]).map(offsets) {
                    Ok(read) => {
                        let again = read_offsets("f.csv", &write_offsets(&read, true), &[]);
                        assert_eq!(again.map(offsets).ok(), Some(read), "{text:?}");
                    }
                    Err(error) => assert!(error.to_string().contains("f.csv"), "{text:?}: {error}"),
                }
            }
        }
    }

    #[test]
    fn offsets_round_trip() {
        let one = "tour-in,0,9\ntour-in,1,9\ntour-in,2,12\n\n";
        let read = read_offsets("one.csv", one, &ids(&["tour-consumer"])).unwrap();
        assert_eq!(write_offsets(&offsets(read), false), one);
        let many = "\"a,b\",tour-in,0,9\ntour-classic,tour-in,0,0\n\n";
        let read = read_offsets("many.csv", many, &ids(&["a,b", "tour-classic"])).unwrap();
        assert_eq!(write_offsets(&offsets(read), true), many);
        assert_eq!(write_offsets(&[], false), "\n");
    }

    #[test]
    fn formulas_are_escaped_and_read_back() {
        for (id, field) in [
            ("=1+1", "'=1+1"),
            ("+a", "'+a"),
            ("-a", "'-a"),
            ("@a", "'@a"),
            (" =a", "' =a"),
            ("\ta", "\"'\ta\""),
            ("\r=a", "\"'\r'=a\""),
            ("a;=b", "\"a;'=b\""),
            ("=A(\"b\",1)", "\"'=A(\"\"b\"\",1)\""),
            ("'=a", "''=a"),
            ("''=a", "'''=a"),
            ("'a", "'a"),
            ("'", "'"),
            ("a=b", "a=b"),
        ] {
            let group = GroupOffsets { group_id: id.to_owned(), offsets: [(TopicPartition::new("-t", 0), 5)].into() };
            let groups = vec![group];
            assert_eq!(write_offsets(&groups, true), format!("{field},'-t,0,5\n\n"));
            for style in [Style::Native, Style::Kafka] {
                for (with_group, selected) in [(true, ids(&[])), (true, ids(&[id])), (false, ids(&[id]))] {
                    let text = super::write_offsets(&groups, with_group, style);
                    let read = super::read_offsets("f", &text, &selected, style).unwrap();
                    assert_eq!(offsets(read), groups, "{text:?}");
                }
            }
        }
    }

    #[test]
    fn single_group_may_have_a_group_column() {
        let read = read_offsets("f", "\r\n a ,\"t\", 1 , 7 \r\n\r\n", &ids(&["a"])).unwrap();
        assert_eq!(write_offsets(&offsets(read), false), "t,1,7\n\n");
        let read = read_offsets("f", "a, '-t, 1, 7", &ids(&["a"])).unwrap();
        assert_eq!(write_offsets(&offsets(read), false), "'-t,1,7\n\n");
    }

    const CLEAN: &str = "a,orders,0,3\na,orders,1,1234567\nb,orders,0,0\n\n";

    #[test]
    fn spreadsheet_formats_parse_to_the_same_offsets() {
        let rows = ["a", "orders", "0", "3", "a", "orders", "1", "1234567", "b", "orders", "0", "0"];
        let with = |separator: &str, end: &str| {
            let lines: Vec<String> = rows.chunks(4).map(|row| row.join(separator)).collect();
            lines.join(end)
        };
        for text in [
            with(",", "\r"),
            with(";", "\r\n"),
            with("\t", "\n"),
            format!("Group;Topic;Partition;Offset\r\n{}", with(";", "\r\n")),
            format!("Offsets of May,,,\n\nGROUP,TOPIC,PARTITION,NEW-OFFSET\n{}", with(",", "\n")),
            format!("{},,\n,,,,,\n,,,,,\n", with(",", ",,\n")),
            format!(",{}", with(",", "\n,")),
            "offset,partition,topic,lag,group\n3,0,orders,x,a\n1234567,1,orders,,a\n0,0,orders,,b".to_owned(),
            with(",", "\n").replace("1234567", "\"1,234,567\""),
            with(";", "\n").replace("1234567", "1.234.567"),
            with(", ", "\n"),
            with(", ", "\n").replace("orders", "\"orders\""),
        ] {
            let read = read_offsets("f", &text, &[]).unwrap_or_else(|error| panic!("{text:?}: {error}"));
            assert_eq!(write_offsets(&offsets(read), true), CLEAN, "{text:?}");
        }
    }

    #[test]
    fn group_id_keeps_its_spaces() {
        for (text, group_ids, expected) in [
            ("billing ,t,0,2", &[][..], "\"billing \",t,0,2\n\n"),
            ("\"billing \",t,0,2", &[], "\"billing \",t,0,2\n\n"),
            ("\" a;b\" , t , 0 , 2", &[], "\" a;b\",t,0,2\n\n"),
            ("\"a\"\"b\"\"\",t,0,2", &[], "\"a\"\"b\"\"\",t,0,2\n\n"),
            ("billing , t , 0 , 2", &["billing"], "billing,t,0,2\n\n"),
            ("billing , t , 0 , 2", &["billing "], "\"billing \",t,0,2\n\n"),
        ] {
            let read = read_offsets("f", text, &ids(group_ids)).unwrap();
            assert_eq!(write_offsets(&offsets(read), true), expected, "{text}");
        }
        let error = read_offsets("f", "billing , t , 0 , 2", &[]).unwrap_err().to_string();
        assert!(
            error.starts_with(
                "f, line 1, column 1 (group): 'billing ' has surrounding spaces that may or may not be part"
            ),
            "{error}"
        );
        let error = read_offsets("f", "billing,t,0,2\nbilling ,t,1,2", &[]).unwrap_err().to_string();
        assert!(error.starts_with("f, line 2, column 1 (group): 'billing ' has surrounding spaces"), "{error}");
        let error = read_offsets("f", "billing ,t,0,2", &ids(&["billing"])).unwrap_err().to_string();
        assert_eq!(error, "f, line 1, column 1 (group): 'billing ' is not one of the selected groups");
    }

    #[test]
    fn error_gives_the_file_line_and_column() {
        for (text, groups, expected) in [
            ("t,0,1\n\nnonsense\n", &["a"][..], "f, line 3, column 2: missing; expected topic,partition,offset"),
            ("t,x,1", &["a"], "f, line 1, column 2 (partition): 'x' is not a valid partition"),
            ("t,-1,1", &["a"], "f, line 1, column 2 (partition): '-1' is not a valid partition"),
            ("t,0,1\nt,1,", &["a"], "f, line 2, column 3 (offset): '' is not a valid offset"),
            ("a,t,0,1,x", &["a"], "f, line 1, column 5: too many columns; expected topic,partition,offset"),
            (",0,1", &["a"], "f, line 1, column 1 (topic): '' is not a valid topic"),
            ("b,t,0,1", &["a"], "f, line 1, column 1 (group): 'b' is not one of the selected groups"),
            ("t,0,1", &["a", "b"], "f, line 1, column 4: missing; expected group,topic,partition,offset"),
            ("a,t,0,x", &["a", "b"], "f, line 1, column 4 (offset): 'x' is not a valid offset"),
            ("t,0,1\nt,0,2", &["a"], "f, line 2: partition t-0 already appears on line 1"),
            (
                "t;0;1,23E+11",
                &["a"],
                "f, line 1, column 3 (offset): '1,23E+11' was rounded by a spreadsheet; export the offsets again, and open \
                 the file with that column as text",
            ),
            (
                "t,0,1",
                &[],
                "f, line 1, column 4: missing; expected group,topic,partition,offset (or specify the group with \
                 --group)",
            ),
        ] {
            let error = read_offsets("f", text, &ids(groups)).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }
}
