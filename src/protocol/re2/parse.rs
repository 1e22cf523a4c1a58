//! Parses the structure of an RE2 pattern (groups, flags, alternatives and repetitions), and writes an equivalent
//! pattern for the `regex` crate. Captures and greediness are dropped, because they do not affect whether a whole
//! subject matches.

use std::collections::BTreeSet;

use regex_syntax::hir::ClassUnicode;
use streamkeeper_base::types::topic_names;

use super::classes::{ClassParser, NO_CHARACTER, eat};
use super::{RegexError, Subject};

/// The largest repetition count that RE2 allows.
const COUNT_MAX: usize = 1000;
/// The limit on the shortest match of nested repetitions, in characters. Kafka expands repetitions, so it would run
/// out of memory on longer ones.
const REQUIRED_CHARS_MAX: usize = 10_000_000;
/// The maximum length of the translation, which bounds the memory that the `regex` crate needs to parse it.
const TRANSLATION_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, Default)]
struct Flags {
    ignores_case: bool,
    is_multi_line: bool,
    dot_matches_newline: bool,
}

/// An item that a repetition operator can follow.
#[derive(Clone, Copy, Debug)]
struct Item {
    /// Where the item begins in the translation.
    start: usize,
    /// The length of its shortest match.
    chars_min: usize,
    is_repeated: bool,
}

/// An open group, or the pattern as a whole.
#[derive(Debug, Default)]
struct Group {
    /// Where the group begins in the translation.
    start: usize,
    flags: Flags,
    /// The length of the shortest match of the alternatives before the current one.
    earlier_chars_min: Option<usize>,
    /// The length of the shortest match of the current alternative, without `last`.
    chars_min: usize,
    last: Option<Item>,
}

impl Group {
    /// Completes the last item, so that no repetition operator can apply to it.
    fn end_item(&mut self) {
        if let Some(last) = self.last.take() {
            self.chars_min = self.chars_min.saturating_add(last.chars_min);
        }
    }

    /// Completes the current alternative. Returns the length of the shortest match of all alternatives so far.
    fn end_alternative(&mut self) -> usize {
        self.end_item();
        let current = std::mem::take(&mut self.chars_min);
        let shortest = self.earlier_chars_min.map_or(current, |earlier| earlier.min(current));
        self.earlier_chars_min = Some(shortest);
        shortest
    }
}

/// The bounds of a repetition.
#[derive(Clone, Copy, Debug)]
struct Count {
    min: usize,
    max: Option<usize>,
}

struct Parser<'a> {
    rest: &'a str,
    subject: Subject,
    classes: ClassParser,
    out: String,
    group: Group,
    /// The groups that enclose `group`, outermost first.
    outer: Vec<Group>,
    group_names: BTreeSet<&'a str>,
}

/// Translates a pattern, and anchors it at both ends.
pub(super) fn translate(pattern: &str, subject: Subject) -> Result<String, RegexError> {
    let mut parser = Parser {
        rest: pattern,
        subject,
        classes: ClassParser::new(subject),
        out: r"\A(?:".to_owned(),
        group: Group::default(),
        outer: Vec::new(),
        group_names: BTreeSet::new(),
    };
    let mut follows_operator = false;
    while !parser.rest.is_empty() {
        // A literal `{` counts as an operator here, because RE2/J rejects a repetition operator after it.
        let is_brace = parser.rest.starts_with('{');
        let count = parser.repetition_operator()?;
        match count {
            Some(_) if follows_operator => return Err(RegexError::RepeatedRepetition),
            Some(count) => parser.repeat(count)?,
            None => parser.token()?,
        }
        follows_operator = count.is_some() || is_brace;
        if parser.out.len() > TRANSLATION_BYTES_MAX {
            return Err(RegexError::TooComplex);
        }
    }
    if !parser.outer.is_empty() {
        return Err(RegexError::UnclosedGroup);
    }
    Ok(parser.out + r")\z")
}

impl Parser<'_> {
    /// Consumes a repetition operator, if one is next.
    fn repetition_operator(&mut self) -> Result<Option<Count>, RegexError> {
        let count = if eat(&mut self.rest, "*") {
            Count { min: 0, max: None }
        } else if eat(&mut self.rest, "+") {
            Count { min: 1, max: None }
        } else if eat(&mut self.rest, "?") {
            Count { min: 0, max: Some(1) }
        } else if let Some((count, rest)) = counted_repetition(self.rest) {
            self.rest = rest;
            count
        } else {
            return Ok(None);
        };
        let largest = count.max.unwrap_or(count.min);
        if largest > COUNT_MAX || largest < count.min {
            return Err(RegexError::RepetitionCount);
        }
        // Ignore the suffix that makes a repetition lazy.
        eat(&mut self.rest, "?");
        Ok(Some(count))
    }

    /// Applies a repetition to the last item.
    fn repeat(&mut self, mut count: Count) -> Result<(), RegexError> {
        let item = self.group.last.ok_or(RegexError::NothingToRepeat)?;
        let chars_min = item.chars_min.saturating_mul(count.min);
        if chars_min > REQUIRED_CHARS_MAX {
            return Err(RegexError::TooComplex);
        }
        self.group.last = Some(Item { start: item.start, chars_min, is_repeated: true });
        if self.subject == Subject::TopicName {
            if chars_min > topic_names::BYTES_MAX {
                self.out.truncate(item.start);
                self.out.push_str(NO_CHARACTER);
                return Ok(());
            }
            // The item fits into a topic name at most `count_max` times, so all larger counts are equivalent.
            let count_max = topic_names::BYTES_MAX / item.chars_min.max(1);
            count.min = count.min.min(count_max + 1);
            count.max = count.max.filter(|max| *max <= count_max);
        }
        if item.is_repeated {
            self.out.insert_str(item.start, "(?:");
            self.out.push(')');
        }
        let operator = match count.max {
            Some(max) => format!("{{{},{max}}}", count.min),
            None => format!("{{{},}}", count.min),
        };
        self.out.push_str(&operator);
        Ok(())
    }

    /// Translates a token other than a repetition operator.
    fn token(&mut self) -> Result<(), RegexError> {
        let flags = self.group.flags;
        if eat(&mut self.rest, "(") {
            return self.open_group();
        }
        if eat(&mut self.rest, ")") {
            return self.close_group();
        }
        if eat(&mut self.rest, r"\Q") {
            return self.quoted();
        }
        if eat(&mut self.rest, "|") {
            self.group.end_alternative();
            self.out.push('|');
        } else if let Some(assertion) = self.assertion() {
            self.begin_item(0);
            self.out.push_str(assertion);
        } else if eat(&mut self.rest, ".") {
            self.push_class(ClassParser::dot(flags.dot_matches_newline));
        } else {
            let class = self.classes.parse(&mut self.rest, flags.ignores_case)?;
            self.push_class(class);
        }
        Ok(())
    }

    /// Consumes an anchor or a word boundary, if one is next, and returns its translation.
    fn assertion(&mut self) -> Option<&'static str> {
        let is_multi_line = self.group.flags.is_multi_line;
        let assertions = [
            ("^", if is_multi_line { "(?m:^)" } else { r"\A" }),
            ("$", if is_multi_line { "(?m:$)" } else { r"\z" }),
            (r"\A", r"\A"),
            (r"\z", r"\z"),
            (r"\b", r"(?-u:\b)"),
            (r"\B", r"(?-u:\B)"),
        ];
        let (token, translation) = assertions.into_iter().find(|(token, _)| self.rest.starts_with(token))?;
        eat(&mut self.rest, token);
        Some(translation)
    }

    /// Translates everything up to `\E` as literals.
    fn quoted(&mut self) -> Result<(), RegexError> {
        let (text, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
        self.rest = rest;
        for char in text.chars() {
            let class = self.classes.literal(char, self.group.flags.ignores_case)?;
            self.push_class(class);
        }
        Ok(())
    }

    /// Handles what follows `(`. The form `(?flags)` opens no group and changes the flags of the current one.
    fn open_group(&mut self) -> Result<(), RegexError> {
        let mut flags = self.group.flags;
        if eat(&mut self.rest, "?P<") || eat(&mut self.rest, "?<") {
            self.group_name()?;
        } else if eat(&mut self.rest, "?") {
            let letters = take_while(&mut self.rest, |char| char != ':' && char != ')');
            flags = changed_flags(flags, letters)?;
            if eat(&mut self.rest, ")") {
                self.group.flags = flags;
                return Ok(());
            }
            if !eat(&mut self.rest, ":") {
                return Err(RegexError::GroupSyntax);
            }
        }
        self.group.end_item();
        let inner = Group { start: self.out.len(), flags, ..Group::default() };
        self.outer.push(std::mem::replace(&mut self.group, inner));
        self.out.push_str("(?:");
        Ok(())
    }

    fn group_name(&mut self) -> Result<(), RegexError> {
        if self.rest.starts_with(['=', '!']) {
            // Look-behind.
            return Err(RegexError::GroupSyntax);
        }
        let name = take_while(&mut self.rest, |char| char.is_ascii_alphanumeric() || char == '_');
        let is_closed = eat(&mut self.rest, ">");
        if name.is_empty() || !is_closed {
            return Err(RegexError::GroupName);
        }
        let is_new = self.group_names.insert(name);
        if is_new { Ok(()) } else { Err(RegexError::GroupName) }
    }

    fn close_group(&mut self) -> Result<(), RegexError> {
        let outer = self.outer.pop().ok_or(RegexError::UnopenedGroup)?;
        let mut inner = std::mem::replace(&mut self.group, outer);
        self.group.last = Some(Item { start: inner.start, chars_min: inner.end_alternative(), is_repeated: false });
        self.out.push(')');
        Ok(())
    }

    fn begin_item(&mut self, chars_min: usize) {
        self.group.end_item();
        self.group.last = Some(Item { start: self.out.len(), chars_min, is_repeated: false });
    }

    fn push_class(&mut self, class: ClassUnicode) {
        self.begin_item(1);
        self.classes.write(class, &mut self.out);
    }
}

/// Applies flags such as `i` or `s-im`.
fn changed_flags(mut flags: Flags, letters: &str) -> Result<Flags, RegexError> {
    if letters.ends_with('-') {
        return Err(RegexError::GroupSyntax);
    }
    let mut is_set = true;
    for letter in letters.chars() {
        match letter {
            'i' => flags.ignores_case = is_set,
            'm' => flags.is_multi_line = is_set,
            's' => flags.dot_matches_newline = is_set,
            // `U` swaps greedy and lazy repetitions, which does not affect whether a whole subject matches.
            'U' => {}
            '-' if is_set => is_set = false,
            _ => return Err(RegexError::GroupSyntax),
        }
    }
    Ok(flags)
}

/// Parses `{2}`, `{2,}` or `{2,5}` and returns the text after it. Any other brace is a literal.
fn counted_repetition(text: &str) -> Option<(Count, &str)> {
    let mut rest = text.strip_prefix('{')?;
    let min = number(&mut rest)?;
    let max = if !eat(&mut rest, ",") {
        Some(min)
    } else if rest.starts_with('}') {
        None
    } else {
        Some(number(&mut rest)?)
    };
    let after = rest.strip_prefix('}')?;
    Some((Count { min, max }, after))
}

/// Consumes a decimal number without leading zeros. A number that overflows becomes `usize::MAX`.
fn number(rest: &mut &str) -> Option<usize> {
    let digits = take_while(rest, |char| char.is_ascii_digit());
    if digits.is_empty() || (digits.starts_with('0') && digits != "0") {
        return None;
    }
    Some(digits.parse().unwrap_or(usize::MAX))
}

fn take_while<'a>(rest: &mut &'a str, accepts: impl Fn(char) -> bool) -> &'a str {
    let end = rest.find(|char| !accepts(char)).unwrap_or(rest.len());
    let (taken, after) = rest.split_at(end);
    *rest = after;
    taken
}
