//! Selects the cryptography that `rustls` uses.

use rustls::crypto::CryptoProvider;

#[allow(deprecated, reason = "ring has no post-quantum key exchange; docs/security.md says so")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
