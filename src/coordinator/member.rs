//! A group member without Kafka's messages. It is a member of a streams group whose topology reads each topic in a
//! subtopology of its own.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, TimestampMs};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, Topology};
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetFetchRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
};
use streamkeeper_protocol::{StrBytes, message};
use streamkeeper_state::coordinator::Input;

use crate::{Caller, CoordinatorError};

/// A member that takes longer to release a revoked task loses all its tasks.
const RELEASE_TIMEOUT_MS: i32 = 60_000;

/// A unit of work, which at most one member of a group has at a time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Task {
    /// The topic.
    pub topic: String,
    /// The partition of the topic.
    pub partition: i32,
}

/// A change to a member's tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The member has this task now. The offset is the last one that any member has committed for it.
    Assigned(Task, Option<i64>),
    /// Another member waits for this task. Commit its offset, and [release](Member::release) it within a minute.
    Revoked(Task),
    /// The member was removed from the group, so another may already have this task. Its offset cannot be committed.
    Lost(Task),
}

/// An error of a [`Member`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// The coordinator did not respond.
    #[error(transparent)]
    Coordinator(#[from] CoordinatorError),
    /// A topic does not exist.
    #[error("topic {0} does not exist; create it with Coordinator::ensure_topic")]
    UnknownTopic(String),
    /// A member must name at least one topic.
    #[error("a member needs at least one topic")]
    NoTopics,
    /// The group shares other topics, which the error lists.
    #[error(
        "the group has the topics {}; name the same ones, or set group.streams.topology.updates=when-empty and stop \
         the group's members first",
        .0.join(", ")
    )]
    OtherTopics(Vec<String>),
    /// Another member in this process has the same group and client id.
    #[error("{0} is already a member of this group; give each member its own client id")]
    DuplicateMember(String),
    /// Offsets start at 0.
    #[error("offset {0} is negative")]
    NegativeOffset(i64),
    /// The member does not have the task, or has lost it. The next [`Member::poll`] reports a loss.
    #[error("the member does not have partition {} of topic {}", .0.partition, .0.topic)]
    NotOwner(Task),
}

/// A member of a group that shares the partitions of some topics, from [`Caller::join`].
///
/// Call [`Member::poll`] between pieces of work. A member that does not poll within the group's session timeout loses its
/// tasks, and one that is dropped leaves its group.
pub struct Member {
    caller: Caller,
    group: String,
    /// Sorted. The position of a topic is the id of its subtopology.
    topics: Vec<String>,
    epoch: i32,
    next_heartbeat: TimestampMs,
    /// The tasks that the coordinator wants this member to have.
    target: BTreeSet<Task>,
    /// The tasks that the application has, each with whether it has been told to release it.
    owned: BTreeMap<Task, bool>,
    /// Changes that a failed poll could not return.
    changes: Vec<Change>,
}

impl Caller {
    /// Joins a group under this caller's client id. All members of the group must name the same topics.
    ///
    /// A member that joins again under its client id after a restart takes its earlier place without a wait.
    ///
    /// # Errors
    /// Fails if a topic does not exist, the client id is taken, or the group rejects the member.
    pub async fn join(self, group: &str, topics: &[&str]) -> Result<Member, MemberError> {
        if topics.is_empty() {
            return Err(MemberError::NoTopics);
        }
        let image = self.shared.handle.image();
        if let Some(unknown) = topics.iter().find(|topic| image.topic(topic).is_none()) {
            return Err(MemberError::UnknownTopic((*unknown).to_owned()));
        }
        if !self.shared.members.lock().insert((group.to_owned(), self.client_id.clone())) {
            return Err(MemberError::DuplicateMember(self.client_id.to_string()));
        }
        let mut member = Member {
            caller: self,
            group: group.to_owned(),
            topics: BTreeSet::from_iter(topics).into_iter().map(|topic| (*topic).to_owned()).collect(),
            epoch: JOIN_EPOCH,
            next_heartbeat: TimestampMs(i64::MIN),
            target: BTreeSet::new(),
            owned: BTreeMap::new(),
            changes: Vec::new(),
        };
        let Err(error) = member.heartbeat().await else { return Ok(member) };
        // A group gives this error if it rejects every change of its topology, or if other members still run it.
        if matches!(error, CoordinatorError::Rejected { code: ErrorCode::InvalidRequest, .. })
            && let Ok(Some(topics)) = member.topics_of_group().await
            && topics != member.topics
        {
            return Err(MemberError::OtherTopics(topics));
        }
        Err(error.into())
    }
}

impl Member {
    /// Sends a heartbeat if one is due, and returns what has changed. It does not wait for a change.
    ///
    /// A member that was removed reports its tasks as [lost](Change::Lost), and joins again. This method is not cancel safe.
    ///
    /// # Errors
    /// Fails if the coordinator does not respond, or rejects the member. The next call tries again.
    pub async fn poll(&mut self) -> Result<Vec<Change>, MemberError> {
        if self.caller.shared.handle.now() >= self.next_heartbeat {
            self.heartbeat().await?;
        }
        for (task, is_revoked) in self.owned.iter_mut().filter(|(task, _)| !self.target.contains(task)) {
            if !std::mem::replace(is_revoked, true) {
                self.changes.push(Change::Revoked(task.clone()));
            }
        }
        for (task, offset) in self.offsets_of_new_tasks().await? {
            self.owned.insert(task.clone(), false);
            self.changes.push(Change::Assigned(task, offset));
        }
        Ok(std::mem::take(&mut self.changes))
    }

    /// Waits until [`Member::poll`] is due. Use it while there is no work. This method is cancel safe.
    pub async fn idle(&self) {
        self.caller.shared.handle.sleep_until(self.next_heartbeat).await;
    }

    /// Stores the offset at which work on a task continues. It is durable when this returns, and never expires.
    ///
    /// # Errors
    /// [`MemberError::NotOwner`] if the member does not have the task, in which case nothing is stored.
    pub async fn commit(&mut self, task: &Task, offset: i64) -> Result<(), MemberError> {
        if offset < 0 {
            return Err(MemberError::NegativeOffset(offset));
        }
        if !self.owned.contains_key(task) {
            return Err(MemberError::NotOwner(task.clone()));
        }
        let partitions =
            vec![message!(OffsetCommitRequestPartition { partition_index: task.partition, committed_offset: offset })];
        let request = message!(OffsetCommitRequest {
            group_id: self.group.as_str().into(),
            member_id: (*self.caller.client_id).into(),
            generation_id_or_member_epoch: self.epoch,
            retention_time_ms: i64::MAX,
            topics: vec![message!(OffsetCommitRequestTopic {
                name: task.topic.as_str().into(),
                partitions: partitions
            })],
        });
        let response = self.caller.offset_commit(request).await?;
        let code =
            response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code).max().unwrap_or(0);
        if is_removed(code) {
            self.lose_tasks();
            return Err(MemberError::NotOwner(task.clone()));
        }
        Ok(CoordinatorError::check(code, None)?)
    }

    /// Gives up a [revoked](Change::Revoked) task. Another member can get it after the next [`Member::poll`].
    pub fn release(&mut self, task: &Task) {
        if self.owned.remove(task).is_some() {
            self.next_heartbeat = TimestampMs(i64::MIN);
        }
    }

    /// Leaves the group, whose other members get this one's tasks with their next heartbeats.
    ///
    /// # Errors
    /// Fails if the coordinator does not respond.
    pub async fn leave(self) -> Result<(), CoordinatorError> {
        // A member that was already removed has left too, so the response's error does not matter.
        self.caller.streams_group_heartbeat(self.request(LEAVE_EPOCH)).await.map(drop)
    }

    async fn heartbeat(&mut self) -> Result<(), CoordinatorError> {
        let mut request = self.request(self.epoch);
        if self.epoch == JOIN_EPOCH {
            let subtopology = |(index, topic): (usize, &String)| {
                let source_topics = vec![topic.as_str().into()];
                message!(Subtopology { subtopology_id: index.to_string().into(), source_topics: source_topics })
            };
            let subtopologies = self.topics.iter().enumerate().map(subtopology).collect();
            request.topology = Some(message!(Topology { subtopologies: subtopologies }));
            request.process_id = Some(request.member_id.clone());
            request.rebalance_timeout_ms = RELEASE_TIMEOUT_MS;
        }
        let active = self.partitions_by_topic(self.owned.keys()).map(|(index, _, partitions)| {
            message!(TaskIds { subtopology_id: index.to_string().into(), partitions: partitions })
        });
        request.active_tasks = Some(active.collect());
        (request.standby_tasks, request.warmup_tasks) = (Some(Vec::new()), Some(Vec::new()));

        let response = self.caller.streams_group_heartbeat(request).await?;
        if self.epoch != JOIN_EPOCH && is_removed(response.error_code) {
            self.lose_tasks();
            return Ok(());
        }
        CoordinatorError::check(response.error_code, response.error_message)?;
        self.epoch = response.member_epoch;
        self.next_heartbeat = self.caller.shared.handle.now().plus_ms(response.heartbeat_interval_ms.into());
        if let Some(assigned) = response.active_tasks {
            self.target.clear();
            for tasks in assigned {
                let topic = tasks.subtopology_id.parse().ok().and_then(|index: usize| self.topics.get(index));
                let topic = topic.expect("the group has this member's topology");
                self.target.extend(tasks.partitions.iter().map(|&partition| Task { topic: topic.clone(), partition }));
            }
        }
        Ok(())
    }

    /// The source topics of the group's topology, if it has one.
    async fn topics_of_group(&self) -> Result<Option<Vec<String>>, CoordinatorError> {
        let request = message!(StreamsGroupDescribeRequest { group_ids: vec![self.group.as_str().into()] });
        let group = self.caller.streams_group_describe(request).await?.groups.pop();
        let subtopologies = group.and_then(|group| group.topology?.subtopologies);
        Ok(subtopologies.map(|all| {
            let topics = all.iter().flat_map(|it| &it.source_topics).map(ToString::to_string);
            topics.collect::<BTreeSet<_>>().into_iter().collect()
        }))
    }

    fn request(&self, epoch: i32) -> StreamsGroupHeartbeatRequest {
        message!(StreamsGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: (*self.caller.client_id).into(),
            member_epoch: epoch,
            rebalance_timeout_ms: -1,
        })
    }

    fn lose_tasks(&mut self) {
        self.changes.extend(std::mem::take(&mut self.owned).into_keys().map(Change::Lost));
        self.target.clear();
        (self.epoch, self.next_heartbeat) = (JOIN_EPOCH, TimestampMs(i64::MIN));
    }

    /// The tasks that the application does not have yet. One whose offset is in an open transaction is left for later.
    async fn offsets_of_new_tasks(&self) -> Result<Vec<(Task, Option<i64>)>, CoordinatorError> {
        let new = self.target.iter().filter(|task| !self.owned.contains_key(task));
        let topics = self.partitions_by_topic(new).map(|(_, name, partitions)| {
            message!(OffsetFetchRequestTopics { name: name, partition_indexes: partitions })
        });
        let topics: Vec<_> = topics.collect();
        let mut offsets = Vec::new();
        if topics.is_empty() {
            return Ok(offsets);
        }

        let groups =
            vec![message!(OffsetFetchRequestGroup { group_id: self.group.as_str().into(), topics: Some(topics) })];
        let request = message!(OffsetFetchRequest { groups: groups, require_stable: true });
        for group in self.caller.offset_fetch(request).await?.groups {
            CoordinatorError::check(group.error_code, None)?;
            for topic in group.topics {
                for entry in topic.partitions.iter().filter(|entry| entry.error_code == 0) {
                    let task = Task { topic: topic.name.to_string(), partition: entry.partition_index };
                    offsets.push((task, Some(entry.committed_offset).filter(|offset| *offset >= 0)));
                }
            }
        }
        Ok(offsets)
    }

    /// The position, the name and the partitions of each topic that has some of `tasks`.
    fn partitions_by_topic<'a>(
        &'a self,
        tasks: impl Iterator<Item = &'a Task> + Clone,
    ) -> impl Iterator<Item = (usize, StrBytes, Vec<i32>)> {
        self.topics.iter().enumerate().filter_map(move |(index, topic)| {
            let partitions: Vec<_> = tasks.clone().filter(|task| task.topic == *topic).map(|it| it.partition).collect();
            (!partitions.is_empty()).then(|| (index, topic.as_str().into(), partitions))
        })
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The leave precedes the join of a successor. If the inbox is full, the caller's disconnect has to do.
        if self.epoch != JOIN_EPOCH
            && let Some(slot) = self.caller.shared.handle.try_reserve()
        {
            let leave = |to| Input::StreamsGroupHeartbeat(self.caller.context(to, 1, self.request(LEAVE_EPOCH))).into();
            drop(slot.submit(leave));
        }
        self.caller.shared.members.lock().remove(&(self.group.clone(), self.caller.client_id.clone()));
    }
}

/// Whether an error says that the member is no longer in its group.
fn is_removed(code: i16) -> bool {
    use ErrorCode::{FencedMemberEpoch, GroupIdNotFound, StaleMemberEpoch, UnknownMemberId};
    matches!(ErrorCode::from_code(code), Some(UnknownMemberId | FencedMemberEpoch | StaleMemberEpoch | GroupIdNotFound))
}
