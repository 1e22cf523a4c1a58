//! Computes the new offset of a partition for `--reset-offsets` and `--export-offsets`.

use streamkeeper_base::types::TimestampMs;
use streamkeeper_client::admin::TopicPartition;

use super::ToolError;
use super::group_options::{BY_DURATION, SHIFT_BY, TO_CURRENT, TO_DATETIME, TO_EARLIEST, TO_LATEST, TO_OFFSET};
use super::options::Options;
use super::style::Style;
use super::time::{parse_datetime, parse_duration};

/// The position to reset to. Kafka's tools call this a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ResetTarget {
    Earliest,
    Latest,
    /// The committed offset, or the log end offset if there is none.
    Current,
    Offset(i64),
    ShiftBy(i64),
    /// The first record at or after this timestamp.
    Time(i64),
}

impl ResetTarget {
    /// Parses the target from the options. Returns `None` if no target option was given.
    pub(super) fn read(options: &Options, now: TimestampMs) -> Result<Option<Self>, ToolError> {
        if let Some(text) = options.value(TO_DATETIME) {
            return Ok(Some(Self::Time(parse_datetime(text)?)));
        }
        if let Some(text) = options.value(BY_DURATION) {
            let ms = parse_duration(text).map_err(ToolError::failed)?;
            return Ok(Some(Self::Time(now.0.saturating_sub(ms))));
        }
        if let Some(offset) = options.number(TO_OFFSET)? {
            return Ok(Some(Self::Offset(offset)));
        }
        if let Some(shift) = options.number(SHIFT_BY)? {
            return Ok(Some(Self::ShiftBy(shift)));
        }
        let named = [(TO_EARLIEST, Self::Earliest), (TO_LATEST, Self::Latest), (TO_CURRENT, Self::Current)];
        Ok(named.into_iter().find(|(name, _)| options.has(*name)).map(|(_, target)| target))
    }
}

/// The offsets of a partition that a reset is computed from.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PartitionOffsets {
    pub(super) earliest: i64,
    pub(super) latest: i64,
    /// The group's committed offset.
    pub(super) committed: Option<i64>,
    /// The offset of the first record at or after the target timestamp.
    pub(super) at_time: Option<i64>,
}

/// A computed offset, with an optional message for the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PlannedOffset {
    pub(super) offset: i64,
    pub(super) notice: Option<Notice>,
}

/// A message about a planned offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// The offset was clamped or defaulted. Kafka's tools log a warning, and a native command fails with the error.
    Adjusted { warning: String, error: String },
    /// A shift was clamped, but no record lies beyond the clamped offset. Every tool logs this warning and continues.
    Shortened(String),
    /// No record exists at or after the target timestamp. Kafka's tools print this with the result.
    NoRecordAtTime(String),
}

/// Computes the new offset of one partition.
pub(super) fn plan(
    target: ResetTarget,
    partition: &TopicPartition,
    offsets: PartitionOffsets,
) -> Result<PlannedOffset, ToolError> {
    let PartitionOffsets { earliest, latest, committed, at_time } = offsets;
    let plain = |offset| Ok(PlannedOffset { offset, notice: None });
    match target {
        ResetTarget::Earliest => plain(earliest),
        ResetTarget::Latest => plain(latest),
        ResetTarget::Current => {
            if let Some(offset) = committed {
                return plain(offset);
            }
            let warning =
                format!("WARN No offset is committed for topic partition {partition}. Value will be set to {latest}.");
            let error = format!("partition {partition} has no committed offset; use --to-earliest or --to-latest");
            Ok(PlannedOffset { offset: latest, notice: Some(Notice::Adjusted { warning, error }) })
        }
        ResetTarget::Offset(offset) => Ok(clamp_to_log(offset, partition, offsets)),
        ResetTarget::ShiftBy(shift) => {
            let committed = committed.ok_or_else(|| {
                let message = "since there is no current committed offset";
                ToolError::Usage(format!("Cannot shift offset for partition {partition} {message}"))
            })?;
            let mut planned = clamp_to_log(committed.saturating_add(shift), partition, offsets);
            // One shift applies to all partitions, so an idle or short one must not block a rewind.
            let rewinds_to_first_record = earliest == 0 && planned.offset == 0 && shift < 0;
            if (rewinds_to_first_record || earliest == latest)
                && let Some(Notice::Adjusted { warning, .. }) = &planned.notice
            {
                planned.notice = Some(Notice::Shortened(warning.clone()));
            }
            Ok(planned)
        }
        ResetTarget::Time(_) => {
            if let Some(offset) = at_time {
                return plain(offset);
            }
            let TopicPartition { topic, partition } = partition;
            let text = format!("Warn: Partition {partition} from topic {topic} is empty.");
            let message = format!("{text} Falling back to latest known offset.");
            Ok(PlannedOffset { offset: latest, notice: Some(Notice::NoRecordAtTime(message)) })
        }
    }
}

/// Replaces the notice of Kafka's tools, which call a partition empty if it has no record at or after the target time.
pub(super) fn only_older_records(
    style: Style,
    target: ResetTarget,
    partition: &TopicPartition,
    log: PartitionOffsets,
) -> Option<String> {
    let applies = matches!(target, ResetTarget::Time(_)) && log.at_time.is_none() && log.earliest < log.latest;
    (applies && style == Style::Native)
        .then(|| format!("{partition} has no record at or after that time, so it gets its latest offset."))
}

/// Clamps an offset to the range between the earliest and latest offset.
pub(super) fn clamp_to_log(offset: i64, partition: &TopicPartition, offsets: PartitionOffsets) -> PlannedOffset {
    let PartitionOffsets { earliest, latest, .. } = offsets;
    let clamped = |end, side, to| {
        let message = format!("New offset ({offset}) is {side} than {end} offset for topic partition {partition}.");
        let warning = format!("WARN {message} Value will be set to {to}.");
        let error = format!(
            "partition {partition} has offsets {earliest} to {latest}, not {offset}; use an offset in that range, or \
             --to-{end}"
        );
        PlannedOffset { offset: to, notice: Some(Notice::Adjusted { warning, error }) }
    };
    if offset > latest {
        clamped("latest", "higher", latest)
    } else if offset < earliest {
        clamped("earliest", "lower", earliest)
    } else {
        PlannedOffset { offset, notice: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(target: ResetTarget, offsets: PartitionOffsets) -> (i64, String) {
        let planned = plan(target, &TopicPartition::new("tour-in", 1), offsets).unwrap();
        let message = planned.notice.map(|notice| match notice {
            Notice::Adjusted { warning, .. } | Notice::Shortened(warning) => warning.replace("WARN ", ""),
            Notice::NoRecordAtTime(text) => text,
        });
        (planned.offset, message.unwrap_or_default())
    }

    #[test]
    fn shift_fails_only_if_it_passes_the_end_or_deleted_records() {
        let fails = |earliest, latest, shift| {
            let offsets = PartitionOffsets { earliest, latest, committed: Some(latest), at_time: None };
            let planned = plan(ResetTarget::ShiftBy(shift), &TopicPartition::new("tour-in", 1), offsets).unwrap();
            matches!(planned.notice, Some(Notice::Adjusted { .. }))
        };
        assert_eq!([fails(0, 3, -5), fails(0, 0, -5), fails(7, 7, 5)], [false; 3]);
        assert_eq!([fails(1, 3, -5), fails(0, 3, 5)], [true; 2]);
    }

    #[test]
    fn offsets_are_clamped_to_the_log() {
        let offsets = PartitionOffsets { earliest: 2, latest: 9, committed: Some(5), at_time: Some(4) };
        let none = String::new;
        assert_eq!(planned(ResetTarget::Earliest, offsets), (2, none()));
        assert_eq!(planned(ResetTarget::Latest, offsets), (9, none()));
        assert_eq!(planned(ResetTarget::Current, offsets), (5, none()));
        assert_eq!(planned(ResetTarget::Offset(9), offsets), (9, none()));
        assert_eq!(planned(ResetTarget::ShiftBy(-3), offsets), (2, none()));
        assert_eq!(planned(ResetTarget::Time(0), offsets), (4, none()));
        let higher = |offset: i64| {
            let expected = "is higher than latest offset for topic partition tour-in-1. Value will be set to 9.";
            format!("New offset ({offset}) {expected}")
        };
        assert_eq!(planned(ResetTarget::Offset(99_999), offsets), (9, higher(99_999)));
        assert_eq!(planned(ResetTarget::ShiftBy(99_999), offsets), (9, higher(100_004)));
        assert_eq!(planned(ResetTarget::ShiftBy(i64::MAX), offsets), (9, higher(i64::MAX)));
        let lower =
            "New offset (1) is lower than earliest offset for topic partition tour-in-1. Value will be set to 2.";
        assert_eq!(planned(ResetTarget::Offset(1), offsets), (2, lower.to_owned()));
    }

    #[test]
    fn missing_offsets_fall_back_to_latest_or_fail() {
        let offsets = PartitionOffsets { earliest: 2, latest: 9, ..PartitionOffsets::default() };
        let expected = "No offset is committed for topic partition tour-in-1. Value will be set to 9.";
        assert_eq!(planned(ResetTarget::Current, offsets), (9, expected.to_owned()));
        let expected = "Warn: Partition 1 from topic tour-in is empty. Falling back to latest known offset.";
        assert_eq!(planned(ResetTarget::Time(0), offsets), (9, expected.to_owned()));
        let error = plan(ResetTarget::ShiftBy(1), &TopicPartition::new("tour-in", 1), offsets).unwrap_err();
        let expected = "Cannot shift offset for partition tour-in-1 since there is no current committed offset";
        assert_eq!(error.to_string(), expected);
    }
}
