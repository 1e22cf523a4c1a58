//! A model admin client that creates, grows and deletes topics, deletes records, alters configs and sets holds.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, ErrorCode, Offset, TopicPartition};
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::metadata;

use super::actor::{Actor, NEVER, RETRY_MS, SimContext, SimRequest, context, response};
use super::application::GROUP_UPDATES;
use crate::{ClusterInput, ClusterReply, Input, Reply};

/// The topics and their default partition counts.
const TOPICS: [(&str, i32); 4] = [("events", 2), ("in", 4), ("in2", 2), ("scratch", 1)];
/// The topics that groups consume.
const SOURCES: [&str; 2] = ["in", "in2"];
/// Maximum partition count of a source topic.
const PARTITIONS_MAX: i64 = 6;
/// Config resource type codes.
const TOPIC_RESOURCE: i8 = 2;
const GROUP_RESOURCE: i8 = 32;

/// An admin operation.
#[derive(Clone, Debug)]
enum Step {
    CreateTopic(&'static str, i32),
    CreatePartitions(&'static str, i32),
    DeleteTopic(&'static str),
    /// Deletes the internal topics of a group.
    DeleteInternalTopics(Vec<String>),
    DeleteRecords(TopicPartition, Offset),
    AlterConfig(i8, String, &'static str, String),
}

pub(super) struct Admin {
    /// The ids of the streams groups.
    groups: Vec<String>,
    /// The groups on which the client sets holds, each with whether it may have one.
    held_groups: BTreeMap<String, bool>,
    /// The topics that do not exist, and when to create each.
    missing: BTreeMap<&'static str, i64>,
    step: Option<Step>,
    next_at: i64,
    /// Whether the client performs random operations. `changes_sources` also enables them.
    does_random_operations: bool,
    /// How many group configs remain to be altered before other operations start.
    initial_configs: u32,
    /// Whether source topics are grown, deleted and re-created.
    changes_sources: bool,
    successes_after_faults: u32,
}

impl Admin {
    pub(super) fn new(groups: Vec<String>, all_groups: &[&str], ctx: &mut SimContext) -> Self {
        let has_members = !all_groups.is_empty();
        let sets_holds = ctx.is_one_in(4);
        Self {
            held_groups: all_groups
                .iter()
                .filter(|_| sets_holds)
                .map(|group| ((*group).to_owned(), false))
                .collect_map(),
            missing: TOPICS.iter().map(|(name, _)| (*name, ctx.now)).collect_map(),
            step: None,
            next_at: ctx.now,
            does_random_operations: !ctx.is_one_in(3),
            initial_configs: if groups.is_empty() { 0 } else { 5 },
            changes_sources: has_members && ctx.is_one_in(2),
            groups,
            successes_after_faults: 0,
        }
    }

    fn choose(&mut self, ctx: &mut SimContext) -> Option<Step> {
        let due = self.missing.iter().find(|(_, at)| **at <= ctx.now || ctx.faults_stopped);
        if let Some((name, at)) = due {
            let (name, partition_count) = TOPICS[TOPICS.iter().position(|topic| topic.0 == *name).unwrap()];
            // Use the default partition count on first creation and after the faults have stopped.
            let uses_default_count = ctx.faults_stopped || *at == super::START_MS || !SOURCES.contains(&name);
            return Some(Step::CreateTopic(
                name,
                if uses_default_count { partition_count } else { random_partition_count(ctx) },
            ));
        }
        if ctx.faults_stopped
            && let Some(group) = ctx.groups_to_reset.pop_first()
        {
            let prefix = format!("{group}-");
            let topics = ctx.image.topics.keys().filter(|name| name.starts_with(&prefix));
            return Some(Step::DeleteInternalTopics(topics.map(ToString::to_string).collect()));
        }
        if self.initial_configs > 0 {
            self.initial_configs -= 1;
            return Some(self.choose_setting(ctx));
        }
        if let Some(step) = self.choose_hold(ctx) {
            return Some(step);
        }
        if self.is_done() {
            return None;
        }
        if self.changes_sources && !ctx.faults_stopped && ctx.is_one_in(3) {
            return Some(change_source(ctx));
        }
        if !self.groups.is_empty() && ctx.is_one_in(3) {
            return Some(self.choose_setting(ctx));
        }
        Some(match ctx.rng.below(8) {
            0 => Step::DeleteTopic("scratch"),
            1..=3 => {
                let segment_ms = (1 + ctx.rng.below(3_000)).to_string();
                Step::AlterConfig(TOPIC_RESOURCE, "events".to_owned(), "segment.ms", segment_ms)
            }
            _ => {
                let partition = ctx.partition("events")?;
                let end = ctx.oracle.known_end(partition);
                let offset = Offset(i64::try_from(ctx.rng.below(end.0.unsigned_abs() + 1)).unwrap());
                Step::DeleteRecords(partition, offset)
            }
        })
    }

    /// Picks new holds for a group. All holds end once the faults have stopped.
    fn choose_hold(&mut self, ctx: &mut SimContext) -> Option<Step> {
        let mut groups = self.held_groups.iter_mut();
        let (group, is_held) =
            groups.find(|(_, is_held)| if ctx.faults_stopped { **is_held } else { ctx.is_one_in(2) })?;
        // A process of a streams group, and the instance of a static member.
        let drain = format!("drain {group}-p{0},drain i{0}", ctx.rng.below(3));
        let holds = match if ctx.faults_stopped { 0 } else { ctx.rng.below(9) } {
            0 | 1 => String::new(),
            2 => "pause".to_owned(),
            3 => "pause in:0+1;for=PT2S".to_owned(),
            4 => "pause in:1+2 in2".to_owned(),
            5 => format!("{drain},pause in:0"),
            6 => drain,
            7 => format!("move 0_0 {group}-p{},move 0_1 {group}-p0", ctx.rng.below(3)),
            _ => format!("move 0_{} {group}-p1,{drain},pause in:0", ctx.rng.below(2)),
        };
        *is_held = !holds.is_empty();
        ctx.coverage.hit("an operator changes a group's holds");
        Some(Step::AlterConfig(GROUP_RESOURCE, group.clone(), "holds", holds))
    }

    /// Picks a change to a group config that affects assignment or topology changes.
    fn choose_setting(&self, ctx: &mut SimContext) -> Step {
        let (key, values) = match ctx.rng.below(7) {
            0 | 1 => ("streams.num.standby.replicas", ["0", "1", "2"]),
            2 => ("streams.assignor.name", ["sticky", "highly_available", "highly_available"]),
            3 => ("streams.assignment.interval.ms", ["0", "500", "2000"]),
            4 => ("streams.rack.aware.assignment.tags", ["", "zone", "region,zone"]),
            5 => (GROUP_UPDATES, ["reject", "when-empty", "when-empty"]),
            _ => ("streams.initial.rebalance.delay.ms", ["0", "300", "3000"]),
        };
        let group = self.groups[usize::try_from(ctx.rng.below(self.groups.len() as u64)).unwrap()].clone();
        Step::AlterConfig(GROUP_RESOURCE, group, key, values[usize::try_from(ctx.rng.below(3)).unwrap()].to_owned())
    }

    /// Whether all topics exist, and the client either performs no random operations or has completed one since the
    /// faults stopped.
    fn is_done(&self) -> bool {
        self.missing.is_empty()
            && !self.held_groups.values().any(|is_held| *is_held)
            && (self.successes_after_faults >= 1 || !self.does_random_operations && !self.changes_sources)
    }

    fn on_deleted(&mut self, name: &'static str, ctx: &mut SimContext) {
        let is_source = SOURCES.contains(&name);
        if is_source {
            ctx.coverage.hit("a source topic is deleted");
        }
        let recreate_after_ms = if is_source { ctx.random_between(100, 10_000) } else { 0 };
        self.missing.insert(name, ctx.now + recreate_after_ms);
    }
}

/// Grows a source topic or deletes it temporarily.
fn change_source(ctx: &mut SimContext) -> Step {
    let source = SOURCES[usize::from(ctx.is_one_in(2))];
    let current_count = ctx.image.topic(source).map(|topic| topic.partition_count);
    let target = random_partition_count(ctx);
    if current_count.is_some_and(|current_count| current_count < target) {
        Step::CreatePartitions(source, target)
    } else {
        Step::DeleteTopic(source)
    }
}

fn random_partition_count(ctx: &mut SimContext) -> i32 {
    i32::try_from(ctx.random_between(1, PARTITIONS_MAX)).unwrap()
}

impl Actor for Admin {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        self.next_at = ctx.now + 3 * RETRY_MS;
        let step = self.step.take().or_else(|| self.choose(ctx))?;
        self.next_at = NEVER;
        self.step = Some(step.clone());
        if let Step::DeleteRecords(partition, offset) = &step {
            ctx.oracle.on_delete_records_sent(*partition, *offset);
        }
        let segment_ms = (1 + ctx.rng.below(3_000)).to_string();
        Some(SimRequest::new(move |to| match &step {
            Step::CreateTopic(name, partition_count) => {
                let config = message!(CreatableTopicConfig {
                    name: "segment.ms".into(),
                    value: Some(segment_ms.as_str().into()),
                });
                let topic = message!(CreatableTopic {
                    name: (*name).into(),
                    num_partitions: *partition_count,
                    replication_factor: 1,
                    configs: vec![config],
                });
                let request = message!(CreateTopicsRequest { topics: vec![topic] });
                Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))
            }
            Step::CreatePartitions(name, partition_count) => {
                let topic = message!(CreatePartitionsTopic {
                    name: (*name).into(),
                    count: *partition_count,
                    assignments: None,
                });
                let request = message!(CreatePartitionsRequest { topics: vec![topic] });
                Input::Metadata(metadata::Input::CreatePartitions(context(to, 3, request)))
            }
            Step::DeleteTopic(name) => {
                Input::Metadata(metadata::Input::DeleteTopics(context(to, 6, deletion([*name]))))
            }
            Step::DeleteInternalTopics(topics) => {
                let request = deletion(topics.iter().map(String::as_str));
                Input::Metadata(metadata::Input::DeleteTopics(context(to, 6, request)))
            }
            Step::DeleteRecords(partition, offset) => {
                Input::Extension(ClusterInput::Partitions(partitions::Input::AdvanceLogStartOffset {
                    to,
                    partition: *partition,
                    offset: *offset,
                }))
            }
            Step::AlterConfig(resource_type, name, key, value) => {
                let config = message!(AlterableConfig { name: (*key).into(), value: Some(value.as_str().into()) });
                let resource = message!(AlterConfigsResource {
                    resource_type: *resource_type,
                    resource_name: name.as_str().into(),
                    configs: vec![config],
                });
                let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
                Input::Metadata(metadata::Input::IncrementalAlterConfigs(context(to, 1, request)))
            }
        }))
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        self.next_at = ctx.now + RETRY_MS;
        let Some(reply) = reply else { return };
        let step = self.step.take().expect("a request is in flight");
        // The operation may already have been applied by an attempt whose response was lost.
        match (&step, reply) {
            (
                Step::DeleteRecords(partition, offset),
                Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset { low_watermark })),
            ) => {
                assert!(low_watermark >= *offset);
                ctx.oracle.on_delete_records_ack(*partition, low_watermark);
            }
            (step, reply) => match (step, response(reply)) {
                (Step::CreateTopic(name, _), Response::CreateTopics(response)) => {
                    assert_error_in(&[ErrorCode::None, ErrorCode::TopicAlreadyExists], response.topics[0].error_code);
                    self.missing.remove(name);
                    return;
                }
                (Step::CreatePartitions(..), Response::CreatePartitions(response)) => {
                    assert_error_in(&[ErrorCode::None, ErrorCode::InvalidPartitions], response.results[0].error_code);
                    ctx.coverage.hit("a source topic grows");
                }
                (Step::DeleteTopic(name), Response::DeleteTopics(response)) => {
                    assert_error_in(
                        &[ErrorCode::None, ErrorCode::UnknownTopicOrPartition],
                        response.responses[0].error_code,
                    );
                    self.on_deleted(name, ctx);
                }
                (Step::DeleteInternalTopics(..), Response::DeleteTopics(response)) => {
                    for deleted in &response.responses {
                        assert_error_in(&[ErrorCode::None, ErrorCode::UnknownTopicOrPartition], deleted.error_code);
                    }
                }
                (Step::AlterConfig(..), Response::IncrementalAlterConfigs(response)) => {
                    assert_error_in(&[ErrorCode::None], response.responses[0].error_code);
                }
                (step, response) => panic!("{step:?}: {response:?}"),
            },
        }
        self.successes_after_faults += u32::from(ctx.faults_stopped);
        self.next_at = ctx.now + if self.initial_configs > 0 { 0 } else { ctx.random_between(100, 3_000) };
    }

    fn is_finished(&self) -> bool {
        self.step.is_none() && self.is_done()
    }
}

pub(super) fn deletion<'a>(names: impl IntoIterator<Item = &'a str>) -> DeleteTopicsRequest {
    let topics = names.into_iter().map(|name| message!(DeleteTopicState { name: Some(name.into()) }));
    message!(DeleteTopicsRequest { topics: topics.collect() })
}

fn assert_error_in(expected: &[ErrorCode], code: i16) {
    assert!(expected.iter().any(|error| error.code() == code), "error code {code} instead of {expected:?}");
}
