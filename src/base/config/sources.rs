//! Builds a [`Config`] from properties files and the command line. The last value of a key wins, and each error has the
//! source location of its setting.

use std::fmt;

use super::bounds::Adjustment;
use super::broker::{RETENTION, ROLL};
use super::names::{is_broker_setting, is_security, near_miss, unknown_setting};
use super::properties::last_setting;
use super::{Config, ConfigError, DEV_PLACE, Setting, hints, known};

/// A problem in the settings that does not prevent the broker from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The key.
    pub key: String,
    /// The source location of the setting.
    pub place: String,
    /// A description of the problem.
    pub message: String,
}

impl Warning {
    fn new(setting: &Setting, message: String) -> Self {
        Self { key: setting.key.clone(), place: setting.place.clone(), message }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.place, self.message)
    }
}

/// The source location of a command-line override.
const OVERRIDE_PLACE: &str = "--override";

/// Pairs of alias and key, as in Kafka. The alias applies only if the key is not set.
const ALIASES: &[(&str, &str)] = &[("broker.id", "node.id"), ("log.dir", "log.dirs")];

impl Config {
    /// Applies the settings in `file`, then the command-line `overrides` (key and value). The last value of a key wins.
    /// Settings from the environment should be appended to `file`.
    ///
    /// A file or the environment may be shared with other software, so an unknown name in `file` is only a warning.
    /// It is an error if it resembles a setting that would keep or protect more with that value.
    ///
    /// # Errors
    /// [`ConfigError`] with the source location of the first unknown name or invalid value, or for settings that
    /// conflict or that the broker cannot honor.
    pub fn from_sources(file: &[Setting], overrides: &[(String, String)]) -> Result<(Self, Vec<Warning>), ConfigError> {
        let (config, warnings, errors) = Self::read_sources(file, overrides);
        errors.into_iter().next().map_or(Ok((config, warnings)), Err)
    }

    /// Like [`Config::from_sources`], but returns all errors. The configuration lacks the invalid values.
    #[doc(hidden)]
    pub fn read_sources(file: &[Setting], overrides: &[(String, String)]) -> (Self, Vec<Warning>, Vec<ConfigError>) {
        let overrides = overrides.iter().map(|(key, value)| Setting {
            key: key.trim().to_owned(),
            value: value.clone(),
            place: OVERRIDE_PLACE.to_owned(),
        });
        let settings: Vec<Setting> = file.iter().cloned().chain(overrides).collect();

        let mut config = Self::default();
        let (mut warnings, mut errors) = (Vec::new(), Vec::new());
        let is_unknown = |setting: &&Setting| setting.place != OVERRIDE_PLACE && !is_broker_setting(&setting.key);
        let (unknown, known): (Vec<_>, Vec<_>) = settings.iter().partition(is_unknown);
        for setting in known {
            errors.extend(
                config.set(&setting.key, &setting.value).and_then(Result::err).map(|it| with_hint(it, setting)),
            );
        }
        errors.extend(config.apply_aliases(&settings, &mut warnings).err());

        // Each line that has no effect, with the setting that it stands for and the reason.
        let unknown = unknown.into_iter().map(|it| (it, near_miss(&it.key), unknown_setting(&it.key)));
        let overruled = [&RETENTION[..], &ROLL].into_iter().filter_map(|synonyms| overruled(&settings, synonyms));
        for (setting, meant, error) in unknown.chain(overruled.map(|(it, error)| (it, Some(it.key.clone()), error))) {
            let value = |key: &str| hints::meant_value(key, &setting.key, &setting.value);
            if meant.is_some_and(|key| config.is_weaker_than(&key, &value(&key))) {
                errors.push(error.at(&setting.place));
            } else {
                warnings.push(Warning::new(setting, error.message));
            }
        }
        if let Some((key, text)) = config.authorizer_warning()
            && let Some(setting) = last_setting(&settings, key)
        {
            warnings.push(Warning::new(setting, text));
        }

        warnings.extend(config.fit_to_bounds_in(&settings));
        errors.extend(config.unsupported().into_iter().map(|error| with_location(error, &settings)));
        errors.extend(config.conflicts().map(|error| config.with_values(error, &settings)));
        errors.extend(config.check_advertised_protocols().err().map(|error| with_location(error, &settings)));

        warnings.extend(config.single_node_warnings(&settings));
        if !config.uses_security() {
            warnings.extend(unused_security_warning(&settings));
        }
        (config, warnings, errors)
    }

    /// The explicitly set keys that have no effect. They are still stored and reported by `DescribeConfigs`.
    #[must_use]
    pub fn without_effect(&self) -> Vec<&str> {
        self.explicit.keys().map(String::as_str).filter(|name| self.has_no_effect(name)).collect()
    }

    fn has_no_effect(&self, name: &str) -> bool {
        match Self::key(name) {
            Some(key) => !key.has_effect(),
            None if is_security(name) => false,
            // These keys never have an effect. If nothing uses TLS or SASL, `unused_security_warning` already reports
            // them, so they are left out here.
            None if known::implies_security(name) => self.uses_security(),
            None => !ALIASES.iter().any(|(alias, _)| *alias == name),
        }
    }

    fn uses_security(&self) -> bool {
        self.has_secured_listener() || self.explicit_text("http.ssl.enable").is_some()
    }

    /// Adds the values and a source location to an error about conflicting settings.
    fn with_values(&self, mut error: ConfigError, settings: &[Setting]) -> ConfigError {
        // The message names the conflicting keys.
        let words = error.message.split(' ').map(|word| word.trim_end_matches('.'));
        let keys: Vec<&str> = words.filter(|word| Self::key(word).is_some()).collect();
        let explicit = settings.iter().rfind(|setting| keys.contains(&setting.key.as_str()));
        error.place = explicit.map(|setting| setting.place.clone());
        let values: Vec<String> = keys.iter().filter_map(|key| self.text(key).flatten()).collect();
        if let [first, second] = values.as_slice() {
            error.message = format!("{}: the values are {first} and {second}", error.message);
        }
        with_location(error, settings)
    }

    /// Moves defaults, including those of `--dev`, into the bounds that `settings` set. Returns a warning for each.
    fn fit_to_bounds_in(&mut self, settings: &[Setting]) -> Vec<Warning> {
        let chosen = |name: &str| last_setting(settings, name).filter(|setting| setting.place != DEV_PLACE);
        let mut warnings = Vec::new();
        for Adjustment { name, from, to, bound } in self.fit_to_bounds(|_, name| chosen(name).is_some()) {
            let Some(setting) = chosen(bound) else { continue };
            warnings
                .push(Warning::new(setting, format!("{name} is {to} instead of its default {from}, to fit {bound}")));
        }
        warnings
    }

    fn apply_aliases(&mut self, settings: &[Setting], warnings: &mut Vec<Warning>) -> Result<(), ConfigError> {
        for (alias, key) in ALIASES {
            let Some(setting) = last_setting(settings, alias) else { continue };
            // The default `broker.id` of -1 lets the broker choose.
            let is_automatic_id = *alias == "broker.id" && setting.value.trim() == "-1";
            if is_automatic_id {
                continue;
            }
            if let Some(winner) = last_setting(settings, key) {
                if winner.value.trim() != setting.value.trim() {
                    warnings.push(Warning::new(setting, format!("{alias} has no effect, because {key} is set")));
                }
                continue;
            }
            let outcome = self.set(key, &setting.value);
            if let Some(Err(error)) = outcome {
                return Err(error.at(&setting.place));
            }
        }
        Ok(())
    }

    /// Returns a warning for each setting that assumes a Kafka cluster.
    fn single_node_warnings(&self, settings: &[Setting]) -> Vec<Warning> {
        let last = |key: &str| last_setting(settings, key);
        let mut warnings = Vec::new();
        if let Some(setting) = last("controller.quorum.voters")
            && setting.value.matches('@').count() > 1
        {
            let text = "controller.quorum.voters lists several nodes, but this broker joins no cluster: each instance has \
             its own topics and groups";
            warnings.push(Warning::new(setting, text.to_owned()));
        }
        if let Some(setting) = last("log.dirs").or_else(|| last("log.dir"))
            && let Some(dir) = self.data_dir()
        {
            let others = self.log_dirs.as_ref().map_or(0, |dirs| dirs.len().saturating_sub(1));
            let mut text = format!(
                "{} is used as the data directory ({dir}) unless --data-dir or --ephemeral is given; it must not \
                 be a directory written by Apache Kafka",
                setting.key
            );
            if others > 0 {
                text.push_str("; only the first directory is used");
            }
            warnings.push(Warning::new(setting, text));
        }
        warnings
    }
}

/// Finds a setting that has no effect because of a synonym from a source that it should override. `synonyms` are in order
/// of precedence, which alone decides within one source.
fn overruled<'a>(settings: &'a [Setting], synonyms: &[&str]) -> Option<(&'a Setting, ConfigError)> {
    let winner = synonyms.iter().find_map(|key| last_setting(settings, key))?;
    let last = settings.iter().rfind(|setting| synonyms.contains(&setting.key.as_str()));
    let loser = last.filter(|last| source(last) != source(winner))?;
    let message = format!(
        "{} has no effect, because {} is set ({}); override that setting instead, or remove one of the two",
        loser.key, winner.key, winner.place
    );
    Some((loser, ConfigError::new(&loser.key, message)))
}

/// The file of a setting, or the option that supplied it.
fn source(setting: &Setting) -> &str {
    match setting.place.rsplit_once(", line ") {
        Some((file, _)) => file,
        None if setting.place == OVERRIDE_PLACE => OVERRIDE_PLACE,
        None => "--env",
    }
}

/// Adds the source location of the error's key, unless the error already has a location.
fn with_location(error: ConfigError, settings: &[Setting]) -> ConfigError {
    match last_setting(settings, &error.key) {
        Some(setting) if error.place.is_none() => error.at(&setting.place),
        _ => error,
    }
}

/// Adds the source location and a suggested correction to an error about an invalid value.
fn with_hint(mut error: ConfigError, setting: &Setting) -> ConfigError {
    if let Some(key) = Config::key(&setting.key) {
        error.message += &hints::suggestion(key, &setting.value);
    }
    error.at(&setting.place)
}

/// Returns one warning for all TLS and SASL settings. Used when no listener has TLS or SASL.
fn unused_security_warning(settings: &[Setting]) -> Option<Warning> {
    let is_security_setting =
        |setting: &&Setting| known::implies_security(&setting.key) && !setting.value.trim().is_empty();
    let first = settings.iter().find(is_security_setting)?;
    let mut keys: Vec<&str> = settings.iter().filter(is_security_setting).map(|setting| setting.key.as_str()).collect();
    keys.sort_unstable();
    keys.dedup();
    let text = format!(
        "no effect: {}; no listener has TLS or SASL (see listeners and listener.security.protocol.map)",
        keys.join(", ")
    );
    Some(Warning::new(first, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::parse_properties;

    fn read(text: &str) -> Result<(Config, Vec<Warning>), ConfigError> {
        Config::from_sources(&parse_properties("server.properties", text)?, &[])
    }

    fn warnings(text: &str) -> Vec<String> {
        read(text).expect("valid settings").1.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn short_test_timeouts_are_accepted_without_warnings() {
        let text = "# What the cases assume of a broker.
            group.initial.rebalance.delay.ms=0
            group.min.session.timeout.ms=1000
            group.streams.initial.rebalance.delay.ms=0
            group.streams.assignment.interval.ms=0
            group.streams.min.session.timeout.ms=1000
            group.streams.min.heartbeat.interval.ms=100
            group.consumer.assignment.interval.ms=0
            group.consumer.min.session.timeout.ms=1000
            group.consumer.min.heartbeat.interval.ms=100
            group.share.assignment.interval.ms=0
            group.share.min.session.timeout.ms=1000
            group.share.min.heartbeat.interval.ms=100
            group.share.min.record.lock.duration.ms=1000
            transaction.abort.timed.out.transaction.cleanup.interval.ms=500";
        let (config, warnings) = read(text).unwrap();
        assert_eq!(warnings, []);
        assert_eq!(config.group_streams_min_session_timeout_ms, 1000);
        assert_eq!(config.group_share_min_record_lock_duration_ms, 1000);
        assert_eq!(config.explicit_text("group.streams.assignment.interval.ms"), Some("0"));
    }

    #[test]
    fn kafka_broker_file_is_accepted_without_warnings() {
        let text = "process.roles=broker,controller
            node.id=3
            controller.quorum.voters=3@127.0.0.1:19141
            listeners=PLAINTEXT://127.0.0.1:19140,CONTROLLER://127.0.0.1:19141
            advertised.listeners=PLAINTEXT://127.0.0.1:19140
            controller.listener.names=CONTROLLER
            inter.broker.listener.name=PLAINTEXT
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
            offsets.topic.replication.factor=1
            num.network.threads=3
            zookeeper.connect=localhost:2181";
        let (config, warnings) = read(text).unwrap();
        assert_eq!(warnings, []);
        let without_effect = [
            "controller.quorum.voters",
            "inter.broker.listener.name",
            "num.network.threads",
            "offsets.topic.replication.factor",
            "process.roles",
            "zookeeper.connect",
        ];
        assert_eq!(config.without_effect(), without_effect);
        let (stored, _) =
            read("log.preallocate=true\ngroup.share.max.size=9\nbroker.id=2\nssl.protocol=x\nnum.partitions=2")
                .unwrap();
        assert_eq!(stored.without_effect(), ["log.preallocate"]);
        assert_eq!(config.node_id, 3);
        assert_eq!(config.listener().unwrap().port, 19_140);
        assert_eq!(config.explicit_text("num.network.threads"), Some("3"));
    }

    #[test]
    fn unknown_name_in_a_file_is_reported_with_its_line() {
        assert_eq!(warnings("colour=red"), ["server.properties, line 1: unknown setting colour"]);
        assert_eq!(
            read("a=1\nretention.ms=-1").unwrap_err().to_string(),
            "server.properties, line 2: unknown setting retention.ms; did you mean log.retention.ms?"
        );
    }

    #[test]
    fn unknown_name_is_an_error_in_an_override_and_in_the_library() {
        let overrides = [("colour".to_owned(), "red".to_owned())];
        let error = Config::from_sources(&[], &overrides).unwrap_err();
        assert_eq!(error.to_string(), "--override: unknown setting colour");
        let error = Config::default().set("retention.ms", "-1").transpose().unwrap_err();
        assert_eq!(error.to_string(), "unknown setting retention.ms; did you mean log.retention.ms?");
    }

    #[test]
    fn invalid_value_error_has_the_source_location() {
        assert_eq!(
            read("num.partitions=3\nqueued.max.requests=many").unwrap_err().to_string(),
            "server.properties, line 2: Invalid value many for configuration queued.max.requests: Not a number of type INT"
        );
        let overrides = [("num.partitions".to_owned(), "0".to_owned())];
        assert_eq!(
            Config::from_sources(&[], &overrides).unwrap_err().to_string(),
            "--override: Invalid value 0 for configuration num.partitions: Value must be at least 1"
        );
    }

    #[test]
    fn error_suggests_a_correction_or_names_the_violated_bound() {
        assert_eq!(
            read("log.segment.bytes=1GB").unwrap_err().to_string(),
            "server.properties, line 1: Invalid value 1GB for configuration log.segment.bytes: Not a number of type INT; \
             write 1073741824"
        );
        assert_eq!(
            read("num.partitions=2\ngroup.streams.session.timeout.ms=30000").unwrap_err().to_string(),
            "server.properties, line 2: group.streams.session.timeout.ms must be greater than or equal to \
             group.streams.min.session.timeout.ms: the values are 30000 and 45000"
        );
        assert_eq!(
            read("log.retention.ms=0").unwrap_err().to_string(),
            "server.properties, line 1: log.retention.ms must be unlimited (-1) or, greater than or equal to 1"
        );
    }

    #[test]
    fn java_topology_description_plugin_is_rejected() {
        let key = "group.streams.topology.description.plugin.class";
        assert_eq!(
            read(&format!("{key}=com.example.Plugin")).unwrap_err().to_string(),
            format!(
                "server.properties, line 1: Invalid value com.example.Plugin for configuration {key}: String must be one of: embedded"
            )
        );
        let (config, warnings) = read(&format!("{key}=embedded")).unwrap();
        assert_eq!((config.text(key), warnings.len()), (Some(Some("embedded".to_owned())), 0));
        assert_eq!(Config::default().text(key), Some(None));
        assert_eq!(Config::key(key).unwrap().kind, crate::config::Kind::Class, "the type matches Kafka's");
    }

    #[test]
    fn last_value_wins_and_overrides_come_last() {
        let file = parse_properties("f", "num.partitions=2\nnum.partitions=3").unwrap();
        assert_eq!(Config::from_sources(&file, &[]).unwrap().0.num_partitions, 3);
        let overrides = [("num.partitions".to_owned(), "4".to_owned())];
        assert_eq!(Config::from_sources(&file, &overrides).unwrap().0.num_partitions, 4);
    }

    #[test]
    fn longer_retention_must_not_lose_to_a_synonym_from_an_earlier_source() {
        let retention = |file: &str, variables: &[&Setting], overrides: &[(&str, &str)]| {
            let owned = |&(key, value): &(&str, &str)| (key.to_owned(), value.to_owned());
            let mut settings = parse_properties("f", file).unwrap();
            settings.extend(variables.iter().copied().cloned());
            let outcome = Config::from_sources(&settings, &overrides.iter().map(owned).collect::<Vec<_>>());
            outcome.map(|(config, _)| config.retention_ms()).map_err(|error| error.to_string())
        };
        let variable =
            |name: &str, key: &str, value: &str| Setting { key: key.into(), value: value.into(), place: name.into() };
        let ms = &variable("KAFKA_LOG_RETENTION_MS", "log.retention.ms", "5");
        let minutes = &variable("KAFKA_LOG_RETENTION_MINUTES", "log.retention.minutes", "1");
        let hours = ("log.retention.hours", "-1");
        for (outcome, expected) in [
            (retention("log.retention.ms=2", &[], &[hours]), "--override: log.retention.hours has no effect"),
            (retention("log.retention.ms=2", &[minutes], &[]), "because log.retention.ms is set (f, line 1)"),
            (retention("", &[minutes], &[hours]), "is set (KAFKA_LOG_RETENTION_MINUTES)"),
        ] {
            let error = outcome.unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(retention("log.retention.ms=-1\nlog.roll.ms=2", &[minutes], &[("log.roll.hours", "1")]), Ok(-1));
        assert_eq!(retention("log.retention.ms=2\nlog.retention.hours=168", &[], &[]), Ok(2));
        assert_eq!(retention("log.retention.hours=168", &[minutes, ms], &[]), Ok(5));
        assert_eq!(retention("log.retention.ms=2", &[minutes], &[("log.retention.ms", "7"), hours]), Ok(7));
    }

    #[test]
    fn aliases_apply_only_if_the_key_is_not_set() {
        assert_eq!(read("broker.id=5").unwrap().0.node_id, 5);
        assert_eq!(read("broker.id=-1").unwrap().0.node_id, 1);
        assert_eq!(read("broker.id=5\nnode.id=6").unwrap().0.node_id, 6);
        assert!(warnings("node.id=6\nbroker.id=5")[0].contains("broker.id has no effect, because node.id is set"));
        assert_eq!(read("log.dir=/a").unwrap().0.data_dir(), Some("/a"));
        assert_eq!(read("log.dirs=/b,/c\nlog.dir=/a").unwrap().0.data_dir(), Some("/b"));
        assert!(warnings("log.dirs=/b,/c")[0].contains("only the first directory"));
        assert_eq!(read("").unwrap().0.data_dir(), None);
    }

    #[test]
    fn unused_security_and_cluster_settings_produce_warnings() {
        let messages = warnings("ssl.keystore.location=/k\nsuper.users=");
        assert_eq!(messages.len(), 1);
        assert!(messages[0].contains("ssl.keystore.location"), "{}", messages[0]);
        assert!(warnings("controller.quorum.voters=1@a:9093,2@b:9093")[0].contains("joins no cluster"));
        assert_eq!(read("listeners=SSL://:9093\nssl.keystore.location=/k").unwrap().1, []);
    }
}
