//! Interprets positional arguments, and recognizes those that were meant as an action or a count, as in `backup list`
//! and `topics create orders 3`.

use streamkeeper_base::config::did_you_mean;

use super::ToolError;
use super::common_options::{LIST, TOPIC};
use super::options::Options;
use super::spec::{CommandSpec, Name};

/// The words that are not taken for a name or a path.
const ACTIONS: [&str; 10] = ["alter", "create", "delete", "describe", "help", "list", "ls", "remove", "rm", "show"];
/// The words that are not taken for a path, although they are plausible names of topics and groups.
const PATH_ACTIONS: [&str; 16] = [
    "check", "compact", "info", "init", "inspect", "latest", "now", "prune", "repair", "restore", "run", "start",
    "status", "stop", "verify", "version",
];
/// The words that are not taken for one of several names.
const NOUNS: [&str; 4] = ["group", "groups", "topic", "topics"];
/// A longer number in a path is probably a date.
const COUNT_DIGITS_MAX: usize = 3;

/// Rejects all positional arguments. If they were allowed, `--delete --group a b` would delete `a` and silently ignore
/// `b`.
pub(super) fn no_operands(options: &mut Options) -> Result<(), ToolError> {
    match options.positional.first() {
        Some(argument) => Err(ToolError::Usage(format!("Unexpected argument '{argument}'"))),
        None => Ok(()),
    }
}

/// Treats the positional arguments as values of `--topic`.
pub(super) fn topic_operands(options: &mut Options) -> Result<(), ToolError> {
    check_topics(options, false)?;
    let topics = std::mem::take(&mut options.positional);
    if !topics.is_empty() {
        options.add(TOPIC, topics);
    }
    Ok(())
}

/// Treats one positional argument as the value of the option `name`.
pub(super) fn single_operand(options: &mut Options, name: Name) -> Result<(), ToolError> {
    if !options.positional.is_empty() && !options.has(name) {
        let value = options.positional.remove(0);
        options.add(name, [value]);
    }
    no_operands(options)
}

/// Removes the word that selects an action. The default is `list`.
pub(super) fn take_action_word(options: &mut Options) -> String {
    if options.positional.is_empty() { LIST.to_string() } else { options.positional.remove(0) }
}

/// Treats the first positional argument as the flag with that name. An error lists `subcommands`, or else `actions`.
pub(super) fn take_action(
    options: &mut Options,
    actions: &[Name],
    subcommands: &[CommandSpec],
) -> Result<Name, ToolError> {
    let word = take_action_word(options);
    let Some(&action) = actions.iter().find(|action| action.long == word) else {
        return Err(unknown_action(&word, actions, subcommands));
    };
    options.add(action, []);
    Ok(action)
}

pub(super) fn unknown_action(word: &str, actions: &[Name], subcommands: &[CommandSpec]) -> ToolError {
    let names: Vec<&str> = match subcommands {
        [] => actions.iter().map(|action| action.long).collect(),
        _ => subcommands.iter().map(|subcommand| subcommand.name).collect(),
    };
    let suggestion = did_you_mean(word, names.iter().copied());
    ToolError::Usage(format!("'{word}' is not a valid action{suggestion}; use one of {}", names.join(", ")))
}

fn is_among(word: &str, words: &[&str]) -> bool {
    words.iter().any(|other| other.eq_ignore_ascii_case(word))
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Rejects a path that reads as an action or a count.
pub fn check_path(word: &str) -> Result<(), String> {
    let meaning = if is_among(word, &ACTIONS) || is_among(word, &PATH_ACTIONS) {
        "an action"
    } else if is_number(word) && word.len() <= COUNT_DIGITS_MAX {
        "a count"
    } else {
        return Ok(());
    };
    Err(format!("it reads as {meaning}, but this command takes a path here; for that path, write ./{word}"))
}

/// Rejects a name that reads as an action.
pub fn check_name(word: &str) -> Result<(), String> {
    if is_among(word, &ACTIONS) {
        return Err(format!(
            "'{word}' reads as an action, but a name is expected here; for that name, put -- before it"
        ));
    }
    Ok(())
}

/// Checks the positional arguments of a native command that precede `--`.
pub(super) fn check(spec: &CommandSpec, options: &Options) -> Result<(), ToolError> {
    let has_actions = !spec.subcommands.is_empty() || spec.has_option(LIST);
    let starts_with_action = has_actions && !options.order.iter().any(|name| ACTIONS.contains(&name.long));
    let mut operands = options.unescaped().iter().skip(usize::from(starts_with_action));
    operands.try_for_each(|word| check_name(word)).map_err(ToolError::Usage)
}

/// Rejects a noun among several positional names, as in `topics create topic orders`.
pub(super) fn check_nouns(options: &Options) -> Result<(), ToolError> {
    match options.unescaped().iter().find(|word| is_among(word, &NOUNS)) {
        Some(word) if options.positional.len() > 1 => Err(ToolError::Usage(format!(
            "'{word}' reads as a keyword, but only names are expected here; omit it or, for that name, put -- before it"
        ))),
        _ => Ok(()),
    }
}

/// Rejects a noun or a number among positional topics.
pub(super) fn check_topics(options: &Options, is_create: bool) -> Result<(), ToolError> {
    check_nouns(options)?;
    let names = options.unescaped().iter().map(|word| word.split(':').next().unwrap_or_default());
    let (numbers, topics): (Vec<&str>, Vec<&str>) = names.partition(|name| is_number(name));
    let Some(number) = numbers.first() else { return Ok(()) };
    let example = match topics.first() {
        Some(topic) if is_create => format!(" for {number} partitions, write {topic}:{number};"),
        _ => String::new(),
    };
    Err(ToolError::Usage(format!(
        "'{number}' reads as a count, but a topic is expected here;{example} for a topic with that name, use --topic \
         {number}"
    )))
}
