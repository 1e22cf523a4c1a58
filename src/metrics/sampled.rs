//! Metrics of single groups, topics, partitions and tasks. Clients choose their labels, so each has a cap on its series.
//!
//! They are written straight from a sample: a registry would keep tens of thousands of series and copy them for each scrape.

use std::fmt::{Display, Write};

/// A series with a longer label is left out: the id of a group may have 32,767 bytes, and stands in each of its series.
const LABEL_BYTES_MAX: usize = 1_024;

/// A gauge that is read off a sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Family {
    pub(super) name: &'static str,
    pub(super) labels: &'static [&'static str],
    pub(super) help: &'static str,
}

macro_rules! families {
    ($($constant:ident: $name:literal, $labels:expr, $help:literal;)+) => {
        $(#[doc = $help] pub(crate) const $constant: Family = Family { name: $name, labels: &$labels, help: $help };)+
        #[cfg(test)]
        pub(super) const ALL: &[Family] = &[$($constant),+];
    };
}

families! {
    GROUP_LAG_SUM: "kafka_server_group_coordinator_metrics_group_lag_sum", ["group", "protocol"],
        "Lag of a group in all its partitions";
    GROUP_LAG_MAX: "kafka_server_group_coordinator_metrics_group_lag_max", ["group", "protocol"],
        "Largest lag of a group in one partition; without labels, of any group";
    SAMPLE_AGE: "kafka_server_group_coordinator_metrics_group_lag_sample_age_ms", [],
        "Age of the sample that lag is read from; -1 before the first";
    TOPIC_LAG: "kafka_consumergroup_lag_sum", ["consumergroup", "topic"], "Lag of a group in a topic";
    PARTITION_LAG: "kafka_consumergroup_lag", ["consumergroup", "partition", "topic"], "Lag of a group in a partition";
    TOPIC_OFFSETS: "kafka_consumergroup_current_offset_sum", ["consumergroup", "topic"],
        "Sum of the offsets of a group in a topic";
    PARTITION_OFFSET: "kafka_consumergroup_current_offset", ["consumergroup", "partition", "topic"],
        "Committed offset; of a share group the start offset";
    MEMBERS: "kafka_consumergroup_members", ["consumergroup"], "Members of a group of any type";
    PARTITIONS: "kafka_topic_partitions", ["topic"], "Partitions of a topic";
    END_OFFSET: "kafka_topic_partition_current_offset", ["partition", "topic"], "End offset of a partition";
    START_OFFSET: "kafka_topic_partition_oldest_offset", ["partition", "topic"], "First offset of a partition";
    TOPIC_SIZE: "streamkeeper_topic_size_bytes", ["topic"], "Bytes of record batches in a topic";
    UNSTABLE: "streamkeeper_group_unstable_seconds", ["group", "protocol"],
        "For how long a group has been neither stable nor empty";
    NOT_READY: "streamkeeper_streams_group_not_ready_seconds", ["group", "reason"],
        "For how long a streams group has not been ready for this reason";
    STALE_MEMBERS: "streamkeeper_streams_group_stale_members", ["group"],
        "Members that run another topology than their group, if there are any";
    RESTORE_LAG: "streamkeeper_streams_task_restore_lag", ["group", "role", "task"],
        "Changelog records that a task has still to read, as last reported; of several standbys the most";
    OMITTED: "streamkeeper_metrics_omitted_series", [],
        "Series that this scrape lacks because of metrics.max.series or a label of more than 1,024 bytes";
}

impl Family {
    /// Prometheus keeps `_sum` for histograms.
    pub(super) fn kind(self) -> &'static str {
        if self.name.ends_with("_sum") { "untyped" } else { "gauge" }
    }
}

/// Families in Prometheus' text format, one after the other.
pub(crate) struct Exposition {
    text: String,
    series_max: usize,
    omitted: usize,
}

/// The series of one family.
pub(crate) struct Series<'a> {
    exposition: &'a mut Exposition,
    family: Family,
    count: usize,
}

impl Exposition {
    /// Goes on behind `text`. No family gets more than `series_max` series with labels.
    pub(crate) fn behind(text: String, series_max: usize) -> Self {
        Self { text, series_max, omitted: 0 }
    }

    /// Begins a family.
    pub(crate) fn family(&mut self, family: Family) -> Series<'_> {
        let Family { name, help, .. } = family;
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {}", family.kind());
        Series { exposition: self, family, count: 0 }
    }

    /// The text, which ends with how much it lacks.
    pub(crate) fn end(mut self) -> String {
        let omitted = self.omitted;
        self.family(OMITTED).plain(omitted);
        self.text
    }
}

impl Series<'_> {
    /// Writes the series without labels.
    pub(crate) fn plain(&mut self, value: impl Display) {
        let _ = writeln!(self.exposition.text, "{} {value}", self.family.name);
    }

    /// Writes a series, if there is room.
    pub(crate) fn add(&mut self, labels: &[&str], value: impl Display) {
        assert_eq!(labels.len(), self.family.labels.len(), "each label has a value");
        if self.count >= self.exposition.series_max || labels.iter().any(|label| label.len() > LABEL_BYTES_MAX) {
            return self.omit(1);
        }
        self.count += 1;
        let text = &mut self.exposition.text;
        text.push_str(self.family.name);
        for (index, (name, label)) in self.family.labels.iter().zip(labels).enumerate() {
            text.extend([if index == 0 { "{" } else { "," }, name, "=\""]);
            if label.contains(['\\', '"', '\n']) {
                text.push_str(&label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
            } else {
                text.push_str(label);
            }
            text.push('"');
        }
        let _ = writeln!(text, "}} {value}");
    }

    /// Counts series that are left out.
    pub(crate) fn omit(&mut self, count: usize) {
        self.exposition.omitted += count;
    }
}
