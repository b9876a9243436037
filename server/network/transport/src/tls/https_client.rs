//! The TLS client for HTTPS requests to external servers, such as OIDC identity providers.
//!
//! Servers are verified against the system's trusted CAs. No client certificate is sent.

use super::pem_files::system_authorities;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Builds a connector from the system's CAs. Blocks on disk I/O: the CAs are read on every call
/// because they may change.
pub(crate) fn https_connector() -> Result<TlsConnector, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_authorities()?);
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}
