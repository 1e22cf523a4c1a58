//! Looks up the member that sent a heartbeat, and fences it if its member epoch or instance id is invalid. Kafka's
//! counterparts are `getOrMaybeSubscribeStaticConsumerGroupMember`, `getOrMaybeCreateStaticMember` and related methods.

use std::borrow::Cow;

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};

use super::epochs::{self, AcceptedEpoch, MemberEpochs};
use super::presence::Presence;
use super::{BaseGroup, EpochGroup, StaticMembership, static_members};
use crate::Env;
use crate::coordinator::GroupError;

/// The ids and the member epoch in a heartbeat.
#[derive(Clone, Copy)]
pub(in crate::coordinator) struct Sender<'a> {
    pub(in crate::coordinator) group_id: &'a GroupId,
    pub(in crate::coordinator) member_id: &'a str,
    pub(in crate::coordinator) instance_id: Option<&'a str>,
    pub(in crate::coordinator) epoch: i32,
}

/// The member that sent a heartbeat, as it was before the heartbeat. A successor inherits the metadata and the
/// assignments of the member that it replaces.
pub(in crate::coordinator) struct ResolvedMember<'a, G: EpochGroup> {
    pub(in crate::coordinator) member_id: MemberId,
    pub(in crate::coordinator) metadata: Cow<'a, G::Member>,
    pub(in crate::coordinator) current: Cow<'a, G::Current>,
    /// The target assignment, if one has been computed.
    pub(in crate::coordinator) target: Option<&'a G::Assignment>,
    /// The member that this member replaces, which may have the same id.
    pub(in crate::coordinator) replaces: Option<&'a MemberId>,
    /// Set if an existing member replaces a different one. It abandons this metadata and its own assignment.
    pub(in crate::coordinator) abandoned: Option<&'a G::Member>,
    /// Whether the member makes the group larger.
    pub(in crate::coordinator) is_new: bool,
    /// Whether the request has the previous member epoch, which means that the last response was lost.
    pub(in crate::coordinator) lost_response: bool,
}

/// Rejects an unknown member if the group is full. Existing members and the successors of static members are accepted.
pub(in crate::coordinator) fn check_size<G: EpochGroup>(
    group: &BaseGroup<G>,
    size_max: i32,
    member_id: &str,
    instance_id: Option<&str>,
) -> Result<(), GroupError> {
    let is_full = usize::try_from(size_max).is_ok_and(|max| group.members.len() >= max);
    let is_known_instance = instance_id.is_some_and(|instance_id| group.instances.contains_key(instance_id));
    if is_full && !group.has_member(member_id) && !is_known_instance {
        let text = format!("The {} group has reached its maximum capacity of {size_max} members.", G::TYPE.name());
        return Err(GroupError::new(ErrorCode::GroupMaxSizeReached, text));
    }
    Ok(())
}

/// Like [`by_member_id`], but checks the instance id first. A joining static member replaces the owner of its instance
/// id if that member has left temporarily or is disconnected.
pub(in crate::coordinator) fn resolve<'a, G: StaticMembership>(
    group: &'a BaseGroup<G>,
    presence: &Presence,
    env: &Env,
    sender: Sender<'_>,
    owns_only_assigned: &dyn Fn(&G::Current) -> bool,
) -> Result<ResolvedMember<'a, G>, GroupError> {
    let Sender { group_id, member_id, .. } = sender;
    if let Some(instance_id) = sender.instance_id {
        let is_gone = |owner: &MemberId| {
            group.epoch_of(owner) == LEAVE_STATIC_EPOCH || presence.is_replaceable(env, group_id, owner)
        };
        if sender.epoch != JOIN_EPOCH {
            static_members::check_not_fenced(&group.instances, instance_id, member_id)?;
        } else if let Some(owner) =
            static_members::member_to_replace(&group.instances, instance_id, member_id, is_gone)?
        {
            return Ok(successor(group, owner, member_id));
        }
    }
    by_member_id(group, presence, sender, owns_only_assigned)
}

/// Looks up the member of a join or a regular heartbeat and validates its epoch, or creates the member.
/// `owns_only_assigned` returns whether the request shows that the member owns nothing outside its current assignment.
pub(in crate::coordinator) fn by_member_id<'a, G: EpochGroup>(
    group: &'a BaseGroup<G>,
    presence: &Presence,
    sender: Sender<'_>,
    owns_only_assigned: &dyn Fn(&G::Current) -> bool,
) -> Result<ResolvedMember<'a, G>, GroupError> {
    let Some((member_id, metadata)) = group.members.get_key_value(sender.member_id) else {
        if sender.epoch != JOIN_EPOCH {
            return Err(presence.unknown_member(sender.group_id, sender.member_id));
        }
        return Ok(ResolvedMember {
            member_id: sender.member_id.into(),
            metadata: Cow::default(),
            current: Cow::default(),
            target: None,
            replaces: None,
            abandoned: None,
            is_new: true,
            lost_response: false,
        });
    };

    let current = group.current_of(member_id);
    let stored = G::member_epochs(&current);
    let accepted = epochs::accept_or_fence(G::TYPE.name(), sender.epoch, stored, || owns_only_assigned(&current))?;
    Ok(ResolvedMember {
        member_id: member_id.clone(),
        metadata: Cow::Borrowed(metadata),
        current,
        target: group.target_of(member_id),
        replaces: None,
        abandoned: None,
        is_new: false,
        lost_response: accepted == AcceptedEpoch::LostResponse,
    })
}

/// Resolves a joining member that replaces `replaced_id`.
pub(in crate::coordinator) fn successor<'a, G: StaticMembership>(
    group: &'a BaseGroup<G>,
    replaced_id: &'a MemberId,
    member_id: &str,
) -> ResolvedMember<'a, G> {
    let metadata = group.members.get(replaced_id).expect("only a member is replaced");
    let epochs = MemberEpochs { current: JOIN_EPOCH, previous: JOIN_EPOCH };
    ResolvedMember {
        member_id: member_id.into(),
        metadata: Cow::Borrowed(metadata),
        current: Cow::Owned(G::kept_assignment(&group.current_of(replaced_id), epochs)),
        target: group.target_of(replaced_id),
        replaces: Some(replaced_id),
        abandoned: group.members.get(member_id).filter(|_| **replaced_id != *member_id),
        is_new: false,
        lost_response: false,
    }
}
