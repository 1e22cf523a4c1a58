//! The options of a parsed command line.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::str::FromStr;

use streamkeeper_base::config::Setting;
use streamkeeper_base::types::printable::shell_quoted;
use streamkeeper_base::types::{CollectMap, units};

use super::ToolError;
use super::client_properties::{self, ClientProperties};
use super::common_options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, COMMAND_PROPERTY};
use super::consume::spec::{CONSUMER_CONFIG, CONSUMER_PROPERTY};
use super::produce::spec::{PRODUCER_CONFIG, PRODUCER_PROPERTY};
use super::spec::Name;
use super::style::Style;

/// A parsed command line. An option that the command lacks reads as not given.
#[derive(Debug)]
pub(super) struct Options {
    pub(super) style: Style,
    /// The values of each option that was given, by its long name. A flag has an empty list.
    values: BTreeMap<&'static str, Vec<String>>,
    /// The positional arguments.
    pub(super) positional: Vec<String>,
    /// How many of the positional arguments follow `--`.
    pub(super) escaped_count: usize,
    /// The options on the command line, in order.
    pub(super) order: Vec<Name>,
    client: OnceCell<ClientProperties>,
}

impl Options {
    /// Creates an empty command line.
    pub(super) fn new(style: Style) -> Self {
        Self {
            style,
            values: BTreeMap::new(),
            positional: Vec::new(),
            escaped_count: 0,
            order: Vec::new(),
            client: OnceCell::new(),
        }
    }

    /// Returns the client properties. Their files are read only once, because they may be pipes.
    pub(super) fn client(&self) -> Result<&ClientProperties, ToolError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }

        let mut settings = Vec::new();
        for option in [PRODUCER_CONFIG, CONSUMER_CONFIG, COMMAND_CONFIG] {
            settings.extend(self.settings_in_file(option)?);
        }
        for option in [PRODUCER_PROPERTY, CONSUMER_PROPERTY, COMMAND_PROPERTY] {
            settings.extend(client_properties::from_arguments(option, self.values(option))?);
        }
        Ok(self.client.get_or_init(|| ClientProperties::new(settings)))
    }

    /// Reads the properties file that an option names, if it was given.
    pub(super) fn settings_in_file(&self, option: Name) -> Result<Vec<Setting>, ToolError> {
        match self.value(option) {
            Some(path) => client_properties::from_file(path),
            None => Ok(Vec::new()),
        }
    }

    /// Reads the properties file named by `file_option`, then the `name=value` arguments of `property_options`. The
    /// last value of a key wins.
    pub(super) fn properties(
        &self,
        file_option: Name,
        property_options: &[Name],
    ) -> Result<BTreeMap<String, String>, ToolError> {
        let mut settings = self.settings_in_file(file_option)?;
        for &option in property_options {
            settings.extend(client_properties::from_arguments(option, self.values(option))?);
        }
        Ok(settings.into_iter().map(|setting| (setting.key, setting.value)).collect_map())
    }

    /// Marks an option as given and appends these values to it.
    pub(super) fn add(&mut self, name: Name, values: impl IntoIterator<Item = String>) {
        self.values.entry(name.long).or_default().extend(values);
    }

    /// The positional arguments before `--`.
    pub(super) fn unescaped(&self) -> &[String] {
        self.positional.split_at(self.positional.len().saturating_sub(self.escaped_count)).0
    }

    /// Whether the option was given.
    pub(super) fn has(&self, name: Name) -> bool {
        self.values.contains_key(name.long)
    }

    /// Whether at least one of the options was given.
    pub(super) fn has_any(&self, names: &[Name]) -> bool {
        !self.given(names).is_empty()
    }

    /// Returns those of the options that were given, in the order of `names`.
    pub(super) fn given(&self, names: &[Name]) -> Vec<Name> {
        names.iter().copied().filter(|name| self.has(*name)).collect()
    }

    /// Returns the option's first value.
    pub(super) fn value(&self, name: Name) -> Option<&str> {
        self.values(name).first().map(String::as_str)
    }

    /// Returns all values of the option, in order.
    pub(super) fn values(&self, name: Name) -> &[String] {
        self.values.get(name.long).map(Vec::as_slice).unwrap_or_default()
    }

    /// Parses the option's value as a number.
    pub(super) fn number<T: FromStr>(&self, name: Name) -> Result<Option<T>, ToolError> {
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
        for (name, flag) in [(BOOTSTRAP_SERVER, "-b"), (COMMAND_CONFIG, "--command-config")] {
            words.extend(self.value(name).map(|value| format!("{flag} {}", shell_quoted(value))));
        }
        format!("`streamkeeper {}`", words.join(" "))
    }
}
