//! `kafka-configs` and `streamkeeper configs`. Kafka's counterpart is `ConfigCommand`.

mod changes;
mod entity;
mod quotas;
mod resources;
pub(super) mod spec;

use streamkeeper_base::types::access::EntityName;

use self::changes::Changes;
use self::entity::{EntityType, Kind, Target};
use self::spec::{ADD_CONFIG, ADD_CONFIG_FILE, ALL, DELETE_CONFIG, ENTITY_NAME, ENTITY_TYPE};
use super::ToolError;
use super::admin_command::require_address;
use super::command::{self, Invocation};
use super::common_options::{ALTER, DESCRIBE};
use super::options::Options;
use super::output::Output;
use super::rules::reject_if;
use super::style::Style;

type Session = command::Session<()>;

fn run(mut invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let options = &invocation.options;
    let style = options.style;
    let entity = Target::parse(options)?;
    let changes = parse_changes(options, &entity, &mut invocation.output)?;
    let may_be_secret = changes.as_ref().is_some_and(Changes::may_be_secret);
    let secret = if may_be_secret { options.value(ADD_CONFIG) } else { None };
    let command_line = command_line(invocation.arguments, secret);
    let report = |output: &mut Output, message: String| {
        if style == Style::Kafka {
            output.stderr_error("", format_args!("Error while executing config command with args '{command_line}'"));
        }
        output.stderr_error("", message);
    };
    invocation.with_admin((), &report, async |session| match &changes {
        Some(changes) => alter(session, &entity, changes).await,
        None => describe(session, &entity).await,
    })
}

/// Joins the arguments for an error message, without the value `secret`.
fn command_line(arguments: &[String], secret: Option<&str>) -> String {
    let hide = |argument: &String| match secret.and_then(|secret| argument.strip_suffix(secret)) {
        Some(option) => format!("{option}[hidden]"),
        None => argument.clone(),
    };
    arguments.iter().map(hide).collect::<Vec<_>>().join(" ")
}

/// Rejects positional arguments without quoting them, because they may be the rest of an unquoted password.
fn reject_positional(options: &mut Options) -> Result<(), ToolError> {
    reject_if(!options.positional.is_empty(), "Unexpected argument without an option; quote values that contain spaces")
}

/// Interprets `describe TYPE [NAME]`, `set TYPE NAME KEY=VALUE…` and `unset TYPE NAME KEY…`. The pairs of `set` remain
/// as the positional arguments.
fn short_form(options: &mut Options) -> Result<(), ToolError> {
    if options.has(DESCRIBE) || options.has(ALTER) {
        return reject_positional(options);
    }
    let mut words = std::mem::take(&mut options.positional).into_iter();
    let action = words.next().unwrap_or_default();
    reject_if(
        !["describe", "set", "unset", "alter"].contains(&action.as_str()),
        "The action must be describe, set or unset, as in: streamkeeper configs describe topic orders",
    )?;

    if !entity::is_selected(options) {
        let entity_type = words.next().and_then(|word| EntityType::from_word(&word)).ok_or_else(|| {
            let types = "topic, group, broker, broker-logger, client-metrics, user, client or ip";
            ToolError::Usage(format!("'{action}' must be followed by an entity type: {types}"))
        })?;
        options.add(ENTITY_TYPE, [entity_type.plural.to_owned()]);
        if let Some(name) = words.next() {
            reject_if(
                action == "set" && name.contains('=') && words.len() == 0,
                "'set' needs a name before KEY=VALUE, or an option such as --broker-defaults in place of the type",
            )?;
            options.add(ENTITY_NAME, [name]);
            options.order.push(ENTITY_NAME);
        }
    }

    let flag = if action == "describe" { DESCRIBE } else { ALTER };
    options.add(flag, []);
    options.positional = words.collect();
    let has_configs = !options.positional.is_empty();
    match action.as_str() {
        "set" => reject_if(!has_configs && !options.has(ADD_CONFIG_FILE), "'set' needs at least one KEY=VALUE"),
        "unset" => {
            let keys = std::mem::take(&mut options.positional);
            reject_if(keys.iter().any(|key| key.contains('=')), "'unset' takes config names without values")?;
            options.add(DELETE_CONFIG, keys);
            reject_if(!has_configs, "'unset' needs the entity's name and at least one config name")
        }
        _ => reject_positional(options),
    }
}

/// Checks that the options give an address and select a valid entity.
fn check_entity(options: &Options) -> Result<(), ToolError> {
    require_address(options, "Either --bootstrap-server or --bootstrap-controller must be specified.")?;
    Target::parse(options)?;
    Ok(())
}

/// Returns the changes of `--alter`, or `None` for `--describe`.
fn parse_changes(options: &Options, entity: &Target, output: &mut Output) -> Result<Option<Changes>, ToolError> {
    if !options.has(ALTER) {
        return Ok(None);
    }
    if options.has(ALL) {
        reject_if(options.style == Style::Native, "--all can only be used with 'describe'")?;
        output.warning("WARN --all has no effect with --alter");
    }
    Changes::parse(options, entity, output).map(Some)
}

async fn describe(session: &mut Session, entity: &Target) -> Result<(), ToolError> {
    match entity.entity_type.kind {
        Kind::Resource(resource_type) => resources::describe(session, entity, resource_type).await,
        Kind::Quota(_) => quotas::describe(session, entity).await,
    }
}

async fn alter(session: &mut Session, entity: &Target, changes: &Changes) -> Result<(), ToolError> {
    let name = entity.name.as_ref().and_then(EntityName::text);
    // A rejection is the reason why the changes were not sent. Kafka's tool prints it without the usual error prefix.
    let rejection = match changes {
        Changes::Configs(resource_type, changes) => {
            resources::alter(session, *resource_type, name.unwrap_or_default(), changes).await?
        }
        Changes::Quotas(changes) => quotas::alter(session, entity, changes).await?,
        Changes::Credentials(changes) => {
            session.admin.alter_credentials(name.unwrap_or_default(), changes).await?;
            None
        }
    };
    let entity_type = entity.entity_type;
    match (rejection, name) {
        (Some(text), _) => session.output.stderr_error("", text),
        (None, Some(name)) => {
            session.output.notice(format_args!("Completed updating config for {} {name}.", entity_type.singular()));
        }
        (None, None) => {
            let plural = entity_type.plural;
            session.output.notice(format_args!("Completed updating default config for {plural} in the cluster."));
        }
    }
    Ok(())
}
