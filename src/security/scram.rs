//! The client and server sides of SCRAM (RFC 5802). As in Kafka, there is no channel binding, and passwords are used as
//! raw UTF-8 bytes.

use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD, Engine};
use ring::rand::{SystemRandom, generate};
use streamkeeper_base::types::{ScramCredential, ScramMechanism};

use super::is_same_secret;
use super::sasl::{escape_name, read_gs2_header, unescape_name};
use super::scram_keys::{credential, hash, salted_password, sign};

/// Kafka's default iteration count, and the minimum that the client accepts.
pub const ITERATIONS: u16 = 4096;
/// The maximum iteration count that the client accepts, so that a server cannot tie up its CPU. Kafka allows up to
/// 16,384.
const ITERATIONS_MAX: u32 = 1_000_000;
/// The maximum size of the client-first message, which the server keeps until the exchange ends.
const CLIENT_FIRST_BYTES_MAX: usize = 4096;

/// Generates a random string for a nonce or salt.
pub fn random_text() -> String {
    let random = generate::<[u8; 32]>(&SystemRandom::new()).expect("the system RNG is available");
    base36(&random.expose())
}

/// Maps bytes to 25 digits and lowercase letters, like the salts that Kafka's tools generate.
fn base36(bytes: &[u8]) -> String {
    bytes.iter().take(25).filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

/// The values of a message's leading attributes. Returns `None` if their prefixes do not match `names`.
fn attributes<'a, const N: usize>(message: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    let values = message.split(',').zip(names).map(|(attribute, name)| attribute.strip_prefix(name));
    let values = values.collect::<Option<Vec<_>>>()?;
    values.try_into().ok()
}

/// The server's state between the client-first and client-final messages.
pub struct Challenge {
    pub user: String,
    /// The server-first message.
    pub message: String,
    mechanism: ScramMechanism,
    credential: ScramCredential,
    encoded_gs2_header: String,
    client_first_bare: String,
}

impl Challenge {
    /// Processes the client-first message. An unknown user gets a decoy challenge that cannot be satisfied, so that
    /// user names do not leak.
    pub fn new(
        mechanism: ScramMechanism,
        message: &str,
        server_nonce: &str,
        find_credential: impl FnOnce(&str) -> Option<ScramCredential>,
    ) -> Option<Self> {
        static SECRET: LazyLock<String> = LazyLock::new(random_text);

        if message.len() > CLIENT_FIRST_BYTES_MAX {
            return None;
        }
        let (authzid, bare) = read_gs2_header(message)?;
        let [user, nonce] = attributes(bare, ["n=", "r="])?;
        let user = unescape_name(user);
        if authzid.is_some_and(|other| other != user) {
            return None;
        }

        // Derive the decoy's salt from the user name, so that it stays the same across attempts, as a real salt does.
        let salt = base36(&sign(mechanism, SECRET.as_bytes(), &user)).into_bytes();
        let decoy = ScramCredential { salt, stored_key: vec![], server_key: vec![], iterations: ITERATIONS.into() };
        let credential = find_credential(&user).unwrap_or(decoy);

        let encoded_gs2_header = BASE64_STANDARD.encode(message.strip_suffix(bare)?);
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let server_first = format!("r={nonce}{server_nonce},s={salt},i={}", credential.iterations);
        Some(Self {
            user,
            message: server_first,
            mechanism,
            credential,
            encoded_gs2_header,
            client_first_bare: bare.to_owned(),
        })
    }

    /// Whether the challenge was created for this credential. If not, the password has changed during the exchange.
    pub fn is_for(&self, credential: Option<&ScramCredential>) -> bool {
        credential == Some(&self.credential)
    }

    /// Verifies the proof in the client-final message. Returns the server-final message if the proof is valid.
    pub fn check(&self, message: &str) -> Option<String> {
        let Self { mechanism, ref credential, .. } = *self;
        let (without_proof, proof) = message.rsplit_once(",p=")?;
        let [header, nonce] = attributes(without_proof, ["c=", "r="])?;
        let [expected_nonce] = attributes(&self.message, ["r="])?;
        let proof = BASE64_STANDARD.decode(proof).ok()?;

        let auth_message = format!("{},{},{without_proof}", self.client_first_bare, self.message);
        let signature = sign(mechanism, &credential.stored_key, &auth_message);
        // Compare only the end of the nonce, because older librdkafka releases prepend the client nonce a second time.
        let is_same_exchange = header == self.encoded_gs2_header && nonce.ends_with(expected_nonce);
        if !is_same_exchange || proof.len() != signature.len() {
            return None;
        }

        let client_key = xor(&proof, &signature);
        if !is_same_secret(&hash(mechanism, &client_key), &credential.stored_key) {
            return None;
        }
        Some(server_final(mechanism, credential, &auth_message))
    }
}

fn server_final(mechanism: ScramMechanism, credential: &ScramCredential, auth_message: &str) -> String {
    format!("v={}", BASE64_STANDARD.encode(sign(mechanism, &credential.server_key, auth_message)))
}

/// Builds the client-first message.
pub fn client_first(user: &str, nonce: &str) -> String {
    format!("n,,n={},r={nonce}", escape_name(user))
}

/// Builds the client-final message and the server-final message to expect. Returns `None` if the challenge is
/// malformed, does not extend the client's nonce, or has an iteration count outside the accepted range.
pub fn client_final(
    mechanism: ScramMechanism,
    password: &str,
    first_message: &str,
    challenge: &str,
) -> Option<(String, String)> {
    let (_, bare) = read_gs2_header(first_message)?;
    let [_, client_nonce] = attributes(bare, ["n=", "r="])?;
    let [nonce, salt, iterations] = attributes(challenge, ["r=", "s=", "i="])?;
    let salt = BASE64_STANDARD.decode(salt).ok()?;
    let iterations = iterations.parse().ok()?;
    if !nonce.starts_with(client_nonce) || !(ITERATIONS.into()..=ITERATIONS_MAX).contains(&iterations) {
        return None;
    }

    let salted = salted_password(mechanism, password, &salt, iterations);
    let credential = credential(mechanism, &salted, salt, iterations);
    let without_proof = format!("c={},r={nonce}", BASE64_STANDARD.encode(first_message.strip_suffix(bare)?));
    let auth_message = format!("{bare},{challenge},{without_proof}");

    let client_key = sign(mechanism, &salted, "Client Key");
    let signature = sign(mechanism, &credential.stored_key, &auth_message);
    let proof = BASE64_STANDARD.encode(xor(&client_key, &signature));
    Some((format!("{without_proof},p={proof}"), server_final(mechanism, &credential, &auth_message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: ScramMechanism = ScramMechanism::Sha256;
    const USER: &str = "a=2C,ü";

    fn challenge(first_message: &str, nonce: &str) -> Option<Challenge> {
        let stored = credential(SHA, &salted_password(SHA, "right", b"salt", 4096), b"salt".to_vec(), 4096);
        Challenge::new(SHA, first_message, nonce, |user| (user == USER).then_some(stored))
    }

    #[test]
    fn proof_is_valid_only_for_its_password_and_challenge() {
        let first_message = client_first(USER, "c");
        let server_first = challenge(&first_message, "s").unwrap();
        assert_eq!(server_first.message, "r=cs,s=c2FsdA==,i=4096");
        let (proof, expected) = client_final(SHA, "right", &first_message, &server_first.message).unwrap();
        assert_eq!(server_first.check(&proof), Some(expected));
        assert_eq!(
            server_first.check(&client_final(SHA, "wrong", &first_message, &server_first.message).unwrap().0),
            None
        );
        assert_eq!(challenge(&first_message, "later").unwrap().check(&proof), None);
        for at in 0..proof.len() {
            let mut changed = proof.clone().into_bytes();
            changed[at] ^= 1;
            assert_eq!(server_first.check(str::from_utf8(&changed).unwrap()), None, "{at}");
            assert_eq!(server_first.check(&proof[..at]), None, "{at}");
        }
    }

    #[test]
    fn unknown_user_gets_a_stable_salt_and_is_rejected() {
        let [first, again, other] = ["x", "x", "y"].map(|user| challenge(&client_first(user, "c"), "s").unwrap());
        assert!(first.message == again.message && first.message != other.message);
        assert_eq!(first.check(&client_final(SHA, "", &client_first("x", "c"), &first.message).unwrap().0), None);
    }

    #[test]
    fn both_sides_reject_messages_that_weaken_the_exchange() {
        for first_message in ["n,a=admin,n=x,r=c", "p=tls-unique,,n=x,r=c", "n,,m=must,n=x,r=c", "n,,n=x", ""] {
            assert!(challenge(first_message, "s").is_none(), "{first_message}");
        }
        for server_first in ["r=other,s=AA==,i=4096", "r=cs,s=AA==,i=1", "r=cs,s=AA==,i=2000000000", "e=no"] {
            assert_eq!(client_final(SHA, "right", &client_first(USER, "c"), server_first), None, "{server_first}");
        }
    }
}
