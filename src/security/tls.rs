//! Builds server and client TLS configurations from Kafka's `ssl.*` settings.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ConfigBuilder, ConfigSide, Error, ServerConfig, WantsVerifier,
    WantsVersions,
};
use streamkeeper_base::config::ConfigError;
use streamkeeper_base::types::Principal;
use x509_parser::certificate::X509Certificate;

use super::mapping::Rules;
use super::trust::{ClientVerifier, ServerVerifier};
use super::{Settings, chain, crypto, stores, x509};

const CLIENT_AUTH: &str = "ssl.client.auth";
const RULES: &str = "ssl.principal.mapping.rules";

/// Whether clients must present a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    Requested,
    Required,
}

impl ClientAuth {
    /// Reads `ssl.client.auth`. If `requires_prefix` is set, the setting counts only when it has the listener's prefix,
    /// which is the rule for SASL listeners (KIP-684).
    pub fn from_settings(settings: &Settings, requires_prefix: bool) -> Result<Self, ConfigError> {
        if requires_prefix && !settings.is_prefixed(CLIENT_AUTH) {
            return Ok(Self::None);
        }
        match settings.text(CLIENT_AUTH).unwrap_or("none").to_lowercase().as_str() {
            "none" => Ok(Self::None),
            "requested" => Ok(Self::Requested),
            "required" => Ok(Self::Required),
            other => Err(settings.error(CLIENT_AUTH, format!("'{other}' is not one of required, requested, none"))),
        }
    }
}

/// The TLS configuration of a listener.
pub struct ServerTls {
    pub config: Arc<ServerConfig>,
    pub client_auth: ClientAuth,
    /// The Unix time from which clients reject the certificate or its issuer.
    pub expires_at_seconds: Option<i64>,
    rules: Rules,
}

impl ServerTls {
    pub fn new(settings: &Settings, client_auth: ClientAuth) -> Result<Self, ConfigError> {
        let identity = own_identity(settings)?;
        check_validity(settings, &identity)?;
        let expires_at_seconds = needed_certificates(&identity).map(|one| one.validity().not_after.timestamp()).min();
        let builder = config_builder(settings, ServerConfig::builder_with_provider)?;
        let builder = if client_auth == ClientAuth::None {
            builder.with_no_client_auth()
        } else {
            // Require a trust store. Java would fall back to the public CAs, which issue certificates to anyone.
            let no_trust_store =
                || settings.error(CLIENT_AUTH, "set ssl.truststore.location to specify the trusted certificates");
            let trusted = stores::trusted(settings)?.ok_or_else(no_trust_store)?;
            let is_mandatory = client_auth == ClientAuth::Required;
            builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(trusted, is_mandatory)))
        };

        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        // Disable session resumption. Connections are long-lived, and a resumed session could outlive its certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;

        let rules = settings.text(RULES).unwrap_or("DEFAULT");
        let rules = Rules::parse(rules).map_err(|reason| settings.error(RULES, reason))?;
        Ok(Self { config: Arc::new(config), client_auth, expires_at_seconds, rules })
    }

    /// Maps a client certificate, which the handshake has already verified, to a principal.
    pub fn principal(&self, certificate: &CertificateDer<'_>) -> Result<Principal, String> {
        let parsed = x509::parse(certificate).ok_or("the client certificate cannot be parsed")?;
        let subject = x509::subject(&parsed);
        let name = self.rules.name(&subject).ok_or_else(|| format!("none of {RULES} matches {subject:?}"))?;
        Ok(Principal::user(&name))
    }
}

/// Builds a client configuration. Without a trust store, the system's CAs are trusted.
pub fn client_config(settings: &Settings) -> Result<Arc<ClientConfig>, ConfigError> {
    let trusted = stores::trusted(settings)?.unwrap_or_else(crate::system_roots::trusted_certificates);
    let key = "ssl.endpoint.identification.algorithm";
    // Only an explicitly empty value turns off host name verification.
    let checks_names = !settings.is_set(key) || settings.text(key).is_some();
    build_client_config(settings, ServerVerifier::new(trusted, checks_names), stores::identity(settings)?)
}

/// Builds a client configuration from the server's own settings. It trusts the server's certificate and skips the host
/// name check.
pub fn client_from_server_settings(server: &Settings) -> Result<Arc<ClientConfig>, ConfigError> {
    let trusted = own_identity(server)?.cert;
    let checks_names = false;
    build_client_config(server, ServerVerifier::new(trusted, checks_names), None)
}

fn build_client_config(
    settings: &Settings,
    verifier: ServerVerifier,
    identity: Option<CertifiedKey>,
) -> Result<Arc<ClientConfig>, ConfigError> {
    let builder = config_builder(settings, ClientConfig::builder_with_provider)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    Ok(Arc::new(match identity {
        Some(certified_key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified_key))),
        None => builder.with_no_client_auth(),
    }))
}

fn own_identity(settings: &Settings) -> Result<CertifiedKey, ConfigError> {
    let reason = "not set; TLS needs a key and its certificate, in a PEM, PKCS12 or JKS file";
    stores::identity(settings)?.ok_or_else(|| settings.error("ssl.keystore.location", reason))
}

/// The server's certificate and its issuer. Certificates further up the chain may be alternatives that clients do not
/// need, and clients use their own copy of a root certificate.
fn needed_certificates(identity: &CertifiedKey) -> impl Iterator<Item = X509Certificate<'_>> {
    let parsed = identity.cert.iter().take(2).filter_map(|der| x509::parse(der)).enumerate();
    parsed.filter(|(index, one)| *index == 0 || one.subject() != one.issuer()).map(|(_, certificate)| certificate)
}

/// Fails if clients would reject the server's certificate or its issuer at this time.
fn check_validity(settings: &Settings, identity: &CertifiedKey) -> Result<(), ConfigError> {
    let now = UnixTime::now();
    for certificate in needed_certificates(identity) {
        let Err(error) = chain::check_validity(&certificate, now) else { continue };
        if settings.is_provisional() {
            // A dynamic setting may have replaced this key store, so decide once those are applied.
            settings.reload_at(now);
            continue;
        }
        let problem = if let CertificateError::NotValidYetContext { not_before, .. } = error {
            settings.reload_at(not_before);
            format!("is not valid before {}; check the clock", certificate.validity().not_before)
        } else {
            format!("expired on {}; renew it", certificate.validity().not_after)
        };
        let subject = x509::subject(&certificate);
        return Err(settings.error("ssl.keystore.location", format!("the certificate of {subject} {problem}")));
    }
    Ok(())
}

/// Applies the configured protocol versions and cipher suites. Entries that `rustls` does not support are ignored.
fn config_builder<S: ConfigSide>(
    settings: &Settings,
    builder: fn(Arc<CryptoProvider>) -> ConfigBuilder<S, WantsVersions>,
) -> Result<ConfigBuilder<S, WantsVerifier>, ConfigError> {
    settings.reject_custom_class("ssl.engine.factory.class")?;
    let allows = |key: &str, name: &str| settings.text(key).is_none() || settings.list(key).contains(&name);

    let mut versions = Vec::new();
    for (name, version) in [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)] {
        if allows("ssl.enabled.protocols", name) {
            versions.push(version);
        }
    }
    if versions.is_empty() {
        return Err(settings.error("ssl.enabled.protocols", "includes neither TLSv1.2 nor TLSv1.3"));
    }

    let mut provider = crypto::provider();
    provider.cipher_suites.retain(|suite| versions.contains(&suite.version()));
    let name = |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    let supported: Vec<String> = provider.cipher_suites.iter().map(name).collect();
    provider.cipher_suites.retain(|suite| allows("ssl.cipher.suites", &name(suite)));
    let no_suite_error =
        |_| settings.error("ssl.cipher.suites", format!("must include one of {}", supported.join(", ")));
    builder(Arc::new(provider)).with_protocol_versions(&versions).map_err(no_suite_error)
}

/// Describes a TLS failure for the user. Returns `None` if the error is a network error.
pub fn describe_failure(error: &std::io::Error) -> Option<String> {
    let inner = error.get_ref()?;
    let error: &Error = inner.downcast_ref()?;
    let fallback = error.to_string();
    let message = match error {
        Error::InvalidMessage(_) | Error::InappropriateMessage { .. } => "the peer does not use TLS",
        Error::NoCertificatesPresented => "the peer sent no certificate, and ssl.client.auth is required",
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the peer requires a client certificate; set ssl.keystore.location"
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the peer's certificate is not signed by any CA in the trust store (ssl.truststore.location); only \
             CA certificates (CA:TRUE) are accepted as signers"
        }
        Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => "the peer's certificate has expired",
        Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext { .. }) => {
            "the peer's certificate has an unsupported signature algorithm, such as SHA-1 or DSA; sign it again \
             with SHA-256"
        }
        Error::InvalidCertificate(CertificateError::UnhandledCriticalExtension) => {
            "the peer's certificate chain has an unsupported critical extension, or name constraints above a \
             version 1 or CA:TRUE certificate"
        }
        Error::AlertReceived(alert) => {
            return Some(format!("the peer rejected our certificate or settings ({alert:?})"));
        }
        _ => &fallback,
    };
    Some(message.to_owned())
}
