//! Maps the class names of Kafka's built-in assignors to their short names. The rest of the broker uses only the short
//! names.

const PACKAGE: &str = "org.apache.kafka.coordinator.group.";

/// Setting, class within [`PACKAGE`], and short name.
const CLASSES: [(&str, &str, &str); 4] = [
    ("group.consumer.assignors", "assignor.UniformAssignor", "uniform"),
    ("group.consumer.assignors", "assignor.RangeAssignor", "range"),
    ("group.share.assignors", "assignor.SimpleAssignor", "simple"),
    ("group.streams.assignors", "streams.assignor.StickyTaskAssignor", "sticky"),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn only_kafkas_built_in_assignor_classes_are_accepted() {
        let mut config = Config::default();
        for (key, class, name) in CLASSES {
            config.set(key, &format!("{PACKAGE}{class}")).unwrap().unwrap();
            assert_eq!(config.text(key).flatten().unwrap(), name);
        }
        let key = "group.consumer.assignors";
        config.set(key, &format!("range, {PACKAGE}assignor.UniformAssignor")).unwrap().unwrap();
        assert_eq!(config.group_consumer_assignors, ["range", "uniform"]);
        assert!(config.set(key, "com.example.RangeAssignor").unwrap().is_err());
    }
}
