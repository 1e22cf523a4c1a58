//! The statistics about members that groups of all types have.

use streamkeeper_base::types::{MemberId, TimestampMs, TopicPartition};

use super::findings::Findings;

/// What each group type contributes to a group's statistics.
#[derive(Default)]
pub(in crate::coordinator) struct Summary<'a> {
    pub(in crate::coordinator) membership: Membership,
    pub(in crate::coordinator) findings: Findings,
    pub(in crate::coordinator) assignees: Vec<Assignee<'a>>,
}

/// The membership statistics that every group type provides.
#[derive(Clone, Copy, Debug, Default)]
pub struct Membership {
    pub member_count: usize,
    /// The wall-clock time of the last assignment, if known.
    pub assigned_at: Option<TimestampMs>,
}

impl Membership {
    /// `assigned_at` is the stored timestamp, where 0 means never.
    pub(in crate::coordinator) fn new(member_count: usize, assigned_at: TimestampMs) -> Self {
        let was_assigned = assigned_at.0 > 0;
        Self { member_count, assigned_at: was_assigned.then_some(assigned_at) }
    }
}

/// A member and the partitions that are assigned to it. Some of the partitions may not exist.
pub(in crate::coordinator) struct Assignee<'a> {
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) client_id: &'a str,
    pub(in crate::coordinator) client_host: &'a str,
    pub(in crate::coordinator) partitions: Vec<TopicPartition>,
}
