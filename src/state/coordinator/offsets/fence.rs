//! Lets an operator set the offsets of a running group's paused partitions, and keeps late commits from undoing that.
//! Kafka has no counterpart.
//!
//! A late commit has a valid epoch: kafka-go commits its last record in the next generation, and an application's own map
//! of offsets keeps revoked partitions. Such a commit succeeds but is not stored, so it counts as ordered before the reset.
//! Any error would make some clients rebalance repeatedly or stop.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, MetadataImage, TopicId, TopicImage};

use crate::Env;
use crate::coordinator::classic::LiveGroups;
use crate::coordinator::consumer::{ConsumerGroup, Partitions};
use crate::coordinator::members::{BaseGroup, EpochGroup};
use crate::coordinator::{Coordinator, Group, GroupKind, Soft};

/// The partitions of one group whose offsets an operator has set.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct Fence {
    partitions: BTreeMap<(TopicId, i32), Reset>,
    /// The members at the time of a reset.
    earlier_members: BTreeSet<MemberId>,
    /// The number of offsets that were not stored.
    pub(in crate::coordinator) ignored_count: u64,
}

/// The fence of one partition. Only its owner may commit.
#[derive(Debug)]
struct Reset {
    /// The operator's offset. A lower one is from before the reset, unless the owner seeks by itself.
    floor: i64,
    /// Whether an owner has fetched the offset.
    is_read: bool,
    /// The last commit of an owner that was not stored.
    tried: Option<(String, i64)>,
}

impl Reset {
    fn admits(&mut self, owner: &str, offset: i64) -> bool {
        if self.is_read && offset >= self.floor {
            return true;
        }
        // A stale offset does not move.
        let tried = self.tried.replace((owner.to_owned(), offset));
        let seeks = tried.is_some_and(|(member_id, tried)| member_id == owner && tried != offset);
        if seeks {
            (self.is_read, self.floor) = (true, i64::MIN);
        }
        seeks
    }
}

/// A group whose members can be looked up.
#[derive(Clone, Copy)]
pub(in crate::coordinator) struct Members<'a> {
    pub(in crate::coordinator) id: &'a GroupId,
    pub(in crate::coordinator) group: &'a Group,
    pub(in crate::coordinator) image: &'a MetadataImage,
}

/// Selects members by their id, client id and host.
pub(in crate::coordinator) type Filter<'a> = &'a mut dyn FnMut(&MemberId, &str, &str) -> bool;

impl Coordinator {
    pub(in crate::coordinator) fn members_of<'a>(&'a self, group_id: &str, env: &'a Env) -> Option<Members<'a>> {
        let (id, group) = self.groups.get_key_value(group_id)?;
        Some(Members { id, group, image: &env.image })
    }
}

impl Members<'_> {
    /// The partitions that the selected members may be reading. `None` if holds do not apply to the group.
    pub(in crate::coordinator) fn claims(self, classic: &LiveGroups, filter: Filter<'_>) -> Option<Partitions> {
        match &self.group.kind {
            GroupKind::Simple => Some(Partitions::default()),
            GroupKind::Share(_) => None,
            GroupKind::Classic(_) => {
                classic.get(self.id).map_or_else(|| Some(Partitions::default()), |live| live.claims(self.image, filter))
            }
            GroupKind::Consumer(group) => Some(ConsumerGroup::claimed_partitions(&selected(group, filter))),
            GroupKind::Streams(group) => {
                let claims = group.claimed_partitions(self.image, selected(group, filter));
                Some(claims.into_iter().map(|it| (it.topic_id, it.partition)).collect())
            }
        }
    }

    fn contains(self, classic: &LiveGroups, member_id: &str) -> bool {
        match &self.group.kind {
            GroupKind::Simple | GroupKind::Share(_) => false,
            GroupKind::Classic(_) => classic.get(self.id).is_some_and(|live| live.has_member(member_id)),
            GroupKind::Consumer(group) => group.has_member(member_id),
            GroupKind::Streams(group) => group.has_member(member_id),
        }
    }

    /// Checks that an operator may set these offsets. Returns `None` unless all of them are paused.
    pub(super) fn check_reset(
        self,
        soft: &Soft,
        env: &Env,
        partitions: &[(&TopicImage, i32)],
    ) -> Option<Result<(), ErrorCode>> {
        let holds = Holds::on_assignment(self.image, self.id, env.wall());
        if holds.is_empty() || !partitions.iter().all(|(topic, partition)| holds.pauses(&topic.name, *partition)) {
            return None;
        }
        let claims = self.claims(&soft.classic, &mut |_, _, _| true)?;
        let is_in_use = |&(topic, partition): &(&TopicImage, i32)| {
            claims.contains(&topic.id, partition) || self.group.pending.contains(topic, partition)
        };
        // Admin clients retry after this error.
        Some(if partitions.iter().any(is_in_use) { Err(ErrorCode::RebalanceInProgress) } else { Ok(()) })
    }

    /// Fences the partitions of these offsets. One that a member has counts as read.
    pub(super) fn raise_fence(self, soft: &mut Soft, offsets: impl Iterator<Item = (TopicId, i32, i64)>) {
        let fence = soft.fences.entry(self.id.clone()).or_default();
        let claims = self.claims(&soft.classic, &mut |member_id, _, _| {
            fence.earlier_members.insert(member_id.clone());
            true
        });
        for (topic, partition, floor) in offsets {
            let is_read = claims.as_ref().is_none_or(|claims| claims.contains(&topic, partition));
            fence.partitions.insert((topic, partition), Reset { floor, is_read, tried: None });
        }
    }

    /// After a load, fences the partitions that still have an operator's offset.
    pub(in crate::coordinator) fn restore_fence(self, soft: &mut Soft) {
        if self.group.kind.is_empty() {
            return;
        }
        let topics =
            self.group.offsets.iter().filter_map(|(key, offsets)| Some((self.image.topic(&key.name)?.id, offsets)));
        let resets = topics.flat_map(|(topic, offsets)| {
            offsets.filter(|it| it.is_reset()).map(move |it| (topic, it.partition, it.offset))
        });
        let mut resets = resets.peekable();
        if resets.peek().is_some() {
            self.raise_fence(soft, resets);
        }
    }

    /// Notes that a client has fetched these offsets. A classic `OffsetFetch` names no member.
    pub(super) fn on_fetch(self, soft: &mut Soft, client: (&str, &str), fetched: &Partitions) {
        let Some(fence) = soft.fences.get_mut(self.id) else { return };
        let claims = self.claims(&soft.classic, &mut |_, client_id, host| (client_id, host) == client);
        for (topic, partition) in claims.iter().flat_map(Partitions::iter) {
            if let Some(reset) = fence.partitions.get_mut(&(*topic, partition)) {
                reset.is_read |= fetched.contains(topic, partition);
            }
        }
    }

    /// Returns the offsets of a commit that must not be stored. `member_id` is empty for a transaction that names no
    /// member, which counts as the owner of whatever a member has.
    pub(super) fn fenced(
        self,
        soft: &mut Soft,
        member_id: &str,
        offsets: impl Iterator<Item = (TopicId, i32, i64)>,
    ) -> Partitions {
        let mut fenced = Partitions::default();
        let Some(fence) = soft.fences.get_mut(self.id) else { return fenced };
        while fence.earlier_members.first().is_some_and(|earlier| !self.contains(&soft.classic, earlier)) {
            fence.earlier_members.pop_first();
        }
        if fence.earlier_members.is_empty() {
            fence.partitions.retain(|_, reset| !reset.is_read);
        }
        let claims = self.claims(&soft.classic, &mut |id, _, _| member_id.is_empty() || **id == *member_id);
        let Some(claims) = claims.filter(|_| !fence.partitions.is_empty()) else {
            soft.fences.remove(self.id);
            return fenced;
        };

        for (topic, partition, offset) in offsets {
            let Some(reset) = fence.partitions.get_mut(&(topic, partition)) else { continue };
            if !(claims.contains(&topic, partition) && reset.admits(member_id, offset)) {
                fenced.insert(&topic, partition);
                fence.ignored_count += 1;
            }
        }
        fenced
    }
}

fn selected<'a, G: EpochGroup>(group: &'a BaseGroup<G>, filter: Filter<'_>) -> Vec<&'a G::Current> {
    let members = group.members.iter().filter(|(member_id, metadata)| {
        let member = G::info(metadata);
        filter(member_id, member.client_id, member.client_host)
    });
    members.filter_map(|(member_id, _)| group.current.get(member_id)).collect()
}
