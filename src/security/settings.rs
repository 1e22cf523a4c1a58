//! Looks up the security settings of one listener or client, and reads the files that they refer to.

use percent_encoding::percent_decode_str;
use rustls::pki_types::UnixTime;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::{fs, io};
use streamkeeper_base::config::{Config, ConfigError, list_elements, security_key, unicode_text};

/// The maximum size of a file that a setting refers to. For comparison, a bundle of all public CAs is about 300 KiB.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// A value that changes when a file is written or replaced. `None` if the file does not exist.
type FileStamp = Option<[u64; 4]>;

/// Settings by key. A prefixed key overrides the same key without a prefix. Does not implement `Debug`, because it
/// holds passwords.
#[derive(Clone, Default)]
pub struct Settings {
    values: BTreeMap<String, String>,
    /// Dynamic settings, which were changed at run time.
    dynamic: BTreeMap<String, String>,
    prefixes: Vec<String>,
    /// The number of leading entries in `prefixes` that name a SASL mechanism.
    mechanism_prefix_count: usize,
    files: RefCell<Vec<(PathBuf, FileStamp)>>,
    /// When to load again, although nothing has changed.
    reload_at: Cell<Option<UnixTime>>,
    /// See [`Settings::provisional`].
    is_provisional: bool,
}

impl Settings {
    pub fn new(values: BTreeMap<String, String>) -> Self {
        Self { values, ..Self::default() }
    }

    pub fn for_listener(config: &Config, name: &str) -> Self {
        let prefix = format!("listener.name.{}.", name.to_lowercase());
        // The second prefix matches keys from environment variables such as `KAFKA_LISTENER_NAME_SASL_SSL_...`.
        Self {
            prefixes: vec![prefix.clone(), prefix.replace('_', ".")],
            ..Self::new(config.explicit_settings().clone())
        }
    }

    /// Marks the settings of a listener that serves no client before its stored dynamic settings have been applied.
    pub fn provisional(self) -> Self {
        Self { is_provisional: true, ..self }
    }

    pub(super) fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    pub fn for_http(values: BTreeMap<String, String>) -> Self {
        Self::with_prefix("http.", values)
    }

    pub fn with_prefix(prefix: &str, values: BTreeMap<String, String>) -> Self {
        Self { prefixes: vec![prefix.to_owned()], ..Self::new(values) }
    }

    /// Calls `read` with a view in which the settings of a SASL mechanism override those of the listener.
    pub fn with_mechanism<T>(&self, name: &str, read: impl FnOnce(&Self) -> T) -> T {
        let names = ["-", ".", "_"].map(|separator| name.to_lowercase().replace('-', separator));
        let mut prefixes = Vec::new();
        for prefix in &self.prefixes {
            prefixes.extend(names.iter().map(|name| format!("{prefix}{name}.")));
        }
        let mechanism_prefix_count = prefixes.len();
        prefixes.extend_from_slice(&self.prefixes);

        let narrowed = Self { prefixes, mechanism_prefix_count, ..self.clone() };
        self.with_view(&narrowed, read)
    }

    /// Calls `read` with a view without the dynamic settings of the key store.
    pub(super) fn with_static_key_store<T>(&self, read: impl FnOnce(&Self) -> T) -> T {
        let mut view = self.clone();
        view.dynamic.retain(|name, _| !name.contains(".ssl.keystore.") && !name.ends_with(".ssl.key.password"));
        self.with_view(&view, read)
    }

    fn with_view<T>(&self, view: &Self, read: impl FnOnce(&Self) -> T) -> T {
        let result = read(view);
        // Keep the stamps of the files that `read` has loaded through the view.
        self.files.swap(&view.files);
        self.reload_at.swap(&view.reload_at);
        result
    }

    pub(super) fn has_dynamic(&self) -> bool {
        !self.dynamic.is_empty()
    }

    /// The key with its most specific prefix.
    pub fn prefixed_name(&self, key: &str) -> String {
        format!("{}{key}", self.prefixes.first().map_or("", String::as_str))
    }

    /// The full name under which a key was set, and its value.
    fn find(&self, key: &str) -> Option<(&String, &String)> {
        let is_dynamic = security_key(key).is_some_and(|definition| definition.is_dynamic);
        let prefixed_names = self.prefixes.iter().map(|prefix| format!("{prefix}{key}"));
        for name in prefixed_names.chain([key.to_owned()]) {
            if is_dynamic && let Some(found) = self.dynamic.get_key_value(&name) {
                return Some(found);
            }
            if let Some(found) = self.values.get_key_value(&name) {
                return Some(found);
            }
        }
        None
    }

    /// Whether a key was set with a prefix.
    pub fn is_prefixed(&self, key: &str) -> bool {
        self.find(key).is_some_and(|(name, _)| name != key)
    }

    /// Whether a key was set with the prefix of a SASL mechanism.
    pub(super) fn has_mechanism_prefix(&self, key: &str) -> bool {
        let Some((name, _)) = self.find(key) else { return false };
        let mut prefixes = self.prefixes.iter().take(self.mechanism_prefix_count);
        prefixes.any(|prefix| name.strip_prefix(prefix) == Some(key))
    }

    /// Whether a key was set, even to an empty value.
    pub fn is_set(&self, key: &str) -> bool {
        self.find(key).is_some()
    }

    /// The trimmed value of a key, or its default if it is unset. `None` if the result is empty.
    pub fn text(&self, key: &str) -> Option<&str> {
        let value = match self.find(key) {
            Some((_, value)) => value.trim(),
            None => security_key(key)?.default?,
        };
        if value.is_empty() { None } else { Some(value) }
    }

    pub fn list(&self, key: &str) -> Vec<&str> {
        list_elements(self.text(key).unwrap_or_default()).collect()
    }

    pub fn number<N: std::str::FromStr>(&self, key: &str) -> Result<N, ConfigError> {
        let text = self.text(key).unwrap_or_default();
        if let Some(definition) = security_key(key) {
            definition.check(text)?;
        }
        text.parse().map_err(|_| self.error(key, format!("{text} must not be negative")))
    }

    pub fn is_on(&self, key: &str) -> Result<bool, ConfigError> {
        let text = self.text(key).unwrap_or_default();
        text.to_lowercase().parse().map_err(|_| self.error(key, format!("'{text}' is neither true nor false")))
    }

    /// Rejects a custom Java class, because ignoring it could weaken authentication. Kafka's own classes are accepted,
    /// because their behavior is built in.
    pub fn reject_custom_class(&self, key: &str) -> Result<(), ConfigError> {
        if let Some(class) = self.text(key)
            && !class.starts_with("org.apache.kafka.common.security.")
        {
            return Err(self.error(key, format!("the Java class {class} cannot be loaded; remove the setting")));
        }
        Ok(())
    }

    /// The full name under which a key was set, or the key itself if it is unset.
    pub fn full_name<'a>(&'a self, key: &'a str) -> &'a str {
        self.find(key).map_or(key, |(name, _)| name)
    }

    /// Creates an error for a key, using the full name under which the key was set.
    pub fn error(&self, key: &str, reason: impl Display) -> ConfigError {
        let name = self.full_name(key);
        ConfigError::new(name, format!("{name}: {reason}"))
    }

    /// Reads the file that `key` refers to, and records its stamp to detect changes.
    pub fn read(&self, key: &str, path: impl AsRef<Path>) -> Result<Vec<u8>, ConfigError> {
        let path = path.as_ref();
        self.files.borrow_mut().push((path.to_owned(), stamp(path)));
        read(path).map_err(|error| self.error(key, format!("cannot read {}: {error}", path.display())))
    }

    /// Reads the file that `key` refers to as trimmed text, and records its stamp to detect changes.
    pub fn read_text(&self, key: &str, path: impl AsRef<Path>) -> Result<String, ConfigError> {
        let path = path.as_ref();
        let text = unicode_text(&self.read(key, path)?)
            .map_err(|error| self.error(key, format!("cannot read {}: {error}", path.display())))?;
        Ok(text.trim().to_owned())
    }

    /// Requests another load at `time`.
    pub(super) fn reload_at(&self, time: UnixTime) {
        self.reload_at.set(Some(time));
    }

    /// Stores the dynamic settings that have one of this listener's prefixes. Returns whether they have changed.
    pub(super) fn set_dynamic(&mut self, all_dynamic: &BTreeMap<String, String>) -> bool {
        let mut relevant = all_dynamic.clone();
        relevant.retain(|name, _| self.prefixes.iter().any(|prefix| name.starts_with(prefix)));
        let has_changed = relevant != self.dynamic;
        self.dynamic = relevant;
        self.is_provisional = false;
        has_changed
    }

    /// Stores the dynamic settings. Returns whether to load again: because those settings or a loaded file have
    /// changed, or because the last load requested it.
    pub(super) fn update(&mut self, all_dynamic: &BTreeMap<String, String>) -> bool {
        let has_new_settings = self.set_dynamic(all_dynamic);
        let is_due = self.reload_at.get().is_some_and(|time| time <= UnixTime::now());
        let files = self.files.get_mut();
        let must_load = has_new_settings || is_due || files.iter().any(|(path, before)| stamp(path) != *before);
        if must_load {
            files.clear();
            self.reload_at.set(None);
        }
        must_load
    }
}

/// The path in a `file:` URL.
pub fn file_of_url(url: &str) -> Option<PathBuf> {
    let path = url.strip_prefix("file://").or_else(|| url.strip_prefix("file:"))?;
    Some(streamkeeper_platform::fs::path_from_url(&percent_decode_str(path).decode_utf8_lossy()))
}

/// Reads a small file as trimmed text.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(unicode_text(&read(path)?)?.trim().to_owned())
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it is not a file of at most 16 MiB"));
    }
    fs::read(path)
}

fn stamp(path: &Path) -> FileStamp {
    fs::metadata(path).ok().map(|metadata| streamkeeper_platform::fs::change_stamp(&metadata))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mechanism_setting_overrides_listener_setting_overrides_broker_setting() {
        let key = "connections.max.reauth.ms";
        let mut config = Config::default();
        for (prefix, value) in [("", "1"), ("listener.name.a_b.", "2"), ("listener.name.a.b.scram.sha.256.", "3")] {
            config.set(&format!("{prefix}{key}"), value).unwrap().unwrap();
        }
        let value_for = |listener, mechanism| -> u64 {
            Settings::for_listener(&config, listener)
                .with_mechanism(mechanism, |settings| settings.number(key))
                .unwrap()
        };
        assert_eq!(
            [value_for("C", "SCRAM-SHA-256"), value_for("A_B", "PLAIN"), value_for("A_B", "SCRAM-SHA-256")],
            [1, 2, 3]
        );
    }
}
