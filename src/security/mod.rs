//! TLS and SASL for servers and clients, configured with Kafka's settings.
//!
//! This module loads keys and certificates, encodes SASL messages and verifies peers. Network I/O is left to `server`
//! and `client`, and cryptography to `rustls` and `ring`.

mod chain;
pub(crate) mod crypto;
mod der;
pub(crate) mod jaas;
mod java_regex;
mod jks;
mod jwt;
mod keys;
mod mapping;
mod reloadable;
pub(crate) mod sasl;
pub(crate) mod scram;
mod settings;
mod store_contents;
mod stores;
pub(crate) mod tls;
mod trust;
mod x509;

use ring::digest::{SHA256, digest};
use subtle::ConstantTimeEq;
use tokio::io::{AsyncRead, AsyncWrite};

pub(crate) use jwt::{Issuer, JWKS_URL, expiry};
pub(crate) use reloadable::Reloadable;
pub(crate) use settings::{Settings, file_of_url, read_text};

/// A plaintext or TLS connection.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug> Stream for S {}

/// The error text for a secret that [`is_placeholder`] rejects.
pub(crate) const PLACEHOLDER_ERROR: &str = "is a placeholder, but config providers are not supported";

/// Whether `secret` is a `${...}` reference to a Kafka config provider. Used literally, it would be easy to guess.
pub(crate) fn is_placeholder(secret: &str) -> bool {
    secret.starts_with("${") && secret.ends_with('}')
}

/// Compares two secrets in constant time. Both are hashed first, so that their lengths do not leak.
pub(crate) fn is_same_secret(left: &[u8], right: &[u8]) -> bool {
    digest(&SHA256, left).as_ref().ct_eq(digest(&SHA256, right).as_ref()).into()
}
