//! Parses the parts of an RE2 pattern that match one character: literals, escapes, and Perl, POSIX, Unicode and
//! bracketed classes. Each becomes a set of characters.

use std::fmt::Write as _;

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use super::{RegexError, Subject};

/// A class that matches nothing, in the syntax of the `regex` crate.
pub(super) const NO_CHARACTER: &str = "[a&&b]";

/// Bounds the time spent on the classes of one pattern. A step searches or case-folds one character, or merges one
/// range.
const STEPS_MAX: usize = 5_000_000;

/// The Unicode general categories that RE2/J knows.
pub(super) const CATEGORIES: &str =
    "C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs";
/// The scripts of Unicode 6.0, the version that RE2/J knows.
pub(super) const SCRIPTS: &str = "\
    Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid \
    Canadian_Aboriginal Carian Cham Cherokee Common Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari \
    Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew \
    Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana \
    Kayah_Li Kharoshthi Khmer Lao Latin Lepcha Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic Meetei_Mayek \
    Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya \
    Osmanya Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac \
    Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Unknown Vai Yi";

const ALL: &[(char, char)] = &[('\0', char::MAX)];
const ASCII: &[(char, char)] = &[('\0', '\x7f')];
/// ASCII plus two characters that match ASCII letters if case is ignored: the long s (`s`) and the Kelvin sign (`k`).
const FOLDING_TO_ASCII: &[(char, char)] = &[('\0', '\x7f'), ('\u{17f}', '\u{17f}'), ('\u{212a}', '\u{212a}')];
const DIGIT: &[(char, char)] = &[('0', '9')];
const WORD: &[(char, char)] = &[('0', '9'), ('A', 'Z'), ('_', '_'), ('a', 'z')];
const PERL_SPACE: &[(char, char)] = &[('\t', '\n'), ('\x0c', '\r'), (' ', ' ')];

/// Parses and writes the classes of one pattern.
pub(super) struct ClassParser {
    subject: Subject,
    steps: usize,
}

impl ClassParser {
    pub(super) const fn new(subject: Subject) -> Self {
        Self { subject, steps: 0 }
    }

    /// The characters that `.` matches.
    pub(super) fn dot(matches_newline: bool) -> ClassUnicode {
        class_of(if matches_newline { ALL } else { &[('\0', '\t'), ('\x0b', char::MAX)] })
    }

    pub(super) fn literal(&mut self, char: char, ignores_case: bool) -> Result<ClassUnicode, RegexError> {
        self.fold(class_of(&[(char, char)]), ignores_case)
    }

    /// Consumes a literal, an escape or a bracketed class.
    pub(super) fn parse(&mut self, rest: &mut &str, ignores_case: bool) -> Result<ClassUnicode, RegexError> {
        if eat(rest, "[") {
            return self.bracketed(rest, ignores_case);
        }
        if let Some(class) = self.escaped_class(rest, ignores_case)? {
            return Ok(class);
        }
        let code = code_point(rest)?;
        self.fold(range(code, code), ignores_case)
    }

    /// Appends a class in the syntax of the `regex` crate.
    pub(super) fn write(&self, mut class: ClassUnicode, out: &mut String) {
        if self.subject == Subject::TopicName {
            class.intersect(&class_of(ASCII));
        }
        match class.ranges() {
            [] => out.push_str(NO_CHARACTER),
            [only] if only.start() == only.end() => write_char(only.start(), out),
            ranges => {
                out.push('[');
                for range in ranges {
                    write_char(range.start(), out);
                    if range.end() != range.start() {
                        out.push('-');
                        write_char(range.end(), out);
                    }
                }
                out.push(']');
            }
        }
    }

    /// Consumes the rest of a class after its `[`. RE2 has no nested classes or set operations.
    fn bracketed(&mut self, rest: &mut &str, ignores_case: bool) -> Result<ClassUnicode, RegexError> {
        let is_negated = eat(rest, "^");
        // The first item may be a literal `]`.
        let mut class = self.bracketed_item(rest, ignores_case)?;
        while !eat(rest, "]") {
            let item = self.bracketed_item(rest, ignores_case)?;
            class.union(&item);
            self.spend(class.ranges().len())?;
        }
        Ok(negated_if(is_negated, class))
    }

    fn bracketed_item(&mut self, rest: &mut &str, ignores_case: bool) -> Result<ClassUnicode, RegexError> {
        if let Some(class) = self.posix_class(rest, ignores_case)? {
            return Ok(class);
        }
        // A POSIX or escaped class cannot start a range, so a `-` after it is a literal.
        if let Some(class) = self.escaped_class(rest, ignores_case)? {
            return Ok(class);
        }
        let first = code_point(rest)?;
        let is_range = !rest.starts_with("-]") && eat(rest, "-");
        let last = if is_range { code_point(rest)? } else { first };
        if last < first {
            return Err(RegexError::Class);
        }
        self.fold(range(first, last), ignores_case)
    }

    /// Consumes a class such as `[:alpha:]` or `[:^alpha:]`, if one is next.
    fn posix_class(&mut self, rest: &mut &str, ignores_case: bool) -> Result<Option<ClassUnicode>, RegexError> {
        if !rest.starts_with("[:") {
            return Ok(None);
        }
        let Some((mut name, after)) = rest.split_once(":]") else {
            // The failed search has scanned the rest of the pattern.
            self.spend(rest.len())?;
            return Ok(None);
        };
        *rest = after;
        eat(&mut name, "[:");
        let is_negated = eat(&mut name, "^");
        let ranges: &[(char, char)] = match name {
            "alnum" => &[('0', '9'), ('A', 'Z'), ('a', 'z')],
            "alpha" => &[('A', 'Z'), ('a', 'z')],
            "ascii" => ASCII,
            "blank" => &[('\t', '\t'), (' ', ' ')],
            "cntrl" => &[('\0', '\x1f'), ('\x7f', '\x7f')],
            "digit" => DIGIT,
            "graph" => &[('!', '~')],
            "lower" => &[('a', 'z')],
            "print" => &[(' ', '~')],
            "punct" => &[('!', '/'), (':', '@'), ('[', '`'), ('{', '~')],
            "space" => &[('\t', '\r'), (' ', ' ')],
            "upper" => &[('A', 'Z')],
            "word" => WORD,
            "xdigit" => &[('0', '9'), ('A', 'F'), ('a', 'f')],
            _ => return Err(RegexError::Class),
        };
        let class = self.fold(class_of(ranges), ignores_case)?;
        Ok(Some(negated_if(is_negated, class)))
    }

    /// Consumes a class such as `\d`, `\W`, `\pL` or `\p{^Greek}`, if one is next.
    fn escaped_class(&mut self, rest: &mut &str, mut ignores_case: bool) -> Result<Option<ClassUnicode>, RegexError> {
        let mut after = *rest;
        if !eat(&mut after, r"\") {
            return Ok(None);
        }
        let letter = next_char(&mut after).ok_or(RegexError::Escape)?;
        let mut is_negated = letter.is_ascii_uppercase();
        let class = match letter.to_ascii_lowercase() {
            'd' => class_of(DIGIT),
            's' => class_of(PERL_SPACE),
            'w' => class_of(WORD),
            'p' => {
                let mut name = unicode_class_name(&mut after).ok_or(RegexError::Class)?;
                is_negated ^= eat(&mut name, "^");
                let mut class = unicode_class(name)?;
                if ignores_case && name == "Ll" {
                    // When RE2/J ignores case in `\p{Ll}`, the only ASCII capitals that it adds are K and S.
                    class.union(&class_of(&[('K', 'K'), ('S', 'S')]));
                    ignores_case = false;
                }
                class
            }
            _ => return Ok(None),
        };
        *rest = after;
        let class = self.fold(class, ignores_case)?;
        Ok(Some(negated_if(is_negated, class)))
    }

    /// Drops the characters that cannot affect a match. If case is ignored, then adds each character's other cases.
    fn fold(&mut self, mut class: ClassUnicode, ignores_case: bool) -> Result<ClassUnicode, RegexError> {
        if self.subject == Subject::TopicName {
            class.intersect(&class_of(FOLDING_TO_ASCII));
        }
        if ignores_case {
            self.spend(class.iter().map(ClassUnicodeRange::len).sum())?;
            class.case_fold_simple();
        }
        Ok(class)
    }

    fn spend(&mut self, steps: usize) -> Result<(), RegexError> {
        self.steps += steps;
        if self.steps > STEPS_MAX { Err(RegexError::TooComplex) } else { Ok(()) }
    }
}

/// Consumes `prefix` if `rest` starts with it.
pub(super) fn eat(rest: &mut &str, prefix: &str) -> bool {
    let Some(after) = rest.strip_prefix(prefix) else { return false };
    *rest = after;
    true
}

fn next_char(rest: &mut &str) -> Option<char> {
    let mut chars = rest.chars();
    let char = chars.next()?;
    *rest = chars.as_str();
    Some(char)
}

/// Consumes the name after `\p`: one letter, or any text in braces.
fn unicode_class_name<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let (name, after) = if eat(rest, "{") { rest.split_once('}')? } else { rest.split_at_checked(1)? };
    *rest = after;
    Some(name)
}

fn unicode_class(name: &str) -> Result<ClassUnicode, RegexError> {
    let is_in = |names: &str| names.split(' ').any(|known| known == name);
    let property = match name {
        "Any" => return Ok(class_of(ALL)),
        // Surrogates and unassigned code points, for which `regex-syntax` has no tables.
        "Cs" | "Unknown" => return Ok(ClassUnicode::empty()),
        _ if is_in(CATEGORIES) => "gc",
        _ if is_in(SCRIPTS) => "sc",
        _ => return Err(RegexError::Class),
    };
    let parsed = regex_syntax::parse(&format!(r"\p{{{property}={name}}}")).map_err(|_| RegexError::Class)?;
    match parsed.into_kind() {
        HirKind::Class(Class::Unicode(class)) => Ok(class),
        // A category with one character.
        HirKind::Literal(literal) => {
            let text = String::from_utf8_lossy(&literal.0);
            Ok(ClassUnicode::new(text.chars().map(|char| ClassUnicodeRange::new(char, char))))
        }
        _ => Err(RegexError::Class),
    }
}

/// Consumes a literal or an escape that stands for one code point. `rest` can be empty only inside brackets, so the end
/// of the pattern means an unclosed class.
fn code_point(rest: &mut &str) -> Result<u32, RegexError> {
    match next_char(rest).ok_or(RegexError::UnclosedClass)? {
        '\\' => escaped_code_point(rest).ok_or(RegexError::Escape),
        char => Ok(char.into()),
    }
}

/// Consumes an escape after its backslash.
fn escaped_code_point(rest: &mut &str) -> Option<u32> {
    let octal_len = rest.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
    // A single digit from 1 to 7 is not octal: it would be a back reference, and is rejected below.
    if octal_len > 1 || rest.starts_with('0') {
        let (digits, after) = rest.split_at(octal_len);
        *rest = after;
        return u32::from_str_radix(digits, 8).ok();
    }
    let char = match next_char(rest)? {
        'x' => return hexadecimal(rest),
        'a' => '\x07',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        other if other.is_ascii_alphanumeric() => return None,
        other => other,
    };
    Some(char.into())
}

/// Consumes what follows `\x`: two digits, or any number of digits in braces.
fn hexadecimal(rest: &mut &str) -> Option<u32> {
    let (digits, after) = if eat(rest, "{") { rest.split_once('}')? } else { rest.split_at_checked(2)? };
    *rest = after;
    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u32::from_str_radix(digits, 16).ok().filter(|code| *code <= u32::from(char::MAX))
}

/// The characters from `first` to `last`. No text contains surrogates, so a bound that is a surrogate moves inwards to
/// the nearest character.
fn range(first: u32, last: u32) -> ClassUnicode {
    let first = char::from_u32(first).unwrap_or('\u{e000}');
    let last = char::from_u32(last).unwrap_or('\u{d7ff}');
    if first <= last { class_of(&[(first, last)]) } else { ClassUnicode::empty() }
}

fn class_of(ranges: &[(char, char)]) -> ClassUnicode {
    ClassUnicode::new(ranges.iter().map(|(first, last)| ClassUnicodeRange::new(*first, *last)))
}

fn negated_if(is_negated: bool, mut class: ClassUnicode) -> ClassUnicode {
    if is_negated {
        class.negate();
    }
    class
}

fn write_char(char: char, out: &mut String) {
    if char.is_ascii_alphanumeric() {
        out.push(char);
    } else {
        // Writing to a `String` cannot fail.
        let _ = write!(out, r"\x{{{:x}}}", u32::from(char));
    }
}
