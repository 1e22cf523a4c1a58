//! The inputs that only the gateway's engine receives, and how they are processed.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, Lsn, TopicId, TopicName};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_state::coordinator::remote::GatewayQuery;
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::metadata::{self, TopicValue};
use streamkeeper_state::{ReplyTo, RequestContext, coordinator};
use streamkeeper_storage::journal::Entry;

use super::{Engine, OutgoingReply, Step, catch_panic};
use crate::{Reply, persist};

/// Topics with their id and partition count, or `None` for a topic that does not exist.
pub type TopicChanges = Vec<(TopicName, Option<(TopicId, i32)>)>;

/// The inputs that only the gateway's runtime receives.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are moved one at a time and not stored")]
pub enum Input {
    /// Updates the topic metadata. The metadata comes from the other cluster and is not journaled.
    Topics(TopicChanges),
    /// A streams group heartbeat. The reply lists the internal topics to create. The caller must create them and report
    /// the result.
    Heartbeat(RequestContext<StreamsGroupHeartbeatRequest>, TopicOffsets),
    /// Restarts the timeouts of a group's members. Needed while the cluster has no coordinator for the group, because
    /// their heartbeats cannot arrive then.
    ResetSessions(GroupId),
    /// A read-only query about groups.
    Query(ReplyTo, GatewayQuery),
    /// Commits an empty journal entry and replies once it is durable. The reply proves that this runtime still owned
    /// the journal when the input was submitted.
    ConfirmOwnership(ReplyTo),
}

impl Engine {
    pub(super) fn step_remote(&mut self, input: Input, step: &mut Step) {
        match input {
            Input::Topics(changes) => self.update_topics(changes),
            Input::Heartbeat(context, offsets) => {
                self.coordinator.soft.topic_offsets = offsets;
                self.remote_heartbeat(context, step);
            }
            Input::ResetSessions(group) => {
                self.coordinator.hard.reset_sessions(&mut self.coordinator.soft, &self.env, &group);
            }
            Input::Query(to, query) => self.remote_query(to, &query, step),
            Input::ConfirmOwnership(to) => {
                self.last_lsn = self.last_lsn.next();
                step.entry = Some(Entry { lsn: self.last_lsn, items: Vec::new() });
                step.replies.push(OutgoingReply { to, outcome: Ok(Reply::Done(true)), required_lsn: self.last_lsn });
            }
        }
    }

    fn remote_query(&mut self, to: ReplyTo, query: &GatewayQuery, step: &mut Step) {
        let result = catch_panic(&mut self.coordinator, &mut self.env, None, Some(to), step, |machine, _, env| {
            machine.query(env, query)
        });
        let Some((value, required_lsn)) = result else { return };
        self.finish(Vec::new(), required_lsn, vec![(to, Box::new(value))], Reply::GatewayQuery, step);
    }

    fn remote_heartbeat(&mut self, context: RequestContext<StreamsGroupHeartbeatRequest>, step: &mut Step) {
        let to = context.to;
        self.step_coordinator(coordinator::Input::StreamsGroupHeartbeat(context), Some(to), step);

        // The topics live in the other cluster, so the caller creates them.
        let mut to_create = Vec::new();
        for next in std::mem::take(&mut step.next) {
            match next {
                super::Input::Metadata(metadata::Input::CreateInternalTopics { topics, .. }) => {
                    to_create.extend(topics);
                }
                other => step.next.push(other),
            }
        }

        let Some(outgoing) = step.replies.iter_mut().find(|outgoing| outgoing.to == to) else { return };
        if let Ok(reply) = &mut outgoing.outcome
            && let Reply::Response(Response::StreamsGroupHeartbeat(response)) = reply
        {
            *reply = Reply::GatewayHeartbeat(std::mem::take(response), to_create);
        }
    }

    pub(crate) fn update_topics(&mut self, changes: TopicChanges) {
        for (name, current) in changes {
            let (topic_id, value) = if let Some((topic_id, partition_count)) = current {
                (topic_id, Some(TopicValue { name, partition_count, configs: BTreeMap::new() }))
            } else {
                let Some(deleted) = self.image().topic(&name) else { continue };
                (deleted.id, None)
            };
            self.load(Lsn(0), &persist::Record::Metadata(metadata::Record::Topic { topic_id, value }));
        }
        self.refresh_env();
    }
}
