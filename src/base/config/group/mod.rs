//! Per-group settings (resource type `GROUP`) and the computation of their effective values.
//!
//! Kafka's counterpart is `GroupConfig`.

mod draft_names;
mod timing;
mod topology_updates;

use std::collections::BTreeMap;

use self::timing::Named;
pub use self::timing::{Period, Timing};
use self::topology_updates::{TOPOLOGY_OVERRIDE, TOPOLOGY_UPDATES};
use super::key::{Bounds, Key, Kind, list_elements};
use super::table::config_table;
use super::{Config, ConfigError, HIGHLY_AVAILABLE, IsolationLevel, OffsetReset, Spelled, pairs};
use crate::types::holds::HOLDS_CONFIG;
use crate::types::{CollectMap, MetadataImage, topic_names};

/// This key has no field in [`GroupConfig`], because adding one would break programs that construct that struct.
pub const RESTORE_UNFINISHED: Key = Key {
    name: "restore.unfinished",
    kind: Kind::Long,
    default: None,
    bounds: Bounds::AtLeast(0),
    is_dynamic: true,
    is_per_broker: false,
    is_internal: true,
    synonym: None,
    doc: "Keeps members from joining while `restore --group` replaces the state of a Kafka Streams application. The value \
          is the number of the backup. Kafka does not have it.",
};

const HOLDS: Key = Key {
    name: HOLDS_CONFIG,
    kind: Kind::List,
    bounds: Bounds::Any,
    doc: "The [holds](holds.md) on the group, which `groups pause` and related commands set. Kafka does not have it.",
    ..RESTORE_UNFINISHED
};

config_table! {
    /// The settings that a group may override.
    pub struct GroupConfig, rows GROUP_KEYS and TOPOLOGY_UPDATES and TOPOLOGY_OVERRIDE and RESTORE_UNFINISHED and HOLDS, also named: Named {
        /// Time without a heartbeat after which a consumer group member is removed, in milliseconds.
        consumer_session_timeout_ms: i32 = "consumer.session.timeout.ms", "45000", Bounds::AtLeast(1), dynamic like "group.consumer.session.timeout.ms";
        /// Heartbeat interval of consumer group members, in milliseconds.
        consumer_heartbeat_interval_ms: i32 = "consumer.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), dynamic like "group.consumer.heartbeat.interval.ms";
        /// Minimum time between two target assignments of a consumer group, in milliseconds.
        consumer_assignment_interval_ms: i32 = "consumer.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic like "group.consumer.assignment.interval.ms";
        /// Accepted, no effect: only the assignments of very large consumer groups use a background thread.
        consumer_assignor_offload_enable: bool = "consumer.assignor.offload.enable", "true", Bounds::Any, dynamic like "group.consumer.assignor.offload.enable", internal;

        /// Time without a heartbeat after which a share group member is removed, in milliseconds.
        share_session_timeout_ms: i32 = "share.session.timeout.ms", "45000", Bounds::AtLeast(1), dynamic like "group.share.session.timeout.ms";
        /// Heartbeat interval of share group members, in milliseconds.
        share_heartbeat_interval_ms: i32 = "share.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), dynamic like "group.share.heartbeat.interval.ms";
        /// Time that a member may hold an acquired record before it is released for redelivery, in milliseconds.
        share_record_lock_duration_ms: i32 = "share.record.lock.duration.ms", "30000", Bounds::AtLeast(1000), dynamic like "group.share.record.lock.duration.ms";
        /// Number of delivery attempts after which a record is archived.
        share_delivery_count_limit: i32 = "share.delivery.count.limit", "5", Bounds::AtLeast(2), dynamic like "group.share.delivery.count.limit";
        /// Maximum number of in-flight records per share partition.
        share_partition_max_record_locks: i32 = "share.partition.max.record.locks", "2000", Bounds::AtLeast(100), dynamic like "group.share.partition.max.record.locks";
        /// Initial start offset of a share partition: `latest`, `earliest`, or `by_duration:` followed by how far to go
        /// back in time, as an ISO 8601 duration such as `PT1H`.
        share_auto_offset_reset: Spelled<OffsetReset> = "share.auto.offset.reset", "latest", Bounds::OffsetReset, dynamic;
        /// Whether records of open and aborted transactions are delivered.
        share_isolation_level: IsolationLevel = "share.isolation.level", "read_uncommitted", Bounds::OneOf(IsolationLevel::NAMES), dynamic;
        /// Whether a member may renew the lock on an acquired record.
        share_renew_acknowledge_enable: bool = "share.renew.acknowledge.enable", "true", Bounds::Any, dynamic;
        /// Minimum time between two target assignments of a share group, in milliseconds.
        share_assignment_interval_ms: i32 = "share.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic like "group.share.assignment.interval.ms";
        /// Accepted, no effect: share group assignments are always computed during the heartbeat.
        share_assignor_offload_enable: bool = "share.assignor.offload.enable", "true", Bounds::Any, dynamic like "group.share.assignor.offload.enable", internal;

        /// Time without a heartbeat after which a streams group member is removed, in milliseconds.
        streams_session_timeout_ms: i32 = "streams.session.timeout.ms", "45000", Bounds::AtLeast(1), dynamic like "group.streams.session.timeout.ms";
        /// Heartbeat interval of streams group members, in milliseconds.
        streams_heartbeat_interval_ms: i32 = "streams.heartbeat.interval.ms", "5000", Bounds::AtLeast(1), dynamic like "group.streams.heartbeat.interval.ms";
        /// Number of standby replicas for each stateful task.
        streams_num_standby_replicas: i32 = "streams.num.standby.replicas", "0", Bounds::AtLeast(0), dynamic like "group.streams.num.standby.replicas";
        /// Time that the first assignment waits for more members, in milliseconds.
        streams_initial_rebalance_delay_ms: i32 = "streams.initial.rebalance.delay.ms", "3000", Bounds::AtLeast(0), dynamic like "group.streams.initial.rebalance.delay.ms";
        /// Minimum time between two target assignments of a streams group, in milliseconds.
        streams_assignment_interval_ms: i32 = "streams.assignment.interval.ms", "1000", Bounds::AtLeast(0), dynamic like "group.streams.assignment.interval.ms";
        /// Client tags, such as `zone`, over whose values the replicas of a task are spread, most important first. A
        /// member that lacks one gets the status `MISSING_CLIENT_TAGS`.
        streams_rack_aware_assignment_tags: Vec<String> = "streams.rack.aware.assignment.tags", "", Bounds::Any, dynamic like "group.streams.rack.aware.assignment.tags";
        /// Accepted, no effect: custom assignors and very large groups always use a background thread, and others never
        /// do.
        streams_assignor_offload_enable: bool = "streams.assignor.offload.enable", "true", Bounds::Any, dynamic like "group.streams.assignor.offload.enable", internal;
        /// Interval at which a streams group member reports its task offsets, in milliseconds.
        streams_task_offset_interval_ms: i32 = "streams.task.offset.interval.ms", "60000", Bounds::AtLeast(1), dynamic like "group.streams.task.offset.interval.ms", internal;
        /// Maximum number of warm-up tasks that the group runs at a time.
        streams_num_warmup_replicas: i32 = "streams.num.warmup.replicas", "2", Bounds::AtLeast(0), dynamic like "group.streams.num.warmup.replicas", internal;
        /// Maximum lag, in records, at which a task replica counts as caught up.
        streams_acceptable_recovery_lag: i64 = "streams.acceptable.recovery.lag", "10000", Bounds::AtLeast(0), dynamic like "group.streams.acceptable.recovery.lag", internal;
        /// The group's assignor: `highly_available` (or `spread` or `balanced`) or `sticky`, unless
        /// `group.streams.assignors` lists others. Defaults to `group.streams.assignor` if that is set, and otherwise to
        /// the first in the list.
        streams_assignor_name: Option<String> = "streams.assignor.name", unset, Bounds::Any, dynamic like "group.streams.assignors";

        /// Dead-letter topic for records that a share group rejects or cannot deliver. An empty value disables it.
        errors_deadletterqueue_topic_name: String = "errors.deadletterqueue.topic.name", "", Bounds::Any, dynamic;
        /// Whether a dead letter contains a copy of the record or only a reference to it.
        errors_deadletterqueue_copy_record_enable: bool = "errors.deadletterqueue.copy.record.enable", "false", Bounds::Any, dynamic;
    }
}

/// The range that the broker allows for a group setting. Either bound may be absent.
#[derive(Clone, Copy)]
struct Limits {
    low: Option<i32>,
    high: Option<i32>,
}

impl Limits {
    fn between(low: i32, high: i32) -> Self {
        Self { low: Some(low), high: Some(high) }
    }

    fn allows(self, number: i32) -> bool {
        self.low.is_none_or(|low| number >= low) && self.high.is_none_or(|high| number <= high)
    }

    fn clamp(self, number: i32) -> i32 {
        let number = self.high.map_or(number, |high| number.min(high));
        self.low.map_or(number, |low| number.max(low))
    }

    fn error_message(self, key: &str) -> String {
        match (self.low, self.high) {
            (Some(low), Some(high)) => format!("{key} must be in the range {low} to {high} inclusive."),
            (Some(low), None) => format!("{key} must be greater than or equal to {low}"),
            (None, Some(high)) => format!("{key} must be less than or equal to {high}"),
            (None, None) => format!("{key} is not valid"),
        }
    }
}

/// The group settings that the broker bounds, with their limits, in validation order.
fn bounded_settings<'a>(group: &'a mut GroupConfig, broker: &Config) -> [(&'static str, &'a mut i32, Limits); 15] {
    let between = Limits::between;
    let consumer_session =
        between(broker.group_consumer_min_session_timeout_ms, broker.group_consumer_max_session_timeout_ms);
    let consumer_heartbeat =
        between(broker.group_consumer_min_heartbeat_interval_ms, broker.group_consumer_max_heartbeat_interval_ms);
    let consumer_interval =
        between(broker.group_consumer_min_assignment_interval_ms, broker.group_consumer_max_assignment_interval_ms);
    let share_session = between(broker.group_share_min_session_timeout_ms, broker.group_share_max_session_timeout_ms);
    let share_heartbeat =
        between(broker.group_share_min_heartbeat_interval_ms, broker.group_share_max_heartbeat_interval_ms);
    let share_interval =
        between(broker.group_share_min_assignment_interval_ms, broker.group_share_max_assignment_interval_ms);
    let lock_duration =
        between(broker.group_share_min_record_lock_duration_ms, broker.group_share_max_record_lock_duration_ms);
    let delivery_count =
        between(broker.group_share_min_delivery_count_limit, broker.group_share_max_delivery_count_limit);
    let record_locks =
        between(broker.group_share_min_partition_max_record_locks, broker.group_share_max_partition_max_record_locks);
    let streams_session =
        between(broker.group_streams_min_session_timeout_ms, broker.group_streams_max_session_timeout_ms);
    let streams_heartbeat =
        between(broker.group_streams_min_heartbeat_interval_ms, broker.group_streams_max_heartbeat_interval_ms);
    let streams_interval =
        between(broker.group_streams_min_assignment_interval_ms, broker.group_streams_max_assignment_interval_ms);
    let standbys = Limits { low: None, high: Some(broker.group_streams_max_standby_replicas) };
    let warmups = Limits { low: None, high: Some(broker.group_streams_max_warmup_replicas) };
    let task_offsets = Limits { low: Some(broker.group_streams_min_task_offset_interval_ms), high: None };
    [
        ("consumer.session.timeout.ms", &mut group.consumer_session_timeout_ms, consumer_session),
        ("consumer.heartbeat.interval.ms", &mut group.consumer_heartbeat_interval_ms, consumer_heartbeat),
        ("consumer.assignment.interval.ms", &mut group.consumer_assignment_interval_ms, consumer_interval),
        ("share.session.timeout.ms", &mut group.share_session_timeout_ms, share_session),
        ("share.heartbeat.interval.ms", &mut group.share_heartbeat_interval_ms, share_heartbeat),
        ("share.record.lock.duration.ms", &mut group.share_record_lock_duration_ms, lock_duration),
        ("share.delivery.count.limit", &mut group.share_delivery_count_limit, delivery_count),
        ("share.partition.max.record.locks", &mut group.share_partition_max_record_locks, record_locks),
        ("share.assignment.interval.ms", &mut group.share_assignment_interval_ms, share_interval),
        ("streams.session.timeout.ms", &mut group.streams_session_timeout_ms, streams_session),
        ("streams.heartbeat.interval.ms", &mut group.streams_heartbeat_interval_ms, streams_heartbeat),
        ("streams.num.standby.replicas", &mut group.streams_num_standby_replicas, standbys),
        ("streams.assignment.interval.ms", &mut group.streams_assignment_interval_ms, streams_interval),
        ("streams.task.offset.interval.ms", &mut group.streams_task_offset_interval_ms, task_offsets),
        ("streams.num.warmup.replicas", &mut group.streams_num_warmup_replicas, warmups),
    ]
}

impl GroupConfig {
    /// The effective settings of a group, given the group configs in the broker's `MetadataImage`. `broker` must
    /// already include the dynamic broker configs.
    #[doc(hidden)]
    pub fn from_metadata(broker: &Config, image: &MetadataImage, group: &str) -> Self {
        let overrides = image.group_configs.get(group).into_iter().flat_map(|configs| pairs(configs));
        let mut config = Self::effective(broker, overrides);
        config.named.add_broker_settings(image.broker_configs.keys());
        config
    }

    /// Applies a group's overrides to the broker's defaults and clamps the result to the broker's limits.
    #[must_use]
    pub fn effective<'a>(broker: &Config, overrides: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut effective = Self::unclamped(broker, overrides);
        for (_, number, limits) in bounded_settings(&mut effective, broker) {
            *number = limits.clamp(*number);
        }
        if !effective.has_available_assignor(broker) {
            effective.streams_assignor_name = broker.streams_assignors().next().cloned();
        }
        if let Some(name) = &mut effective.streams_assignor_name
            && broker.resolve_assignor(name) == HIGHLY_AVAILABLE
        {
            HIGHLY_AVAILABLE.clone_into(name);
        }
        effective
    }

    fn has_available_assignor(&self, broker: &Config) -> bool {
        self.streams_assignor_name.as_ref().is_some_and(|name| broker.has_assignor(name))
    }

    /// Applies a group's overrides to the broker's defaults without clamping. `DescribeConfigs` reports these values.
    #[must_use]
    pub fn unclamped<'a>(broker: &Config, overrides: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut unclamped = Self::from_broker(broker);
        for (name, value) in overrides {
            let name = Self::released_name(name);
            // Stored values were validated when they were set. Ignore any that no longer parses.
            let _ = unclamped.assign(name, value);
            unclamped.named.add(name);
        }
        unclamped
    }

    /// The settings of a group without overrides.
    fn from_broker(broker: &Config) -> Self {
        Self {
            consumer_session_timeout_ms: broker.group_consumer_session_timeout_ms,
            consumer_heartbeat_interval_ms: broker.group_consumer_heartbeat_interval_ms,
            consumer_assignment_interval_ms: broker.group_consumer_assignment_interval_ms,
            consumer_assignor_offload_enable: broker.group_consumer_assignor_offload_enable,
            share_session_timeout_ms: broker.group_share_session_timeout_ms,
            share_heartbeat_interval_ms: broker.group_share_heartbeat_interval_ms,
            share_record_lock_duration_ms: broker.group_share_record_lock_duration_ms,
            share_delivery_count_limit: broker.group_share_delivery_count_limit,
            share_partition_max_record_locks: broker.group_share_partition_max_record_locks,
            share_assignment_interval_ms: broker.group_share_assignment_interval_ms,
            share_assignor_offload_enable: broker.group_share_assignor_offload_enable,
            streams_session_timeout_ms: broker.group_streams_session_timeout_ms,
            streams_heartbeat_interval_ms: broker.group_streams_heartbeat_interval_ms,
            streams_num_standby_replicas: broker.group_streams_num_standby_replicas,
            streams_initial_rebalance_delay_ms: broker.group_streams_initial_rebalance_delay_ms,
            streams_assignment_interval_ms: broker.group_streams_assignment_interval_ms,
            streams_rack_aware_assignment_tags: broker.group_streams_rack_aware_assignment_tags.clone(),
            streams_assignor_offload_enable: broker.group_streams_assignor_offload_enable,
            streams_task_offset_interval_ms: broker.group_streams_task_offset_interval_ms,
            streams_num_warmup_replicas: broker.group_streams_num_warmup_replicas,
            streams_acceptable_recovery_lag: broker.group_streams_acceptable_recovery_lag,
            streams_assignor_name: broker.streams_assignors().next().cloned(),
            named: Named::of(broker),
            ..Self::default()
        }
    }

    /// Validates a group's overrides: the keys must be known, and the values valid and within the broker's limits.
    ///
    /// # Errors
    /// Kafka's error message for the first problem.
    pub fn validate(broker: &Config, overrides: &BTreeMap<String, String>) -> Result<(), String> {
        Self::check_names(overrides.keys().map(String::as_str)).map_err(|error| error.message)?;
        let released = overrides.iter().map(|(name, value)| (Self::released_name(name).to_owned(), value.clone()));
        let overrides = &released.collect_map();
        let mut group = Self::from_broker(broker);
        for key in GROUP_KEYS {
            if let Some(value) = overrides.get(key.name) {
                key.check(value).map_err(|error| error.message)?;
                let _ = group.assign(key.name, value);
            }
        }
        // Parsing removed any duplicate tags from the field, so compare its length with that of the original list.
        let tags = overrides.get("streams.rack.aware.assignment.tags").map_or("", String::as_str);
        if list_elements(tags).count() > group.streams_rack_aware_assignment_tags.len() {
            return Err("streams.rack.aware.assignment.tags must not contain duplicate tag keys.".to_owned());
        }
        for (name, number, limits) in bounded_settings(&mut group, broker) {
            if overrides.contains_key(name) && !limits.allows(*number) {
                return Err(limits.error_message(name));
            }
        }
        group.check_timeouts(overrides)?;
        group.check_referenced_names(broker)
    }

    /// Checks that every name is a group setting.
    ///
    /// # Errors
    /// [`ConfigError`] for the first unknown name.
    pub fn check_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), ConfigError> {
        match names.into_iter().find(|name| Self::key(Self::released_name(name)).is_none()) {
            Some(name) => Err(ConfigError::new(name, format!("Unknown group config name: {name}"))),
            None => Ok(()),
        }
    }

    /// The session timeout must exceed the heartbeat interval. If a group sets only one of them, the broker's default
    /// is used for the other.
    fn check_timeouts(&self, overrides: &BTreeMap<String, String>) -> Result<(), String> {
        let timeouts = [
            ("consumer", self.consumer_session_timeout_ms, self.consumer_heartbeat_interval_ms),
            ("share", self.share_session_timeout_ms, self.share_heartbeat_interval_ms),
            ("streams", self.streams_session_timeout_ms, self.streams_heartbeat_interval_ms),
        ];
        for (prefix, session_ms, heartbeat_ms) in timeouts {
            let session_key = format!("{prefix}.session.timeout.ms");
            let heartbeat_key = format!("{prefix}.heartbeat.interval.ms");
            let is_set = overrides.contains_key(&session_key) || overrides.contains_key(&heartbeat_key);
            if is_set && session_ms <= heartbeat_ms {
                return Err(format!("{session_key} must be greater than {heartbeat_key}"));
            }
        }
        Ok(())
    }

    /// Checks that the assignor is available and that the dead-letter topic's name is allowed.
    fn check_referenced_names(&self, broker: &Config) -> Result<(), String> {
        if let Some(name) = &self.streams_assignor_name
            && !self.has_available_assignor(broker)
        {
            return Err(format!(
                "streams.assignor.name '{name}' is not a registered task assignor. Registered assignors are: [{}].",
                broker.streams_assignors().map(String::as_str).collect::<Vec<_>>().join(", ")
            ));
        }
        let topic = &self.errors_deadletterqueue_topic_name;
        if let Some(reason) = topic_names::validation_error(topic).filter(|_| !topic.is_empty()) {
            return Err(format!("errors.deadletterqueue.topic.name is not a valid topic name: {reason}"));
        }
        if topic.starts_with("__") {
            return Err("errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'".to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
