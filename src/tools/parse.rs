//! Command-line parsing that is compatible with Kafka's tools.

use streamkeeper_base::config::similar;
use streamkeeper_base::types::{duration, units};

use super::ToolError;
use super::options::Options;
use super::spec::{ALIASES, Arity, CommandSpec, Name, OptionSpec, visible_options};
use super::style::Style;
use super::time::parse_datetime;

impl CommandSpec {
    /// Parses a command line. As in Kafka, an option may have one or two dashes, and its value may follow an `=`.
    /// Most Kafka tools also accept unambiguous abbreviations, but native commands do not. `--` ends the options.
    pub(super) fn parse(&self, style: Style, arguments: &[String]) -> Result<Options, ToolError> {
        let mut options = Options::new(style);
        let dashes = style.pick("", "--");
        let mut rest = arguments.iter().peekable();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                options.escaped_count = rest.len();
                options.positional.extend(rest.cloned());
                break;
            }
            let Some(option) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
                options.positional.push(argument.clone());
                continue;
            };

            let has_one_dash = !argument.starts_with("--");
            let (name, inline) = split(option, has_one_dash);
            let OptionSpec { name, arity, .. } = *find(self, style, name)?;
            let value = match (arity, inline) {
                (Arity::Unsupported(reason), _) => {
                    return Err(ToolError::Usage(format!("Option {dashes}{name} is not supported: {reason}")));
                }
                (Arity::Flag, None) => None,
                (Arity::Flag, Some(_)) => {
                    return Err(ToolError::Usage(format!("Option {dashes}{name} takes no argument")));
                }
                (_, Some(value)) => Some(value.to_owned()),
                (Arity::Optional(_), None) => rest.next_if(|next| !next.starts_with('-')).cloned(),
                // The next argument is the value even if it starts with a dash, so that `--shift-by -2` works. A
                // native command does not take another option for a value.
                (_, None) => match rest.next_if(|next| style == Style::Kafka || !self.is_long_option(next)) {
                    Some(value) => Some(value.clone()),
                    None => return Err(ToolError::Usage(format!("Option {dashes}{name} requires an argument"))),
                },
            };

            if options.value(name).is_some() && !matches!(arity, Arity::Repeated(_)) {
                let text = style.pick(
                    format!("Found multiple arguments for option {name}, but you asked for only one"),
                    format!("--{name} can be given only once"),
                );
                return Err(ToolError::Usage(text));
            }
            let value = match value {
                Some(text) if style == Style::Native => Some(in_kafka_syntax(name, arity, text)?),
                value => value,
            };
            options.add(name, value);
            options.order.push(name);
        }
        Ok(options)
    }

    fn is_long_option(&self, argument: &str) -> bool {
        argument.strip_prefix("--").is_some_and(|name| self.options().any(|option| option.name.long == name))
    }
}

/// Separates an option's name from an attached value: `--group=a`, or after a short option `-K:` and `-p0`.
fn split(option: &str, has_one_dash: bool) -> (&str, Option<&str>) {
    if has_one_dash && let Some((letter, rest)) = option.split_at_checked(1) {
        // In `-K=` the equals sign is the value, but in `-b=host` it is the separator.
        let is_separated = rest.starts_with('=') && rest != "=";
        let continues_name = rest.is_empty() || rest.starts_with(char::is_alphabetic);
        if !is_separated && !continues_name {
            return (letter, Some(rest));
        }
    }
    match option.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (option, None),
    }
}

/// Converts a duration such as `30s`, or a date, to the syntax that Kafka's tools have for the option.
fn in_kafka_syntax(name: Name, arity: Arity, text: String) -> Result<String, ToolError> {
    let converted = match arity {
        Arity::Millis if text.parse::<i128>().is_err() => units::duration_ms(&text).map(|ms| ms.to_string()),
        Arity::IsoDuration if duration::parse_ms(&text).is_none() => {
            units::duration_ms(&text).map(|ms| format!("PT{}.{:03}S", ms / 1000, ms % 1000))
        }
        Arity::DateTime if parse_datetime(&format!("{text}T00:00:00")).is_ok() => Some(format!("{text}T00:00:00")),
        _ => return Ok(text),
    };
    let expected = "expected a duration such as 500ms, 30s or 2m";
    converted.ok_or_else(|| ToolError::Usage(format!("invalid value '{text}' for --{name}: {expected}")))
}

fn find(spec: &CommandSpec, style: Style, name: &str) -> Result<&'static OptionSpec, ToolError> {
    let is_letter = |option: Name| option.letter(style).is_some_and(|letter| name.parse() == Ok(letter));
    let is_named = |option: Name| option.long == name || is_letter(option) || ALIASES.contains(&(name, option));
    if let Some(option) = spec.options().find(|option| is_named(option.name)) {
        return Ok(option);
    }
    let mut candidates = spec.options().filter(|option| !name.is_empty() && option.name.long.starts_with(name));
    match (candidates.next(), candidates.next()) {
        (Some(option), None) if spec.accepts_abbreviations => Ok(option),
        (first, _) if style == Style::Native => {
            let names =
                spec.sections.iter().flat_map(|(_, lists)| visible_options(lists)).map(|option| option.name.long);
            let nearest = if name == "json" { Some("output json") } else { similar(name, names) };
            let nearest = nearest.or(first.map(|option| option.name.long));
            let suggestion = nearest.map(|name| format!(" (did you mean --{name}?)")).unwrap_or_default();
            let dashes = if name.len() > 1 { "--" } else { "-" };
            Err(ToolError::Usage(format!("unknown option {dashes}{name}{suggestion}")))
        }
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
    use crate::common_options::{BOOTSTRAP_SERVER, GROUP, KEY_SEPARATOR, LIST, PARTITION, TOPIC};
    use crate::group_options::{ALL_TOPICS, SHIFT_BY, STATE, TO_OFFSET, TYPE};
    use crate::produce::spec::{HEADER, KEY, TOMBSTONE};
    use crate::{group_spec, produce};

    fn read(line: &str) -> Result<Options, String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        group_spec::KAFKA_CONSUMER.parse(Style::Kafka, &arguments).map_err(|error| error.to_string())
    }

    #[test]
    fn kafka_option_syntax_is_accepted() {
        let options = read("-reset-offsets -group a --group=b --shift-by -2 --all-t --state --type classic").unwrap();
        assert_eq!(options.values(GROUP), ["a", "b"]);
        assert_eq!(options.number::<i64>(SHIFT_BY).unwrap(), Some(-2));
        assert!(options.has(ALL_TOPICS) && options.has(STATE) && !options.has(LIST));
        assert_eq!((options.value(STATE), options.value(TYPE)), (None, Some("classic")));
    }

    #[test]
    fn native_commands_have_short_options_and_no_abbreviations() {
        let read = |line: &str| {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            produce::spec::NATIVE.parse(Style::Native, &arguments).map_err(|error| error.to_string())
        };
        let options = read("-b=host -t orders -p0 -K= -k 42 -H a=1 -Z").unwrap();
        let values = [BOOTSTRAP_SERVER, TOPIC, PARTITION, KEY_SEPARATOR, KEY, HEADER];
        assert_eq!(values.map(|name| options.value(name).unwrap()), ["host", "orders", "0", "=", "42", "a=1"]);
        assert!(options.has(TOMBSTONE));
        assert_eq!(read("--time 5").unwrap_err(), "unknown option --time (did you mean --timeout?)");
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
        let error = read("--to-offset x").unwrap().number::<i64>(TO_OFFSET).unwrap_err();
        assert_eq!(error.to_string(), "Cannot parse argument 'x' of option to-offset");
    }
}
