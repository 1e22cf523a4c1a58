//! Parses the SCRAM users to create at startup.

use super::{Config, ConfigError};

const USERS_SETTING: &str = "create.users";

impl Config {
    /// The names and passwords in `create.users`.
    #[doc(hidden)]
    pub fn new_users(&self) -> Result<Vec<(String, String)>, ConfigError> {
        let entries = self.explicit_text(USERS_SETTING).unwrap_or_default().split(';').map(str::trim).zip(1..);
        let parse = |(text, number)| parse_user(text, &format!("{USERS_SETTING}, entry {number}"));
        entries.filter(|(text, _)| !text.is_empty()).map(parse).collect()
    }
}

/// Parses `NAME:PASSWORD`. The error does not quote the input, which may contain a password.
pub fn parse_user(text: &str, source: &str) -> Result<(String, String), ConfigError> {
    match text.split_once(':') {
        Some((name, password)) if !name.is_empty() && !password.is_empty() => Ok((name.into(), password.into())),
        _ => Err(ConfigError::new(USERS_SETTING, "expected NAME:PASSWORD").at(source)),
    }
}
