//! Builds the `StreamsGroupHeartbeat` response.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat_response as response,
};
use streamkeeper_protocol::{StrBytes, message};

use super::endpoints;
use super::plan::HeartbeatPlan;
use crate::coordinator::GroupError;
use crate::coordinator::streams::soft::SoftGroup;
use crate::coordinator::streams::status::Status;
use crate::coordinator::streams::target::Delay;
use crate::coordinator::streams::wire::{self, FIRST_VERSION_WITH_LAG};
use crate::{Env, RequestContext};

/// The first version whose clients support `MISSING_CLIENT_TAGS` (KAFKA-20744).
const FIRST_VERSION_WITH_TAGS_STATUS: i16 = 1;

/// Builds an error response, with defaults in all other fields.
pub(super) fn from_error(error: GroupError) -> StreamsGroupHeartbeatResponse {
    message!(StreamsGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: error.message.map(Into::into),
    })
}

/// Builds a successful response that has the group's settings, and no heartbeat interval, status, tasks or endpoints.
pub(super) fn with_settings(
    member_id: StrBytes,
    member_epoch: i32,
    config: &GroupConfig,
    version: i16,
) -> StreamsGroupHeartbeatResponse {
    let mut response = message!(StreamsGroupHeartbeatResponse {
        member_id: member_id,
        member_epoch: member_epoch,
        task_offset_interval_ms: config.streams_task_offset_interval_ms,
        status: Some(Vec::new()),
    });
    if version >= FIRST_VERSION_WITH_LAG {
        response.acceptable_recovery_lag = config.streams_acceptable_recovery_lag;
    }
    response
}

/// Builds the response to a join or a regular heartbeat. The plan must already have been applied to `soft`.
pub(super) fn from_plan(
    plan: &HeartbeatPlan<'_>,
    soft: &SoftGroup,
    env: &Env,
    config: &GroupConfig,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    interval_ms: i32,
) -> StreamsGroupHeartbeatResponse {
    let mut statuses = statuses(plan, soft);
    if context.version >= FIRST_VERSION_WITH_TAGS_STATUS {
        statuses.extend(missing_tags(plan, config));
    }
    let member_id = plan.member.member_id.as_str().into();
    let mut response = with_settings(member_id, plan.current().member_epoch, config, context.version);
    response.heartbeat_interval_ms = interval_ms;
    // A client reports a replica's progress only at this interval, and the next move may be waiting for it.
    if plan.offsets.is_restoring {
        response.task_offset_interval_ms = response.task_offset_interval_ms.min(interval_ms);
    } else if soft.steps.has_pending_moves() {
        response.task_offset_interval_ms = response.task_offset_interval_ms.min(config.streams_heartbeat_interval_ms);
    }
    response.status = Some(statuses);
    if includes_assignment(plan) {
        let assigned = &plan.current().assigned;
        response.active_tasks = Some(wire::heartbeat_tasks(&assigned.active.to_set()));
        response.standby_tasks = Some(wire::heartbeat_tasks(&assigned.standby));
        response.warmup_tasks = Some(wire::heartbeat_tasks(&assigned.warmup));
    }

    response.endpoint_information_epoch = soft.endpoint_epoch;
    // The endpoint epoch resets on restart, so it is only compared for equality. As in Kafka 4.4.0, the first member of
    // a group receives its own endpoint whichever epoch it sends.
    let is_first_endpoint = plan.is_new_group && plan.metadata().user_endpoint.is_some();
    if is_first_endpoint || response.endpoint_information_epoch != context.request.endpoint_information_epoch {
        response.partitions_by_user_endpoint = Some(endpoints::entries(plan, &env.image));
    }
    response
}

/// Whether the response includes the member's tasks: on a join, when the tasks change, after a lost response, or when
/// the owned tasks differ from the assigned ones.
///
/// Kafka 4.4.0 omits the last two cases, so a member whose response was lost never learns its tasks.
fn includes_assignment(plan: &HeartbeatPlan<'_>) -> bool {
    plan.is_join
        || plan.assigned_tasks_change()
        || plan.member.lost_response
        || plan.owned.as_ref().is_some_and(|owned| *owned != plan.current().assigned.to_tasks())
}

/// Returns the statuses that apply to the member, in Kafka's order.
fn statuses(plan: &HeartbeatPlan<'_>, soft: &SoftGroup) -> Vec<response::Status> {
    let mut statuses = Vec::new();
    let topology_epoch = plan.metadata().topology_epoch;
    if topology_epoch < plan.topology_epoch {
        let text = format!(
            "The member's topology epoch {topology_epoch} is behind the group's topology epoch {}.",
            plan.topology_epoch
        );
        statuses.push(status(Status::StaleTopology, &text));
    }
    if let Some(delay) = &plan.target.delay {
        let text = match delay {
            Delay::Initial => "Assignment delayed due to the configured initial rebalance delay.".to_owned(),
            Delay::Interval => "Assignment delayed due to the configured assignment interval.".to_owned(),
            Delay::Offload { assignor, reason } => format!("Assignment delayed by assignor {assignor}: {reason}."),
        };
        statuses.push(status(Status::AssignmentDelayed, &text));
    }
    if let Some(problem) = &plan.configured.problem {
        let failures = soft.creations.failure_detail(&plan.configured.missing_internal);
        let loss = plan.lost_state.as_ref().map(|lost| format!(". {}", lost.message())).unwrap_or_default();
        statuses.push(status(problem.status, &format!("{}{failures}{loss}", problem.detail)));
    }
    if let Some(member_id) = &soft.shutdown_requested_by {
        let text = format!(
            "Streams group member {member_id} encountered a fatal error and requested a shutdown for the entire application."
        );
        statuses.push(status(Status::ShutdownApplication, &text));
    }
    statuses
}

/// Returns the `MISSING_CLIENT_TAGS` status if the member lacks tags that rack-aware standby assignment requires.
fn missing_tags(plan: &HeartbeatPlan<'_>, config: &GroupConfig) -> Option<response::Status> {
    let missing: Vec<&str> = plan.missing_tags(config).collect();
    if missing.is_empty() {
        return None;
    }
    let text = format!(
        "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in your Streams config.",
        missing.join(", ")
    );
    Some(status(Status::MissingClientTags, &text))
}

fn status(status: Status, text: &str) -> response::Status {
    message!(response::Status { status_code: status.code(), status_detail: text.into() })
}
