//! Moves defaults into the bounds that the user has set, so that a bound such as `group.streams.max.warmup.replicas`
//! can be set alone. Kafka fails to start in that case. Conflicts with a value that the user has set remain errors.

use super::{Config, ConfigError};

/// Settings whose values must ascend. The flag marks those that act as a bound for the others.
type Chain = &'static [(&'static str, bool)];

/// The chain of `PREFIX.min.NAME`, `PREFIX.NAME` and `PREFIX.max.NAME`.
macro_rules! range {
    ($prefix:literal, $name:literal) => {
        &[
            (concat!($prefix, ".min.", $name), true),
            (concat!($prefix, ".", $name), false),
            (concat!($prefix, ".max.", $name), true),
        ]
    };
}

const CHAINS: &[Chain] = &[
    range!("group.consumer", "session.timeout.ms"),
    range!("group.consumer", "heartbeat.interval.ms"),
    range!("group.consumer", "assignment.interval.ms"),
    range!("group.share", "session.timeout.ms"),
    range!("group.share", "heartbeat.interval.ms"),
    range!("group.share", "assignment.interval.ms"),
    range!("group.share", "record.lock.duration.ms"),
    range!("group.share", "delivery.count.limit"),
    range!("group.share", "partition.max.record.locks"),
    range!("group.streams", "session.timeout.ms"),
    range!("group.streams", "heartbeat.interval.ms"),
    range!("group.streams", "assignment.interval.ms"),
    &[("group.streams.num.standby.replicas", false), ("group.streams.max.standby.replicas", true)],
    &[("group.streams.num.warmup.replicas", false), ("group.streams.max.warmup.replicas", true)],
    &[("group.streams.min.task.offset.interval.ms", true), ("group.streams.task.offset.interval.ms", false)],
    &[("group.share.max.size", false), ("group.share.max.share.sessions", true)],
    &[("group.min.session.timeout.ms", true), ("group.max.session.timeout.ms", true)],
];

/// A default that has been moved to a bound.
pub(super) struct Adjustment {
    pub(super) name: &'static str,
    pub(super) from: i64,
    pub(super) to: i64,
    pub(super) bound: &'static str,
}

impl Config {
    /// Moves the settings that have been neither set nor changed into the bounds that have.
    #[doc(hidden)]
    pub fn fit_defaults_to_bounds(&mut self) {
        self.fit_to_bounds(Self::is_chosen);
    }

    /// Also moves the default bounds to the settings that have been chosen. A program that embeds the coordinator need not
    /// know them.
    ///
    /// # Errors
    /// [`ConfigError`] if the chosen settings contradict each other.
    #[doc(hidden)]
    pub fn fit_defaults_to_choices(&mut self) -> Result<(), ConfigError> {
        self.fit_chains(Self::is_chosen, true);
        self.conflicts().next().map_or(Ok(()), Err)
    }

    /// Moves the settings that the user has not chosen into the bounds that the user has chosen.
    pub(super) fn fit_to_bounds(&mut self, is_chosen: impl Fn(&Self, &str) -> bool) -> Vec<Adjustment> {
        self.fit_chains(is_chosen, false)
    }

    fn fit_chains(&mut self, is_chosen: impl Fn(&Self, &str) -> bool, are_all_bounds: bool) -> Vec<Adjustment> {
        let mut adjustments = Vec::new();
        for chain in CHAINS {
            for (position, (name, _)) in chain.iter().enumerate() {
                if is_chosen(self, name) {
                    continue;
                }
                for (bound_position, (bound, is_bound)) in chain.iter().enumerate() {
                    if (*is_bound || are_all_bounds) && is_chosen(self, bound) {
                        adjustments.extend(self.fit(name, bound, bound_position < position));
                    }
                }
            }
        }
        adjustments
    }

    /// Sets `name` to the value of `bound` if it is beyond that bound.
    fn fit(&mut self, name: &'static str, bound: &'static str, is_lower_bound: bool) -> Option<Adjustment> {
        let from = self.number(name)?;
        let to = self.number(bound)?;
        let is_beyond = if is_lower_bound { from < to } else { from > to };
        if !is_beyond {
            return None;
        }
        // If the setting cannot have that value, `check` reports the conflict.
        self.assign(name, &to.to_string())?.ok()?;
        Some(Adjustment { name, from, to, bound })
    }

    pub(super) fn number(&self, name: &str) -> Option<i64> {
        self.text(name).flatten()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{BROKER_KEYS, DEV_PLACE, DEV_SETTINGS, Setting};

    fn overrides(settings: &[(&str, &str)]) -> Vec<(String, String)> {
        settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn every_group_bound_is_in_a_chain() {
        let names: Vec<&str> = CHAINS.iter().flat_map(|chain| chain.iter().map(|(name, _)| *name)).collect();
        assert!(names.iter().all(|name| Config::default().number(name).is_some()));
        for key in BROKER_KEYS {
            let is_bound = key.doc.contains("group may configure");
            assert!(!is_bound || names.contains(&key.name), "{}", key.name);
        }
    }

    #[test]
    fn bound_that_is_set_alone_moves_the_defaults() {
        for (bound, value, moved) in [
            ("group.streams.max.warmup.replicas", "1", "group.streams.num.warmup.replicas"),
            ("group.streams.min.task.offset.interval.ms", "90000", "group.streams.task.offset.interval.ms"),
            ("group.streams.min.session.timeout.ms", "70000", "group.streams.session.timeout.ms"),
            ("group.streams.min.session.timeout.ms", "70000", "group.streams.max.session.timeout.ms"),
            ("group.consumer.max.heartbeat.interval.ms", "900", "group.consumer.heartbeat.interval.ms"),
            ("group.consumer.max.heartbeat.interval.ms", "900", "group.consumer.min.heartbeat.interval.ms"),
            ("group.share.max.assignment.interval.ms", "0", "group.share.assignment.interval.ms"),
            ("group.share.max.share.sessions", "100", "group.share.max.size"),
            ("group.max.session.timeout.ms", "1000", "group.min.session.timeout.ms"),
        ] {
            let (config, warnings) = Config::from_sources(&[], &overrides(&[(bound, value)])).unwrap();
            assert_eq!(config.text(moved).flatten().as_deref(), Some(value), "{moved}");
            assert!(warnings.iter().any(|warning| warning.key == bound && warning.message.starts_with(moved)));

            let mut embedded = Config::default();
            embedded.set(bound, value).unwrap().unwrap();
            assert_eq!(embedded.check(), Ok(()));
            embedded.fit_defaults_to_bounds();
            assert_eq!(embedded, config);
        }
    }

    #[test]
    fn value_that_the_user_set_is_not_moved() {
        let both = [("group.streams.max.warmup.replicas", "1"), ("group.streams.num.warmup.replicas", "2")];
        let error = Config::from_sources(&[], &overrides(&both)).unwrap_err();
        assert!(error.message.ends_with("the values are 2 and 1"), "{error}");
    }

    #[test]
    fn settings_of_dev_count_as_defaults() {
        let to_setting = |(key, value): (String, String)| Setting { key, value, place: DEV_PLACE.to_owned() };
        let dev: Vec<Setting> = overrides(DEV_SETTINGS).into_iter().map(to_setting).collect();
        let bound = overrides(&[("group.streams.min.heartbeat.interval.ms", "1000")]);
        let (config, warnings) = Config::from_sources(&dev, &bound).unwrap();
        assert_eq!(config.group_streams_heartbeat_interval_ms, 1000);
        assert_eq!(
            warnings[0].to_string(),
            "--override: group.streams.heartbeat.interval.ms is 1000 instead of its default 500, to fit \
             group.streams.min.heartbeat.interval.ms"
        );
    }
}
