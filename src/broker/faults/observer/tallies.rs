//! Counts what a test has left in each topic, so that `streamkeeper chaos` can compare two runs.
//!
//! The broker does not see a record that an application drops. But the application's output is then shorter.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_base::types::{Offset, TopicId, TopicPartition};
use streamkeeper_protocol::messages::DeleteTopicsRequest;
use streamkeeper_runtime::Handle;

use super::scan::Scanner;
use super::{Observer, topics_to_delete};
use crate::faults::chaos::exploration::Tally;

#[derive(Debug, Default)]
pub(super) struct Tallies {
    /// The end of each log when the test began.
    starts: BTreeMap<TopicPartition, Offset>,
    deleted: BTreeMap<String, Tally>,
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
        let mut scanner = Scanner::default();
        for (id, name) in topics_to_delete(handle, request) {
            let tally = self.tally(id, handle, &mut scanner);
            self.history.lock().tallies.deleted.insert(name.to_string(), tally);
        }
    }

    /// The tally of each of the clients' topics. Blocks while it reads the logs.
    pub(in crate::faults) fn tallies(&self, handle: &Handle) -> BTreeMap<String, Tally> {
        let mut tallies = self.history.lock().tallies.deleted.clone();
        let mut scanner = Scanner::default();
        for topic in handle.image().topics.values().filter(|topic| !is_internal(&topic.name)) {
            tallies.insert(topic.name.to_string(), self.tally(topic.id, handle, &mut scanner));
        }
        tallies
    }

    fn tally(&self, topic: TopicId, handle: &Handle, scanner: &mut Scanner) -> Tally {
        let mut contents = BTreeSet::new();
        let mut has_uncommitted = false;
        for log in handle.logs_of(topic) {
            let history = self.history.lock();
            let start = history.tallies.starts.get(&log.partition()).copied().unwrap_or_default();
            let uncommitted = history.consumers.uncommitted(log.partition());
            drop(history);

            has_uncommitted |= !scanner.trim(&log, &uncommitted).is_empty();
            scanner.batches(&log, start..Offset(i64::MAX), |scanner, batch| {
                if batch.is_aborted {
                    return ControlFlow::Continue(());
                }
                scanner.records(&batch.header, batch.bytes, handle.memory(), |_, fingerprint| {
                    contents.insert(fingerprint.content);
                })
            });
        }
        Tally { distinct_count: contents.len(), has_uncommitted }
    }
}
