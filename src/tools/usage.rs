//! Validates the options of the group tools. The error messages match Kafka's. `--export-offsets`, and `--by-duration`
//! and `--shift-by` for share groups, follow KIP-1359.

use super::command::no_positional;
use super::options::Options;
use super::scope::parse_topics;
use super::{Tool, ToolError, list};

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
    ImportOffsets,
}

/// The actions, in the order in which their options are validated.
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
const TARGETS: [&str; 8] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"];

/// Options that conflict with `--export-offsets`.
const NOT_WITH_EXPORT: [&str; 16] = [
    "list",
    "describe",
    "delete",
    "reset-offsets",
    "delete-offsets",
    "all-groups",
    "dry-run",
    "execute",
    "export",
    "from-file",
    "members",
    "offsets",
    "output",
    "state",
    "topology",
    "verbose",
];

/// Validates the options and returns the action they select.
pub(super) fn check(tool: Tool, options: &Options) -> Result<Action, ToolError> {
    let action = Validator { tool, options }.check().map_err(ToolError::Usage)?;
    // Reject invalid values before connecting to a broker.
    parse_topics(options.values(tool.topic_options()[0]))?;
    options.number::<i64>("to-offset")?;
    options.number::<i64>("shift-by")?;
    list::check(tool, options)?;
    Ok(action)
}

/// Interprets positional arguments such as `describe billing`. The default action is `list`.
pub(super) fn action_and_groups(options: &mut Options) -> Result<(), ToolError> {
    if ACTIONS.iter().any(|(name, _)| options.has(name)) {
        return no_positional(options);
    }
    let mut arguments = std::mem::take(&mut options.positional).into_iter();
    let first = arguments.next().unwrap_or_else(|| "list".to_owned());
    let Some((action, _)) = ACTIONS.iter().find(|(name, action)| *name == first && *action != Action::ValidateRegex)
    else {
        return Err(ToolError::Usage(format!(
            "'{first}' is not a valid action; use one such as list, describe or delete"
        )));
    };
    options.add(action, []);
    for group_id in arguments {
        options.add("group", [group_id]);
    }
    Ok(())
}

/// Validates the options of `streamkeeper groups` when no group type is given.
pub(super) fn check_any_type(tool: Tool, options: &Options) -> Result<Action, ToolError> {
    let validator = Validator { tool, options };
    let reject = |others: &[&str], action| {
        others.iter().try_for_each(|other| validator.check_conflict(other, action)).map_err(ToolError::Usage)
    };
    if options.has("list") {
        reject(&["describe", "delete", "group", "state"], "list")?;
        return list::check_kafka_groups(tool, options);
    }
    let Some(action) = ["describe", "delete"].into_iter().find(|action| options.has(action)) else {
        return Err(ToolError::Usage(
            "This action requires a group type: streamkeeper groups consumer|share|streams".to_owned(),
        ));
    };
    reject(&["consumer", "share", "streams", "group-type", "protocol"], action)?;
    if !options.has("group") {
        return Err(ToolError::Usage(format!("Missing group. Example: streamkeeper groups {action} billing")));
    }
    check(Tool::Consumer, options)
}

/// Returns warnings for options that Kafka's tools accept but ignore with this action.
pub(super) fn unused_option_warnings(action: Action, options: &Options) -> impl Iterator<Item = String> {
    use Action::{Describe, ExportOffsets, List, ResetOffsets};
    let has_target = matches!(action, ResetOffsets | ExportOffsets);
    let rules: [(&[&str], bool, &str); 6] = [
        (&["members", "offsets", "topology", "verbose"], action != Describe, "without --describe"),
        (&["state"], !matches!(action, Describe | List), "without --describe or --list"),
        (&["type"], action != List, "without --list"),
        (&TARGETS, !has_target, "without --reset-offsets or --export-offsets"),
        (&["all-topics"], !has_target, "without --reset-offsets or --export-offsets"),
        (&["topic", "input-topic"], action == ResetOffsets && options.has("from-file"), "with --from-file"),
    ];
    let unused = rules.into_iter().filter(|(_, is_unused, _)| *is_unused);
    unused.flat_map(move |(names, _, condition)| {
        let present = names.iter().filter(move |name| options.has(name));
        present.map(move |name| format!("WARN --{name} has no effect {condition}."))
    })
}

struct Validator<'a> {
    tool: Tool,
    options: &'a Options,
}

impl Validator<'_> {
    fn has(&self, name: &str) -> bool {
        self.options.has(name)
    }

    fn has_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.has(name))
    }

    fn check(&self) -> Result<Action, String> {
        let actions: Vec<Action> =
            ACTIONS.iter().filter(|(name, _)| self.has(name)).map(|(_, action)| *action).collect();
        for action in &actions {
            match action {
                Action::Describe => self.describe()?,
                Action::Delete => self.delete()?,
                Action::DeleteOffsets => self.delete_offsets()?,
                Action::ResetOffsets => self.reset_offsets()?,
                Action::ExportOffsets => self.export_offsets()?,
                _ => {}
            }
        }
        self.at_most_one_of(&TARGETS)?;
        self.at_most_one_of(&["group", "all-groups"])?;
        self.only_with_reset()?;
        let [topic, _] = self.tool.topic_options();
        for (option, action) in [("group", "list"), (topic, "list"), (topic, "describe")] {
            self.check_conflict(option, action)?;
        }
        match actions[..] {
            [action] => Ok(action),
            _ => Err(format!("Command must include exactly one action: {}", self.tool.actions())),
        }
    }

    fn describe(&self) -> Result<(), String> {
        let views: &[&str] = match self.tool {
            Tool::Streams => &["members", "offsets", "state", "topology"],
            _ => &["members", "offsets", "state"],
        };
        self.require_any("describe", &["all-groups", "group"])?;
        if views.iter().filter(|view| self.has(view)).count() > 1 {
            return Err(format!("Option [describe] takes at most one of these options: {}", bracketed_list(views)));
        }
        match self.options.value("state") {
            Some(_) => Err("Option [describe] does not take a value for [state]".to_owned()),
            None => Ok(()),
        }
    }

    fn delete(&self) -> Result<(), String> {
        let scopes = self.tool.topic_options();
        match self.tool {
            Tool::Share if !self.has_any(&["group", "all-groups"]) => {
                Err("Option [delete] takes the options [group] or [all-groups].".to_owned())
            }
            Tool::Share if self.has("group") && self.has("all-groups") => {
                Err("Option [delete] takes either [group] or [all-groups], not both.".to_owned())
            }
            Tool::Share if self.has_any(&scopes) => {
                Err("Option [delete] does not take the options [topic] or [all-topics].".to_owned())
            }
            Tool::Share => Ok(()),
            _ => {
                self.require_any("delete", &["all-groups", "group"])?;
                let message = match self.tool {
                    Tool::Streams => {
                        "Kafka Streams does not support topic-specific offset deletion from a streams group."
                    }
                    _ => "The consumer does not support topic-specific offset deletion from a consumer group.",
                };
                if self.has_any(&scopes) { Err(message.to_owned()) } else { Ok(()) }
            }
        }
    }

    fn delete_offsets(&self) -> Result<(), String> {
        let prefix = "Option [delete-offsets] takes the";
        let [topic, all_topics] = self.tool.topic_options();
        let has_scope = self.has(topic) || (self.tool == Tool::Streams && self.has(all_topics));
        let has_partitions = self.options.values(topic).iter().any(|argument| argument.contains(':'));
        match self.tool {
            Tool::Share if has_partitions => {
                Err("The offsets of a share group can be deleted only for whole topics; omit the partitions."
                    .to_owned())
            }
            _ if self.has("group") && has_scope => {
                self.at_most_one_of(&[topic, all_topics])?;
                self.require_single_group("delete-offsets")
            }
            Tool::Streams => {
                Err(format!("{prefix} [group] and one of these options: [all-input-topics], [input-topic]"))
            }
            Tool::Share => Err(format!("{prefix} following options: [group], [topic]")),
            _ => Err(format!("{prefix} following options: [topic], [group]")),
        }
    }

    fn reset_offsets(&self) -> Result<(), String> {
        if self.has("dry-run") && self.has("execute") {
            return Err("Option [reset-offsets] only accepts one of [execute] and [dry-run]".to_owned());
        }
        if self.tool != Tool::Consumer && !self.has_any(&["dry-run", "execute"]) {
            return Err("Option [reset-offsets] takes the option: [execute] or [dry-run]".to_owned());
        }
        if self.tool == Tool::Share {
            if !self.has("group") {
                return Err("Option [reset-offsets] takes the option: [group]".to_owned());
            }
            self.require_single_group("reset-offsets")?;
            self.check_conflict("all-topics", "from-file")?;
        }
        self.require_any("reset-offsets", &["all-groups", "group"])?;
        self.at_most_one_of(&TARGETS)?;
        let [topic, all_topics] = self.tool.topic_options();
        if self.tool == Tool::Share {
            self.require_any("reset-offsets", &[all_topics, "from-file", topic])?;
            self.at_most_one_of(&[topic, all_topics])?;
            return self.require_target("reset-offsets", true);
        }
        self.at_most_one_of(&[topic, all_topics])?;
        if !self.has_any(&[topic, all_topics, "from-file"]) {
            return Err(format!("One of the reset scopes should be defined: --{all_topics}, --{topic}."));
        }
        if self.has_any(&TARGETS) {
            return Ok(());
        }
        // The order matches Kafka's message.
        let scenarios = "[to-datetime], [from-file], [shift-by], [to-offset], [to-earliest], [to-current], [to-latest]";
        Err(format!("Option '[reset-offsets]' requires one of the following scenarios: [{scenarios}, [by-duration]]"))
    }

    fn export_offsets(&self) -> Result<(), String> {
        for other in NOT_WITH_EXPORT {
            self.check_conflict("export-offsets", other)?;
        }
        if !self.has("group") {
            return Err("Option [export-offsets] takes the option: [group]".to_owned());
        }
        self.require_single_group("export-offsets")?;
        let [topic, all_topics] = self.tool.topic_options();
        self.require_any("export-offsets", &[all_topics, topic])?;
        self.at_most_one_of(&[topic, all_topics])?;
        self.at_most_one_of(&TARGETS)?;
        self.require_target("export-offsets", false)
    }

    /// Rejects options that are valid only with `--reset-offsets`. Ignoring them would be dangerous:
    /// `--delete --dry-run` would delete the group.
    fn only_with_reset(&self) -> Result<(), String> {
        if self.has_any(&["dry-run", "execute"]) && !self.has("reset-offsets") {
            return Err("Only Option [reset-offsets] accepts [execute] or [dry-run]".to_owned());
        }
        if self.has("export") && !self.has("reset-offsets") {
            return Err("Only Option [reset-offsets] accepts [export]".to_owned());
        }
        self.check_conflict("export", "output")?;
        self.internal_topics()
    }

    fn internal_topics(&self) -> Result<(), String> {
        for option in ["delete-all-internal-topics", "delete-internal-topic"] {
            if self.has(option) && self.has("reset-offsets") && !self.has("execute") {
                return Err(format!("Option [{option}] takes [execute] when [reset-offsets] is used."));
            }
        }
        if self.has("delete-internal-topic") && !self.has("reset-offsets") {
            return Err("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.".to_owned());
        }
        if self.has("delete-all-internal-topics") {
            self.require_any("delete-all-internal-topics", &["delete", "reset-offsets"])?;
        }
        Ok(())
    }

    fn require_any(&self, action: &str, names: &[&str]) -> Result<(), String> {
        if self.has_any(names) {
            return Ok(());
        }
        Err(format!("Option [{action}] takes one of these options: {}", bracketed_list(names)))
    }

    fn require_target(&self, action: &str, with_file: bool) -> Result<(), String> {
        let mut targets: Vec<&str> = TARGETS.into_iter().filter(|name| with_file || *name != "from-file").collect();
        targets.sort_unstable();
        self.require_any(action, &targets)
    }

    fn require_single_group(&self, action: &str) -> Result<(), String> {
        match self.options.values("group") {
            [] | [_] => Ok(()),
            groups => {
                let groups = groups.join(", ");
                Err(format!("Option [{action}] supports only one [group] at a time, but found: [{groups}]"))
            }
        }
    }

    fn at_most_one_of(&self, names: &[&str]) -> Result<(), String> {
        let mut present = names.iter().filter(|name| self.has(name));
        match (present.next(), present.next()) {
            (Some(first), Some(second)) => self.check_conflict(first, second),
            _ => Ok(()),
        }
    }

    fn check_conflict(&self, option: &str, other: &str) -> Result<(), String> {
        if self.has(option) && self.has(other) {
            return Err(format!("Option \"[{option}]\" can't be used with option \"[{other}]\""));
        }
        Ok(())
    }
}

fn bracketed_list(names: &[&str]) -> String {
    names.iter().map(|name| format!("[{name}]")).collect::<Vec<_>>().join(", ")
}
