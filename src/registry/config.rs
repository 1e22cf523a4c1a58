//! The handlers for `/config` and `/mode`, globally and for a subject.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use streamkeeper_base::types::CollectMap;
use streamkeeper_cluster::registry::{
    Change, CompatibilityLevel, CompatibilityPolicy, Contract, Mode, Outcome, RegistryError, Settings, Subject,
    parse_name,
};
use streamkeeper_node::Unavailable;

use super::contract::{self, Metadata, Part, RuleSet, raw};
use super::errors::{INVALID_BODY, INVALID_COMPATIBILITY, INVALID_MODE, SUBJECT_CONFIG_NOT_SET, SUBJECT_MODE_NOT_SET};
use super::limits::BodyMemory;
use super::request::{Call, NAME_BYTES_MAX, parse_subject, reject_unsupported};
use super::{Handled, Registry, ok, to_json};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility: Option<String>,
    /// The name in responses, which some clients send back.
    compatibility_level: Option<String>,
    compatibility_policy: Option<String>,
    compatibility_group: Option<String>,
    normalize: Option<bool>,
    validate_fields: Option<bool>,
    validate_new_schemas: Option<bool>,
    validate_rules: Option<bool>,
    alias: Option<String>,
    default_metadata: Option<Value>,
    override_metadata: Option<Value>,
    default_rule_set: Option<Value>,
    override_rule_set: Option<Value>,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

/// The name of the compatibility level's field in the response to PUT.
const LEVEL_IN_UPDATE: &str = "compatibility";
/// The name of that field in all other responses.
const LEVEL: &str = "compatibilityLevel";

/// A field of a config in a response.
#[derive(Serialize)]
#[serde(untagged)]
enum Field<'a> {
    Level(CompatibilityLevel),
    Policy(CompatibilityPolicy),
    Flag(bool),
    Text(&'a str),
    Json(&'a RawValue),
}

async fn respond(registry: &Registry<'_>, level_name: &str, settings: &Settings) -> Handled {
    let memory = BodyMemory::reserve(registry.memory(), settings.bytes()).await;
    let Settings { defaults, overrides, .. } = settings;
    let fields = [
        (level_name, settings.compatibility.map(Field::Level)),
        ("compatibilityPolicy", settings.compatibility_policy.map(Field::Policy)),
        ("compatibilityGroup", settings.compatibility_group.as_deref().map(Field::Text)),
        ("normalize", settings.normalize.map(Field::Flag)),
        ("validateFields", settings.validate_fields.map(Field::Flag)),
        ("validateNewSchemas", settings.validate_new_schemas.map(Field::Flag)),
        ("validateRules", settings.validate_rules.map(Field::Flag)),
        ("alias", settings.alias.as_deref().map(Field::Text)),
        ("defaultMetadata", raw(defaults.metadata.as_ref()).map(Field::Json)),
        ("overrideMetadata", raw(overrides.metadata.as_ref()).map(Field::Json)),
        ("defaultRuleSet", raw(defaults.rule_set.as_ref()).map(Field::Json)),
        ("overrideRuleSet", raw(overrides.rule_set.as_ref()).map(Field::Json)),
    ];
    let present = fields.into_iter().filter_map(|(name, field)| Some((name, field?))).collect_map();
    let json = to_json(&present)?;
    Ok(memory.respond(json))
}

/// `GET /config[/SUBJECT]`
pub(super) async fn get_config(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let image = registry.image();
    let own = &image.own_config(&subject).settings;
    let inherited = image.settings(&subject);
    let mut settings = if falls_back(call, &subject) {
        inherited
    } else if own.is_empty() {
        let message = format!("Subject '{subject}' does not have subject-level compatibility configured");
        return Err(RegistryError::new(SUBJECT_CONFIG_NOT_SET, message));
    } else {
        Settings { normalize: inherited.normalize, ..own.clone() }
    };
    settings.compatibility = Some(image.compatibility(&subject).unwrap_or(registry.default_level()));
    respond(registry, LEVEL, &settings).await
}

/// `PUT /config[/SUBJECT]`
pub(super) async fn set_config(registry: &Registry<'_>, mut call: Call, subject: Subject) -> Handled {
    let settings = checked_config(registry, call.clone(), subject.clone()).await?;
    registry.change(Change::SetConfig { subject, settings: Box::new(settings.clone()) }).await?;
    call.release_body();
    // Merging with empty settings omits the removed settings, which are empty texts.
    respond(registry, LEVEL_IN_UPDATE, &settings.or(&Settings::default())).await
}

/// `DELETE /config[/SUBJECT]`
pub(super) async fn delete_config(registry: &Registry<'_>, subject: Subject) -> Handled {
    let outcome = registry.change(Change::DeleteConfig { subject }).await?;
    let (level, _) = previous_settings(&outcome)?;
    let level = level.unwrap_or(registry.default_level());
    respond(registry, LEVEL, &Settings { compatibility: Some(level), ..Settings::default() }).await
}

/// Parses an update on one of the workers, because its contracts can take as much memory as a schema.
async fn checked_config(registry: &Registry<'_>, call: Call, subject: Subject) -> Result<Settings, RegistryError> {
    let check = registry.offload(move |context| {
        let settings = parse_config(call.body()?, &subject)?;
        if context.image.mode(&subject) != Mode::Import {
            let effective = settings.or(&context.image.settings(&subject));
            validate_rules(&effective)?;
        }
        Ok(settings)
    });
    check.await
}

/// In the result, an empty text removes a setting.
fn parse_config(body: ConfigBody, subject: &str) -> Result<Settings, RegistryError> {
    reject_unsupported(body.other.iter())?;
    if let Some(alias) = body.alias.as_ref().filter(|alias| !alias.is_empty()) {
        parse_subject(alias)?;
        if subject.is_empty() {
            return Err(RegistryError::new(INVALID_BODY, "Only a subject can have an alias; use PUT /config/SUBJECT"));
        }
    }
    if body.compatibility_group.as_ref().is_some_and(|property| property.len() > NAME_BYTES_MAX) {
        let message = format!("The compatibilityGroup is longer than {NAME_BYTES_MAX} bytes");
        return Err(RegistryError::new(INVALID_BODY, message));
    }

    let level = body.compatibility.or(body.compatibility_level);
    Ok(Settings {
        compatibility: level.as_deref().map(parse_level).transpose()?,
        compatibility_policy: body.compatibility_policy.as_deref().map(parse_policy).transpose()?,
        compatibility_group: body.compatibility_group,
        normalize: body.normalize,
        validate_fields: body.validate_fields,
        validate_new_schemas: body.validate_new_schemas,
        validate_rules: body.validate_rules,
        alias: body.alias,
        defaults: Contract {
            metadata: contract::read::<Metadata>("defaultMetadata", body.default_metadata)?,
            rule_set: contract::read::<RuleSet>("defaultRuleSet", body.default_rule_set)?,
        },
        overrides: Contract {
            metadata: contract::read::<Metadata>("overrideMetadata", body.override_metadata)?,
            rule_set: contract::read::<RuleSet>("overrideRuleSet", body.override_rule_set)?,
        },
    })
}

fn parse_level(name: &str) -> Result<CompatibilityLevel, RegistryError> {
    let message = "Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, \
                   forward_transitive, and full_transitive";
    parse_name(name).ok_or_else(|| RegistryError::new(INVALID_COMPATIBILITY, message))
}

fn parse_policy(name: &str) -> Result<CompatibilityPolicy, RegistryError> {
    let message = "Invalid compatibility policy. Valid values are strict and lenient";
    parse_name(name).ok_or_else(|| RegistryError::new(INVALID_COMPATIBILITY, message))
}

fn validate_rules(settings: &Settings) -> Result<(), RegistryError> {
    if settings.validate_rules == Some(false) {
        return Ok(());
    }
    for contract in [&settings.defaults, &settings.overrides] {
        RuleSet::of_stored(contract.rule_set.as_deref()).validate()?;
    }
    Ok(())
}

/// `GET /mode[/SUBJECT]`
pub(super) fn get_mode(registry: &Registry<'_>, call: &Call, subject: &Subject) -> Handled {
    let image = registry.image();
    if image.own_config(subject).mode.is_none() && !falls_back(call, subject) {
        let message = format!("Subject '{subject}' does not have subject-level mode configured");
        return Err(RegistryError::new(SUBJECT_MODE_NOT_SET, message));
    }
    ok(&json!({"mode": image.mode(subject)}))
}

/// `PUT /mode[/SUBJECT]`
pub(super) async fn set_mode(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let name = call.body::<ModeBody>()?.mode;
    let Some(mode) = name.as_deref().and_then(parse_name) else {
        let message = "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT";
        return Err(RegistryError::new(INVALID_MODE, message));
    };
    registry.change(Change::SetMode { subject, mode, force: call.flag("force") }).await?;
    ok(&json!({"mode": mode}))
}

/// `DELETE /mode[/SUBJECT]`
pub(super) async fn delete_mode(registry: &Registry<'_>, subject: Subject) -> Handled {
    let outcome = registry.change(Change::DeleteMode { subject }).await?;
    let (_, mode) = previous_settings(&outcome)?;
    ok(&json!({"mode": mode}))
}

/// Whether a read returns the global setting if the subject has none.
fn falls_back(call: &Call, subject: &str) -> bool {
    subject.is_empty() || call.flag("defaultToGlobal")
}

fn previous_settings(outcome: &Outcome) -> Result<(Option<CompatibilityLevel>, Mode), RegistryError> {
    match *outcome {
        Outcome::Configured { compatibility, mode } => Ok((compatibility, mode)),
        _ => Err(RegistryError::store(Unavailable::unexpected_reply("Outcome::Configured"))),
    }
}
