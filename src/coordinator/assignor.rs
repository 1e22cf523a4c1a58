//! Custom task assignors for streams groups. Implement [`TaskAssignor`], and pass it to
//! [`Coordinator::open_with`](crate::Coordinator::open_with).

pub use streamkeeper_state::coordinator::streams::assignor::{
    Assignment, AssignmentSettings, AssignorError, GroupSpec, MemberSpec, SubtopologySpec, TaskAssignor, TaskOffsets,
    built_in,
};
pub use streamkeeper_state::coordinator::streams::tasks::{SubtopologyId, TaskSet, Tasks};
