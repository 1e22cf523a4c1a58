//! The workload: runs all test clients concurrently, to generate load and to verify the broker's state after a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::Client;
use streamkeeper_platform::clock::Clock;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::clients::{self, ClientKind, DynWorker, WorkerError};
use super::configuration::Variation;
use super::rng::WorkloadRng;
use super::violation::{Violation, ViolationKind};

/// The back-off before a client retries after a retriable error.
const RETRY_BACKOFF: Duration = Duration::from_millis(5);

/// A set of test clients, and their records of what the broker has acknowledged.
pub struct Workload {
    clients: Vec<WorkloadClient>,
    variation: Variation,
    is_prepared: bool,
}

struct WorkloadClient {
    kind: ClientKind,
    worker: Box<dyn DynWorker>,
    /// The number of operations that succeeded.
    completed: u64,
    /// The number of operations and checks that failed with a retriable error under load.
    rejected: u64,
    /// The client received a retriable error, and must run a check before its next step.
    is_in_doubt: bool,
    /// Whether an operation has succeeded in the current run of the workload.
    has_progressed: bool,
    /// When a request last failed with a retriable error under load.
    rejected_at: Option<Instant>,
}

/// What a check expects of the broker's state.
#[derive(Clone, Copy)]
enum Expected {
    /// Everything that was acknowledged.
    Complete,
    /// The state of some moment since the last mark.
    RolledBack,
}

/// Controls a running workload and reports its progress to the code that crashes the broker.
pub struct WorkloadControl {
    progress: watch::Sender<Progress>,
    settings: watch::Sender<ControlSettings>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    completed: u64,
    /// The number of clients that have not completed an operation yet. `None` until the workload runs.
    clients_waiting: Option<usize>,
    is_finished: bool,
    /// Whether a client could not connect, or got no response.
    has_lost_connection: bool,
    /// The value of `completed` when the first client stopped.
    first_stop_at: Option<u64>,
}

#[derive(Clone, Copy)]
struct ControlSettings {
    keep_running: bool,
    /// Whether the clients keep their last mark. Otherwise they set a new mark before each operation.
    keeps_mark: bool,
    on_retriable: RetryPolicy,
}

/// How a client handles a retriable error.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RetryPolicy {
    /// Report a violation, because the broker should be healthy.
    Fail,
    /// Stop the client, because the broker is shutting down or out of disk space. A rejected write may still appear
    /// after the restart, and stopping keeps at most one request in doubt.
    Stop,
    /// Retry, because the broker is expected to recover soon.
    Retry,
}

impl Default for WorkloadControl {
    fn default() -> Self {
        Self::new()
    }
}

impl WorkloadControl {
    /// Creates a control under which clients report any error response as a violation.
    #[must_use]
    #[doc(hidden)]
    pub fn new() -> Self {
        Self::with(RetryPolicy::Fail)
    }

    /// Creates a control under which clients retry after a retriable error.
    #[must_use]
    pub fn patient() -> Self {
        Self::with(RetryPolicy::Retry)
    }

    fn with(on_retriable: RetryPolicy) -> Self {
        let settings = ControlSettings { keep_running: true, keeps_mark: false, on_retriable };
        Self { progress: watch::Sender::default(), settings: watch::Sender::new(settings) }
    }

    /// Allows retriable errors from now on, for a broker that is stopping or out of disk space. A client that receives
    /// such an error stops. This has no effect on a [`patient`](Self::patient) control, whose clients keep retrying.
    pub fn allow_refusals(&self) {
        self.settings.send_modify(|settings| {
            if settings.on_retriable == RetryPolicy::Fail {
                settings.on_retriable = RetryPolicy::Stop;
            }
        });
    }

    /// Tells each client to stop after its current operation.
    pub fn stop(&self) {
        self.settings.send_modify(|settings| settings.keep_running = false);
    }

    /// Stops the clients from setting new marks. A backup or a rollback must include what was acknowledged so far.
    pub(super) fn keep_mark(&self) {
        self.settings.send_modify(|settings| settings.keeps_mark = true);
    }

    /// Waits until `count` operations have succeeded. Returns `false` if all clients stopped first.
    pub async fn answered(&self, count: u64) -> bool {
        self.wait(|progress| progress.completed >= count).await
    }

    /// Waits until each client has completed an operation, or all have stopped.
    pub(super) async fn wait_for_each_client(&self) {
        self.wait(|progress| progress.clients_waiting == Some(0)).await;
    }

    /// Waits until all clients have stopped.
    pub async fn over(&self) {
        self.wait(|_| false).await;
    }

    /// Waits until one client has stopped, and the others have completed `count` more operations or have stopped too.
    pub(super) async fn wait_after_first_stop(&self, count: u64) {
        self.wait(|progress| progress.first_stop_at.is_some_and(|at_stop| progress.completed >= at_stop + count)).await;
    }

    /// Whether a client has stopped because it could not connect, or got no response.
    pub(super) fn has_lost_connection(&self) -> bool {
        self.progress.borrow().has_lost_connection
    }

    fn record_lost_connection(&self) {
        self.progress.send_modify(|progress| progress.has_lost_connection = true);
    }

    fn record_stop(&self) {
        self.progress.send_modify(|progress| {
            progress.first_stop_at.get_or_insert(progress.completed);
        });
    }

    /// Waits until `is_reached` holds or all clients have stopped. Returns whether `is_reached` holds.
    async fn wait(&self, is_reached: impl Fn(&Progress) -> bool) -> bool {
        let mut progress = self.progress.subscribe();
        let reached = progress.wait_for(|progress| progress.is_finished || is_reached(progress)).await;
        reached.is_ok_and(|progress| is_reached(&progress))
    }

    fn settings(&self) -> ControlSettings {
        *self.settings.borrow()
    }
}

impl Workload {
    /// Creates a workload with every kind of Kafka client, including members of consumer, classic and share groups.
    #[must_use]
    pub fn of_all(rng: &mut WorkloadRng) -> Self {
        Self::new(ClientKind::KAFKA, Variation::default(), rng)
    }

    pub(super) fn new(kinds: &[ClientKind], variation: Variation, rng: &mut WorkloadRng) -> Self {
        let base_timestamp = Clock::system().now();
        let mut clients = Vec::new();
        for kind in kinds {
            let workers = kind.workers(variation, base_timestamp, rng).into_iter();
            clients.extend(workers.map(|worker| WorkloadClient {
                kind: *kind,
                worker,
                completed: 0,
                rejected: 0,
                is_in_doubt: false,
                has_progressed: false,
                rejected_at: None,
            }));
        }
        Self { clients, variation, is_prepared: false }
    }

    /// Sets the address of the schema registry of the broker that is used next.
    pub(super) fn set_registry(&mut self, address: &str) {
        self.clients.iter_mut().for_each(|client| client.worker.set_registry(address));
    }

    /// The number of successful operations by client kind. A run proves nothing if these are zero.
    #[must_use]
    pub fn answered(&self) -> BTreeMap<&'static str, u64> {
        let mut counts = BTreeMap::new();
        for client in &self.clients {
            *counts.entry(client.kind.name()).or_default() += client.completed;
        }
        counts
    }

    /// The number of requests that failed with a retriable error.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.clients.iter().map(|client| client.rejected).sum()
    }

    /// Checks the broker's state against each client's acknowledged writes. Retriable errors are retried for up to
    /// `timeout`, to allow for a broker that has just started.
    ///
    /// # Errors
    /// One violation for each client that found a mismatch.
    pub async fn check(&mut self, address: &str, timeout: Duration) -> Result<(), Vec<Violation>> {
        self.check_for(Expected::Complete, address, Instant::now() + timeout).await
    }

    /// Checks that a broker still has everything up to [`Workload::mark`]. The clients forget any later lost changes.
    pub(super) async fn roll_back(&mut self, address: &str) -> Result<(), Vec<Violation>> {
        self.check_for(Expected::RolledBack, address, Instant::now()).await
    }

    async fn check_for(&mut self, expected: Expected, address: &str, deadline: Instant) -> Result<(), Vec<Violation>> {
        if !self.is_prepared {
            prepare(address, self.variation, deadline).await.map_err(|violation| vec![violation])?;
            self.is_prepared = true;
        }
        let checks = self.served_clients().map(|client| client.check(expected, address, deadline));
        fail_if_any(join_all(checks).await)
    }

    /// Remembers what has been acknowledged so far.
    pub(super) fn mark(&mut self) {
        self.clients.iter_mut().for_each(|client| client.worker.mark());
    }

    fn served_clients(&mut self) -> impl Iterator<Item = &mut WorkloadClient> {
        self.clients.iter_mut().filter(|client| client.worker.is_served())
    }

    /// The kinds of the starved clients. A client is starved if it completed no operation in the last call of
    /// [`Workload::work`], and the broker still rejected it after `since`. A client that is merely slow is not starved.
    pub(super) fn starved_clients(&mut self, since: Instant) -> Vec<&'static str> {
        let starved = self.served_clients().filter(|client| !client.has_progressed && client.rejected_at > Some(since));
        starved.map(|client| client.kind.name()).collect()
    }

    /// Checks a broker that runs on a restored backup. The backup must have begun during the last call of
    /// [`Workload::work`].
    pub(super) async fn check_backup(&self, address: &str) -> Result<(), Vec<Violation>> {
        let checks = self.clients.iter().map(|client| async {
            let checked = client.check_backup(address).await;
            checked.map_err(|violation| Violation { place: format!("backup of {}", violation.place), ..violation })
        });
        fail_if_any(join_all(checks).await)
    }

    /// Runs all clients until the broker goes down or `control` stops them.
    ///
    /// # Errors
    /// One violation for each client that received an invalid response.
    pub async fn work(&mut self, address: &str, control: &WorkloadControl) -> Result<(), Vec<Violation>> {
        let client_count = self.served_clients().count();
        control.progress.send_modify(|progress| progress.clients_waiting = Some(client_count));
        let work = self.served_clients().map(|client| async move {
            let outcome = client.work(address, control).await;
            control.record_stop();
            outcome
        });
        let outcomes = join_all(work).await;
        control.progress.send_modify(|progress| progress.is_finished = true);
        fail_if_any(outcomes)
    }
}

fn fail_if_any(outcomes: Vec<Result<(), Violation>>) -> Result<(), Vec<Violation>> {
    let violations: Vec<Violation> = outcomes.into_iter().filter_map(Result::err).collect();
    if violations.is_empty() { Ok(()) } else { Err(violations) }
}

async fn prepare(address: &str, variation: Variation, deadline: Instant) -> Result<(), Violation> {
    let mut broker = connect(address).await?;
    while let Err(error) = clients::prepare(&mut broker, variation).await {
        wait_or_fail(error, "the topics", deadline).await?;
    }
    Ok(())
}

pub(super) async fn connect(address: &str) -> Result<Client, Violation> {
    Client::connect(address).await.map_err(|error| Violation::new(ViolationKind::End, address, error.to_string()))
}

/// Handles an error during a check. Backs off after a retriable error until the deadline, and reports anything else as
/// a violation.
pub(super) async fn wait_or_fail(error: WorkerError, location: &str, deadline: Instant) -> Result<(), Violation> {
    match error {
        WorkerError::Retriable(_) if Instant::now() < deadline => {
            sleep(RETRY_BACKOFF).await;
            Ok(())
        }
        WorkerError::Retriable(code) => Err(rejection_violation(location, code)),
        WorkerError::Disconnected => {
            Err(Violation::new(ViolationKind::End, location, "the connection was lost during verification"))
        }
        WorkerError::Violation(violation) => Err(violation),
    }
}

fn rejection_violation(location: &str, code: ErrorCode) -> Violation {
    Violation::new(ViolationKind::Refused, location, code.name())
}

impl WorkloadClient {
    async fn check(&mut self, expected: Expected, address: &str, deadline: Instant) -> Result<(), Violation> {
        let mut broker = connect(address).await?;
        loop {
            let check = match expected {
                Expected::Complete => self.worker.check(&mut broker),
                Expected::RolledBack => self.worker.roll_back(&mut broker),
            };
            let outcome = check.await;
            let Err(error) = outcome else { break };
            self.is_in_doubt = true;
            let is_topic_gone = matches!(error, WorkerError::Retriable(ErrorCode::UnknownTopicOrPartition));
            match wait_or_fail(error, self.kind.name(), deadline).await {
                Ok(()) => {}
                Err(violation) if is_topic_gone => {
                    let loss = Violation::new(ViolationKind::Lost, violation.place, "the topic no longer exists");
                    return Err(Violation { changes: self.completed, ..loss });
                }
                Err(violation) => return Err(violation),
            }
        }
        self.is_in_doubt = false;
        Ok(())
    }

    async fn check_backup(&self, address: &str) -> Result<(), Violation> {
        let mut broker = connect(address).await?;
        match self.worker.check_backup(&mut broker).await {
            Ok(()) => Ok(()),
            Err(error) => wait_or_fail(error, self.kind.name(), Instant::now()).await,
        }
    }

    async fn work(&mut self, address: &str, control: &WorkloadControl) -> Result<(), Violation> {
        self.has_progressed = false;
        let Ok(mut broker) = Client::connect(address).await else {
            control.record_lost_connection();
            return Ok(());
        };
        while control.settings().keep_running {
            if !control.settings().keeps_mark {
                self.worker.mark();
            }
            let outcome = if self.is_in_doubt {
                self.worker.check(&mut broker).await
            } else {
                self.worker.step(&mut broker).await
            };
            match outcome {
                Ok(()) if self.is_in_doubt => self.is_in_doubt = false,
                Ok(()) => self.count_operation(control),
                Err(WorkerError::Disconnected) => {
                    control.record_lost_connection();
                    return Ok(());
                }
                Err(WorkerError::Violation(violation)) => return Err(violation),
                Err(WorkerError::Retriable(code)) => {
                    self.rejected += 1;
                    self.rejected_at = Some(Instant::now());
                    self.is_in_doubt = true;
                    match control.settings().on_retriable {
                        RetryPolicy::Fail => return Err(rejection_violation(self.kind.name(), code)),
                        RetryPolicy::Stop => return Ok(()),
                        RetryPolicy::Retry => sleep(RETRY_BACKOFF).await,
                    }
                }
            }
        }
        Ok(())
    }

    fn count_operation(&mut self, control: &WorkloadControl) {
        self.completed += 1;
        let is_first = !self.has_progressed;
        self.has_progressed = true;
        control.progress.send_modify(|progress| {
            progress.completed += 1;
            if is_first && let Some(count) = &mut progress.clients_waiting {
                *count -= 1;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torture::clients::Worker;

    struct RejectedWorker {
        has_stepped: bool,
    }

    impl Worker for RejectedWorker {
        async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
            assert!(
                !std::mem::replace(&mut self.has_stepped, true),
                "the client must not start a step while the previous one is in doubt"
            );
            Worker::check(self, broker).await
        }

        async fn check(&mut self, _: &mut Client) -> Result<(), WorkerError> {
            Err(WorkerError::Retriable(ErrorCode::KafkaStorageError))
        }

        fn mark(&mut self) {}

        async fn check_backup(&self, _: &mut Client) -> Result<(), WorkerError> {
            unreachable!("the test takes no backup")
        }

        async fn roll_back(&mut self, _: &mut Client) -> Result<(), WorkerError> {
            unreachable!("the test loses no writes")
        }
    }

    #[tokio::test]
    async fn in_doubt_state_carries_over_to_the_next_run() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut client = Workload::of_all(&mut WorkloadRng::new(1)).clients.remove(0);
        client.worker = Box::new(RejectedWorker { has_stepped: false });
        for _ in 0..2 {
            client.work(&address, &WorkloadControl::new()).await.unwrap_err();
        }
        assert_eq!(client.rejected, 2);
    }
}
