//! Rejects a new data directory whose name contains shell syntax or the syntax of another file format.
//!
//! Settings are taken literally: `~` is not expanded and quotes are not stripped. Without this check, such a name would
//! start an empty broker in an unexpected directory.

use std::path::Path;

use streamkeeper_base::config::{Config, ConfigError, Setting};
use streamkeeper_platform::Os;

use super::arguments::ServeArguments;

const QUOTES: [char; 7] = ['"', '\'', '`', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}'];

/// Checks the directory that the broker is about to use. An existing directory is always accepted.
pub(super) fn check(arguments: &ServeArguments, config: &Config, settings: &[Setting]) -> Result<(), ConfigError> {
    let (path, source) = match (&arguments.data_dir, config.data_dir()) {
        (Some(path), _) => (path.as_path(), "--data-dir"),
        (None, Some(path)) if !arguments.ephemeral => {
            let is_source = |setting: &&Setting| setting.key.starts_with("log.dir") && setting.value.contains(path);
            let source = settings.iter().rfind(is_source).map_or("--override", |setting| &setting.place);
            (Path::new(path), source)
        }
        (None, _) => return Ok(()),
    };
    let name = path.to_string_lossy();
    let Some(advice) = advice_for(&name, Os::CURRENT) else { return Ok(()) };
    if path.exists() {
        return Ok(());
    }
    let text = format!(
        "the data directory '{name}' does not exist, and its name would be taken literally: {advice}. \
         If this name is intended, create the directory first"
    );
    Err(ConfigError::new("log.dirs", text).at(source))
}

/// Returns advice if the name is unlikely to be meant literally.
fn advice_for(name: &str, os: Os) -> Option<&'static str> {
    let is_comment = |word: &str| word.starts_with(['#', ';', '!']) || word.starts_with("//");
    let is_variable = |part: &str| {
        let is_windows_variable = part.matches('%').count() == 2 && part.ends_with('%');
        part.starts_with('$') || part.contains("${") || is_windows_variable
    };
    let separators: &[char] = if os == Os::Windows { &['/', '\\'] } else { &['/'] };
    let after_drive =
        name.strip_prefix(|drive: char| drive.is_ascii_alphabetic()).and_then(|rest| rest.strip_prefix(':'));
    if name.starts_with(QUOTES) || name.ends_with(QUOTES) {
        Some("write the path without quotes")
    } else if name.split_whitespace().skip(1).any(is_comment) {
        Some("put the comment on a line of its own")
    } else if name.starts_with('~') {
        Some("~ is not expanded, so write the full path")
    } else if name.split(separators).any(is_variable) {
        Some("variables are not expanded, so write the full path")
    } else if os != Os::Windows {
        let is_foreign = name.starts_with("file:") || after_drive.is_some();
        is_foreign.then_some("write a Unix path, not a URL or a Windows path")
    } else if name.starts_with("file:") {
        Some("write a path, not a URL")
    } else if after_drive.is_some_and(|rest| !rest.starts_with(separators)) || name.contains(char::is_control) {
        Some("a backslash is an escape character in a .properties file, so write the path with forward slashes")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_paths_that_lost_their_backslashes_are_rejected() {
        for (name, advice) in [("C:kafkalogs", "forward"), ("data\temp", "forward"), (r"%TEMP%\x", "variables")] {
            assert!(advice_for(name, Os::Windows).is_some_and(|text| text.contains(advice)), "{name}");
        }
        for name in ["C:/kafka", r"c:\kafka\logs", r"\\host\share\x", r".\data"] {
            assert_eq!(advice_for(name, Os::Windows), None, "{name}");
        }
    }

    #[test]
    fn only_names_with_foreign_syntax_are_rejected() {
        for (name, advice) in [
            ("\"/x\"", "quotes"),
            ("'/x", "quotes"),
            ("\u{201c}/x\u{201d}", "quotes"),
            ("/x # on the SSD", "comment"),
            ("/x\t; old", "comment"),
            ("/x // old", "comment"),
            ("~/x", "~"),
            ("~ann/x", "~"),
            ("$HOME/x", "variables"),
            ("/var/kafka-${ID}", "variables"),
            ("%TEMP%/x", "variables"),
            ("file:///x", "URL"),
            ("C:/kafka", "Windows"),
            ("c:kafkalogs", "Windows"),
        ] {
            assert!(advice_for(name, Os::Linux).is_some_and(|text| text.contains(advice)), "{name}");
        }
        for name in
            ["/x", "data", "../my data", "/x#1", "/home/o'neil/x", "/x~", "/tmp/Outer$Inner", "/a%20b%20c", "/x/10:30"]
        {
            assert_eq!(advice_for(name, Os::Linux), None, "{name}");
        }
    }
}
