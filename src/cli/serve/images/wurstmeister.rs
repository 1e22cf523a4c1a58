//! Support for the variables of `wurstmeister/kafka`: host and port settings that predate `listeners`, and its topic
//! list.

use streamkeeper_base::config::{Address, ConfigError};

use super::ImageSettings;

const HOST: &str = "KAFKA_HOST_NAME";
const PORT: &str = "KAFKA_PORT";
const ADVERTISED_HOST: &str = "KAFKA_ADVERTISED_HOST_NAME";
const ADVERTISED_PORT: &str = "KAFKA_ADVERTISED_PORT";
const SEPARATOR: &str = "KAFKA_CREATE_TOPICS_SEPARATOR";
const DEFAULT_PORT: u16 = 9092;

pub(super) fn is_variable(name: &str, value: &str) -> bool {
    // Kubernetes sets KAFKA_PORT to a URL if a service is named `kafka`.
    let is_port = name == PORT && !value.contains("://");
    is_port || [HOST, ADVERTISED_HOST, ADVERTISED_PORT, SEPARATOR].contains(&name)
}

pub(super) fn apply(image: &mut ImageSettings<'_>) -> Result<(), ConfigError> {
    split_topics(image);
    if image.current_value("advertised.listeners").is_some() {
        return Ok(());
    }
    let first_set = |names: [&'static str; 2]| names.into_iter().find(|name| image.variables.contains_key(*name));
    let advertised_variable = first_set([ADVERTISED_HOST, ADVERTISED_PORT]);
    let listen_variable = first_set([HOST, PORT]);
    let Some(source) = advertised_variable.or(listen_variable) else { return Ok(()) };

    let mut default_advertised_host = None;
    if image.current_value("listeners").is_none() && image.listen.is_none() {
        let host = image.variables.remove(HOST).unwrap_or_default();
        let port = take_port(image, PORT)?.unwrap_or(DEFAULT_PORT);
        let address = Address { host, port };
        image.set("listeners", &format!("PLAINTEXT://{address}"), source);
        if advertised_variable.is_none() && address.is_everywhere() {
            default_advertised_host = Some("localhost".to_owned());
        }
    }
    if advertised_variable.is_none() && default_advertised_host.is_none() {
        return Ok(());
    }

    let config = image.config();
    let plaintext =
        config.client_listeners().into_iter().flatten().find(|listener| config.is_plaintext(&listener.name));
    let Some(listener) = plaintext else { return Ok(()) };
    let bound = image.listen.cloned().unwrap_or(listener.address);
    let port = take_port(image, ADVERTISED_PORT)?.unwrap_or(bound.port);
    let host = match image.variables.remove(ADVERTISED_HOST).or(default_advertised_host) {
        Some(host) => host,
        None if bound.is_everywhere() => String::new(),
        None => bound.host,
    };
    let address = Address { host: host.trim().to_owned(), port };
    image.set("advertised.listeners", &format!("{}://{address}", listener.name), source);
    Ok(())
}

fn take_port(image: &mut ImageSettings<'_>, name: &str) -> Result<Option<u16>, ConfigError> {
    let Some(text) = image.variables.remove(name) else { return Ok(None) };
    match text.trim().parse() {
        Ok(port) => Ok(Some(port)),
        Err(_) => Err(ConfigError::new("", format!("'{text}' is not a port from 0 to 65535")).at(name)),
    }
}

/// Converts `KAFKA_CREATE_TOPICS` to the syntax of `create.topics` if it uses a custom separator. Users need a
/// separator other than the comma to write the cleanup policy `compact,delete`.
fn split_topics(image: &mut ImageSettings<'_>) {
    let Some(topics) = image.settings.iter_mut().rfind(|setting| setting.place == "KAFKA_CREATE_TOPICS") else {
        return;
    };
    let Some(separators) = image.variables.remove(SEPARATOR) else { return };
    let separators = separators.replace("\\n", "\n");
    // As with a shell's IFS, each character is a separator.
    let is_separator = |char| char == '\n' || separators.contains(char);
    let rewritten: Vec<String> = topics.value.split(is_separator).map(with_named_policy).collect();
    topics.value = rewritten.join(";");
}

/// Rewrites `NAME:PARTITIONS:REPLICAS:POLICY` so that the cleanup policy is a `KEY=VALUE` config.
fn with_named_policy(topic: &str) -> String {
    let parts: Vec<&str> = topic.trim().splitn(4, ':').collect();
    match parts[..] {
        [name, partitions, _replicas, policy] if !policy.is_empty() => {
            format!("{name}:{partitions}:cleanup.policy={policy}")
        }
        _ => topic.to_owned(),
    }
}
