//! Verifies a peer's certificate against a trust store, for both ends of a connection.
//!
//! Only CA certificates are trust anchors. A peer whose own certificate is in the store is also accepted (pinning). As
//! in Java, a server's common name is used if it has no DNS names, and host name verification can be turned off.

use std::collections::BTreeSet;
use std::sync::{Arc, Once};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::chain::{self, Role};
use super::{crypto, x509};

#[derive(Debug)]
struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    anchors: Vec<CertificateDer<'static>>,
    /// The anchors in the form that `rustls` takes.
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustStore {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let algorithms = crypto::provider().signature_verification_algorithms;
        let mut anchors = certificates.clone();
        anchors.retain(|der| x509::parse(der).is_some_and(|parsed| chain::is_anchor(&parsed, algorithms.all)));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(anchors.iter().cloned());
        Self { certificates, anchors, roots: roots.into(), algorithms }
    }

    /// Verifies a peer's certificate. Calls `verify_standard` to validate the path of a certificate that is neither
    /// pinned nor a legacy leaf.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
        verify_standard: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let parsed = parse(leaf)?;
        if self.certificates.iter().any(|pinned| pinned == leaf) {
            // Check the extended key usage of a pinned client certificate. A server's trust store often holds the
            // server's own certificate, and that must not make it valid as a client certificate. A pinned server
            // certificate needs no such check, because a client pins it on purpose.
            if role == Role::Client {
                chain::check_purpose(&parsed, role)?;
            }
            Ok(chain::check_validity(&parsed, now)?)
        } else if chain::is_legacy_leaf(&parsed) {
            Ok(chain::verify(parsed, intermediates, &self.anchors, role, now, self.algorithms.all)?)
        } else {
            verify_standard()
        }
    }

    /// Verifies a TLS 1.2 handshake signature. The `rustls` function for this rejects version 1 certificates.
    fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = scheme.map(|(_, algorithms)| *algorithms).unwrap_or_default();
        chain::check_signature(&parse(certificate)?, message, signed.signature(), algorithms)?;
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let parsed = parse(certificate)?;
        verify_tls13_signature_with_raw_key(message, &parsed.public_key().raw.into(), signed, &self.algorithms)
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    x509::parse(certificate).ok_or(CertificateError::BadEncoding)
}

/// Verifies server certificates on the client side.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    store: TrustStore,
    checks_names: bool,
}

impl ServerVerifier {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>, checks_names: bool) -> Self {
        Self { store: TrustStore::new(certificates), checks_names }
    }
}

fn check_name(leaf: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    let parsed = parse(leaf)?;
    let san = parsed.subject_alternative_name().map_err(|_| CertificateError::BadEncoding)?;
    let mut general_names = san.iter().flat_map(|names| &names.value.general_names);
    let has_dns_name = general_names.any(|name| matches!(name, GeneralName::DNSName(_)));
    let common = parsed.subject().iter_common_name().last().and_then(|common| common.as_str().ok());

    if !has_dns_name
        && let ServerName::DnsName(host) = name
        && common.is_some_and(|common| matches_host(common, host.as_ref()))
    {
        return Ok(());
    }
    if san.is_some() {
        return verify_server_name(&ParsedCertificate::try_from(leaf)?, name);
    }
    let presented = common.iter().map(|common| format!("CN={}", common.escape_debug())).collect();
    Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
}

/// Matches a host name against a pattern, in which a wildcard covers only the first label.
fn matches_host(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let store = &self.store;
        store.verify(leaf, intermediates, Role::Server, now, || {
            let parsed = ParsedCertificate::try_from(leaf)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &store.roots, intermediates, now, store.algorithms.all)
        })?;
        if self.checks_names {
            check_name(leaf, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.store.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.store.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.store.algorithms.supported_schemes()
    }
}

/// Verifies client certificates on the server side.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    store: TrustStore,
    /// The standard `rustls` verifier, or `None` if the store has no CA.
    standard: Option<Arc<dyn ClientCertVerifier>>,
    hints: Vec<DistinguishedName>,
    is_mandatory: bool,
    ca_warning: Once,
}

impl ClientVerifier {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>, is_mandatory: bool) -> Self {
        let store = TrustStore::new(certificates);
        let standard = WebPkiClientVerifier::builder_with_provider(Arc::clone(&store.roots), crypto::provider().into());

        // Java and Go clients send a certificate only if the server names its issuer. So name each CA, and the issuer
        // of each pinned certificate.
        let mut hints = BTreeSet::new();
        for der in &store.certificates {
            let Some(parsed) = x509::parse(der) else { continue };
            let issuer = if store.anchors.contains(der) { parsed.subject() } else { parsed.issuer() };
            hints.insert(issuer.as_raw().to_vec());
        }
        let hints = hints.into_iter().map(DistinguishedName::from).collect();

        Self { store, standard: standard.build().ok(), hints, is_mandatory, ca_warning: Once::new() }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.store.verify(leaf, intermediates, Role::Client, now, || {
            let standard = self.standard.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            standard.verify_client_cert(leaf, intermediates, now)?;
            Ok(())
        })?;
        let parsed = parse(leaf)?;
        if parsed.is_ca() || self.store.anchors.iter().any(|anchor| anchor == leaf) {
            self.ca_warning.call_once(|| {
                tracing::warn!(
                    subject = ?x509::subject(&parsed),
                    "a client presents a trusted CA certificate, whose owner can sign certificates for any user; \
                     issue client certificates with basicConstraints=CA:FALSE"
                );
            });
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.store.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.store.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.store.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_exactly_one_label() {
        let hosts = ["a.Shop.test", "shop.test", "a.b.shop.test", "ashop.test"];
        assert_eq!(hosts.map(|host| matches_host("*.shop.test", host)), [true, false, false, false]);
    }
}
