//! The definition of one setting (a row of a configuration table) and the validation of its values.
//!
//! Kafka's counterpart is `ConfigDef`. The error messages match those of Kafka 4.4.0.

use std::fmt;
use std::str::FromStr;

/// A setting's type, as reported by `DescribeConfigs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `true` or `false`.
    Boolean,
    /// A string.
    String,
    /// A 32-bit integer.
    Int,
    /// A 16-bit integer.
    Short,
    /// A 64-bit integer.
    Long,
    /// A floating point number.
    Double,
    /// A comma-separated list of strings.
    List,
    /// The name of a Java class.
    Class,
    /// A secret, which is never displayed.
    Password,
}

impl Kind {
    /// The type's code in `DescribeConfigs` responses.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }
}

/// The valid values of a setting.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bounds {
    /// Any value of the type.
    Any,
    /// An integer with this minimum.
    AtLeast(i64),
    /// An integer in this inclusive range.
    Between(i64, i64),
    /// An integer in the inclusive range of the first two values, or equal to the third.
    BetweenOr(i64, i64, i64),
    /// A floating point number in this inclusive range.
    BetweenDoubles(f64, f64),
    /// One of these strings. For a list, this applies to each element.
    OneOf(&'static [&'static str]),
    /// One of these strings, ignoring case.
    OneOfAnyCase(&'static [&'static str]),
    /// A non-empty list of these strings.
    SomeOf(&'static [&'static str]),
    /// A non-empty list.
    NotEmpty,
    /// `*`, or a list of `partition:broker`.
    ThrottledReplicas,
    /// `earliest`, `latest`, or `by_duration:` followed by an ISO 8601 duration.
    OffsetReset,
}

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The name, which is Kafka's if Kafka has the setting.
    pub name: &'static str,
    /// The type.
    pub kind: Kind,
    /// The default value as text, or `None` if there is no default.
    pub default: Option<&'static str>,
    /// The valid values.
    pub bounds: Bounds,
    /// Whether the setting can be changed at run time.
    pub is_dynamic: bool,
    /// Whether a dynamic change must target a single broker, not the whole cluster.
    pub is_per_broker: bool,
    /// Whether `DescribeConfigs` omits the setting unless it is set.
    pub is_internal: bool,
    /// The broker setting that supplies the value if this setting is not set.
    pub synonym: Option<&'static str>,
    /// The description for users, including the unit.
    pub doc: &'static str,
}

/// An invalid setting. The message names the key, the value and the valid values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The key, or an empty string if parsing failed before a key was known.
    pub key: String,
    /// The error message, which matches Kafka's where Kafka has the same check.
    pub message: String,
    /// The source of the value, if known: a file and line (`server.properties, line 3`), a command-line flag or an
    /// environment variable.
    pub place: Option<String>,
}

impl ConfigError {
    /// Creates an error without a source location.
    pub fn new(key: &str, message: impl Into<String>) -> Self {
        Self { key: key.to_owned(), message: message.into(), place: None }
    }

    /// Sets the source location of the value.
    #[must_use]
    pub fn at(mut self, place: &str) -> Self {
        self.place = Some(place.to_owned());
        self
    }

    fn invalid_value(key: &str, value: &str, reason: &str) -> Self {
        Self::new(key, format!("Invalid value {value} for configuration {key}: {reason}"))
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(out, "{place}: {}", self.message),
            None => out.write_str(&self.message),
        }
    }
}

impl std::error::Error for ConfigError {}

impl Key {
    /// Whether the value must be hidden.
    #[must_use]
    pub fn is_sensitive(&self) -> bool {
        self.kind == Kind::Password
    }

    /// Whether the broker acts on the setting, as opposed to only storing it.
    pub(crate) fn has_effect(&self) -> bool {
        !self.doc.trim_start().starts_with("Accepted, no effect")
    }

    /// Checks a value's type and bounds.
    ///
    /// # Errors
    /// [`ConfigError`] with Kafka's message.
    pub fn check(&self, value: &str) -> Result<(), ConfigError> {
        let text = value.trim();
        let invalid = |reason: String| ConfigError::invalid_value(self.name, value, &reason);
        match self.kind {
            Kind::Boolean => check_boolean(text).map_err(invalid),
            Kind::Short => self.check_integer::<i16>(text, "SHORT").map_err(invalid),
            Kind::Int => self.check_integer::<i32>(text, "INT").map_err(invalid),
            Kind::Long => self.check_integer::<i64>(text, "LONG").map_err(invalid),
            Kind::Double => self.check_double(text).map_err(invalid),
            Kind::List => self.check_list(value),
            Kind::String | Kind::Class | Kind::Password => self.check_string(text),
        }
    }

    fn check_integer<N: FromStr + Into<i64>>(&self, text: &str, type_name: &str) -> Result<(), String> {
        let number: N = text.parse().map_err(|_| format!("Not a number of type {type_name}"))?;
        let number: i64 = number.into();
        match self.bounds {
            Bounds::AtLeast(low) | Bounds::Between(low, _) if number < low => {
                Err(format!("Value must be at least {low}"))
            }
            Bounds::Between(_, high) if number > high => Err(format!("Value must be no more than {high}")),
            Bounds::BetweenOr(low, high, other) if number != other && !(low..=high).contains(&number) => {
                Err(format!("Value must be between {low} and {high} or equal to {other}"))
            }
            _ => Ok(()),
        }
    }

    fn check_double(&self, text: &str) -> Result<(), String> {
        let Some(number) = text.parse::<f64>().ok().filter(|number| !number.is_nan()) else {
            return Err("Not a number of type DOUBLE".to_owned());
        };
        match self.bounds {
            Bounds::BetweenDoubles(low, _) if number < low => Err(format!("Value must be at least {low}")),
            Bounds::BetweenDoubles(_, high) if number > high => Err(format!("Value must be no more than {high}")),
            _ => Ok(()),
        }
    }

    fn check_list(&self, value: &str) -> Result<(), ConfigError> {
        let elements: Vec<&str> = list_elements(value).collect();
        if elements.iter().any(|element| element.is_empty()) {
            let message = format!("Configuration '{}' values must not be empty.", self.name);
            return Err(ConfigError::new(self.name, message));
        }
        match self.bounds {
            Bounds::NotEmpty if elements.is_empty() => Err(self.empty_list_error("any non-empty value")),
            Bounds::SomeOf(allowed) if elements.is_empty() => Err(self.empty_list_error(&allowed.join(", "))),
            Bounds::ThrottledReplicas if !is_throttled_replicas(&elements) => {
                let reason = format!(
                    "{} must be the literal '*' or a list of replicas in the following format: \
                     [partitionId]:[brokerId],[partitionId]:[brokerId],...",
                    self.name
                );
                Err(ConfigError::invalid_value(self.name, &format!("[{}]", elements.join(", ")), &reason))
            }
            _ => elements.iter().try_for_each(|element| self.check_string(element)),
        }
    }

    fn empty_list_error(&self, valid_values: &str) -> ConfigError {
        let message = format!("Configuration '{}' must not be empty. Valid values include: {valid_values}", self.name);
        ConfigError::new(self.name, message)
    }

    fn check_string(&self, value: &str) -> Result<(), ConfigError> {
        let reason = match self.bounds {
            Bounds::OneOf(allowed) | Bounds::SomeOf(allowed) if !allowed.contains(&value) => {
                format!("String must be one of: {}", allowed.join(", "))
            }
            Bounds::OneOfAnyCase(allowed) if !allowed.iter().any(|known| known.eq_ignore_ascii_case(value)) => {
                format!("String must be one of (case insensitive): {}", allowed.join(", "))
            }
            Bounds::OffsetReset if OffsetReset::parse(value).is_none() => format!(
                "Invalid value `{value}` for configuration {}. The value must be either 'earliest', 'latest' or of the \
                 format 'by_duration:<PnDTnHnMn.nS>'.",
                self.name
            ),
            _ => return Ok(()),
        };
        Err(ConfigError::invalid_value(self.name, value, &reason))
    }
}

fn check_boolean(text: &str) -> Result<(), String> {
    if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
        return Ok(());
    }
    Err("Expected value to be either true or false".to_owned())
}

/// Splits a list value. An empty string is an empty list, but individual elements may be empty, as in `a,,b`.
pub fn list_elements(text: &str) -> impl Iterator<Item = &str> {
    let text = text.trim();
    let mut elements = text.split(',');
    if text.is_empty() {
        // Splitting an empty string yields one empty element.
        elements.next();
    }
    elements.map(str::trim)
}

fn is_throttled_replicas(elements: &[&str]) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_replica =
        |element: &str| element.split_once(':').is_some_and(|(index, broker)| is_number(index) && is_number(broker));
    elements == ["*"] || elements.iter().all(|element| is_replica(element))
}

/// A value of `share.auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// Start from the log start offset.
    Earliest,
    /// Start from the log end offset.
    Latest,
    /// Start from this many milliseconds before now.
    ByDuration(i64),
}

impl OffsetReset {
    #[doc(hidden)]
    pub fn parse(value: &str) -> Option<Self> {
        match value {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            _ => {
                let duration = value.strip_prefix("by_duration:")?;
                let ms = crate::types::duration::parse_ms(duration)?;
                (ms >= 0).then_some(Self::ByDuration(ms))
            }
        }
    }
}

#[cfg(test)]
mod tests;
