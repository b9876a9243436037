//! Encrypted connections, as commands see them.
//!
//! Owns what a handshake tells of a client, and what an operator may ask of a process that encrypts. TLS
//! itself is the daemon's.

use quire_errors::{Code, CommandError};

/// What the TLS handshake of a connection told of its client.
#[derive(Debug, Default)]
pub struct ClientTls {
    /// The host by which it called this server (SNI).
    pub server_name: Option<String>,
    /// The certificate that it has proven to be its own, if an authority vouches for that.
    pub certificate: Option<ClientCertificate>,
}

/// Whom a certificate names, and what its authority lets him do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// `CN=client,OU=Drivers,O=MDB`: the name of a user of `$external`.
    pub subject: String,
    /// Each with its database; `None` when the certificate says nothing of roles.
    pub roles: Option<Vec<(String, String)>>,
    /// It is that of another member of the set.
    pub is_member: bool,
}

/// A process that encrypts its connections.
pub trait TlsHost: Send + Sync {
    /// Who has to encrypt: `allowTLS`, `preferTLS` or `requireTLS`.
    fn mode(&self) -> &'static str;

    /// Moves on to another mode; whoever is connected stays.
    ///
    /// # Errors
    /// It is not the one that follows, or none.
    fn set_mode(&self, name: &str) -> Result<(), String>;

    /// Reads all certificates anew, for the connections from now on. Waits for a disk.
    ///
    /// # Errors
    /// One of the files cannot be used; all stays as it was.
    fn rotate(&self) -> Result<(), String>;

    fn status(&self) -> TlsStatus;
}

/// What `serverStatus` shows of encryption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsStatus {
    /// Connections since the start by their version of TLS: 1.2 and 1.3.
    pub connections: [u64; 2],
    /// The subject of the server's certificate.
    pub subject: String,
    /// Milliseconds since 1970.
    pub expires_millis: i64,
    pub has_authorities: bool,
}

/// The error for whoever asks something of TLS where there is none.
pub fn not_encrypted() -> CommandError {
    CommandError::new(Code::IllegalOperation, "TLS is not enabled")
}
