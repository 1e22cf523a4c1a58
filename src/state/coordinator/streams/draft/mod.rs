//! Implements the draft dialect of KIP-1071 on the same groups as the released protocol (see `docs/draft-dialect.md`).
//!
//! Requests are translated into the released protocol and handled by the same code, and the responses are translated
//! back. This module adds what only the draft has: topology ids, choosing the member that initializes the topology, and
//! tracking what was last sent to each member.
//!
//! A draft member gets topology epoch -1 while the group has no topology id, or while the member's topology id differs
//! from the group's. The rest of the coordinator assigns no tasks to a member with that epoch.

pub(in crate::coordinator) mod describe;
pub(in crate::coordinator) mod heartbeat;
pub(in crate::coordinator) mod initialize;
mod translate;

use super::StreamsGroup;

/// Returns the id of the group's topology, or `None` if no draft member has initialized it yet.
fn topology_id(group: Option<&StreamsGroup>) -> Option<&str> {
    let topology = group?.topology.as_ref()?;
    topology.topology_id.as_deref()
}
