//! Encrypting towards servers that are no members: those of identity providers.
//!
//! Owns whom they have to be known to: an authority that the system trusts. This server's own certificates are
//! nothing to them.

use super::pem_files::system_authorities;
use rustls::crypto::ring::default_provider;
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Waits for a disk: what the system trusts may change at any time.
pub(crate) fn connector_to_the_web() -> Result<TlsConnector, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_authorities()?);
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}
