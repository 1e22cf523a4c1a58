//! Command-line parsing that is compatible with Kafka's tools.

use super::ToolError;
use super::options::Options;
use super::spec::{Arity, CommandSpec, OptionSpec};

impl CommandSpec {
    /// Parses a command line. As in Kafka, an option may have one or two dashes, and its value may follow an `=`.
    /// Most Kafka tools also accept unambiguous abbreviations, but native commands do not. `--` ends the options.
    pub(super) fn parse(&self, arguments: &[String]) -> Result<Options, ToolError> {
        let mut options = Options::new(self.known_names());
        let mut rest = arguments.iter().peekable();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                options.positional.extend(rest.cloned());
                break;
            }
            let Some(option) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
                options.positional.push(argument.clone());
                continue;
            };

            let has_one_dash = !argument.starts_with("--");
            let (name, inline) = split(option, has_one_dash);
            let OptionSpec { name, arity, help } = *find(self, name)?;
            let value = match (arity, inline) {
                (Arity::Unsupported | Arity::Positional, _) => {
                    return Err(ToolError::Usage(format!("Option {name} is not supported: {help}")));
                }
                (Arity::Flag, None) => None,
                (Arity::Flag, Some(_)) => return Err(ToolError::Usage(format!("Option {name} takes no argument"))),
                (_, Some(value)) => Some(value.to_owned()),
                // The next argument is the value even if it starts with a dash, so that `--shift-by -2` works.
                (Arity::One(_) | Arity::Repeated(_), None) => match rest.next() {
                    Some(value) => Some(value.clone()),
                    None => return Err(ToolError::Usage(format!("Option {name} requires an argument"))),
                },
                (Arity::Optional(_), None) => rest.next_if(|next| !next.starts_with('-')).cloned(),
            };

            if options.value(name).is_some() && !matches!(arity, Arity::Repeated(_)) {
                let text = format!("Found multiple arguments for option {name}, but you asked for only one");
                return Err(ToolError::Usage(text));
            }
            options.add(name, value);
            options.order.push(name);
        }
        Ok(options)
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
    use crate::tools::specs;

    fn read(line: &str) -> Result<Options, String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        specs::groups::CONSUMER.parse(&arguments).map_err(|error| error.to_string())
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
            specs::records::PRODUCE.parse(&arguments).map_err(|error| error.to_string())
        };
        let options = read("-b=host -t orders -p0 -K= -k 42 -H a=1 -Z").unwrap();
        let values = ["bootstrap-server", "topic", "partition", "key-separator", "key", "header"];
        assert_eq!(values.map(|name| options.value(name).unwrap()), ["host", "orders", "0", "=", "42", "a=1"]);
        assert!(options.has("tombstone"));
        assert_eq!(read("--time 5").unwrap_err(), "time is not a recognized option. Did you mean --timeout?");
    }

    #[test]
    #[should_panic(expected = "the command's spec has no option dry_run")]
    fn misspelled_name_is_a_panic() {
        read("--dry-run").unwrap().has("dry_run");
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
