//! `GET /groups/GROUP/ready`: whether an instance of a Kafka Streams application has taken over its share.

use hyper::StatusCode;
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_http::responses::{self, HttpResult};
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::streams::explain::StreamsMember;

use crate::call::Call;
use crate::explain::query_group;
use crate::parameters::{GROUP, Parameter};

pub(crate) const INSTANCE: Parameter<String> = Parameter::new("instance")
    .description("The instance's `client.id`, process id, instance id or address.")
    .if_missing("missing parameter 'instance': the instance's client.id, process id, instance id or address");

pub(crate) async fn of_instance(call: &Call<'_>) -> HttpResult {
    let (id, name) = (call.get(&GROUP)?, call.get(&INSTANCE)?);
    let group = query_group(&call.running()?.handle, &id).await?;
    Ok(match group.as_ref().map_or_else(|| Some("the group does not exist".to_owned()), |it| obstacle(it, &name)) {
        None => responses::text(StatusCode::OK, "ready\n"),
        Some(reason) => responses::text(StatusCode::SERVICE_UNAVAILABLE, &format!("not ready: {reason}\n")),
    })
}

fn obstacle(group: &GroupDescription, name: &str) -> Option<String> {
    let Some(streams) = group.streams() else { return Some("this is not a streams group".to_owned()) };
    let is_named = |member: &&StreamsMember| member.metadata.names(&member.id).contains(name);
    let is_present = |member: &&StreamsMember| group.members.iter().any(|it| it.id == member.id && !it.has_left());
    let Some(member) = streams.members.iter().filter(is_named).find(is_present) else {
        return Some("the instance has not joined".to_owned());
    };
    if !group.is_settled() {
        return Some(format!("the group is {}", group.stats.label.state_name()));
    }
    if group.stats.findings.disconnected_members.count > 0 {
        return Some("a member is disconnected, so its tasks may move".to_owned());
    }
    let is_restoring = group.stats.health.is_restoring(&member.metadata.process_id);
    pending_moves(group).or_else(|| is_restoring.then(|| "the instance restores an active task".to_owned()))
}

/// Describes the task moves that a group is going to make by itself, if there are any.
pub(crate) fn pending_moves(group: &GroupDescription) -> Option<String> {
    let moves = &group.streams()?.moves;
    let count = moves.count() - moves.blocked_count;
    (count > 0).then(|| format!("{} has {}", group.id(), pluralize(count, "pending task move")))
}
