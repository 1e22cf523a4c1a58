//! The specification of a topic to create, and its text form for the command line, files and settings:
//! `orders:6:cleanup.policy=compact`.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::text::{check_decoded, strip_bom};
use super::{Config, ConfigError};
use crate::types::CollectMap;

/// A topic to create. Anything left unset uses the broker's default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewTopic {
    /// The topic name.
    pub name: String,
    /// The number of partitions. Defaults to `num.partitions`.
    pub partition_count: Option<i32>,
    /// The replication factor. Defaults to 1.
    pub replication_factor: Option<i16>,
    /// Topic-level config overrides.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the broker's defaults.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Sets the number of partitions.
    #[must_use]
    pub fn partitions(mut self, count: i32) -> Self {
        self.partition_count = Some(count);
        self
    }

    /// Sets the replication factor.
    #[must_use]
    pub fn replication_factor(mut self, factor: i16) -> Self {
        self.replication_factor = Some(factor);
        self
    }

    /// Sets a topic config, such as `cleanup.policy`.
    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }

    /// The topic as an element of `create.topics`.
    #[doc(hidden)]
    pub fn to_text(&self) -> String {
        let count = self.partition_count.map(|count| count.to_string()).unwrap_or_default();
        let configs: Vec<String> = self.configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
        format!("{}:{count}:{}", self.name, configs.join(",")).trim_end_matches(':').to_owned()
    }

    /// Parses a file with one topic per line. Blank lines and `#` comments are ignored. `file` is the name to use in
    /// errors.
    ///
    /// # Errors
    /// [`ConfigError`] with the file and line number of the first invalid line.
    pub fn parse_file(file: &str, text: &str) -> Result<Vec<Self>, ConfigError> {
        let text = strip_bom(text).replace("\r\n", "\n").replace('\r', "\n");
        let mut topics = Vec::new();
        for (index, line) in text.split('\n').map(without_comment).enumerate() {
            if line.is_empty() {
                continue;
            }
            let place = format!("{file}, line {}", index + 1);
            check_decoded(line).map_err(|cause| ConfigError::new("", cause).at(&place))?;
            topics.push(Self::from_str(line).map_err(|error| error.at(&place))?);
        }
        Ok(topics)
    }
}

/// Strips a comment. Names and values may contain `#`, so a comment begins only at the start of the line or after
/// whitespace.
fn without_comment(line: &str) -> &str {
    for (at, _) in line.match_indices('#') {
        let (before, _) = line.split_at(at);
        if before.is_empty() || before.ends_with(char::is_whitespace) {
            return before.trim();
        }
    }
    line.trim()
}

/// Parses `NAME[:PARTITIONS[:KEY=VALUE,...]]`.
impl FromStr for NewTopic {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let invalid = |reason: &str| {
            let form = "expected NAME, NAME:PARTITIONS or NAME:PARTITIONS:KEY=VALUE,...";
            Err(ConfigError::new("", format!("'{}': {reason}; {form}", text.trim())))
        };
        let mut parts = text.splitn(3, ':').map(str::trim);
        let mut topic = Self::new(parts.next().unwrap_or_default());
        if topic.name.is_empty() {
            return invalid("the topic name is missing");
        }
        if let Some(count) = parts.next()
            && !count.is_empty()
        {
            match count.parse() {
                Ok(count @ 1..) => topic.partition_count = Some(count),
                _ => return invalid(&format!("'{count}' is not a valid partition count")),
            }
        }

        let rest = parts.next().unwrap_or_default();
        // In Kafka container images such as wurstmeister's, `KAFKA_CREATE_TOPICS` has `REPLICAS[:POLICY]` here. A
        // single node ignores the replica count.
        let (replicas, policy) = rest.split_once(':').unwrap_or((rest, ""));
        if replicas.trim().parse::<std::num::NonZeroU16>().is_ok() {
            if !policy.is_empty() {
                topic = topic.config("cleanup.policy", policy.trim());
            }
            return Ok(topic);
        }

        let mut configs: Vec<(&str, String)> = Vec::new();
        for part in rest.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            match (part.split_once('='), configs.last_mut()) {
                (Some((key, value)), _) => configs.push((key.trim(), value.trim().to_owned())),
                // Continues a list value, as in cleanup.policy=compact,delete.
                (None, Some((_, value))) => value.extend([",", part]),
                (None, None) => return invalid(&format!("'{part}' is not KEY=VALUE")),
            }
        }
        topic.configs = configs
            .into_iter()
            .map(|(key, value)| (key.to_owned(), crate::types::units::config_value(key, &value).into()))
            .collect_map();
        Ok(topic)
    }
}

impl Config {
    /// Parses the topics in `create.topics`.
    ///
    /// # Errors
    /// [`ConfigError`] for the first invalid topic.
    pub fn new_topics(&self) -> Result<Vec<NewTopic>, ConfigError> {
        let key = "create.topics";
        let invalid = |error: ConfigError| ConfigError::new(key, format!("{key}: {}", error.message));
        let mut topics = Vec::new();
        for part in self.create_topics.split([';', '\n']) {
            // A part that has configs is a single topic, and its commas separate the configs. In any other part, commas
            // separate topics.
            let texts = if part.contains('=') { vec![part] } else { part.split(',').collect() };
            for text in texts.into_iter().map(str::trim).filter(|text| !text.is_empty()) {
                topics.push(text.parse().map_err(invalid)?);
            }
        }
        Ok(topics)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_name_partitions_and_configs() {
        let orders = || NewTopic::new("orders");
        for (text, topic) in [
            ("orders", orders()),
            (" orders : 6 ", orders().partitions(6)),
            ("orders:6:", orders().partitions(6)),
            ("orders:6:1", orders().partitions(6)),
            ("orders:6:3:compact", orders().partitions(6).config("cleanup.policy", "compact")),
            ("orders::retention.ms=5", orders().config("retention.ms", "5")),
            (
                "orders:6:cleanup.policy=compact,delete,retention.ms=5,",
                orders().partitions(6).config("cleanup.policy", "compact,delete").config("retention.ms", "5"),
            ),
        ] {
            assert_eq!(text.parse(), Ok(topic), "{text}");
        }
        for (text, reason) in [
            ("", "the topic name is missing"),
            (":6", "the topic name is missing"),
            ("orders:many", "'many' is not a valid partition count"),
            ("orders:0", "'0' is not a valid partition count"),
            ("orders:6:compact", "'compact' is not KEY=VALUE"),
        ] {
            let error = text.parse::<NewTopic>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("'{text}': {reason}; expected ")), "{error}");
        }
    }

    #[test]
    fn parses_a_file_with_one_topic_per_line() {
        let text = "\u{feff}# what the tests need\r\n\r\norders:6\r  payments:3 # in euros\r\n\tclicks#1\n";
        let topics =
            [NewTopic::new("orders").partitions(6), NewTopic::new("payments").partitions(3), NewTopic::new("clicks#1")];
        assert_eq!(NewTopic::parse_file("topics.txt", text), Ok(topics.to_vec()));
        let error = NewTopic::parse_file("topics.txt", "orders\n\norders 6:x\n").unwrap_err().to_string();
        assert!(error.starts_with("topics.txt, line 3: 'orders 6:x': 'x' is not a valid partition count"), "{error}");
    }

    #[test]
    fn parses_the_create_topics_setting() {
        let topics = |text: &str| {
            let config = Config { create_topics: text.to_owned(), ..Config::default() };
            config.new_topics().map_err(|error| error.to_string())
        };
        let orders = NewTopic::new("orders").partitions(6);
        let payments = NewTopic::new("payments");
        assert_eq!(topics(""), Ok(vec![]));
        assert_eq!(topics("orders:6, payments"), Ok(vec![orders.clone(), payments.clone()]));
        let compacted = orders.config("cleanup.policy", "compact").config("retention.ms", "5");
        let text = "orders:6:cleanup.policy=compact,retention.ms=5; payments;";
        assert_eq!(topics(text), Ok(vec![compacted, payments]));
        let error = topics("orders:x").unwrap_err();
        assert!(error.starts_with("create.topics: 'orders:x': 'x' is not a valid"), "{error}");
    }
}
