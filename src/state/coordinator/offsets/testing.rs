//! Fixture for the offset tests: a coordinator with a metadata image, a clock and a store. Every request and response
//! is encoded and decoded in the requested version, so using a field that the version lacks fails the test.

use std::fmt::Write as _;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, Lsn, TopicId, TopicName};
use streamkeeper_protocol::apis::{Header, Numbering};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest,
    OffsetFetchResponse,
};
use streamkeeper_protocol::{Request, Response, message, topic_id, wire_uuid};

use crate::coordinator::harness::{Harness, InputResult};
use crate::coordinator::{Coordinator, Effect, Input, OffsetCommitValue, Record};
use crate::{RequestContext, StateMachine};

pub(super) const MINUTE: i64 = 60_000;
pub(super) const DAY: i64 = 24 * 60 * MINUTE;

/// The partitions to fetch, or `None` for all.
pub(super) type RequestedPartitions<'a> = Option<&'a [(&'a str, i32)]>;

pub(super) struct Fixture {
    pub(super) harness: Harness,
    /// The result of the last input.
    pub(super) last_result: InputResult,
}

impl Fixture {
    /// Creates a coordinator with these topics and no groups.
    pub(super) fn new(topics: &[(&str, i32)]) -> Self {
        let mut harness = Harness::new(Config::default());
        harness.soft = harness.coordinator.on_loaded(&mut harness.env);
        for (name, partition_count) in topics {
            harness.create_topic(name, *partition_count);
        }
        Self { harness, last_result: InputResult { records: Vec::new(), replies: Vec::new(), required_lsn: Lsn(0) } }
    }

    pub(super) fn coordinator(&self) -> &Coordinator {
        &self.harness.coordinator
    }

    /// Deletes a topic and re-creates it with a new id.
    pub(super) fn recreate_topic(&mut self, name: &str, partition_count: i32) {
        self.harness.delete_topic(name);
        self.harness.create_topic(name, partition_count);
    }

    /// Removes a topic from the metadata image without notifying the coordinator.
    pub(super) fn drop_topic(&mut self, name: &str) -> TopicId {
        let id = self.id_of(name);
        self.harness.delete_topic(name);
        id
    }

    pub(super) fn id_of(&self, topic: &str) -> TopicId {
        self.harness.env.image.topic(topic).map_or(TopicId::ZERO, |topic| topic.id)
    }

    pub(super) fn set_config(&mut self, key: &str, value: &str) {
        Arc::make_mut(&mut self.harness.env.config).set(key, value).unwrap().unwrap();
    }

    /// Inserts an offset directly, for tests that need too many offsets to commit each one.
    pub(super) fn preload(&mut self, group: &str, topic: &str, partition: i32) {
        let value = OffsetCommitValue {
            offset: 1,
            leader_epoch: -1,
            metadata: String::new(),
            commit_timestamp: self.harness.env.wall(),
            expire_timestamp: None,
            topic_id: self.id_of(topic),
            sent: None,
        };
        let group = group.into();
        let topic = topic.into();
        self.harness.coordinator.replay(Lsn(1), &Record::OffsetCommit { group, topic, partition, value: Some(value) });
    }

    /// The number of offsets in the store.
    pub(super) fn stored_count(&self) -> usize {
        self.harness.stored().filter(|record| matches!(record, Record::OffsetCommit { .. })).count()
    }

    /// Returns a committed offset's stored value.
    pub(super) fn stored(&self, group: &str, topic: &str, partition: i32) -> Option<OffsetCommitValue> {
        self.harness.stored().find_map(|record| match record {
            Record::OffsetCommit { group: record_group, topic: record_topic, partition: record_partition, value }
                if (&**record_group, &**record_topic, *record_partition) == (group, topic, partition) =>
            {
                value.clone()
            }
            _ => None,
        })
    }

    /// Advances the clock and fires the timers that are due. Returns the number of records written by each step.
    pub(super) fn advance(&mut self, ms: i64) -> Vec<usize> {
        let mut steps = Vec::new();
        for (_, result) in self.harness.advance_ms(ms) {
            steps.push(result.records.len());
            self.last_result = result;
        }
        steps
    }

    /// Notifies the coordinator of deleted topics and runs the sweep to completion. Returns the number of records
    /// written by each step.
    pub(super) fn sweep_topics(&mut self, topics: Vec<(TopicId, TopicName)>) -> Vec<usize> {
        let mut steps = Vec::new();
        let mut next = Some(Input::TopicsDeleted { topics, after: None });
        while let Some(input) = next.take() {
            steps.push(self.harness.input(input).records.len());
            assert!(steps.len() < 1_000, "the sweep does not end");
            if let Some(Effect::ContinueTopicsDeleted { topics, after }) = self.harness.effects.pop() {
                next = Some(Input::TopicsDeleted { topics, after });
            }
        }
        steps
    }

    /// Sends a request and returns the response after an encode and decode round trip.
    pub(super) fn call<R>(
        &mut self,
        version: i16,
        request: R,
        input: impl FnOnce(RequestContext<R>) -> Input,
    ) -> Response {
        let (response, result) = self.harness.call(version, request, input);
        self.last_result = result;
        let frame = response.encode(version, 1).unwrap();
        Response::decode(response.api(), version, frame.slice(4..)).unwrap().1
    }

    pub(super) fn commit(&mut self, version: i16, request: OffsetCommitRequest) -> OffsetCommitResponse {
        let Request::OffsetCommit(request) = round_trip(version, &request.into()) else { unreachable!() };
        let Response::OffsetCommit(response) = self.call(version, *request, Input::OffsetCommit) else {
            unreachable!()
        };
        *response
    }

    pub(super) fn fetch(&mut self, version: i16, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let Request::OffsetFetch(request) = round_trip(version, &request.into()) else { unreachable!() };
        let Response::OffsetFetch(response) = self.call(version, *request, Input::OffsetFetch) else { unreachable!() };
        assert!(self.last_result.records.is_empty(), "reading must not write");
        *response
    }

    pub(super) fn delete(&mut self, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
        let Request::OffsetDelete(request) = round_trip(0, &request.into()) else { unreachable!() };
        let Response::OffsetDelete(response) = self.call(0, *request, Input::OffsetDelete) else { unreachable!() };
        *response
    }

    /// Commits `(topic, partition, offset)` triples without group membership. Panics on any error.
    pub(super) fn commit_ok(&mut self, group: &str, offsets: &[(&str, i32, i64)]) {
        let response = self.commit(9, commit_request(group, offsets));
        assert!(response.topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.error_code == 0));
    }

    /// Fetches all of a group's offsets with version 9 and formats them.
    pub(super) fn fetch_all(&mut self, group: &str) -> String {
        let response = self.fetch(9, fetch_request(&[(group, None)]));
        show_fetch(&response)
    }

    pub(super) fn has_group(&self, group: &str) -> bool {
        self.coordinator().groups.contains_key(group)
    }
}

pub(super) fn round_trip(version: i16, request: &Request) -> Request {
    let frame = request.encode(version, 1, Some("test")).expect("the request fits its version");
    let (_, body) = Header::decode(&frame.slice(4..), Numbering::default()).unwrap();
    Request::decode(request.api(), version, body).unwrap()
}

/// Builds a commit by topic name, without a member id or generation.
pub(super) fn commit_request(group: &str, offsets: &[(&str, i32, i64)]) -> OffsetCommitRequest {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for (topic, partition, offset) in offsets {
        let partition = message!(OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *offset,
            committed_metadata: Some("".into()),
        });
        match topics.last_mut() {
            Some(last) if &*last.name == *topic => last.partitions.push(partition),
            _ => topics.push(message!(OffsetCommitRequestTopic { name: (*topic).into(), partitions: vec![partition] })),
        }
    }
    message!(OffsetCommitRequest { group_id: group.into(), topics: topics })
}

/// Builds a multi-group fetch (version 8 and later) by topic name.
pub(super) fn fetch_request(groups: &[(&str, RequestedPartitions<'_>)]) -> OffsetFetchRequest {
    let groups = groups.iter().map(|(group, partitions)| {
        let topics = partitions.map(|partitions| {
            partitions
                .iter()
                .map(|(topic, partition)| {
                    message!(OffsetFetchRequestTopics { name: (*topic).into(), partition_indexes: vec![*partition] })
                })
                .collect()
        });
        message!(OffsetFetchRequestGroup { group_id: (*group).into(), topics: topics })
    });
    message!(OffsetFetchRequest { groups: groups.collect() })
}

/// Builds a single-group fetch (before version 8).
pub(super) fn single_group_fetch(group: &str, partitions: RequestedPartitions<'_>) -> OffsetFetchRequest {
    let topics = partitions.map(|partitions| {
        let topics = partitions.iter().map(|(topic, partition)| {
            message!(OffsetFetchRequestTopic { name: (*topic).into(), partition_indexes: vec![*partition] })
        });
        topics.collect()
    });
    message!(OffsetFetchRequest { group_id: group.into(), topics: topics })
}

pub(super) fn delete_request(group: &str, partitions: &[(&str, i32)]) -> OffsetDeleteRequest {
    let topics = partitions.iter().map(|(topic, partition)| {
        message!(OffsetDeleteRequestTopic {
            name: (*topic).into(),
            partitions: vec![message!(OffsetDeleteRequestPartition { partition_index: *partition })],
        })
    });
    message!(OffsetDeleteRequest { group_id: group.into(), topics: topics.collect() })
}

fn error_name(code: i16) -> &'static str {
    ErrorCode::from_code(code).unwrap().name()
}

/// Formats one `topic partition ERROR` line per partition.
pub(super) fn show_commit(response: &OffsetCommitResponse) -> String {
    let mut out = String::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let name = show_topic(&topic.name, topic_id(topic.topic_id));
            writeln!(out, "{name} {} {}", partition.partition_index, error_name(partition.error_code)).unwrap();
        }
    }
    out
}

/// Formats the top-level error, if any, and one `topic partition ERROR` line per partition.
pub(super) fn show_delete(response: &OffsetDeleteResponse) -> String {
    let mut out = String::new();
    if response.error_code != 0 {
        writeln!(out, "{}", error_name(response.error_code)).unwrap();
    }
    for topic in &response.topics {
        for partition in &topic.partitions {
            writeln!(out, "{} {} {}", &*topic.name, partition.partition_index, error_name(partition.error_code))
                .unwrap();
        }
    }
    out
}

/// Formats one `topic partition = offset @ leader_epoch "metadata" ERROR` line per partition, omitting `NONE`. A
/// group-level error gets a line of its own.
pub(super) fn show_fetch(response: &OffsetFetchResponse) -> String {
    let mut out = String::new();
    if response.error_code != 0 {
        writeln!(out, "{}", error_name(response.error_code)).unwrap();
    }
    let mut show = |topic: &str, partition: i32, offset: i64, epoch: i32, metadata: Option<&str>, code: i16| {
        let error = if code == 0 { "" } else { error_name(code) };
        let metadata = metadata.expect("metadata is never null");
        writeln!(out, "{}", format!("{topic} {partition} = {offset} @ {epoch} {metadata:?} {error}").trim_end())
            .unwrap();
    };
    for topic in &response.topics {
        for partition in &topic.partitions {
            let offset = partition.committed_offset;
            let epoch = partition.committed_leader_epoch;
            show(
                &topic.name,
                partition.partition_index,
                offset,
                epoch,
                partition.metadata.as_deref(),
                partition.error_code,
            );
        }
    }
    for group in &response.groups {
        if group.error_code != 0 {
            show(&group.group_id, -1, -1, -1, Some("group"), group.error_code);
        }
        for topic in &group.topics {
            let name = show_topic(&topic.name, topic_id(topic.topic_id));
            for partition in &topic.partitions {
                let offset = partition.committed_offset;
                let epoch = partition.committed_leader_epoch;
                show(
                    &name,
                    partition.partition_index,
                    offset,
                    epoch,
                    partition.metadata.as_deref(),
                    partition.error_code,
                );
            }
        }
    }
    out
}

fn show_topic(name: &str, id: TopicId) -> String {
    if id.is_zero() { name.to_owned() } else { format!("{name}#{}", u128::from_be_bytes(id.to_bytes())) }
}

/// The id that the harness gives the `number`-th topic it creates, counting from 1.
pub(super) fn topic_id_of(number: u32) -> TopicId {
    TopicId::from_bytes(u128::from(number).to_be_bytes())
}

/// Converts a commit to use topic ids, for version 10.
pub(super) fn commit_by_id(fixture: &Fixture, mut request: OffsetCommitRequest) -> OffsetCommitRequest {
    for topic in &mut request.topics {
        topic.topic_id = wire_uuid(fixture.id_of(&topic.name));
        topic.name = "".into();
    }
    request
}

/// Converts a fetch to use topic ids, for version 10.
pub(super) fn fetch_by_id(fixture: &Fixture, mut request: OffsetFetchRequest) -> OffsetFetchRequest {
    for topic in request.groups.iter_mut().flat_map(|group| group.topics.iter_mut().flatten()) {
        topic.topic_id = wire_uuid(fixture.id_of(&topic.name));
        topic.name = "".into();
    }
    request
}
