//! Repairs the literals in a file that Wire, the Protobuf parser of Java's serializers, has printed.
//!
//! Wire escapes nothing in a string, and prints the default of a `bytes` field without quotes. It puts each option value
//! on its own line, so the end of the line shows where the value ends.

/// Assumes that Wire printed `text`, and restores the missing escapes and quotes.
pub fn repair_wire_literals(text: &str) -> String {
    let mut repaired = String::with_capacity(text.len());
    let mut is_in_bytes_field = false;
    for line in text.replace('\\', r"\\").split_inclusive('\n') {
        is_in_bytes_field |= declares_bytes_field(line);
        let default = if is_in_bytes_field { split_at_default(line) } else { None };
        match default.or_else(|| split_at_string(line)) {
            Some([before, value, after]) => repaired.extend([before, "\"", &value.replace('"', "\\\""), "\"", after]),
            None => repaired.push_str(line),
        }
        if line.ends_with(";\n") {
            is_in_bytes_field = false;
        }
    }
    repaired
}

fn declares_bytes_field(line: &str) -> bool {
    ["bytes ", "optional bytes ", "required bytes "].iter().any(|start| line.trim_start().starts_with(start))
}

/// The text before an unquoted default, the default, and the text after it.
fn split_at_default(line: &str) -> Option<[&str; 3]> {
    let prefix = ["[default = ", "  default = "].into_iter().find(|prefix| line.contains(*prefix))?;
    let start = line.find(prefix)? + prefix.len();
    let (before, rest) = line.split_at(start);
    ["];\n", ",\n", "\n"].into_iter().find_map(|after| Some([before, rest.strip_suffix(after)?, after]))
}

/// The text before, between and after the quotes of a line that has exactly one string.
fn split_at_string(line: &str) -> Option<[&str; 3]> {
    let (before, rest) = line.split_once('"')?;
    let (value, after) = rest.rsplit_once('"')?;
    let has_several_strings = before.trim() == "reserved" || value.contains("\";");
    if has_several_strings { None } else { Some([before, value, after]) }
}
