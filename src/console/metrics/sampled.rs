//! Per-group, per-topic, per-partition and per-task metrics. Clients control the label values, so the number of series
//! per metric is capped.
//!
//! These metrics are written directly from the latest sample. A registry would hold tens of thousands of series and
//! copy them on every scrape.

use std::fmt::{Display, Write};

use streamkeeper_base::memory::Share;

/// Maximum length of a label value. Series with a longer one are omitted, because a group id can be 32,767 bytes long
/// and is repeated in each of its series.
const LABEL_BYTES_MAX: usize = 1_024;
/// The initial capacity for the labels of one series.
const LABELS_BYTES_USUAL: usize = 64;
/// The whole text may take as much as this many families.
const FULL_FAMILIES_MAX: usize = 10;

/// A metric family whose values come from a sample.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    pub(super) kind: &'static str,
    pub(super) labels: &'static [&'static str],
    pub(super) name: &'static str,
    pub(super) help: &'static str,
}

/// Declares a constant for each family. A row is `CONSTANT: TYPE[LABELS] = NAME, HELP;`, with the type as the text
/// format spells it. A name that ends in `_sum` is `untyped`, because Prometheus reserves that suffix for histograms.
macro_rules! families {
    ($($constant:ident: $kind:ident $([$($label:literal),+])? = $name:literal, $help:literal;)+) => {
        $(
            #[doc = $help]
            pub const $constant: Family =
                Family { kind: stringify!($kind), labels: &[$($($label),+)?], name: $name, help: $help };
        )+
        #[cfg(test)]
        pub(super) const ALL: &[Family] = &[$($constant),+];
    };
}

families! {
    GROUP_LAG_SUM: untyped["group", "protocol"] = "kafka_server_group_coordinator_metrics_group_lag_sum",
        "Total lag of a group across its partitions";
    GROUP_LAG_MAX: gauge["group", "protocol"] = "kafka_server_group_coordinator_metrics_group_lag_max",
        "Maximum lag of a group in any partition; the series without labels covers all groups";
    SAMPLE_AGE: gauge = "kafka_server_group_coordinator_metrics_group_lag_sample_age_ms",
        "Age of the sample from which lag is computed; -1 before the first sample";
    LAG_SECONDS: gauge["group", "protocol"] = "streamkeeper_group_lag_seconds",
        "Age of a group's oldest unread record; 0 if it has none";
    TOPIC_LAG: untyped["consumergroup", "topic"] = "kafka_consumergroup_lag_sum", "Lag of a group in a topic";
    PARTITION_LAG: gauge["consumergroup", "partition", "topic"] = "kafka_consumergroup_lag",
        "Lag of a group in a partition";
    TOPIC_OFFSETS: untyped["consumergroup", "topic"] = "kafka_consumergroup_current_offset_sum",
        "Sum of a group's committed offsets in a topic";
    PARTITION_OFFSET: gauge["consumergroup", "partition", "topic"] = "kafka_consumergroup_current_offset",
        "Committed offset, or the start offset for a share group";
    MEMBERS: gauge["consumergroup"] = "kafka_consumergroup_members", "Number of members in a group of any type";
    PARTITIONS: gauge["topic"] = "kafka_topic_partitions", "Number of partitions in a topic";
    END_OFFSET: gauge["partition", "topic"] = "kafka_topic_partition_current_offset", "Log end offset of a partition";
    START_OFFSET: gauge["partition", "topic"] = "kafka_topic_partition_oldest_offset",
        "Log start offset of a partition";
    TOPIC_SIZE: gauge["topic"] = "streamkeeper_topic_size_bytes", "Bytes of record batches in a topic";
    UNSTABLE: gauge["group", "protocol"] = "streamkeeper_group_unstable_seconds",
        "Time for which a group has been neither stable nor empty";
    OVERDUE_MEMBERS: gauge["group", "protocol"] = "streamkeeper_group_overdue_members",
        "Members that have missed their recent heartbeats; absent if there are none";
    CRASH_LOOP: gauge["group", "protocol"] = "streamkeeper_group_crash_loop_departures",
        "Successive owners of a partition that died or left at one committed offset; absent without a crash loop";
    LOST_STATE: gauge["group", "protocol"] = "streamkeeper_group_lost_state_topics",
        "Internal topics of a streams group that have lost records which its offsets count as processed; absent if there are none";
    DELETED_UNREAD: gauge["group", "protocol"] = "streamkeeper_group_deleted_unread_offsets",
        "Offsets that were deleted before the group committed them; absent if there are none";
    HOLDS: gauge["action", "group"] = "streamkeeper_group_holds", "Pauses, drains, skips and moves in force; absent if there are none";
    PAUSED_RETENTION: gauge["group", "protocol"] = "streamkeeper_group_paused_retention_ratio",
        "Share of a topic's retention time or size that the unread records of paused partitions have used up";
    REMOVED_MEMBERS: counter["group", "protocol"] = "streamkeeper_group_removed_members_total",
        "Members that were removed without having asked to leave";
    TASK_MOVES: counter["group"] = "streamkeeper_streams_group_task_moves_total",
        "Active tasks that members have received, including the first assignment";
    INSTANCE_LAG: gauge["client", "group", "host"] = "streamkeeper_group_instance_lag",
        "Lag in the partitions of a client id on a host; the threads of a Kafka Streams instance are one client";
    NOT_READY: gauge["group", "reason"] = "streamkeeper_streams_group_not_ready_seconds",
        "Time for which a streams group has not been ready, by reason";
    STALE_MEMBERS: gauge["group"] = "streamkeeper_streams_group_stale_members",
        "Members whose topology differs from the group's; absent if there are none";
    RESTORE_LAG: gauge["group", "role", "task"] = "streamkeeper_streams_task_restore_lag",
        "Changelog records that a task still has to restore, as last reported; the maximum across standbys";
    OPEN_TRANSACTIONS: gauge = "streamkeeper_transactions_open", "Open transactions";
    TRANSACTION_AGE: gauge = "streamkeeper_oldest_transaction_age_seconds",
        "Time for which the oldest open transaction has been open; 0 if there is none";
    BYTES_IN: counter["topic"] = "kafka_server_brokertopicmetrics_bytesin_total", "Bytes of record batches appended";
    RECORDS_IN: counter["topic"] = "kafka_server_brokertopicmetrics_messagesin_total",
        "Records appended, without transaction markers";
    BYTES_OUT: counter["topic"] = "kafka_server_brokertopicmetrics_bytesout_total", "Bytes of record batches fetched";
    RECORDS_OUT: counter["topic"] = "streamkeeper_topic_fetched_records_total",
        "Offsets fetched, including transaction markers and offsets that compaction has removed";
    PRODUCES: counter["topic"] = "kafka_server_brokertopicmetrics_totalproducerequests_total",
        "Batches appended or rejected";
    FAILED_PRODUCES: counter["topic"] = "kafka_server_brokertopicmetrics_failedproducerequests_total",
        "Partitions with an error in a Produce response";
    FETCHES: counter["topic"] = "kafka_server_brokertopicmetrics_totalfetchrequests_total",
        "Partitions read by fetches, including those that failed";
    FAILED_FETCHES: counter["topic"] = "kafka_server_brokertopicmetrics_failedfetchrequests_total",
        "Partitions with an error in a Fetch response";
    LOG_SIZE: gauge["partition", "topic"] = "kafka_log_log_size", "Bytes of record batches in a partition";
    BROKER_INFO: gauge["id"] = "kafka_broker_info", "Always 1; the label holds the node id";
    BROKERS: gauge = "kafka_brokers", "Always 1";
    PARTITION_COUNT: gauge = "kafka_server_replicamanager_partitioncount", "Partitions of all topics";
    LEADER_COUNT: gauge = "kafka_server_replicamanager_leadercount",
        "Partitions that the broker leads, which is all of them";
    UNDER_REPLICATED_COUNT: gauge = "kafka_server_replicamanager_underreplicatedpartitions", "Always 0";
    ACTIVE_CONTROLLERS: gauge = "kafka_controller_kafkacontroller_activecontrollercount", "Always 1";
    OFFLINE_COUNT: gauge = "kafka_controller_kafkacontroller_offlinepartitionscount", "Always 0";
    UNCLEAN_ELECTIONS: counter = "kafka_controller_controllerstats_uncleanleaderelections_total", "Always 0";
    FENCED_BROKERS: gauge = "kafka_controller_kafkacontroller_fencedbrokercount", "Always 0";
    OFFLINE_REPLICAS: gauge = "kafka_server_replicamanager_offlinereplicacount", "Always 0";
    ISR_SHRINKS: counter = "kafka_server_replicamanager_isrshrinks_total", "Always 0";
    ISR_EXPANDS: counter = "kafka_server_replicamanager_isrexpands_total", "Always 0";
    FAILED_ISR_UPDATES: counter = "kafka_server_replicamanager_failedisrupdates_total", "Always 0";
    REPLICAS_COUNT: gauge["topic"] = "kafka_cluster_partition_replicascount", "Replicas in a topic: one per partition";
    AT_MIN_ISR: gauge["topic"] = "kafka_cluster_partition_atminisr",
        "Partitions that have no in-sync replica to spare, which is all of them";
    UNDER_MIN_ISR: gauge["topic"] = "kafka_cluster_partition_underminisr", "Always 0";
    REPLICAS: gauge["topic"] = "kafka_topic_partition_replicas", "Replicas in a topic: one per partition";
    IN_SYNC_REPLICAS: gauge["topic"] = "kafka_topic_partition_in_sync_replica",
        "In-sync replicas in a topic: one per partition";
    UNDER_REPLICATED: gauge["topic"] = "kafka_topic_partition_under_replicated_partition", "Always 0";
    LEADER_IS_PREFERRED: gauge["topic"] = "kafka_topic_partition_leader_is_preferred", "Always 1";
    OMITTED: gauge = "streamkeeper_metrics_omitted_series",
        "Series omitted from this scrape because of metrics.max.series or a label value over 1,024 bytes";
}

impl Family {
    /// Formats the labels of a series, up to its value. Returns `None` if a label value is too long.
    fn format_labels(self, values: &[&str]) -> Option<String> {
        assert_eq!(values.len(), self.labels.len(), "each label has a value");
        if values.iter().any(|value| value.len() > LABEL_BYTES_MAX) {
            return None;
        }
        let mut text = String::with_capacity(LABELS_BYTES_USUAL);
        for (index, (name, value)) in self.labels.iter().zip(values).enumerate() {
            text.push(if index == 0 { '{' } else { ',' });
            text.push_str(name);
            text.push_str("=\"");
            if value.contains(['\\', '"', '\n']) {
                text.push_str(&value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
            } else {
                text.push_str(value);
            }
            text.push('"');
        }
        text.push_str("} ");
        Some(text)
    }
}

/// Rows with their formatted labels. Several families can share them, which is much faster than formatting each series.
pub struct Table<'a, R> {
    family: Family,
    rows: Vec<(String, &'a R)>,
    rows_max: usize,
    bytes_left: usize,
    omitted: usize,
}

impl<'a, R> Table<'a, R> {
    /// Adds a row, or omits it if the table is full or a label value is too long.
    pub fn push(&mut self, values: &[&str], row: &'a R) {
        if self.rows.len() < self.rows_max
            && self.bytes_left > 0
            && let Some(labels) = self.family.format_labels(values)
        {
            self.bytes_left = self.bytes_left.saturating_sub(labels.len());
            self.rows.push((labels, row));
        } else {
            self.omitted += 1;
        }
    }
}

/// Writes metric families in the Prometheus text format.
pub struct Exposition {
    text: String,
    series_max: usize,
    family_bytes_max: usize,
    omitted: usize,
}

/// Writes the series of one family.
pub struct Series<'a> {
    exposition: &'a mut Exposition,
    family: Family,
    count: usize,
    /// The length of the text at which the family is full.
    end_max: usize,
}

impl Exposition {
    /// Appends to `text`. Each family is limited to `series_max` labelled series.
    pub fn append_to(text: String, series_max: usize) -> Self {
        let family_bytes_max = Share::METRIC_FAMILY.bytes();
        Self { text, series_max, family_bytes_max, omitted: 0 }
    }

    /// Writes a family's header and returns the writer for its series.
    pub fn family(&mut self, family: Family) -> Series<'_> {
        let Family { kind, name, help, .. } = family;
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        let text_bytes_max = self.family_bytes_max.saturating_mul(FULL_FAMILIES_MAX);
        let end_max = self.text.len().saturating_add(self.family_bytes_max).min(text_bytes_max);
        Series { end_max, exposition: self, family, count: 0 }
    }

    /// Creates a table for the families that have the same labels as `family`.
    pub fn table<'a, R>(&self, family: Family) -> Table<'a, R> {
        Table { family, rows: Vec::new(), rows_max: self.series_max, bytes_left: self.family_bytes_max, omitted: 0 }
    }

    /// Writes a family with a series for each row that has a value.
    pub fn add_table<R, T: Display>(&mut self, family: Family, table: &Table<'_, R>, value: impl Fn(&R) -> Option<T>) {
        assert_eq!(family.labels, table.family.labels, "the table has the family's labels");
        self.omit(table.omitted);
        let mut series = self.family(family);
        for (labels, row) in &table.rows {
            if let Some(value) = value(row) {
                series.add_formatted(labels, value);
            }
        }
    }

    /// Counts omitted series.
    pub fn omit(&mut self, count: usize) {
        self.omitted += count;
    }

    /// Appends the number of omitted series and returns the text.
    pub fn finish(mut self) -> String {
        let omitted = self.omitted;
        self.family(OMITTED).add_unlabelled(omitted);
        self.text
    }
}

impl Series<'_> {
    /// Writes the series without labels.
    pub fn add_unlabelled(&mut self, value: impl Display) {
        let _ = writeln!(self.exposition.text, "{} {value}", self.family.name);
    }

    /// Writes a series, or omits it if the family is full or a label value is too long.
    pub fn add(&mut self, values: &[&str], value: impl Display) {
        if !self.is_full()
            && let Some(labels) = self.family.format_labels(values)
        {
            self.add_formatted(&labels, value);
        } else {
            self.exposition.omit(1);
        }
    }

    fn add_formatted(&mut self, labels: &str, value: impl Display) {
        if self.is_full() {
            return self.exposition.omit(1);
        }
        self.count += 1;
        let _ = writeln!(self.exposition.text, "{}{labels}{value}", self.family.name);
    }

    fn is_full(&self) -> bool {
        self.count >= self.exposition.series_max || self.exposition.text.len() >= self.end_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn family_with_long_labels_does_not_displace_the_next_one() {
        let mut exposition = Exposition { family_bytes_max: 2_000, ..Exposition::append_to(String::new(), 100) };
        let mut members = exposition.family(MEMBERS);
        for _ in 0..10 {
            members.add(&[&"g".repeat(1_000)], 1);
        }
        exposition.family(PARTITIONS).add(&["orders"], 6);
        let text = exposition.finish();
        assert!(text.contains("kafka_topic_partitions{topic=\"orders\"} 6\n"), "{text}");
        assert!(text.ends_with("streamkeeper_metrics_omitted_series 8\n"), "{text}");
    }
}
