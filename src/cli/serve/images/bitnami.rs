//! Support for the variables and mounted files that configure SASL and TLS in `bitnami/kafka`.
//!
//! That image's default passwords are public, so a user is created only with an explicit password.

use std::{fs, io};

use streamkeeper_base::config::{Config, ConfigError, JAAS_FILE, Listener, list_elements, unicode_text};

use super::ImageSettings;

/// Prefixes of the image's own variables, none of which maps directly to a Kafka setting.
const PREFIXES: &[&str] = &[
    "KAFKA_BROKER_PASSWORD",
    "KAFKA_BROKER_USER",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLIENT_LISTENER_NAME",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    "KAFKA_TLS_",
];

/// Directories for mounted files, relative to the root, in order of precedence.
const CONFIG_DIRS: [&str; 2] = ["bitnami/kafka/config", "opt/bitnami/kafka/config"];
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const DEFAULT_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const DEFAULT_USER: &str = "user";
const CLIENT_USERS: &str = "KAFKA_CLIENT_USERS";
const CERTIFICATE_PASSWORD: &str = "KAFKA_CERTIFICATE_PASSWORD";
const CLIENT_AUTH: &str = "KAFKA_TLS_CLIENT_AUTH";
/// Maximum size of a secret or PEM file. Real files are much smaller.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// A name and a password.
type User = (String, String);

pub(super) fn is_variable(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

pub(super) fn apply(image: &mut ImageSettings<'_>) -> Result<(), ConfigError> {
    let config = image.config();
    let listeners = config.client_listeners().unwrap_or_default();
    let mut with_sasl = Vec::new();
    let mut with_tls = Vec::new();
    for listener in &listeners {
        let Ok(protocol) = config.protocol_of(&listener.name) else { continue };
        if protocol.has_sasl {
            with_sasl.push(listener);
        }
        if protocol.has_tls {
            with_tls.push(listener);
        }
    }

    if !with_sasl.is_empty() {
        apply_sasl(image, &config, &with_sasl)?;
    }
    if !with_tls.is_empty() {
        apply_tls(image, &config, &with_tls)?;
    }
    Ok(())
}

fn apply_sasl(image: &mut ImageSettings<'_>, config: &Config, listeners: &[&Listener]) -> Result<(), ConfigError> {
    if let Some(file) = mounted(image, "kafka_jaas.conf") {
        image.set_default(JAAS_FILE, &file, &file);
        image.set_default(MECHANISMS, DEFAULT_MECHANISMS, &file);
    }

    let mut clients = take_users(image, CLIENT_USERS, "KAFKA_CLIENT_PASSWORDS")?;
    clients.extend(take_users(image, "KAFKA_BROKER_USER", "KAFKA_BROKER_PASSWORD")?);
    let brokers = take_users(image, "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD")?;
    if clients.is_empty() && brokers.is_empty() {
        return Ok(());
    }
    image.set_default(MECHANISMS, DEFAULT_MECHANISMS, CLIENT_USERS);

    let inter_broker = config.explicit_text("inter.broker.listener.name").unwrap_or("INTERNAL");
    let mut has_scram = false;
    for Listener { name, .. } in listeners {
        let mechanisms =
            listener_setting(image, name, MECHANISMS).or_else(|| image.current_value(MECHANISMS)).unwrap_or_default();
        has_scram |= list_elements(mechanisms).any(|mechanism| mechanism.starts_with("SCRAM-"));

        let mut options: Vec<String> = clients.iter().map(jaas_option).collect();
        if name.eq_ignore_ascii_case(inter_broker) {
            options.extend(brokers.iter().map(jaas_option));
        }
        if !options.is_empty() && listener_setting(image, name, "plain.sasl.jaas.config").is_none() {
            let key = format!("listener.name.{}.plain.sasl.jaas.config", name.to_lowercase());
            image.set(&key, &format!("PlainLoginModule required {};", options.join(" ")), CLIENT_USERS);
        }
    }

    if has_scram {
        let mut users = clients;
        let inter_broker_mechanism = config.explicit_text("sasl.mechanism.inter.broker.protocol");
        if inter_broker_mechanism.is_some_and(|name| name.starts_with("SCRAM-")) {
            users.extend(brokers);
        }
        let mut entries: Vec<String> = users.iter().map(|(name, password)| format!("{name}:{password}")).collect();
        entries.extend(image.current_value("create.users").map(str::to_owned));
        image.set("create.users", &entries.join(";"), CLIENT_USERS);
    }
    Ok(())
}

fn jaas_option((name, password): &User) -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    format!("{}={}", quoted(&format!("user_{name}")), quoted(password))
}

/// Pairs the user names in one variable with the passwords in another, and removes both variables. Errors never include
/// a password.
fn take_users(image: &mut ImageSettings<'_>, users_var: &str, passwords_var: &str) -> Result<Vec<User>, ConfigError> {
    let mut users = take_list(image, users_var)?;
    let secrets = take_list(image, passwords_var)?;
    if users.is_empty() && secrets.len() == 1 {
        users.push(DEFAULT_USER.to_owned());
    }

    if users.len() != secrets.len() {
        let message = format!(
            "the number of users ({}) does not match the number of passwords ({}) in {passwords_var}; separate them \
             with commas, semicolons or spaces; there is no default password",
            users.len(),
            secrets.len()
        );
        return Err(ConfigError::new("", message).at(users_var));
    }
    if users.iter().any(|name| name.contains(':')) {
        let message = format!("a user name cannot contain ':'; put passwords in {passwords_var}");
        return Err(ConfigError::new("", message).at(users_var));
    }
    Ok(users.into_iter().zip(secrets).collect())
}

/// Removes a variable and splits its value at commas, semicolons and whitespace.
fn take_list(image: &mut ImageSettings<'_>, name: &str) -> Result<Vec<String>, ConfigError> {
    let text = take(image, name)?.unwrap_or_default();
    let words = text.split(|char: char| char == ',' || char == ';' || char.is_whitespace());
    Ok(words.filter(|word| !word.is_empty()).map(str::to_owned).collect())
}

fn apply_tls(image: &mut ImageSettings<'_>, config: &Config, listeners: &[&Listener]) -> Result<(), ConfigError> {
    if let Some(mode) = image.variables.remove(CLIENT_AUTH) {
        image.set("ssl.client.auth", &mode, CLIENT_AUTH);
    }
    for Listener { name, .. } in listeners {
        let variable = format!("KAFKA_TLS_{}_CLIENT_AUTH", name.to_uppercase());
        if let Some(mode) = image.variables.remove(&variable) {
            image.set(&format!("listener.name.{}.ssl.client.auth", name.to_lowercase()), &mode, &variable);
        }
    }
    if let Some(password) = take(image, CERTIFICATE_PASSWORD)? {
        for key in ["ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"] {
            image.set_default(key, &password, CERTIFICATE_PASSWORD);
        }
    }

    let is_pem = image.variables.remove("KAFKA_TLS_TYPE").is_some_and(|kind| kind.eq_ignore_ascii_case("PEM"));
    let extension = if is_pem { "pem" } else { "jks" };
    if !has_store(image, "truststore", "certificates") {
        let configured = image.variables.remove("KAFKA_TLS_TRUSTSTORE_FILE");
        if let Some(file) = configured.or_else(|| mounted(image, &format!("certs/kafka.truststore.{extension}"))) {
            image.set("ssl.truststore.location", &file, &file);
        }
    }

    let Some(store) = mounted(image, &format!("certs/kafka.keystore.{extension}")) else { return Ok(()) };
    // Unlike Kafka, this image requires client certificates by default.
    if config.has_ssl_listener() {
        image.set_default("ssl.client.auth", "required", &store);
    }
    if has_store(image, "keystore", "key") {
        return Ok(());
    }
    if is_pem && let Some(key_file) = mounted(image, "certs/kafka.keystore.key") {
        let key_pem = read(&key_file)?;
        image.set("ssl.keystore.key", &key_pem, &key_file);
        let certificates = read(&store)?;
        image.set("ssl.keystore.certificate.chain", &certificates, &store);
    } else {
        image.set("ssl.keystore.location", &store, &store);
    }
    Ok(())
}

/// Whether `store` is already configured, as a file or as PEM text. `pem_key` is the last word of the setting that
/// holds the text, such as `key` for `ssl.keystore.key`.
fn has_store(image: &ImageSettings<'_>, store: &str, pem_key: &str) -> bool {
    ["location", "filename", pem_key].iter().any(|key| image.current_value(&format!("ssl.{store}.{key}")).is_some())
}

/// Looks up `listener.name.LISTENER.KEY`. Also tries that key with dots in place of underscores, because the conversion
/// from an environment variable turns underscores in the listener name into dots.
fn listener_setting<'a>(image: &'a ImageSettings<'_>, listener: &str, key: &str) -> Option<&'a str> {
    let key = format!("listener.name.{}.{key}", listener.to_lowercase());
    image.current_value(&key).or_else(|| image.current_value(&key.replace('_', ".")))
}

/// Removes a variable and returns its value. If `NAME_FILE` is set, as for a Docker secret, returns the contents of
/// that file instead.
fn take(image: &mut ImageSettings<'_>, name: &str) -> Result<Option<String>, ConfigError> {
    let variable = format!("{name}_FILE");
    let value = image.variables.remove(name);
    let Some(file) = image.variables.remove(&variable) else { return Ok(value) };
    read(&file).map(Some).map_err(|error| error.at(&variable))
}

/// The path of a mounted file, if it exists in one of the image's config directories.
fn mounted(image: &ImageSettings<'_>, name: &str) -> Option<String> {
    let file = CONFIG_DIRS.iter().map(|dir| image.root.join(dir).join(name)).find(|path| path.is_file());
    file.map(|path| path.display().to_string())
}

fn read(file: &str) -> Result<String, ConfigError> {
    let unreadable = |error: io::Error| ConfigError::new("", format!("cannot read {file}: {error}"));
    let metadata = fs::metadata(file).map_err(unreadable)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(unreadable(io::Error::other("not a regular file, or larger than 1 MiB")));
    }
    let bytes = fs::read(file).map_err(unreadable)?;
    Ok(unicode_text(&bytes).map_err(unreadable)?.trim().to_owned())
}
