//! Decrypts PKCS#8 private keys, and matches a key with its certificate.

use std::sync::Arc;

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error as Pkcs12Error;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, alg_id};
use rustls::sign::SigningKey;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::der::{self, BIT_STRING, EXPLICIT_0, EXPLICIT_1, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, encode};
use super::store_contents::StoreError;

/// The OID of the PKCS#7 `data` content type, 1.2.840.113549.1.7.1.
const PKCS7_DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
/// The OID of `pkcs8ShroudedKeyBag`, 1.2.840.113549.1.12.10.1.2.
const SHROUDED_KEY_BAG: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";

/// Decrypts the content of an `ENCRYPTED PRIVATE KEY` block.
pub(super) fn decrypt(encrypted: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    if let Ok(info) = EncryptedPrivateKeyInfoRef::try_from(encrypted)
        && info.encryption_algorithm.pbes2().is_some()
    {
        let key = info.decrypt(password).map_err(|_| StoreError::KeyPassword)?;
        return Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()));
    }

    // Only the PKCS#12 reader implements the PBES1 schemes.
    let archive = Pkcs12Archive::from_pkcs12(&pkcs12_store_with(encrypted), password).map_err(|error| match error {
        Pkcs12Error::UnsupportedEncryptionScheme => StoreError::OldEncryption,
        _ => StoreError::KeyPassword,
    })?;
    let bag = archive.keys.first().ok_or(StoreError::KeyPassword)?;
    Ok(PrivateKeyDer::Pkcs8(bag.key.as_der().to_vec().into()))
}

/// Wraps an encrypted key in a minimal PKCS#12 store.
fn pkcs12_store_with(encrypted_key: &[u8]) -> Vec<u8> {
    const VERSION: u8 = 3;
    let typed = |id, content: &[u8]| encode(SEQUENCE, &[&encode(OBJECT_ID, &[id]), &encode(EXPLICIT_0, &[content])]);
    let list_of = |item: &[u8]| typed(PKCS7_DATA, &encode(OCTET_STRING, &[&encode(SEQUENCE, &[item])]));

    let bag = typed(SHROUDED_KEY_BAG, encrypted_key);
    let safe_contents = list_of(&bag);
    let authenticated_safe = list_of(&safe_contents);
    encode(SEQUENCE, &[&encode(INTEGER, &[&[VERSION]]), &authenticated_safe])
}

/// Loads a signing key, and checks that it matches the certificate's public key.
pub(super) fn signing_key(
    key: &PrivateKeyDer<'_>,
    public: &SubjectPublicKeyInfo<'_>,
) -> Result<Arc<dyn SigningKey>, String> {
    let mut loaded = any_supported_type(key).ok();
    if loaded.is_none()
        && let Some(rebuilt) = with_public_point(key, public)
    {
        loaded = any_supported_type(&rebuilt).ok();
    }
    let Some(loaded) = loaded else {
        return Err(match unsupported_type(public) {
            Some(kind) => format!(
                "the key is {kind}; create one that is RSA (2048, 3072 or 4096 bits), \
                 ECDSA (P-256, P-384) or Ed25519"
            ),
            None => "the key is corrupt, or the first certificate does not match the key".to_owned(),
        });
    };
    if loaded.public_key().is_some_and(|public_key| *public_key != *public.raw) {
        return Err("the first certificate does not match the key".to_owned());
    }
    Ok(loaded)
}

/// Rebuilds an EC key with the public point from its certificate. Java stores EC keys without the point, but `ring`
/// requires it. `ring` also checks that the point belongs to the key.
fn with_public_point(key: &PrivateKeyDer<'_>, public: &SubjectPublicKeyInfo<'_>) -> Option<PrivateKeyDer<'static>> {
    let sec1 = match key {
        PrivateKeyDer::Pkcs8(key) => der::element(key.secret_pkcs8_der(), 2)?,
        other => other.secret_der(),
    };
    let point = &*public.subject_public_key.data;
    // Some versions of Java encode the scalar as a signed number, without padding.
    let encoded_scalar = der::element(sec1, 1)?;
    let scalar: Vec<u8> = encoded_scalar.iter().copied().skip_while(|byte| *byte == 0).collect();
    // The scalar must be as long as one of the point's two coordinates.
    let padding_len = (point.len() / 2).checked_sub(scalar.len())?;
    let padding = vec![0; padding_len];
    let fields = [
        encode(INTEGER, &[&[1]]),
        encode(OCTET_STRING, &[&padding, &scalar]),
        encode(EXPLICIT_1, &[&encode(BIT_STRING, &[&[0], point])]),
    ];
    Some(PrivateKeyDer::Sec1(encode(SEQUENCE, &[&fields.concat()]).into()))
}

/// Describes the key's type if `ring` cannot sign with keys of that type. Returns `None` for a supported type.
fn unsupported_type(public: &SubjectPublicKeyInfo<'_>) -> Option<String> {
    let id = der::element(public.raw, 0).unwrap_or_default();
    if [alg_id::ECDSA_P256, alg_id::ECDSA_P384, alg_id::ED25519].iter().any(|supported| **supported == *id) {
        return None;
    }
    match public.parsed() {
        Ok(PublicKey::RSA(key)) => {
            let mut modulus = key.modulus.iter().skip_while(|byte| **byte == 0);
            let bits = modulus.next().map_or(0, |first| first.ilog2() as usize + 1) + modulus.count() * 8;
            if [2048, 3072, 4096].contains(&bits) { None } else { Some(format!("RSA with {bits} bits")) }
        }
        Ok(PublicKey::EC(_)) => Some("ECDSA on another curve, or with explicit curve parameters".to_owned()),
        Ok(PublicKey::DSA(_)) => Some("DSA (keytool's default without -keyalg in older Java versions)".to_owned()),
        _ => Some(format!("of algorithm {}", public.algorithm.algorithm.to_id_string())),
    }
}
