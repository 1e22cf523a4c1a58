//! `max.connections.per.ip.overrides`: per-host connection limits.

use super::security::IP_OVERRIDES;
use super::{Config, ConfigError};

/// Parses `host:limit,...`. Entries are split at the last colon, so an IPv6 address needs no brackets.
pub fn parse_ip_overrides(text: &str) -> Result<Vec<(&str, usize)>, ConfigError> {
    let mut overrides = Vec::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let Some(parsed) = parse_entry(entry) else {
            let message = format!("{IP_OVERRIDES}: '{entry}' is not of the form host:limit, as in 127.0.0.1:200");
            return Err(ConfigError::new(IP_OVERRIDES, message));
        };
        overrides.push(parsed);
    }
    Ok(overrides)
}

fn parse_entry(entry: &str) -> Option<(&str, usize)> {
    let (host, limit) = entry.rsplit_once(':')?;
    let host = host.trim().trim_start_matches('[').trim_end_matches(']');
    let is_host = !host.is_empty() && host.chars().all(|char| char.is_ascii_alphanumeric() || "-%._:".contains(char));
    if !is_host {
        return None;
    }
    let limit: i32 = limit.trim().parse().ok()?;
    // A negative limit allows no connections.
    Some((host, usize::try_from(limit).unwrap_or(0)))
}

impl Config {
    pub(super) fn check_ip_limits(&self) -> Result<(), ConfigError> {
        let overrides = parse_ip_overrides(self.explicit_text(IP_OVERRIDES).unwrap_or_default())?;
        if self.max_connections_per_ip == 0 && overrides.is_empty() {
            let key = "max.connections.per.ip";
            return Err(ConfigError::new(
                key,
                format!("{key}=0 rejects every client; list the allowed hosts in {IP_OVERRIDES}"),
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_hosts_and_limits() {
        let parsed = parse_ip_overrides("app-1.shop : 5, ::1:7,[fd00::1]:0,").unwrap();
        assert_eq!(parsed, [("app-1.shop", 5), ("::1", 7), ("fd00::1", 0)]);
        for text in ["host", "host:", ":1", "host:many", "10.0.0.0/8:5"] {
            assert!(parse_ip_overrides(text).is_err(), "{text}");
        }
    }

    #[test]
    fn per_ip_limit_of_zero_requires_valid_overrides() {
        let mut config = Config::default();
        config.set("max.connections.per.ip", "0").unwrap().unwrap();
        let check = |text: &str| config.unclamped(&[(IP_OVERRIDES.to_owned(), text.to_owned())].into()).check().is_ok();
        assert_eq!(["", "host:1", "host"].map(check), [false, true, false]);
    }
}
