//! The steps by which one member loses its partitions and gets them back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::time::Duration;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicId, TopicPartition};
use streamkeeper_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use streamkeeper_protocol::messages::{ConsumerGroupHeartbeatResponse, SyncGroupResponse};
use streamkeeper_protocol::{Response, consumer, message, topic_id, wire_uuid};
use tokio::time::Instant;

/// How long a member may take for one step.
const STEP_WAIT: Duration = Duration::from_secs(15);
/// How long a member that has its partitions back may take to read them to the end.
const REREAD_WAIT: Duration = Duration::from_secs(3);
/// A member with more partitions is not revoked.
const PARTITIONS_MAX: usize = 1_000;
/// The assignors whose members accept any assignment. That of Kafka Streams, for example, repeats it in its user data.
const PLAIN_ASSIGNORS: &[&str] = &["range", "roundrobin", "sticky", "cooperative-sticky", "RoundRobinAssigner"];

/// When a member loses its partitions, relative to the records of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RevokeTime {
    BeforeFetch,
    AfterFetch,
}

/// What all connections of a consumer have in common.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Client {
    pub(super) hash: u64,
    /// Of the listener.
    pub(super) port: u16,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    #[default]
    Done,
    /// The next heartbeat releases the records.
    AwaitingHeartbeat,
    AwaitingFetch,
    /// The next heartbeat revokes.
    Due,
    /// A classic member has been told to rejoin.
    Rejoining,
    /// The member has been sent fewer partitions.
    Revoking,
    /// The next heartbeat returns them.
    Revoked,
    Rereading,
}

#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) client: Client,
    /// The connection of its latest request to the coordinator.
    pub(super) connection: Weak<()>,
    has_plain_assignor: bool,
    /// As the coordinator sees it.
    assigned: BTreeSet<TopicPartition>,
    /// The same partition numbers are withheld in every topic, because an application may join the topics.
    withheld: BTreeSet<i32>,
    is_hiding: bool,
    /// Whether the member has been told to give up partitions, and has not done so.
    is_unanswered: bool,
    step: Step,
    step_end: Option<Instant>,
}

impl Member {
    pub(super) fn is_connected(&self) -> bool {
        self.connection.strong_count() > 0
    }

    pub(super) fn may_fetch(&self, client: Client, partitions: &BTreeSet<TopicPartition>) -> bool {
        self.client == client && self.is_connected() && !self.assigned.is_disjoint(partitions)
    }

    pub(super) fn revocation_end(&self) -> Option<Instant> {
        self.step_end.filter(|_| self.is_connected())
    }

    pub(super) fn is_revoking(&self) -> bool {
        self.step() != Step::Done
    }

    pub(super) fn hides_records(&self) -> bool {
        self.is_hiding && self.is_in_time()
    }

    pub(super) fn awaits_fetch(&self) -> bool {
        self.step() == Step::AwaitingFetch
    }

    pub(super) fn has_stalled(&self) -> bool {
        self.is_unanswered && !self.is_in_time() && self.is_connected()
    }

    pub(super) fn revoke(&mut self, time: RevokeTime, withheld: &BTreeSet<i32>) {
        self.withheld.clone_from(withheld);
        self.is_hiding = true;
        self.enter(match time {
            RevokeTime::BeforeFetch => Step::Due,
            RevokeTime::AfterFetch => Step::AwaitingHeartbeat,
        });
    }

    pub(super) fn cancel(&mut self) {
        if matches!(self.step(), Step::AwaitingHeartbeat | Step::AwaitingFetch | Step::Due | Step::Rereading) {
            self.enter(Step::Done);
        }
    }

    /// Handles a heartbeat. Returns whether the member should have its records before the response.
    pub(super) fn release_records(&mut self) -> bool {
        let is_due = self.step() == Step::AwaitingHeartbeat;
        if is_due {
            self.enter(Step::AwaitingFetch);
        }
        is_due
    }

    /// Handles a Fetch response with records of these partitions.
    pub(super) fn fetched(&mut self, client: Client, partitions: &BTreeSet<TopicPartition>) {
        match self.step() {
            Step::AwaitingFetch if self.may_fetch(client, partitions) => self.enter(Step::Due),
            Step::Rereading if self.client == client && partitions.is_empty() => self.enter(Step::Done),
            _ => {}
        }
    }

    /// Learns from a successful response of the coordinator, and changes it as the current step requires.
    pub(super) fn edit(&mut self, response: &mut Response, owned_count: Option<usize>, image: &MetadataImage) {
        self.is_unanswered &= owned_count.is_none() && !matches!(response, Response::JoinGroup(_));
        match response {
            Response::JoinGroup(response) => {
                self.has_plain_assignor =
                    response.protocol_name.as_deref().is_some_and(|name| PLAIN_ASSIGNORS.contains(&name));
            }
            Response::Heartbeat(response) => {
                if self.step() == Step::Due {
                    self.enter(Step::Rejoining);
                }
                // A cooperative member rejoins by itself after it has lost partitions. An eager one must be told again.
                if matches!(self.step(), Step::Rejoining | Step::Revoking) {
                    response.error_code = ErrorCode::RebalanceInProgress.code();
                }
            }
            Response::SyncGroup(response) => self.edit_sync(response, image),
            Response::ConsumerGroupHeartbeat(response) => self.edit_heartbeat(response, owned_count),
            _ => {}
        }
    }

    fn edit_sync(&mut self, response: &mut SyncGroupResponse, image: &MetadataImage) {
        let topics = consumer::assigned_partitions(&response.assignment).unwrap_or_default();
        self.assign(topics.iter().filter_map(|(name, numbers)| Some((image.topic(name)?.id, numbers))));
        match self.step() {
            Step::Rejoining if self.has_plain_assignor => {
                if let Some(reduced) =
                    consumer::without_partitions(&response.assignment, &|_, number| self.withheld.contains(&number))
                {
                    response.assignment = reduced.into();
                }
                self.enter(Step::Revoking);
            }
            Step::Rejoining | Step::Revoking => self.enter(Step::Rereading),
            _ => {}
        }
    }

    fn edit_heartbeat(&mut self, response: &mut ConsumerGroupHeartbeatResponse, owned_count: Option<usize>) {
        if let Some(assignment) = &response.assignment {
            let earlier = std::mem::take(&mut self.assigned);
            self.assign(assignment.topic_partitions.iter().map(|topic| (topic_id(topic.topic_id), &topic.partitions)));
            if self.assigned != earlier {
                // A real rebalance takes precedence.
                if matches!(self.step(), Step::Revoking | Step::Revoked) {
                    self.enter(Step::Rereading);
                }
                return;
            }
        }
        let kept = || self.assigned.iter().filter(|assigned| !self.withheld.contains(&assigned.partition));
        match self.step() {
            Step::Due => {
                response.assignment = Some(assignment_of(kept()));
                self.enter(Step::Revoking);
            }
            Step::Revoking if self.is_in_time() => {
                response.assignment = response.assignment.take().map(|_| assignment_of(kept()));
                if owned_count == Some(kept().count()) {
                    self.enter(Step::Revoked);
                }
            }
            Step::Revoking | Step::Revoked => {
                response.assignment = Some(assignment_of(self.assigned.iter()));
                self.enter(Step::Rereading);
            }
            _ => {}
        }
    }

    fn assign<'a>(&mut self, topics: impl Iterator<Item = (TopicId, &'a Vec<i32>)>) {
        let partitions = topics.flat_map(|(topic_id, numbers)| {
            numbers.iter().map(move |&partition| TopicPartition { topic_id, partition })
        });
        self.assigned = partitions.take(PARTITIONS_MAX + 1).collect();
        if self.assigned.len() > PARTITIONS_MAX {
            self.assigned.clear();
            self.cancel();
        }
    }

    /// A revocation lapses if its member does not take a step, unless partitions have to be returned.
    fn step(&self) -> Step {
        if self.is_in_time() || matches!(self.step, Step::Revoking | Step::Revoked) { self.step } else { Step::Done }
    }

    fn is_in_time(&self) -> bool {
        self.step_end.is_some_and(|end| Instant::now() < end)
    }

    fn enter(&mut self, step: Step) {
        let wait = match step {
            Step::Done => Duration::ZERO,
            Step::Rereading => REREAD_WAIT,
            _ => STEP_WAIT,
        };
        self.is_hiding &= !matches!(step, Step::AwaitingFetch | Step::Rereading);
        self.is_unanswered |= matches!(step, Step::Rejoining | Step::Revoking);
        self.step = step;
        self.step_end = Some(Instant::now() + wait);
    }
}

fn assignment_of<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> Assignment {
    let mut topics = BTreeMap::<TopicId, Vec<i32>>::new();
    for TopicPartition { topic_id, partition } in partitions {
        topics.entry(*topic_id).or_default().push(*partition);
    }
    let topics = topics
        .into_iter()
        .map(|(id, numbers)| message!(TopicPartitions { topic_id: wire_uuid(id), partitions: numbers }));
    message!(Assignment { topic_partitions: topics.collect() })
}
