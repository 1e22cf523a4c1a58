//! Converts group state labels to the names used by Kafka's exporter, for dashboards built on it.

/// The naming style of the `state` label's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateNames {
    /// Snake case, such as `not_ready`.
    SnakeCase,
    /// Kafka's style, such as `NotReady`.
    Kafka,
    /// Each sample appears twice, once in each style.
    Both,
}

const LABEL: &str = "state=\"";

/// Rewrites the `state` labels in `text` to the given style.
pub fn with_names(text: &str, names: StateNames) -> String {
    if names == StateNames::SnakeCase {
        return text.to_owned();
    }
    let mut renamed = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let Some(kafka_line) = to_kafka_style(line) else {
            renamed += line;
            continue;
        };
        if names == StateNames::Both {
            renamed += line;
        }
        renamed += &kafka_line;
    }
    renamed
}

fn to_kafka_style(line: &str) -> Option<String> {
    let (before, rest) = line.split_once(LABEL)?;
    let is_whole_label_name = before.ends_with(['{', ',']);
    if !is_whole_label_name {
        return None;
    }
    let (state, after) = rest.split_once('"')?;
    let state: String = state.split('_').map(capitalize).collect();
    Some(format!("{before}{LABEL}{state}\"{after}"))
}

fn capitalize(word: &str) -> String {
    let (first, rest) = word.split_at_checked(1).unwrap_or_default();
    first.to_ascii_uppercase() + rest
}
