//! From a certificate to a user's name: its subject as Java writes it (RFC 2253), then `ssl.principal.mapping.rules`. ACLs that
//! were written for Kafka hold only if both agree to the letter.

use std::fmt::Write;

use regex::Regex;
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::AttributeTypeAndValue;

/// The attributes that have a name in RFC 2253. Others, the mail address too, are written in numbers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

pub(super) fn subject(certificate: &X509Certificate<'_>) -> String {
    let parts = certificate.subject().iter().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (id, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    let text = match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => String::from_utf8(value.data.to_vec()).ok(),
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => value.clone().bmpstring().ok().map(|text| text.string()),
        _ => None,
    };
    if let Some((keyword, text)) = keyword.zip(text) {
        return format!("{keyword}={}", escaped(&text));
    }
    let mut written = format!("{}=#", keyword.unwrap_or(&id));
    for byte in value.to_der_vec().unwrap_or_default() {
        let _ = write!(written, "{byte:02x}");
    }
    written
}

fn escaped(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches(' ').len()..text.trim_end_matches(' ').len();
    let mut written = String::new();
    for (at, char) in text.char_indices() {
        if ",=+<>#;\"\\".contains(char) || !inner.contains(&at) {
            written.push('\\');
        }
        written.push(char);
    }
    written.replace('\0', "\\00")
}

/// `RULE:pattern/replacement/`, with `L` or `U` behind it for a case, and `DEFAULT`; separated by commas.
pub(super) struct Rules(Vec<Rule>);

enum Rule {
    Default,
    Replace { pattern: Regex, replacement: String, case: fn(&str) -> String },
}

impl Rules {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let wrong = || format!("'{rest}' begins with neither DEFAULT nor RULE:pattern/replacement/[L|U]");
            let (parts, tail) = match rest.strip_prefix("RULE:") {
                Some(rule) => {
                    let (pattern, tail) = until_slash(rule).ok_or_else(wrong)?;
                    let (replacement, tail) = until_slash(tail).ok_or_else(wrong)?;
                    (Some((pattern, replacement)), tail)
                }
                None => (None, rest),
            };
            let (word, tail) = tail.split_once(',').unwrap_or((tail, ""));
            rules.push(match (parts, word.trim()) {
                (None, "DEFAULT") => Rule::Default,
                (Some(parts), "") => replace(parts, str::to_owned)?,
                (Some(parts), "L") => replace(parts, str::to_lowercase)?,
                (Some(parts), "U") => replace(parts, str::to_uppercase)?,
                _ => return Err(wrong()),
            });
            rest = tail.trim_start();
        }
        Ok(Self(rules))
    }

    /// What the first rule that matches the whole subject makes of it.
    pub(super) fn name(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, replacement, case } => {
                let mut name = String::new();
                pattern.captures(subject)?.expand(replacement, &mut name);
                Some(case(&name))
            }
        })
    }
}

fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|char| {
        let is_end = char == '/' && !is_escaped;
        is_escaped = char == '\\' && !is_escaped;
        is_end
    })
}

fn replace((pattern, java): (&str, &str), case: fn(&str) -> String) -> Result<Rule, String> {
    let pattern = Regex::new(&format!("^(?:{pattern})$"))
        .map_err(|error| format!("'{pattern}': {}", error.to_string().lines().last().unwrap_or_default()))?;
    let mut replacement = String::new();
    let mut chars = java.chars().peekable();
    while let Some(char) = chars.next() {
        if char == '\\' {
            replacement.extend(chars.next().map(|next| next.to_string().replace('$', "$$")));
        } else if let Some(digit) = chars.next_if(|next| char == '$' && next.is_ascii_digit()) {
            // In Java a number goes on only as long as there is such a group.
            let is_group = |number: &str| number.parse().is_ok_and(|number: usize| number < pattern.captures_len());
            let mut number = digit.to_string();
            number.extend(chars.next_if(|next| is_group(&format!("{digit}{next}"))));
            if !is_group(&number) {
                return Err(format!("'{java}': the pattern has no group {number}"));
            }
            replacement.extend(["${", &number, "}"]);
        } else {
            replacement.push(char);
        }
    }
    Ok(Rule::Replace { pattern, replacement, case })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_gives_the_name() {
        let rules = r"RULE:CN=([^,]*),OU=tills/$1_till/L, RULE:^CN=(\w{1,9})\/(.*)$/$20\/\$$1/U ,RULE:O=(.*)/$1/";
        let name = |rules: &str, subject| Rules::parse(rules).unwrap().name(subject);
        assert_eq!(name(rules, "CN=North,OU=tills").unwrap(), "north_till");
        assert_eq!(name(rules, "CN=a/b").unwrap(), "B0/$A");
        assert_eq!(name(rules, "O=Shop").unwrap(), "Shop");
        assert_eq!(name(rules, "CN=North,OU=tills,O=Shop"), None);
        assert_eq!(name(&format!("{rules},DEFAULT"), "CN=x").unwrap(), "CN=x");
    }

    #[test]
    fn a_rule_that_cannot_be_followed_is_refused() {
        for rules in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:(a)/$2/", "RULE:(?=a)a/b/"] {
            assert!(Rules::parse(rules).is_err(), "{rules}");
        }
    }

    #[test]
    fn a_value_cannot_pass_for_several() {
        assert_eq!(escaped(" a b,OU=admins\0 "), r"\ a b\,OU\=admins\00\ ");
    }
}
