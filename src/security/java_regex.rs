//! Translates a regex from the dialect of `java.util.regex` to that of the `regex` crate.
//!
//! The two dialects look alike but differ in subtle ways. In Java, `\w`, `\d`, `\s` and `(?i)` are ASCII-only, and `.`
//! excludes five line terminators. In a Java character class, `~` and `:` are literals, and so is a `-` that cannot
//! form a range.
//!
//! Look-around, atomic groups and back references are rejected. Possessive quantifiers are treated as greedy.

use std::fmt::Write;

#[derive(Clone, Copy, Default)]
#[allow(clippy::struct_excessive_bools, reason = "Java's independent inline flags")]
struct Flags {
    ignore_case: bool,
    unicode_case: bool,
    unicode_classes: bool,
    dot_all: bool,
    multi_line: bool,
    unix_lines: bool,
    comments: bool,
}

/// One character of a pattern, or an escape sequence.
enum Atom {
    Literal(char),
    /// Already in the target dialect.
    Translated(String),
}

/// Whether a character is within the brackets of a character class.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    InClass,
    OutsideClass,
}

struct Translator<'a> {
    rest: &'a str,
    flags: Flags,
    /// The flags outside each open group.
    outer: Vec<Flags>,
    out: String,
}

pub(super) fn translate(pattern: &str) -> Result<String, String> {
    let pattern = unquote(pattern);
    let mut translator = Translator { rest: &pattern, flags: Flags::default(), outer: Vec::new(), out: String::new() };
    while let Some(char) = translator.next_significant() {
        translator.item(char)?;
    }
    Ok(translator.out)
}

/// Replaces `\Q...\E` with escaped characters.
fn unquote(pattern: &str) -> String {
    let mut chars = pattern.chars();
    let mut out = String::new();
    while let Some(char) = chars.next() {
        if char != '\\' {
            out.push(char);
        } else if let Some(rest) = chars.as_str().strip_prefix('Q') {
            let (quoted, rest) = rest.split_once("\\E").unwrap_or((rest, ""));
            out.extend(quoted.chars().map(escaped));
            chars = rest.chars();
        } else {
            out.push(char);
            out.extend(chars.next());
        }
    }
    out
}

/// Escapes a character in a form that is valid in both dialects, inside and outside a character class.
fn escaped(char: char) -> String {
    format!("\\x{{{:x}}}", u32::from(char))
}

impl Translator<'_> {
    fn next(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let char = chars.next();
        self.rest = chars.as_str();
        char
    }

    fn next_significant(&mut self) -> Option<char> {
        loop {
            match self.next()? {
                '#' if self.flags.comments => self.rest = self.rest.trim_start_matches(|char| char != '\n'),
                space if self.flags.comments && space.is_ascii_whitespace() => {}
                char => return Some(char),
            }
        }
    }

    /// Consumes `prefix` if it comes next, and returns whether it did.
    fn eat(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn take_until(&mut self, end: char) -> Result<String, String> {
        let (text, rest) = self.rest.split_once(end).ok_or_else(|| format!("a closing {end} is missing"))?;
        self.rest = rest;
        Ok(text.to_owned())
    }

    fn item(&mut self, char: char) -> Result<(), String> {
        match char {
            '(' => self.group()?,
            ')' => {
                self.flags = self.outer.pop().ok_or("a ) has no opening (")?;
                self.out.push(')');
            }
            '*' | '+' | '?' | '{' => {
                self.out.push(char);
                if char == '{' {
                    let bounds = self.take_until('}')?;
                    self.out.extend([&*bounds, "}"]);
                }
                if self.eat("?") {
                    self.out.push('?');
                } else {
                    // Treat a possessive quantifier as greedy, by dropping its `+`.
                    self.eat("+");
                }
            }
            '.' if self.flags.dot_all => self.out.push_str("(?s:.)"),
            '.' if !self.flags.unix_lines => self.out.push_str(r"[^\n\r\x{85}\x{2028}\x{2029}]"),
            '^' | '$' if self.flags.multi_line => self.out.extend(["(?m:", &char.to_string(), ")"]),
            '.' | '^' | '$' | '|' => self.out.push(char),
            _ => {
                let set = if char == '[' { self.class()? } else { self.member(char, Position::OutsideClass)? };
                let is_folded = self.flags.ignore_case && self.flags.unicode_case;
                self.out.extend([if is_folded { "(?i:" } else { "(?:" }, &set, ")"]);
            }
        }
        Ok(())
    }

    fn group(&mut self) -> Result<(), String> {
        self.outer.push(self.flags);
        if ["?=", "?!", "?<=", "?<!", "?>"].iter().any(|start| self.rest.starts_with(start)) {
            return Err("look-around and atomic groups are not supported".to_owned());
        }
        if self.eat("?<") || self.eat("?P<") {
            let name = self.take_until('>')?;
            self.out.extend(["(?<", &name, ">"]);
        } else if self.eat("?") {
            self.inline_flags()?;
        } else {
            self.out.push('(');
        }
        Ok(())
    }

    fn inline_flags(&mut self) -> Result<(), String> {
        let mut is_on = true;
        loop {
            match self.next().ok_or("a closing ) is missing")? {
                '-' => is_on = false,
                'i' => self.flags.ignore_case = is_on,
                'u' => self.flags.unicode_case = is_on,
                'U' => {
                    self.flags.unicode_classes = is_on;
                    self.flags.unicode_case = is_on;
                }
                's' => self.flags.dot_all = is_on,
                'm' => self.flags.multi_line = is_on,
                'd' => self.flags.unix_lines = is_on,
                'x' => self.flags.comments = is_on,
                ':' => {
                    self.out.push_str("(?:");
                    return Ok(());
                }
                ')' => {
                    self.outer.pop();
                    return Ok(());
                }
                other => return Err(format!("unknown flag {other}")),
            }
        }
    }

    /// Translates a character class whose `[` has been read.
    fn class(&mut self) -> Result<String, String> {
        let mut out = String::new();
        let mut depth = 0_usize;
        let mut char = '[';
        loop {
            match char {
                '[' => {
                    out.push_str(if self.eat("^") { "[^" } else { "[" });
                    depth += 1;
                    if self.eat("]") {
                        out += &self.member(']', Position::InClass)?;
                    }
                }
                ']' if depth == 1 => return Ok(out + "]"),
                ']' => {
                    out.push(']');
                    depth -= 1;
                }
                '&' if self.eat("&") => out.push_str("&&"),
                _ => out += &self.member(char, Position::InClass)?,
            }
            char = self.next_significant().ok_or("a closing ] is missing")?;
        }
    }

    /// Translates the character, escape sequence or (in a class) range that begins with `first`.
    fn member(&mut self, first: char, position: Position) -> Result<String, String> {
        let low = match self.atom(first)? {
            Atom::Literal(char) => char,
            Atom::Translated(text) => return Ok(text),
        };
        let mut high = low;
        let is_literal_dash = self.rest.starts_with("-]") || self.rest.starts_with("-[");
        if position == Position::InClass && !is_literal_dash && self.eat("-") {
            let next = self.next().ok_or("a closing ] is missing")?;
            let Atom::Literal(end) = self.atom(next)? else { return Err("a range ends with a class".to_owned()) };
            high = end;
        }

        let mut out = format!("[{}-{}", escaped(low), escaped(high));
        if self.flags.ignore_case {
            let letters = ('A'..='Z').chain('a'..='z');
            for letter in letters.filter(|letter| (low..=high).contains(letter)) {
                let _ = write!(out, "{}{}", letter.to_ascii_lowercase(), letter.to_ascii_uppercase());
            }
        }
        Ok(out + "]")
    }

    fn atom(&mut self, first: char) -> Result<Atom, String> {
        if first != '\\' {
            return Ok(Atom::Literal(first));
        }
        let letter = self.next().ok_or("the pattern ends with a backslash")?;
        let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
        let class = |set: &str| Atom::Translated(format!("[{negation}{set}]"));
        Ok(match letter {
            'w' | 'W' | 'd' | 'D' | 's' | 'S' | 'b' | 'B' if self.flags.unicode_classes => {
                Atom::Translated(format!("\\{letter}"))
            }
            'w' | 'W' => class("[:word:]"),
            'd' | 'D' => class("[:digit:]"),
            's' | 'S' => class("[:space:]"),
            'h' | 'H' => class(r"\t\x{180e}\p{Zs}"),
            'v' | 'V' => class(r"\n-\r\x{85}\x{2028}\x{2029}"),
            'p' | 'P' => class(&self.property()?),
            'b' | 'B' => Atom::Translated(format!("(?-u:\\{letter})")),
            'A' => Atom::Translated(r"\A".to_owned()),
            'z' | 'Z' => Atom::Translated(r"\z".to_owned()),
            'a' => Atom::Literal('\x07'),
            'e' => Atom::Literal('\x1b'),
            'f' => Atom::Literal('\x0c'),
            'n' => Atom::Literal('\n'),
            'r' => Atom::Literal('\r'),
            't' => Atom::Literal('\t'),
            'x' if self.eat("{") => code_point(&self.take_until('}')?, 16)?,
            'x' => self.number(2, 16)?,
            'u' => self.number(4, 16)?,
            '0' if self.rest.starts_with(['0', '1', '2', '3']) => self.number(3, 8)?,
            '0' => self.number(2, 8)?,
            '1'..='9' | 'k' => return Err("back references are not supported".to_owned()),
            other if other.is_ascii_alphabetic() => return Err(format!("\\{other} is not supported")),
            other => Atom::Literal(other),
        })
    }

    fn number(&mut self, digits_max: usize, radix: u32) -> Result<Atom, String> {
        let digits: String = self.rest.chars().take(digits_max).take_while(|char| char.is_digit(radix)).collect();
        self.eat(&digits);
        code_point(&digits, radix)
    }

    /// Translates the property after `\p` into a member of a character class.
    fn property(&mut self) -> Result<String, String> {
        const POSIX: [&str; 13] = [
            "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl",
            "XDigit", "Space",
        ];
        let name = if self.eat("{") { self.take_until('}')? } else { self.next().into_iter().collect() };
        Ok(match &*name {
            "Lower" | "Upper" if self.flags.ignore_case && !self.flags.unicode_classes => "[:alpha:]".to_owned(),
            "Alnum" if self.flags.unicode_classes => r"\p{Alpha}\d".to_owned(),
            name if POSIX.contains(&name) && !self.flags.unicode_classes => format!("[:{}:]", name.to_lowercase()),
            name => format!("\\p{{{name}}}"),
        })
    }
}

fn code_point(digits: &str, radix: u32) -> Result<Atom, String> {
    let char = u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
    char.map(Atom::Literal).ok_or_else(|| format!("'{digits}' is not a valid code point"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each case has a pattern, a string that it matches in Java, and a string that it does not match.
    const CASES: &[(&str, &str, &str)] = &[
        (r"\w+", "a_1", "müller"),
        (r"\W", "ü", "u"),
        (r"\d\s", "1 ", "١\u{a0}"),
        (r"[\w-.]+", "a-b.c", "a,b"),
        (r"[^\w-]+", "ü.", "-"),
        (r"[a-c-e]", "-", "d"),
        (r"[+--]", ",", "."),
        (r"[a~~b]", "~", "c"),
        (r"[]a]+", "]a", "b"),
        (r"[[:alpha:]]", ":", "b"),
        (r"[a-z&&[^k]]", "j", "k"),
        (r"\p{Alpha}\P{Digit}", "aü", "üa"),
        (r"\p{L}\p{IsLatin}", "жü", "üж"),
        (r"\Qa.b\E+", "a.bb", "axb"),
        (r"\<\=\@\ \>}]", "<=@ >}]", ""),
        (r"(?i)k[a-c]", "KB", "\u{212a}b"),
        (r"(?i)[^k]", "j", "K"),
        (r"(?i:a)b", "Ab", "AB"),
        (r"((?i)a)b", "Ab", "AB"),
        (r"(?i)ü", "ü", "Ü"),
        (r"(?iu)ü", "Ü", "u"),
        (r"(?U)\w", "ü", "-"),
        (r"a.", "aü", "a\r"),
        (r"(?s)a.", "a\r", "a"),
        (r"(?x) a b # c", "ab", "a b"),
        (r"\x41\u00fc\0101\h", "AüA ", "AüA"),
        (r"a{2,3}?[^,]*+,", "aab,", "ab,"),
    ];

    #[test]
    fn translated_patterns_match_like_java() {
        for (pattern, matching, other) in CASES {
            let regex = regex::Regex::new(&format!("^(?:{})$", translate(pattern).unwrap())).unwrap();
            assert_eq!((regex.is_match(matching), regex.is_match(other)), (true, false), "{pattern}");
        }
    }

    #[test]
    fn malformed_and_unsupported_patterns_are_errors() {
        for pattern in ["(?=a)", "(?<!a)", "(?>a)", r"(a)\1", "a)|(b", "[a", "a{1", "\\", r"[a-\w]", r"\xZ", "(?q)"] {
            assert!(translate(pattern).is_err(), "{pattern}");
        }
    }
}
