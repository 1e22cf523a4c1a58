//! Builds a consume plan from the options of `streamkeeper consume` or `kafka-console-consumer`.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::config::OffsetReset;
use streamkeeper_base::types::{TimestampMs, units};
use streamkeeper_client::admin::Isolation;
use streamkeeper_client::records::Subscription;

use super::decode::{DecodePlan, Decoding};
use super::spec::{
    FOLLOW, FORMATTER, FORMATTER_CONFIG, FORMATTER_PROPERTY, FROM, FROM_BEGINNING, INCLUDE, ISOLATION_LEVEL, KEY_AS,
    KEY_DESERIALIZER, LAST, MAX_MESSAGES, OFFSET, SKIP_MESSAGE_ON_ERROR, TIMEOUT_MS, VALUE_AS, VALUE_DESERIALIZER,
};
use super::text::{Deserializer, TextFormatter};
use crate::client_properties::ClientProperties;
use crate::common_options::{GROUP, JSON, KEY_SEPARATOR, PARTITION, PROPERTY, TIMEOUT, TOPIC};
use crate::error::usage_error;
use crate::options::Options;
use crate::output::Omissions;
use crate::registry::{self, Part, Parts};
use crate::rules::reject_if;
use crate::schema_registry::RegistryConfig;
use crate::spec::Name;
use crate::time::{parse_datetime, parse_duration};
use crate::{ToolError, output};

/// Maximum value of `--last`. It is limited because the records are held in memory.
const LAST_MAX: usize = 1_000_000;
/// The default idle timeout with `--group` but without `--follow`. It bounds the wait for an assignment.
const GROUP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Kafka's default for `auto.commit.interval.ms`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// The default for `metadata.max.age.ms`. Kafka's five minutes are too long for interactive use.
const METADATA_MAX_AGE: Duration = Duration::from_secs(5);

/// The records to consume and how to print them.
#[derive(Clone, Debug)]
pub(super) struct ConsumePlan {
    pub(super) subscription: Subscription,
    pub(super) partition: Option<i32>,
    /// The start position. In a group, it applies only to partitions without a committed offset.
    pub(super) start: StartPosition,
    /// Where to continue if an offset is out of range, as `auto.offset.reset` selects. Without that, `None`.
    pub(super) reset: Option<StartPosition>,
    /// Whether to keep waiting for new records after reaching the end.
    pub(super) follows: bool,
    pub(super) max_records: Option<u64>,
    /// How long to wait for the next record before exiting.
    pub(super) idle_timeout: Option<Duration>,
    pub(super) isolation: Isolation,
    pub(super) group: Option<String>,
    pub(super) format: RecordFormat,
    /// `None` without a schema registry.
    pub(super) decoding: Option<DecodePlan>,
    /// Whether to skip records that cannot be formatted.
    pub(super) skips_errors: bool,
    /// Whether to exit like Kafka's console consumer, which prints a record count and does not treat a timeout as an
    /// error.
    pub(super) is_console: bool,
    pub(super) consumer: ConsumerConfig,
    pub(super) omissions: Omissions,
}

/// The consumer properties that have no command-line option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConsumerConfig {
    /// `None` with `enable.auto.commit=false`.
    pub(super) commit_interval: Option<Duration>,
    /// How often to check for new topics and partitions.
    pub(super) metadata_max_age: Duration,
    pub(super) creates_topics: bool,
    /// Whether a regex subscription skips internal topics.
    pub(super) excludes_internal: bool,
}

impl ConsumerConfig {
    fn read(client: &ClientProperties) -> Result<Self, ToolError> {
        let commit_interval = client.millis("auto.commit.interval.ms")?.unwrap_or(COMMIT_INTERVAL);
        // The three switches are on by default, as in Kafka's consumer.
        let commits = client.boolean("enable.auto.commit")?.unwrap_or(true);
        Ok(Self {
            commit_interval: commits.then_some(commit_interval),
            metadata_max_age: client.millis("metadata.max.age.ms")?.unwrap_or(METADATA_MAX_AGE),
            creates_topics: client.boolean("allow.auto.create.topics")?.unwrap_or(true),
            excludes_internal: client.boolean("exclude.internal.topics")?.unwrap_or(true),
        })
    }
}

/// The position at which to start reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartPosition {
    Beginning,
    End,
    Offset(i64),
    /// The first record at or after this timestamp.
    Time(i64),
    /// The last N records across all partitions.
    Last(usize),
    /// `auto.offset.reset=none`: start only from a committed offset. A missing or invalid offset is an error.
    Committed,
}

/// The output format of records.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum RecordFormat {
    Json,
    Text(TextFormatter),
    /// Records are counted but not printed.
    NoOp,
}

/// Builds the plan for `streamkeeper consume`.
pub(super) fn native(options: &Options, now: TimestampMs) -> Result<ConsumePlan, ToolError> {
    let client = options.client()?;
    let reset = if options.has(GROUP) {
        offset_reset(client, now)?
    } else {
        // Another client's properties may have a value that is invalid here.
        offset_reset(client, now).unwrap_or_default()
    };
    let start = match (options.value(FROM), options.number(LAST)?) {
        (_, Some(count)) if count > LAST_MAX => {
            return Err(usage_error(&format!("--last is limited to {LAST_MAX} records; use --from to read more")));
        }
        (_, Some(count)) => StartPosition::Last(count),
        (Some(from), None) => parse_start(from, now).map_err(|error| usage_error(&error))?,
        (None, None) if options.has(FROM_BEGINNING) || !options.has(GROUP) => StartPosition::Beginning,
        (None, None) => reset.unwrap_or(StartPosition::Beginning),
    };
    let (format, decoding) = native_format(options)?;
    check_unused(options, client, decoding.is_some())?;

    let group = options.value(GROUP).map(str::to_owned);
    let follows = options.has(FOLLOW);
    let timeout_option = if options.has(TIMEOUT_MS) { TIMEOUT_MS } else { TIMEOUT };
    let default_timeout = (group.is_some() && !follows).then_some(GROUP_IDLE_TIMEOUT);
    Ok(ConsumePlan {
        subscription: Subscription::Topics(options.values(TOPIC).to_vec()),
        partition: options.number(PARTITION)?,
        start,
        reset,
        follows,
        max_records: limit(options, MAX_MESSAGES)?,
        idle_timeout: limit(options, timeout_option)?.map(Duration::from_millis).or(default_timeout),
        isolation: isolation(options)?.unwrap_or(Isolation::ReadCommitted),
        group,
        format,
        decoding,
        skips_errors: options.has(SKIP_MESSAGE_ON_ERROR),
        is_console: false,
        omissions: Omissions::default(),
        consumer: ConsumerConfig::read(client)?,
    })
}

fn native_format(options: &Options) -> Result<(RecordFormat, Option<DecodePlan>), ToolError> {
    let separator = options.value(KEY_SEPARATOR).map(|text| text.replace("\\t", "\t"));
    let text = TextFormatter {
        key: separator.is_some(),
        separator: separator.unwrap_or_default(),
        key_type: deserializer(options.value(KEY_AS))?,
        value_type: deserializer(options.value(VALUE_AS))?,
        ..TextFormatter::default()
    };
    let needed_by = match (text.key_type, text.value_type) {
        (Deserializer::Schema, _) => Some("--key-as schema"),
        (_, Deserializer::Schema) => Some("--value-as schema"),
        _ => None,
    };
    let is_json = options.has(JSON);
    let prints_key = text.key || is_json;
    let parts = Parts {
        key: if prints_key { decoding(text.key_type, options.has(KEY_AS)) } else { Decoding::Never },
        value: decoding(text.value_type, options.has(VALUE_AS)),
    };
    let decode_plan = registry::native_config(options, needed_by)?.map(|registry| DecodePlan { registry, parts });
    let format = if is_json { RecordFormat::Json } else { RecordFormat::Text(text) };
    Ok((format, decode_plan))
}

/// How a printed key or value is decoded if there is a registry. `is_chosen` says whether the user has set its type.
fn decoding(kind: Deserializer, is_chosen: bool) -> Decoding {
    match kind {
        Deserializer::Schema => Decoding::Always,
        _ if is_chosen => Decoding::Never,
        _ => Decoding::IfFramed,
    }
}

/// Rejects options that have no effect in combination with the others. Such properties get only a warning, because
/// they may come from an application's file.
fn check_unused(options: &Options, client: &ClientProperties, has_registry: bool) -> Result<(), ToolError> {
    let warn = |name: &str, problem: &str| output::eprint_now(format_args!("WARN {name} {problem}"));

    let is_json = options.has(JSON);
    let uses_key_type = options.has(KEY_SEPARATOR) || (is_json && has_registry);
    reject_if(options.has(KEY_AS) && !uses_key_type, "--key-as has no effect without --key-separator")?;
    reject_if(options.has(VALUE_AS) && is_json && !has_registry, "--value-as has no effect with --json")?;
    if client.text(RegistryConfig::URL).is_some() && !has_registry {
        warn(RegistryConfig::URL, "has no effect here; decode values with --value-as schema");
    }

    if options.has(GROUP) {
        return Ok(());
    }
    // Inspecting a topic with an application's properties file must not commit offsets for that application's group.
    if client.text("group.id").is_some() {
        warn("group.id", "has no effect here; join a group with --group");
    }
    let has_reset = client.text("auto.offset.reset").is_some_and(|reset| reset != "earliest");
    if has_reset && !options.has_any(&[FROM, FROM_BEGINNING, LAST]) {
        warn("auto.offset.reset", "does not select the start without --group; use --from");
    }
    Ok(())
}

/// Parses a numeric option for which -1 means no limit.
fn limit(options: &Options, name: Name) -> Result<Option<u64>, ToolError> {
    if options.value(name) == Some("-1") { Ok(None) } else { options.number(name) }
}

fn offset_reset(client: &ClientProperties, now: TimestampMs) -> Result<Option<StartPosition>, ToolError> {
    client.parse("auto.offset.reset", "earliest, latest, none or a duration such as by_duration:PT1H", |value| {
        match OffsetReset::parse(value) {
            Some(OffsetReset::Earliest) => Some(StartPosition::Beginning),
            Some(OffsetReset::Latest) => Some(StartPosition::End),
            Some(OffsetReset::ByDuration(ms)) => Some(StartPosition::Time(now.0.saturating_sub(ms))),
            None if value == "none" => Some(StartPosition::Committed),
            None => None,
        }
    })
}

/// Parses the value of `--from`.
fn parse_start(text: &str, now: TimestampMs) -> Result<StartPosition, String> {
    let before = |ms: i64| StartPosition::Time(now.0.saturating_sub(ms));
    let ago = |duration: &str| parse_duration(duration).ok().map(before);
    let time = |text: &str| parse_datetime(text).ok().map(StartPosition::Time);
    let start = match text {
        "beginning" | "earliest" => Some(StartPosition::Beginning),
        "end" | "latest" => Some(StartPosition::End),
        _ if text.bytes().all(|byte| byte.is_ascii_digit()) => text.parse().ok().map(StartPosition::Offset),
        // A date alone means midnight. An age may omit the ISO 8601 prefix, as in `30m` or `2d`.
        _ => time(text)
            .or_else(|| time(&format!("{text}T00:00:00")))
            .or_else(|| units::duration_ms(text)?.try_into().ok().map(before))
            .or_else(|| ago(text))
            .or_else(|| ago(&format!("PT{text}")))
            .or_else(|| ago(&format!("P{text}"))),
    };
    start.ok_or_else(|| {
        format!(
            "'{text}' is not a valid start position; use beginning, end, an offset, a time such as \
             2026-01-31T12:00:00Z, or an age such as 30m or 2d"
        )
    })
}

/// Builds the plan for `kafka-console-consumer`.
pub(super) fn console(options: &Options, now: TimestampMs) -> Result<ConsumePlan, ToolError> {
    let client = options.client()?;
    let subscription = match options.value(INCLUDE) {
        Some(pattern) => Subscription::Pattern(pattern.to_owned()),
        None => Subscription::Topics(options.values(TOPIC).to_vec()),
    };
    let partition: Option<i32> = options.number(PARTITION)?;
    let group = console_group(options)?;

    let reset = offset_reset(client, now)?;
    let start = if let Some(offset) = options.value(OFFSET) {
        console_offset(offset)?
    } else if options.has(FROM_BEGINNING) {
        if !matches!(reset, None | Some(StartPosition::Beginning)) {
            return Err(usage_error("--from-beginning contradicts auto.offset.reset; remove one of them."));
        }
        StartPosition::Beginning
    } else if partition.is_some() && matches!(reset, Some(StartPosition::Committed)) {
        // With --partition, Kafka's tool seeks to the end and so needs no committed offset.
        StartPosition::End
    } else {
        reset.unwrap_or(StartPosition::End)
    };
    let (format, decoding) = console_format(options)?;
    Ok(ConsumePlan {
        subscription,
        partition,
        start,
        reset: Some(if options.has(FROM_BEGINNING) { start } else { reset.unwrap_or(StartPosition::End) }),
        follows: true,
        max_records: limit(options, MAX_MESSAGES)?,
        idle_timeout: limit(options, TIMEOUT_MS)?.map(Duration::from_millis),
        isolation: isolation(options)?.unwrap_or(Isolation::ReadUncommitted),
        group: group.map(str::to_owned),
        format,
        decoding,
        skips_errors: options.has(SKIP_MESSAGE_ON_ERROR),
        is_console: true,
        omissions: Omissions::default(),
        consumer: ConsumerConfig::read(client)?,
    })
}

/// Returns the console consumer's group id. Fails if `--group` and the `group.id` properties disagree.
pub(super) fn console_group(options: &Options) -> Result<Option<&str>, ToolError> {
    let properties = options.client()?.all("group.id").filter(|id| !id.is_empty());
    let mut groups = options.value(GROUP).into_iter().chain(properties);
    let Some(group) = groups.next() else { return Ok(None) };
    match groups.find(|other| *other != group) {
        Some(other) => {
            Err(usage_error(&format!("--group and group.id must match, but found '{group}' and '{other}'.")))
        }
        None => Ok(Some(group)),
    }
}

fn console_offset(offset: &str) -> Result<StartPosition, ToolError> {
    match offset.to_lowercase().as_str() {
        "earliest" => Ok(StartPosition::Beginning),
        "latest" => Ok(StartPosition::End),
        number => match number.parse() {
            Ok(offset @ 0..) => Ok(StartPosition::Offset(offset)),
            _ => Err(usage_error(&format!(
                "The provided offset value '{offset}' is incorrect. Valid values are 'earliest', 'latest', or a \
                 non-negative long."
            ))),
        },
    }
}

fn console_format(options: &Options) -> Result<(RecordFormat, Option<DecodePlan>), ToolError> {
    let class = options.value(FORMATTER).unwrap_or("DefaultMessageFormatter");
    let mut text = TextFormatter::default();
    match class.rsplit(['.', '$']).next() {
        Some("DefaultMessageFormatter" | "LoggingMessageFormatter") => {}
        Some("NoOpMessageFormatter") => return Ok((RecordFormat::NoOp, None)),
        _ if registry::language_of_class(class, "", "MessageFormatter").is_some() => {
            text.value_type = Deserializer::Schema;
        }
        name => {
            let advice = match name.unwrap_or_default() {
                "OffsetsMessageFormatter" | "ShareGroupStateMessageFormatter" => {
                    "groups describe GROUP to print a group's offsets"
                }
                "GroupMetadataMessageFormatter" | "ShareGroupMessageFormatter" => {
                    "groups describe GROUP --members to print a group's members"
                }
                "TransactionLogMessageFormatter" => "transactions list --all to print the transactions",
                _ => "consume --json to print all record fields",
            };
            return Err(usage_error(&format!("{class} is not supported; use streamkeeper {advice}")));
        }
    }

    let mut properties = options.properties(FORMATTER_CONFIG, &[PROPERTY, FORMATTER_PROPERTY])?;
    let key_type = console_deserializer(options, &mut properties, Part::Key)?;
    let value_type = console_deserializer(options, &mut properties, Part::Value)?;
    text.key_type = key_type.unwrap_or(text.key_type);
    text.value_type = value_type.unwrap_or(text.value_type);
    let is_needed = [text.key_type, text.value_type].contains(&Deserializer::Schema);
    let registry = registry::console_config(options, &mut properties, is_needed)?;
    apply_properties(&mut text, properties)?;
    if text.schema_ids && registry.is_none() {
        return Err(registry::missing_url("print.schema.ids"));
    }
    let parts = Parts {
        key: if text.key { decoding(text.key_type, key_type.is_some()) } else { Decoding::Never },
        value: if text.value { decoding(text.value_type, value_type.is_some()) } else { Decoding::Never },
    };
    Ok((RecordFormat::Text(text), registry.map(|registry| DecodePlan { registry, parts })))
}

/// Returns the deserializer of a key or value, and removes its entry from `properties`. The command-line option takes
/// precedence over that entry.
fn console_deserializer(
    options: &Options,
    properties: &mut BTreeMap<String, String>,
    part: Part,
) -> Result<Option<Deserializer>, ToolError> {
    let property = properties.remove(&format!("{part}.deserializer"));
    let option = if part == Part::Key { KEY_DESERIALIZER } else { VALUE_DESERIALIZER };
    let Some(name) = options.value(option).or(property.as_deref()) else { return Ok(None) };
    deserializer(Some(name)).map(Some)
}

fn apply_properties(text: &mut TextFormatter, properties: BTreeMap<String, String>) -> Result<(), ToolError> {
    for (name, value) in properties {
        let is_true = value.trim().eq_ignore_ascii_case("true");
        match name.as_str() {
            "print.timestamp" => text.timestamp = is_true,
            "print.partition" => text.partition = is_true,
            "print.offset" => text.offset = is_true,
            "print.epoch" => text.epoch = is_true,
            "print.headers" => text.headers = is_true,
            "print.key" => text.key = is_true,
            "print.value" => text.value = is_true,
            "key.separator" => text.separator = value,
            "line.separator" => text.line_end = value,
            "headers.separator" => text.headers_separator = value,
            "null.literal" => text.null = value,
            "print.schema.ids" => text.schema_ids = is_true,
            "schema.id.separator" => text.schema_id_separator = value,
            "header.deserializer" | "headers.deserializer" => text.header_type = deserializer(Some(&value))?,
            other => return Err(usage_error(&format!("{other} is not a known formatter property"))),
        }
    }
    if text.header_type == Deserializer::Schema {
        return Err(usage_error("Headers cannot be decoded with a schema"));
    }
    Ok(())
}

fn deserializer(name: Option<&str>) -> Result<Deserializer, ToolError> {
    match name {
        Some(name) => Deserializer::parse(name).map_err(ToolError::Usage),
        None => Ok(Deserializer::Text),
    }
}

fn isolation(options: &Options) -> Result<Option<Isolation>, ToolError> {
    match options.value(ISOLATION_LEVEL).or(options.client()?.text("isolation.level")) {
        None => Ok(None),
        Some("read_uncommitted") => Ok(Some(Isolation::ReadUncommitted)),
        Some("read_committed") => Ok(Some(Isolation::ReadCommitted)),
        Some(other) => Err(usage_error(&format!(
            "Invalid value {other} for configuration isolation.level: String must be one of: read_committed, read_uncommitted"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_position_is_a_keyword_offset_time_or_age() {
        let now = TimestampMs(1_797_552_000_000);
        for (text, start) in [
            ("beginning", StartPosition::Beginning),
            ("end", StartPosition::End),
            ("42", StartPosition::Offset(42)),
            ("2026-12-18", StartPosition::Time(now.0)),
            ("2026-12-18T01:00:00+01:00", StartPosition::Time(now.0)),
            ("30m", StartPosition::Time(now.0 - 1_800_000)),
            ("PT1H", StartPosition::Time(now.0 - 3_600_000)),
            ("2d", StartPosition::Time(now.0 - 172_800_000)),
        ] {
            assert_eq!(parse_start(text, now), Ok(start), "{text}");
        }
        for text in ["", "yesterday", "-1", "2026-02-30", "99999999999999999999"] {
            assert!(parse_start(text, now).is_err_and(|error| error.contains("not a valid start position")), "{text}");
        }
    }
}
