//! Handles the draft's `StreamsGroupInitialize`, with which a member sets the group's topology.

use std::sync::Arc;

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{Authorizer, ErrorCode, GroupId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{StreamsGroupInitializeRequest, StreamsGroupInitializeResponse};

use super::translate;
use crate::coordinator::members::validation::{check_not_blank, invalid};
use crate::coordinator::streams::configure::{ConfiguredTopology, configure};
use crate::coordinator::streams::heartbeat::request::{check_changelogs, check_topic_names};
use crate::coordinator::streams::records::{StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue};
use crate::coordinator::streams::soft::CachedTopology;
use crate::coordinator::streams::{SoftGroup, StreamsGroup, config, group_epoch, source_regex, topology};
use crate::coordinator::{Coordinator, Effect, GroupError, GroupType, Record, Soft, capacity};
use crate::{Decision, Env, RequestContext};

/// Sets the group's topology. The request is idempotent.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupInitializeRequest>,
) -> Decision<Coordinator> {
    let required_lsn = coordinator.lsn_of(&context.request.group_id).max(env.image.lsn);
    let group_id = GroupId::from(&*context.request.group_id);
    let outcome = prepare(coordinator, soft.streams.get(&group_id), env, &group_id, context);
    // The initialization attempt is over whether the request succeeded or failed. Clearing the initializer lets another
    // member be chosen after a failure.
    if let Some(soft_group) = soft.streams.get_mut(&group_id) {
        soft_group.initializer = None;
    }

    let initialized = match outcome {
        Ok(initialized) => initialized,
        Err(error) => {
            let error_response = message!(StreamsGroupInitializeResponse {
                error_code: error.code.code(),
                error_message: error.message.map(Into::into),
            });
            return Decision::respond(context, error_response, required_lsn);
        }
    };
    let mut decision = Decision::respond(context, StreamsGroupInitializeResponse::default(), required_lsn);
    if let Some(Initialized { records, configured }) = initialized {
        decision.records = records;
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        decision.effects = update_soft_state(soft_group, env, &context.authorizer, &group_id, configured);
    }
    decision
}

/// The result of setting a new topology.
struct Initialized {
    records: Vec<Record>,
    configured: Arc<ConfiguredTopology>,
}

/// Validates the request and builds its records. Returns `None` if a draft member has already initialized this
/// topology.
fn prepare(
    coordinator: &Coordinator,
    soft: Option<&SoftGroup>,
    env: &Env,
    group_id: &GroupId,
    context: &RequestContext<StreamsGroupInitializeRequest>,
) -> Result<Option<Initialized>, GroupError> {
    GroupType::Streams.check_enabled(&env.config)?;
    check_not_blank("GroupId", group_id)?;
    let Some(group) = coordinator.streams_group(group_id) else {
        return Err(GroupError::new(ErrorCode::GroupIdNotFound, format!("Streams group {group_id} not found.")));
    };
    let requested = validate_topology(env, &context.request)?;
    if let Some(stored) = &group.topology
        && !topology::is_same_in_draft_form(&requested, stored)
    {
        return invalid(
            "The group has a different topology, and the draft dialect does not support topology updates. Use another \
             application id, or delete the group once it is empty.",
        );
    }
    if super::topology_id(Some(group)).is_some() {
        return Ok(None);
    }

    let topology_id = infer_topology_id(group, soft, context)?;
    let mut next = group.topology.clone().unwrap_or(requested);
    next.topology_id = Some(topology_id.clone());
    let next = source_regex::resolve(&next, &env.image, &context.authorizer).unwrap_or(next);
    let configured = Arc::new(configure(&next, &env.image)?);
    let records = records(group, env, group_id, next, &configured, &topology_id);
    capacity::check_fits(coordinator, env, &records)?;
    Ok(Some(Initialized { records, configured }))
}

/// Validates the request's topology and converts it to the stored form, without an id.
fn validate_topology(
    env: &Env,
    request: &StreamsGroupInitializeRequest,
) -> Result<StreamsGroupTopologyValue, GroupError> {
    let requested = translate::topology(request);
    topology::check_size(&requested, env.limits)?;
    check_topic_names(&requested)?;
    check_changelogs(&requested)?;
    let converted = topology::from_wire(&requested)?;
    source_regex::check(&converted)?;
    Ok(converted)
}

/// Infers the topology id, which the request does not carry, from the member that sent it.
///
/// Usually all members have the same topology id. Otherwise, only the members with the request's client id and host are
/// considered. If those do not agree on one id either, the member chosen to initialize the topology supplies it.
fn infer_topology_id(
    group: &StreamsGroup,
    soft: Option<&SoftGroup>,
    context: &RequestContext<StreamsGroupInitializeRequest>,
) -> Result<String, GroupError> {
    let members = group.members.values();
    let senders = members.clone().filter(|member| is_from(member, context));
    let topology_id = sole_topology_id(members)
        .or_else(|| sole_topology_id(senders))
        .or_else(|| initializer_topology_id(group, soft));
    match topology_id {
        Some(topology_id) => Ok(topology_id.to_owned()),
        None => invalid("No member of the group has been asked to initialize the topology. Send a heartbeat first."),
    }
}

/// Returns the topology id that these members agree on. Members without a topology id are ignored.
fn sole_topology_id<'a>(members: impl Iterator<Item = &'a StreamsGroupMemberMetadataValue>) -> Option<&'a str> {
    let mut ids = members.filter_map(|member| member.topology_id.as_deref());
    let first = ids.next()?;
    let is_unanimous = ids.all(|id| id == first);
    is_unanimous.then_some(first)
}

fn initializer_topology_id<'a>(group: &'a StreamsGroup, soft: Option<&SoftGroup>) -> Option<&'a str> {
    let initializer = soft?.initializer.as_ref()?;
    let member = group.members.get(&initializer.member_id)?;
    member.topology_id.as_deref()
}

fn is_from(member: &StreamsGroupMemberMetadataValue, context: &RequestContext<StreamsGroupInitializeRequest>) -> bool {
    member.client_id == *context.client_id && member.client_host == *context.client_host
}

/// Builds the records that store the topology, update the members that run it, and bump the group epoch to trigger an
/// assignment.
fn records(
    group: &StreamsGroup,
    env: &Env,
    group_id: &GroupId,
    topology: StreamsGroupTopologyValue,
    configured: &ConfiguredTopology,
    topology_id: &str,
) -> Vec<Record> {
    let matching = group.members.iter().filter(|(_, member)| member.topology_id.as_deref() == Some(topology_id));
    let members = matching.map(|(member_id, member)| Record::StreamsGroupMemberMetadata {
        group: group_id.clone(),
        member: member_id.clone(),
        value: Some(StreamsGroupMemberMetadataValue { topology_epoch: topology.epoch, ..member.clone() }),
    });
    let mut records: Vec<Record> = members.collect();
    let config = config::effective_in_draft(env, group_id);
    let holds = Holds::on_assignment(&env.image, group_id, env.wall());
    let metadata = group_epoch::NextMetadata::new(group, &config, configured, &holds).bump_epoch();
    records.push(Record::StreamsGroupTopology { group: group_id.clone(), value: Some(topology) });
    records.push(Record::StreamsGroupMetadata { group: group_id.clone(), value: Some(metadata) });
    records
}

/// Caches the configured topology for the next heartbeat and starts creating the missing internal topics.
fn update_soft_state(
    soft: &mut SoftGroup,
    env: &Env,
    authorizer: &Authorizer,
    group_id: &GroupId,
    configured: Arc<ConfiguredTopology>,
) -> Vec<Effect> {
    let effect = soft.creations.request(group_id, &configured.missing_internal, authorizer, env.now);
    soft.configured = Some(CachedTopology { topics_version: env.image.topics_version, topology: configured });
    effect.into_iter().collect()
}
