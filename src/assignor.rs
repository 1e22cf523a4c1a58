//! Custom task assignors for streams groups. Implement `TaskAssignor`, register it with the server, and select it per
//! group.
//!
//! The broker setting `group.streams.assignors` lists the assignors that groups may use. The first is the default, and
//! a group selects another with the group config `streams.assignor.name`.
//!
//! The built-in assignors spread the replicas of a task by `streams.rack.aware.assignment.tags`. A custom assignor finds
//! that setting in [`AssignmentSettings`] and each member's tags in [`MemberSpec`], or it can call [`built_in`].
//!
//! An assignor is called when the group changes, and when one of its replicas catches up or falls behind. If it then
//! returns the same assignment, nothing happens.
//!
//! A custom assignor runs on its own thread. Until it returns, members keep their current tasks and see the status
//! `ASSIGNMENT_DELAYED`. An assignor fails if it panics, exceeds `group.streams.assignor.timeout.ms` or returns an
//! invalid assignment. The broker then logs the reason, reports it in the status, and calls the assignor again later.
//! An assignor that never returns keeps its thread, any CPU it uses, and its part of the memory that all assignors
//! share, until the server stops.
//!
//! ```
//! use streamkeeper::assignor::{Assignment, AssignorError, GroupSpec, TaskAssignor};
//! use streamkeeper::{Config, Server};
//!
//! /// Assigns every task to the first member and leaves the others idle.
//! struct OneForAll;
//!
//! impl TaskAssignor for OneForAll {
//!     fn name(&self) -> &str {
//!         "one_for_all"
//!     }
//!
//!     fn assign(&self, group: &GroupSpec) -> Result<Assignment, AssignorError> {
//!         let first = group.members.keys().next().ok_or_else(|| AssignorError::new("no members"))?;
//!         let mut assignment = Assignment::new();
//!         let tasks = assignment.entry(first.clone()).or_default();
//!         for (subtopology, spec) in &group.subtopologies {
//!             tasks.active.insert_all(subtopology, 0..spec.task_count);
//!         }
//!         Ok(assignment)
//!     }
//! }
//!
//! # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
//! let mut config = Config::default();
//! config.set("group.streams.assignors", "sticky,one_for_all").unwrap().unwrap();
//! let server = Server::builder().ephemeral().config(config).assignor(OneForAll).start().await.unwrap();
//! # server.stop().await.unwrap();
//! # });
//! ```

pub use streamkeeper_coordinator::assignor::*;

/// The consumer group assignors (KIP-848) as pure functions. Public only for this project's benchmarks.
#[doc(hidden)]
pub mod consumer {
    pub use streamkeeper_state::coordinator::consumer::assignor::{
        Assignment, GroupSpec, MemberSpec, RANGE, UNIFORM, assign,
    };
}
