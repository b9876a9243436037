//! The key file, users and TLS of a secured run.

use mongodb::bson::{Document, doc};
use mongodb::options::{AuthMechanism, ClientOptions, Credential, Tls, TlsOptions};
use quire_harness::{TestCertificates, TestResult};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

const KEY: &str = "c2VjcmV0IGtleSBvZiB0aGUgY2hhb3Mgc2V0";
const USER: &str = "worker";
const PASSWORD: &str = "password of the workers";

/// Configures servers and clients so that every connection is encrypted and authenticated.
pub(crate) struct ClusterSecurity {
    certificates: TestCertificates,
    key_file: PathBuf,
}

impl ClusterSecurity {
    pub(crate) fn new() -> TestResult<ClusterSecurity> {
        let certificates = TestCertificates::default();
        let key_file = certificates.write("keyfile", KEY);
        fs::set_permissions(&key_file, Permissions::from_mode(0o400))?;
        Ok(ClusterSecurity { certificates, key_file })
    }

    pub(crate) fn server_flags(&self) -> Vec<String> {
        let mut flags = self.certificates.server_args("requireTLS");
        flags.push("--tlsAllowConnectionsWithoutCertificates".to_owned());
        flags.push(format!("--keyFile={}", self.key_file.display()));
        flags
    }

    pub(crate) fn create_user() -> Document {
        let roles = ["readWriteAnyDatabase", "dbAdminAnyDatabase", "clusterMonitor"];
        doc! { "createUser": USER, "pwd": PASSWORD, "roles": roles.to_vec() }
    }

    pub(crate) fn configure_worker(&self, options: &mut ClientOptions) {
        self.configure(options, "admin", USER, PASSWORD);
    }

    /// Configures a client to log in with the key file's key, which also works on a member that has
    /// no users yet.
    pub(crate) fn configure_harness(&self, options: &mut ClientOptions) {
        self.configure(options, "local", "__system", KEY);
    }

    fn configure(&self, options: &mut ClientOptions, database: &str, user: &str, password: &str) {
        let authority = self.certificates.path().join("ca.pem");
        options.tls = Some(Tls::Enabled(TlsOptions::builder().ca_file_path(authority).build()));
        let credential = Credential::builder()
            .source(database.to_owned())
            .username(user.to_owned())
            .password(password.to_owned())
            .mechanism(AuthMechanism::ScramSha256);
        options.credential = Some(credential.build());
    }
}
