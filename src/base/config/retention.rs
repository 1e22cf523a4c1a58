//! The broker settings that decide how long data is kept. A backup records them, because it lacks the properties file.

use std::collections::BTreeMap;

use super::{Config, list_elements};
use crate::types::CollectMap;

const CLEANUP_POLICY: &str = "log.cleanup.policy";
const RETENTION_MS: &str = "log.retention.ms";
const SETTINGS: [&str; 6] = [
    "log.cleaner.delete.retention.ms",
    "log.cleaner.min.compaction.lag.ms",
    CLEANUP_POLICY,
    "log.retention.bytes",
    RETENTION_MS,
    "offsets.retention.minutes",
];

impl Config {
    /// The values of the settings that decide how long data is kept, by name.
    #[doc(hidden)]
    pub fn retention(&self) -> BTreeMap<String, String> {
        let value = |name| if name == RETENTION_MS { Some(self.retention_ms().to_string()) } else { self.text(name)? };
        SETTINGS.into_iter().filter_map(|name| Some((name.to_owned(), value(name)?))).collect_map()
    }

    /// The entries of an earlier [`Config::retention`] that keep data which this configuration would delete.
    #[doc(hidden)]
    pub fn shortened_retention(&self, earlier: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let current = self.retention();
        let mut shortened = earlier.clone();
        shortened.retain(|name, value| current.get(name).is_some_and(|current| keeps_more(name, value, current)));
        shortened
    }

    /// Whether a setting or one of its synonyms has been set.
    #[doc(hidden)]
    pub fn is_chosen(&self, name: &str) -> bool {
        let is_set = |name: &&str| self.explicit_text(name).is_some() || self.text(name) != Self::default().text(name);
        Self::synonyms(name).iter().chain([&name]).any(is_set)
    }
}

/// Whether `value` of the retention setting `name` keeps data that `other` would delete.
pub fn keeps_more(name: &str, value: &str, other: &str) -> bool {
    if name == CLEANUP_POLICY {
        return list_elements(other).into_iter().any(|policy| !value.contains(policy));
    }
    // A negative limit means unlimited.
    let limit = |text: &str| text.trim().parse::<i64>().ok().map(|limit| u64::try_from(limit).unwrap_or(u64::MAX));
    limit(value) > limit(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_that_keep_more_than_the_default_count_as_shortened() {
        for (name, value, expected) in [
            ("log.retention.hours", "-1", Some(("log.retention.ms", "-1"))),
            ("log.retention.hours", "169", Some(("log.retention.ms", "608400000"))),
            ("log.retention.hours", "1", None),
            ("log.retention.bytes", "1000", None),
            ("log.cleanup.policy", "compact", Some(("log.cleanup.policy", "compact"))),
            ("log.cleanup.policy", "", Some(("log.cleanup.policy", ""))),
            ("log.cleanup.policy", "compact,delete", None),
            ("offsets.retention.minutes", "20000", Some(("offsets.retention.minutes", "20000"))),
        ] {
            let mut earlier = Config::default();
            earlier.set(name, value).unwrap().unwrap();
            let shortened = Config::default().shortened_retention(&earlier.retention());
            let expected = expected.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
            assert_eq!(shortened, expected.collect_map(), "{name}={value}");
        }
    }
}
