//! Maps a certificate's subject to a user name with `ssl.principal.mapping.rules`. Kafka's counterpart is
//! `SslPrincipalMapper`.
//!
//! The names must match Kafka's exactly. Otherwise, ACLs migrated from Kafka, including DENY rules, would not apply.

use regex::Regex;

use super::java_regex;

/// A comma-separated list of rules. Each is `DEFAULT` or `RULE:pattern/replacement/`, optionally followed by `L` or
/// `U`.
pub(super) struct Rules(Vec<Rule>);

enum Rule {
    Default,
    Replace(Replace),
}

struct Replace {
    /// The pattern anchored at both ends, which decides whether the rule applies.
    anchored: Regex,
    pattern: Regex,
    replacement: String,
    convert_case: fn(&str) -> String,
}

impl Rules {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (rule, after_rule) = parse_rule(rest)?;
            rules.extend(rule);
            rest = after_rule.trim_start();
        }
        Ok(Self(rules))
    }

    /// The name from the first rule that matches the whole subject.
    pub(super) fn name(&self, subject: &str) -> Option<String> {
        for rule in &self.0 {
            match rule {
                Rule::Default => return Some(subject.to_owned()),
                Rule::Replace(rule) if rule.anchored.is_match(subject) => {
                    let name = rule.replace_all(subject);
                    return Some((rule.convert_case)(&name));
                }
                Rule::Replace(_) => {}
            }
        }
        None
    }
}

impl Replace {
    /// Mirrors Java's `replaceAll`, which also replaces an empty match right after another match. The `regex` crate
    /// would skip that empty match.
    fn replace_all(&self, subject: &str) -> String {
        let mut name = String::new();
        let mut copied = 0;
        let mut from = 0;
        while let Some(captures) = self.pattern.captures_at(subject, from) {
            let matched = captures.get_match();
            name.push_str(subject.get(copied..matched.start()).unwrap_or_default());
            captures.expand(&self.replacement, &mut name);
            copied = matched.end();

            from = copied;
            if matched.is_empty() {
                // Step over one character, or the search would find the same match again.
                if copied == subject.len() {
                    break;
                }
                from = subject.ceil_char_boundary(copied + 1);
            }
        }
        name + subject.get(copied..).unwrap_or_default()
    }
}

/// Splits `text` at the first slash that is not escaped.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (at, char) in text.char_indices() {
        if char == '/' && !is_escaped {
            return Some((text.get(..at)?, text.get(at + 1..)?));
        }
        is_escaped = char == '\\' && !is_escaped;
    }
    None
}

/// Returns the first rule of a comma-separated list, and the rest of the list. An empty entry yields `None`.
fn parse_rule(list: &str) -> Result<(Option<Rule>, &str), String> {
    let invalid = || format!("'{list}' begins with neither DEFAULT nor RULE:pattern/replacement/[L|U]");
    let Some(body) = list.strip_prefix("RULE:") else {
        let (keyword, rest) = list.split_once(',').unwrap_or((list, ""));
        return match keyword.trim() {
            "" => Ok((None, rest)),
            "DEFAULT" => Ok((Some(Rule::Default), rest)),
            _ => Err(invalid()),
        };
    };

    let (pattern, after_pattern) = until_slash(body).ok_or_else(invalid)?;
    let (replacement, after_replacement) = until_slash(after_pattern).ok_or_else(invalid)?;
    let (case_flag, rest) = after_replacement.split_once(',').unwrap_or((after_replacement, ""));
    let convert_case = match case_flag.trim() {
        "" => str::to_owned,
        "L" => str::to_lowercase,
        "U" => str::to_uppercase,
        _ => return Err(invalid()),
    };
    Ok((Some(replace_rule(pattern, replacement, convert_case)?), rest))
}

fn replace_rule(java: &str, replacement: &str, convert_case: fn(&str) -> String) -> Result<Rule, String> {
    let translated = java_regex::translate(java).map_err(|reason| format!("'{java}': {reason}"))?;
    let compile = |pattern: &str| {
        Regex::new(pattern).map_err(|error| format!("'{java}': {}", error.to_string().lines().last().unwrap_or("")))
    };
    let pattern = compile(&translated)?;
    let anchored = compile(&format!("^(?:{translated})$"))?;
    let replacement =
        translate_replacement(replacement, &pattern).map_err(|reason| format!("'{replacement}': {reason}"))?;
    Ok(Rule::Replace(Replace { anchored, pattern, replacement, convert_case }))
}

/// Translates a replacement string from the syntax of Java's `Matcher` to that of [`regex::Captures::expand`].
fn translate_replacement(java: &str, pattern: &Regex) -> Result<String, String> {
    let is_group = |number: &str| number.parse().is_ok_and(|number: usize| number < pattern.captures_len());
    let mut chars = java.chars().peekable();
    let mut out = String::new();
    while let Some(char) = chars.next() {
        if char == '\\' {
            match chars.next() {
                Some('$') => out.push_str("$$"),
                Some(escaped) => out.push(escaped),
                None => {}
            }
        } else if char != '$' {
            out.push(char);
        } else if let Some(digit) = chars.next_if(char::is_ascii_digit) {
            // As in Java, consume further digits only while they form the number of an existing group.
            let mut number = digit.to_string();
            while let Some(next) = chars.next_if(|next| is_group(&format!("{number}{next}"))) {
                number.push(next);
            }
            if is_group(&number) {
                out.extend(["${", &number, "}"]);
            } else if pattern.captures_len() > 1 {
                // Kafka treats `$n` as literal text if group n does not exist, but fails if the pattern has no groups.
                out.extend(["$$", &number]);
            } else {
                return Err(format!("the pattern has no group {number}"));
            }
        } else if chars.next_if_eq(&'{').is_some() {
            let name: String = chars.by_ref().take_while(|char| *char != '}').collect();
            if !is_group(&name) && !pattern.capture_names().any(|group_name| group_name == Some(&name)) {
                return Err(format!("the pattern has no group {name}"));
            }
            out.extend(["${", &name, "}"]);
        } else {
            return Err("a $ must be followed by a group, as in $1, or be escaped as \\$".to_owned());
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(rules: &str, subject: &str) -> Option<String> {
        Rules::parse(rules).unwrap().name(subject)
    }

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_gives_the_name() {
        let rules = r"RULE:CN=([^,]*),OU=tills/$1_till/L, RULE:^CN=(\w{1,9})\/(.*)$/$20\/\$$1/U ,RULE:O=(.*)/$1/";
        assert_eq!(name(rules, "CN=North,OU=tills").unwrap(), "north_till");
        assert_eq!(name(rules, "CN=a/b").unwrap(), "B0/$A");
        assert_eq!(name(rules, "O=Shop").unwrap(), "Shop");
        assert_eq!(name(rules, "CN=North,OU=tills,O=Shop"), None);
        assert_eq!(name(&format!("{rules},DEFAULT"), "CN=x").unwrap(), "CN=x");
    }

    #[test]
    fn mapped_names_match_kafka() {
        for (rules, subject, expected) in [
            ("RULE:.*/guest/", "CN=ü", "guestguest"),
            ("RULE:^.*$/guest/", "CN=a", "guest"),
            ("RULE:(.*)/<$1>/", "CN=a", "<CN=a><>"),
            ("RULE:CN=(.*?)/$1!/", "CN=ann", "!ann"),
            ("RULE:.*?/-/", "O=ü", "-O-=-ü-"),
            (r"RULE:^CN=(\w+).*$/$1/", "CN=müller", "m"),
            (r"RULE:^CN=(\w+)$/$1/,DEFAULT", "CN=müller", "CN=müller"),
            (r"RULE:^CN=([\w-.]+).*$/$1/", "CN=till-7.shop,O=x", "till-7.shop"),
            ("RULE:^CN=(?<user>[^,]+).*$/${user}@$4/", "CN=a,O=x", "a@$4"),
            (",RULE:a/b/, ,DEFAULT,", "CN=a", "CN=a"),
        ] {
            assert_eq!(name(rules, subject).unwrap(), expected, "{rules}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:a/$1/", "RULE:(a)/$x/", "RULE:(?=a)a/b/"]
        {
            assert!(Rules::parse(rules).is_err(), "{rules}");
        }
    }
}
