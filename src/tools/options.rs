//! The options of a parsed command line.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use streamkeeper_base::config::Setting;
use streamkeeper_base::types::printable::shell_quoted;
use streamkeeper_base::types::{CollectMap, IS_CHECKED_BUILD, units};

use super::ToolError;
use super::client_properties::{self, ClientProperties};
use super::style::Style;

/// The options that are looked up for every command, whether or not it has them.
pub(super) const COMMON_NAMES: [&str; 15] = [
    "bootstrap-server",
    "command-config",
    "command-property",
    "consumer-property",
    "consumer.config",
    "export",
    "export-offsets",
    "help",
    "output",
    "producer-property",
    "producer.config",
    "request-timeout-ms",
    "retry-backoff-ms",
    "timeout",
    "version",
];

/// A parsed command line.
///
/// In tests and unoptimized builds, the methods panic on an option name that the command's spec lacks. Without that
/// check, a misspelled name would look like an option that was not given.
#[derive(Debug)]
pub(super) struct Options {
    pub(super) style: Style,
    /// The values of each option on the command line. A flag has an empty list.
    by_name: BTreeMap<&'static str, Vec<String>>,
    /// The positional arguments.
    pub(super) positional: Vec<String>,
    /// How many of the positional arguments follow `--`.
    pub(super) escaped_count: usize,
    /// The name of each option on the command line, in order.
    pub(super) order: Vec<&'static str>,
    /// The names that may be used, in addition to [`COMMON_NAMES`].
    known_names: BTreeSet<&'static str>,
    client: OnceCell<ClientProperties>,
}

impl Options {
    /// Creates an empty command line.
    pub(super) fn new(style: Style, known_names: BTreeSet<&'static str>) -> Self {
        Self {
            style,
            by_name: BTreeMap::new(),
            positional: Vec::new(),
            escaped_count: 0,
            order: Vec::new(),
            known_names,
            client: OnceCell::new(),
        }
    }

    /// Creates an empty command line that can take only the options for connecting to a cluster.
    pub(super) fn for_connection() -> Self {
        Self::new(Style::Native, BTreeSet::new())
    }

    /// Creates an empty command line for the same command.
    pub(super) fn for_same_command(&self) -> Self {
        Self::new(self.style, self.known_names.clone())
    }

    /// Returns the client properties. Their files are read only once, because they may be pipes.
    pub(super) fn client(&self) -> Result<&ClientProperties, ToolError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }

        let mut settings = Vec::new();
        for option in ["producer.config", "consumer.config", "command-config"] {
            settings.extend(self.settings_in_file(option)?);
        }
        for option in ["producer-property", "consumer-property", "command-property"] {
            settings.extend(client_properties::from_arguments(option, self.values(option))?);
        }
        Ok(self.client.get_or_init(|| ClientProperties::new(settings)))
    }

    /// Reads the properties file that an option names, if it was given.
    pub(super) fn settings_in_file(&self, option: &str) -> Result<Vec<Setting>, ToolError> {
        match self.value(option) {
            Some(path) => client_properties::from_file(path),
            None => Ok(Vec::new()),
        }
    }

    /// Reads the properties file named by `file_option`, then the `name=value` arguments of `property_options`. The
    /// last value of a key wins.
    pub(super) fn properties(
        &self,
        file_option: &str,
        property_options: &[&str],
    ) -> Result<BTreeMap<String, String>, ToolError> {
        let mut settings = self.settings_in_file(file_option)?;
        for option in property_options {
            settings.extend(client_properties::from_arguments(option, self.values(option))?);
        }
        Ok(settings.into_iter().map(|setting| (setting.key, setting.value)).collect_map())
    }

    /// Marks an option as given and appends these values to it.
    pub(super) fn add(&mut self, name: &'static str, values: impl IntoIterator<Item = String>) {
        self.assert_known(name);
        self.by_name.entry(name).or_default().extend(values);
    }

    /// The positional arguments before `--`.
    pub(super) fn unescaped(&self) -> &[String] {
        self.positional.split_at(self.positional.len().saturating_sub(self.escaped_count)).0
    }

    /// Whether the option was given.
    pub(super) fn has(&self, name: &str) -> bool {
        self.assert_known(name);
        self.by_name.contains_key(name)
    }

    /// Whether at least one of the options was given.
    pub(super) fn has_any(&self, names: &[&str]) -> bool {
        !self.given(names).is_empty()
    }

    /// Returns those of the options that were given, in the order of `names`.
    pub(super) fn given<'a>(&self, names: &[&'a str]) -> Vec<&'a str> {
        names.iter().copied().filter(|name| self.has(name)).collect()
    }

    /// Returns the option's first value.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.values(name).first().map(String::as_str)
    }

    /// Returns all values of the option, in order.
    pub(super) fn values(&self, name: &str) -> &[String] {
        self.assert_known(name);
        self.by_name.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Parses the option's value as a number.
    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ToolError> {
        let Some(value) = self.value(name) else { return Ok(None) };
        match value.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(ToolError::Usage(self.style.pick(
                format!("Cannot parse argument '{value}' of option {name}"),
                format!("invalid value '{value}' for --{name}: not a whole number, or out of range"),
            ))),
        }
    }

    /// Returns the value to send for a config. Native commands accept units, as in `retention.ms=7d`.
    pub(super) fn config_value(&self, name: &str, value: &str) -> String {
        self.style.pick(value.into(), units::config_value(name, value)).into_owned()
    }

    /// Formats a native command that reaches the same cluster as this one.
    pub(super) fn suggested_command(&self, command: &str) -> String {
        let mut words = vec![command.to_owned()];
        for (name, flag) in [("bootstrap-server", "-b"), ("command-config", "--command-config")] {
            words.extend(self.value(name).map(|value| format!("{flag} {}", shell_quoted(value))));
        }
        format!("`streamkeeper {}`", words.join(" "))
    }

    fn assert_known(&self, name: &str) {
        if IS_CHECKED_BUILD {
            let is_known = self.known_names.contains(name) || COMMON_NAMES.contains(&name);
            assert!(is_known, "the command's spec has no option {name}");
        }
    }
}
