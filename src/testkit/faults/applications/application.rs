//! The life of one application: what its supervisor is to do, and what that has reported.

use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::printable::{abbreviated, printable, quoted};
use streamkeeper_node::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::process::Process;

/// The lines of output that are kept.
pub const LINES_MAX: usize = 200;
pub const LINE_BYTES_MAX: usize = 1_000;
/// The time from SIGTERM to SIGKILL.
pub const STOP_GRACE: Duration = Duration::from_secs(30);
/// The time in which a supervisor must have executed an order.
const ORDER_TIMEOUT: Duration = STOP_GRACE.saturating_mul(2);
/// How long a restart waits for the new process to connect, and then for its consumers to read all records.
const CONNECT_WAIT: Duration = Duration::from_secs(30);
const CONSUME_WAIT: Duration = Duration::from_secs(10);
/// The number of failures after which an application is restarted.
const FAILURES_MAX: u32 = 10;
const ESCAPED: &str = "still had connections after its process group had ended; \
    run it in the foreground, without a container, a daemon, setsid or timeout";

/// The state that a supervisor is to bring about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Order {
    /// The number of the current process, from 1.
    pub process: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Stop,
    Kill,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    /// A fault ends the process, and another one follows.
    Restarting,
    /// The test ends the process.
    Stopping,
    Exited(i32),
    /// The process has exited with an error, and the test does not know yet.
    Failed(i32),
    /// A part of the application is beyond the supervisor's reach.
    Escaped,
}

/// How far a process has come with its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    Spawned,
    Connected,
    /// It is a consumer.
    Consuming,
    /// A fetch has found no records.
    Idle,
}

#[derive(Debug)]
pub(crate) struct Application {
    /// In quotes.
    pub(in crate::faults) name: String,
    pub(super) port: u16,
    /// The id of the process that starts the application.
    pub(super) supervisor_pid: Option<u32>,
    restarts_on_failure: bool,
    state: watch::Sender<State>,
}

#[derive(Debug)]
struct State {
    phase: Phase,
    process: Arc<Process>,
    order: Order,
    executed: Order,
    progress: Progress,
    /// The most that an earlier process has reached.
    earlier_progress: Progress,
    restart_end: Instant,
    /// Whether a fault has given the current process a good reason to fail.
    may_fail: bool,
    failure_count: u32,
    output: VecDeque<String>,
}

impl Application {
    pub(super) fn new(name: &str, port: u16, supervisor_pid: Option<u32>, restarts_on_failure: bool) -> Self {
        let state = watch::Sender::new(State {
            phase: Phase::Running,
            process: Arc::default(),
            order: Order { process: 1, ending: None },
            executed: Order::default(),
            progress: Progress::Spawned,
            earlier_progress: Progress::Spawned,
            restart_end: Instant::now(),
            may_fail: false,
            failure_count: 0,
            output: VecDeque::new(),
        });
        Self { name: quoted(name), port, supervisor_pid, restarts_on_failure, state }
    }

    /// Ends the process for the test, and returns its exit code.
    pub(crate) async fn end(&self, ending: Ending, on_order: impl FnOnce()) -> Result<i32, String> {
        let mut changes = self.state.subscribe();
        // A process that is starting may not handle SIGTERM yet.
        while !self.state.send_if_modified(|state| state.try_end(ending)) {
            let _ = timeout_at(self.restart_end(), changes.changed()).await;
        }
        if self.is_stopping() {
            on_order();
        }
        self.wait_for_supervisor(|state| state.phase != Phase::Stopping).await?;
        self.check()?;
        self.state.borrow().exit_code().ok_or_else(|| format!("application {} was started again", self.name))
    }

    /// Starts another process for the test.
    pub(crate) async fn start(&self) -> Result<(), String> {
        self.check()?;
        if !self.state.send_if_modified(|state| state.exit_code().inspect(|_| state.start()).is_some()) {
            return Err(format!("application {} is running; stop or kill it first", self.name));
        }
        self.order_executed().await
    }

    /// Waits until the application has exited for good, and returns its exit code. Returns `None` after `patience`, which
    /// starts again after a restart.
    pub(crate) async fn exit_code(&self, patience: Duration) -> Result<Option<i32>, String> {
        let began = Instant::now();
        let deadline = || began.max(self.restart_end()) + patience;
        let mut changes = self.state.subscribe();
        loop {
            let phase = changes.borrow_and_update().phase;
            match phase {
                Phase::Exited(code) => return Ok(Some(code)),
                Phase::Failed(code) => self.state.send_modify(|state| state.phase = Phase::Exited(code)),
                Phase::Escaped => self.check()?,
                _ if Instant::now() >= deadline() => return Ok(None),
                _ => drop(timeout_at(deadline(), changes.changed()).await),
            }
        }
    }

    /// Waits for an order other than the one that the supervisor has executed.
    pub(crate) async fn next_order(&self, executed: Order) -> Order {
        self.state.send_modify(|state| state.executed = executed);
        let _ = self.wait_for_supervisor(|state| state.order != executed).await;
        self.state.borrow().order
    }

    pub(crate) fn add_output(&self, lines: &[String]) {
        self.state.send_modify(|state| lines.iter().for_each(|line| state.add_line(line)));
    }

    /// Cleans up after the current process, and decides whether another one follows. Calls `on_failure` if a fault has made
    /// the process fail.
    pub(crate) async fn exited(&self, code: i32, handle: &Handle, on_failure: impl FnOnce()) {
        let is_caused_by_fault = {
            let state = self.state.borrow();
            code != 0 && state.phase == Phase::Running && state.may_fail
        };
        if is_caused_by_fault {
            on_failure();
        }
        let process = self.process();
        let is_gone = process.disconnected().await;
        process.release(handle).await;
        self.state.send_modify(|state| {
            state.note(&format!("exited with code {code}"));
            state.restart_end = Instant::now();
            let may_restart = (self.restarts_on_failure || state.may_fail) && state.failure_count < FAILURES_MAX;
            match state.phase {
                _ if !is_gone => state.phase = Phase::Escaped,
                Phase::Restarting => state.start(),
                Phase::Running if code != 0 && may_restart => {
                    state.failure_count += 1;
                    state.start();
                }
                Phase::Running if code != 0 => state.phase = Phase::Failed(code),
                _ => state.phase = Phase::Exited(code),
            }
        });
    }

    /// Cleans up after the last process.
    pub(crate) async fn close(&self, handle: &Handle) {
        self.process().release(handle).await;
    }

    /// Fails if the application has.
    pub(super) fn check(&self) -> Result<(), String> {
        let phase = self.state.borrow().phase;
        match phase {
            Phase::Failed(code) => Err(format!("application {} exited with code {code}", self.name)),
            Phase::Escaped => Err(format!("application {} {ESCAPED}", self.name)),
            _ => Ok(()),
        }
    }

    pub(super) fn output(&self, lines_max: usize) -> String {
        let state = self.state.borrow();
        let omitted = state.output.len().saturating_sub(lines_max);
        let mut text = match state.output.len() {
            0 => format!("Application {} has no output.\n", self.name),
            _ => format!("The last output of application {}:\n", self.name),
        };
        for line in state.output.iter().skip(omitted) {
            let _ = writeln!(text, "  | {}", printable(&line.replace('\t', "    ")));
        }
        text
    }

    /// Forgets a transactional id that a new producer takes over.
    pub(in crate::faults) fn disown(&self, transactional_id: &str) {
        self.process().transactional_ids.lock().remove(transactional_id);
    }

    pub(super) fn process(&self) -> Arc<Process> {
        Arc::clone(&self.state.borrow().process)
    }

    pub(super) fn restart_end(&self) -> Instant {
        self.state.borrow().restart_end
    }

    pub(super) fn has_exited(&self) -> bool {
        self.state.borrow().exit_code().is_some()
    }

    pub(in crate::faults) fn is_stopping(&self) -> bool {
        self.state.borrow().phase == Phase::Stopping
    }

    /// Lets the current process be restarted if it fails.
    pub(in crate::faults) fn excuse_failure(&self) {
        self.state.send_modify(|state| state.may_fail = true);
    }

    /// Whether a failure of the current process is excused.
    pub(in crate::faults) fn may_fail(&self) -> bool {
        self.state.borrow().may_fail
    }

    /// Makes waits block, and lets another process follow the current one. Returns false if that is ending already.
    pub(super) fn begin_restart(&self) -> bool {
        self.state.send_if_modified(|state| {
            let is_running = state.phase == Phase::Running;
            if is_running {
                state.phase = Phase::Restarting;
                state.restart_end = Instant::now() + ORDER_TIMEOUT;
            }
            is_running
        })
    }

    pub(super) fn order(&self, process: &Arc<Process>, ending: Ending) {
        self.state.send_modify(|state| {
            if Arc::ptr_eq(process, &state.process) {
                state.order(ending);
            }
        });
    }

    pub(super) async fn order_executed(&self) -> Result<(), String> {
        self.wait_for_supervisor(|state| state.executed == state.order || state.exit_code().is_some()).await
    }

    pub(super) fn record_progress(&self, progress: Progress) {
        self.state.send_if_modified(|state| {
            let is_new = progress > state.progress;
            if is_new && state.phase == Phase::Running && Instant::now() < state.restart_end {
                let is_consumer = progress.max(state.earlier_progress) >= Progress::Consuming;
                let wait = if is_consumer && progress < Progress::Idle { CONSUME_WAIT } else { Duration::ZERO };
                state.restart_end = Instant::now() + wait;
            }
            state.progress = state.progress.max(progress);
            is_new
        });
    }

    async fn wait_for_supervisor(&self, is_done: impl FnMut(&State) -> bool) -> Result<(), String> {
        let mut changes = self.state.subscribe();
        let result = timeout(ORDER_TIMEOUT, changes.wait_for(is_done)).await;
        result.map(drop).map_err(|_| format!("the supervisor of application {} does not respond", self.name))
    }
}

impl State {
    const fn exit_code(&self) -> Option<i32> {
        if let Phase::Exited(code) | Phase::Failed(code) = self.phase { Some(code) } else { None }
    }

    fn start(&mut self) {
        self.note("started again");
        self.phase = Phase::Running;
        self.process = Arc::default();
        self.order = Order { process: self.order.process + 1, ending: None };
        self.may_fail = false;
        self.earlier_progress = self.earlier_progress.max(std::mem::replace(&mut self.progress, Progress::Spawned));
        if self.earlier_progress > Progress::Spawned {
            self.restart_end = Instant::now() + CONNECT_WAIT;
        }
    }

    /// Returns false while a restart is in progress.
    fn try_end(&mut self, ending: Ending) -> bool {
        if Instant::now() < self.restart_end {
            return false;
        }
        if matches!(self.phase, Phase::Running | Phase::Restarting | Phase::Stopping) {
            self.phase = Phase::Stopping;
            self.order(ending);
        }
        true
    }

    fn order(&mut self, ending: Ending) {
        self.order.ending = self.order.ending.max(Some(ending));
        match ending {
            Ending::Stop => self.note("stopping"),
            Ending::Kill => {
                self.process.cut_off();
                self.note("killing");
            }
        }
    }

    fn note(&mut self, event: &str) {
        self.add_line(&format!("[streamkeeper: {event}]"));
    }

    fn add_line(&mut self, line: &str) {
        if self.output.len() == LINES_MAX {
            self.output.pop_front();
        }
        self.output.push_back(abbreviated(line, LINE_BYTES_MAX).into_owned());
    }
}
