//! The assignments that are computed outside the sequencer: their requests and their results.

use streamkeeper_base::types::GroupId;

use super::{Assignors, Coordinator, Plan, Soft, consumer, streams};
use crate::{Decision, Env};

/// A request to compute an assignment on a background thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentTask {
    pub group: GroupId,
    /// The group epoch when the assignment was requested. For a probe, that epoch already has an assignment.
    pub epoch: i32,
    /// The name of the assignor.
    pub assignor: String,
    pub input: TaskInput,
}

/// The input of an assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskInput {
    Consumer(consumer::AssignorInput),
    Streams(streams::AssignorInput),
}

/// The result of an assignor.
#[derive(Clone, Debug)]
pub enum Computed {
    Consumer(consumer::assignor::Assignment),
    Streams(Plan),
}

impl TaskInput {
    /// The estimated peak memory of the computation.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Self::Consumer(input) => input.memory_bytes(),
            Self::Streams(input) => input.memory_bytes(),
        }
    }

    /// Runs the assignor with this name.
    pub fn compute(self, name: &str, assignors: &Assignors) -> Result<Computed, String> {
        match self {
            Self::Consumer(input) => Ok(Computed::Consumer(input.assign(name))),
            Self::Streams(input) => input.plan(|spec| assignors.plan(name, spec)).map(Computed::Streams),
        }
    }
}

/// Handles the outcome of the task with this group and epoch.
pub(super) fn on_computed(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    task: (&GroupId, i32),
    outcome: Result<Computed, String>,
) -> Decision<Coordinator> {
    match outcome {
        Ok(Computed::Consumer(targets)) => consumer::offload::on_computed(coordinator, soft, env, task, Ok(targets)),
        Ok(Computed::Streams(plan)) => streams::offload::on_computed(coordinator, soft, env, task, Ok(plan)),
        Err(text) if consumer::offload::is_in_flight(soft, task) => {
            consumer::offload::on_computed(coordinator, soft, env, task, Err(text))
        }
        Err(text) => streams::offload::on_computed(coordinator, soft, env, task, Err(text)),
    }
}
