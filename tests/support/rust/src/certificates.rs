//! Temporary TLS certificate files for test servers and clients.

use quire_x509::authority::{TestAuthority, TestSubject};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

pub struct TestCertificates {
    authority: TestAuthority,
    directory: TempDir,
}

impl Default for TestCertificates {
    fn default() -> TestCertificates {
        let made = TestCertificates {
            authority: TestAuthority::new("authority"),
            directory: TempDir::with_prefix("quire-certificates-").expect("a directory"),
        };
        made.write("ca.pem", &made.authority.pem);
        made.renew(&TestSubject::default());
        made
    }
}

impl TestCertificates {
    pub fn server_args(&self, mode: &str) -> Vec<String> {
        let path = |name: &str| self.path().join(name).to_string_lossy().into_owned();
        [
            "--tlsMode",
            mode,
            "--tlsCertificateKeyFile",
            &path("server.pem"),
            "--tlsCAFile",
            &path("ca.pem"),
        ]
        .map(str::to_owned)
        .to_vec()
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Replaces the server certificate file.
    pub fn renew(&self, owner: &TestSubject<'_>) {
        self.write("server.pem", &self.authority.certify(owner));
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path().join(name);
        std::fs::write(&path, text).expect("written");
        path
    }

    pub fn client(&self, name: Option<&str>) -> Arc<ClientConfig> {
        let organisation = TestSubject::default().organisation;
        self.client_of(organisation, name)
    }

    /// Returns a client TLS configuration whose certificate names `organisation`. Members of a
    /// replica set share one organisation.
    pub fn client_of(&self, organisation: &str, name: Option<&str>) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        let authority = CertificateDer::from_pem_slice(self.authority.pem.as_bytes());
        roots.add(authority.expect("a certificate")).expect("an authority");
        let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots);
        let Some(name) = name else { return Arc::new(builder.with_no_client_auth()) };
        let owner = TestSubject { name, organisation, hosts: &[], serial: 3, expiry_year: 2100 };
        let pem = self.authority.certify(&owner);
        let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate");
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).expect("a key");
        let config = builder.with_client_auth_cert(vec![certificate], key);
        Arc::new(config.expect("the key matches the certificate"))
    }
}
