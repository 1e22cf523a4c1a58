//! Bounds the memory of the groups' *notes*: the soft state that only explains past decisions. These are the history,
//! and for a streams group the attempts to change its topology. A group whose notes are evicted is explained as after a
//! restart.

use streamkeeper_base::types::GroupId;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use super::members::history::History;
use super::{Input, Soft, TimerKey, streams};
use crate::Env;

impl Input {
    /// Whether this input can add to its group's notes without writing a record.
    pub(super) fn adds_notes_without_records(&self) -> bool {
        match self {
            Self::ConsumerGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
            Self::ShareGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
            Self::StreamsGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
            Self::DraftStreamsGroupHeartbeat(context) => context.request.member_epoch == JOIN_EPOCH,
            Self::StreamsGroupJoin(_)
            | Self::JoinGroup(_)
            | Self::LeaveGroup(_)
            | Self::Expired(TimerKey::Session(..) | TimerKey::ClassicJoin(_) | TimerKey::ClassicSync(_)) => true,
            _ => false,
        }
    }
}

impl Soft {
    /// Measures a group's notes after they may have changed, and evicts notes if all of them exceed the limit.
    pub(super) fn account_notes(&mut self, env: &Env, group_id: &GroupId) {
        let history_bytes: usize = self.histories(group_id).map(History::bytes).sum();
        let bytes = history_bytes + self.streams.get(group_id).map_or(0, streams::SoftGroup::topology_note_bytes);
        if bytes == 0 {
            self.notes.remove(group_id);
            return;
        }

        self.notes.set(group_id.clone(), group_id.len() + bytes);
        while let Some(evicted) = self.notes.pop_excess(env.limits.soft_bytes) {
            self.histories_mut(&evicted).for_each(|history| *history = History::default());
            self.classic.drop_idle_history(&evicted);
            if let Some(group) = self.streams.get_mut(&evicted) {
                group.drop_topology_notes();
            }
        }
    }

    pub(super) fn histories(&self, group_id: &str) -> impl Iterator<Item = &History> {
        let histories = [
            self.classic.history(group_id),
            self.consumers.get(group_id).map(|group| &group.history),
            self.shares.get(group_id).map(|group| &group.history),
            self.streams.get(group_id).map(|group| &group.history),
        ];
        histories.into_iter().flatten()
    }

    /// The group's history, wherever its type keeps it.
    pub(super) fn histories_mut(&mut self, group_id: &str) -> impl Iterator<Item = &mut History> {
        let histories = [
            self.classic.history_mut(group_id),
            self.consumers.get_mut(group_id).map(|group| &mut group.history),
            self.shares.get_mut(group_id).map(|group| &mut group.history),
            self.streams.get_mut(group_id).map(|group| &mut group.history),
        ];
        histories.into_iter().flatten()
    }
}
