//! Compares the writes, the groups' committed transactions and the Streams copy with the final read.

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Index, Write};
use super::{Anomaly, Report};
use crate::history::event::{Offset, PARTITIONS, Partition, Record, Value};

pub fn check(index: &Index, report: &mut Report) {
    if let Some(log) = [&index.input, &index.uncommitted_input].into_iter().find(|read| read.is_complete) {
        find_lost(index, &log.records.values().copied().collect(), report);
    }
    find_reordered(index, report);
    check_groups(index, report);
    for partition in 0..PARTITIONS {
        check_copy(index, partition, report);
    }
}

fn find_lost(index: &Index, present: &BTreeSet<Value>, report: &mut Report) {
    for (value, write) in index.writes.iter().filter(|(value, _)| !present.contains(value)) {
        let evidence = match (write.transaction, write.acknowledged_at, write.first_read_at) {
            (Some(id), Some(_), _) if index.transactions[&id].is_committed() => {
                format!("committed by the transaction of line {id}")
            }
            (None, Some(time), _) => format!("acknowledged at line {time}"),
            (None, None, Some(time)) => format!("read at line {time}"),
            _ => continue,
        };
        let partition = write.partition;
        report.add(Anomaly::LostWrite, format!("value {value} was {evidence}, but is not in partition {partition}"));
    }
}

/// An acknowledged write must precede the later writes of the same send, and those sent after its acknowledgement. A
/// write without an acknowledgement may still arrive at any time.
fn find_reordered(index: &Index, report: &mut Report) {
    let acknowledged = index.writes.iter().filter(|(_, write)| write.acknowledged_at.is_some());
    let mut log: Vec<(Partition, Offset, Value, &Write)> =
        acknowledged.filter_map(|(value, write)| Some((write.partition, write.offset?, *value, write))).collect();
    log.sort_by_key(|(partition, offset, ..)| (*partition, *offset));
    for partition in log.chunk_by(|one, other| one.0 == other.0) {
        // Among the lower offsets: the write that was sent last, and the last write of each send.
        let mut latest = (0, 0);
        let mut last_of_send = BTreeMap::new();
        for &(partition, offset, value, write) in partition {
            let (time, position) = write.sent;
            let last = last_of_send.entry(time).or_insert((position, value));
            let (last_position, last_value) = *last;
            let (latest_time, latest_value) = latest;
            let sent_later = if last_position > position {
                Some(last_value)
            } else if write.acknowledged_at < Some(latest_time) {
                Some(latest_value)
            } else {
                None
            };
            if let Some(later) = sent_later {
                let place = format!("value {value} at offset {offset} of partition {partition}");
                report.add(Anomaly::ReorderedWrite, format!("{place} follows value {later}, which was sent after it"));
            }
            *last = (*last).max((position, value));
            latest = latest.max((time, value));
        }
    }
}

/// In each group, the committed transactions must have consumed a prefix of each partition, and each record once.
fn check_groups(index: &Index, report: &mut Report) {
    let mut groups = BTreeMap::<(&str, Partition), BTreeMap<Offset, _>>::new();
    for (id, transaction) in index.transactions.iter().filter(|(_, transaction)| transaction.is_committed()) {
        let Some((group, records)) = &transaction.consumed else { continue };
        for &Record(partition, value, offset) in records {
            if let Some(first) = groups.entry((group, partition)).or_default().insert(offset, id) {
                let by = format!("the transactions of lines {first} and {id}");
                report.add(Anomaly::ProcessedTwice, format!("group {group} committed value {value} in {by}"));
            }
        }
    }

    // Only a complete final read reveals the outcome of every indeterminate transaction.
    if !index.input.is_complete {
        return;
    }
    for ((group, partition), consumed) in &groups {
        let end = consumed.keys().next_back().copied().unwrap_or(0);
        for (offset, value) in index.input.partition(*partition).take_while(|(offset, _)| *offset < end) {
            if !consumed.contains_key(&offset) {
                let place = format!("value {value} at offset {offset} of partition {partition}");
                report.add(Anomaly::Unprocessed, format!("group {group} committed offset {end}, but never {place}"));
            }
        }
    }
}

/// The copy must be a prefix of the input. It is complete once it has the input's last value, so gaps show every loss.
fn check_copy(index: &Index, partition: Partition, report: &mut Report) {
    let input: BTreeMap<Value, Offset> = index.input.partition(partition).map(|(at, value)| (value, at)).collect();
    let mut copied = BTreeSet::new();
    let mut end = 0;
    for (_, value) in index.copy.partition(partition) {
        let copy = || format!("Streams copied value {value} of partition {partition}");
        match input.get(&value) {
            _ if !copied.insert(value) => report.add(Anomaly::ProcessedTwice, format!("{} twice", copy())),
            Some(offset) if *offset < end => report.add(Anomaly::ReorderedWrite, format!("{} too late", copy())),
            Some(offset) => end = *offset,
            None if may_have_arrived_late(index, value) => {}
            None => report.add(Anomaly::PhantomRead, format!("{}, which is not in the input", copy())),
        }
    }
    for (value, _) in input.iter().filter(|(value, offset)| **offset < end && !copied.contains(*value)) {
        report.add(Anomaly::Unprocessed, format!("Streams did not copy value {value} of partition {partition}"));
    }
}

/// Whether the value may be in the input, beyond the end of the final read.
fn may_have_arrived_late(index: &Index, value: Value) -> bool {
    let is_late = |write: &Write| write.transaction.is_none() && write.acknowledged_at.is_none();
    !index.input.is_complete || index.writes.get(&value).is_some_and(is_late)
}
