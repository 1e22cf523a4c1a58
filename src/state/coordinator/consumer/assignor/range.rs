//! The `range` assignor gives each member a contiguous range of every topic's partitions. Members with the same
//! subscription get the same partition numbers of each topic, so they can join co-partitioned topics.

use streamkeeper_base::types::{MemberId, TopicId};

use super::{Assignment, GroupSpec, MemberSpec, subscribers};
use crate::coordinator::consumer::Partitions;

/// A member and the partitions that it has been assigned so far.
struct Member<'a> {
    id: &'a MemberId,
    spec: &'a MemberSpec<'a>,
    partitions: Partitions,
}

pub(super) fn assign(group: &GroupSpec<'_>) -> Assignment {
    let mut members: Vec<Member<'_>> =
        group.members.iter().map(|(id, spec)| Member { id, spec, partitions: Partitions::default() }).collect();
    // Static members come first, by instance id, and then the others by member id.
    members.sort_by_key(|member| (member.spec.instance_id.is_none(), member.spec.instance_id, member.id));

    if group.is_homogeneous() {
        let all_members: Vec<usize> = (0..members.len()).collect();
        for (topic, partition_count) in &group.topics {
            assign_topic(&mut members, &all_members, *topic, *partition_count);
        }
    } else {
        let subscribers_by_topic = subscribers(&group.topics, members.iter().map(|member| &member.spec.subscribed));
        for ((topic, partition_count), subscribers) in group.topics.iter().zip(&subscribers_by_topic) {
            assign_topic(&mut members, subscribers, *topic, *partition_count);
        }
    }
    members.into_iter().map(|member| (member.id.clone(), member.partitions)).collect()
}

/// Divides a topic's partitions among `subscribers`, which are indexes into `members`. If the partitions do not divide
/// evenly, the first subscribers get one more.
fn assign_topic(members: &mut [Member<'_>], subscribers: &[usize], topic: TopicId, partition_count: i32) {
    if subscribers.is_empty() {
        return;
    }
    let subscriber_count = i32::try_from(subscribers.len()).expect("a group has fewer than 2^31 members");
    let quota = partition_count / subscriber_count;
    let extras = partition_count % subscriber_count;

    let mut start = 0;
    for (rank, member_index) in (0..).zip(subscribers) {
        let end = start + quota + i32::from(rank < extras);
        if start == end {
            break;
        }
        let member = members.get_mut(*member_index).expect("a subscriber is a member");
        member.partitions.insert_all(&topic, start..end);
        start = end;
    }
}
