//! The certificate that this server presents, with a stapled OCSP response that can be replaced at
//! runtime.

use parking_lot::RwLock;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct ServerCertificate(RwLock<Arc<CertifiedKey>>);

impl ServerCertificate {
    pub(super) fn new(certified: CertifiedKey) -> ServerCertificate {
        ServerCertificate(RwLock::new(Arc::new(certified)))
    }

    pub(super) fn current(&self) -> Arc<CertifiedKey> {
        self.0.read().clone()
    }

    /// Carries the stapled OCSP response over from before a reload, if the certificate is
    /// unchanged.
    pub(super) fn inherit_staple(&self, before: &ServerCertificate) {
        let before = before.current();
        if before.cert == self.current().cert {
            self.staple(before.ocsp.clone());
        }
    }

    pub(super) fn staple(&self, response: Option<Vec<u8>>) {
        let mut current = self.0.write();
        let mut stapled = CertifiedKey::clone(&current);
        stapled.ocsp = response;
        *current = Arc::new(stapled);
    }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _client: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }
}
