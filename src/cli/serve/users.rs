//! The SCRAM users that `serve` creates at startup.

use super::arguments::ServeArguments;
use super::error::ServeError;
use crate::config::{Config, ConfigError, LIST_BYTES_MAX, properties_text, read_bounded};

const USERS_SETTING: &str = "create.users";

/// Collects (name, password) pairs from the settings, `--users` files and `--user`, in that order.
pub(super) fn users(arguments: &ServeArguments, config: &Config) -> Result<Vec<(String, String)>, ServeError> {
    let mut users = Vec::new();
    let entries = config.explicit_text(USERS_SETTING).unwrap_or_default().split(';').map(str::trim);
    for (text, number) in entries.zip(1..).filter(|(text, _)| !text.is_empty()) {
        users.push(parse_user(text, &format!("{USERS_SETTING}, entry {number}"))?);
    }
    for path in &arguments.users {
        let bytes = read_bounded(path, LIST_BYTES_MAX)
            .map_err(|error| ServeError::File { path: path.display().to_string(), error })?;
        let text = properties_text(&bytes).replace("\r\n", "\n");
        let lines = text.split(['\n', '\r']).map(str::trim).zip(1..);
        for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
            users.push(parse_user(line, &format!("{}, line {number}", path.display()))?);
        }
    }
    for text in &arguments.user {
        users.push(parse_user(text, "--user")?);
    }
    Ok(users)
}

/// Parses `NAME:PASSWORD`. The error does not quote the input, which may contain a password.
fn parse_user(text: &str, source: &str) -> Result<(String, String), ConfigError> {
    match text.split_once(':') {
        Some((name, password)) if !name.is_empty() && !password.is_empty() => Ok((name.into(), password.into())),
        _ => Err(ConfigError::new(USERS_SETTING, "expected NAME:PASSWORD").at(source)),
    }
}
