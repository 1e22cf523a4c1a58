//! The `revoke` fault: a member gracefully loses partitions and gets them back.
//!
//! The fault edits the member's responses, and the coordinator knows nothing of it. A member learns of a rebalance only at
//! a heartbeat, so its records are hidden until one is due. Holding its fetch instead would stall the clients that send
//! heartbeats on the same connection, or from the same loop.
//!
//! A Fetch request names no member. The fault therefore takes every member that could have sent it.

mod member;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use member::{Client, Member};

use super::membership::Membership;
use super::observer::Partitions;
use crate::faults::context::Context;
use crate::protocol::errors::top_level_error;
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::FetchResponse;
use crate::protocol::{Request, Response};
use crate::runtime::work::{Outcome, Work};
use crate::types::{ErrorCode, GroupId, TopicPartition};

/// The number of members that are followed.
const MEMBERS_MAX: usize = 256;
/// How long a fetch waits for its records to be released, before it returns without them.
const FETCH_HOLD: Duration = Duration::from_millis(200);
/// How long a heartbeat waits for the released records to be fetched. Otherwise the next heartbeat revokes.
const HEARTBEAT_HOLD: Duration = Duration::from_millis(500);
/// The time in which an application takes fetched records from its client.
pub(super) const HANDOVER: Duration = Duration::from_millis(150);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// When a member loses its partitions, relative to the records of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RevokeTime {
    BeforeFetch,
    AfterFetch,
}

type Members = BTreeMap<Membership, Member>;

/// The members of classic and consumer groups. They are followed between tests too, because a consumer can outlive one.
#[derive(Debug, Default)]
pub(super) struct Revocations(watch::Sender<Members>);

impl Revocations {
    pub(super) fn follow(&self, context: &Context, request: &Request, work: Work) -> Work {
        let mut owned = None;
        match request {
            Request::Fetch(_) => return Work::running(follow_fetch(context.clone(), work)),
            Request::LeaveGroup(request) => {
                for member in request.members.iter().map(|member| &member.member_id).chain([&request.member_id]) {
                    self.forget(&Membership::new(&request.group_id, member));
                }
            }
            Request::ConsumerGroupHeartbeat(request) if request.member_epoch < JOIN_EPOCH => {
                self.forget(&Membership::new(&request.group_id, &request.member_id));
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
            Some(membership) => Work::running(follow_member(context.clone(), membership, owned, work)),
            None => work,
        }
    }

    /// When the last revocation ended, in one group or in any. If one is in progress, this is in the future.
    pub(super) fn end(&self, group: Option<&str>) -> Option<Instant> {
        let members = self.0.borrow();
        let selected = members.iter().filter(|(membership, _)| group.is_none_or(|group| *membership.group == *group));
        selected.filter_map(|(_, member)| member.revocation_end()).max()
    }

    pub(super) fn has_stalled(&self, group: &str) -> bool {
        self.0.borrow().iter().any(|(membership, member)| *membership.group == *group && member.has_stalled())
    }

    /// Cancels the revocations that no member has noticed, and waits for the others.
    pub(super) async fn settle(&self) {
        self.0.send_modify(|members| members.values_mut().for_each(Member::cancel));
        self.finished().await;
    }

    pub(super) async fn finished(&self) {
        while self.end(None).is_some_and(|end| Instant::now() < end) {
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn forget(&self, membership: &Membership) {
        self.0.send_if_modified(|members| members.remove(membership).is_some());
    }

    /// Changes a member, which is added if there is room.
    fn update<T: Default>(
        &self,
        membership: &Membership,
        context: &Context,
        change: impl FnOnce(&mut Member) -> T,
    ) -> T {
        let mut result = T::default();
        self.0.send_modify(|members| {
            if members.len() == MEMBERS_MAX {
                members.retain(|known, member| known == membership || member.is_connected());
            }
            if members.len() < MEMBERS_MAX || members.contains_key(membership) {
                let member = members.entry(membership.clone()).or_default();
                member.client = client_of(context);
                member.connection = Arc::downgrade(&context.connection);
                result = change(member);
            }
        });
        result
    }

    /// Returns whether the condition was met in time.
    async fn wait_for(&self, patience: Duration, is_met: impl FnMut(&Members) -> bool) -> bool {
        timeout(patience, self.0.subscribe().wait_for(is_met)).await.is_ok()
    }
}

fn client_of(context: &Context) -> Client {
    Client { hash: context.client_hash, port: context.port }
}

/// `owned_count` is the number of partitions that a heartbeat reports.
async fn follow_member(
    context: Context,
    mut membership: Membership,
    owned_count: Option<usize>,
    work: Work,
) -> Outcome {
    let revocations = &context.faults.revocations;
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

async fn follow_fetch(context: Context, work: Work) -> Outcome {
    let faults = &context.faults;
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
fn upper_half(partitions: &BTreeSet<TopicPartition>) -> BTreeSet<i32> {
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

#[cfg(test)]
mod tests;
