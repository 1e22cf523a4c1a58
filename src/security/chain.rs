//! Identifies CA certificates, and validates the certification paths of legacy leaf certificates, which Java accepts
//! but `rustls` does not. These are X.509 version 1 certificates (`openssl x509 -req`) and certificates marked
//! `CA:TRUE` (`openssl req -x509 -CA`).
//!
//! Every other certificate is validated by `rustls`. This code rejects what it does not implement, such as name constraints.

use std::time::Duration;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use super::{der, x509};

/// The maximum number of intermediate certificates that are considered. This limits how many signatures a peer can make
/// us verify.
const INTERMEDIATES_MAX: usize = 6;

pub(super) type Algorithms<'a> = &'a [&'a dyn SignatureVerificationAlgorithm];

/// The role of the peer that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Client,
    Server,
}

/// Whether a certificate in a trust store may sign others. A version 1 certificate has no extensions, so it qualifies
/// only if it is self-signed.
pub(super) fn is_anchor(certificate: &X509Certificate<'_>, algorithms: Algorithms<'_>) -> bool {
    if certificate.version() != X509Version::V1 {
        return is_ca(certificate);
    }
    // Old roots are signed with SHA-1, which cannot be verified here. For those, a matching subject and issuer is
    // enough.
    certificate.subject().as_raw() == certificate.issuer().as_raw()
        && check_issuer(certificate, certificate, algorithms) != Err(CertificateError::BadSignature)
}

fn is_ca(certificate: &X509Certificate<'_>) -> bool {
    if certificate.version() != X509Version::V3 || !certificate.is_ca() {
        return false;
    }
    match certificate.key_usage() {
        Ok(Some(usage)) => usage.value.key_cert_sign(),
        Ok(None) => true,
        Err(_) => false,
    }
}

/// Whether this leaf certificate is version 1 or marked `CA:TRUE`, and so must be validated by [`verify`].
pub(super) fn is_legacy_leaf(certificate: &X509Certificate<'_>) -> bool {
    certificate.version() == X509Version::V1 || certificate.is_ca()
}

/// Checks that `leaf` chains to one of `anchors`.
pub(super) fn verify(
    leaf: X509Certificate<'_>,
    intermediates: &[CertificateDer<'_>],
    anchors: &[CertificateDer<'_>],
    role: Role,
    now: UnixTime,
    algorithms: Algorithms<'_>,
) -> Result<(), CertificateError> {
    let anchors: Vec<_> = anchors.iter().filter_map(|anchor| x509::parse(anchor)).collect();
    let mut unused: Vec<_> =
        intermediates.iter().take(INTERMEDIATES_MAX).filter_map(|der| x509::parse(der)).filter(is_ca).collect();
    let mut current = leaf;
    let mut cas_below = 0;
    loop {
        check_validity(&current, now)?;
        check_purpose(&current, role)?;
        check_extensions(&current)?;

        let candidates = anchors.iter().chain(&unused);
        let index = find_issuer(&current, candidates, cas_below, algorithms)?;
        if index < anchors.len() {
            return Ok(());
        }
        current = unused.remove(index - anchors.len());
        cas_below += 1;
    }
}

/// Returns the position of the first candidate that signed `certificate` and whose constraints permit that. If no
/// candidate qualifies, returns the error of the last candidate that has the issuer's name.
fn find_issuer<'a>(
    certificate: &X509Certificate<'_>,
    candidates: impl Iterator<Item = &'a X509Certificate<'a>>,
    cas_below: u32,
    algorithms: Algorithms<'_>,
) -> Result<usize, CertificateError> {
    let mut error = CertificateError::UnknownIssuer;
    for (index, candidate) in candidates.enumerate() {
        if candidate.subject().as_raw() != certificate.issuer().as_raw() {
            continue;
        }
        match check_issuer(certificate, candidate, algorithms).and_then(|()| check_constraints(candidate, cas_below)) {
            Ok(()) => return Ok(index),
            Err(cause) => error = cause,
        }
    }
    Err(error)
}

pub(super) fn check_validity(certificate: &X509Certificate<'_>, time: UnixTime) -> Result<(), CertificateError> {
    let not_before = unix_time(certificate.validity().not_before);
    let not_after = unix_time(certificate.validity().not_after);
    if time < not_before {
        Err(CertificateError::NotValidYetContext { time, not_before })
    } else if time > not_after {
        Err(CertificateError::ExpiredContext { time, not_after })
    } else {
        Ok(())
    }
}

/// A time before 1970 becomes the Unix epoch.
fn unix_time(time: ASN1Time) -> UnixTime {
    let seconds = u64::try_from(time.timestamp()).unwrap_or(0);
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}

pub(super) fn check_purpose(certificate: &X509Certificate<'_>, role: Role) -> Result<(), CertificateError> {
    let usage = certificate.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    let Some(usage) = usage else { return Ok(()) };
    let is_allowed = match role {
        Role::Client => usage.value.any || usage.value.client_auth,
        Role::Server => usage.value.any || usage.value.server_auth,
    };
    if is_allowed { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

fn check_extensions(certificate: &X509Certificate<'_>) -> Result<(), CertificateError> {
    for extension in certificate.extensions() {
        let is_handled = matches!(
            extension.parsed_extension(),
            ParsedExtension::BasicConstraints(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::SubjectAlternativeName(_)
        );
        if extension.critical && !is_handled {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
    }
    Ok(())
}

fn check_constraints(issuer: &X509Certificate<'_>, cas_below: u32) -> Result<(), CertificateError> {
    if !matches!(issuer.name_constraints(), Ok(None)) {
        return Err(CertificateError::UnhandledCriticalExtension);
    }
    let constraints = issuer.basic_constraints().map_err(|_| CertificateError::BadEncoding)?;
    match constraints.and_then(|constraints| constraints.value.path_len_constraint) {
        Some(max) if cas_below > max => Err(CertificateError::UnknownIssuer),
        _ => Ok(()),
    }
}

fn check_issuer(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
    algorithms: Algorithms<'_>,
) -> Result<(), CertificateError> {
    let algorithm_id = der::element(certificate.as_raw(), 1).ok_or(CertificateError::BadEncoding)?;
    let matching: Vec<_> =
        algorithms.iter().copied().filter(|algorithm| *algorithm.signature_alg_id() == *algorithm_id).collect();
    if matching.is_empty() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: algorithm_id.to_vec(),
            supported_algorithms: algorithms.iter().map(|algorithm| algorithm.signature_alg_id()).collect(),
        });
    }
    check_signature(issuer, certificate.tbs_certificate.as_ref(), &certificate.signature_value.data, &matching)
}

/// Checks that the key of `signer` has signed `message` with one of `algorithms`.
pub(super) fn check_signature(
    signer: &X509Certificate<'_>,
    message: &[u8],
    signature: &[u8],
    algorithms: Algorithms<'_>,
) -> Result<(), CertificateError> {
    let key = signer.public_key();
    let key_type = der::element(key.raw, 0).ok_or(CertificateError::BadEncoding)?;
    let is_valid = algorithms.iter().any(|algorithm| {
        *algorithm.public_key_alg_id() == *key_type
            && algorithm.verify_signature(&key.subject_public_key.data, message, signature).is_ok()
    });
    if is_valid { Ok(()) } else { Err(CertificateError::BadSignature) }
}
