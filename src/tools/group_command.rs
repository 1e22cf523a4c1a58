//! Runs a group command: validates its options, dispatches its action, and looks up the selected groups.

use std::process::ExitCode;

use super::command::{Runner, Session, no_positional};
use super::options::Options;
use super::output::Output;
use super::spec::CommandSpec;
use super::usage::{self, Action};
use super::{Tool, ToolError, delete, delete_offsets, describe, list, reset, transfer};
use crate::client::admin::{GroupDetails, GroupState, GroupType};
use crate::protocol::re2;

/// The definition of a group command.
#[derive(Clone, Copy)]
pub(super) struct GroupCommand {
    pub(super) tool: Tool,
    pub(super) spec: &'static CommandSpec,
    /// Validates the options and returns the action they select.
    pub(super) check: fn(Tool, &Options) -> Result<Action, ToolError>,
    /// The address to use if none is given.
    pub(super) bootstrap: Option<&'static str>,
    /// Interprets the positional arguments.
    pub(super) positional: fn(&mut Options) -> Result<(), ToolError>,
}

impl GroupCommand {
    /// Creates the command for one of Kafka's group tools.
    pub(super) fn new(tool: Tool) -> Self {
        let check = if tool == Tool::Groups { list::check_kafka_groups } else { usage::check };
        Self { tool, spec: tool.spec(), check, bootstrap: None, positional: no_positional }
    }

    pub(super) fn run(self, arguments: &[String]) -> ExitCode {
        let Self { tool, spec, check, bootstrap, positional } = self;
        let runner = Runner { name: tool.name(), spec, bootstrap, timeout_option: "timeout", positional };
        runner.run(arguments, |options, mut output| {
            let action = check(tool, &options)?;
            usage::unused_option_warnings(action, &options).for_each(|warning| output.warning(warning));
            if action == Action::ValidateRegex {
                validate_regex(options.value("validate-regex").unwrap_or_default(), &mut output);
                return Ok(output);
            }
            let (output, result) =
                runner.with_admin(tool, options, output, async |session| session.execute(action).await)?;
            Ok(report_failure(tool, output, result))
        })
    }
}

fn report_failure(tool: Tool, mut output: Output, result: Result<(), String>) -> Output {
    if let Err(message) = result {
        let subject = if tool == Tool::Groups { "groups".to_owned() } else { format!("{} group", tool.kind()) };
        // Keep the output that was produced before the failure.
        output.failure(format_args!("Executing {subject} command failed due to {message}"));
    }
    output
}

/// Checks a subscription regex as the broker does.
fn validate_regex(regex: &str, output: &mut Output) {
    let Err(reason) = re2::compile(regex, re2::Subject::TopicName) else {
        return output.data(&format!("The regular expression `{regex}` is valid.\n"));
    };
    output.data(&format!("The regular expression `{regex}` is invalid: {reason}.\n"));
    output.fail();
}

impl Tool {
    /// Whether this tool manages groups of this type and protocol.
    pub(super) fn manages(self, group_type: GroupType, protocol: &str) -> bool {
        match self {
            Self::Consumer => match group_type {
                GroupType::Consumer => true,
                GroupType::Classic => ["consumer", ""].contains(&protocol),
                _ => false,
            },
            Self::Share => group_type == GroupType::Share,
            Self::Streams => group_type == GroupType::Streams,
            Self::Groups => true,
        }
    }
}

impl Session {
    async fn execute(&mut self, action: Action) -> Result<(), ToolError> {
        if self.tool == Tool::Groups && matches!(action, Action::Describe | Action::Delete) {
            // The first group's type selects the tool.
            let first = self.options.value("group").unwrap_or_default().to_owned();
            let details = self.describe(std::slice::from_ref(&first)).await?.pop().and_then(|(_, details)| details);
            self.tool = transfer::tool_for(&details.ok_or_else(|| not_found(&first))?);
        }
        match action {
            Action::List => list::run(self).await,
            Action::Describe => describe::run(self).await,
            Action::Delete => delete::run(self).await,
            Action::DeleteOffsets => delete_offsets::run(self).await,
            Action::ResetOffsets | Action::ExportOffsets => reset::run(self, action).await,
            Action::CopyOffsets => transfer::copy(self).await,
            Action::ImportOffsets => transfer::import(self).await,
            Action::ValidateRegex => Ok(()),
        }
    }

    /// Returns the distinct IDs given with `--group`. With `--all-groups`, returns the IDs of all groups of this tool's
    /// type.
    pub(super) async fn group_ids(&mut self) -> Result<Vec<String>, ToolError> {
        if !self.options.has("all-groups") {
            let mut group_ids: Vec<String> = Vec::new();
            for group_id in self.options.values("group") {
                if !group_ids.contains(group_id) {
                    group_ids.push(group_id.clone());
                }
            }
            return Ok(group_ids);
        }
        Ok(list::tool_groups(self).await?.into_iter().map(|group| group.group_id).collect())
    }

    /// Describes groups in the given order. A group that does not exist yields `None`, and a group of another type is
    /// an error.
    pub(super) async fn describe(
        &mut self,
        group_ids: &[String],
    ) -> Result<Vec<(String, Option<GroupDetails>)>, ToolError> {
        let described = self.describe_each(group_ids).await?;
        described.into_iter().map(|(group_id, described)| Ok((group_id, described?))).collect()
    }

    /// Like [`Session::describe`], but returns a separate result for each group.
    pub(super) async fn describe_each(
        &mut self,
        group_ids: &[String],
    ) -> Result<Vec<(String, Result<Option<GroupDetails>, ToolError>)>, ToolError> {
        let ids: Vec<&str> = group_ids.iter().map(String::as_str).collect();
        let options = crate::client::admin::DescribeGroupsOptions {
            include_topology_description: self.options.has("topology"),
            ..Default::default()
        };
        let mut described = self.admin.describe_groups_in_detail(&ids, &options).await?;
        let mut details = |group_id: &String| match described.remove(group_id) {
            Some(Err(error)) if !error.is_group_not_found() => Err(error.into()),
            Some(Ok(details)) if details.group.state != GroupState::Dead => {
                self.check_type(&details).map(|()| Some(details))
            }
            _ => Ok(None),
        };
        Ok(group_ids.iter().map(|group_id| (group_id.clone(), details(group_id))).collect())
    }

    /// Rejects a group that this tool does not manage. The error names the group's actual type.
    pub(super) fn check_type(&self, details: &GroupDetails) -> Result<(), ToolError> {
        let GroupDetails { group, protocol, .. } = details;
        if self.tool.manages(group.group_type, protocol) {
            return Ok(());
        }
        let message = format!("Group {} is not a {} group.", group.group_id, self.tool.kind());
        let actual = match group.group_type {
            GroupType::Classic if !protocol.is_empty() => format!("classic group with protocol type '{protocol}'"),
            other => format!("{} group", other.name().to_lowercase()),
        };
        let class = "org.apache.kafka.common.errors.GroupIdNotFoundException";
        Err(ToolError::Failed(format!("{class}: {message} It is a {actual}.")))
    }
}

/// The error for a required group that does not exist.
pub(super) fn not_found(group_id: &str) -> ToolError {
    let class = "org.apache.kafka.common.errors.GroupIdNotFoundException";
    ToolError::Failed(format!("{class}: Group {group_id} not found."))
}
