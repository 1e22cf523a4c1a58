//! Both sides of SCRAM (RFC 5802) as Kafka speaks it: no channel binding, and passwords as their UTF-8 bytes.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::rand::{SystemRandom, generate};
use ring::{digest, hmac, pbkdf2};

use super::is_same_secret;
use super::sasl::{read_header, read_name, write_name};
use crate::types::{ScramCredential, ScramMechanism};

/// Kafka's default, and the least that a client goes along with.
pub(crate) const ITERATIONS: u16 = 4096;
/// Kafka allows 16,384. A server that asks for more than this would keep a client computing.
const ITERATIONS_MAX: u32 = 1_000_000;
/// What a client's first message may have; the server keeps it until the second.
const FIRST_BYTES_MAX: usize = 4096;

/// For nonces and salts.
pub(crate) fn random_text() -> String {
    letters(&generate::<[u8; 32]>(&SystemRandom::new()).expect("the system has random numbers").expose())
}

/// 25 digits and small letters, as in the salts that Kafka's tools make.
fn letters(bytes: &[u8]) -> String {
    bytes.iter().take(25).filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}

fn algorithms(mechanism: ScramMechanism) -> (hmac::Algorithm, pbkdf2::Algorithm) {
    match mechanism {
        ScramMechanism::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        ScramMechanism::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    }
}

fn sign(mechanism: ScramMechanism, key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithms(mechanism).0, key), text.as_bytes()).as_ref().to_vec()
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithms(mechanism).0.digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

pub(crate) fn salted_password(mechanism: ScramMechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let (mac, stretch) = algorithms(mechanism);
    let mut salted = vec![0; mac.digest_algorithm().output_len()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(stretch, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

/// What a server keeps of a password.
pub(crate) fn credential(mechanism: ScramMechanism, salted: &[u8], salt: Vec<u8>, iterations: u32) -> ScramCredential {
    let stored_key = hash(mechanism, &sign(mechanism, salted, "Client Key"));
    ScramCredential { salt, stored_key, server_key: sign(mechanism, salted, "Server Key"), iterations }
}

/// The values of the first attributes of a message, which must be these.
fn attributes<'a, const N: usize>(message: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    let values = message.split(',').zip(names).map(|(attribute, name)| attribute.strip_prefix(name));
    values.collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// A server between the client's two messages.
pub(crate) struct Challenge {
    pub(crate) user: String,
    /// What the client is sent.
    pub(crate) message: String,
    mechanism: ScramMechanism,
    credential: ScramCredential,
    header: String,
    first: String,
}

impl Challenge {
    /// Takes the first message. A user who is unknown gets a challenge like any other, which nobody can meet.
    pub(crate) fn new(
        mechanism: ScramMechanism,
        message: &str,
        own_nonce: &str,
        find: impl FnOnce(&str) -> Option<ScramCredential>,
    ) -> Option<Self> {
        static SECRET: LazyLock<String> = LazyLock::new(random_text);
        let (acts_as, first) = read_header(message).filter(|_| message.len() <= FIRST_BYTES_MAX)?;
        let [user, nonce] = attributes(first, ["n=", "r="])?;
        let user = read_name(user);
        if acts_as.is_some_and(|other| other != user) {
            return None;
        }
        let salt = letters(&sign(mechanism, SECRET.as_bytes(), &user)).into_bytes();
        let decoy = ScramCredential { salt, stored_key: vec![], server_key: vec![], iterations: ITERATIONS.into() };
        let credential = find(&user).unwrap_or(decoy);
        let header = BASE64_STANDARD.encode(message.strip_suffix(first)?);
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let message = format!("r={nonce}{own_nonce},s={salt},i={}", credential.iterations);
        Some(Self { user, message, mechanism, credential, header, first: first.to_owned() })
    }

    /// Whether this is still the credential that it was made for.
    pub(crate) fn is_for(&self, credential: Option<&ScramCredential>) -> bool {
        credential == Some(&self.credential)
    }

    /// The server's last message, if the client's proves that it knows the password.
    pub(crate) fn check(&self, message: &str) -> Option<String> {
        let Self { mechanism, ref credential, .. } = *self;
        let (last, proof) = message.rsplit_once(",p=")?;
        let ([header, nonce], [expected]) = (attributes(last, ["c=", "r="])?, attributes(&self.message, ["r="])?);
        let said = format!("{},{},{last}", self.first, self.message);
        let (proof, signature) = (BASE64_STANDARD.decode(proof).ok()?, sign(mechanism, &credential.stored_key, &said));
        // Older releases of librdkafka put their own nonce in front once more.
        let is_right = header == self.header
            && nonce.ends_with(expected)
            && proof.len() == signature.len()
            && is_same_secret(&hash(mechanism, &xor(&proof, &signature)), &credential.stored_key);
        is_right.then(|| verifier(mechanism, credential, &said))
    }
}

fn verifier(mechanism: ScramMechanism, credential: &ScramCredential, said: &str) -> String {
    format!("v={}", BASE64_STANDARD.encode(sign(mechanism, &credential.server_key, said)))
}

/// A client's first message.
pub(crate) fn greet(user: &str, nonce: &str) -> String {
    format!("n,,n={},r={nonce}", write_name(user))
}

/// A client's second message, and what a server that knows the password answers. `None` if the challenge is not to be trusted.
pub(crate) fn prove(
    mechanism: ScramMechanism,
    password: &str,
    greeting: &str,
    challenge: &str,
) -> Option<(String, String)> {
    let (_, first) = read_header(greeting)?;
    let [_, own_nonce] = attributes(first, ["n=", "r="])?;
    let [nonce, salt, iterations] = attributes(challenge, ["r=", "s=", "i="])?;
    let (salt, iterations) = (BASE64_STANDARD.decode(salt).ok()?, iterations.parse().ok()?);
    if !nonce.starts_with(own_nonce) || !(ITERATIONS.into()..=ITERATIONS_MAX).contains(&iterations) {
        return None;
    }
    let salted = salted_password(mechanism, password, &salt, iterations);
    let credential = credential(mechanism, &salted, salt, iterations);
    let last = format!("c={},r={nonce}", BASE64_STANDARD.encode(greeting.strip_suffix(first)?));
    let said = format!("{first},{challenge},{last}");
    let proof = xor(&sign(mechanism, &salted, "Client Key"), &sign(mechanism, &credential.stored_key, &said));
    Some((format!("{last},p={}", BASE64_STANDARD.encode(proof)), verifier(mechanism, &credential, &said)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: ScramMechanism = ScramMechanism::Sha256;
    const USER: &str = "a=2C,ü";

    fn challenge(greeting: &str, nonce: &str) -> Option<Challenge> {
        let kept = credential(SHA, &salted_password(SHA, "right", b"salt", 4096), b"salt".to_vec(), 4096);
        Challenge::new(SHA, greeting, nonce, |user| (user == USER).then_some(kept))
    }

    #[test]
    fn a_proof_holds_for_one_password_and_one_challenge_and_only_as_it_is() {
        let greeting = greet(USER, "c");
        let asked = challenge(&greeting, "s").unwrap();
        assert_eq!(asked.message, "r=cs,s=c2FsdA==,i=4096");
        let (proof, expected) = prove(SHA, "right", &greeting, &asked.message).unwrap();
        assert_eq!(asked.check(&proof), Some(expected));
        assert_eq!(asked.check(&prove(SHA, "wrong", &greeting, &asked.message).unwrap().0), None);
        assert_eq!(challenge(&greeting, "later").unwrap().check(&proof), None);
        for at in 0..proof.len() {
            let mut changed = proof.clone().into_bytes();
            changed[at] ^= 1;
            assert_eq!(asked.check(str::from_utf8(&changed).unwrap()), None, "{at}");
            assert_eq!(asked.check(&proof[..at]), None, "{at}");
        }
    }

    #[test]
    fn an_unknown_user_has_a_steady_salt_and_does_not_get_in() {
        let [one, again, other] = ["x", "x", "y"].map(|user| challenge(&greet(user, "c"), "s").unwrap());
        assert!(one.message == again.message && one.message != other.message);
        assert_eq!(one.check(&prove(SHA, "", &greet("x", "c"), &one.message).unwrap().0), None);
    }

    #[test]
    fn neither_side_goes_along_with_what_would_weaken_it() {
        for greeting in ["n,a=admin,n=x,r=c", "p=tls-unique,,n=x,r=c", "n,,m=must,n=x,r=c", "n,,n=x", ""] {
            assert!(challenge(greeting, "s").is_none(), "{greeting}");
        }
        for asked in ["r=other,s=AA==,i=4096", "r=cs,s=AA==,i=1", "r=cs,s=AA==,i=2000000000", "e=no"] {
            assert_eq!(prove(SHA, "right", &greet(USER, "c"), asked), None, "{asked}");
        }
    }
}
