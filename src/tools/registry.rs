//! The schema registry options that `produce` and `consume` share.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::schema::{SchemaType, wire};

use super::ToolError;
use super::common_options::SCHEMA_REGISTRY;
use super::options::Options;
use crate::schema_registry::RegistryConfig;

/// The default URL of Confluent's console tools. It applies only if the command uses the name of such a tool, or one of
/// Confluent's classes.
const CONSOLE_URL: &str = "http://localhost:8081";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const LANGUAGES: [Language; 3] = [
    Language { schema_type: SchemaType::Avro, in_tool_name: "avro", in_class_name: "Avro" },
    Language { schema_type: SchemaType::Protobuf, in_tool_name: "protobuf", in_class_name: "Protobuf" },
    Language { schema_type: SchemaType::Json, in_tool_name: "json-schema", in_class_name: "JsonSchema" },
];

/// A schema language, as it is spelled in the names of Confluent's console tools and of their classes.
struct Language {
    schema_type: SchemaType,
    in_tool_name: &'static str,
    in_class_name: &'static str,
}

/// A part of a record that can have a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Key,
    Value,
}

impl Part {
    /// The subject that serializers use by default.
    pub(super) fn subject(self, topic: &str) -> String {
        format!("{topic}-{self}")
    }

    /// The name of the header that can identify this part's schema.
    pub(super) fn header(self) -> &'static [u8] {
        match self {
            Self::Key => wire::KEY_HEADER.as_bytes(),
            Self::Value => wire::VALUE_HEADER.as_bytes(),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Key { "key" } else { "value" })
    }
}

/// One value for each [`Part`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Parts<T> {
    pub(super) key: T,
    pub(super) value: T,
}

impl<T> Parts<T> {
    pub(super) fn try_from_fn<E>(mut create: impl FnMut(Part) -> Result<T, E>) -> Result<Self, E> {
        Ok(Self { key: create(Part::Key)?, value: create(Part::Value)? })
    }

    pub(super) fn get(&self, part: Part) -> &T {
        if part == Part::Key { &self.key } else { &self.value }
    }
}

/// Returns the registry of a native command. `needed_by` names a given option that needs a registry, if there is one.
///
/// The property `schema.registry.url` applies only with such an option. Otherwise an application's properties file
/// could change what a command reads or writes.
pub(super) fn native_config(options: &Options, needed_by: Option<&str>) -> Result<Option<RegistryConfig>, ToolError> {
    let client = options.client()?;
    let property = if needed_by.is_some() { client.text(RegistryConfig::URL) } else { None };
    match (options.value(SCHEMA_REGISTRY).or(property), needed_by) {
        (Some(urls), _) => config(options, urls, BTreeMap::new()).map(Some),
        (None, Some(option)) => Err(ToolError::Usage(format!("{option} requires --schema-registry"))),
        (None, None) => Ok(None),
    }
}

/// Returns the registry of a console tool. Takes the registry's settings out of `properties`, which are the tool's
/// formatter or reader properties.
pub(super) fn console_config(
    options: &Options,
    properties: &mut BTreeMap<String, String>,
    is_needed: bool,
) -> Result<Option<RegistryConfig>, ToolError> {
    let own = properties.extract_if(.., |key, _| RegistryConfig::is_property(key)).collect_map();
    let client = options.client()?;
    let urls = match own.get(RegistryConfig::URL) {
        Some(urls) => urls.as_str(),
        None if is_needed => client.text(RegistryConfig::URL).unwrap_or(CONSOLE_URL),
        None => match own.keys().next() {
            Some(key) => return Err(missing_url(key)),
            None => return Ok(None),
        },
    };
    config(options, urls, own.clone()).map(Some)
}

pub(super) fn missing_url(property: &str) -> ToolError {
    ToolError::Usage(format!("{property} requires the property {}", RegistryConfig::URL))
}

fn config(options: &Options, urls: &str, overrides: BTreeMap<String, String>) -> Result<RegistryConfig, ToolError> {
    let client = options.client()?;
    let timeout = client.millis("request.timeout.ms")?.unwrap_or(REQUEST_TIMEOUT);
    let mut properties = client.to_map();
    properties.extend(overrides);
    RegistryConfig::new(urls, properties, timeout).map_err(|error| ToolError::failed(error.to_string()))
}

/// The schema language in the name of a Java class. Without its package, the name must be `{prefix}{language}{suffix}`,
/// as in `KafkaAvroDeserializer`.
pub(super) fn language_of_class(class: &str, prefix: &str, suffix: &str) -> Option<SchemaType> {
    let simple_name = class.trim().rsplit('.').next()?;
    let name = simple_name.strip_prefix(prefix)?.strip_suffix(suffix)?;
    let language = LANGUAGES.iter().find(|language| language.in_class_name == name)?;
    Some(language.schema_type)
}

/// Translates a call of a tool such as `kafka-avro-console-consumer` to the name and arguments of Kafka's tool.
pub(super) fn as_kafka_tool(program: &str, arguments: &[String]) -> Option<(&'static str, Vec<String>)> {
    let (name, role) = program.strip_prefix("kafka-")?.split_once("-console-")?;
    let language = LANGUAGES.iter().find(|language| language.in_tool_name == name)?;
    let (tool, option, suffix) = match role {
        "consumer" => ("kafka-console-consumer", "--formatter", "MessageFormatter"),
        "producer" => ("kafka-console-producer", "--line-reader", "MessageReader"),
        _ => return None,
    };
    let has_class = arguments.iter().any(|argument| argument.split('=').next() == Some(option));
    let mut arguments = arguments.to_vec();
    if !has_class {
        arguments.insert(0, format!("{option}={}{suffix}", language.in_class_name));
    }
    Some((tool, arguments))
}
