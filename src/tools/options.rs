//! Command-line parsing that is compatible with Kafka's tools.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::str::FromStr;

use super::ToolError;
use super::client_properties::ClientProperties;
use super::spec::{Arity, CommandSpec, OptionSpec};

/// A parsed command line.
#[derive(Debug)]
pub(super) struct Options {
    /// The values of each option on the command line. A flag has an empty list.
    by_name: BTreeMap<&'static str, Vec<String>>,
    /// The positional arguments.
    pub(super) positional: Vec<String>,
    /// The name of each option on the command line, in order.
    pub(super) order: Vec<&'static str>,
    client: OnceCell<ClientProperties>,
}

impl Options {
    /// Parses a command line. As in Kafka, an option may have one or two dashes, and its value may follow an `=`.
    /// Most Kafka tools also accept unambiguous abbreviations, but native commands do not. `--` ends the options.
    pub(super) fn parse(spec: &CommandSpec, arguments: &[String]) -> Result<Self, ToolError> {
        let mut by_name: BTreeMap<&'static str, Vec<String>> = BTreeMap::new();
        let (mut positional, mut order) = (Vec::new(), Vec::new());
        let mut rest = arguments.iter().peekable();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                positional.extend(rest.cloned());
                break;
            }
            let Some(option) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
                positional.push(argument.clone());
                continue;
            };
            let (name, inline) = split(option, !argument.starts_with("--"));
            let OptionSpec { name, arity, help } = *find(spec, name)?;
            let value = match (arity, inline) {
                (Arity::Unsupported, _) => {
                    return Err(ToolError::Usage(format!("Option {name} is not supported: {help}")));
                }
                (Arity::Flag, None) => None,
                (Arity::Flag, Some(_)) => return Err(ToolError::Usage(format!("Option {name} takes no argument"))),
                (_, Some(value)) => Some(value.to_owned()),
                // The next argument is the value even if it starts with a dash, so that `--shift-by -2` works.
                (Arity::One(_) | Arity::Repeated(_), None) => Some(
                    rest.next()
                        .cloned()
                        .ok_or_else(|| ToolError::Usage(format!("Option {name} requires an argument")))?,
                ),
                (Arity::Optional(_), None) => rest.next_if(|next| !next.starts_with('-')).cloned(),
            };
            let values = by_name.entry(name).or_default();
            if !values.is_empty() && !matches!(arity, Arity::Repeated(_)) {
                let text = format!("Found multiple arguments for option {name}, but you asked for only one");
                return Err(ToolError::Usage(text));
            }
            values.extend(value);
            order.push(name);
        }
        Ok(Self { by_name, positional, order, client: OnceCell::new() })
    }

    /// Returns the client properties. Their files are read only once, because they may be pipes.
    pub(super) fn client(&self) -> Result<&ClientProperties, ToolError> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        let client = ClientProperties::read(self)?;
        Ok(self.client.get_or_init(|| client))
    }

    /// Marks an option as given and appends these values to it.
    pub(super) fn add(&mut self, name: &'static str, values: impl IntoIterator<Item = String>) {
        self.by_name.entry(name).or_default().extend(values);
    }

    /// Whether the option was given.
    pub(super) fn has(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns the option's first value.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.values(name).first().map(String::as_str)
    }

    /// Returns all values of the option, in order.
    pub(super) fn values(&self, name: &str) -> &[String] {
        self.by_name.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Parses the option's value as a number.
    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ToolError> {
        let parse = |value: &str| {
            value.parse().map_err(|_| ToolError::Usage(format!("Cannot parse argument '{value}' of option {name}")))
        };
        self.value(name).map(parse).transpose()
    }
}

/// Separates an option's name from an attached value: `--group=a`, or after a short option `-K:` and `-p0`.
fn split(option: &str, has_one_dash: bool) -> (&str, Option<&str>) {
    let is_value =
        |rest: &str| rest.starts_with(|char: char| !char.is_alphabetic()) && (rest == "=" || !rest.starts_with('='));
    match option.split_at_checked(1) {
        Some((name, value)) if has_one_dash && is_value(value) => (name, Some(value)),
        _ => option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value))),
    }
}

fn find(spec: &CommandSpec, name: &str) -> Result<&'static OptionSpec, ToolError> {
    if let Some(option) = spec.options().find(|exact| exact.name == name).or_else(|| spec.alias(name)) {
        return Ok(option);
    }
    let mut candidates = spec.options().filter(|option| !name.is_empty() && option.name.starts_with(name));
    match (candidates.next(), candidates.next()) {
        (Some(option), None) if spec.accepts_abbreviations() => Ok(option),
        // Do not guess: treating `--time` as `--timeout`, for example, could silently change the result.
        (Some(option), None) => {
            Err(ToolError::Usage(format!("{name} is not a recognized option. Did you mean --{}?", option.name)))
        }
        _ => Err(ToolError::Usage(format!("{name} is not a recognized option"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::Tool;

    fn read(line: &str) -> Result<Options, String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Options::parse(Tool::Consumer.spec(), &arguments).map_err(|error| error.to_string())
    }

    #[test]
    fn kafka_option_syntax_is_accepted() {
        let options = read("-reset-offsets -group a --group=b --shift-by -2 --all-t --state --type classic").unwrap();
        assert_eq!(options.values("group"), ["a", "b"]);
        assert_eq!(options.number::<i64>("shift-by").unwrap(), Some(-2));
        assert!(options.has("all-topics") && options.has("state") && !options.has("list"));
        assert_eq!((options.value("state"), options.value("type")), (None, Some("classic")));
    }

    #[test]
    fn native_commands_have_short_options_and_no_abbreviations() {
        let read = |line: &str| {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            Options::parse(&crate::tools::specs::records::PRODUCE, &arguments).map_err(|error| error.to_string())
        };
        let options = read("-b=host -t orders -p0 -K= -k 42 -H a=1 -Z").unwrap();
        let values = ["bootstrap-server", "topic", "partition", "key-separator", "key", "header"];
        assert_eq!(values.map(|name| options.value(name).unwrap()), ["host", "orders", "0", "=", "42", "a=1"]);
        assert!(options.has("tombstone"));
        assert_eq!(read("--time 5").unwrap_err(), "time is not a recognized option. Did you mean --timeout?");
    }

    #[test]
    fn invalid_options_are_rejected() {
        for (line, expected) in [
            ("--bogus", "bogus is not a recognized option"),
            ("--to 3", "to is not a recognized option"),
            ("--to-offset", "Option to-offset requires an argument"),
            (
                "--list --timeout 1 --timeout 2",
                "Found multiple arguments for option timeout, but you asked for only one",
            ),
        ] {
            assert_eq!(read(line).unwrap_err(), expected);
        }
        let error = read("--to-offset x").unwrap().number::<i64>("to-offset").unwrap_err();
        assert_eq!(error.to_string(), "Cannot parse argument 'x' of option to-offset");
    }
}
