//! The handlers of the group commands, which select an action and dispatch it.

use std::process::ExitCode;

use streamkeeper_protocol::re2;

use super::command::{Invocation, Positional, Runner, Session, no_positional, single_positional};
use super::group_lookup::not_found;
use super::options::Options;
use super::output::Output;
use super::style::Style;
use super::usage::{self, Action};
use super::{GroupTool, ToolError, delete, delete_offsets, describe, list, mirror, native_tools, reset, transfer};

/// Runs `streamkeeper groups reset-offsets`.
pub(super) fn reset_offsets(invocation: Invocation<'_>) -> ExitCode {
    let group_argument = |options: &mut Options| {
        options.add("reset-offsets", []);
        single_positional(options, "group")
    };
    run(invocation, GroupTool::Groups, group_argument, usage::check)
}

/// Runs `streamkeeper groups copy-offsets`.
pub(super) fn copy_offsets(invocation: Invocation<'_>) -> ExitCode {
    run(invocation, GroupTool::Groups, no_positional, |_, _| Ok(Action::CopyOffsets))
}

/// Runs `streamkeeper groups export-offsets`.
pub(super) fn export_offsets(invocation: Invocation<'_>) -> ExitCode {
    let group_argument = |options: &mut Options| single_positional(options, "group");
    run(invocation, GroupTool::Groups, group_argument, |_, _| Ok(Action::ExportCommitted))
}

/// Runs `streamkeeper groups import-offsets`.
pub(super) fn import_offsets(invocation: Invocation<'_>) -> ExitCode {
    let file_argument = |options: &mut Options| single_positional(options, "file");
    run(invocation, GroupTool::Groups, file_argument, |_, _| Ok(Action::ImportOffsets))
}

/// Runs a command whose options select the action.
pub(super) fn run_tool(invocation: Invocation<'_>, tool: GroupTool) -> ExitCode {
    let positional: Positional = match invocation.style {
        Style::Kafka => no_positional,
        Style::Native if tool == GroupTool::Groups => |options| {
            let subcommands = native_tools(Some("groups")).into_iter().map(|tool| tool.command.name);
            let names: Vec<&str> = ["list", "describe", "delete"].into_iter().chain(subcommands).collect();
            usage::action_and_groups(options, &names)
        },
        Style::Native => |options| {
            let names = ["list", "describe", "delete", "reset-offsets", "delete-offsets", "export-offsets"];
            usage::action_and_groups(options, &names)
        },
    };
    run(invocation, tool, positional, usage::check)
}

fn run(
    invocation: Invocation<'_>,
    tool: GroupTool,
    positional: Positional,
    select_action: fn(GroupTool, &Options) -> Result<Action, ToolError>,
) -> ExitCode {
    let runner = Runner::new(invocation, tool.name(), positional);
    runner.run(|options, mut output| {
        let action = select_action(tool, &options)?;
        usage::check_unused(action, &options, &mut output)?;
        if action == Action::ValidateRegex {
            validate_regex(options.value("validate-regex").unwrap_or_default(), &mut output);
            return Ok(output);
        }

        let report = |output: &mut Output, message: String| {
            let subject =
                if tool == GroupTool::Groups { "groups".to_owned() } else { format!("{} group", tool.kind()) };
            // Keep the output that was produced before the failure.
            output.error(&format!("\nError: Executing {subject} command failed due to "), message);
        };
        runner.with_admin(tool, options, output, &report, async |session| execute(session, action).await)
    })
}

/// Checks a subscription regex as the broker does.
fn validate_regex(regex: &str, output: &mut Output) {
    match re2::compile(regex, re2::Subject::TopicName) {
        Ok(_) => output.data(&format!("The regular expression `{regex}` is valid.\n")),
        Err(reason) => {
            output.data(&format!("The regular expression `{regex}` is invalid: {reason}.\n"));
            output.fail();
        }
    }
}

async fn execute(session: &mut Session, action: Action) -> Result<(), ToolError> {
    if session.tool == GroupTool::Groups && matches!(action, Action::Delete | Action::ResetOffsets) {
        // The first group's type selects the tool.
        let first = session.options.value("group").unwrap_or_default().to_owned();
        let Some(details) = session.describe_one(&first).await? else { return Err(not_found(&first)) };
        session.tool = GroupTool::for_group(&details);
    }

    match action {
        Action::List => list::run(session).await,
        Action::Describe => describe::run(session).await,
        Action::Delete => delete::run(session).await,
        Action::DeleteOffsets => delete_offsets::run(session).await,
        Action::ResetOffsets | Action::ExportOffsets => reset::run(session, action).await,
        Action::CopyOffsets if mirror::options::has_target(&session.options) => mirror::copy(session).await,
        Action::CopyOffsets => transfer::copy(session).await,
        Action::ExportCommitted => transfer::export(session).await,
        Action::ImportOffsets => transfer::import(session).await,
        Action::ValidateRegex => Ok(()),
    }
}
