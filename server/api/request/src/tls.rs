//! TLS as seen by commands: client handshake details, and the interface to change the TLS mode and
//! rotate certificates.

use quire_errors::CommandError;

#[derive(Debug, Default)]
pub struct ClientTls {
    /// The host name that the client requested (SNI).
    pub server_name: Option<String>,
    /// The client's certificate, if it was verified against a trusted CA.
    pub certificate: Option<ClientCertificate>,
}

/// The identity and roles in a client's X.509 certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The subject, such as `CN=client,OU=Drivers,O=MDB`, which is the user name in `$external`.
    pub subject: String,
    /// Role and database pairs; `None` if the certificate has no roles extension.
    pub roles: Option<Vec<(String, String)>>,
    /// Whether the certificate identifies another replica set member.
    pub is_member: bool,
}

/// Runtime control of the server's TLS configuration.
pub trait TlsHost: Send + Sync {
    /// Returns the TLS mode: `allowTLS`, `preferTLS` or `requireTLS`.
    fn mode(&self) -> &'static str;

    /// Sets the TLS mode for new connections.
    ///
    /// # Errors
    ///
    /// Fails unless the requested mode is the next stricter one.
    fn set_mode(&self, name: &str) -> Result<(), String>;

    /// Reloads all certificates for new connections. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// Fails, keeping the old certificates, if a file is unusable.
    fn rotate(&self) -> Result<(), String>;

    fn status(&self) -> TlsStatus;
}

/// TLS statistics for `serverStatus`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsStatus {
    /// Connections since startup that used TLS 1.2 and TLS 1.3.
    pub connections: [u64; 2],
    /// The subject of the server's certificate.
    pub subject: String,
    /// Expiry of the server's certificate, in milliseconds since the Unix epoch.
    pub expires_millis: i64,
    pub has_trusted_cas: bool,
}

pub fn tls_not_enabled() -> CommandError {
    CommandError::illegal_operation("TLS is not enabled")
}
