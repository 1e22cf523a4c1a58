//! `DescribeConfigs` and `ListConfigResources`.
//!
//! Kafka's counterpart is `ConfigHelper`. A value's source is the highest-precedence level that sets it: the resource
//! itself, the dynamic per-broker config, the dynamic cluster-wide config, the static broker config, then the default.

use std::collections::BTreeSet;

use streamkeeper_base::config::{
    BROKER_KEYS, Config, GROUP_KEYS, GroupConfig, KNOWN_WITHOUT_EFFECT, Key, Kind, SECURITY_KEYS, TOPIC_KEYS,
    TopicConfig, broker_key, listener_key,
};
use streamkeeper_base::types::{ErrorCode, MetadataImage};
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use streamkeeper_protocol::messages::list_config_resources_response::ConfigResource;
use streamkeeper_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use streamkeeper_protocol::{ResponseMeter, StrBytes, TooLarge, message};

use super::configs::{Configs, resource, unknown_resource_type};
use super::{ITEMS_PER_REQUEST_MAX, MetadataError, names};

/// Config source ids from Kafka's `DescribeConfigsResponse.ConfigSource`.
pub mod source {
    pub const TOPIC: i8 = 1;
    pub const DYNAMIC_BROKER: i8 = 2;
    pub const DYNAMIC_DEFAULT_BROKER: i8 = 3;
    pub const STATIC: i8 = 4;
    pub const DEFAULT: i8 = 5;
    pub const GROUP: i8 = 8;
}

/// The first `DescribeConfigs` version whose response has each config's type and documentation.
const FIRST_VERSION_WITH_TYPES: i16 = 3;
/// The config type that stands for an unknown type.
const UNKNOWN_TYPE: i8 = 0;

/// All resource types that have configs.
const RESOURCE_TYPES: [i8; 5] =
    [resource::TOPIC, resource::BROKER, resource::BROKER_LOGGER, resource::CLIENT_METRICS, resource::GROUP];

/// Kafka stores this config cluster-wide once eligible leader replicas (KIP-966) are enabled, which is the default for
/// a new cluster. Its initial value is the broker's static one.
pub(super) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// A config key with its effective value, source and synonyms.
#[derive(Debug)]
pub(super) struct ConfigEntry {
    pub(super) name: String,
    pub(super) value: Option<String>,
    pub(super) source: i8,
    pub(super) is_read_only: bool,
    pub(super) is_sensitive: bool,
    config_type: i8,
    synonyms: Vec<Synonym>,
    doc: &'static str,
}

/// A config's value at one source.
#[derive(Debug)]
struct Synonym {
    name: String,
    value: Option<String>,
    source: i8,
}

impl Synonym {
    fn new(name: &str, value: Option<String>, source: i8) -> Self {
        Self { name: name.to_owned(), value, source }
    }
}

/// Handles `DescribeConfigs`, given the metadata image and the broker's static config.
pub fn describe_configs(
    image: &MetadataImage,
    config: &Config,
    request: &DescribeConfigsRequest,
    version: i16,
) -> DescribeConfigsResponse {
    // Topics do not count towards `ITEMS_PER_REQUEST_MAX`, because a made-up topic name gets only a cheap error. Other
    // resource types can return a full set of configs for any name.
    let non_topic_resources = request.resources.iter().filter(|resource| resource.resource_type != resource::TOPIC);
    let has_too_many_resources = non_topic_resources.count() > ITEMS_PER_REQUEST_MAX;
    // As in Kafka, one unknown resource type fails the whole request.
    let mut resource_types = request.resources.iter().map(|resource| resource.resource_type);
    let unknown_type = resource_types.find(|resource_type| !RESOURCE_TYPES.contains(resource_type));

    let mut meter = ResponseMeter::new(config.response_bytes_max());
    let mut results = Vec::with_capacity(request.resources.len());
    for (index, resource) in request.resources.iter().enumerate() {
        let described = meter.add(|| {
            let outcome = if has_too_many_resources {
                Err(MetadataError::too_many_items(index))
            } else if let Some(resource_type) = unknown_type {
                Err(unknown_resource_type(resource_type))
            } else {
                describe(image, config, resource)
            };
            resource_result(request, resource, outcome, version)
        });
        results.push(described.unwrap_or_else(|TooLarge| too_large_result(resource, &mut meter)));
    }
    message!(DescribeConfigsResponse { results: results })
}

fn too_large_result(resource: &DescribeConfigsResource, meter: &mut ResponseMeter) -> DescribeConfigsResult {
    message!(DescribeConfigsResult {
        error_code: TooLarge::CODE.code(),
        error_message: meter.message(),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    })
}

fn resource_result(
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
    outcome: Result<Vec<ConfigEntry>, MetadataError>,
    version: i16,
) -> DescribeConfigsResult {
    let mut result = message!(DescribeConfigsResult {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
    });
    let mut entries = match outcome {
        Ok(entries) => entries,
        Err(error) => {
            result.error_code = error.code.code();
            result.error_message = error.wire_message();
            return result;
        }
    };

    // A request without keys asks for all of them.
    let keys: BTreeSet<&str> = resource.configuration_keys.iter().flatten().map(|key| &**key).collect();
    if !keys.is_empty() {
        entries.retain(|entry| keys.contains(entry.name.as_str()));
    }

    result.error_message = Some(StrBytes::from(""));
    result.configs = entries.into_iter().map(|entry| wire_config(entry, request, version)).collect();
    result.configs.shrink_to_fit();
    result
}

fn wire_config(entry: ConfigEntry, request: &DescribeConfigsRequest, version: i16) -> DescribeConfigsResourceResult {
    let synonyms = if request.include_synonyms { entry.synonyms } else { Vec::new() };
    let has_types = version >= FIRST_VERSION_WITH_TYPES;
    let has_documentation = has_types && request.include_documentation;
    message!(DescribeConfigsResourceResult {
        name: entry.name.into(),
        value: entry.value.map(Into::into),
        read_only: entry.is_read_only,
        config_source: entry.source,
        is_sensitive: entry.is_sensitive,
        synonyms: synonyms.into_iter().map(wire_synonym).collect(),
        config_type: if has_types { entry.config_type } else { UNKNOWN_TYPE },
        documentation: has_documentation.then(|| StrBytes::from(entry.doc.trim())),
    })
}

fn wire_synonym(synonym: Synonym) -> DescribeConfigsSynonym {
    message!(DescribeConfigsSynonym {
        name: synonym.name.into(),
        value: synonym.value.map(Into::into),
        source: synonym.source,
    })
}

fn describe(
    image: &MetadataImage,
    config: &Config,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, MetadataError> {
    let name = &*resource.resource_name;
    match resource.resource_type {
        resource::TOPIC => {
            names::check(name)?;
            match image.topic(name) {
                Some(topic) => Ok(topic_configs(image, config, &topic.configs)),
                None => Err(MetadataError::new(ErrorCode::UnknownTopicOrPartition, "")),
            }
        }
        resource::BROKER if name.is_empty() => Ok(cluster_configs(image, config)),
        resource::BROKER => match parse_node_id(name)? {
            id if id == image.node_id => Ok(node_configs(image, config)),
            id => Err(MetadataError::invalid_request(format!(
                "Unexpected broker id, expected {} or empty string, but received {id}",
                image.node_id
            ))),
        },
        resource::BROKER_LOGGER if name.is_empty() => {
            Err(MetadataError::invalid_request("Broker id must not be empty"))
        }
        resource::BROKER_LOGGER => match parse_node_id(name)? {
            // Kafka's Java loggers do not exist here.
            id if id == image.node_id => Ok(Vec::new()),
            id => Err(MetadataError::invalid_request(format!(
                "Unexpected broker id, expected {} but received {id}",
                image.node_id
            ))),
        },
        resource::CLIENT_METRICS if name.is_empty() => {
            Err(MetadataError::invalid_request("Client metrics subscription name must not be empty"))
        }
        resource::CLIENT_METRICS => Ok(client_metrics()),
        resource::GROUP if name.is_empty() => Err(MetadataError::invalid_request("Group name must not be empty")),
        resource::GROUP => Ok(group_configs(image, config, resource)),
        other => Err(unknown_resource_type(other)),
    }
}

fn parse_node_id(name: &str) -> Result<i32, MetadataError> {
    name.parse().map_err(|_| MetadataError::invalid_request(format!("Broker id must be an integer, but it is: {name}")))
}

/// Looks up the key definition used to validate `name`. For `listener.name.NAME.KEY`, that is `KEY`.
pub(super) fn key_definition(name: &str) -> Option<&'static Key> {
    broker_key(name).or_else(|| listener_key(name))
}

/// The effective value of a broker config.
pub(super) fn broker_value(image: &MetadataImage, config: &Config, name: &str) -> Option<String> {
    let highest_precedence = broker_synonyms(image, config, name).into_iter().next()?;
    highest_precedence.value
}

/// The cluster-wide dynamic value of a broker config.
fn cluster_value<'a>(image: &'a MetadataImage, config: &'a Config, name: &str) -> Option<&'a str> {
    let stored_value = image.cluster_configs.get(name).map(String::as_str);
    if name != MIN_INSYNC_REPLICAS {
        return stored_value;
    }
    stored_value.or_else(|| config.explicit_text(name)).or_else(|| broker_key(name)?.default)
}

/// Lists every source that sets a broker config or one of its synonyms, highest precedence first.
fn broker_synonyms(image: &MetadataImage, config: &Config, name: &str) -> Vec<Synonym> {
    let synonym_names = Config::synonyms(name);
    // A listener-prefixed config takes precedence over the unprefixed one.
    let fallback_names: Vec<&str> = std::iter::once(name).chain(listener_key(name).map(|key| key.name)).collect();
    let names = if synonym_names.is_empty() { &fallback_names[..] } else { synonym_names };

    let mut synonyms = Vec::new();
    for source in [source::DYNAMIC_BROKER, source::DYNAMIC_DEFAULT_BROKER, source::STATIC, source::DEFAULT] {
        for name in names {
            let Some(value) = value_at(image, config, source, name) else { continue };
            // The value of an unknown key may be a secret.
            let is_sensitive = key_definition(name).is_none_or(Key::is_sensitive);
            let visible_value = if is_sensitive { None } else { Some(value) };
            synonyms.push(Synonym::new(name, visible_value, source));
        }
    }
    synonyms
}

/// The value that one source gives a broker config.
fn value_at(image: &MetadataImage, config: &Config, source: i8, name: &str) -> Option<String> {
    match source {
        source::DYNAMIC_BROKER => image.node_configs.get(name).cloned(),
        source::DYNAMIC_DEFAULT_BROKER => cluster_value(image, config, name).map(str::to_owned),
        source::STATIC => config.explicit_text(name).map(str::to_owned),
        _ => {
            let default = broker_key(name)?.default?;
            match config.volume_default(name) {
                Some(bytes) => Some(bytes.to_string()),
                None => Some(default.to_owned()),
            }
        }
    }
}

/// Describes a topic or group config. `override_source` is set if the resource overrides the broker's value.
fn resource_entry(
    key: &Key,
    value: Option<String>,
    override_source: Option<i8>,
    synonyms: Vec<Synonym>,
) -> ConfigEntry {
    let source = override_source.unwrap_or_else(|| effective_source(&synonyms));
    let override_synonym = override_source.map(|source| Synonym::new(key.name, value.clone(), source));
    let rest = skip_to_name(synonyms, key.synonym.unwrap_or(key.name));
    new_entry(key, value, source, override_synonym.into_iter().chain(rest).collect())
}

/// The source with the highest precedence.
fn effective_source(synonyms: &[Synonym]) -> i8 {
    synonyms.first().map_or(source::DEFAULT, |first| first.source)
}

/// The value at the source with the highest precedence.
fn effective_value(synonyms: &[Synonym]) -> Option<String> {
    synonyms.first()?.value.clone()
}

/// Drops the synonyms that come before the first entry for `name` itself, as Kafka does.
fn skip_to_name(synonyms: Vec<Synonym>, name: &str) -> impl Iterator<Item = Synonym> {
    synonyms.into_iter().skip_while(move |synonym| synonym.name != name)
}

fn new_entry(key: &Key, value: Option<String>, source: i8, synonyms: Vec<Synonym>) -> ConfigEntry {
    ConfigEntry {
        name: key.name.to_owned(),
        value,
        source,
        is_read_only: !key.is_dynamic,
        is_sensitive: key.is_sensitive(),
        config_type: key.kind.code(),
        synonyms,
        doc: key.doc,
    }
}

/// Describes all configs of a topic with these overrides.
pub(super) fn topic_configs(image: &MetadataImage, config: &Config, overrides: &Configs) -> Vec<ConfigEntry> {
    let pairs = overrides.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let effective = TopicConfig::effective(config, &image.broker_configs, pairs);

    let mut entries = Vec::new();
    for key in TOPIC_KEYS {
        let is_overridden = overrides.contains_key(key.name);
        if key.is_internal && !is_overridden {
            continue;
        }
        let synonyms = match key.synonym {
            Some(name) => broker_synonyms(image, config, name),
            None => Vec::new(),
        };
        let override_source = is_overridden.then_some(source::TOPIC);
        let value = effective.text(key.name).unwrap_or_else(|| overrides.get(key.name).cloned());
        entries.push(resource_entry(key, value, override_source, synonyms));
    }
    entries
}

/// A config also appears under its name in the KIP-1071 draft if it was set or is requested with that name.
fn group_configs(image: &MetadataImage, config: &Config, resource: &DescribeConfigsResource) -> Vec<ConfigEntry> {
    let name = &*resource.resource_name;
    let is_requested = |name: &str| resource.configuration_keys.iter().flatten().any(|key| &**key == name);
    let empty = Configs::new();
    let overrides = image.group_configs.get(name).map_or(&empty, |configs| configs.as_ref());
    let pairs = overrides.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let values = GroupConfig::unclamped(&config.with_dynamic(&image.broker_configs), pairs);

    let mut entries = Vec::new();
    for key in GROUP_KEYS {
        let draft_name = GroupConfig::other_name(key.name);
        let has_draft_override = draft_name.is_some_and(|name| overrides.contains_key(name));
        let is_overridden = has_draft_override || overrides.contains_key(key.name);
        let entry = || {
            let synonyms = match key.synonym {
                Some(name) => broker_synonyms(image, config, name),
                None => vec![Synonym::new(key.name, key.default.map(str::to_owned), source::DEFAULT)],
            };
            let value = values.text(key.name).unwrap_or_else(|| overrides.get(key.name).cloned());
            resource_entry(key, value, is_overridden.then_some(source::GROUP), synonyms)
        };
        if is_overridden || !key.is_internal {
            entries.push(entry());
        }
        if let Some(name) = draft_name
            && (has_draft_override || is_requested(name))
        {
            entries.push(ConfigEntry { name: name.to_owned(), ..entry() });
        }
    }
    entries
}

/// Describes all configs of this broker.
fn node_configs(image: &MetadataImage, config: &Config) -> Vec<ConfigEntry> {
    let values = config.with_dynamic(&image.broker_configs);
    let known_keys = || BROKER_KEYS.iter().chain(SECURITY_KEYS).chain(KNOWN_WITHOUT_EFFECT);

    let mut entries = Vec::new();
    for key in known_keys() {
        let synonyms: Vec<Synonym> = skip_to_name(broker_synonyms(image, config, key.name), key.name).collect();
        let source = effective_source(&synonyms);
        if key.is_internal && source == source::DEFAULT {
            continue;
        }
        let in_use = config.in_use_text(key.name).map(|text| Some(text.to_owned()));
        let value = in_use.or_else(|| values.text(key.name)).unwrap_or_else(|| effective_value(&synonyms));
        entries.push(new_entry(key, value, source, synonyms));
    }
    for name in image.broker_configs.keys() {
        let is_known = known_keys().any(|key| key.name == name.as_str());
        if !is_known {
            entries.push(extra_key_entry(image, config, name));
        }
    }
    entries
}

/// Describes a key that is listed only when set: a throttle, a listener-prefixed key or an unknown key.
fn extra_key_entry(image: &MetadataImage, config: &Config, name: &str) -> ConfigEntry {
    let Some(key) = key_definition(name) else { return unknown_key_entry(image, config, name) };
    let synonyms = broker_synonyms(image, config, name);
    let value = effective_value(&synonyms);
    let source = effective_source(&synonyms);
    let entry = new_entry(key, value, source, synonyms);
    // Kafka reports listener-prefixed configs as read-only, although they can be changed.
    let has_listener_prefix = key.name != name;
    ConfigEntry { name: name.to_owned(), is_read_only: has_listener_prefix || !key.is_dynamic, ..entry }
}

/// Describes the cluster-wide dynamic configs.
fn cluster_configs(image: &MetadataImage, config: &Config) -> Vec<ConfigEntry> {
    let mut names: BTreeSet<&str> = image.cluster_configs.keys().map(String::as_str).collect();
    names.insert(MIN_INSYNC_REPLICAS);
    names.into_iter().map(|name| cluster_entry(image, config, name)).collect()
}

fn cluster_entry(image: &MetadataImage, config: &Config, name: &str) -> ConfigEntry {
    let Some(key) = broker_key(name) else {
        // `Config::default()` keeps this broker's static values out of the cluster-wide entry.
        return extra_key_entry(image, &Config::default(), name);
    };
    let value = if key.is_sensitive() { None } else { cluster_value(image, config, name).map(str::to_owned) };
    let synonym = Synonym::new(name, value.clone(), source::DYNAMIC_DEFAULT_BROKER);
    new_entry(key, value, source::DYNAMIC_DEFAULT_BROKER, vec![synonym])
}

/// Describes an unknown key. Its value is hidden because it may be a secret.
fn unknown_key_entry(image: &MetadataImage, config: &Config, name: &str) -> ConfigEntry {
    let sources = broker_synonyms(image, config, name);
    ConfigEntry {
        name: name.to_owned(),
        value: None,
        source: effective_source(&sources),
        is_read_only: true,
        is_sensitive: true,
        config_type: UNKNOWN_TYPE,
        synonyms: sources,
        doc: "Unknown to this broker.",
    }
}

/// The defaults that Kafka returns for a nonexistent client metrics subscription. This broker does not allow creating
/// subscriptions (see `alter_client_metrics`).
fn client_metrics() -> Vec<ConfigEntry> {
    vec![
        default_entry("interval.ms", "300000", Kind::Int, "How often a client pushes its metrics, in milliseconds."),
        default_entry("match", "", Kind::List, "Which clients push their metrics."),
        default_entry("metrics", "", Kind::List, "Which metrics clients push."),
    ]
}

fn default_entry(name: &str, value: &str, kind: Kind, doc: &'static str) -> ConfigEntry {
    ConfigEntry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source: source::DEFAULT,
        is_read_only: false,
        is_sensitive: false,
        config_type: kind.code(),
        synonyms: Vec::new(),
        doc,
    }
}

/// Handles `ListConfigResources` (KIP-1142). Lists all topics, this broker, and the groups that have config overrides.
pub fn list_config_resources(
    image: &MetadataImage,
    config: &Config,
    request: &ListConfigResourcesRequest,
    version: i16,
) -> ListConfigResourcesResponse {
    // Version 0 has no resource types field and lists only client metrics.
    let requested: &[i8] = match (version, request.resource_types.as_slice()) {
        (0, _) => &[resource::CLIENT_METRICS],
        (_, []) => &RESOURCE_TYPES,
        (_, types) => types,
    };
    if requested.iter().any(|kind| !RESOURCE_TYPES.contains(kind)) {
        return message!(ListConfigResourcesResponse { error_code: ErrorCode::UnsupportedVersion.code() });
    }

    let node_id = image.node_id.to_string();
    let kinds = RESOURCE_TYPES.into_iter().filter(|kind| requested.contains(kind));
    let resources = kinds.flat_map(|kind| {
        let names: Box<dyn Iterator<Item = &str>> = match kind {
            resource::TOPIC => Box::new(image.topics.keys().map(|name| &**name)),
            resource::BROKER | resource::BROKER_LOGGER => Box::new(std::iter::once(node_id.as_str())),
            resource::GROUP => Box::new(image.group_configs.keys().map(|name| &**name)),
            _ => Box::new(std::iter::empty()),
        };
        names.map(move |name| message!(ConfigResource { resource_name: name.into(), resource_type: kind }))
    });
    let Ok(resources) = ResponseMeter::new(config.listing_bytes_max()).collect(resources) else {
        return message!(ListConfigResourcesResponse { error_code: TooLarge::CODE.code() });
    };
    message!(ListConfigResourcesResponse { config_resources: resources })
}
