//! Counts successful operations. A history in which little succeeded has no anomalies, but proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::event::{Event, WorkerId};
use crate::history::options::{STREAMS, group_protocol};

/// How often each kind of operation must succeed.
const SUCCESSES_MIN: usize = 3;

#[derive(Default)]
pub struct Progress {
    workers: Vec<String>,
    /// Successful operations, by worker or group and by kind.
    counts: BTreeMap<(String, &'static str), usize>,
    /// The workers with an open transaction, each with the group whose records it has consumed.
    transactions: BTreeMap<WorkerId, Option<String>>,
    streams_members: BTreeSet<String>,
}

impl Progress {
    pub fn observe(&mut self, event: &Event) {
        match event {
            Event::Run { workers, .. } => self.workers.clone_from(workers),
            Event::Start { worker, .. } => drop(self.transactions.remove(worker)),
            Event::Begin { worker } => drop(self.transactions.insert(*worker, None)),
            Event::Acknowledged { worker, records }
                if !records.is_empty() && !self.transactions.contains_key(worker) =>
            {
                self.count(format!("worker {worker}"), "sends");
            }
            Event::Polled { worker, records } if !records.is_empty() => self.count(format!("worker {worker}"), "polls"),
            Event::Consumed { worker, group, records } if !records.is_empty() => {
                self.transactions.insert(*worker, Some(group.clone()));
            }
            Event::End { worker, is_committed } => {
                let group = self.transactions.remove(worker).flatten();
                if *is_committed {
                    self.count(format!("worker {worker}"), "commits");
                    if let Some(group) = group {
                        self.count(format!("group {group}"), "offset commits");
                    }
                }
            }
            Event::Heartbeat(heartbeat) if heartbeat.is_accepted && heartbeat.epoch > 0 => {
                self.count(format!("group {}", heartbeat.group), "heartbeats");
                if heartbeat.group == STREAMS {
                    self.streams_members.insert(heartbeat.member.clone());
                }
            }
            _ => {}
        }
    }

    fn count(&mut self, subject: String, kind: &'static str) {
        *self.counts.entry((subject, kind)).or_default() += 1;
    }

    pub fn reset(&mut self) {
        self.counts.clear();
        self.streams_members.clear();
    }

    /// Describes each kind of operation that has not succeeded often enough.
    pub fn shortfalls(&self) -> Vec<String> {
        let mut required = BTreeSet::new();
        for (id, name) in self.workers.iter().enumerate() {
            let Some(protocol) = group_protocol(name) else { continue };
            required.extend(["sends", "polls", "commits"].map(|kind| (format!("worker {id}"), kind)));
            required.insert((format!("group {protocol}"), "offset commits"));
            if protocol == "consumer" {
                required.insert((format!("group {protocol}"), "heartbeats"));
            }
        }
        let mut shortfalls = Vec::new();
        if required.is_empty() {
            shortfalls.push("no worker sends records".to_owned());
        }
        for key in required {
            let count = self.counts.get(&key).copied().unwrap_or(0);
            if count < SUCCESSES_MIN {
                shortfalls.push(format!("{} has {count} successful {}, fewer than {SUCCESSES_MIN}", key.0, key.1));
            }
        }
        let joined = self.streams_members.len();
        let instances = self.streams_instances();
        if joined < instances {
            shortfalls.push(format!("{joined} of {instances} Streams instances are in their group"));
        }
        shortfalls
    }

    pub fn streams_instances(&self) -> usize {
        self.workers.iter().filter(|name| *name == STREAMS).count()
    }

    /// The number of successful operations of each kind.
    pub fn totals(&self) -> BTreeMap<&'static str, usize> {
        let mut totals = BTreeMap::new();
        for ((_, kind), count) in &self.counts {
            *totals.entry(*kind).or_default() += count;
        }
        totals
    }
}
