//! Selects the action of a group tool, and validates the values of its options.

use super::command::no_positional;
use super::options::Options;
use super::output::Output;
use super::scope::parse_topics;
use super::suggestions::unknown_action;
use super::{GroupTool, ToolError, list, operands};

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
const ACTIONS: [(&str, Action); 7] = [
    ("export-offsets", Action::ExportOffsets),
    ("list", Action::List),
    ("describe", Action::Describe),
    ("delete", Action::Delete),
    ("reset-offsets", Action::ResetOffsets),
    ("delete-offsets", Action::DeleteOffsets),
    ("validate-regex", Action::ValidateRegex),
];

/// The mutually exclusive reset targets, in the order in which conflicts are reported.
pub(super) const TARGETS: &[&str] =
    &["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"];

/// Validates the values of the options, and returns the action they select.
pub(super) fn check(tool: GroupTool, options: &Options) -> Result<Action, ToolError> {
    // Reject invalid values before connecting to a broker.
    parse_topics(options.values(tool.topic_option()))?;
    options.number::<i64>("to-offset")?;
    options.number::<i64>("shift-by")?;
    list::check(tool, options)?;

    let (_, action) = ACTIONS.into_iter().find(|(name, _)| options.has(name)).expect("the rules require an action");
    Ok(action)
}

/// Interprets positional arguments such as `describe billing`. The default action is `list`. An error lists `names`.
pub(super) fn action_and_groups(options: &mut Options, names: &[&str]) -> Result<(), ToolError> {
    if ACTIONS.iter().any(|(name, _)| options.has(name)) {
        return no_positional(options);
    }
    let first = if options.positional.is_empty() { "list".to_owned() } else { options.positional.remove(0) };
    let Some((action, _)) = ACTIONS.iter().find(|(name, _)| *name == first && *name != "validate-regex") else {
        return Err(unknown_action(&first, names));
    };
    options.add(action, []);
    operands::check_nouns(options)?;
    for group_id in std::mem::take(&mut options.positional) {
        options.add("group", [group_id]);
    }
    Ok(())
}

/// Reports the options that Kafka's tools accept but ignore with this action.
pub(super) fn check_unused(action: Action, options: &Options, output: &mut Output) -> Result<(), ToolError> {
    let mut report = |names: &[&str], condition: &str| {
        options.given(names).into_iter().try_for_each(|name| output.unused_option(name, condition))
    };

    if action != Action::Describe {
        report(&["members", "offsets", "topology", "verbose"], "without --describe")?;
    }
    if !matches!(action, Action::Describe | Action::List) {
        report(&["state"], "without --describe or --list")?;
    }
    if action != Action::List {
        report(&["type"], "without --list")?;
    }
    if !matches!(action, Action::ResetOffsets | Action::ExportOffsets) {
        let condition = "without --reset-offsets or --export-offsets";
        report(TARGETS, condition)?;
        report(&["all-topics"], condition)?;
    }
    Ok(())
}
