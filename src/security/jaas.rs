//! Java's login configuration, as a line (`sasl.jaas.config`) or as a file of sections. Only the options count here.
//!
//! An error never quotes the text: any word of it may be a password.

use std::collections::BTreeMap;

use super::Settings;
use crate::config::{ConfigError, JAAS_FILE};

/// The setting with a line.
pub(crate) const LINE: &str = "sasl.jaas.config";
const FORM: &str = "it is not of the form: LoginModule required name=\"value\" ...;";

pub(crate) type Options = BTreeMap<String, String>;

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Word(String),
    Sign(char),
}

#[derive(Debug)]
struct Entry {
    section: String,
    module: String,
    options: Options,
}

/// The options of the line, or else of the first of `sections` that the file has; of modules whose names end with `module`.
pub(crate) fn options(settings: &Settings, sections: &[&str], module: &str) -> Result<Options, ConfigError> {
    let entries = if let Some(line) = settings.text(LINE) {
        parse(line).ok_or_else(|| settings.error(LINE, FORM))?
    } else if let Some(path) = settings.text(JAAS_FILE) {
        let unreadable = || settings.error(JAAS_FILE, format!("{path}: {FORM} within Section {{ }};"));
        let mut entries = parse(&settings.read_text(JAAS_FILE, path)?).ok_or_else(unreadable)?;
        let section = sections.iter().find(|section| entries.iter().any(|entry| entry.section == **section));
        entries.retain(|entry| section == Some(&entry.section.as_str()));
        entries
    } else {
        Vec::new()
    };
    Ok(entries.into_iter().filter(|entry| entry.module.ends_with(module)).flat_map(|entry| entry.options).collect())
}

fn parse(text: &str) -> Option<Vec<Entry>> {
    let is_flag = |word: &str| ["required", "requisite", "sufficient", "optional"].contains(&&*word.to_lowercase());
    let tokens = tokens(text)?;
    let (mut rest, mut section, mut entries) = (tokens.as_slice(), "", Vec::new());
    loop {
        match rest {
            [] => return section.is_empty().then_some(entries),
            [Token::Word(name), Token::Sign('{'), tail @ ..] => (section, rest) = (name, tail),
            [Token::Sign('}'), Token::Sign(';'), tail @ ..] => (section, rest) = ("", tail),
            [Token::Word(module), Token::Word(flag), tail @ ..] if is_flag(flag) => {
                let mut options = Options::new();
                rest = tail;
                while let [Token::Word(name), Token::Sign('='), Token::Word(value), tail @ ..] = rest {
                    options.insert(name.clone(), value.clone());
                    rest = tail;
                }
                rest = rest.strip_prefix(&[Token::Sign(';')])?;
                entries.push(Entry { section: section.to_owned(), module: module.clone(), options });
            }
            _ => return None,
        }
    }
}

fn tokens(text: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut chars = text.chars();
    loop {
        let rest = chars.as_str();
        match chars.next() {
            None => return Some(tokens),
            Some(space) if space.is_whitespace() => {}
            Some(sign @ ('=' | ';' | '{' | '}')) => tokens.push(Token::Sign(sign)),
            Some(quote @ ('"' | '\'')) => tokens.push(Token::Word(quoted(&mut chars, quote)?)),
            Some(_) if rest.starts_with("//") => chars = rest.trim_start_matches(|char| !"\r\n".contains(char)).chars(),
            Some(_) if rest.starts_with("/*") => chars = rest.split_once("*/")?.1.chars(),
            Some(_) => {
                let end = rest.find(|char: char| char.is_whitespace() || "=;{}\"'".contains(char));
                let (word, tail) = rest.split_at(end.unwrap_or(rest.len()));
                tokens.push(Token::Word(word.to_owned()));
                chars = tail.chars();
            }
        }
    }
}

fn quoted(chars: &mut std::str::Chars<'_>, quote: char) -> Option<String> {
    let mut word = String::new();
    loop {
        word.push(match chars.next()? {
            end if end == quote => return Some(word),
            '\\' => match chars.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            },
            other => other,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(key: &str, value: &str, sections: &[&str]) -> Result<String, String> {
        let settings = Settings::new([(key.to_owned(), value.to_owned())].into());
        options(&settings, sections, "Plain").map(|options| format!("{options:?}")).map_err(|error| error.message)
    }

    #[test]
    fn a_value_may_have_any_sign_in_either_quotes() {
        let options = read(LINE, r#"a.Plain Required a="x;=\"// y"b = 'ü\\' user_c-d=bare;"#, &[]);
        assert_eq!(options.unwrap(), r#"{"a": "x;=\"// y", "b": "ü\\", "user_c-d": "bare"}"#);
    }

    #[test]
    fn of_a_file_one_section_and_one_module_count() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}/* all */ S {\r\n Plain required a=1 // b=2\r\n; Other required c=3; };\r\nx.S { Plain required d=4; };";
        std::fs::write(&file, text).unwrap();
        let read = |sections| read(JAAS_FILE, file.path().to_str().unwrap(), sections).unwrap();
        assert_eq!([read(&["y.S", "S"]), read(&["x.S", "S"]), read(&["T"])], [r#"{"a": "1"}"#, r#"{"d": "4"}"#, "{}"]);
    }

    #[test]
    fn a_broken_line_is_refused_without_a_word_of_it() {
        for line in ["Plain required a=\"hush\"", "Plain required a=\"hush;", "Plain a=hush;", "Plain required hush;"] {
            assert_eq!(read(LINE, line, &[]), Err(format!("sasl.jaas.config: {FORM}")));
        }
    }
}
