//! Validates signed JSON Web Tokens (RFC 7519) against the public keys of a JWKS, using the settings of KIP-768.
//!
//! A token's header can only select one of those keys. Unsigned tokens and HMAC signatures are rejected.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use parking_lot::RwLock;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use streamkeeper_base::config::ConfigError;

use super::{Settings, file_of_url};

pub const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// The trusted token issuer: its public keys and the claims that its tokens must have.
pub struct Issuer {
    keys: RwLock<Vec<Key>>,
    lacks_a_key: AtomicBool,
    name: Option<String>,
    audiences: Vec<String>,
    subject_claim: String,
    skew_seconds: f64,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Key>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Key {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

impl Issuer {
    /// Reads the keys if they are in a file. Otherwise the caller must [set them](Self::set_keys).
    pub fn new(settings: &Settings) -> Result<Self, ConfigError> {
        settings.reject_custom_class("sasl.oauthbearer.jwt.validator.class")?;
        for claim in ["issuer", "audience"] {
            let key = format!("sasl.oauthbearer.expected.{claim}");
            let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}");
            if settings.text(&key).is_none() && !settings.is_on(&waiver)? {
                let reason =
                    format!("not set, so tokens for other services would be accepted; set it, or set {waiver}=true");
                return Err(settings.error(&key, reason));
            }
        }
        let issuer = Self {
            keys: RwLock::default(),
            lacks_a_key: AtomicBool::default(),
            name: settings.text("sasl.oauthbearer.expected.issuer").map(str::to_owned),
            audiences: settings.list("sasl.oauthbearer.expected.audience").into_iter().map(str::to_owned).collect(),
            subject_claim: settings.text("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").to_owned(),
            skew_seconds: settings.number::<u32>("sasl.oauthbearer.clock.skew.seconds")?.into(),
        };
        if let Some(path) = settings.text(JWKS_URL).and_then(file_of_url) {
            let loaded = issuer.set_keys(settings.read_text(JWKS_URL, &path)?.as_bytes());
            loaded.map_err(|reason| settings.error(JWKS_URL, format!("{}: {reason}", path.display())))?;
        }
        Ok(issuer)
    }

    /// Replaces the keys by those of a JWKS. An invalid one changes nothing.
    pub fn set_keys(&self, json: &[u8]) -> Result<(), String> {
        let parsed = serde_json::from_slice(json);
        let KeySet { mut keys } = parsed.map_err(|error| format!("it is not a JSON Web Key Set: {error}"))?;
        keys.retain(|key| key.purpose.as_ref().is_none_or(|purpose| purpose == "sig"));
        *self.keys.write() = keys;
        self.lacks_a_key.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Whether a token has named an unknown key since the keys were set, as after the issuer has rotated them.
    pub fn lacks_a_key(&self) -> bool {
        self.lacks_a_key.load(Ordering::Relaxed)
    }

    /// Validates a token at `now`, the time since the Unix epoch. Returns its subject and remaining lifetime, or the
    /// reason for rejecting it.
    pub fn check(&self, token: &str, now: Duration) -> Result<(String, Duration), &'static str> {
        let claims = self.verified_claims(token)?;
        let seconds_until = |time: &Value| time.as_f64().map(|seconds| seconds - now.as_secs_f64());
        let remaining = claims.get("exp").and_then(seconds_until).ok_or("the token has no valid expiration time")?;
        if remaining <= -self.skew_seconds {
            return Err("the token has expired");
        }
        if let Some(not_before) = claims.get("nbf") {
            let has_begun = seconds_until(not_before).is_some_and(|seconds| seconds <= self.skew_seconds);
            if !has_begun {
                return Err("the token is not valid yet");
            }
        }

        if self.name.is_some() && claims.get("iss").and_then(Value::as_str) != self.name.as_deref() {
            return Err("the token's issuer is not sasl.oauthbearer.expected.issuer");
        }
        if !self.accepts_audience(claims.get("aud")) {
            return Err("the token's audience is not in sasl.oauthbearer.expected.audience");
        }
        let subject = claims.get(&self.subject_claim).and_then(Value::as_str).unwrap_or("");
        if subject.trim().is_empty() {
            return Err("the token has no subject in the claim named by sasl.oauthbearer.sub.claim.name");
        }

        // A token that has expired within the clock skew lasts for the rest of the skew.
        let lifetime = if remaining > 0.0 { remaining } else { remaining + self.skew_seconds };
        Ok((subject.to_owned(), Duration::try_from_secs_f64(lifetime).unwrap_or(Duration::MAX)))
    }

    /// Whether an `aud` claim, which is one audience or a list of them, has an expected audience.
    fn accepts_audience(&self, claim: Option<&Value>) -> bool {
        if self.audiences.is_empty() {
            return true;
        }
        let is_expected = |audience: &Value| self.audiences.iter().any(|expected| audience == expected);
        match claim {
            Some(Value::Array(audiences)) => audiences.iter().any(is_expected),
            Some(audience) => is_expected(audience),
            None => false,
        }
    }

    /// Verifies a token's signature, and only then parses its claims.
    fn verified_claims(&self, token: &str) -> Result<Value, &'static str> {
        const MALFORMED: &str = "the token is not a signed JSON Web Token";
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let header: Header = serde_json::from_slice(&decode_base64(header)).map_err(|_| MALFORMED)?;
        let signature = decode_base64(signature);
        let all_keys = self.keys.read();
        let mut keys = all_keys.iter().filter(|key| header.kid.is_none() || key.kid == header.kid).peekable();
        if keys.peek().is_none() {
            self.lacks_a_key.store(true, Ordering::Relaxed);
        }
        // `crit` lists extensions that a verifier must understand. None is supported, so such a token is rejected.
        if header.crit.is_some() || !keys.any(|key| key.verifies(&header.alg, signed.as_bytes(), &signature)) {
            return Err("the token is not signed by any key in the JWKS");
        }
        serde_json::from_slice(&decode_base64(claims)).map_err(|_| MALFORMED)
    }
}

/// A token's `exp` claim, in seconds since the Unix epoch. The signature is not verified, so use this only to decide
/// how long to cache the token.
pub fn expiry(token: &str) -> Option<u64> {
    let claims = token.split('.').nth(1)?;
    let claims: Value = serde_json::from_slice(&decode_base64(claims)).ok()?;
    claims.get("exp")?.as_u64()
}

impl Key {
    fn verifies(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        /// The first byte of an elliptic curve point that has both coordinates (SEC 1).
        const UNCOMPRESSED: &[u8] = &[4];

        if self.alg.as_ref().is_some_and(|key_algorithm| key_algorithm != algorithm) {
            return false;
        }
        let rsa = |parameters| self.rsa_key().verify(parameters, message, signature).is_ok();
        let curve =
            |algorithm, point_prefix| self.curve_key(algorithm, point_prefix).verify(message, signature).is_ok();
        match (algorithm, &*self.kty, &*self.crv) {
            ("RS256", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RS384", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RS512", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("PS256", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            ("PS384", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA384),
            ("PS512", "RSA", _) => rsa(&signature::RSA_PSS_2048_8192_SHA512),
            ("ES256", "EC", "P-256") => curve(&signature::ECDSA_P256_SHA256_FIXED, UNCOMPRESSED),
            ("ES384", "EC", "P-384") => curve(&signature::ECDSA_P384_SHA384_FIXED, UNCOMPRESSED),
            ("EdDSA", "OKP", "Ed25519") => curve(&signature::ED25519, &[]),
            _ => false,
        }
    }

    fn rsa_key(&self) -> RsaPublicKeyComponents<Vec<u8>> {
        // Java prepends a zero byte to a number whose most significant bit is set.
        let number = |text| decode_base64(text).into_iter().skip_while(|byte| *byte == 0).collect();
        RsaPublicKeyComponents { n: number(&self.n), e: number(&self.e) }
    }

    fn curve_key(
        &self,
        algorithm: &'static dyn VerificationAlgorithm,
        point_prefix: &[u8],
    ) -> UnparsedPublicKey<Vec<u8>> {
        let point = [point_prefix, &decode_base64(&self.x), &decode_base64(&self.y)].concat();
        UnparsedPublicKey::new(algorithm, point)
    }
}

/// Decodes base64url. Invalid input yields no bytes, which then fail as a key, a signature or JSON.
fn decode_base64(text: &str) -> Vec<u8> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as P256, EcdsaKeyPair, KeyPair};
    use serde_json::json;

    use super::*;

    const NOW: Duration = Duration::from_secs(1000);

    fn encode_base64(bytes: impl AsRef<[u8]>) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns an issuer and a function that signs a valid token with the given header and claim overrides.
    fn issuer() -> (Issuer, impl Fn(Value, Value) -> String) {
        let random = SystemRandom::new();
        let secret = EcdsaKeyPair::generate_pkcs8(&P256, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(&P256, secret.as_ref(), &random).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let issuer = Issuer {
            keys: RwLock::new(
                serde_json::from_value(
                    json!([{"kty": "EC", "crv": "P-256", "kid": "1", "x": encode_base64(x), "y": encode_base64(y)}]),
                )
                .unwrap(),
            ),
            lacks_a_key: AtomicBool::default(),
            name: Some("shop".to_owned()),
            audiences: vec!["kafka".to_owned()],
            subject_claim: "sub".to_owned(),
            skew_seconds: 30.0,
        };
        (issuer, move |header: Value, overrides: Value| {
            let mut claims = json!({"sub": "ann", "iss": "shop", "aud": "kafka", "exp": 1100});
            claims.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
            let signed = format!("{}.{}", encode_base64(header.to_string()), encode_base64(claims.to_string()));
            format!("{signed}.{}", encode_base64(pair.sign(&random, signed.as_bytes()).unwrap()))
        })
    }

    #[test]
    fn time_issuer_audience_and_subject_claims_are_validated() {
        let (issuer, sign) = issuer();
        let check = |overrides| issuer.check(&sign(json!({"alg": "ES256", "kid": "1"}), overrides), NOW);
        let ann_for = |seconds| Ok(("ann".to_owned(), Duration::from_secs(seconds)));
        assert_eq!(check(json!({"aud": ["mail", "kafka"], "nbf": 1030})), ann_for(100));
        assert_eq!(check(json!({"exp": 990})), ann_for(20));
        for (overrides, reason) in [
            (json!({"exp": 970}), "has expired"),
            (json!({"exp": "1100"}), "expiration time"),
            (json!({"nbf": 1031}), "not valid yet"),
            (json!({"nbf": "soon"}), "not valid yet"),
            (json!({"iss": null}), "issuer"),
            (json!({"aud": ["mail"]}), "audience"),
            (json!({"sub": " "}), "has no subject"),
        ] {
            assert!(check(overrides).unwrap_err().contains(reason), "{reason}");
        }
    }

    #[test]
    fn mutated_key_set_never_verifies_a_token_from_another_key() {
        let (mut issuer, sign) = issuer();
        let tokens = ["ES256", "ES384", "EdDSA", "RS256", "PS512"].map(|alg| sign(json!({"alg": alg}), json!({})));
        let valid = json!({"keys": [
            {"kty": "EC", "crv": "P-256", "x": encode_base64([1; 32]), "y": encode_base64([2; 32]), "use": "sig"},
            {"kty": "OKP", "crv": "Ed25519", "x": encode_base64([3; 32]), "kid": "1"},
            {"kty": "RSA", "n": encode_base64([0xc3; 256]), "e": "AQAB", "alg": "RS256"},
        ]});
        let valid = valid.to_string();
        let count = std::env::var("STREAMKEEPER_MUTATIONS").map_or(1000, |count| count.parse().unwrap());
        let mut parsed = 0;
        for bytes in streamkeeper_protocol::mutations::of(valid.as_bytes(), 1).take(count) {
            let Ok(KeySet { keys }) = serde_json::from_slice(&bytes) else { continue };
            *issuer.keys.get_mut() = keys;
            parsed += 1;
            assert!(tokens.iter().all(|token| issuer.check(token, NOW).is_err()), "{}", bytes.escape_ascii());
        }
        assert!(parsed > 0);
    }

    #[test]
    fn only_tokens_signed_by_a_jwks_key_are_accepted() {
        let (other_issuer, _) = issuer();
        let (issuer, sign) = issuer();
        let good = sign(json!({"alg": "ES256"}), json!({}));
        assert!(issuer.check(&good, NOW).is_ok() && other_issuer.check(&good, NOW).is_err());
        let others = [json!({"alg": "ES256", "kid": "2"}), json!({"alg": "ES256", "crit": ["b64"]})];
        for header in ["none", "HS256", "RS256"].map(|alg| json!({"alg": alg})).into_iter().chain(others) {
            assert!(issuer.check(&sign(header.clone(), json!({})), NOW).is_err(), "{header}");
        }
        for at in 0..good.len() {
            let mut modified = good.clone().into_bytes();
            modified[at] ^= 1;
            assert!(issuer.check(str::from_utf8(&modified).unwrap(), NOW).is_err(), "{at}");
            assert!(issuer.check(&good[..at], NOW).is_err(), "{at}");
        }
    }
}
