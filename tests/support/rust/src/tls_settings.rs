//! TLS settings for tests that use the server's TLS code without starting a process.

use quire_config::{PemFile, TlsMode, TlsProtocol, TlsSettings};
use quire_x509::authority::{TestAuthority, TestSubject};
use std::fs;
use std::path::Path;

/// Writes a certificate for `owner` (`own.pem`) and that of its authority (`ca.pem`) to
/// `directory`. Returns settings that use them for mutual TLS.
pub fn tls_settings(
    directory: &Path,
    authority: &TestAuthority,
    owner: &TestSubject<'_>,
) -> TlsSettings {
    let certificate = directory.join("own.pem");
    fs::write(&certificate, authority.certify(owner)).expect("the directory is writable");
    let ca_file = directory.join("ca.pem");
    fs::write(&ca_file, &authority.pem).expect("the directory is writable");

    TlsSettings {
        mode: TlsMode::Prefer,
        certificate: PemFile { path: certificate, password: None },
        member_certificate: None,
        ca_file: Some(ca_file),
        client_ca_file: None,
        crl_file: None,
        protocols: vec![TlsProtocol::V1_2, TlsProtocol::V1_3],
        logged: Vec::new(),
        needs_client_certificates: true,
        allow_invalid_hostnames: false,
        allow_invalid_certificates: false,
    }
}
