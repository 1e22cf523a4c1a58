//! Counts what a test has left in each topic, so that `streamkeeper chaos` can compare two runs.
//!
//! The broker does not see a record that an application drops. But the application's output is then shorter.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_base::types::{Offset, TopicId, TopicPartition};
use streamkeeper_log::PartitionLog;
use streamkeeper_node::Handle;
use streamkeeper_protocol::messages::DeleteTopicsRequest;

use super::consumers::Received;
use super::retries::SendFindings;
use super::scan::Scanner;
use super::{Observer, topics_to_delete};
use crate::faults::chaos::exploration::{GroupTally, Original, Tally};

#[derive(Debug, Default)]
pub(super) struct Tallies {
    /// The end of each log when the test began.
    starts: BTreeMap<TopicPartition, Offset>,
    deleted: BTreeMap<String, Tally>,
}

/// Reads the logs for the tallies.
struct Counter<'a> {
    observer: &'a Observer,
    handle: &'a Handle,
    scanner: Scanner,
    /// The topics to which a send has failed.
    outputs: BTreeSet<TopicId>,
    /// See [`SendFindings::missing`].
    missing: BTreeSet<[u8; 16]>,
}

impl Observer {
    /// Leaves the records of earlier tests out of the tallies.
    pub(in crate::faults) fn start_tallies(&self, handle: &Handle) {
        let mut starts = BTreeMap::new();
        for topic in handle.image().topics.values() {
            for log in handle.logs_of(topic.id) {
                starts.insert(log.partition(), log.bounds().high_watermark);
            }
        }
        self.history.lock().tallies.starts = starts;
    }

    /// Counts the topics while their logs still exist.
    pub(in crate::faults) fn tally_before_deletion(&self, handle: &Handle, request: &DeleteTopicsRequest) {
        let mut counter = Counter::new(self, handle);
        for (id, name) in topics_to_delete(handle, request) {
            let tally = counter.tally(id);
            self.history.lock().tallies.deleted.insert(name.to_string(), tally);
        }
    }

    /// The tally of each of the clients' topics. Blocks while it reads the logs.
    pub(in crate::faults) fn tallies(&self, handle: &Handle) -> BTreeMap<String, Tally> {
        let mut tallies = self.history.lock().tallies.deleted.clone();
        let mut counter = Counter::new(self, handle);
        for topic in handle.image().topics.values().filter(|topic| !is_internal(&topic.name)) {
            tallies.insert(topic.name.to_string(), counter.tally(topic.id));
        }
        tallies
    }
}

impl<'a> Counter<'a> {
    fn new(observer: &'a Observer, handle: &'a Handle) -> Self {
        let sends = observer.history.lock().sends.clone();
        let outputs = sends.failed.iter().map(|send| send.partition.topic_id).collect();
        let mut scanner = Scanner::default();
        let missing = SendFindings::of(&sends, &outputs, handle, &mut scanner).missing;
        Self { observer, handle, scanner, outputs, missing }
    }

    fn tally(&mut self, topic: TopicId) -> Tally {
        let mut tally = Tally::default();
        let mut contents = BTreeSet::new();
        for log in self.handle.logs_of(topic) {
            let history = self.observer.history.lock();
            let start = history.tallies.starts.get(&log.partition()).copied().unwrap_or_default();
            let received = history.consumers.received(log.partition());
            tally.has_producer |= history.consumers.has_producer(log.partition());
            drop(history);

            for Received { group, committed_count, uncommitted } in received {
                let group: &mut GroupTally = tally.groups.entry(group.to_string()).or_default();
                group.committed_count += committed_count;
                group.has_uncommitted |= !self.scanner.trim(&log, &uncommitted).is_empty();
            }
            self.read(&log, start..Offset(i64::MAX), |_, content| {
                contents.insert(content);
            });
            if !self.missing.is_empty() && !self.outputs.contains(&topic) {
                tally.originals.extend(self.originals(&log));
            }
        }
        Tally { distinct_count: contents.len(), ..tally }
    }

    fn originals(&mut self, log: &PartitionLog) -> BTreeSet<Original> {
        let offsets = self.observer.history.lock().consumers.original_offsets(log.partition());
        let mut records = Vec::new();
        self.read(log, offsets, |offset, content| records.push((offset, content)));
        records.retain(|(_, content)| self.missing.contains(content));
        let history = self.observer.history.lock();
        records.into_iter().flat_map(|(offset, _)| history.consumers.original(log.partition(), offset)).collect()
    }

    /// Visits the digest of each record's key and value, outside aborted transactions.
    fn read(&mut self, log: &PartitionLog, offsets: Range<Offset>, mut visit: impl FnMut(Offset, [u8; 16])) {
        self.scanner.batches(log, offsets, |scanner, batch| {
            if batch.is_aborted {
                return ControlFlow::Continue(());
            }
            scanner.records(&batch.header, batch.bytes, self.handle.memory(), |offset, fingerprint| {
                visit(offset, fingerprint.content);
            })
        });
    }
}
