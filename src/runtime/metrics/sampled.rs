//! Per-group, per-topic, per-partition and per-task metrics. Clients control the label values, so the number of series
//! per metric is capped.
//!
//! These metrics are written directly from the latest sample. A registry would hold tens of thousands of series and
//! copy them on every scrape.

use std::fmt::{Display, Write};

use streamkeeper_base::memory::process_limit;

/// Maximum length of a label value. Series with a longer one are omitted, because a group id can be 32,767 bytes long
/// and is repeated in each of its series.
const LABEL_BYTES_MAX: usize = 1_024;
/// The text of one family may take the process's memory limit divided by this.
const FAMILY_DIVISOR: usize = 64;

/// A gauge family whose values come from a sample.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    pub(super) name: &'static str,
    pub(super) labels: &'static [&'static str],
    pub(super) help: &'static str,
}

macro_rules! families {
    ($($constant:ident: $name:literal, $labels:expr, $help:literal;)+) => {
        $(#[doc = $help] pub const $constant: Family = Family { name: $name, labels: &$labels, help: $help };)+
        #[cfg(test)]
        pub(super) const ALL: &[Family] = &[$($constant),+];
    };
}

families! {
    GROUP_LAG_SUM: "kafka_server_group_coordinator_metrics_group_lag_sum", ["group", "protocol"],
        "Total lag of a group across its partitions";
    GROUP_LAG_MAX: "kafka_server_group_coordinator_metrics_group_lag_max", ["group", "protocol"],
        "Maximum lag of a group in any partition; the series without labels covers all groups";
    SAMPLE_AGE: "kafka_server_group_coordinator_metrics_group_lag_sample_age_ms", [],
        "Age of the sample from which lag is computed; -1 before the first sample";
    TOPIC_LAG: "kafka_consumergroup_lag_sum", ["consumergroup", "topic"], "Lag of a group in a topic";
    PARTITION_LAG: "kafka_consumergroup_lag", ["consumergroup", "partition", "topic"], "Lag of a group in a partition";
    TOPIC_OFFSETS: "kafka_consumergroup_current_offset_sum", ["consumergroup", "topic"],
        "Sum of a group's committed offsets in a topic";
    PARTITION_OFFSET: "kafka_consumergroup_current_offset", ["consumergroup", "partition", "topic"],
        "Committed offset, or the start offset for a share group";
    MEMBERS: "kafka_consumergroup_members", ["consumergroup"], "Number of members in a group of any type";
    PARTITIONS: "kafka_topic_partitions", ["topic"], "Number of partitions in a topic";
    END_OFFSET: "kafka_topic_partition_current_offset", ["partition", "topic"], "Log end offset of a partition";
    START_OFFSET: "kafka_topic_partition_oldest_offset", ["partition", "topic"], "Log start offset of a partition";
    TOPIC_SIZE: "streamkeeper_topic_size_bytes", ["topic"], "Bytes of record batches in a topic";
    UNSTABLE: "streamkeeper_group_unstable_seconds", ["group", "protocol"],
        "Time for which a group has been neither stable nor empty";
    NOT_READY: "streamkeeper_streams_group_not_ready_seconds", ["group", "reason"],
        "Time for which a streams group has not been ready, by reason";
    STALE_MEMBERS: "streamkeeper_streams_group_stale_members", ["group"],
        "Members whose topology differs from the group's; absent if there are none";
    RESTORE_LAG: "streamkeeper_streams_task_restore_lag", ["group", "role", "task"],
        "Changelog records that a task still has to restore, as last reported; the maximum across standbys";
    OMITTED: "streamkeeper_metrics_omitted_series", [],
        "Series omitted from this scrape because of metrics.max.series or a label value over 1,024 bytes";
}

impl Family {
    /// The Prometheus metric type. A name that ends in `_sum` is exported as untyped, because Prometheus reserves that
    /// suffix for histograms.
    pub(super) fn kind(self) -> &'static str {
        if self.name.ends_with("_sum") { "untyped" } else { "gauge" }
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
    /// The length of the text before the family's first series.
    start: usize,
}

impl Exposition {
    /// Appends to `text`. Each family is limited to `series_max` labelled series.
    pub fn append_to(text: String, series_max: usize) -> Self {
        let family_bytes_max = process_limit().unwrap_or(usize::MAX) / FAMILY_DIVISOR;
        Self { text, series_max, family_bytes_max, omitted: 0 }
    }

    /// Writes a family's header and returns the writer for its series.
    pub fn family(&mut self, family: Family) -> Series<'_> {
        let Family { name, help, .. } = family;
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {}", family.kind());
        Series { start: self.text.len(), exposition: self, family, count: 0 }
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
    pub fn add(&mut self, labels: &[&str], value: impl Display) {
        assert_eq!(labels.len(), self.family.labels.len(), "each label has a value");
        let bytes = self.exposition.text.len() - self.start;
        let is_full = self.count >= self.exposition.series_max || bytes >= self.exposition.family_bytes_max;
        if is_full || labels.iter().any(|label| label.len() > LABEL_BYTES_MAX) {
            self.omit(1);
            return;
        }
        self.count += 1;

        let text = &mut self.exposition.text;
        text.push_str(self.family.name);
        for (index, (name, label)) in self.family.labels.iter().zip(labels).enumerate() {
            text.push(if index == 0 { '{' } else { ',' });
            text.push_str(name);
            text.push_str("=\"");
            if label.contains(['\\', '"', '\n']) {
                text.push_str(&label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
            } else {
                text.push_str(label);
            }
            text.push('"');
        }
        let _ = writeln!(text, "}} {value}");
    }

    /// Counts omitted series.
    pub fn omit(&mut self, count: usize) {
        self.exposition.omitted += count;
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
