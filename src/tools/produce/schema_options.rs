//! The options and reader properties that select the schemas of produced records.

use std::collections::BTreeMap;

use streamkeeper_base::config::{read_bounded, unicode_text};
use streamkeeper_batch::schema::{SCHEMA_BYTES_MAX, SchemaType};

use super::encode::{EncodePlan, PartPlan, SchemaChoice};
use super::spec::{
    KEY_MESSAGE, KEY_SCHEMA_ID, KEY_SUBJECT, KEY_VERSION, LINE_READER, PLAIN_KEY, PLAIN_VALUE, VALUE_MESSAGE,
    VALUE_SCHEMA_ID, VALUE_SUBJECT, VALUE_VERSION,
};
use crate::options::Options;
use crate::registry::{self, Part, Parts};
use crate::schema_registry::{RegistryConfig, Version};
use crate::spec::Name;
use crate::{ToolError, output};

/// The options of `streamkeeper produce` that select the schema of a key or a value.
fn option_names(part: Part) -> [Name; 5] {
    match part {
        Part::Key => [PLAIN_KEY, KEY_SCHEMA_ID, KEY_SUBJECT, KEY_VERSION, KEY_MESSAGE],
        Part::Value => [PLAIN_VALUE, VALUE_SCHEMA_ID, VALUE_SUBJECT, VALUE_VERSION, VALUE_MESSAGE],
    }
}

/// Reads the options of `streamkeeper produce`.
pub(super) fn native(options: &Options) -> Result<Option<EncodePlan>, ToolError> {
    let parts = Parts::try_from_fn(|part| native_part(options, part))?;
    let mut names = [Part::Key, Part::Value].into_iter().flat_map(option_names);
    let needed_by = names.find(|name| options.has(*name)).map(|name| format!("--{name}"));
    let config = registry::native_config(options, needed_by.as_deref())?;
    if config.is_none() && options.client()?.text(RegistryConfig::URL).is_some() {
        output::eprint_now("WARN schema.registry.url has no effect here; encode values with --value-version latest");
    }
    Ok(config.map(|registry| EncodePlan { registry, parts }))
}

/// Validates the values of the options that select the schema of keys.
pub(super) fn check_key_schema(options: &Options) -> Result<(), ToolError> {
    native_part(options, Part::Key)?;
    Ok(())
}

fn native_part(options: &Options, part: Part) -> Result<PartPlan, ToolError> {
    let [plain, id, subject, version, message] = option_names(part);
    let schema = if options.has(plain) {
        SchemaChoice::Plain
    } else if let Some(id) = options.number(id)? {
        SchemaChoice::Id(id)
    } else if options.has(subject) || options.has(version) {
        let number = if options.value(version) == Some("latest") { None } else { options.number(version)? };
        let subject = options.value(subject).map(str::to_owned);
        SchemaChoice::Version { subject, version: number.map_or(Version::Latest, Version::Number) }
    } else {
        SchemaChoice::Default
    };
    Ok(PartPlan { schema, message: options.value(message).map(str::to_owned) })
}

/// Reads and removes the reader properties of Confluent's console producers.
pub(super) fn console(
    options: &Options,
    properties: &mut BTreeMap<String, String>,
) -> Result<Option<EncodePlan>, ToolError> {
    let language = options.value(LINE_READER).map(reader_language).transpose()?;
    let Some(registry) = registry::console_config(options, properties, language.is_some())? else {
        let needs_registry = |key: &&String| key.starts_with("key.schema") || key.starts_with("value.schema");
        return match properties.keys().find(needs_registry) {
            Some(key) => Err(registry::missing_url(key)),
            None => Ok(None),
        };
    };
    let mut flag = |name: &str| properties.remove(name).map(|value| value.trim().eq_ignore_ascii_case("true"));
    let may_register = ![flag("auto.register"), flag("auto.register.schemas")].contains(&Some(false));
    let uses_latest = flag("use.latest.version") == Some(true);
    let parts = Parts::try_from_fn(|part| {
        let plan = console_part(properties, part, language.unwrap_or_default())?;
        Ok::<_, ToolError>(match plan.schema {
            SchemaChoice::New { .. } if !may_register && uses_latest => {
                PartPlan { schema: SchemaChoice::Version { subject: None, version: Version::Latest }, ..plan }
            }
            SchemaChoice::New { schema_type, text, .. } => {
                PartPlan { schema: SchemaChoice::New { schema_type, text, may_register }, ..plan }
            }
            _ => plan,
        })
    })?;
    Ok(Some(EncodePlan { registry, parts }))
}

/// Returns the schema language of the class in `--line-reader`.
fn reader_language(class: &str) -> Result<SchemaType, ToolError> {
    registry::language_of_class(class, "", "MessageReader").ok_or_else(|| {
        let reason = "Java classes cannot be loaded; use streamkeeper produce --json to write arbitrary records";
        ToolError::Usage(format!("Option line-reader is not supported: {reason}"))
    })
}

fn console_part(
    properties: &mut BTreeMap<String, String>,
    part: Part,
    schema_type: SchemaType,
) -> Result<PartPlan, ToolError> {
    let mut take = |suffix: &str| properties.remove(&format!("{part}.{suffix}"));
    let id = take("schema.id");
    let text = take("schema");
    let file = take("schema.file");
    let serializer = take("serializer");
    let message = take("schema.full.name");
    let invalid = |suffix: &str, reason: &str| ToolError::Usage(format!("{part}.{suffix}: {reason}"));
    let schema = match (id, text, file, serializer) {
        (None, None, None, None) => SchemaChoice::Default,
        (Some(id), None, None, None) => {
            SchemaChoice::Id(id.trim().parse().map_err(|_| invalid("schema.id", "expected a number"))?)
        }
        (None, Some(text), None, None) => SchemaChoice::New { schema_type, text, may_register: true },
        (None, None, Some(path), None) => {
            let text = read_bounded(&path, SCHEMA_BYTES_MAX)
                .and_then(|bytes| unicode_text(&bytes))
                .map_err(|error| ToolError::failed(format!("cannot read {path}: {error}")))?;
            SchemaChoice::New { schema_type, text, may_register: true }
        }
        (None, None, None, Some(class)) if class.trim().ends_with("StringSerializer") => SchemaChoice::Plain,
        (None, None, None, Some(_)) => return Err(invalid("serializer", "only StringSerializer is supported")),
        _ => {
            let names = format!("{part}.schema, {part}.schema.file, {part}.schema.id and {part}.serializer");
            return Err(ToolError::Usage(format!("Set only one of {names}")));
        }
    };
    Ok(PartPlan { schema, message })
}
