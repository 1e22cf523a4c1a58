//! Validates a request's acknowledgement batches and converts them to offset ranges with one acknowledge type each.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use streamkeeper_base::types::{ErrorCode, TopicPartition};
use streamkeeper_cluster::share_partitions::{AcknowledgeError, AcknowledgeType, Acknowledgement};

/// The acknowledgements of one request.
pub(super) struct Acknowledgements {
    pub(super) by_partition: BTreeMap<TopicPartition, Result<Vec<Acknowledgement>, AcknowledgeError>>,
    may_renew: bool,
}

impl Acknowledgements {
    pub(super) fn new(may_renew: bool) -> Self {
        Self { by_partition: BTreeMap::new(), may_renew }
    }

    /// Adds a batch. An invalid batch fails all acknowledgements for its partition.
    pub(super) fn add(&mut self, partition: TopicPartition, offsets: RangeInclusive<i64>, types: &[i8]) {
        let outcome = self.by_partition.entry(partition).or_insert(Ok(Vec::new()));
        if let Ok(ranges) = outcome
            && let Err(reason) = add_ranges(ranges, offsets, types, self.may_renew)
        {
            *outcome = Err(AcknowledgeError::new(ErrorCode::InvalidRequest, reason));
        }
    }
}

fn add_ranges(
    ranges: &mut Vec<Acknowledgement>,
    offsets: RangeInclusive<i64>,
    types: &[i8],
    may_renew: bool,
) -> Result<(), &'static str> {
    let (first, last) = offsets.into_inner();
    // As in Kafka, a batch may start at the previous batch's last offset. That offset is then acknowledged twice.
    let min_first_offset = ranges.last().map_or(-1, |(offsets, _)| offsets.end - 1);
    if first < min_first_offset || last < first || last == i64::MAX {
        return Err("Acknowledgement batches must be in order of offset.");
    }

    let is_per_offset = types.len() as u64 == last.abs_diff(first) + 1;
    if !is_per_offset && types.len() != 1 {
        return Err("An acknowledgement batch must have either one acknowledge type or one per offset.");
    }

    for (start, code) in (first..=last).zip(types) {
        let kind = match code {
            0 => AcknowledgeType::Gap,
            1 => AcknowledgeType::Accept,
            2 => AcknowledgeType::Release,
            3 => AcknowledgeType::Reject,
            4 if may_renew => AcknowledgeType::Renew,
            _ => return Err("Acknowledge types must be 0 to 3, or 4 if IsRenewAck is set."),
        };
        let end = if is_per_offset { start + 1 } else { last + 1 };
        match ranges.last_mut() {
            Some((previous_range, previous_kind)) if previous_range.end == start && *previous_kind == kind => {
                previous_range.end = end;
            }
            _ => ranges.push((start..end, kind)),
        }
    }
    Ok(())
}
