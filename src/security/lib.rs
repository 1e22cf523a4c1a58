//! TLS and SASL for servers and clients, configured with Kafka's settings.
//!
//! This crate loads keys and certificates, encodes SASL messages and verifies peers. Network I/O is left to the broker
//! and the client, and cryptography to `rustls` and `ring`.
//!
//! # Invariants
//!
//! - This crate opens no socket.
//! - A secret is compared in constant time, and never appears in an error or a log line.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod chain;
pub mod crypto;
mod der;
pub mod jaas;
mod java_regex;
mod jks;
mod jwt;
mod keys;
mod mapping;
mod reloadable;
pub mod sasl;
pub mod scram;
pub mod scram_keys;
mod settings;
mod store_contents;
mod stores;
mod system_roots;
pub mod tls;
mod trust;
mod x509;

use ring::digest::{SHA256, digest};
use subtle::ConstantTimeEq;
use tokio::io::{AsyncRead, AsyncWrite};

pub use jwt::{Issuer, JWKS_URL, expiry};
pub use reloadable::Reloadable;
pub use settings::{Settings, file_of_url, read_text};

/// A plaintext or TLS connection.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug> Stream for S {}

/// The error text for a secret that [`is_placeholder`] rejects.
pub const PLACEHOLDER_ERROR: &str = "is a placeholder, but config providers are not supported";

/// Whether `secret` is a `${...}` reference to a Kafka config provider. Used literally, it would be easy to guess.
pub fn is_placeholder(secret: &str) -> bool {
    secret.starts_with("${") && secret.ends_with('}')
}

/// Compares two secrets in constant time. Both are hashed first, so that their lengths do not leak.
pub fn is_same_secret(left: &[u8], right: &[u8]) -> bool {
    digest(&SHA256, left).as_ref().ct_eq(digest(&SHA256, right).as_ref()).into()
}
