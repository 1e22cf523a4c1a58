//! The contents of a key store or trust store, and the types that the readers of all formats share.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The contents of a key store or trust store.
#[derive(Default)]
pub(super) struct Store {
    pub(super) key: Option<PrivateKeyDer<'static>>,
    /// The key's certificate, followed by its issuers.
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// The certificates to trust if this is used as a trust store.
    pub(super) trusted: Vec<CertificateDer<'static>>,
}

pub(super) struct Passwords {
    pub(super) store: Option<String>,
    /// `None` for a trust store, whose keys are not loaded.
    pub(super) key: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error("the password of the store is wrong or missing")]
    Password,
    #[error("the password of the key is wrong or missing (ssl.key.password)")]
    KeyPassword,
    #[error("the key uses a legacy encryption scheme; convert it with: openssl pkcs8 -topk8 -v2 aes-256-cbc")]
    OldEncryption,
    #[error("{0}")]
    Unreadable(String),
}
