//! `kafka-get-offsets` and `streamkeeper topics offsets`: print an offset of each selected partition.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;

use regex::Regex;
use serde_json::json;

use super::command::{Runner, Session, no_positional};
use super::exceptions::exception;
use super::options::Options;
use super::output::{Format, Output};
use super::scope::whole_name_regex;
use super::specs::log_offsets as specs;
use super::topics::Style;
use super::{DEFAULT_BOOTSTRAP, ToolError};
use crate::client::admin::{Isolation, OffsetSpec, TopicPartition};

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
    topic: Regex,
    partitions: Vec<Range<i64>>,
}

impl Filter {
    fn selects(&self, topic: &str, partition: i32) -> bool {
        self.partitions.iter().any(|range| range.contains(&partition.into())) && self.topic.is_match(topic)
    }
}

/// Runs the command with the given arguments.
pub(super) fn run(style: Style, arguments: &[String]) -> ExitCode {
    let (name, spec, bootstrap, positional): (_, _, _, fn(&mut Options) -> _) = match style {
        Style::Kafka => ("GetOffsetShell", &specs::GET_OFFSETS, None, no_positional),
        Style::Native => ("streamkeeper-topics", &specs::NATIVE_OFFSETS, Some(DEFAULT_BOOTSTRAP), topic_list),
    };
    // Unlike Kafka's other tools, this one prefixes the errors of the option parser too.
    if let (Style::Kafka, Err(error)) = (style, Options::parse(spec, arguments)) {
        let mut output = Output::new(Format::Text, true);
        output.stderr_error(format_args!("Error occurred: {error}"));
        return output.finish();
    }
    let runner = Runner { name, spec, bootstrap, timeout_option: "timeout", positional };
    runner.run(arguments, |options, output| {
        let usage = |message| ToolError::Usage(format!("Error occurred: {message}"));
        let filters = filters(&options).map_err(usage)?;
        let time = parse_time(options.value("time").unwrap_or("latest")).map_err(usage)?;
        let (mut output, result) =
            runner.with_admin(style, options, output, async |session| print(session, &filters, time).await)?;
        if let Err(message) = result {
            output.stderr_error(format_args!("Error occurred: {message}"));
        }
        Ok(output)
    })
}

/// Treats the positional arguments as the list in `--topic`.
fn topic_list(options: &mut Options) -> Result<(), ToolError> {
    if !options.positional.is_empty() && !options.has("topic") {
        let list = std::mem::take(&mut options.positional).join(",");
        options.add("topic", [list]);
    }
    no_positional(options)
}

async fn print(session: &mut Session<Style>, filters: &[Filter], time: OffsetSpec) -> Result<(), ToolError> {
    let excludes_internal = session.options.has("exclude-internal-topics");
    let mut specs = BTreeMap::new();
    for (name, topic) in session.admin.list_topics().await? {
        if !(topic.is_internal && excludes_internal) {
            let is_selected = |index: &i32| filters.iter().any(|filter| filter.selects(&name, *index));
            let indexes = topic.partitions.into_keys().filter(is_selected);
            specs.extend(indexes.map(|index| (TopicPartition::new(&name, index), time)));
        }
    }
    if specs.is_empty() {
        return Err(ToolError::Failed("Could not match any topic-partitions with the specified filters".to_owned()));
    }
    let mut listed = Vec::from_iter(session.admin.list_offsets(&specs, Isolation::ReadUncommitted).await?);
    if session.tool == Style::Kafka {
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
            Err(error) => session.output.stderr_error(format_args!(
                "Skip getting offsets for topic-partition {partition} due to error: {}",
                exception(&error)
            )),
        }
    }
    Ok(())
}

fn parse_time(text: &str) -> Result<OffsetSpec, String> {
    let number = text.parse::<i64>().ok();
    let named = TIMES.iter().find(|(code, name, _)| number == Some(*code) || text == *name);
    let timestamp = number.filter(|ms| *ms >= 0).map(OffsetSpec::ForTimestamp);
    named.map(|(_, _, spec)| *spec).or(timestamp).ok_or_else(|| {
        let valid = TIMES.map(|(code, name, _)| format!("{code} or {name}")).join(" / ");
        format!("Malformed time argument {text}. Please use {valid}, or a specified long format timestamp")
    })
}

fn filters(options: &Options) -> Result<Vec<Filter>, String> {
    if let Some(patterns) = options.value("topic-partitions") {
        if options.has("topic") || options.has("partitions") {
            return Err("--topic-partitions cannot be used with --topic or --partitions".to_owned());
        }
        return patterns.split_terminator(',').map(parse_pattern).collect();
    }
    let list = options.value("partitions").unwrap_or_default();
    let partitions = if list.is_empty() {
        Some(vec![ALL_PARTITIONS])
    } else {
        list.split_terminator(',').map(single_partition).collect()
    };
    let partitions = partitions.ok_or_else(|| {
        format!("--partitions expects a comma separated list of numeric partition ids, but received: {list}")
    })?;
    Ok(vec![Filter { topic: topic_regex(options.value("topic").unwrap_or(".*"))?, partitions }])
}

/// Parses one `TOPIC[:PARTITIONS]` of `--topic-partitions`.
fn parse_pattern(pattern: &str) -> Result<Filter, String> {
    let (topic, partitions) = pattern.split_once(':').unwrap_or((pattern, ""));
    let bound =
        |text: &str, default| if text.is_empty() { Some(default) } else { text.parse::<u32>().ok().map(i64::from) };
    let range = match partitions.split_once('-') {
        Some((start, end)) => bound(start, 0).zip(bound(end, i64::MAX)).map(|(start, end)| start..end),
        None if partitions.is_empty() => Some(ALL_PARTITIONS),
        None => single_partition(partitions),
    };
    let range = range.ok_or_else(|| format!("Invalid rule specification: {pattern}"))?;
    Ok(Filter { topic: topic_regex(if topic.is_empty() { ".*" } else { topic })?, partitions: vec![range] })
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
