//! Follows a connection's requests from their arrival to their response, and passes what happens to the observer.

mod messages;
mod partitions;
mod produce;

use std::sync::{Arc, OnceLock};

use messages::RequestSummary;
pub(in crate::faults) use partitions::Partitions;
pub(in crate::faults) use produce::Contents;
use streamkeeper_base::types::{GroupId, ProducerId, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_node::Handle;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::errors::top_level_error;
use streamkeeper_protocol::messages::FetchResponse;
use streamkeeper_protocol::{ApiKey, Request, Response, WireError};

use super::consumers::{Commit, FetchPoint};
use super::fault_log::{FaultId, FaultKind};
use super::peer::{ClientName, Closed, ConnectionLife, Peer};
use super::sends::{FailedSend, Fate, Records};
use super::transactions::Producer;
use super::units::Tick;
use super::{History, Observer};
use crate::faults::context::Context;
use crate::faults::{Faults, Handling, Hit};
use produce::{HeldBatch, HeldBatches};

/// A connection of a broker under test control. Dropping it records that the connection has closed.
pub(crate) struct ObservedConnection {
    faults: Arc<Faults>,
    life: Arc<ConnectionLife>,
}

/// A request in flight. Dropping it before [`Self::finish`] records that the client got no response.
pub(crate) struct ObservedRequest {
    faults: Arc<Faults>,
    handle: Handle,
    peer: Peer,
    arrived_at: Tick,
    /// `None` once the request has ended.
    summary: Option<RequestSummary>,
    fault: Option<FaultId>,
    /// Whether the fault keeps the request from being processed.
    is_rejected: bool,
    /// The response as it was before the fault changed or dropped it.
    real_response: Option<Arc<OnceLock<Response>>>,
}

impl ObservedConnection {
    /// Returns `None` without test control.
    pub(crate) fn open(faults: &Arc<Faults>) -> Option<Self> {
        let observer = &faults.observer;
        if !observer.is_enabled() {
            return None;
        }
        Some(Self { faults: Arc::clone(faults), life: Arc::new(ConnectionLife::new(observer.tick())) })
    }

    /// Starts to follow a request. Only the requests of a few APIs are decoded.
    pub(crate) fn begin(
        &self,
        context: &Context,
        api: ApiKey,
        decode: impl FnOnce() -> Result<Request, WireError>,
    ) -> Result<Box<ObservedRequest>, WireError> {
        let observer = &self.faults.observer;
        let client = ClientName { id: Arc::clone(&context.client_id), host: Arc::clone(&context.client_host) };
        let peer = Peer { client, connection: Arc::clone(&self.life) };
        let arrived_at = observer.tick();
        let summary = if RequestSummary::covers(api) {
            RequestSummary::of(context, &decode()?, &observer.held_bytes)
        } else {
            RequestSummary::Other
        };
        if let RequestSummary::Fetch(positions) = &summary {
            let history = &mut *observer.history.lock();
            for (partition, offset) in positions {
                let at = FetchPoint { offset: *offset, now: arrived_at };
                history.consumers.requested(*partition, &peer, at, &history.faults);
            }
        }
        Ok(Box::new(ObservedRequest {
            faults: Arc::clone(&self.faults),
            handle: context.handle.clone(),
            peer,
            arrived_at,
            summary: Some(summary),
            fault: None,
            is_rejected: false,
            real_response: None,
        }))
    }

    pub(crate) fn set_closed(&self, is_by_broker: bool) {
        self.life.closed.get_or_init(|| Closed { at: self.faults.observer.tick(), is_by_broker });
    }
}

impl Drop for ObservedConnection {
    fn drop(&mut self) {
        // A crash drops a connection without a reason.
        self.set_closed(true);
    }
}

impl ObservedRequest {
    /// Records that a fault has hit the request.
    pub(crate) fn hit(&mut self, hit: &Hit) {
        self.fault = hit.id;
        let handling = hit.injected.as_ref().map(|injected| &injected.handling);
        self.is_rejected = matches!(handling, Some(Handling::Respond(_) | Handling::Discard | Handling::Close(_)));
    }

    /// Wraps the processing of a request whose response a fault will change or drop.
    pub(crate) fn watch(&mut self, work: Work) -> Work {
        if !self.summary.as_ref().is_some_and(RequestSummary::is_write) {
            return work;
        }
        let real_response = Arc::clone(self.real_response.insert(Arc::default()));
        Work::running(async move {
            let mut outcome = work.outcome().await;
            if let Some(response) = outcome.response_mut() {
                real_response.get_or_init(|| response.clone());
            }
            outcome
        })
    }

    /// Records what the client gets.
    pub(crate) fn finish(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Response(response) | Outcome::LargeResponse(response, _) => self.end(Some(response)),
            // With `acks=0`, the producer expects no response.
            Outcome::NoResponse => self.summary = None,
            Outcome::Unavailable(_) | Outcome::Close(_) => {
                if let Some(fault) = self.fault {
                    self.peer.connection.closing_fault.get_or_init(|| fault);
                }
                self.end(None);
            }
        }
    }

    fn end(&mut self, sent: Option<&Response>) {
        let Some(summary) = self.summary.take() else { return };
        match summary {
            RequestSummary::Produce(batches) => self.end_produce(batches, sent),
            RequestSummary::Fetch(positions) => match sent {
                Some(Response::Fetch(response)) if response.error_code == 0 => self.end_fetch(response),
                _ => self.fail_fetch(positions.into_iter().map(|(partition, _)| partition)),
            },
            RequestSummary::Assignment(group) => {
                if sent.is_some_and(messages::has_assignment) {
                    let now = self.observer().tick();
                    self.observer().history.lock().consumers.assigned(&group, &self.peer.client, now);
                }
            }
            RequestSummary::OffsetFetch(group) => self.end_offset_fetch(&group, sent),
            RequestSummary::Commit { commits, producer } => self.end_commit(commits, producer, sent),
            RequestSummary::AddOffsets(producer) => self.end_transaction_step(producer, false),
            RequestSummary::EndTxn { producer, is_commit } => self.end_transaction(producer, is_commit, sent),
            RequestSummary::Other => {}
        }
    }

    fn end_produce(&self, held: HeldBatches, sent: Option<&Response>) {
        let partitions = self.partitions();
        let acknowledged = partitions.accepted(sent);
        let stored = partitions.accepted(self.real_response());
        let history = &mut *self.observer().history.lock();
        if self.arrived_at < history.since {
            return;
        }
        let is_delayed = self.fault.is_some_and(|fault| history.faults.kind_of(fault) == Some(FaultKind::Delay));
        for HeldBatch { partition, header, bytes, log_end } in held.batches {
            if let Some(offset) = acknowledged.get(&partition) {
                history.acknowledged(partition, &header, *offset);
                history.consumers.produced(partition, &self.peer);
                if !is_delayed {
                    continue;
                }
            }
            let Some(bytes) = bytes else {
                history.sends.has_overflowed = true;
                continue;
            };
            let fate = if acknowledged.contains_key(&partition) {
                Fate::Late
            } else if self.is_rejected {
                Fate::Rejected
            } else if stored.contains_key(&partition) {
                Fate::Stored
            } else {
                Fate::Unknown
            };
            let failed = FailedSend {
                cause: self.cause_of_failure(history, &header),
                client_id: Arc::clone(&self.peer.client.id),
                partition,
                log_end,
                arrived_at: self.arrived_at,
                failed_at: self.observer().tick(),
                fate,
                records: Records::Batch(header, bytes),
            };
            if history.sends.failed.is_empty() {
                history.consumers.first_send_failed(&self.peer);
            }
            history.sends.add(failed, &self.handle);
        }
    }

    /// The fault that kept a batch from being acknowledged. It may have hit another request.
    fn cause_of_failure(&self, history: &History, header: &BatchHeader) -> Option<FaultId> {
        let is_delay = |fault| history.faults.kind_of(fault) == Some(FaultKind::Delay);
        if self.fault.is_some_and(|fault| !is_delay(fault)) {
            return self.fault;
        }
        let connection = &self.peer.connection;
        if let Some(fault) = connection.closing_fault.get() {
            return Some(*fault);
        }
        if let Some(crash) = history.faults.crash_since(connection.opened_at) {
            return Some(crash);
        }
        if self.fault.is_none() && header.has_producer() {
            return history.sends.last_cause(header.producer_id);
        }
        self.fault
    }

    fn end_fetch(&self, response: &FetchResponse) {
        let partitions = self.partitions();
        for topic in &response.responses {
            for data in &topic.partitions {
                let Some(partition) = partitions.find(&topic.topic, topic.topic_id, data.partition_index) else {
                    continue;
                };
                if data.error_code != 0 {
                    self.fail_fetch([partition].into_iter());
                } else if let Some(batches) = data.records.as_deref().and_then(messages::offsets_of) {
                    self.observer().history.lock().consumers.delivered(partition, &self.peer, batches);
                }
            }
        }
    }

    fn fail_fetch(&self, partitions: impl Iterator<Item = TopicPartition>) {
        let Some(fault) = self.fault else { return };
        let mut history = self.observer().history.lock();
        for partition in partitions {
            history.consumers.fetch_failed(partition, &self.peer, fault);
        }
    }

    fn end_offset_fetch(&self, group: &GroupId, sent: Option<&Response>) {
        let Some(Response::OffsetFetch(response)) = sent else { return };
        let offsets = self.partitions().committed_offsets(response);
        let mut history = self.observer().history.lock();
        for (partition, committed) in offsets {
            history.consumers.offset_fetched(partition, group, &self.peer.client, committed);
        }
    }

    fn end_commit(&self, mut commits: Vec<Commit>, producer: Option<Producer>, sent: Option<&Response>) {
        let partitions = self.partitions();
        let mut accepted = partitions.accepted(sent);
        accepted.extend(partitions.accepted(self.real_response()));
        commits.retain(|commit| accepted.contains_key(&commit.partition));

        let now = self.observer().tick();
        let mut history = self.observer().history.lock();
        for commit in commits {
            match producer {
                Some(producer) => history.transactions.add_commit(producer, commit),
                None => history.consumers.committed(&commit, &self.peer.client, now),
            }
        }
        drop(history);
        if let Some(producer) = producer {
            self.end_transaction_step(producer, false);
        }
    }

    fn end_transaction(&self, producer: Producer, is_commit: bool, sent: Option<&Response>) {
        let has_ended = sent.into_iter().chain(self.real_response()).any(|response| top_level_error(response) == 0);
        if !has_ended {
            return self.end_transaction_step(producer, is_commit);
        }
        let now = self.observer().tick();
        let mut history = self.observer().history.lock();
        let Some(transaction) = history.transactions.end(producer) else { return };
        if is_commit {
            for commit in transaction.commits.values() {
                history.consumers.committed(commit, &self.peer.client, now);
            }
        }
    }

    /// Keeps a transaction's writes for the report, if the request's fault may make the transaction abort.
    fn end_transaction_step(&self, producer: Producer, is_failed_commit: bool) {
        let Some(fault) = self.fault else { return };
        let History { faults, sends, transactions, .. } = &mut *self.observer().history.lock();
        let is_fatal = matches!(faults.kind_of(fault), Some(FaultKind::Abort | FaultKind::Fence));
        if !is_fatal && !is_failed_commit {
            return;
        }
        let Some(transaction) = transactions.get(producer) else { return };
        for (partition, first_offset) in &transaction.first_offsets {
            let send = FailedSend {
                cause: Some(fault),
                client_id: Arc::clone(&self.peer.client.id),
                partition: *partition,
                log_end: *first_offset,
                arrived_at: self.arrived_at,
                failed_at: self.observer().tick(),
                fate: Fate::Aborted,
                records: Records::Transaction(ProducerId(producer.id)),
            };
            sends.add(send, &self.handle);
        }
    }

    fn real_response(&self) -> Option<&Response> {
        self.real_response.as_ref()?.get()
    }

    fn partitions(&self) -> Partitions {
        Partitions(self.handle.image())
    }

    fn observer(&self) -> &Observer {
        &self.faults.observer
    }
}

impl Drop for ObservedRequest {
    fn drop(&mut self) {
        self.end(None);
    }
}
