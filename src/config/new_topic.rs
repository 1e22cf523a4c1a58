//! A topic that is to be made, and how a command line, a file or a setting names one: `orders:6:cleanup.policy=compact`.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::text::without_mark;
use super::{Config, ConfigError};

/// A topic that is to be made. What is not said is as the server has it by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// How many partitions it gets; `num.partitions` unless set.
    pub partition_count: Option<i32>,
    /// How many brokers have a copy; `default.replication.factor` unless set.
    pub replication_factor: Option<i16>,
    /// Settings of its own.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic as the server makes it by default.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// The same with this many partitions.
    #[must_use]
    pub fn partitions(mut self, count: i32) -> Self {
        self.partition_count = Some(count);
        self
    }

    /// The same with a copy on this many brokers.
    #[must_use]
    pub fn replication_factor(mut self, factor: i16) -> Self {
        self.replication_factor = Some(factor);
        self
    }

    /// The same with a setting of its own, such as `cleanup.policy`.
    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }

    /// Reads a file of topics: one in each line, with blank lines and comments behind `#`. `file` is the name under which
    /// places are told.
    ///
    /// # Errors
    /// [`ConfigError`] with file and line for the first line that is none.
    pub fn parse_file(file: &str, text: &str) -> Result<Vec<Self>, ConfigError> {
        let text = without_mark(text).replace("\r\n", "\n").replace('\r', "\n");
        let lines = text.split('\n').map(without_comment).zip(1..).filter(|(line, _)| !line.is_empty());
        lines
            .map(|(line, number)| {
                line.parse().map_err(|error: ConfigError| error.at(&format!("{file}, line {number}")))
            })
            .collect()
    }
}

/// A line up to a `#` at its start or behind a blank: names and values may have one inside.
fn without_comment(line: &str) -> &str {
    let comment = line.match_indices('#').map(|(at, _)| at);
    let end = comment
        .map(|at| line.get(..at).unwrap_or_default())
        .find(|before| before.is_empty() || before.ends_with(char::is_whitespace));
    end.unwrap_or(line).trim()
}

/// Reads `NAME[:PARTITIONS[:KEY=VALUE,...]]`.
impl FromStr for NewTopic {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let refused = |why: &str| {
            let form = "a topic is NAME, NAME:PARTITIONS or NAME:PARTITIONS:KEY=VALUE,...";
            Err(ConfigError::new("", format!("'{}': {why}; {form}", text.trim())))
        };
        let mut parts = text.splitn(3, ':').map(str::trim);
        let mut topic = Self::new(parts.next().unwrap_or_default());
        if topic.name.is_empty() {
            return refused("it has no name");
        }
        if let Some(count) = parts.next().filter(|count| !count.is_empty()) {
            match count.parse() {
                Ok(count @ 1..) => topic.partition_count = Some(count),
                _ => return refused(&format!("'{count}' is not a number of partitions")),
            }
        }
        let mut rest = parts.next().unwrap_or_default();
        // `KAFKA_CREATE_TOPICS` of other images has REPLICAS[:POLICY] here. One node keeps one copy.
        let (replicas, policy) = rest.split_once(':').unwrap_or((rest, ""));
        let mut configs: Vec<(&str, String)> = Vec::new();
        if replicas.trim().parse::<std::num::NonZeroU16>().is_ok() {
            configs.extend((!policy.is_empty()).then(|| ("cleanup.policy", policy.trim().to_owned())));
            rest = "";
        }
        for part in rest.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            match (part.split_once('='), configs.last_mut()) {
                (Some((key, value)), _) => configs.push((key.trim(), value.trim().to_owned())),
                // As in cleanup.policy=compact,delete.
                (None, Some((_, value))) => value.extend([",", part]),
                (None, None) => return refused(&format!("'{part}' is not KEY=VALUE")),
            }
        }
        topic.configs = configs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        Ok(topic)
    }
}

impl Config {
    /// The topics of `create.topics`.
    ///
    /// # Errors
    /// [`ConfigError`] for the first that cannot be read.
    pub fn new_topics(&self) -> Result<Vec<NewTopic>, ConfigError> {
        let parts = self.create_topics.split([';', '\n']);
        // A comma may stand between settings of a topic; without any, it stands between topics.
        let topics = parts.flat_map(|part| if part.contains('=') { vec![part] } else { part.split(',').collect() });
        let topics = topics.map(str::trim).filter(|topic| !topic.is_empty());
        let key = "create.topics";
        topics
            .map(|topic| {
                topic.parse().map_err(|error: ConfigError| ConfigError::new(key, format!("{key}: {}", error.message)))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_a_name_with_what_differs_from_the_default() {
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
        for (text, why) in [
            ("", "it has no name"),
            (":6", "it has no name"),
            ("orders:many", "'many' is not a number of partitions"),
            ("orders:0", "'0' is not a number of partitions"),
            ("orders:6:compact", "'compact' is not KEY=VALUE"),
        ] {
            let error = text.parse::<NewTopic>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("'{text}': {why}; a topic is ")), "{error}");
        }
    }

    #[test]
    fn a_file_has_a_topic_in_each_line() {
        let text = "\u{feff}# what the tests need\r\n\r\norders:6\r  payments:3 # in euros\r\n\tclicks#1\n";
        let topics =
            [NewTopic::new("orders").partitions(6), NewTopic::new("payments").partitions(3), NewTopic::new("clicks#1")];
        assert_eq!(NewTopic::parse_file("topics.txt", text), Ok(topics.to_vec()));
        let error = NewTopic::parse_file("topics.txt", "orders\n\norders 6:x\n").unwrap_err().to_string();
        assert!(error.starts_with("topics.txt, line 3: 'orders 6:x': 'x' is not a number of partitions"), "{error}");
    }

    #[test]
    fn a_setting_has_all_topics() {
        let topics = |text: &str| {
            let config = Config { create_topics: text.to_owned(), ..Config::default() };
            config.new_topics().map_err(|error| error.to_string())
        };
        let (orders, payments) = (NewTopic::new("orders").partitions(6), NewTopic::new("payments"));
        assert_eq!(topics(""), Ok(vec![]));
        assert_eq!(topics("orders:6, payments"), Ok(vec![orders.clone(), payments.clone()]));
        let compacted = orders.config("cleanup.policy", "compact").config("retention.ms", "5");
        let text = "orders:6:cleanup.policy=compact,retention.ms=5; payments;";
        assert_eq!(topics(text), Ok(vec![compacted, payments]));
        let error = topics("orders:x").unwrap_err();
        assert!(error.starts_with("create.topics: 'orders:x': 'x' is not a number"), "{error}");
    }
}
