//! Regexes in requests. Kafka compiles them with RE2/J, and a regex must match the whole name.
//!
//! The `regex` crate has a similar syntax, but accepts, rejects and interprets many details differently. A pattern is
//! therefore parsed here and rewritten with explicit character ranges, so no text from a client reaches that crate.

mod classes;
mod matcher;
mod parse;
#[cfg(test)]
mod tests;

pub use matcher::Matcher;

/// The maximum length of a pattern, which is that of any string in a Kafka request.
const PATTERN_BYTES_MAX: usize = 32_767;
/// The compiled size that any regex may have. Matching takes time in proportion to this size, and counted repetitions
/// can make it large even for a short pattern.
const COMPILED_BYTES_BASE: usize = 2 << 20;
/// The additional compiled size for each byte of the pattern, so that a list of names always fits.
const COMPILED_BYTES_PER_PATTERN_BYTE: usize = 80;

/// What a regex is matched against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Topic names are short and ASCII, which keeps Unicode classes and large repetition counts cheap.
    TopicName,
    AnyText,
}

/// The reason why a pattern is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegexError {
    #[error("missing closing ]")]
    UnclosedClass,
    #[error("missing closing )")]
    UnclosedGroup,
    #[error("unexpected )")]
    UnopenedGroup,
    #[error("unsupported group syntax or flag")]
    GroupSyntax,
    #[error("invalid or duplicate group name")]
    GroupName,
    #[error("invalid escape sequence")]
    Escape,
    #[error("invalid character range or class name")]
    Class,
    #[error("nothing to repeat")]
    NothingToRepeat,
    #[error("one repetition operator follows another")]
    RepeatedRepetition,
    #[error("a repetition count is above 1000, or its minimum is above its maximum")]
    RepetitionCount,
    #[error("it is longer than {PATTERN_BYTES_MAX} bytes")]
    TooLong,
    #[error("it is too complex")]
    TooComplex,
}

/// Compiles an RE2 pattern to a matcher that accepts only a whole subject.
pub fn compile(pattern: &str, subject: Subject) -> Result<Matcher, RegexError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(RegexError::TooLong);
    }
    let translated = parse::translate(pattern, subject)?;
    let size_limit = COMPILED_BYTES_BASE + COMPILED_BYTES_PER_PATTERN_BYTE * pattern.len();
    Matcher::new(&translated, size_limit)
}
