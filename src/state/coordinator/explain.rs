//! The description of a group of any type. `explain`, the waits, the fixtures and the web UI all read it.
//!
//! Describing a group changes no state. It uses the latest metadata image, so it shows what a heartbeat would find now.

use streamkeeper_base::types::{GroupId, Lsn, ShareProgress, TimestampMs};

use super::classic::explain::ClassicDetails;
use super::members::explain::{Member, Wait};
use super::members::history::History;
use super::share::explain::ShareDetails;
use super::stats::GroupStats;
use super::streams::explain::StreamsDetails;
use super::{Coordinator, GroupKind, Soft, classic, consumer, share, streams};
use crate::Env;

/// A group's state and members, and what it is waiting for.
#[derive(Debug)]
pub struct GroupDescription {
    /// The part that is cheap enough to sample for all groups.
    pub stats: GroupStats,
    /// The group epoch, or the generation of a classic group.
    pub epoch: i32,
    /// The epoch of the target assignment, or the generation of a classic group.
    pub assignment_epoch: i32,
    /// Sorted by member id.
    pub members: Vec<Member>,
    pub waits: Vec<Wait>,
    pub history: History,
    /// A session that was renewed no later than this may have been renewed by a load.
    pub loaded_at: Option<TimestampMs>,
    pub details: Details,
}

/// The facts that only one type of group has.
#[derive(Debug)]
pub enum Details {
    /// A group that only has committed offsets.
    Simple {
        offset_count: usize,
    },
    Classic(ClassicDetails),
    Consumer,
    Share(ShareDetails),
    Streams(Box<StreamsDetails>),
}

impl GroupDescription {
    /// Describes a group that has never had members.
    pub(super) fn new(stats: GroupStats, details: Details, soft: &Soft) -> Self {
        Self {
            stats,
            epoch: 0,
            assignment_epoch: 0,
            members: Vec::new(),
            waits: Vec::new(),
            history: History::default(),
            loaded_at: soft.loaded_at,
            details,
        }
    }

    pub const fn id(&self) -> &GroupId {
        &self.stats.id
    }

    pub const fn is_share_group(&self) -> bool {
        matches!(self.details, Details::Share(_))
    }

    pub fn streams(&self) -> Option<&StreamsDetails> {
        if let Details::Streams(streams) = &self.details { Some(streams) } else { None }
    }

    pub fn has_assigned_partitions(&self) -> bool {
        self.members.iter().any(|member| !member.partitions.is_empty())
    }

    /// Whether the group has members, and all of them have received their assignment. Classic and share groups report
    /// the state `Stable` before that.
    pub fn is_settled(&self) -> bool {
        let is_awaiting_sync = self.waits.iter().any(|wait| matches!(wait, Wait::Sync { .. }));
        let is_starting = matches!(&self.details, Details::Share(share) if !share.is_ready);
        self.stats.label.is_stable() && !self.members.is_empty() && !is_awaiting_sync && !is_starting
    }
}

impl Coordinator {
    /// Describes a group, if it exists. Also returns the LSN that must be durable before the reply is sent. That LSN does
    /// not cover `share_progress`.
    pub fn explain(
        &self,
        soft: &Soft,
        env: &Env,
        id: &GroupId,
        share_progress: &[ShareProgress],
    ) -> (Option<GroupDescription>, Lsn) {
        let description = self.groups.get(id).map(|group| {
            let stats = GroupStats::of(id, group, soft, env, share_progress);
            match &group.kind {
                GroupKind::Simple => {
                    GroupDescription::new(stats, Details::Simple { offset_count: group.offsets.len() }, soft)
                }
                GroupKind::Classic(group) => classic::explain::describe(stats, group, soft, env),
                GroupKind::Consumer(group) => consumer::explain::describe(stats, group, soft, env),
                GroupKind::Share(group) => share::explain::describe(stats, group, soft, env, share_progress),
                GroupKind::Streams(group) => streams::explain::describe(stats, group, soft, env),
            }
        });
        (description, self.lsn_of(id).max(env.image.lsn))
    }
}
