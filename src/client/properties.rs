//! The names of client properties, which differ between librdkafka and the Java client.

use streamkeeper_base::config::{Setting, last_setting};

/// librdkafka's names for properties that the Java client also has.
const CLIENT_ALIASES: [(&str, &str); 4] = [
    ("metadata.broker.list", "bootstrap.servers"),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("ssl.ca.location", "ssl.truststore.location"),
    ("compression.codec", "compression.type"),
];

/// Gives librdkafka's client properties the Java client's names, unless those are set too.
#[must_use]
pub fn with_java_names(mut settings: Vec<Setting>) -> Vec<Setting> {
    for (alias, key) in CLIENT_ALIASES {
        if last_setting(&settings, key).is_none() {
            for setting in settings.iter_mut().filter(|setting| setting.key == alias) {
                key.clone_into(&mut setting.key);
            }
        }
    }
    settings
}
