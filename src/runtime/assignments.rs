//! Computes assignments outside the sequencer. Used for custom assignors and for large groups.
//!
//! Each computation runs on its own thread. If an assignor panics, fails, returns an invalid assignment or times out,
//! its group receives an error message instead of an assignment. A thread that hangs cannot be killed, so the number of
//! threads is limited: one per group and `THREADS_MAX` per assignor. All computations together, including those that
//! hang, may take the memory of one operation.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use streamkeeper_base::types::GroupId;
use streamkeeper_state::coordinator::{self, AssignmentTask, Assignors, Computed, TaskInput};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::{Extension, Handle, Input};

/// Maximum number of assignments waiting for a thread.
pub const QUEUED_MAX: usize = 64;
/// Maximum number of threads per assignor.
const THREADS_MAX: usize = 16;
/// The default size of a thread's stack, all of which counts toward `ulimit -d`.
const STACK_BYTES: usize = 2 << 20;

type Outcome = Result<Computed, String>;

/// Runs until `stop` is cancelled or the runtime has stopped.
pub async fn run<X: Extension>(
    handle: Handle<X>,
    assignors: Assignors,
    mut tasks: mpsc::Receiver<AssignmentTask>,
    stop: CancellationToken,
) {
    let timeout_ms = u64::try_from(handle.config().group_streams_assignor_timeout_ms).unwrap_or(0);
    let mut runner = AssignorRunner {
        assignors,
        timeout: Duration::from_millis(timeout_ms),
        bytes_max: handle.memory().operation_bytes_max(),
        running: BTreeMap::new(),
    };
    let mut outcomes = FuturesUnordered::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            Some(task) = tasks.recv() => outcomes.push(runner.start(task)),
            Some(input) = outcomes.next() => {
                let Ok(slot) = handle.reserve().await else { return };
                slot.submit_detached(Input::Coordinator(input));
            }
        }
    }
}

/// Builds the input that fails `task` because the queue is full.
pub(super) fn queue_full(task: AssignmentTask) -> coordinator::Input {
    let outcome = Err("too many groups are waiting for an assignment".to_owned());
    coordinator::Input::AssignmentComputed { group: task.group, epoch: task.epoch, outcome }
}

struct AssignorRunner {
    assignors: Assignors,
    timeout: Duration,
    bytes_max: usize,
    running: BTreeMap<GroupId, Computation>,
}

/// A call of an assignor, which may have outlived its timeout.
struct Computation {
    assignor: String,
    /// The estimated memory.
    bytes: usize,
    /// The thread holds the only strong reference, and drops it when the call returns.
    token: Weak<()>,
}

impl AssignorRunner {
    /// Starts a computation. The future resolves to the input that reports the result, or a timeout.
    fn start(&mut self, task: AssignmentTask) -> impl Future<Output = coordinator::Input> + use<> {
        let (group, epoch, assignor) = (task.group.clone(), task.epoch, task.assignor.clone());
        let timeout = match task.input {
            // Only built-in assignors exist, and the limit on their memory bounds their time.
            TaskInput::Consumer(_) => Duration::MAX,
            TaskInput::Streams(_) => self.timeout,
        };
        let spawn_result = self.start_thread(task);
        async move {
            let outcome = match spawn_result {
                Ok(receiver) => wait_for_outcome(receiver, timeout).await,
                Err(reason) => Err(reason),
            };
            if let Err(reason) = &outcome {
                tracing::warn!(group_id = %group, epoch, assignor, reason, "assignor failed to compute an assignment");
            }
            coordinator::Input::AssignmentComputed { group, epoch, outcome }
        }
    }

    fn start_thread(&mut self, task: AssignmentTask) -> Result<oneshot::Receiver<Outcome>, String> {
        let AssignmentTask { group, assignor, input, .. } = task;
        self.running.retain(|_, computation| computation.token.strong_count() > 0);
        if self.running.contains_key(&group) {
            return Err("its previous call for this group has not returned".to_owned());
        }
        let threads = self.running.values().filter(|computation| computation.assignor == assignor).count();
        if threads >= THREADS_MAX {
            return Err(format!("it is busy with {THREADS_MAX} other groups"));
        }
        let bytes = STACK_BYTES + input.memory_bytes();
        if bytes > self.bytes_max {
            return Err("the group is too large for the broker's memory limit".to_owned());
        }
        let used_bytes: usize = self.running.values().map(|computation| computation.bytes).sum();
        if used_bytes + bytes > self.bytes_max {
            return Err("the assignments of other groups take the available memory".to_owned());
        }

        let assignors = self.assignors.clone();
        let (sender, receiver) = oneshot::channel();
        let token = Arc::new(());
        self.running.insert(group, Computation { assignor: assignor.clone(), bytes, token: Arc::downgrade(&token) });

        let work = move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| input.compute(&assignor, &assignors)));
            merge_freed_memory();
            drop(token);
            let outcome = outcome.unwrap_or_else(|panic| Err(format!("it panicked: {}", panic_message(&*panic))));
            // After a timeout the receiver has been dropped.
            let _ = sender.send(outcome);
        };

        match std::thread::Builder::new().name("assignor".to_owned()).spawn(work) {
            Ok(_) => Ok(receiver),
            Err(error) => Err(format!("its thread could not be spawned: {error}")),
        }
    }
}

/// glibc merges the small blocks that a thread has freed only on the next large allocation or deallocation in its arena.
/// After a large assignment that takes about 10 ms, which the sequencer would spend when it frees the result.
fn merge_freed_memory() {
    const LARGE_ALLOCATION_BYTES: usize = 4096;
    std::hint::black_box(Vec::<u8>::with_capacity(LARGE_ALLOCATION_BYTES));
}

async fn wait_for_outcome(receiver: oneshot::Receiver<Outcome>, timeout: Duration) -> Outcome {
    match tokio::time::timeout(timeout, receiver).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err("it exited without a result".to_owned()),
        Err(_) => Err(format!("it took longer than {} ms", timeout.as_millis())),
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    if let Some(text) = panic.downcast_ref::<&str>() {
        return text;
    }
    panic.downcast_ref::<String>().map_or("no message", String::as_str)
}
