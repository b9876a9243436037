//! The interface of wire protocol connections to other servers, which `quire-transport` implements.
//!
//! A network failure has the code `HostUnreachable`, and an invalid reply has `ProtocolError`.

use quire_bson::RawDoc;
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_protocol::{ClientReply, Compressor};
use quire_sasl::{ScramMechanism, Zeroizing};
use std::path::PathBuf;

/// Opens connections to servers outside this replica set.
pub trait Connector: Send + Sync {
    /// Connects to `host:port`, or to the path of a Unix socket.
    fn connect<'a>(
        &'a self,
        address: &'a str,
        tls: Option<&'a OutboundTls>,
    ) -> BoxedFuture<'a, Result<Box<dyn OutboundConnection>>>;
}

/// The connector of a host without a network.
pub(crate) struct NoNetwork;

impl Connector for NoNetwork {
    fn connect<'a>(
        &'a self,
        address: &'a str,
        _: Option<&'a OutboundTls>,
    ) -> BoxedFuture<'a, Result<Box<dyn OutboundConnection>>> {
        let error = CommandError::new(Code::HostUnreachable, format!("no route to {address}"));
        Box::pin(std::future::ready(Err(error)))
    }
}

/// A connection whose replies are validated like requests: framing, size, compression and BSON.
pub trait OutboundConnection: Send + Sync {
    /// Sends a command, which must include `$db`. Returns the reply, even if it reports an error.
    fn exchange<'a>(&'a mut self, command: RawDoc<'a>) -> BoxedFuture<'a, Result<ClientReply>>;

    fn log_in<'a>(&'a mut self, login: OutboundLogin<'a>) -> BoxedFuture<'a, Result<()>>;

    /// Compresses later requests. The handshake must have negotiated the compressor.
    fn set_compressor(&mut self, compressor: Compressor);

    /// Returns whether an exchange has failed or was cancelled. All later exchanges then fail.
    fn is_broken(&self) -> bool;
}

/// The TLS options of a connection string. A client chose the paths, so they are not trusted.
#[derive(Clone, Default)]
pub struct OutboundTls {
    /// The trusted CAs. The default is Mozilla's list of public CAs.
    pub ca_file: Option<PathBuf>,
    pub certificate_key_file: Option<PathBuf>,
    pub key_password: Option<Zeroizing<String>>,
    pub allow_invalid_certificates: bool,
}

#[derive(Clone, Copy)]
pub enum OutboundLogin<'a> {
    Scram(ScramMechanism, PasswordLogin<'a>),
    /// SASL PLAIN, which MongoDB uses for LDAP.
    Plain(PasswordLogin<'a>),
    /// X.509 authentication with the connection's client certificate.
    Certificate,
}

#[derive(Clone, Copy)]
pub struct PasswordLogin<'a> {
    pub database: &'a str,
    pub user: &'a str,
    pub password: &'a str,
}
