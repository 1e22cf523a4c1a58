//! Parses and validates the changes of `--alter`. Values may be secrets, so errors quote only names and quotas.

use std::collections::BTreeMap;

use streamkeeper_base::types::access::EntityName;
use streamkeeper_base::types::{CollectMap, ScramMechanism};
use streamkeeper_client::admin::{ConfigResourceType, NewCredential};

use super::entity::{IPS, Kind, Target};
use super::spec::{ADD_CONFIG, ADD_CONFIG_FILE, DELETE_CONFIG};
use crate::ToolError;
use crate::options::Options;
use crate::output::Output;
use crate::rules::reject_if;
use crate::style::Style;

const CLIENT_QUOTAS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
const IP_QUOTA: &str = "connection_creation_rate";

/// A config's name and its new value, or `None` to delete it.
type Change = (String, Option<String>);

/// The changes to one entity, by the API that applies them. A value of `None` is a deletion.
pub(super) enum Changes {
    Configs(ConfigResourceType, Vec<Change>),
    Quotas(Vec<(String, Option<f64>)>),
    Credentials(Vec<(ScramMechanism, Option<NewCredential>)>),
}

impl Changes {
    pub(super) fn parse(options: &Options, entity: &Target, output: &mut Output) -> Result<Self, ToolError> {
        let changes = read(options)?;
        if let Kind::Resource(resource_type) = entity.entity_type.kind {
            return Ok(Self::Configs(resource_type, changes));
        }
        check_names(entity, &changes)?;
        let mut credentials = Vec::new();
        for (name, value) in &changes {
            if let Some(mechanism) = ScramMechanism::from_name(name) {
                let credential = match value {
                    Some(text) => Some(credential(name, text, options.style, output)?),
                    None => None,
                };
                credentials.push((mechanism, credential));
            }
        }
        if credentials.is_empty() {
            return changes.into_iter().map(quota).collect::<Result<_, _>>().map(Self::Quotas);
        }
        reject_if(
            entity.name == Some(EntityName::Default),
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
             --bootstrap-server.",
        )?;
        reject_if(
            credentials.len() < changes.len(),
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.",
        )?;
        Ok(Self::Credentials(credentials))
    }

    /// Whether the values may contain a password or a key.
    pub(super) fn may_be_secret(&self) -> bool {
        matches!(self, Self::Credentials(_) | Self::Configs(ConfigResourceType::Broker, _))
    }
}

/// Collects the deletions, followed by the configs to set. The last value of a name wins.
fn read(options: &Options) -> Result<Vec<Change>, ToolError> {
    let has_option = options.has_any(&[ADD_CONFIG, ADD_CONFIG_FILE, DELETE_CONFIG]);
    reject_if(
        !has_option && options.positional.is_empty(),
        "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter",
    )?;

    let file = options.settings_in_file(ADD_CONFIG_FILE)?;
    let mut pairs: BTreeMap<&str, &str> = file.iter().map(|setting| (&*setting.key, &*setting.value)).collect_map();
    if let Some(list) = options.value(ADD_CONFIG) {
        pairs.extend(parse_list(list)?);
    }
    for (pair, number) in options.positional.iter().zip(1..) {
        let invalid =
            || ToolError::Usage(format!("Config {number} is not KEY=VALUE; quote values that contain spaces"));
        let (name, value) = pair.split_once('=').ok_or_else(invalid)?;
        pairs.insert(name, without_brackets(value));
    }

    let is_valid = |char: char| char.is_ascii_alphanumeric() || "$._-".contains(char);
    if let Some(name) = pairs.keys().find(|name| !name.chars().all(is_valid)) {
        // Show only the start of the name. After a mistyped separator, as in `SCRAM-SHA-256:[password=…]`, the rest
        // is the value, which may be a secret.
        let shown = name.split_inclusive(['[', '=', ':']).next().unwrap_or(name);
        return Err(ToolError::Usage(format!("Invalid character found for config key: {shown}")));
    }

    let deleted = options.values(DELETE_CONFIG).iter().flat_map(|list| list.split(',')).filter(|name| !name.is_empty());
    let set = pairs.into_iter().map(|(name, value)| (name.to_owned(), Some(options.config_value(name, value))));
    Ok(deleted.map(|name| (name.trim().to_owned(), None)).chain(set).collect())
}

/// Parses `a=1,b=[2,3]`.
fn parse_list(list: &str) -> Result<Vec<(&str, &str)>, ToolError> {
    let mut pairs = Vec::new();
    for pair in split_outside_brackets(list.trim_end_matches(','), ',') {
        let [name, value] = split_outside_brackets(pair, '=')[..] else {
            return Err(ToolError::Usage(
                "Invalid entity config: all configs to be added must be in the format \"key=val\" or  \
                 \"key=[val1,val2]\" to group values which contain commas."
                    .to_owned(),
            ));
        };
        let value = without_brackets(value.trim()).trim();
        // Reject brackets inside a value. Kafka's tool drops them, and so stores a different password or regex.
        reject_if(
            value.contains(['[', ']']),
            "A value in --add-config cannot contain brackets, except for one pair around it; use --add-config-file",
        )?;
        pairs.push((name.trim(), value));
    }
    Ok(pairs)
}

fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut is_inside = false;
    let mut parts = Vec::new();
    let mut start = 0;
    for (index, char) in text.char_indices() {
        match char {
            '[' => is_inside = true,
            ']' => is_inside = false,
            _ if char == separator && !is_inside => {
                parts.extend(text.get(start..index));
                start = index + char.len_utf8();
            }
            _ => {}
        }
    }
    parts.extend(text.get(start..));
    parts
}

fn without_brackets(value: &str) -> &str {
    value.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(value)
}

/// Rejects config names that do not apply to the entity, which is a user, client or IP address.
fn check_names(entity: &Target, changes: &[Change]) -> Result<(), ToolError> {
    let (configs, plural) = if entity.entity_type == IPS {
        ("connection quota", "ips")
    } else if entity.has_client() {
        ("quota", "clients")
    } else {
        ("quota and SCRAM credential", "users")
    };
    for (verb, has_value) in [("added", true), ("deleted", false)] {
        let unexpected =
            changes.iter().filter(|(name, value)| value.is_some() == has_value && !is_allowed(entity, name));
        let names: Vec<&str> = unexpected.map(|(name, _)| name.as_str()).collect();
        if !names.is_empty() {
            return Err(ToolError::Usage(format!(
                "Only {configs} configs can be {verb} for '{plural}' using --bootstrap-server. Unexpected config \
                 names: {}",
                names.join(",")
            )));
        }
    }
    Ok(())
}

fn is_allowed(entity: &Target, name: &str) -> bool {
    if entity.entity_type == IPS {
        return name == IP_QUOTA;
    }
    let is_credential = !entity.has_client() && ScramMechanism::from_name(name).is_some();
    is_credential || CLIENT_QUOTAS.contains(&name)
}

fn quota((name, value): Change) -> Result<(String, Option<f64>), ToolError> {
    let Some(text) = value else { return Ok((name, None)) };
    match text.trim().parse::<f64>() {
        Ok(number) if number.is_finite() => Ok((name, Some(number))),
        _ => Err(ToolError::Usage(format!("Cannot parse quota configuration value for {name}: {text}"))),
    }
}

/// Parses `password=…` or `iterations=…,password=…`. The password is the rest of the text.
fn credential(mechanism: &str, text: &str, style: Style, output: &mut Output) -> Result<NewCredential, ToolError> {
    let invalid = || {
        let expected = "expected [password=PASSWORD] or [iterations=COUNT,password=PASSWORD]";
        ToolError::Usage(format!("Invalid credential property {mechanism}: {expected}"))
    };
    let minimum = *NewCredential::ITERATIONS.start();
    let (iterations, rest) = match text.strip_prefix("iterations=").and_then(|rest| rest.split_once(',')) {
        // A count of -1 selects the default.
        Some(("-1", rest)) => (minimum, rest),
        Some((count, rest)) => (count.parse().map_err(|_| invalid())?, rest),
        None => (minimum, text),
    };
    let password = rest.strip_prefix("password=").ok_or_else(invalid)?;
    reject_if(
        iterations < minimum,
        &format!("Iterations {iterations} is less than the minimum {minimum} required for {mechanism}"),
    )?;
    if password.contains(",iterations=") {
        let text = format!("{mechanism}: all text after password= is the password; put iterations first");
        reject_if(style == Style::Native, &text)?;
        output.warning(format_args!("WARN {text}"));
    }
    Ok(NewCredential { password: password.to_owned(), iterations })
}
