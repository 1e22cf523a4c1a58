//! `kafka-topics` and `streamkeeper topics`. The latter also accepts the action and topics as positional arguments.

mod describe;
pub(super) mod spec;
mod usage;

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, ErrorCode, topic_names};
use streamkeeper_client::admin::{ByTopic, ConfigResourceType, TopicDescription};
use streamkeeper_protocol::tags::Protection;

use self::spec::{ACTIONS, CONFIG, DELETE_CONFIG, EXCLUDE_INTERNAL, FORCE, IF_EXISTS, IF_NOT_EXISTS};
use super::advice::Missing;
use super::command::{self, Invocation};
use super::common_options::{ALTER, CREATE, DELETE, TOPIC};
use super::config_names::check_name;
use super::error::{Failure, without_class};
use super::options::Options;
use super::output::Output;
use super::scope::{reject_glob, whole_name_regex};
use super::style::Style;
use super::table::{Table, Width};
use super::{ToolError, operands};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    List,
    Describe,
    Create,
    Alter,
    Delete,
}

type Session = command::Session<()>;

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let action = usage::check(&invocation.options)?;
    let report = |output: &mut Output, message: String| output.error("Error while executing topic command : ", message);
    invocation.with_admin((), &report, async |session| execute(session, action).await)
}

/// Interprets positional arguments such as `delete a b`: an action followed by topics.
fn action_and_topics(options: &mut Options) -> Result<(), ToolError> {
    if let Some(flag) = options.given(ACTIONS).first() {
        // Without this check, `alter orders --delete retention.ms` would treat all three arguments as topics to delete.
        if let Some(word) = options.positional.first().filter(|word| ACTIONS.iter().any(|action| action.long == *word))
        {
            let text = format!("'{word}' and --{flag} are both actions; use --topic for a topic named {word}");
            return Err(ToolError::Usage(text));
        }
    } else {
        operands::take_action(options, ACTIONS, spec::NATIVE.subcommands)?;
    }
    operands::check_topics(options, options.has(CREATE))?;
    operands::topic_operands(options)
}

async fn execute(session: &mut Session, action: Action) -> Result<(), ToolError> {
    protect_applications(session);
    match action {
        Action::List => list(session).await,
        Action::Describe => describe::run(session).await,
        Action::Create => create(session).await,
        Action::Alter => alter(session).await,
        Action::Delete => {
            let topics = selected_topics(session).await?;
            let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
            let deleted = session.admin.delete_topics(&names).await?;
            report(session, deleted, |output, name| output.confirm(format_args!("Deleted topic {name}.")));
            Ok(())
        }
    }
}

/// Has the broker refuse what would break an application. One of Kafka's scripts cannot be forced, so it does not ask.
pub(super) fn protect_applications(session: &mut Session) {
    if session.options.style == Style::Native {
        session.admin.protection = if session.options.has(FORCE) { Protection::Forced } else { Protection::Strict };
    }
}

async fn list(session: &mut Session) -> Result<(), ToolError> {
    let mut table = Table::new(&[("TOPIC", Width::Unpadded)]);
    let all_topics = session.admin.list_topics().await?;
    let matched = match_topics(all_topics, &session.options)?;
    for topic in matched.into_values().flatten() {
        if !(topic.is_internal && session.options.has(EXCLUDE_INTERNAL)) {
            table.row([topic.name.into()]);
        }
    }
    session.output.table_without_header(&table);
    Ok(())
}

async fn create(session: &mut Session) -> Result<(), ToolError> {
    let topics = usage::new_topics(&session.options)?;
    let mut created = session.admin.create_topics(&topics).await?;
    if session.options.has(IF_NOT_EXISTS) {
        let already_exists = |result: &Result<(), streamkeeper_client::AdminError>| {
            result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::TopicAlreadyExists))
        };
        created.retain(|_, result| !already_exists(result));
    }
    report(session, created, |output, name| output.notice(format_args!("Created topic {name}.")));
    Ok(())
}

async fn alter(session: &mut Session) -> Result<(), ToolError> {
    let mut topics = selected_topics(session).await?;
    let partition_count = usage::partitions(&session.options)?;
    // The two changes are separate requests. A topic gets neither if one of them is invalid.
    if let Some(count) = partition_count
        && session.options.has_any(&[CONFIG, DELETE_CONFIG])
    {
        let counts = topics.iter().map(|topic| (topic.name.as_str(), count)).collect_map();
        let validated = session.admin.validate_partitions(&counts).await?;
        topics.retain(|topic| validated.get(&topic.name).is_some_and(Result::is_ok));
        report(session, validated, |_, _| ());
    }

    if let Some(topic) = topics.first() {
        for name in session.options.values(DELETE_CONFIG).to_vec() {
            check_name(session, ConfigResourceType::Topic, &topic.name, name.trim()).await?;
        }
    }
    let options = &session.options;
    let values = usage::configs(options)?;
    let set = values.iter().map(|(name, value)| (*name, Some(value.as_str())));
    let unset = options.values(DELETE_CONFIG).iter().map(|name| (name.trim(), None));
    let configs: BTreeMap<&str, Option<&str>> = unset.chain(set).collect_map();
    if !configs.is_empty() {
        let mut altered = ByTopic::new();
        for topic in &topics {
            altered.insert(topic.name.clone(), session.admin.alter_topic_configs(&topic.name, &configs).await);
        }
        topics.retain(|topic| altered.get(&topic.name).is_some_and(Result::is_ok));
        report(session, altered, |output, name| output.confirm(format_args!("Updated the configs of topic {name}.")));
    }
    if let Some(count) = partition_count {
        let counts = topics.iter().map(|topic| (topic.name.as_str(), count)).collect_map();
        let altered = session.admin.create_partitions(&counts).await?;
        report(session, altered, |output, name| output.confirm(format_args!("Added partitions to topic {name}.")));
    }
    Ok(())
}

/// Reports the result for each topic.
fn report(session: &mut Session, results: ByTopic<()>, on_success: fn(&mut Output, &str)) {
    for (name, result) in results {
        match result {
            Ok(()) => on_success(&mut session.output, &name),
            Err(error) => {
                session
                    .output
                    .error("Error while executing topic command : ", without_class(&error).text(session.options.style));
            }
        }
    }
}

/// Returns the topics that `--topic` selects, or all topics without it. An argument without a match is an error unless
/// `--if-exists` is given.
async fn selected_topics(session: &mut Session) -> Result<Vec<TopicDescription>, ToolError> {
    let all_topics = session.admin.list_topics().await?;
    let mut topics = BTreeMap::new();
    for (argument, matched) in match_topics(all_topics, &session.options)? {
        // The empty argument stands for all topics. A cluster without topics is not an error.
        let must_match = !argument.is_empty() && !session.options.has(IF_EXISTS);
        if must_match && matched.is_empty() {
            let failure = Failure::new(format!("Topic '{argument}' does not exist as expected"));
            return Err(failure.lacking(Missing::Topic(argument)).into());
        }
        if matched.is_empty() && is_literal_name(&argument, &session.options) {
            // The listing omits the topics that the client may not describe, so it does not prove that one is absent.
            let described = session.admin.describe_topics(&[argument.as_str()]).await?;
            let mut errors = described.into_values().filter_map(Result::err);
            if let Some(error) = errors.find(|error| !error.is_unknown_topic()) {
                return Err(error.into());
            }
        }
        topics.extend(matched.into_iter().map(|topic| (topic.name.clone(), topic)));
    }
    Ok(topics.into_values().collect())
}

/// Maps each argument to the topic with that name or, failing that, to all topics that match it as a regex. Without
/// arguments, returns all topics under an empty key.
fn match_topics(
    all_topics: BTreeMap<String, TopicDescription>,
    options: &Options,
) -> Result<BTreeMap<String, Vec<TopicDescription>>, ToolError> {
    let arguments = options.values(TOPIC);
    if arguments.is_empty() {
        return Ok(BTreeMap::from([(String::new(), all_topics.into_values().collect())]));
    }
    let mut matched = BTreeMap::new();
    for argument in arguments.iter().flat_map(|list| list.split(',')).map(str::trim).filter(|name| !name.is_empty()) {
        let topics = if let Some(topic) = all_topics.get(argument) {
            vec![topic.clone()]
        } else if is_literal_name(argument, options) {
            Vec::new()
        } else {
            reject_glob(options.style, argument).map_err(ToolError::Usage)?;
            let pattern = whole_name_regex(argument)
                .map_err(|_| ToolError::failed(format!("{argument} is not a valid regular expression.")))?;
            all_topics.values().filter(|topic| pattern.is_match(&topic.name)).cloned().collect()
        };
        matched.insert(argument.to_owned(), topics);
    }
    Ok(matched)
}

/// A native command that changes topics never treats a valid name as a regex, because `a.b` would select `a-b`.
/// Kafka's form, such as `--delete --topic a.b`, does.
fn is_literal_name(argument: &str, options: &Options) -> bool {
    let is_kafka_form = options.order.contains(&TOPIC) && options.order.iter().any(|name| ACTIONS.contains(name));
    !is_kafka_form && options.has_any(&[ALTER, DELETE]) && topic_names::validation_error(argument).is_none()
}
