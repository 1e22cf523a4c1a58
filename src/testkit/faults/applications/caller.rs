//! Connects the requests on a connection with the application's process that sent them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use streamkeeper_broker::hook::CutOff;
use streamkeeper_node::Handle;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::{ApiKey, Request, Response};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::application::{Application, Ending, Progress};
use super::process::Process;
use crate::faults::membership::Membership;

/// The members and the transactional ids that are followed. Further ones expire by their timeouts.
const OWNED_MAX: usize = 1_000;
/// How long a withheld send waits for a commit. Clients commit automatically every 5 s by default.
const COMMIT_WAIT: Duration = Duration::from_secs(6);

/// The process at the other end of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(in crate::faults) application: Arc<Application>,
    pub(super) process: Arc<Process>,
}

/// Kills a process when it is dropped.
pub(crate) struct PendingKill(Caller);

impl Drop for PendingKill {
    fn drop(&mut self) {
        self.0.application.order(&self.0.process, Ending::Kill);
    }
}

impl Caller {
    pub(super) fn of(application: &Arc<Application>) -> Self {
        Self { application: Arc::clone(application), process: application.process() }
    }

    pub(crate) fn port(&self) -> u16 {
        self.application.port
    }

    /// Counts a connection as open until the result is dropped.
    pub(crate) fn connect(&self) -> TaskTrackerToken {
        self.application.record_progress(Progress::Connected);
        self.process.connections.token()
    }

    /// Whether a request of this API gets neither processed nor a response, because the process is about to be killed.
    pub(crate) fn is_withheld(&self, api: ApiKey) -> bool {
        let Process { is_frozen, are_sends_withheld, .. } = &*self.process;
        is_frozen.load(Ordering::SeqCst) || (api == ApiKey::Produce && are_sends_withheld.load(Ordering::SeqCst))
    }

    pub(in crate::faults) fn has_joined_group(&self) -> bool {
        !self.process.members.lock().is_empty()
    }

    /// A connection that is no longer served stays open until the process has died. It could otherwise react to the disconnect.
    pub(crate) fn cut_off(&self) -> CutOff {
        CutOff { begin: self.process.cut_off.clone(), end: self.process.released.clone() }
    }

    fn begin_restart(&self) -> bool {
        // The tracker is closed when the process has exited.
        let has_ended = self.process.connections.is_closed() || self.process.released.is_cancelled();
        !has_ended && self.application.begin_restart()
    }

    /// Begins a kill with a restart. Returns `None` if the process is ending already.
    pub(in crate::faults) fn freeze(&self) -> Option<PendingKill> {
        self.begin_restart().then(|| {
            self.process.is_frozen.store(true, Ordering::SeqCst);
            PendingKill(self.clone())
        })
    }

    /// Withholds the sends of the process, and kills and restarts it after its next commit. A correct application does not
    /// commit while a send is pending, so the wait is limited. Returns `None` if the process is ending already.
    pub(in crate::faults) fn kill_after_commit(&self) -> Option<()> {
        self.begin_restart().then(|| {
            self.process.are_sends_withheld.store(true, Ordering::SeqCst);
            let kill = PendingKill(self.clone());
            tokio::spawn(async move {
                let _ = tokio::time::timeout(COMMIT_WAIT, kill.0.process.committed.cancelled()).await;
                drop(kill);
            });
        })
    }

    /// Begins a stop with a restart. The result completes once the process has its signal. Returns `None` if the process is
    /// ending already.
    pub(in crate::faults) fn stop(&self) -> Option<BoxFuture<'static, ()>> {
        self.begin_restart().then(|| {
            self.application.order(&self.process, Ending::Stop);
            let application = Arc::clone(&self.application);
            async move { drop(application.order_executed().await) }.boxed()
        })
    }

    /// Learns from a request that is being processed what the process owns, and whether it has finished its start.
    pub(in crate::faults) fn follow(&self, request: &Request, work: Work, handle: &Handle) -> Work {
        if let Some(membership) = Membership::of(request) {
            self.application.record_progress(Progress::Consuming);
            own(&self.process.members, membership.clone());
            // A join can complete after its connection has closed.
            let task = tokio::spawn(self.clone().follow_member(membership, work, handle.clone()));
            return Work::running(async { task.await.unwrap_or(Outcome::Close("the request's task has ended")) });
        }
        match request {
            Request::Fetch(_) | Request::ShareFetch(_) => Work::running(self.clone().follow_fetch(work)),
            Request::OffsetCommit(_) if self.is_withheld(ApiKey::Produce) => {
                let committed = self.process.committed.clone();
                Work::running(work.outcome().inspect(move |_| committed.cancel()))
            }
            Request::InitProducerId(request) => {
                if let Some(id) = request.transactional_id.as_deref() {
                    own(&self.process.transactional_ids, id.into());
                }
                work
            }
            _ => work,
        }
    }

    async fn follow_member(self, mut membership: Membership, work: Work, handle: Handle) -> Outcome {
        let mut outcome = work.outcome().await;
        if let Some(response) = outcome.response_mut() {
            membership.update(response);
        }
        own(&self.process.members, membership);
        if self.process.released.is_cancelled() {
            self.process.release(&handle).await;
        }
        outcome
    }

    async fn follow_fetch(self, work: Work) -> Outcome {
        self.application.record_progress(Progress::Consuming);
        let mut outcome = work.outcome().await;
        if outcome.response_mut().is_some_and(|response| !has_records(response)) {
            self.application.record_progress(Progress::Idle);
        }
        outcome
    }
}

pub(in crate::faults) fn has_records(response: &Response) -> bool {
    match response {
        Response::Fetch(response) => {
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            partitions.any(|data| data.records.as_ref().is_some_and(|records| !records.is_empty()))
        }
        Response::ShareFetch(response) => {
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            partitions.any(|data| !data.acquired_records.is_empty())
        }
        _ => false,
    }
}

fn own<T: Ord>(owned: &Mutex<BTreeSet<T>>, item: T) {
    let mut owned = owned.lock();
    if owned.len() < OWNED_MAX {
        owned.insert(item);
    }
}
