//! Loads key stores and trust stores in PEM, PKCS12 or JKS format. The format is detected from the content, because
//! many `.jks` files are PKCS12.

use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use p12_keystore::{CertificateBag, Pkcs12Archive, PrivateKeyBag};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use streamkeeper_base::config::{ConfigError, properties_text};

use super::store_contents::{Passwords, Store, StoreError};
use super::{Settings, jks, keys, x509};

/// The directory in which Kafka's container images look up `KAFKA_SSL_KEYSTORE_FILENAME` and similar variables.
const SECRETS_DIR: &str = "/etc/kafka/secrets";
const PEM_BEGIN: &str = "-----BEGIN ";

/// Loads the private key and certificate chain, if a key store is configured.
pub(super) fn identity(settings: &Settings) -> Result<Option<CertifiedKey>, ConfigError> {
    let store_password = password(settings, "ssl.keystore")?;
    let key_password = password(settings, "ssl.key")?.or_else(|| store_password.clone()).unwrap_or_default();
    let inline_keys = ["ssl.keystore.key", "ssl.keystore.certificate.chain"];
    let passwords = Passwords { store: store_password, key: Some(key_password) };
    open(settings, "ssl.keystore", &inline_keys, &passwords, certified_key)
}

/// Loads the trusted certificates, if a trust store is configured.
pub(super) fn trusted(settings: &Settings) -> Result<Option<Vec<CertificateDer<'static>>>, ConfigError> {
    let passwords = Passwords { store: password(settings, "ssl.truststore")?, key: None };
    open(settings, "ssl.truststore", &["ssl.truststore.certificates"], &passwords, trusted_certificates)
}

fn trusted_certificates(store: Store) -> Result<Vec<CertificateDer<'static>>, String> {
    let has_certificate = store.trusted.iter().any(|certificate| x509::parse(certificate).is_some());
    if has_certificate { Ok(store.trusted) } else { Err("the store contains no trusted certificate".to_owned()) }
}

fn certified_key(store: Store) -> Result<CertifiedKey, String> {
    let key = store.key.ok_or("there is no private key; a PEM store has the key and the certificates in one file")?;
    let parsed = store.chain.first().and_then(|certificate| x509::parse(certificate));
    let leaf = parsed.ok_or("there is no certificate for the key")?;
    let key = keys::signing_key(&key, leaf.public_key())?;
    if !leaf.validity().is_valid() {
        let subject = x509::subject(&leaf);
        let validity = leaf.validity();
        tracing::warn!(
            "the certificate of {subject} is valid only from {} to {}",
            validity.not_before,
            validity.not_after
        );
    }
    Ok(CertifiedKey::new(store.chain, key))
}

fn password(settings: &Settings, prefix: &str) -> Result<Option<String>, ConfigError> {
    if let Some(password) = settings.text(&format!("{prefix}.password")) {
        return Ok(Some(password.to_owned()));
    }
    let file_setting = format!("{prefix}.credentials");
    let Some(name) = settings.text(&file_setting) else { return Ok(None) };
    settings.read_text(&file_setting, Path::new(SECRETS_DIR).join(name)).map(Some)
}

/// Loads a store from the inline PEM settings in `inline_keys`, or from its file.
fn open<T>(
    settings: &Settings,
    store: &str,
    inline_keys: &[&str],
    passwords: &Passwords,
    convert: fn(Store) -> Result<T, String>,
) -> Result<Option<T>, ConfigError> {
    let load = |bytes: &[u8]| read(bytes, passwords).map_err(|error| error.to_string()).and_then(convert);
    let file = store_file(settings, store);

    if let Some(inline_key) = inline_keys.iter().find(|key| settings.text(key).is_some()) {
        // If a file is set too, the setting with the listener's prefix wins. A tie is an error.
        let is_prefixed = settings.is_prefixed(inline_key);
        if let Some((file_key, _)) = &file
            && is_prefixed == settings.is_prefixed(file_key)
        {
            return Err(settings.error(inline_key, format!("{file_key} is set too; keep one of them")));
        }
        if file.is_none() || is_prefixed {
            let text: String = inline_keys.iter().filter_map(|key| settings.text(key)).collect();
            return load(text.as_bytes()).map(Some).map_err(|reason| settings.error(inline_key, reason));
        }
    }

    let Some((file_key, path)) = file else { return Ok(None) };
    let bytes = settings.read(&file_key, &path)?;
    load(&bytes).map(Some).map_err(|reason| settings.error(&file_key, format!("{}: {reason}", path.display())))
}

/// The setting that names a store's file, and the file's path. `location` wins over `filename`, unless only `filename`
/// has the listener's prefix.
fn store_file(settings: &Settings, store: &str) -> Option<(String, PathBuf)> {
    let location_key = format!("{store}.location");
    let filename_key = format!("{store}.filename");
    let location = settings.text(&location_key);
    let is_filename_more_specific = settings.is_prefixed(&filename_key) && !settings.is_prefixed(&location_key);
    if let Some(name) = settings.text(&filename_key)
        && (location.is_none() || is_filename_more_specific)
    {
        return Some((filename_key, Path::new(SECRETS_DIR).join(name)));
    }
    Some((location_key, PathBuf::from(location?)))
}

fn read(bytes: &[u8], passwords: &Passwords) -> Result<Store, StoreError> {
    if bytes.starts_with(jks::MAGIC) {
        return jks::read(bytes, passwords);
    }
    // A single DER certificate, as written by `keytool -exportcert`.
    if x509::parse(bytes).is_some() {
        return Ok(Store { trusted: vec![bytes.to_vec().into()], ..Store::default() });
    }
    let text = properties_text(bytes);
    if text.contains(PEM_BEGIN) { pem(&text, passwords) } else { pkcs12(bytes, passwords) }
}

/// Parses PEM without relying on line breaks, because a `.properties` value or environment variable has the whole text
/// on one line.
fn pem(text: &str, passwords: &Passwords) -> Result<Store, StoreError> {
    let corrupt = || StoreError::Unreadable("a PEM block is truncated or corrupt".to_owned());
    let mut store = Store::default();
    for block in text.split(PEM_BEGIN).skip(1) {
        let (block, _) = block.split_once("-----END ").ok_or_else(corrupt)?;
        let (label, body) = block.split_once("-----").ok_or_else(corrupt)?;
        if passwords.key.is_none() && label.ends_with("PRIVATE KEY") {
            continue;
        }
        if body.contains("DEK-Info:") {
            return Err(StoreError::OldEncryption);
        }
        let body: String = body.replace("\\n", "").split_whitespace().collect();
        let der = BASE64_STANDARD.decode(body).map_err(|_| corrupt())?;
        match (label, &passwords.key) {
            ("CERTIFICATE", _) => store.chain.push(der.into()),
            ("PRIVATE KEY", _) => store.key = Some(PrivateKeyDer::Pkcs8(der.into())),
            ("RSA PRIVATE KEY", _) => store.key = Some(PrivateKeyDer::Pkcs1(der.into())),
            ("EC PRIVATE KEY", _) => store.key = Some(PrivateKeyDer::Sec1(der.into())),
            ("ENCRYPTED PRIVATE KEY", Some(password)) => store.key = Some(keys::decrypt(&der, password)?),
            _ => {}
        }
    }
    store.trusted.clone_from(&store.chain);
    Ok(store)
}

fn pkcs12(bytes: &[u8], passwords: &Passwords) -> Result<Store, StoreError> {
    let password = passwords.store.as_deref().unwrap_or_default();
    let Pkcs12Archive { keys, certs, .. } =
        Pkcs12Archive::from_pkcs12(bytes, password).map_err(|error| match error {
            p12_keystore::error::Error::MacError(_) => StoreError::Password,
            other => StoreError::Unreadable(format!("it is neither PEM nor JKS nor readable as PKCS12 ({other})")),
        })?;
    let der = |bag: &CertificateBag| CertificateDer::from(bag.cert.as_der().to_vec());

    // As in Java, trust the certificates that are marked as trusted, and the leaf of each key's chain. A store written
    // by `openssl pkcs12 -nokeys` has no keys and no such marks, so trust all of its certificates.
    let is_plain_list = keys.is_empty() && certs.iter().all(|bag| !bag.trusted);
    let marked = certs.iter().filter(|bag| bag.trusted || is_plain_list);
    let leaves = keys.iter().filter_map(|key| certificate_of(key, &certs));
    let mut store = Store { trusted: marked.chain(leaves).map(der).collect(), ..Store::default() };

    // Of several keys, use the first by name.
    let identities = keys.iter().filter_map(|key| Some((key, certificate_of(key, &certs)?)));
    let identity = identities.min_by_key(|&(key, leaf)| key.friendly_name.as_deref().unwrap_or(leaf.cert.subject()));
    if let Some((key, leaf)) = identity {
        store.key = Some(PrivateKeyDer::Pkcs8(key.key.as_der().to_vec().into()));
        store.chain = chain_of(leaf, &certs).into_iter().map(der).collect();
    }
    Ok(store)
}

fn certificate_of<'a>(key: &PrivateKeyBag, certificates: &'a [CertificateBag]) -> Option<&'a CertificateBag> {
    match &key.local_key_id {
        Some(id) => certificates.iter().find(|bag| bag.local_key_id.as_deref() == Some(id.as_ref())),
        None => certificates.iter().find(|bag| !bag.trusted),
    }
}

/// `leaf`, followed by those of its issuers that are among `certificates`.
fn chain_of<'a>(leaf: &'a CertificateBag, certificates: &'a [CertificateBag]) -> Vec<&'a CertificateBag> {
    let mut chain = vec![leaf];
    let mut last = leaf;
    while last.cert.issuer() != last.cert.subject() {
        let Some(issuer) = certificates.iter().find(|bag| bag.cert.subject() == last.cert.issuer()) else { break };
        if chain.contains(&issuer) {
            break;
        }
        chain.push(issuer);
        last = issuer;
    }
    chain
}
