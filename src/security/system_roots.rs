//! The CAs that the operating system trusts. They are not in `platform`, so that only this crate depends on TLS.

use rustls::pki_types::CertificateDer;

#[cfg(not(target_os = "macos"))]
pub(crate) fn trusted_certificates() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// Reads `SSL_CERT_FILE` or the system's bundle. The keychain is not read, because that needs a framework.
#[cfg(target_os = "macos")]
pub(crate) fn trusted_certificates() -> Vec<CertificateDer<'static>> {
    use rustls::pki_types::pem::PemObject;

    let path = std::env::var_os("SSL_CERT_FILE").unwrap_or_else(|| "/etc/ssl/cert.pem".into());
    CertificateDer::pem_file_iter(path).into_iter().flatten().map_while(Result::ok).collect()
}
