//! Maps the class names of Kafka's built-in assignors to their short names. The rest of the broker uses only the short
//! names. Also resolves `balanced`, the name that a proposed change to Kafka gives the `highly_available` assignor.

use super::Config;

/// The alias of `highly_available`.
pub const BALANCED: &str = "balanced";
pub const HIGHLY_AVAILABLE: &str = "highly_available";
pub const STICKY: &str = "sticky";

const PACKAGE: &str = "org.apache.kafka.coordinator.group.";

/// Setting, class within [`PACKAGE`], and short name.
const CLASSES: [(&str, &str, &str); 4] = [
    ("group.consumer.assignors", "assignor.UniformAssignor", "uniform"),
    ("group.consumer.assignors", "assignor.RangeAssignor", "range"),
    ("group.share.assignors", "assignor.SimpleAssignor", "simple"),
    ("group.streams.assignors", "streams.assignor.StickyTaskAssignor", STICKY),
];

/// Replaces the class names of Kafka's assignors in a setting's value with their short names.
pub(super) fn with_short_names(key: &str, value: &str) -> String {
    let mut value = value.to_owned();
    for (setting, class, name) in CLASSES {
        if setting == key {
            value = value.replace(&format!("{PACKAGE}{class}"), name);
        }
    }
    value
}

impl Config {
    /// Records whether a custom assignor is named `balanced`, in which case the name is no alias.
    #[doc(hidden)]
    pub fn set_has_custom_balanced(&mut self, has_custom_balanced: bool) {
        self.has_custom_balanced = has_custom_balanced;
    }

    /// Returns the name that the streams assignor `name` has for itself.
    pub(super) fn resolve_assignor<'a>(&self, name: &'a str) -> &'a str {
        if name == BALANCED && !self.has_custom_balanced { HIGHLY_AVAILABLE } else { name }
    }

    /// Whether streams groups may select the assignor, under any of its names.
    pub(super) fn has_assignor(&self, name: &str) -> bool {
        self.streams_assignors().any(|available| self.resolve_assignor(available) == self.resolve_assignor(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConsumerAssignor;

    #[test]
    fn only_kafkas_built_in_assignor_classes_are_accepted() {
        let mut config = Config::default();
        for (key, class, name) in CLASSES {
            config.set(key, &format!("{PACKAGE}{class}")).unwrap().unwrap();
            assert_eq!(config.text(key).flatten().unwrap(), name);
        }
        let key = "group.consumer.assignors";
        config.set(key, &format!("range, {PACKAGE}assignor.UniformAssignor")).unwrap().unwrap();
        assert_eq!(config.group_consumer_assignors, [ConsumerAssignor::Range, ConsumerAssignor::Uniform]);
        assert!(config.set(key, "com.example.RangeAssignor").unwrap().is_err());
    }
}
