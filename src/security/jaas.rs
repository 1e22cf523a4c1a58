//! Parses JAAS configurations, either inline (`sasl.jaas.config`) or from a file with sections. Only the login modules'
//! options are used.
//!
//! Errors never quote the input, because any part of it may be a password.

use std::collections::BTreeMap;

use streamkeeper_base::config::{ConfigError, JAAS_FILE};
use streamkeeper_base::types::CollectMap;

use super::Settings;

/// The setting that holds an inline JAAS configuration.
pub const INLINE_CONFIG: &str = "sasl.jaas.config";
const SYNTAX_ERROR: &str = "it is not of the form: LoginModule required name=\"value\" ...;";

pub type Options = BTreeMap<String, String>;

/// Extracts the path of the JAAS file from JVM options.
pub fn jaas_file(options: &str) -> Option<String> {
    let (_, rest) = options.rsplit_once(&format!("-D{JAAS_FILE}="))?;
    let path = rest.split_whitespace().next()?;
    Some(path.trim_matches(['"', '\'']).to_owned())
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Word(String),
    Symbol(char),
}

#[derive(Debug)]
struct Entry {
    section: String,
    module: String,
    options: Options,
}

/// The client's login options, from the inline configuration or else from the file's `KafkaClient` section.
pub fn client_options(settings: &Settings) -> Result<Options, ConfigError> {
    let entries = match inline_entries(settings)? {
        Some(entries) => Some(entries),
        None => section(settings, &["KafkaClient"])?,
    };
    let any_module = "";
    Ok(options(entries.unwrap_or_default(), any_module))
}

/// The options of a listener's `OAuthBearerLoginModule`.
pub fn bearer_options(settings: &Settings, listener: &str) -> Result<Options, ConfigError> {
    let entries = match inline_entries(settings)? {
        Some(entries) => Some(entries),
        None => server_section(settings, listener)?,
    };
    Ok(options(entries.unwrap_or_default(), "OAuthBearerLoginModule"))
}

/// The `user_NAME` options of a listener's `PlainLoginModule`, by name, and the key that supplies them. `None` if the
/// listener has no JAAS configuration.
///
/// As in Kafka, an inline configuration with the mechanism's prefix takes precedence over the file. Kafka ignores an
/// inline configuration without that prefix, but here it is used if the file has no users.
pub fn plain_users(settings: &Settings, listener: &str) -> Result<Option<(Options, &'static str)>, ConfigError> {
    let inline_users = || Ok(inline_entries(settings)?.map(|entries| (users(entries), INLINE_CONFIG)));
    let has_inline = settings.text(INLINE_CONFIG).is_some();
    if has_inline && settings.has_mechanism_prefix(INLINE_CONFIG) {
        return inline_users();
    }
    let file_users = server_section(settings, listener)?.map(|entries| (users(entries), JAAS_FILE));
    if file_users.as_ref().is_none_or(|(users, _)| users.is_empty()) {
        return Ok(inline_users()?.or(file_users));
    }
    if has_inline {
        let reason = format!(
            "ignored in favor of the JAAS file; to override that, set {}",
            settings.prefixed_name(INLINE_CONFIG)
        );
        tracing::warn!("{}", settings.error(INLINE_CONFIG, reason));
    }
    Ok(file_users)
}

/// The passwords in the `user_NAME` options of `PlainLoginModule`, by name.
fn users(entries: Vec<Entry>) -> Options {
    let mut users = Options::new();
    for (option, password) in options(entries, "PlainLoginModule") {
        if let Some(name) = option.strip_prefix("user_") {
            users.insert(name.to_owned(), password);
        }
    }
    users
}

/// Whether the listener's section of the JAAS file exists but does not list `module`. Always `false` if the mechanism
/// has its own inline configuration, which overrides the file.
pub fn file_omits(settings: &Settings, listener: &str, module: &str) -> Result<bool, ConfigError> {
    if settings.has_mechanism_prefix(INLINE_CONFIG) {
        return Ok(false);
    }
    let Some(entries) = server_section(settings, listener)? else { return Ok(false) };
    Ok(!entries.iter().any(|entry| entry.module.ends_with(module)))
}

fn inline_entries(settings: &Settings) -> Result<Option<Vec<Entry>>, ConfigError> {
    let Some(line) = settings.text(INLINE_CONFIG) else { return Ok(None) };
    let entries = parse(line).ok_or_else(|| settings.error(INLINE_CONFIG, SYNTAX_ERROR))?;
    Ok(Some(entries))
}

fn server_section(settings: &Settings, listener: &str) -> Result<Option<Vec<Entry>>, ConfigError> {
    section(settings, &[&format!("{listener}.KafkaServer"), "KafkaServer"])
}

/// The entries of the first section in `names` that exists in the JAAS file.
fn section(settings: &Settings, names: &[&str]) -> Result<Option<Vec<Entry>>, ConfigError> {
    let Some(path) = settings.text(JAAS_FILE) else { return Ok(None) };
    let unreadable = || settings.error(JAAS_FILE, format!("{path}: {SYNTAX_ERROR} within Section {{ }};"));
    let text = settings.read_text(JAAS_FILE, path)?;
    let entries = parse(&text).ok_or_else(unreadable)?;
    for name in names {
        if entries.iter().any(|entry| entry.section == *name) {
            return Ok(Some(entries.into_iter().filter(|entry| entry.section == *name).collect()));
        }
    }
    Ok(None)
}

/// The options of the modules whose names end with `module`. If several modules set an option, the first one wins.
fn options(entries: Vec<Entry>, module: &str) -> Options {
    let matching = entries.into_iter().filter(|entry| entry.module.ends_with(module));
    // A map keeps the last value of a key, so collect in reverse.
    matching.rev().flat_map(|entry| entry.options).collect_map()
}

fn parse(text: &str) -> Option<Vec<Entry>> {
    let is_flag = |word: &str| ["required", "requisite", "sufficient", "optional"].contains(&&*word.to_lowercase());
    let tokens = tokens(text)?;
    let mut rest = tokens.as_slice();
    let mut section = "";
    let mut entries = Vec::new();
    loop {
        match rest {
            [] => return section.is_empty().then_some(entries),
            [Token::Word(name), Token::Symbol('{'), tail @ ..] => {
                section = name;
                rest = tail;
            }
            [Token::Symbol('}'), Token::Symbol(';'), tail @ ..] => {
                section = "";
                rest = tail;
            }
            [Token::Word(module), Token::Word(flag), tail @ ..] if is_flag(flag) => {
                let mut options = Options::new();
                rest = tail;
                while let [Token::Word(name), Token::Symbol('='), Token::Word(value), tail @ ..] = rest {
                    options.insert(name.clone(), value.clone());
                    rest = tail;
                }
                rest = rest.strip_prefix(&[Token::Symbol(';')])?;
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
            Some(symbol @ ('=' | ';' | '{' | '}')) => tokens.push(Token::Symbol(symbol)),
            Some(quote @ ('"' | '\'')) => tokens.push(Token::Word(quoted(&mut chars, quote)?)),
            Some(_) if rest.starts_with("//") => chars = rest.trim_start_matches(|char| !"\r\n".contains(char)).chars(),
            Some(_) if rest.starts_with("/*") => {
                let (_comment, tail) = rest.split_once("*/")?;
                chars = tail.chars();
            }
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
        match chars.next()? {
            end if end == quote => return Some(word),
            '\\' => {
                let unescaped = match chars.next()? {
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    other => other,
                };
                word.push(unescaped);
            }
            other => word.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(key: &str, value: &str, sections: &[&str]) -> Result<String, String> {
        let settings = Settings::new([(key.to_owned(), value.to_owned())].into());
        let entries = if key == INLINE_CONFIG { inline_entries(&settings) } else { section(&settings, sections) };
        Ok(format!("{:?}", options(entries.map_err(|error| error.message)?.unwrap_or_default(), "Plain")))
    }

    #[test]
    fn plain_users_prefer_mechanism_config_then_file_then_other_inline_config() {
        let users = |key: &str, modules: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, format!("KafkaServer {{ {modules} }};")).unwrap();
            let mut config = streamkeeper_base::config::Config::default();
            config.set(JAAS_FILE, file.path().to_str().unwrap()).unwrap().unwrap();
            config.set(key, "PlainLoginModule required user_line=1;").unwrap().unwrap();
            let settings = Settings::for_listener(&config, "PLAIN");
            format!(
                "{:?}",
                settings.with_mechanism("PLAIN", |settings| plain_users(settings, "plain")).unwrap().unwrap().0
            )
        };
        let two = "PlainLoginModule required user_file=1; PlainLoginModule required user_file=2;";
        assert_eq!(users("listener.name.plain.plain.sasl.jaas.config", two), r#"{"line": "1"}"#);
        assert_eq!(users("listener.name.plain.sasl.jaas.config", two), r#"{"file": "1"}"#);
        assert_eq!(users(INLINE_CONFIG, two), r#"{"file": "1"}"#);
        assert_eq!(users(INLINE_CONFIG, "ScramLoginModule required;"), r#"{"line": "1"}"#);
        assert_eq!(users("listener.name.other.sasl.jaas.config", "ScramLoginModule required;"), "{}");
    }

    #[test]
    fn quoted_values_may_contain_any_character() {
        let options = read(INLINE_CONFIG, r#"a.Plain Required a="x;=\"// y"b = 'ü\\' user_c-d=bare;"#, &[]);
        assert_eq!(options.unwrap(), r#"{"a": "x;=\"// y", "b": "ü\\", "user_c-d": "bare"}"#);
    }

    #[test]
    fn only_the_selected_section_and_module_are_used() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{feff}/* all */ S {\r\n Plain required a=1 // b=2\r\n; Other required c=3; };\r\nx.S { Plain required d=4; };";
        std::fs::write(&file, text).unwrap();
        let read = |sections| read(JAAS_FILE, file.path().to_str().unwrap(), sections).unwrap();
        assert_eq!([read(&["y.S", "S"]), read(&["x.S", "S"]), read(&["T"])], [r#"{"a": "1"}"#, r#"{"d": "4"}"#, "{}"]);
    }

    #[test]
    fn syntax_error_does_not_quote_the_input() {
        for line in ["Plain required a=\"hush\"", "Plain required a=\"hush;", "Plain a=hush;", "Plain required hush;"] {
            assert_eq!(read(INLINE_CONFIG, line, &[]), Err(format!("sasl.jaas.config: {SYNTAX_ERROR}")));
        }
    }
}
