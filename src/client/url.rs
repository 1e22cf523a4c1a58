//! The `http://` and `https://` URLs of the servers that the clients connect to.

use hyper::Uri;

/// An absolute HTTP URL without a user name.
#[derive(Clone, Debug)]
pub struct HttpUrl {
    pub is_https: bool,
    /// The value of the `Host` header.
    pub authority: String,
    /// `HOST:PORT`, with the scheme's default port if the URL has none.
    pub address: String,
    pub uri: Uri,
}

impl HttpUrl {
    /// Parses a URL and drops its fragment.
    pub fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let (is_https, default_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let authority = uri.authority()?;
        let host = authority.host();
        if host.is_empty() || authority.as_str().contains('@') {
            return None;
        }
        // `Uri` reports an invalid port as a missing one.
        let port = if authority.as_str() == host { default_port } else { authority.port_u16()? };
        Some(Self { is_https, authority: authority.to_string(), address: format!("{host}:{port}"), uri })
    }

    /// The path without trailing slashes.
    pub fn base_path(&self) -> &str {
        self.uri.path().trim_end_matches('/')
    }

    /// Whether the URL has neither a path nor a query.
    pub fn is_root(&self) -> bool {
        self.base_path().is_empty() && self.uri.query().is_none()
    }
}
