//! The URLs, credentials and TLS settings of a registry, from the properties of Confluent's clients.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use streamkeeper_base::config::{ConfigError, read_properties};
use streamkeeper_base::types::CollectMap;
use streamkeeper_client::url::HttpUrl;
use streamkeeper_security::{Settings, tls};

/// Every property may have this prefix. The `ssl.*` properties must have it, because without the prefix they configure
/// the connections to Kafka.
const PREFIX: &str = "schema.registry.";
const BASIC_SOURCE: &str = "basic.auth.credentials.source";
const USER_INFO: &str = "basic.auth.user.info";
const BEARER_SOURCE: &str = "bearer.auth.credentials.source";
const TOKEN: &str = "bearer.auth.token";
/// The properties that Confluent Cloud expects as headers next to a token.
const TOKEN_HEADERS: [(&str, &str); 2] = [
    ("bearer.auth.logical.cluster", "target-sr-cluster"),
    ("bearer.auth.identity.pool.id", "confluent-identity-pool-id"),
];

/// How to reach a registry.
#[derive(Clone, Debug)]
pub struct RegistryConfig {
    /// The registry's servers, in the order in which they are tried. Not empty.
    pub(super) servers: Vec<ServerConfig>,
    /// The timeout of each request.
    pub(super) timeout: Duration,
}

#[derive(Clone)]
pub(super) struct ServerConfig {
    pub(super) url: BaseUrl,
    pub(super) tls: Option<Arc<ClientConfig>>,
    /// The headers of every request, including the credentials.
    pub(super) headers: HeaderMap,
}

impl fmt::Debug for ServerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerConfig").field("url", &self.url).finish_non_exhaustive()
    }
}

/// A URL without its user name and password.
#[derive(Clone, Debug)]
pub(super) struct BaseUrl {
    is_https: bool,
    /// The host, and the port if the URL has one.
    authority: String,
    /// `host:port`.
    pub(super) address: String,
    /// The prefix of all routes, without a trailing slash.
    pub(super) path: String,
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}{}", if self.is_https { "https" } else { "http" }, self.authority, self.path)
    }
}

impl RegistryConfig {
    /// The config of a bulk command, from an optional file of client properties.
    pub fn read(url: &str, file: Option<&str>) -> Result<Self, Box<dyn std::error::Error>> {
        let settings = file.map(read_properties).transpose()?.into_iter().flatten();
        let properties = settings.map(|setting| (setting.key, setting.value)).collect_map();
        Ok(Self::new(url, properties, Duration::from_mins(1))?)
    }

    /// The property that has the URLs.
    pub(crate) const URL: &str = "schema.registry.url";

    /// Whether a property configures the registry client.
    pub(crate) fn is_property(key: &str) -> bool {
        let name = key.strip_prefix(PREFIX).unwrap_or(key);
        let is_tls_property = key.starts_with(PREFIX) && name.starts_with("ssl.");
        let is_credential = [BASIC_SOURCE, USER_INFO, BEARER_SOURCE, TOKEN].contains(&name);
        let is_token_header = TOKEN_HEADERS.iter().any(|(property, _)| *property == name);
        key == Self::URL || is_tls_property || is_credential || is_token_header
    }

    /// `urls` is a comma-separated list. Unrelated properties are ignored. An error never contains a secret.
    pub(crate) fn new(
        urls: &str,
        mut properties: BTreeMap<String, String>,
        timeout: Duration,
    ) -> Result<Self, ConfigError> {
        properties.retain(|key, _| Self::is_property(key));
        let settings = Settings::with_prefix(PREFIX, properties);
        let servers = split_urls(urls).into_iter().map(|url| ServerConfig::new(url, &settings));
        Ok(Self { servers: servers.collect::<Result<_, _>>()?, timeout })
    }
}

impl ServerConfig {
    fn new(url: &str, settings: &Settings) -> Result<Self, ConfigError> {
        let (url, user_info) = parse_url(url).ok_or_else(invalid_url)?;
        let mut headers = credentials(settings, user_info)?;
        headers.insert(HOST, HeaderValue::from_str(&url.authority).map_err(|_| invalid_url())?);
        let tls = if url.is_https { Some(tls::client_config(settings)?) } else { None };
        Ok(Self { url, tls, headers })
    }
}

/// The message omits the URL, because a malformed URL may have a password anywhere.
fn invalid_url() -> ConfigError {
    let expected = "http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], or several separated by commas";
    ConfigError::new(RegistryConfig::URL, format!("the schema registry's URL is invalid; expected {expected}"))
}

/// Splits a comma-separated list of URLs. A password may contain commas. So in a list that has credentials, a comma
/// separates URLs only if a scheme follows it.
fn split_urls(list: &str) -> Vec<&str> {
    let list = list.trim().trim_end_matches(',');
    let mut urls = Vec::new();
    let has_credentials = list.contains('@');
    let mut start = 0;
    for (at, _) in list.match_indices(',') {
        let rest = list.get(at + 1..).unwrap_or_default().trim_start();
        if !has_credentials || rest.starts_with("http://") || rest.starts_with("https://") {
            urls.extend(list.get(start..at));
            start = at + 1;
        }
    }
    urls.extend(list.get(start..));
    urls
}

/// Returns the URL and its decoded `USER:PASSWORD`. The password ends at the last `@`, because generated passwords
/// often contain `/` or `@` and are pasted without escapes.
fn parse_url(text: &str) -> Option<(BaseUrl, Option<Vec<u8>>)> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("http", text.trim()));
    let (user_info, rest) = match rest.rsplit_once('@') {
        Some((user_info, rest)) => (Some(user_info), rest),
        None => (None, rest),
    };
    if rest.contains(['?', '#', ',']) {
        return None;
    }

    let url = HttpUrl::parse(&format!("{scheme}://{rest}"))?;
    let path = url.base_path().to_owned();
    let url = BaseUrl { is_https: url.is_https, authority: url.authority, address: url.address, path };
    Some((url, user_info.map(|text| percent_decode_str(text).collect())))
}

/// Builds the headers that authenticate a request. `from_url` is the URL's `USER:PASSWORD`, if it has one.
fn credentials(settings: &Settings, from_url: Option<Vec<u8>>) -> Result<HeaderMap, ConfigError> {
    let required = |key: &str, source: &str| {
        settings
            .text(key)
            .ok_or_else(|| settings.error(key, format!("not set, but the credentials source is {source}")))
    };
    let user_info = match settings.text(BASIC_SOURCE).map(str::to_uppercase).as_deref() {
        None => from_url.or_else(|| settings.text(USER_INFO).map(Vec::from)),
        Some("URL") => from_url,
        Some("USER_INFO") => Some(required(USER_INFO, "USER_INFO")?.into()),
        Some(_) => return Err(settings.error(BASIC_SOURCE, "only URL and USER_INFO are supported")),
    };
    let token = match settings.text(BEARER_SOURCE).map(str::to_uppercase).as_deref() {
        None => settings.text(TOKEN),
        Some("STATIC_TOKEN") => Some(required(TOKEN, "STATIC_TOKEN")?),
        Some(_) => return Err(settings.error(BEARER_SOURCE, "only STATIC_TOKEN is supported")),
    };

    let mut headers = HeaderMap::new();
    match (user_info, token) {
        (Some(_), Some(_)) => return Err(settings.error(TOKEN, "cannot be combined with a user name and password")),
        (Some(mut user_info), None) => {
            if !user_info.contains(&b':') {
                user_info.push(b':');
            }
            let value = format!("Basic {}", BASE64_STANDARD.encode(user_info));
            headers.insert(AUTHORIZATION, header_value(settings, USER_INFO, &value)?);
        }
        (None, Some(token)) => {
            headers.insert(AUTHORIZATION, header_value(settings, TOKEN, &format!("Bearer {token}"))?);
        }
        (None, None) => {}
    }
    for (key, header) in TOKEN_HEADERS {
        if let Some(value) = settings.text(key) {
            headers.insert(HeaderName::from_static(header), header_value(settings, key, value)?);
        }
    }
    Ok(headers)
}

/// `key` is the property that `value` comes from.
fn header_value(settings: &Settings, key: &str, value: &str) -> Result<HeaderValue, ConfigError> {
    HeaderValue::from_str(value).map_err(|_| settings.error(key, "contains a control character"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes each server by its URL, address and decoded credentials.
    fn servers(urls: &str, properties: &[(&str, &str)]) -> Result<String, String> {
        let properties = properties.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let config = RegistryConfig::new(urls, properties, Duration::ZERO).map_err(|error| error.to_string())?;
        let describe = |server: &ServerConfig| {
            let header = server.headers.get(AUTHORIZATION).map_or("-", |value| value.to_str().unwrap());
            let basic = header.strip_prefix("Basic ").map(|text| BASE64_STANDARD.decode(text).unwrap());
            let credentials = basic.map_or(header.to_owned(), |bytes| String::from_utf8(bytes).unwrap());
            format!("{} {} {credentials}", server.url, server.url.address)
        };
        Ok(config.servers.iter().map(describe).collect::<Vec<_>>().join(" | "))
    }

    #[test]
    fn urls_have_optional_schemes_ports_paths_and_passwords() {
        for (urls, expected) in [
            ("a:8081", "http://a:8081 a:8081 -"),
            ("HTTPS://a/apis/ccompat/v7/", "https://a/apis/ccompat/v7 a:443 -"),
            ("http://[::1]:1, b,", "http://[::1]:1 [::1]:1 - | http://b b:80 -"),
            ("http://u:p%2F%40@a", "http://a a:80 u:p/@"),
            ("http://u@x:p/@,:#?@a:1/r,http://v@b", "http://a:1/r a:1 u@x:p/@,:#? | http://b b:80 v:"),
        ] {
            assert_eq!(servers(urls, &[]).as_deref(), Ok(expected));
        }
        for urls in ["", "ftp://u:secret@a", "http://u:secret", "http://u:secret@", "a:99999", "a/?secret", "a,,b"] {
            let error = servers(urls, &[]).unwrap_err();
            assert!(error.contains("URL is invalid") && !error.contains("secret"), "{urls}: {error}");
        }
    }

    #[test]
    fn credentials_come_from_the_url_or_from_properties() {
        let info = (USER_INFO, "k:secret");
        for (urls, properties, expected) in [
            ("a", &[info][..], "k:secret"),
            ("a", &[("schema.registry.basic.auth.user.info", "k:s:%41")], "k:s:%41"),
            ("u:p@a", &[info], "u:p"),
            ("u:p@a", &[info, (BASIC_SOURCE, "USER_INFO")], "k:secret"),
            ("a", &[(TOKEN, "t"), (BEARER_SOURCE, "STATIC_TOKEN")], "Bearer t"),
        ] {
            assert_eq!(servers(urls, properties), Ok(format!("http://a a:80 {expected}")));
        }
        for properties in [
            &[info, (TOKEN, "secret")][..],
            &[(TOKEN, "secret\nx")],
            &[(BASIC_SOURCE, "USER_INFO")],
            &[(BEARER_SOURCE, "OAUTHBEARER")],
        ] {
            assert!(!servers("a", properties).unwrap_err().contains("secret"));
        }
    }
}
