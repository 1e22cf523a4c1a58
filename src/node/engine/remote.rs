//! The inputs that only the gateway's engine receives, and how they are processed.

use std::collections::BTreeMap;
use std::ops::Range;

use streamkeeper_base::types::{GroupId, Lsn, TopicId, TopicName, TopicPartition};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_runtime::engine::OutgoingReply;
use streamkeeper_state::coordinator::remote::{GatewayNews, GatewayQuery, SampledOffsets};
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::metadata::{self, TopicValue};
use streamkeeper_state::{ReplyTo, RequestContext, coordinator};
use streamkeeper_storage::journal::Entry;

use super::{Engine, Step};
use crate::{ClusterReply, Reply, persist};

/// Topics with their id and partition count, or `None` for a topic that does not exist.
pub type TopicChanges = Vec<(TopicName, Option<(TopicId, i32)>)>;

/// The inputs that only the gateway's runtime receives.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are moved one at a time and not stored")]
pub enum Input {
    /// Updates the topic metadata. The metadata comes from the other cluster and is not journaled.
    Topics(TopicChanges),
    /// Updates the copy of the committed offsets, and the offsets of these logs.
    Offsets(SampledOffsets, Vec<(TopicPartition, Range<i64>)>),
    /// A streams group heartbeat. The reply lists the internal topics to create. The caller must create them and report
    /// the result.
    Heartbeat(RequestContext<StreamsGroupHeartbeatRequest>, TopicOffsets),
    /// A query about groups, which writes no record.
    Query(ReplyTo, GatewayQuery),
    News(GroupId, GatewayNews),
    /// Commits an empty journal entry and replies once it is durable. The reply proves that this runtime still owned
    /// the journal when the input was submitted.
    ConfirmOwnership(ReplyTo),
}

pub(super) fn step_remote(engine: &mut Engine, input: Input, step: &mut Step) {
    match input {
        Input::Topics(changes) => update_topics(engine, changes),
        Input::Offsets(committed, logs) => {
            engine.extension.remote_logs.extend(logs);
            copy_offsets(engine, committed, step);
        }
        Input::Heartbeat(context, offsets) => remote_heartbeat(engine, context, &offsets, step),
        Input::Query(to, query) => remote_query(engine, to, &query, step),
        Input::News(group, news) => {
            let groups = &mut engine.coordinator;
            let (records, mut items) = (groups.hard.on_news(&mut groups.soft, &engine.env, &group, news), Vec::new());
            engine.add_group_records(&records, &mut items);
            engine.finish(items, Lsn(0), Vec::new(), Reply::Done, step);
        }
        Input::ConfirmOwnership(to) => {
            engine.last_lsn = engine.last_lsn.next();
            step.entry = Some(Entry { lsn: engine.last_lsn, items: Vec::new() });
            step.replies.push(OutgoingReply { to, outcome: Ok(Reply::Done(true)), required_lsn: engine.last_lsn });
        }
    }
}

fn copy_offsets(engine: &mut Engine, committed: SampledOffsets, step: &mut Step) {
    let [journaled, others] = engine.coordinator.hard.copy_offsets(&engine.env, committed);
    let lsn = engine.last_lsn.next();
    engine.coordinator.hard.replay_all(lsn, &journaled);
    engine.coordinator.hard.replay_all(Lsn(0), &others);
    let items = journaled.iter().map(|record| persist::item(lsn, record)).collect();
    engine.finish(items, Lsn(0), Vec::new(), Reply::Done, step);
}

fn remote_query(engine: &mut Engine, to: ReplyTo, query: &GatewayQuery, step: &mut Step) {
    let result = engine.query(to, step, |machine, soft, env, _| machine.query(soft, env, query));
    let Some((value, required_lsn)) = result else { return };
    engine.finish(
        Vec::new(),
        required_lsn,
        vec![(to, Box::new(value))],
        |reply| Reply::Extension(ClusterReply::GatewayQuery(reply)),
        step,
    );
}

fn remote_heartbeat(
    engine: &mut Engine,
    context: RequestContext<StreamsGroupHeartbeatRequest>,
    offsets: &TopicOffsets,
    step: &mut Step,
) {
    let to = context.to;
    engine.step_coordinator(coordinator::Input::StreamsGroupHeartbeat(context), Some(offsets), Some(to), step);

    // The topics live in the other cluster, so the caller creates them.
    let mut to_create = Vec::new();
    for next in std::mem::take(&mut step.next) {
        match next {
            crate::Input::Metadata(metadata::Input::CreateInternalTopics { topics, .. }) => {
                to_create.extend(topics);
            }
            other => step.next.push(other),
        }
    }

    let Some(outgoing) = step.replies.iter_mut().find(|outgoing| outgoing.to == to) else { return };
    if let Ok(reply) = &mut outgoing.outcome
        && let Reply::Response(Response::StreamsGroupHeartbeat(response)) = reply
    {
        *reply = Reply::Extension(ClusterReply::GatewayHeartbeat(std::mem::take(response), to_create));
    }
}

pub(crate) fn update_topics(engine: &mut Engine, changes: TopicChanges) {
    if changes.is_empty() {
        return;
    }
    for (name, current) in changes {
        let (topic_id, value) = if let Some((topic_id, partition_count)) = current {
            (topic_id, Some(TopicValue { name, partition_count, configs: BTreeMap::new() }))
        } else {
            let Some(deleted) = engine.image().topic(&name) else { continue };
            (deleted.id, None)
        };
        engine.load(Lsn(0), &persist::Record::Metadata(metadata::Record::Topic { topic_id, value }));
    }
    engine.refresh_env();
    let image = &engine.env.image;
    engine.extension.remote_logs.retain(|partition, _| image.has_partition(*partition));
}
