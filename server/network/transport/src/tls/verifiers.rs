//! Certificate verification for clients and members.
//!
//! For MongoDB compatibility, this accepts more than rustls does: a certificate that is itself in
//! the CA file (such as a self-signed one), a host name given only in the subject's CN, and
//! anything that the `allowInvalid…` settings permit.

use super::{is_valid_at, validity_period};
use quire_x509::X509Certificate;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use std::sync::Arc;

/// Limits on the certificates that a peer presents, including its own.
const CHAIN_LENGTH_MAX: usize = 10;
const CHAIN_BYTES_MAX: usize = 16 << 10;

/// Enough for a cross-signed CA. The search for a path to a trusted CA branches at each repeated subject.
const SAME_SUBJECT_MAX: usize = 2;

pub(super) type Authorities = Arc<[CertificateDer<'static>]>;

/// Verifies the certificates of incoming connections.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) strict: Arc<dyn ClientCertVerifier>,
    pub(super) authorities: Authorities,
    pub(super) allow_invalid: bool,
}

impl ClientVerifier {
    /// Checks that a certificate chains to a trusted CA or is itself in the CA file.
    pub(super) fn verify_trusted(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        match self.strict.verify_client_cert(certificate, intermediates, now) {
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
        check_chain_limits(end_entity, intermediates)?;

        let outcome = self.verify_trusted(end_entity, intermediates, now);
        ignore_error_if_allowed(self.allow_invalid, outcome)
            .map(|()| ClientCertVerified::assertion())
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

/// Verifies the certificates of the servers that this server connects to.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) strict: Arc<WebPkiServerVerifier>,
    pub(super) authorities: Authorities,
    pub(super) allow_invalid_hostnames: bool,
    pub(super) allow_invalid: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        check_chain_limits(end_entity, intermediates)?;

        let outcome = self.strict.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        let Err(error) = outcome else { return Ok(ServerCertVerified::assertion()) };
        // rustls checks the host name last, so a name error means that the chain is valid.
        let is_trusted =
            is_hostname_error(&error) || is_authority(&error, &self.authorities, end_entity, now);
        let outcome = match is_trusted
            && (self.allow_invalid_hostnames || matches_host(end_entity, server_name))
        {
            true => Ok(()),
            false => Err(error),
        };
        ignore_error_if_allowed(self.allow_invalid, outcome)
            .map(|()| ServerCertVerified::assertion())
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

/// Rejects a chain that would take too long to verify, or too much memory to keep for the connection.
pub(super) fn check_chain_limits(
    end_entity: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Result<(), Error> {
    let bytes = end_entity.len() + intermediates.iter().map(|der| der.len()).sum::<usize>();
    if intermediates.len() >= CHAIN_LENGTH_MAX || bytes > CHAIN_BYTES_MAX {
        return Err(Error::General(format!(
            "the certificate chain exceeds {CHAIN_LENGTH_MAX} certificates or {CHAIN_BYTES_MAX} bytes"
        )));
    }

    // The store extracts the subjects with the parser that the verification uses.
    let mut issuers = RootCertStore::empty();
    issuers.add_parsable_certificates(intermediates.iter().cloned());
    for issuer in &issuers.roots {
        let count = issuers.roots.iter().filter(|other| other.subject == issuer.subject).count();
        if count > SAME_SUBJECT_MAX {
            return Err(Error::General(format!(
                "the certificate chain has more than {SAME_SUBJECT_MAX} CAs with the same subject"
            )));
        }
    }
    Ok(())
}

/// Ignores a verification error if invalid certificates are allowed.
fn ignore_error_if_allowed(allow_invalid: bool, outcome: Result<(), Error>) -> Result<(), Error> {
    match outcome {
        Err(error) if allow_invalid => {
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

/// Returns whether a certificate that failed verification is itself in the CA file, currently valid
/// and not revoked.
fn is_authority(
    error: &Error,
    authorities: &[CertificateDer<'static>],
    certificate: &CertificateDer<'_>,
    now: UnixTime,
) -> bool {
    if matches!(error, Error::InvalidCertificate(CertificateError::Revoked)) {
        return false;
    }

    // Compare first, so that an untrusted certificate is not parsed in full.
    authorities.iter().any(|own| own.as_ref() == certificate.as_ref())
        && validity_period(certificate).is_some_and(|times| is_valid_at(times, now))
}

fn is_hostname_error(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
        )
    )
}

/// Returns whether a certificate matches a host. The subject's CN is used only if there are no
/// subject alternative names.
fn matches_host(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    if parsed.is_ok_and(|parsed| verify_server_name(&parsed, host).is_ok()) {
        return true;
    }
    let Some(read) = X509Certificate::read(certificate) else { return false };
    let subject = read.subject().filter(|_| !read.has_alternative_names());
    let wanted = subject.as_ref().and_then(|subject| subject.get("CN"));
    wanted.is_some_and(|name| name_matches(name, &host.to_str()))
}

/// Returns whether a certificate name matches a host. A leading `*.` matches exactly one label.
fn name_matches(name: &str, host: &str) -> bool {
    let beyond_first = |host: &str| host.split_once('.').map(|(_, rest)| rest.to_owned());
    match name.strip_prefix("*.") {
        Some(domain) => beyond_first(host).is_some_and(|rest| rest.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::name_matches;

    #[test]
    fn wildcard_matches_one_label() {
        for (name, host, expected) in [
            ("db.example", "DB.example", true),
            ("*.example", "db.example", true),
            ("*.example", "a.db.example", false),
            ("*.example", "example", false),
            ("*", "db", false),
        ] {
            assert_eq!(name_matches(name, host), expected, "{name} for {host}");
        }
    }
}
