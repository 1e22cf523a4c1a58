//! `kafka-get-offsets` and `streamkeeper topics offsets`: print an offset of each selected partition.

use std::collections::BTreeMap;
use std::ops::Range;

use regex::Regex;
use serde_json::json;
use streamkeeper_client::admin::{Isolation, OffsetSpec, TopicPartition};

use super::ToolError;
use super::advice::Missing;
use super::command::{Invocation, Session, to_stderr};
use super::common_options::{CONNECTION, PARTITIONS, TOPIC};
use super::error::Failure;
use super::operands::no_operands;
use super::options::Options;
use super::output::Output;
use super::rules::Rule::{Conflicts, Excludes};
use super::scope::{reject_glob, whole_name_regex};
use super::spec::{CommandSpec, options, script, tool};
use super::style::Style;

/// The values of `--time` other than timestamps. Each has a number and a name.
const TIMES: [(i64, &str, OffsetSpec); 6] = [
    (-1, "latest", OffsetSpec::Latest),
    (-2, "earliest", OffsetSpec::Earliest),
    (-3, "max-timestamp", OffsetSpec::MaxTimestamp),
    (-4, "earliest-local", OffsetSpec::EarliestLocal),
    (-5, "latest-tiered", OffsetSpec::LatestTiered),
    (-6, "earliest-pending-upload", OffsetSpec::EarliestPendingUpload),
];
const ALL_PARTITIONS: Range<i64> = 0..i64::MAX;

/// Selects some partitions of the topics that match a regex.
struct Filter {
    /// The regex as the user wrote it.
    name: String,
    topic: Regex,
    partitions: Range<i64>,
}

impl Filter {
    fn new(name: &str, partitions: Range<i64>) -> Result<Self, String> {
        Ok(Self { name: name.to_owned(), topic: topic_regex(name)?, partitions })
    }

    fn selects(&self, topic: &str, partition: i32) -> bool {
        self.partitions.contains(&partition.into()) && self.topic.is_match(topic)
    }
}

pub(super) const KAFKA: CommandSpec = CommandSpec {
    about: "Print an offset of each partition as TOPIC:PARTITION:OFFSET.",
    sections: &[("Options", &[OPTIONS]), CONNECTION],
    rules: &[Excludes(
        TOPIC_PARTITIONS,
        &[TOPIC, PARTITIONS],
        "Error occurred: --topic-partitions cannot be used with --topic or --partitions",
    )],
    examples: &[
        ("Print the log end offsets of a topic", "--topic orders"),
        ("Print the log start offsets of its first three partitions", "--topic-partitions orders:0-3 --time earliest"),
    ],
    // Unlike Kafka's other tools, this one prefixes the errors of the option parser too.
    parser: Some(|arguments| KAFKA.parse(Style::Kafka, arguments).map_err(|error| error.in_context("Error occurred"))),
    client_id: "GetOffsetShell",
    ..script("kafka-get-offsets", run)
};

pub(super) const NATIVE: CommandSpec = CommandSpec {
    about: KAFKA.about,
    sections: KAFKA.sections,
    rules: &[Conflicts(TOPIC_PARTITIONS, &[TOPIC, PARTITIONS])],
    examples: &[
        ("Print the log end offsets of a topic", "orders"),
        ("Print the log start offsets of all topics", "--time earliest"),
    ],
    read_operands: topic_list,
    client_id: "streamkeeper-topics",
    operands: "[TOPIC|REGEX]...",
    main_options: &[PARTITIONS, TIME],
    ..tool("offsets", "Print the offsets of partitions", run)
};

options! {
    OPTIONS {
        /// Comma-separated list of topic names or regexes (default: all topics).
        TOPIC: One("regex");
        /// Comma-separated list of partitions (default: all partitions).
        PARTITIONS: One("list");
        /// Comma-separated list of TOPIC[:PARTITIONS], instead of --topic and --partitions. TOPIC is a regex, and may
        /// be empty. PARTITIONS is a number or a range that excludes its end: 0-3, 5- or -3.
        TOPIC_PARTITIONS = "topic-partitions": One("patterns");
        /// Exclude Kafka's internal topics.
        EXCLUDE_INTERNAL_TOPICS = "exclude-internal-topics": Flag;
        /// The offset to print. One of latest (default), earliest, max-timestamp, earliest-local, latest-tiered and
        /// earliest-pending-upload, or -1 to -6 in that order. A timestamp in milliseconds selects the first record at
        /// or after that time. Partitions without such an offset are omitted.
        TIME = "time": One("time");
    }
}

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let options = &invocation.options;
    let usage = |message| ToolError::Usage(format!("{}{message}", options.style.pick("Error occurred: ", "")));
    let filters = filters(options).map_err(usage)?;
    let time = parse_time(options.value(TIME).unwrap_or("latest")).map_err(usage)?;
    invocation.with_admin((), &to_stderr("Error occurred: "), async |session| print(session, &filters, time).await)
}

/// Treats the positional arguments as the list in `--topic`.
fn topic_list(options: &mut Options) -> Result<(), ToolError> {
    if !options.positional.is_empty() && !options.has(TOPIC) {
        let list = std::mem::take(&mut options.positional).join(",");
        options.add(TOPIC, [list]);
    }
    no_operands(options)
}

async fn print(session: &mut Session<()>, filters: &[Filter], time: OffsetSpec) -> Result<(), ToolError> {
    let excludes_internal = session.options.has(EXCLUDE_INTERNAL_TOPICS);
    let mut specs = BTreeMap::new();
    let topics = session.admin.list_topics().await?;
    for (name, topic) in topics.iter().filter(|(_, topic)| !(topic.is_internal && excludes_internal)) {
        for index in topic.partitions.keys() {
            if filters.iter().any(|filter| filter.selects(name, *index)) {
                specs.insert(TopicPartition::new(name, *index), time);
            }
        }
    }
    let is_unmatched = |filter: &&Filter| !specs.keys().any(|key| filter.selects(&key.topic, key.partition));
    // Kafka's tool fails only if nothing matches.
    let unmatched = filters.iter().find(is_unmatched).filter(|_| session.options.style == Style::Native);
    if specs.is_empty() || unmatched.is_some() {
        let describe = session.options.suggested_command("topics describe");
        let failure = Failure::new("Could not match any topic-partitions with the specified filters");
        let Some(Filter { name, topic, partitions }) = unmatched else { return Err(failure.into()) };
        return Err(if topics.keys().any(|existing| topic.is_match(existing)) {
            failure.natively(format!("'{name}' has no partition {}; {describe} shows the partitions", partitions.start))
        } else {
            failure.lacking(Missing::Topic(name.clone()))
        }
        .into());
    }

    let mut listed = Vec::from_iter(session.admin.list_offsets(&specs, Isolation::ReadUncommitted).await?);
    if session.options.style == Style::Kafka {
        // Kafka's tool sorts by text, so partition 10 comes before partition 2.
        listed.sort_by_cached_key(|(partition, _)| partition.to_string());
    }
    for (partition, result) in listed {
        match result.map(|listed| listed.found()) {
            Ok(None) => {}
            Ok(Some(offset)) => {
                let TopicPartition { topic, partition } = partition;
                session.output.data(&format!("{topic}:{partition}:{offset}\n"));
                session.output.object(json!({ "topic": topic, "partition": partition, "offset": offset }));
            }
            Err(error) => {
                let reason = session.output.describe(&error);
                let message = format!("Skip getting offsets for topic-partition {partition} due to error: {reason}");
                session.output.stderr_error("", message);
            }
        }
    }
    Ok(())
}

fn parse_time(text: &str) -> Result<OffsetSpec, String> {
    let number = text.parse::<i64>().ok();
    for (code, name, spec) in TIMES {
        if number == Some(code) || text == name {
            return Ok(spec);
        }
    }
    if let Some(ms @ 0..) = number {
        return Ok(OffsetSpec::ForTimestamp(ms));
    }

    let valid = TIMES.map(|(code, name, _)| format!("{code} or {name}")).join(" / ");
    Err(format!("Malformed time argument {text}. Please use {valid}, or a specified long format timestamp"))
}

fn filters(options: &Options) -> Result<Vec<Filter>, String> {
    if let Some(patterns) = options.value(TOPIC_PARTITIONS) {
        reject_glob(options.style, patterns)?;
        return patterns.split_terminator(',').map(parse_pattern).collect();
    }
    let list = options.value(PARTITIONS).unwrap_or_default();
    let partitions = if list.is_empty() {
        Some(vec![ALL_PARTITIONS])
    } else {
        list.split_terminator(',').map(single_partition).collect()
    };
    let partitions = partitions.ok_or_else(|| {
        format!("--partitions expects a comma separated list of numeric partition ids, but received: {list}")
    })?;
    let topics = options.value(TOPIC).unwrap_or(".*");
    reject_glob(options.style, topics)?;
    let mut filters = Vec::new();
    for name in options.style.pick(vec![topics], topics.split_terminator(',').collect()) {
        for range in &partitions {
            filters.push(Filter::new(name, range.clone())?);
        }
    }
    Ok(filters)
}

/// Parses one `TOPIC[:PARTITIONS]` of `--topic-partitions`.
fn parse_pattern(pattern: &str) -> Result<Filter, String> {
    let (topic, partitions) = pattern.split_once(':').unwrap_or((pattern, ""));
    let range = match partitions.split_once('-') {
        Some((start, end)) => partition_range(start, end),
        None if partitions.is_empty() => Some(ALL_PARTITIONS),
        None => single_partition(partitions),
    };
    let range = range.ok_or_else(|| format!("Invalid rule specification: {pattern}"))?;
    let topic = if topic.is_empty() { ".*" } else { topic };
    Filter::new(topic, range)
}

/// Parses the bounds of a range, either of which may be empty.
fn partition_range(start: &str, end: &str) -> Option<Range<i64>> {
    let mut range = ALL_PARTITIONS;
    if !start.is_empty() {
        range.start = start.parse::<u32>().ok()?.into();
    }
    if !end.is_empty() {
        range.end = end.parse::<u32>().ok()?.into();
    }
    Some(range)
}

fn single_partition(text: &str) -> Option<Range<i64>> {
    let index = i64::from(text.parse::<i32>().ok()?);
    Some(index..index + 1)
}

/// Compiles a comma-separated list of regexes. As in Kafka, spaces and surrounding quotes are ignored.
fn topic_regex(list: &str) -> Result<Regex, String> {
    let alternatives = list.replace(' ', "").replace(',', "|");
    let alternatives = alternatives.trim_matches(['"', '\'']);
    whole_name_regex(alternatives).map_err(|_| format!("{alternatives} is an invalid regex."))
}
