//! TLS for connections that a client configures with a connection string.
//!
//! The client can name any path on this machine. Only small regular files are read, and every
//! problem with a file gives the same error, which reveals neither its existence nor its content.

use super::verifiers::ServerVerifier;
use super::{LimitedSocket, MaybeTlsStream, pem_files, server_name};
use quire_config::{PemFile, SecretText};
use quire_errors::{CommandError, Result};
use quire_request::outbound::OutboundTls;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, RootCertStore};
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Reads the files that the options name. Blocks on disk I/O.
pub(crate) fn configure(options: &OutboundTls) -> Result<ClientConfig> {
    let verifier = verifier(options).ok_or_else(|| {
        CommandError::bad_value("tlsCAFile must name a readable PEM file with CA certificates")
    })?;
    let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| CommandError::internal(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));

    let Some(path) = &options.certificate_key_file else {
        return Ok(builder.with_no_client_auth());
    };
    let unusable = || {
        CommandError::bad_value(
            "tlsCertificateKeyFile must name a readable PEM file with a certificate and its key; \
             an encrypted key also needs the correct tlsCertificateKeyFilePassword",
        )
    };
    let file = PemFile {
        path: regular_file(path).ok_or_else(unusable)?.to_owned(),
        password: options.key_password.as_ref().map(|text| SecretText::new(text.to_string())),
    };
    let (certificates, key) = pem_files::certificate_and_key(&file).map_err(|_| unusable())?;
    builder.with_client_auth_cert(certificates, key).map_err(|_| unusable())
}

fn verifier(options: &OutboundTls) -> Option<ServerVerifier> {
    let mut roots = RootCertStore::empty();
    let mut authorities = Vec::new();
    match &options.ca_file {
        Some(path) => authorities = pem_files::certificates(regular_file(path)?).ok()?,
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
    }
    roots.add_parsable_certificates(authorities.iter().cloned());

    let strict =
        WebPkiServerVerifier::builder_with_provider(roots.into(), default_provider().into());
    Some(ServerVerifier {
        strict: strict.build().ok()?,
        authorities: authorities.into(),
        allow_invalid_hostnames: false,
        allow_invalid: options.allow_invalid_certificates,
    })
}

/// Returns `None` for paths whose reading can block: devices, pipes, and the files in `/proc`,
/// which report a length of zero.
fn regular_file(path: &Path) -> Option<&Path> {
    let metadata = path.metadata().ok()?;
    (metadata.is_file() && metadata.len() > 0).then_some(path)
}

pub(crate) async fn handshake(
    config: ClientConfig,
    address: &str,
    socket: TcpStream,
) -> io::Result<MaybeTlsStream<TcpStream>> {
    let connector = TlsConnector::from(Arc::new(config));
    let stream = connector.connect(server_name(address)?, LimitedSocket::new(socket)).await?;
    Ok(MaybeTlsStream::established(stream))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{CWD, Mode, mkfifoat};
    use std::path::PathBuf;

    #[test]
    fn unusable_files_are_indistinguishable() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        std::fs::write(path("text"), "-----BEGIN secret\n").unwrap();
        mkfifoat(CWD, path("pipe"), Mode::RWXU).unwrap();

        let errors = |path: PathBuf| {
            let as_authority = OutboundTls { ca_file: Some(path.clone()), ..Default::default() };
            let as_key = OutboundTls { certificate_key_file: Some(path), ..Default::default() };
            [as_authority, as_key].map(|options| configure(&options).unwrap_err())
        };
        for unusable in [path("text"), path("pipe"), path("."), "/dev/zero".into()] {
            assert_eq!(errors(unusable), errors(path("missing")));
        }
    }
}
