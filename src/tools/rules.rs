//! The conflicts and requirements between options, which each command declares in its spec.

use super::ToolError;
use super::options::Options;
use super::spec::Name;

type Names = &'static [Name];
type Message = &'static str;

/// A rule for a command line. A rule without a [`Message`] has the message of Kafka's option parser.
pub(super) enum Rule {
    /// The option cannot be used with any of the others.
    Conflicts(Name, Names),
    /// The option cannot be used with any of the others. The error is the given message.
    Excludes(Name, Names, Message),
    /// No two of the options can be used together.
    Exclusive(Names),
    /// No two of the options can be used together. The error is the given message.
    AtMostOne(Names, Message),
    /// Exactly one of the options is required.
    ExactlyOne(Names, Message),
    /// At least one of the options is required.
    Required(Names, Message),
    /// The option requires at least one of the others.
    TakesOneOf(Name, Names),
    /// The option requires at least one of the others. The error is the given message.
    Requires(Name, Names, Message),
    /// Rules that apply only if the option is given.
    When(Name, &'static [Rule]),
    /// Rules that apply only if none of the options is given.
    Unless(Names, &'static [Rule]),
    /// Rules that several commands share.
    All(&'static [Rule]),
    /// A check of values, whose error takes precedence over the rules after it.
    Check(fn(&Options) -> Result<(), ToolError>),
}

/// Checks the rules in order, and returns the error of the first one that is broken.
pub(super) fn check(rules: &[Rule], options: &Options) -> Result<(), ToolError> {
    rules.iter().try_for_each(|rule| rule.check(options))
}

impl Rule {
    fn check(&self, options: &Options) -> Result<(), ToolError> {
        match *self {
            Self::Conflicts(option, others) => match options.given(others).first() {
                Some(other) if options.has(option) => Err(conflict(option, *other)),
                _ => Ok(()),
            },
            Self::Excludes(option, others, message) => {
                reject_if(options.has(option) && options.has_any(others), message)
            }
            Self::Exclusive(names) => match options.given(names)[..] {
                [first, second, ..] => Err(conflict(first, second)),
                _ => Ok(()),
            },
            Self::AtMostOne(names, message) => reject_if(options.given(names).len() > 1, message),
            Self::ExactlyOne(names, message) => reject_if(options.given(names).len() != 1, message),
            Self::Required(names, message) => reject_if(!options.has_any(names), message),
            Self::TakesOneOf(option, others) => {
                let list: Vec<String> = others.iter().map(|other| format!("[{other}]")).collect();
                let message = format!("Option [{option}] takes one of these options: {}", list.join(", "));
                reject_if(options.has(option) && !options.has_any(others), &message)
            }
            Self::Requires(option, others, message) => {
                reject_if(options.has(option) && !options.has_any(others), message)
            }
            Self::When(option, rules) if options.has(option) => check(rules, options),
            Self::Unless(names, rules) if !options.has_any(names) => check(rules, options),
            Self::When(..) | Self::Unless(..) => Ok(()),
            Self::All(rules) => check(rules, options),
            Self::Check(check_values) => check_values(options),
        }
    }
}

fn conflict(option: Name, other: Name) -> ToolError {
    ToolError::Usage(format!("Option \"[{option}]\" can't be used with option \"[{other}]\""))
}

/// Returns a usage error if `is_invalid`.
pub(super) fn reject_if(is_invalid: bool, text: &str) -> Result<(), ToolError> {
    if is_invalid { Err(ToolError::Usage(text.to_owned())) } else { Ok(()) }
}
