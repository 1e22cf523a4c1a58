//! The handlers of the group commands, which select an action and dispatch it.

use streamkeeper_protocol::re2;

use super::command::{Invocation, Session};
use super::common_options::{DELETE, DESCRIBE, GROUP, LIST};
use super::group_lookup::not_found;
use super::group_options::{
    ALL_TOPICS, DELETE_OFFSETS, EXPORT_OFFSETS, MEMBERS, OFFSETS, RESET_OFFSETS, SHIFT_BY, STATE, TARGETS, TO_OFFSET,
    TOPOLOGY, TYPE, VALIDATE_REGEX, VERBOSE,
};
use super::operands::{check_nouns, no_operands, take_action};
use super::options::Options;
use super::output::Output;
use super::scope::parse_topics;
use super::spec::{CommandSpec, Name};
use super::{GroupTool, ToolError, delete, delete_offsets, describe, list, mirror, reset, transfer};

/// The action of a group command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Describe,
    Delete,
    ResetOffsets,
    DeleteOffsets,
    ExportOffsets,
    ValidateRegex,
    CopyOffsets,
    /// Unlike `ExportOffsets`, which computes offsets as a reset does, it prints only what the group has committed.
    ExportCommitted,
    ImportOffsets,
}

/// The option of each action.
const ACTIONS: [(Name, Action); 7] = [
    (EXPORT_OFFSETS, Action::ExportOffsets),
    (LIST, Action::List),
    (DESCRIBE, Action::Describe),
    (DELETE, Action::Delete),
    (RESET_OFFSETS, Action::ResetOffsets),
    (DELETE_OFFSETS, Action::DeleteOffsets),
    (VALIDATE_REGEX, Action::ValidateRegex),
];

/// Interprets positional arguments such as `describe billing`.
pub(super) fn action_and_groups(options: &mut Options, subcommands: &[CommandSpec]) -> Result<(), ToolError> {
    if ACTIONS.iter().any(|(name, _)| options.has(*name)) {
        return no_operands(options);
    }
    take_action(options, &[LIST, DESCRIBE, DELETE, RESET_OFFSETS, DELETE_OFFSETS, EXPORT_OFFSETS], subcommands)?;
    check_nouns(options)?;
    for group_id in std::mem::take(&mut options.positional) {
        options.add(GROUP, [group_id]);
    }
    Ok(())
}

/// Runs the action that the options select.
pub(super) fn run_selected(invocation: Invocation<'_>, tool: GroupTool) -> Result<Output, ToolError> {
    let options = &invocation.options;
    // Reject invalid values before connecting to a broker.
    parse_topics(options.values(tool.topic_option()))?;
    options.number::<i64>(TO_OFFSET)?;
    options.number::<i64>(SHIFT_BY)?;
    list::check(tool, options)?;

    let (_, action) = ACTIONS.into_iter().find(|(name, _)| options.has(*name)).expect("the rules require an action");
    run(invocation, tool, action)
}

pub(super) fn run(mut invocation: Invocation<'_>, tool: GroupTool, action: Action) -> Result<Output, ToolError> {
    check_unused(action, &invocation.options, &mut invocation.output)?;
    if action == Action::ValidateRegex {
        validate_regex(invocation.options.value(VALIDATE_REGEX).unwrap_or_default(), &mut invocation.output);
        return Ok(invocation.output);
    }

    let report = |output: &mut Output, message: String| {
        let subject = if tool == GroupTool::Groups { "groups".to_owned() } else { format!("{} group", tool.kind()) };
        // Keep the output that was produced before the failure.
        output.error(&format!("\nError: Executing {subject} command failed due to "), message);
    };
    invocation.with_admin(tool, &report, async |session| execute(session, action).await)
}

/// Reports the options that Kafka's tools accept but ignore with this action.
fn check_unused(action: Action, options: &Options, output: &mut Output) -> Result<(), ToolError> {
    let mut report = |names: &[Name], condition: &str| {
        options.given(names).into_iter().try_for_each(|name| output.unused_option(name, condition))
    };

    if action != Action::Describe {
        report(&[MEMBERS, OFFSETS, TOPOLOGY, VERBOSE], "without --describe")?;
    }
    if !matches!(action, Action::Describe | Action::List) {
        report(&[STATE], "without --describe or --list")?;
    }
    if action != Action::List {
        report(&[TYPE], "without --list")?;
    }
    if !matches!(action, Action::ResetOffsets | Action::ExportOffsets) {
        let condition = "without --reset-offsets or --export-offsets";
        report(TARGETS, condition)?;
        report(&[ALL_TOPICS], condition)?;
    }
    Ok(())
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
        let first = session.options.value(GROUP).unwrap_or_default().to_owned();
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
