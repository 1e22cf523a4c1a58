//! `kafka-streams-application-reset` and `streamkeeper groups reset-application`: reset the offsets of a Kafka Streams
//! application and delete its internal topics. Kafka's counterpart is `StreamsResetter`.
//!
//! The group, the topics, the offsets and the permissions are all checked before anything is changed or printed.

mod offsets;
pub(super) mod spec;
mod topics;
mod usage;

use std::collections::BTreeSet;

use serde_json::json;
use streamkeeper_client::admin::{AclOperation, Admin, GroupDetails, GroupType, MemberDetails};
use streamkeeper_platform::clock::Clock;

use self::offsets::OffsetPlan;
use self::spec::FORCE;
use self::usage::ResetRequest;
use super::command::{Invocation, Session, to_stderr};
use super::error::Failure;
use super::exceptions::{ILLEGAL_STATE, TOPIC_AUTHORIZATION};
use super::group_options::DRY_RUN;
use super::output::Output;
use super::style::Style;
use super::{GroupTool, ToolError, internal_topics};

fn run(mut invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let report = to_stderr("ERROR: ");
    let request = match usage::read(&mut invocation.options, &mut invocation.output, Clock::system().wall()) {
        Ok(request) => request,
        Err(error) => return invocation.fail(error, &report),
    };
    invocation.with_admin(GroupTool::Groups, &report, async |session| reset(session, &request).await)
}

async fn reset(session: &mut Session, request: &ResetRequest) -> Result<(), ToolError> {
    let group = check_group(session, &request.application_id).await?;
    let existing = session.admin.list_topics().await?;
    let plan = OffsetPlan::new(session, request, &existing).await?;
    let internal = topics::select(session, request, group.as_ref(), &existing).await?;
    check_permissions(&mut session.admin, request, &internal).await?;

    check_effect(session, request, group.is_some(), &internal).await?;
    let is_dry_run = session.options.has(DRY_RUN);
    let (removing, deleting) = if is_dry_run && session.options.style == Style::Native {
        ("Would remove", "Would delete")
    } else {
        ("Force deleting", "Deleting")
    };
    if let Some(details) = group
        && !details.members.is_empty()
    {
        session.output.notice(format_args!("{removing} all active members in the group: {}", request.application_id));
        if !is_dry_run {
            session.admin.remove_members(&details).await?;
        }
    }
    if is_dry_run {
        session
            .output
            .notice("----Dry run displays the actions which will be performed when running Streams Reset Tool----");
    }
    // Commit the offsets before deleting topics. If an instance has started in the meantime, the commit fails and the
    // topics are kept.
    plan.apply(session, is_dry_run).await?;
    let selection = if request.internal_topics.is_empty() { "inferred" } else { "specified" };
    session.output.notice(format_args!("{deleting} {selection} internal topics [{}]", internal.join(", ")));
    if !is_dry_run {
        let deleted = internal_topics::delete(session, &internal).await?;
        if let Err(reason) = deleted {
            return Err(ToolError::failed(format!("Encountered an error deleting one or more topics: {reason}")));
        }
    }
    for topic in internal {
        session.output.object(json!({ "action": "delete", "topic": topic }));
    }
    session.output.notice("Done.");
    Ok(())
}

/// Checks that the application exists, and that it would not lose its state without reprocessing all of its input.
async fn check_effect(
    session: &mut Session,
    request: &ResetRequest,
    has_group: bool,
    internal: &[String],
) -> Result<(), ToolError> {
    let id = &request.application_id;
    if !has_group && internal.is_empty() {
        let text = format!("The application '{id}' has no group and no internal topics. Check the application id.");
        session.output.deviate(Some(&format!("WARN {text}")), text)?;
    }
    if has_group && !internal.is_empty() && request.internal_topics.is_empty() {
        let offsets = session.current_offsets_of(id).await?;
        let topics = offsets.into_keys().map(|partition| partition.topic);
        let inputs: BTreeSet<String> =
            topics.filter(|topic| !internal.contains(topic) && !request.intermediate_topics.contains(topic)).collect();
        if inputs.iter().any(|topic| !request.input_topics.contains(topic)) {
            let list = Vec::from_iter(inputs).join(",");
            let error = format!(
                "application '{id}' would lose its state without reprocessing its input; use --input-topics {list}, or \
                 name the topics to delete in --internal-topics"
            );
            session.output.deviate(None, error)?;
        }
    }
    Ok(())
}

/// Checks that the application is stopped, unless `--force` is given. Returns its group, if that exists.
async fn check_group(session: &mut Session, group_id: &str) -> Result<Option<GroupDetails>, ToolError> {
    let Some(details) = session.describe_one(group_id).await? else { return Ok(None) };
    let group_type = details.group.group_type;
    if group_type != GroupType::Streams && !GroupTool::Consumer.manages(group_type, &details.protocol) {
        let reason = format!("its protocol type is '{}'", details.protocol);
        return Err(ToolError::failed(format!("Group '{group_id}' is not a Kafka Streams application: {reason}.")));
    }
    if details.members.is_empty() || session.options.has(FORCE) {
        return Ok(Some(details));
    }

    let members: Vec<String> = details.members.iter().map(describe_member).collect();
    let message = format!(
        "Consumer group '{group_id}' is still active and has following members: [{}]. Make sure to stop all running \
         application instances before running the reset tool. You can use option '--force' to remove active members \
         from the group.",
        members.join(", ")
    );
    let native = format!(
        "group '{group_id}' has members; stop all instances, then wait for their sessions to time out or use --force"
    );
    Err(Failure::exception(ILLEGAL_STATE, message).natively(native).into())
}

fn describe_member(member: &MemberDetails) -> String {
    let MemberDetails { member_id, instance_id, client_id, host, .. } = member;
    let instance_id = instance_id.as_deref().unwrap_or("null");
    format!("(memberId={member_id}, groupInstanceId={instance_id}, clientId={client_id}, host={host})")
}

/// Checks the permissions on all topics up front. Otherwise a missing permission would leave the reset half done.
async fn check_permissions(admin: &mut Admin, request: &ResetRequest, internal: &[String]) -> Result<(), ToolError> {
    let read: BTreeSet<&str> =
        request.input_topics.iter().chain(&request.intermediate_topics).map(String::as_str).collect();
    let mut forbidden = admin.forbidden_topics(&read, AclOperation::Read).await;
    // A client with all permissions on the cluster may delete any topic, so it needs no check for each topic. The
    // `ClusterAction` permission is taken as the sign of such a client.
    let lacks_cluster_action = admin.is_forbidden_on_cluster(AclOperation::ClusterAction).await;
    if lacks_cluster_action {
        let deleted = internal.iter().map(String::as_str).collect();
        forbidden.extend(admin.forbidden_topics(&deleted, AclOperation::Delete).await);
    }
    if forbidden.is_empty() {
        return Ok(());
    }
    let message = format!("Not authorized to access topics: [{}]", forbidden.join(", "));
    Err(Failure::exception(TOPIC_AUTHORIZATION, message).into())
}
