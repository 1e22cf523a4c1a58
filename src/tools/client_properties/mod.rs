//! Loads Kafka client properties from files and the command line, and warns about those that a tool does not apply.

mod support;

use std::collections::BTreeMap;
use std::time::Duration;

pub(super) use self::support::ClientKind;
use streamkeeper_base::config::{SecurityProtocol, Setting, read_properties};
use streamkeeper_base::types::CollectMap;
use streamkeeper_client::Security;
use streamkeeper_client::properties::with_java_names;

use self::support::Support;
use super::ToolError;
use super::spec::Name;

/// The properties from files, followed by those from the command line. The last value of a key wins.
#[derive(Debug)]
pub(super) struct ClientProperties(Vec<Setting>);

impl ClientProperties {
    pub(super) fn new(settings: Vec<Setting>) -> Self {
        Self(with_java_names(settings))
    }

    fn find(&self, key: &str) -> Option<&Setting> {
        self.0.iter().rfind(|setting| setting.key == key)
    }

    /// Returns the value of a key, or `None` if it is missing or empty.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.find(key).map(|setting| setting.value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns every value that was given for a key.
    pub(super) fn all(&self, key: &'static str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |setting| setting.key == key).map(|setting| setting.value.trim())
    }

    pub(super) fn to_map(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|setting| (setting.key.clone(), setting.value.clone())).collect_map()
    }

    /// Parses the value of a key. The error quotes the value and its location, so do not use this for secrets.
    pub(super) fn parse<T>(
        &self,
        key: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ToolError> {
        let Some(Setting { value, place, .. }) = self.find(key) else { return Ok(None) };
        let invalid = || ToolError::failed(format!("{place}: {key} = {value}: expected {expected}"));
        parse(value.trim()).map(Some).ok_or_else(invalid)
    }

    pub(super) fn millis(&self, key: &str) -> Result<Option<Duration>, ToolError> {
        self.parse(key, "a number of milliseconds", |value| value.parse().ok().map(Duration::from_millis))
    }

    pub(super) fn boolean(&self, key: &str) -> Result<Option<bool>, ToolError> {
        self.parse(key, "true or false", |value| value.to_lowercase().parse().ok())
    }

    pub(super) fn security(&self) -> Result<Security, ToolError> {
        Security::from_properties(&self.0).map_err(|error| ToolError::failed(error.to_string()))
    }

    /// Returns a warning for each property that affects Kafka's client but has no effect here. Warnings never
    /// contain values, which may be secrets.
    ///
    /// # Errors
    /// Fails if ignoring a property would have irreversible effects, such as writing records to the wrong partitions.
    pub(super) fn check(&self, kind: ClientKind) -> Result<Vec<String>, ToolError> {
        let protocol = SecurityProtocol::from_name(self.text("security.protocol").unwrap_or("PLAINTEXT")).ok();
        // An invalid protocol is reported elsewhere. Here it counts as having TLS and SASL, so it causes no warnings.
        let has_tls = protocol.is_none_or(|protocol| protocol.has_tls);
        let has_sasl = protocol.is_none_or(|protocol| protocol.has_sasl);
        let mut warnings = Vec::new();
        for setting in &self.0 {
            let is_last = self.find(&setting.key).is_some_and(|last| std::ptr::eq(last, setting));
            if !is_last {
                continue;
            }
            let Setting { key, value, place } = setting;
            let reason = match support::classify(key, value.trim(), kind) {
                Support::Rejected(reason) => {
                    return Err(ToolError::failed(format!("{place}: {key} is not supported: {reason}")));
                }
                Support::Ignored(reason) => reason,
                Support::Unknown => "unknown client property",
                Support::Applied if key.starts_with("ssl.") && !has_tls => "security.protocol is not SSL or SASL_SSL",
                Support::Applied if key.starts_with("sasl.") && !has_sasl => {
                    "security.protocol is not SASL_PLAINTEXT or SASL_SSL"
                }
                Support::Applied | Support::Irrelevant => continue,
            };
            warnings.push(format!("WARN {place}: {key} has no effect: {reason}"));
        }
        Ok(warnings)
    }
}

/// Reads a properties file.
pub(super) fn from_file(path: &str) -> Result<Vec<Setting>, ToolError> {
    read_properties(path).map_err(|error| ToolError::failed(error.to_string()))
}

/// Parses the `name=value` arguments of an option.
pub(super) fn from_arguments(option: Name, arguments: &[String]) -> Result<Vec<Setting>, ToolError> {
    let mut settings = Vec::new();
    for text in arguments {
        let Some((key, value)) = text.split_once('=') else {
            return Err(ToolError::Usage(format!("Invalid command line properties: '{text}' is not name=value")));
        };
        settings.push(Setting { key: key.trim().to_owned(), value: value.to_owned(), place: format!("--{option}") });
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::config::parse_properties;

    use super::*;

    fn check(text: &str, kind: ClientKind) -> Result<Vec<String>, String> {
        ClientProperties(parse_properties("f", text).unwrap()).check(kind).map_err(|error| error.to_string())
    }

    #[test]
    fn shared_application_config_causes_no_warning() {
        let text = "bootstrap.servers=a:1\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.protocol=TLSv1.3\n\
                    client.dns.lookup=use_all_dns_ips\nsession.timeout.ms=45000\nacks=all\nlinger.ms=5\n\
                    group.id=g\nschema.registry.url=x\nbasic.auth.user.info=a:b\n";
        for kind in [ClientKind::Admin, ClientKind::Consumer, ClientKind::Producer] {
            assert_eq!(check(text, kind), Ok(Vec::new()), "{kind:?}");
        }
    }

    #[test]
    fn warning_names_the_ignored_property_but_not_its_value() {
        for (key, kind) in [
            ("enable.auto.comit", ClientKind::Consumer),
            ("group.instance.id", ClientKind::Consumer),
            ("interceptor.classes", ClientKind::Producer),
            ("sasl.jaas.config", ClientKind::Admin),
            ("ssl.truststore.password", ClientKind::Admin),
            ("config.providers", ClientKind::Admin),
        ] {
            let warnings = check(&format!("{key}=old\n{key}=secret"), kind).unwrap();
            let [warning] = &warnings[..] else { panic!("{warnings:?}") };
            assert!(warning.starts_with(&format!("WARN f, line 2: {key} has no effect: ")), "{warning}");
            assert!(!warning.contains("secret"), "{warning}");
        }
    }

    #[test]
    fn only_the_producer_rejects_custom_partitioners_and_transactions() {
        for text in ["partitioner.class=com.example.ByTenant", "transactional.id=t"] {
            assert!(check(text, ClientKind::Producer).unwrap_err().contains(" is not supported: "), "{text}");
            assert_eq!(check(text, ClientKind::Consumer), Ok(Vec::new()));
        }
    }
}
