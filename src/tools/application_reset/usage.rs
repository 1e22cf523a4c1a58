//! Validates the options of an application reset. The messages match Kafka's.

use std::collections::BTreeMap;

use streamkeeper_base::config::OffsetReset;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_client::admin::{Isolation, TopicPartition};

use super::spec::{APPLICATION_ID, CONFIG_FILE, INPUT_TOPICS, INTERMEDIATE_TOPICS, INTERNAL_TOPICS, TARGETS};
use crate::ToolError;
use crate::common_options::{BOOTSTRAP_SERVER, COMMAND_CONFIG};
use crate::csv::{Row, read_offsets};
use crate::group_options::FROM_FILE;
use crate::options::Options;
use crate::output::Output;
use crate::reset::read_file;
use crate::reset_plan::ResetTarget;
use crate::spec::Name;
use crate::style::Style;

/// Unlike Kafka's other tools, this one has a default address.
const KAFKA_DEFAULT_BOOTSTRAP: &str = "localhost:9092";

/// The reset that the command line requests.
pub(super) struct ResetRequest {
    pub(super) application_id: String,
    pub(super) input_topics: Vec<String>,
    pub(super) intermediate_topics: Vec<String>,
    /// Empty means all internal topics.
    pub(super) internal_topics: Vec<String>,
    pub(super) target: ResetTarget,
    /// The path and rows of `--from-file`, which replaces `target`.
    pub(super) file: Option<(String, BTreeMap<TopicPartition, Row>)>,
    /// Where `--shift-by` starts in a partition without a committed offset. `None` with `auto.offset.reset=none`.
    pub(super) initial_position: Option<ResetTarget>,
    pub(super) isolation: Isolation,
}

/// Validates the options, and completes the connection options.
pub(super) fn read(options: &mut Options, output: &mut Output, now: TimestampMs) -> Result<ResetRequest, ToolError> {
    let application_id = options.value(APPLICATION_ID).expect("the rules require the id").to_owned();
    let input_topics = topic_list(options, INPUT_TOPICS)?;
    let intermediate_topics = topic_list(options, INTERMEDIATE_TOPICS)?;
    let internal_topics = topic_list(options, INTERNAL_TOPICS)?;
    if input_topics.is_empty()
        && let Some(name) = options.given(TARGETS).first()
    {
        output.unused_option(*name, "without --input-topics")?;
    }

    if let Some(path) = options.value(CONFIG_FILE).map(str::to_owned) {
        output.notice(
            "Option --config-file has been deprecated and will be removed in a future version. Use --command-config \
             instead.",
        );
        options.add(COMMAND_CONFIG, [path]);
    }
    let has_address = options.has(BOOTSTRAP_SERVER) || options.client()?.text("bootstrap.servers").is_some();
    if options.style == Style::Kafka && !has_address {
        options.add(BOOTSTRAP_SERVER, [KAFKA_DEFAULT_BOOTSTRAP.to_owned()]);
    }

    let mut file = None;
    if let Some(path) = options.value(FROM_FILE) {
        let text = read_file(path)?;
        let mut rows = read_offsets(path, &text, std::slice::from_ref(&application_id), options.style)?;
        file = Some((path.to_owned(), rows.remove(&application_id).unwrap_or_default()));
    }
    let target = ResetTarget::read(options, now)?.unwrap_or(ResetTarget::Earliest);
    let (initial_position, isolation) = consumer_properties(options, now)?;
    Ok(ResetRequest {
        application_id,
        input_topics,
        intermediate_topics,
        internal_topics,
        target,
        file,
        initial_position,
        isolation,
    })
}

/// Splits the values of a list option. An empty list is rejected: in `--internal-topics`, it would select all topics.
fn topic_list(options: &Options, name: Name) -> Result<Vec<String>, ToolError> {
    let topics = options.values(name).iter().flat_map(|list| list.split(',')).map(str::trim);
    let topics: Vec<String> = topics.filter(|topic| !topic.is_empty()).map(str::to_owned).collect();
    if topics.is_empty() && options.has(name) {
        return Err(ToolError::Usage(format!("Option {name} requires at least one topic")));
    }
    Ok(topics)
}

/// Reads `auto.offset.reset` and `isolation.level`. They apply because Kafka's tool finds offsets with a consumer.
fn consumer_properties(options: &Options, now: TimestampMs) -> Result<(Option<ResetTarget>, Isolation), ToolError> {
    let client = options.client()?;
    let expected = "earliest, latest, none or a duration such as by_duration:PT1H";
    // The closure returns `None` for an invalid value, and `Some(None)` for the valid value `none`.
    let position = client.parse("auto.offset.reset", expected, |value| match value {
        "none" => Some(None),
        _ => OffsetReset::parse(value).map(|reset| Some(target_of(reset, now))),
    })?;
    let isolation = client.parse("isolation.level", "read_committed or read_uncommitted", |value| match value {
        "read_committed" => Some(Isolation::ReadCommitted),
        "read_uncommitted" => Some(Isolation::ReadUncommitted),
        _ => None,
    })?;
    Ok((position.unwrap_or(Some(ResetTarget::Latest)), isolation.unwrap_or_default()))
}

fn target_of(reset: OffsetReset, now: TimestampMs) -> ResetTarget {
    match reset {
        OffsetReset::Earliest => ResetTarget::Earliest,
        OffsetReset::Latest => ResetTarget::Latest,
        OffsetReset::ByDuration(ms) => ResetTarget::Time(now.0.saturating_sub(ms)),
    }
}
