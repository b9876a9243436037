//! Whose certificates are believed.
//!
//! Owns where this server believes more than its TLS library does, because MongoDB does and operators have
//! certificates made for that: one that stands among the authorities itself, as those do that sign
//! themselves; one that names its host by its subject alone; and whatever `allowInvalid…` lets in.

use super::{certificate_times, holds_at};
use quire_x509::X509Certificate;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;

/// The certificates of authorities as they were given.
pub(super) type Authorities = Arc<[CertificateDer<'static>]>;

/// Looks at those who connect to this server.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) strict: Arc<dyn ClientCertVerifier>,
    pub(super) authorities: Authorities,
    pub(super) takes_any: bool,
}

impl ClientVerifier {
    /// Whether somebody vouches for a certificate.
    pub(super) fn vouches_for(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        match self.strict.verify_client_cert(certificate, between, now) {
            Err(error) if is_authority(&error, &self.authorities, certificate, now) => Ok(()),
            outcome => outcome.map(|_| ()),
        }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.strict.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.strict.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let outcome = self.vouches_for(end_entity, intermediates, now);
        tolerated(self.takes_any, outcome).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.strict.supported_verify_schemes()
    }
}

/// Looks at the members that this server connects to.
#[derive(Debug)]
pub(super) struct MemberVerifier {
    pub(super) strict: Arc<WebPkiServerVerifier>,
    pub(super) authorities: Authorities,
    pub(super) takes_any_host: bool,
    pub(super) takes_any: bool,
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let outcome = self.strict.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        let Err(error) = outcome else { return Ok(ServerCertVerified::assertion()) };
        // The name is looked at last: all else is well.
        let is_believed =
            is_about_host(&error) || is_authority(&error, &self.authorities, end_entity, now);
        let outcome = match is_believed && (self.takes_any_host || names(end_entity, server_name)) {
            true => Ok(()),
            false => Err(error),
        };
        tolerated(self.takes_any, outcome).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.strict.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.strict.supported_verify_schemes()
    }
}

/// Lets a certificate pass that nobody vouches for, where the operator wants that.
fn tolerated(takes_any: bool, outcome: Result<(), Error>) -> Result<(), Error> {
    match outcome {
        Err(error) if takes_any => {
            tracing::debug!(
                target: "NETWORK",
                id = 23_235,
                error = %error,
                "SSL peer certificate validation failed"
            );
            Ok(())
        }
        outcome => outcome,
    }
}

/// Whether a certificate that was not believed is one of the authorities' own, and holds now.
fn is_authority(
    error: &Error,
    authorities: &[CertificateDer<'static>],
    certificate: &CertificateDer<'_>,
    now: UnixTime,
) -> bool {
    if matches!(error, Error::InvalidCertificate(CertificateError::Revoked)) {
        return false;
    }
    certificate_times(certificate).is_some_and(|times| holds_at(times, now))
        && authorities.iter().any(|own| own.as_ref() == certificate.as_ref())
}

fn is_about_host(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
        )
    )
}

/// Whether a certificate is that of a host. Its subject counts where it has no other names.
fn names(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    if parsed.is_ok_and(|parsed| verify_server_name(&parsed, host).is_ok()) {
        return true;
    }
    let Some(read) = X509Certificate::read(certificate) else { return false };
    let subject = read.subject().filter(|_| !read.has_alternative_names());
    let wanted = subject.as_ref().and_then(|subject| subject.get("CN"));
    wanted.is_some_and(|name| is_host(name, &host.to_str()))
}

/// Whether a name means a host. A star stands for the first part of one.
fn is_host(name: &str, host: &str) -> bool {
    let beyond_first = |host: &str| host.split_once('.').map(|(_, rest)| rest.to_owned());
    match name.strip_prefix("*.") {
        Some(domain) => beyond_first(host).is_some_and(|rest| rest.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::is_host;

    #[test]
    fn a_star_stands_for_one_part_of_a_host() {
        for (name, host, expected) in [
            ("db.example", "DB.example", true),
            ("*.example", "db.example", true),
            ("*.example", "a.db.example", false),
            ("*.example", "example", false),
            ("*", "db", false),
        ] {
            assert_eq!(is_host(name, host), expected, "{name} for {host}");
        }
    }
}
