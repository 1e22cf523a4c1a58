//! Emulates the start scripts of Kafka container images, for variables that do not map directly to a setting.

mod bitnami;
#[cfg(test)]
mod tests;
mod wurstmeister;

use std::collections::BTreeMap;
use std::path::Path;

use streamkeeper_base::config::{Address, Config, ConfigError, Setting, last_setting, list_elements};
use streamkeeper_embed::{container_listeners, environment_settings};

/// Environment variables by name.
pub(super) type Variables = BTreeMap<String, String>;

/// Settings that cannot be empty although their type allows it.
const NEVER_EMPTY: [&str; 3] = ["broker.id", "cluster.id", "listener.security.protocol.map"];

/// The inputs from which a container's settings are derived.
pub(super) struct ImageSettings<'a> {
    pub(super) variables: Variables,
    /// The settings collected so far. Derived settings are appended here.
    pub(super) settings: &'a mut Vec<Setting>,
    /// Command-line overrides, which are read but never changed.
    pub(super) overrides: &'a [(String, String)],
    /// The address of `--listen`, which replaces all listeners.
    pub(super) listen: Option<&'a Address>,
    /// The root of the file system in which mounted files are looked up.
    pub(super) root: &'a Path,
}

impl ImageSettings<'_> {
    /// Appends the derived settings. Returns the names of image-specific variables that have no effect in this
    /// configuration.
    pub(super) fn apply(mut self) -> Result<Vec<String>, ConfigError> {
        let mut image_variables = Variables::new();
        for (name, value) in std::mem::take(&mut self.variables) {
            if bitnami::is_variable(&name) || wurstmeister::is_variable(&name, &value) {
                if !value.is_empty() {
                    image_variables.insert(name, value);
                }
            } else {
                self.settings.extend(environment_settings([(name, value)]).into_iter().filter(is_set));
            }
        }

        // Each step removes the variables that it uses.
        self.variables = image_variables;
        wurstmeister::apply(&mut self)?;
        if self.listen.is_none() {
            let defaults = container_listeners(self.settings);
            self.settings.extend(defaults);
        }
        self.default_controller_listener();
        bitnami::apply(&mut self)?;
        Ok(self.variables.into_keys().collect())
    }

    /// Treats a listener named `CONTROLLER` as a controller listener, as the default properties file of several images
    /// does. If that listener is advertised or is the only one, it stays a client listener.
    fn default_controller_listener(&mut self) {
        let elements = |key| list_elements(self.current_value(key).unwrap_or(""));
        let has_controller = |key| elements(key).any(|listener| listener.starts_with("CONTROLLER://"));
        let has_several = elements("listeners").count() > 1;
        if has_several && has_controller("listeners") && !has_controller("advertised.listeners") {
            self.set_default("controller.listener.names", "CONTROLLER", "--env");
        }
    }

    /// The value of `key` with the highest precedence so far.
    fn current_value(&self, key: &str) -> Option<&str> {
        if let Some((_, value)) = self.overrides.iter().rfind(|(name, _)| name.trim() == key) {
            return Some(value);
        }
        last_setting(self.settings, key).map(|setting| setting.value.as_str())
    }

    fn set(&mut self, key: &str, value: &str, place: &str) {
        self.settings.push(Setting { key: key.to_owned(), value: value.to_owned(), place: place.to_owned() });
    }

    fn set_default(&mut self, key: &str, value: &str, place: &str) {
        if self.current_value(key).is_none() {
            self.set(key, value, place);
        }
    }

    /// Builds a configuration from the settings collected so far. Their errors are reported once they are complete.
    fn config(&self) -> Config {
        Config::read_sources(self.settings, self.overrides).0
    }
}

/// Whether a variable counts as set. Docker Compose expands `${UNSET}` to an empty value, so an empty value counts as
/// unset for a setting that cannot be empty.
fn is_set(setting: &Setting) -> bool {
    if !setting.value.trim().is_empty() {
        return true;
    }
    if NEVER_EMPTY.contains(&setting.key.as_str()) {
        return false;
    }
    // Any other setting may be empty, unless its definition rejects the empty value.
    Config::key(&setting.key).is_none_or(|key| key.check("").is_ok())
}
