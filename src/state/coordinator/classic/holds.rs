//! Applies an operator's holds to a classic group, by editing the leader's assignment.

use streamkeeper_base::types::MetadataImage;
use streamkeeper_base::types::holds::Holds;
use streamkeeper_protocol::consumer::{
    COOPERATIVE_ASSIGNOR, assigned_partitions, is_standard_assignor, subscription, without_partitions,
};

use super::ClassicGroupState::Stable;
use super::live::LiveGroup;
use super::update::GroupUpdate;
use crate::coordinator::consumer::Partitions;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::history::Cause;
use crate::coordinator::offsets::fence::Filter;

impl GroupUpdate<'_> {
    /// The holds that the group's assignment must obey.
    pub(super) fn holds(&self) -> Holds {
        let holds = Holds::of(&self.env.image, self.group_id, self.env.wall());
        if holds.is_empty() || self.group.obeys_holds() { holds } else { Holds::default() }
    }

    /// Starts a rebalance if the holds have changed since the last assignment.
    pub(super) fn follow_holds(&mut self) {
        if self.group.state == Stable && !self.holds().actions().eq(self.group.applied_holds.actions()) {
            self.record_cause(Cause::HoldsChanged);
            self.rebalance();
        }
    }
}

/// Removes the paused partitions from an assignment.
pub(super) fn edited(assignment: &[u8], holds: &Holds) -> Vec<u8> {
    let is_paused = |topic: &str, partition| holds.pauses(topic, partition);
    let edited = if holds.is_empty() { None } else { without_partitions(assignment, &is_paused) };
    edited.unwrap_or_else(|| assignment.to_vec())
}

impl LiveGroup {
    /// Whether the members take their partitions from the assignment alone.
    fn obeys_holds(&self) -> bool {
        self.protocol_type == CONSUMER && self.protocol.as_deref().is_none_or(is_standard_assignor)
    }

    pub(in crate::coordinator) fn has_member(&self, member_id: &str) -> bool {
        self.members().contains_key(member_id)
    }

    /// The partitions that the selected members may be reading, if that is known. An eager member has let go of all
    /// partitions before it got its assignment. A cooperative one does so afterwards, and then joins again.
    pub(in crate::coordinator) fn claims(&self, image: &MetadataImage, filter: Filter<'_>) -> Option<Partitions> {
        if !self.obeys_holds() {
            return None;
        }
        let mut claims = Partitions::default();
        for (member_id, member) in self.members() {
            let metadata = &member.metadata;
            if !filter(member_id, &metadata.client_id, &metadata.client_host) {
                continue;
            }
            let mut lists = Vec::new();
            if !metadata.assignment.is_empty() {
                lists.extend(assigned_partitions(&metadata.assignment)?);
            }
            if self.protocol.as_deref() == Some(COOPERATIVE_ASSIGNOR) {
                lists.extend(subscription(member.subscription(COOPERATIVE_ASSIGNOR))?.owned);
            }
            for (topic, partitions) in lists {
                if let Some(topic) = image.topic(&topic) {
                    claims.insert_all(&topic.id, partitions);
                }
            }
        }
        Some(claims)
    }
}
