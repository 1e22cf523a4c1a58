//! `--delete`: deletes groups and their offsets.

use std::collections::BTreeMap;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::admin::{AdminError, GroupDetails, GroupState, Subject};

use super::command::Session;
use super::error::Failure;
use super::exceptions::{GROUP_ID_NOT_FOUND, GROUP_NOT_EMPTY, ILLEGAL_ARGUMENT};
use super::group_options::DELETE_ALL_INTERNAL_TOPICS;
use super::style::Style;
use super::{GroupTool, ToolError, internal_topics};

/// The deleted groups, each with its last description.
type Deleted = BTreeMap<String, Option<GroupDetails>>;

/// Deletes the selected groups. A failure for one group does not affect the others.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    let group_ids = session.group_ids().await?;
    let mut failed: BTreeMap<String, String> = BTreeMap::new();
    let mut deleted = Deleted::new();
    for (group_id, described) in session.describe_each(&group_ids).await? {
        let checked = described.and_then(|details| {
            check_deletable(session.tool, &group_id, details.as_ref())?;
            Ok(details)
        });
        match checked {
            Ok(details) => {
                deleted.insert(group_id, details);
            }
            Err(failure) => {
                failed.insert(group_id, session.explain(failure).await);
            }
        }
    }
    let ids: Vec<&str> = deleted.keys().map(String::as_str).collect();
    for (group_id, result) in session.admin.delete_groups(&ids).await? {
        if let Err(error) = result {
            deleted.remove(&group_id);
            failed.insert(group_id, session.explain(Failure::from(&error)).await);
        }
    }
    report(session, &failed, &deleted);
    if session.options.has(DELETE_ALL_INTERNAL_TOPICS) {
        delete_internal_topics(session, &deleted).await?;
    }
    Ok(())
}

/// The client-side checks that Kafka's share and streams group tools make before deleting, with the same messages.
fn check_deletable(tool: GroupTool, group_id: &str, details: Option<&GroupDetails>) -> Result<(), Failure> {
    let is_empty = details.is_none_or(|details| details.group.state == GroupState::Empty);
    let code = if details.is_none() { ErrorCode::GroupIdNotFound } else { ErrorCode::NonEmptyGroup };
    let cause = AdminError::Refused { subject: Subject::Group(group_id.to_owned()), code, message: None };
    let reject = |class: &str, message: String| Err(Failure::exception(class, message).caused_by(&cause));
    match tool {
        GroupTool::Share if details.is_none() => {
            reject(GROUP_ID_NOT_FOUND, format!("Group '{group_id}' is not a share group."))
        }
        GroupTool::Streams if details.is_none() => {
            reject(ILLEGAL_ARGUMENT, format!("Group '{group_id}' does not exist or is not a streams group."))
        }
        GroupTool::Share if !is_empty => reject(GROUP_NOT_EMPTY, format!("Share group '{group_id}' is not EMPTY.")),
        GroupTool::Streams if !is_empty => reject(GROUP_NOT_EMPTY, format!("Streams group '{group_id}' is not EMPTY.")),
        _ => Ok(()),
    }
}

fn report(session: &mut Session, failed: &BTreeMap<String, String>, deleted: &Deleted) {
    let kind = session.tool.kind();
    let names: Vec<&str> = deleted.keys().map(String::as_str).collect();
    let names = names.join("', '");
    if failed.is_empty() {
        let message = format_args!("Deletion of requested {kind} groups ('{names}') was successful.");
        session.output.notice(message);
        return;
    }
    if session.options.style == Style::Kafka {
        session.output.failure(format_args!("Deletion of some {kind} groups failed:"));
    }
    for (group_id, message) in failed {
        session.output.error(&format!("* Group '{group_id}' could not be deleted due to: "), message);
    }
    if !deleted.is_empty() {
        session.output.notice(format_args!("\nThese {kind} groups were deleted successfully: '{names}'"));
    }
}

async fn delete_internal_topics(session: &mut Session, deleted: &Deleted) -> Result<(), ToolError> {
    let mut succeeded = Vec::new();
    for (group_id, details) in deleted {
        let Some(details) = details else { continue };
        let topics = internal_topics::select_all(session, details);
        match internal_topics::delete(session, &topics).await? {
            Ok(()) => succeeded.push(group_id.as_str()),
            Err(message) => {
                session.output.failure("Deletion of some associated internal topics failed:");
                session.output.error(
                    "* ",
                    format_args!(
                        "Internal topics of the streams group '{group_id}' could not be deleted due to: {message}"
                    ),
                );
            }
        }
    }
    if !succeeded.is_empty() {
        let names = succeeded.join("', '");
        session.output.notice(format_args!(
            "Deletion of associated internal topics of the streams groups ('{names}') was successful."
        ));
    }
    Ok(())
}
