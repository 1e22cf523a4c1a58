//! Follows the fetches and group requests of members. A fetch begins a revocation, and the later responses carry it out.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::types::{ErrorCode, GroupId, TopicPartition};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::errors::top_level_error;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::FetchResponse;
use streamkeeper_protocol::{Request, Response};
use tokio::time::sleep;

use super::member::Member;
use super::{HANDOVER, Members, client_of};
use crate::faults::Faults;
use crate::faults::context::Context;
use crate::faults::membership::Membership;
use crate::faults::observer::Partitions;

/// How long a fetch waits for its records to be released, before it returns without them.
const FETCH_HOLD: Duration = Duration::from_millis(200);
/// How long a heartbeat waits for the released records to be fetched. Otherwise the next heartbeat revokes.
const HEARTBEAT_HOLD: Duration = Duration::from_millis(500);

/// Keeps track of the members, and edits the responses of those that are being revoked.
pub(in crate::faults) fn follow(faults: &Arc<Faults>, context: &Context, request: &Request, work: Work) -> Work {
    let mut owned = None;
    match request {
        Request::Fetch(_) => return Work::running(follow_fetch(Arc::clone(faults), context.clone(), work)),
        Request::LeaveGroup(request) => {
            for member in request.members.iter().map(|member| &member.member_id).chain([&request.member_id]) {
                faults.revocations.forget(&Membership::new(&request.group_id, member));
            }
        }
        Request::ConsumerGroupHeartbeat(request) if request.member_epoch < JOIN_EPOCH => {
            faults.revocations.forget(&Membership::new(&request.group_id, &request.member_id));
            return work;
        }
        Request::ConsumerGroupHeartbeat(request) => {
            let topics = request.topic_partitions.as_ref();
            owned = topics.map(|topics| topics.iter().map(|topic| topic.partitions.len()).sum());
        }
        Request::JoinGroup(_) | Request::SyncGroup(_) | Request::Heartbeat(_) => {}
        _ => return work,
    }
    match Membership::of(request) {
        Some(membership) => Work::running(follow_member(Arc::clone(faults), context.clone(), membership, owned, work)),
        None => work,
    }
}

/// `owned_count` is the number of partitions that a heartbeat reports.
async fn follow_member(
    faults: Arc<Faults>,
    context: Context,
    mut membership: Membership,
    owned_count: Option<usize>,
    work: Work,
) -> Outcome {
    let revocations = &faults.revocations;
    let mut outcome = work.outcome().await;
    let Some(response) = outcome.response_mut() else { return outcome };
    membership.update(response);
    let error = top_level_error(response);
    let fencing = [ErrorCode::UnknownMemberId, ErrorCode::FencedInstanceId, ErrorCode::FencedMemberEpoch];
    if fencing.map(ErrorCode::code).contains(&error) {
        revocations.forget(&membership);
    }
    if error != 0 {
        return outcome;
    }

    let is_heartbeat = matches!(response, Response::Heartbeat(_) | Response::ConsumerGroupHeartbeat(_));
    if is_heartbeat && revocations.update(&membership, &context, Member::release_records) {
        let is_fetched = |members: &Members| members.get(&membership).is_none_or(|member| !member.awaits_fetch());
        if revocations.wait_for(HEARTBEAT_HOLD, is_fetched).await {
            sleep(HANDOVER).await;
        }
    }
    let image = context.handle.image();
    revocations.update(&membership, &context, |member| member.edit(response, owned_count, &image));
    outcome
}

async fn follow_fetch(faults: Arc<Faults>, context: Context, work: Work) -> Outcome {
    let revocations = &faults.revocations;
    let mut outcome = work.outcome().await;
    let Some(Response::Fetch(response)) = outcome.response_mut() else { return outcome };
    let client = client_of(&context);
    let fetched = partitions_with_records(response, &Partitions(context.handle.image()));
    let may_be_sender = |member: &Member| member.may_fetch(client, &fetched);

    // The lock makes the fetches of two members count in turn.
    revocations.0.send_if_modified(|members| {
        let senders = || members.iter().filter(|(_, member)| may_be_sender(member));
        let groups: BTreeSet<GroupId> = senders().map(|(membership, _)| membership.group.clone()).collect();
        if groups.is_empty() || senders().any(|(_, member)| member.is_revoking()) {
            return false;
        }
        let withheld = upper_half(&fetched);
        let Some((time, event)) = faults.chaos.intercept_delivery(&context, &groups, &withheld) else { return false };
        faults.observer.record_revocation(&event, &groups);
        members.values_mut().filter(|member| may_be_sender(member)).for_each(|member| member.revoke(time, &withheld));
        true
    });

    let is_visible =
        |members: &Members| !members.values().any(|member| may_be_sender(member) && member.hides_records());
    if revocations.wait_for(FETCH_HOLD, is_visible).await {
        revocations.0.send_modify(|members| members.values_mut().for_each(|member| member.fetched(client, &fetched)));
    } else {
        for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            data.records = Some(Bytes::new());
        }
    }
    outcome
}

/// The upper half, rounded up, of the partition numbers.
pub(super) fn upper_half(partitions: &BTreeSet<TopicPartition>) -> BTreeSet<i32> {
    let numbers: BTreeSet<i32> = partitions.iter().map(|partition| partition.partition).collect();
    numbers.iter().copied().skip(numbers.len() / 2).collect()
}

fn partitions_with_records(response: &FetchResponse, partitions: &Partitions) -> BTreeSet<TopicPartition> {
    let mut found = BTreeSet::new();
    for topic in &response.responses {
        let filled =
            topic.partitions.iter().filter(|data| data.records.as_ref().is_some_and(|bytes| !bytes.is_empty()));
        found.extend(filled.filter_map(|data| partitions.find(&topic.topic, topic.topic_id, data.partition_index)));
    }
    found
}
