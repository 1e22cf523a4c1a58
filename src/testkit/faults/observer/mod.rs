//! Observes the requests of a test, so that the failure report can name the consequences of each fault.
//!
//! The observer runs only under test control. While the test runs, it follows requests and responses ([`request`]) and
//! keeps offset ranges ([`consumers`]) and the batches that were not acknowledged ([`sends`]). It decodes no records.
//! For a [`report`], and before a topic is deleted, [`findings`] checks these notes against the logs.
//!
//! A finding must be true, so an ambiguous case is omitted. `../README.md` has the rules.

mod consumers;
mod fault_log;
mod findings;
mod peer;
mod ranges;
mod report;
mod request;
mod retries;
mod scan;
mod sends;
mod tallies;
mod transactions;
mod units;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use consumers::Consumers;
pub(crate) use fault_log::FaultId;
use fault_log::{FaultKind, FaultLog, LoggedFault, Origin};
use findings::{DeletedTopic, Findings, Notes};
pub(crate) use report::ReportScope;
pub(super) use request::{Contents, Partitions};
pub(crate) use request::{ObservedConnection, ObservedRequest};
use streamkeeper_base::types::printable::quoted;
use streamkeeper_base::types::{GroupId, Offset, TopicId, TopicName, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_node::Handle;
use streamkeeper_protocol::messages::DeleteTopicsRequest;
use streamkeeper_protocol::{ApiKey, Request, topic_id};

use super::applications::{Application, Ending};
use super::chaos::ChaosEvent;
use super::fault::Fault;
use crate::faults::context::Context;
use sends::Sends;
use tallies::Tallies;
use transactions::{Producer, Transactions};
use units::Tick;

/// The maximum size of the Produce requests in flight whose batches the observer keeps until they are acknowledged.
const HELD_BYTES_MAX: usize = 64 * 1024 * 1024;
/// What the broker has seen since the test began. It outlives restarts of the broker.
#[derive(Debug)]
pub struct Observer {
    is_enabled: AtomicBool,
    last_tick: AtomicU64,
    /// One permit for each byte of [`HELD_BYTES_MAX`].
    held_bytes: Arc<Semaphore>,
    history: Mutex<History>,
}

#[derive(Debug, Default)]
struct History {
    since: Tick,
    faults: FaultLog,
    consumers: Consumers,
    sends: Sends,
    transactions: Transactions,
    /// Has only topics with findings, so the limits of the notes bound it.
    deleted: BTreeMap<TopicId, DeletedTopic>,
    /// Filled only for `streamkeeper chaos`.
    tallies: Tallies,
}

impl History {
    fn notes(&self) -> Notes {
        Notes { consumers: self.consumers.findings(), sends: self.sends.clone() }
    }

    fn acknowledged(&mut self, partition: TopicPartition, header: &BatchHeader, offset: Offset) {
        if header.has_producer() {
            self.sends.acknowledged(partition, header);
        }
        if header.attributes.is_transactional() {
            let producer = Producer { id: header.producer_id.0, epoch: header.producer_epoch.0 };
            self.transactions.wrote(producer, partition, offset);
        }
    }
}

impl Default for Observer {
    fn default() -> Self {
        Self {
            is_enabled: AtomicBool::new(false),
            last_tick: AtomicU64::new(0),
            held_bytes: Arc::new(Semaphore::new(HELD_BYTES_MAX)),
            history: Mutex::default(),
        }
    }
}

impl Observer {
    /// Observes the connections that open from now on.
    pub fn enable(&self) {
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    /// Forgets everything that was observed.
    pub fn clear(&self) {
        *self.history.lock() = History { since: self.tick(), ..History::default() };
    }

    /// Records a restart that the test has requested.
    pub fn record_restart(&self, is_crash: bool) {
        let name = if is_crash { "crash of the broker" } else { "restart of the broker" };
        self.record(LoggedFault::of_test(name.to_owned(), FaultKind::Crash, None));
    }

    /// Records that the test fences a member of a group.
    pub(crate) fn record_fence(&self, group: &str) {
        let name = format!("fence in group {}", quoted(group));
        self.record(LoggedFault::of_test(name, FaultKind::Fence, Some(group)));
    }

    /// Records that the test stops or kills an application.
    pub(crate) fn record_ending(&self, application: &Application, ending: Ending) {
        let noun = if ending == Ending::Kill { "kill" } else { "stop" };
        let name = format!("{noun} of application {} by the test", application.name);
        self.record(LoggedFault::of_test(name, FaultKind::Restart, None));
    }

    /// Records that an application has exited with an error after a fault.
    pub(crate) fn record_failure(&self, application: &Application, code: i32) {
        let name = format!("exit of application {} with code {code}", application.name);
        let mut fault = LoggedFault::of_test(name, FaultKind::Restart, None);
        fault.origin = Origin::Exit;
        self.record(fault);
    }

    pub(super) fn record_revocation(&self, event: &ChaosEvent, groups: &BTreeSet<GroupId>) {
        let only_group = groups.first().filter(|_| groups.len() == 1).map(|group| &**group);
        self.record_event(event, FaultKind::Revocation, only_group);
    }

    pub(super) fn record_restart_at_read(&self, event: &ChaosEvent) {
        self.record_event(event, FaultKind::Restart, None);
    }

    /// Records a fault of chaos mode that leaves its request unchanged.
    fn record_event(&self, event: &ChaosEvent, kind: FaultKind, group: Option<&str>) {
        let mut fault = LoggedFault::of_test(event.fault.clone(), kind, group);
        fault.origin = Origin::Chaos { detail: event.detail.clone() };
        self.record(fault);
    }

    /// Records that the injected fault with this id has hit a request.
    pub(super) fn record_hit(&self, id: u64, fault: &Fault, context: &Context, request: &Request) -> Option<FaultId> {
        self.record(LoggedFault::injected(id, fault, context.version, request))
    }

    /// Records a fault of chaos mode.
    pub(super) fn record_chaos(&self, event: &ChaosEvent, context: &Context, request: &Request) -> Option<FaultId> {
        self.record(LoggedFault::of_chaos(event, context.version, request))
    }

    /// The fault that began an API's outage. No other fault of chaos mode hits the API during its outage.
    pub(super) fn outage_of(&self, api: ApiKey) -> Option<FaultId> {
        let history = self.history.lock();
        history.faults.latest(|fault| matches!(fault.origin, Origin::Chaos { .. }) && fault.api == Some(api))
    }

    /// Whether a fault has occurred.
    pub(super) fn has_faults(&self) -> bool {
        self.history.lock().faults.iter().next().is_some()
    }

    /// Checks the topics while their logs still exist. Tests often delete their topics before they end.
    pub(super) fn check_before_deletion(&self, handle: &Handle, request: &DeleteTopicsRequest) {
        let notes = self.history.lock().notes();
        for (id, name) in topics_to_delete(handle, request) {
            let findings = Findings::of(&notes, handle, &BTreeSet::from([id]), None);
            let deleted = &mut self.history.lock().deleted;
            if findings.is_empty() {
                deleted.remove(&id);
            } else {
                deleted.insert(id, DeletedTopic { name, findings });
            }
        }
    }

    fn record(&self, fault: LoggedFault) -> Option<FaultId> {
        if !self.is_enabled() {
            return None;
        }
        let mut history = self.history.lock();
        history.faults.add(fault, self.tick())
    }

    fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    fn tick(&self) -> Tick {
        Tick(self.last_tick.fetch_add(1, Ordering::Relaxed) + 1)
    }
}

fn topics_to_delete(handle: &Handle, request: &DeleteTopicsRequest) -> BTreeMap<TopicId, TopicName> {
    let image = handle.image();
    let names = request.topics.iter().filter_map(|topic| topic.name.as_ref()).chain(&request.topic_names);
    let by_name = names.filter_map(|name| image.topic(name));
    let by_id = request.topics.iter().filter_map(|topic| image.topic_by_id(topic_id(topic.topic_id)));
    let mut topics = BTreeMap::new();
    topics.extend(by_name.chain(by_id).map(|topic| (topic.id, topic.name.clone())));

    topics
}
