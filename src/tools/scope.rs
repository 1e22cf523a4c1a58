//! Topic arguments: `orders` selects a whole topic, and `orders:0,1,2` selects some of its partitions.

use std::collections::BTreeSet;

use regex::Regex;
use streamkeeper_client::admin::TopicPartition;

use super::ToolError;
use super::style::Style;

/// A topic, or some partitions of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopicArgument {
    pub(super) topic: String,
    /// Empty means all partitions.
    pub(super) partitions: BTreeSet<i32>,
}

impl TopicArgument {
    pub(super) fn selects(&self, partition: &TopicPartition) -> bool {
        self.topic == partition.topic && (self.partitions.is_empty() || self.partitions.contains(&partition.partition))
    }
}

/// Parses the values of `--topic` or `--input-topic`.
pub(super) fn parse_topics(arguments: &[String]) -> Result<Vec<TopicArgument>, ToolError> {
    arguments.iter().map(|argument| parse_topic(argument).map_err(ToolError::Usage)).collect()
}

/// Compiles a regex that must match a whole topic name.
pub(super) fn whole_name_regex(pattern: &str) -> Result<Regex, regex::Error> {
    // Validate the pattern on its own first. Inside the group, the invalid `a)|(b` would compile and match parts of
    // names.
    Regex::new(pattern)?;
    Regex::new(&format!("^(?:{pattern})$"))
}

/// Makes a native command reject a pattern that reads as a shell glob. As a regex, `prod*` would select `prod` and
/// not `prod-a`.
pub(super) fn reject_glob(style: Style, pattern: &str) -> Result<(), String> {
    let mut regex = String::new();
    let mut follows_name = false;
    let mut is_escaped = false;
    for char in pattern.chars() {
        match char {
            '*' if follows_name => regex.push_str(".*"),
            '?' if follows_name => regex.push('.'),
            _ => {
                regex.push(char);
                follows_name = !is_escaped && (char.is_ascii_alphanumeric() || "-_".contains(char));
            }
        }
        is_escaped = char == '\\' && !is_escaped;
    }
    if style == Style::Native && regex != pattern {
        return Err(format!("'{pattern}' reads as a shell glob, but a regex is expected here; write '{regex}'"));
    }
    Ok(())
}

fn parse_topic(argument: &str) -> Result<TopicArgument, String> {
    let Some((topic, list)) = argument.split_once(':') else {
        return Ok(TopicArgument { topic: argument.to_owned(), partitions: BTreeSet::new() });
    };
    if topic.is_empty() || list.is_empty() {
        return Err(format!("Invalid topic arg '{argument}', expected topic name and partitions"));
    }
    let parse = |partition: &str| {
        let number = partition.parse::<i32>().ok().filter(|number| *number >= 0);
        // The doubled quote matches Kafka's message.
        number.ok_or_else(|| format!("Invalid partition '{partition}' specified in topic arg '{argument}''"))
    };
    let partitions = list.split(',').map(parse).collect::<Result<_, _>>()?;
    Ok(TopicArgument { topic: topic.to_owned(), partitions })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glob_is_rejected_with_its_regex() {
        for (glob, regex) in [("prod*", "prod.*"), ("prod-*-eu", "prod-.*-eu"), ("log_??", "log_..")] {
            let error = reject_glob(Style::Native, glob).unwrap_err();
            assert!(error.ends_with(&format!("write '{regex}'")), "{error}");
            assert_eq!(reject_glob(Style::Kafka, glob), Ok(()));
        }
        for regex in ["orders-.*", ".*", "a.?", r"a\d*", "a[0-9]*", "(?i)a(-b)?", "a.*?b"] {
            assert_eq!(reject_glob(Style::Native, regex), Ok(()));
        }
    }

    #[test]
    fn topic_argument_may_list_partitions() {
        let parsed = |text| parse_topic(text).map(|topic| (topic.topic, Vec::from_iter(topic.partitions)));
        assert_eq!(parsed("tour-in"), Ok(("tour-in".to_owned(), vec![])));
        assert_eq!(parsed("tour-in:1,0,1"), Ok(("tour-in".to_owned(), vec![0, 1])));
        for (text, expected) in [
            ("tour-in:x", "Invalid partition 'x' specified in topic arg 'tour-in:x''"),
            ("tour-in:-1", "Invalid partition '-1' specified in topic arg 'tour-in:-1''"),
            ("tour-in:1,", "Invalid partition '' specified in topic arg 'tour-in:1,''"),
            ("tour-in:", "Invalid topic arg 'tour-in:', expected topic name and partitions"),
        ] {
            assert_eq!(parsed(text), Err(expected.to_owned()));
        }
    }
}
