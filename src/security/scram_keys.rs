//! The key derivation of SCRAM (RFC 5802), which both the SASL exchange and the stored credentials need.

use std::num::NonZeroU32;

use ring::{digest, hmac, pbkdf2};
use streamkeeper_base::types::{ScramCredential, ScramMechanism};

fn algorithms(mechanism: ScramMechanism) -> (hmac::Algorithm, pbkdf2::Algorithm) {
    match mechanism {
        ScramMechanism::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        ScramMechanism::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    }
}

pub fn sign(mechanism: ScramMechanism, key: &[u8], text: &str) -> Vec<u8> {
    let (mac, _) = algorithms(mechanism);
    hmac::sign(&hmac::Key::new(mac, key), text.as_bytes()).as_ref().to_vec()
}

pub fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    let (mac, _) = algorithms(mechanism);
    digest::digest(mac.digest_algorithm(), bytes).as_ref().to_vec()
}

pub fn salted_password(mechanism: ScramMechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let (mac, kdf) = algorithms(mechanism);
    let mut salted = vec![0; mac.digest_algorithm().output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(kdf, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// Derives the credential that the server stores from a salted password.
pub fn credential(mechanism: ScramMechanism, salted: &[u8], salt: Vec<u8>, iterations: u32) -> ScramCredential {
    let stored_key = hash(mechanism, &sign(mechanism, salted, "Client Key"));
    ScramCredential { salt, stored_key, server_key: sign(mechanism, salted, "Server Key"), iterations }
}
