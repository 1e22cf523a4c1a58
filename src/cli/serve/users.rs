//! The SCRAM users that `serve` creates at startup.

use streamkeeper_base::config::{
    ConfigError, LIST_BYTES_MAX, check_decoded, parse_user, properties_text, read_bounded,
};

use super::arguments::ServeArguments;
use super::error::ServeError;

/// Collects (name, password) pairs from `--users` files and `--user`, in that order.
pub(super) fn users(arguments: &ServeArguments) -> Result<Vec<(String, String)>, ServeError> {
    let mut users = Vec::new();
    for path in &arguments.users {
        let bytes = read_bounded(path, LIST_BYTES_MAX)
            .map_err(|error| ServeError::File { path: path.display().to_string(), error })?;
        let text = properties_text(&bytes).replace("\r\n", "\n");
        let lines = text.split(['\n', '\r']).map(str::trim).zip(1..);
        for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
            let place = format!("{}, line {number}", path.display());
            check_decoded(line).map_err(|cause| ConfigError::new("", cause).at(&place))?;
            users.push(parse_user(line, &place)?);
        }
    }
    for text in &arguments.user {
        users.push(parse_user(text, "--user")?);
    }
    Ok(users)
}
