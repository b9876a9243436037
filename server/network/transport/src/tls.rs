//! TLS for clients, other members and the HTTP port.
//!
//! Holds the current certificates and TLS mode. Both can change at runtime; existing connections
//! are not affected.

mod configs;
mod detection;
mod expiry;
mod handshake_pool;
mod https_client;
mod limited_socket;
mod membership;
pub(crate) mod outbound;
mod pem_files;
mod server_certificate;
mod stapling;
mod stream;
#[cfg(test)]
mod tests;
mod verifiers;

pub use detection::FirstBytes;
pub use expiry::watch_expiry;
pub use handshake_pool::{HandshakeLane, HandshakePeer, address_queue};
pub(crate) use https_client::https_connector;
pub use stapling::keep_stapled;
pub use stream::MaybeTlsStream;

use configs::TlsConfigs;
use handshake_pool::HandshakePool;
use limited_socket::LimitedSocket;
use parking_lot::RwLock;
use quire_compat::parameters::Parameters;
use quire_config::exit::{BAD_OPTIONS, UNCAUGHT};
use quire_config::{ClusterAuth, TlsMode, TlsProtocol, TlsSettings};
use quire_process::exit::FatalError;
use quire_request::tls::{ClientTls, TlsHost, TlsStatus};
use quire_x509::X509Certificate;
use rustls::ProtocolVersion;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::Acceptor;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor, TlsConnector};

/// TLS handshake timeout, generous enough for a heavily loaded machine.
const HANDSHAKE_MAX: Duration = Duration::from_secs(30);

/// The TLS configuration and statistics of this process.
pub struct TlsContext {
    settings: TlsSettings,
    cluster_auth: ClusterAuth,
    trusts_system: bool,
    mode: RwLock<TlsMode>,
    configs: RwLock<Arc<TlsConfigs>>,
    pool: HandshakePool,
    /// Connections accepted since startup, with TLS 1.2 and TLS 1.3.
    connections: [AtomicU64; 2],
    rotated: Notify,
}

/// An accepted connection, after TLS detection and, if it uses TLS, the handshake.
pub struct AcceptedStream<S> {
    pub stream: MaybeTlsStream<S>,
    /// The bytes already read from the first message of a plaintext connection.
    pub first: FirstBytes,
    pub tls: Option<ClientTls>,
}

/// Why a client connection was not accepted.
#[derive(Debug)]
pub enum TlsAcceptError {
    /// TLS is required, and the client sent plaintext.
    NotEncrypted,
    Failed(io::Error),
}

impl std::fmt::Display for TlsAcceptError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            TlsAcceptError::NotEncrypted => {
                out.write_str("The server is configured to only allow SSL connections")
            }
            TlsAcceptError::Failed(error) => match certificate_is_missing(error) {
                true => out.write_str("No SSL certificate provided by peer; connection rejected"),
                false => write!(out, "{error}"),
            },
        }
    }
}

fn certificate_is_missing(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::NoCertificatesPresented))
}

impl TlsContext {
    /// Loads the configured certificates. Returns `None` if TLS is disabled.
    pub fn open(
        settings: Option<&TlsSettings>,
        parameters: &Parameters,
        cluster_auth: ClusterAuth,
    ) -> Result<Option<Arc<TlsContext>>, FatalError> {
        let Some(settings) = settings else { return Ok(None) };
        let trusts_system = parameters.uses_system_ca();
        let opened = check_authorities(settings, trusts_system)
            .and_then(|()| TlsConfigs::read(settings, trusts_system, cluster_auth));
        let configs = opened.map_err(|why| FatalError::new(BAD_OPTIONS, why))?;
        let pool = HandshakePool::start().map_err(|error| {
            FatalError::new(
                UNCAUGHT,
                format!("cannot start the threads for TLS handshakes: {error}"),
            )
        })?;

        parameters.set_initial_tls_mode(settings.mode.name());
        Ok(Some(Arc::new(TlsContext {
            settings: settings.clone(),
            cluster_auth,
            trusts_system,
            mode: RwLock::new(settings.mode),
            configs: RwLock::new(Arc::new(configs)),
            pool,
            connections: Default::default(),
            rotated: Notify::new(),
        })))
    }

    fn configs(&self) -> Arc<TlsConfigs> {
        self.configs.read().clone()
    }

    fn requires_tls(&self) -> bool {
        *self.mode.read() == TlsMode::Require
    }

    /// Performs the handshake if the `first` bytes read from the socket show that the client uses TLS. Unix socket
    /// clients may use plaintext even if TLS is required.
    pub async fn accept<S>(
        &self,
        socket: S,
        first: FirstBytes,
        peer: HandshakePeer,
    ) -> Result<AcceptedStream<S>, TlsAcceptError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        if !first.is_tls {
            if self.requires_tls() && peer.address.is_some() {
                return Err(TlsAcceptError::NotEncrypted);
            }
            return Ok(AcceptedStream { stream: MaybeTlsStream::Plain(socket), first, tls: None });
        }
        self.handshake(socket, first, peer).await.map_err(TlsAcceptError::Failed)
    }

    async fn handshake<S>(
        &self,
        socket: S,
        first: FirstBytes,
        peer: HandshakePeer,
    ) -> io::Result<AcceptedStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let configs = self.configs();
        let accepting = async move {
            let mut acceptor = Acceptor::default();
            acceptor.read_tls(&mut first.bytes())?;
            let begun = LazyConfigAcceptor::new(acceptor, LimitedSocket::new(socket)).await?;
            let server_name = begun.client_hello().server_name().map(str::to_owned);

            let stream = begun.into_stream(configs.server.clone()).await?;
            let chain = stream.get_ref().1.peer_certificates();
            let certificate = chain.and_then(|chain| configs.client_identity(chain));
            Ok((stream, ClientTls { server_name, certificate }))
        };

        let (stream, client) = timeout(HANDSHAKE_MAX, self.pool.run(peer, accepting)).await??;
        self.count(stream.get_ref().1.protocol_version());
        Ok(AcceptedStream {
            stream: MaybeTlsStream::established(stream),
            first: FirstBytes::default(),
            tls: Some(client),
        })
    }

    /// Counts a connection by TLS version, and logs it if that version is configured to be logged.
    fn count(&self, version: Option<ProtocolVersion>) {
        let (index, protocol, shown) = match version {
            Some(ProtocolVersion::TLSv1_3) => (1, TlsProtocol::V1_3, "TLS 1.3"),
            _ => (0, TlsProtocol::V1_2, "TLS 1.2"),
        };
        if let Some(count) = self.connections.get(index) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        if self.settings.logged.contains(&protocol) {
            tracing::info!(
                target: "NETWORK",
                id = 23_218,
                tlsVersion = shown,
                "Accepted connection with TLS"
            );
        }
    }

    /// Performs the TLS handshake with a client of the HTTP port, within a timeout.
    pub async fn accept_http<S>(
        &self,
        socket: S,
        peer: HandshakePeer,
        time_limit: Duration,
    ) -> io::Result<MaybeTlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let acceptor = TlsAcceptor::from(self.configs().http.clone());
        let accepting = acceptor.accept(LimitedSocket::new(socket));
        let stream = timeout(time_limit, self.pool.run(peer, accepting)).await??;
        Ok(MaybeTlsStream::established(stream))
    }

    pub fn is_required_for_http(&self) -> bool {
        self.requires_tls()
    }

    pub fn requires_client_certificates(&self) -> bool {
        self.settings.needs_client_certificates && self.configs().has_authorities()
    }

    pub fn requires_member_certificates(&self) -> bool {
        self.cluster_auth.needs_certificates()
    }

    /// Performs the client side of a TLS handshake with a member. In `allowTLS` mode the connection
    /// stays plaintext.
    pub async fn connect<S>(&self, host: &str, socket: S) -> io::Result<MaybeTlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        if *self.mode.read() == TlsMode::Allow {
            return Ok(MaybeTlsStream::Plain(socket));
        }
        let configs = self.configs();
        let connector = TlsConnector::from(configs.client.clone());
        let stream = connector.connect(server_name(host)?, LimitedSocket::new(socket)).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        if self.requires_member_certificates() && !configs.is_member_certificate(chain) {
            let message = "the peer's certificate is not a member certificate: its O, OU or DC attributes \
                 differ from this server's";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(MaybeTlsStream::established(stream))
    }
}

/// Extracts from `host:port` the server name to verify the certificate against.
fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let name = name.trim_start_matches('[').trim_end_matches(']').to_owned();
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
    ServerName::try_from(name).map_err(invalid)
}

/// Checks that exactly one source of trusted CAs is configured: a CA file or the system store.
fn check_authorities(settings: &TlsSettings, trusts_system: bool) -> Result<(), String> {
    match (&settings.ca_file, trusts_system) {
        (None, false) => {
            Err("The use of TLS without specifying a chain of trust is no longer supported: set \
                 net.tls.CAFile (--tlsCAFile), or --setParameter tlsUseSystemCA=true"
                .to_owned())
        }
        (Some(_), true) => {
            Err("The use of both a CA File and the System Certificate store is not supported."
                .to_owned())
        }
        _ => Ok(()),
    }
}

/// Returns a certificate's validity period, in milliseconds since the Unix epoch.
fn validity_period(certificate: &CertificateDer<'_>) -> Option<(i64, i64)> {
    X509Certificate::read(certificate).map(|read| read.validity)
}

fn is_valid_at((from, until): (i64, i64), time: UnixTime) -> bool {
    let millis = i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1000);
    (from..=until).contains(&millis)
}

impl TlsHost for TlsContext {
    fn mode(&self) -> &'static str {
        self.mode.read().name()
    }

    fn set_mode(&self, name: &str) -> Result<(), String> {
        let mut mode = self.mode.write();
        let follows = |next: TlsMode| {
            next == *mode
                || matches!(
                    (*mode, next),
                    (TlsMode::Allow, TlsMode::Prefer) | (TlsMode::Prefer, TlsMode::Require)
                )
        };
        match TlsMode::named(name).filter(|next| follows(*next)) {
            Some(next) => *mode = next,
            None => {
                return Err(format!(
                    "Illegal state transition for tlsMode, attempt to change from {} to {name}",
                    mode.name()
                ));
            }
        }
        Ok(())
    }

    fn rotate(&self) -> Result<(), String> {
        let configs = TlsConfigs::read(&self.settings, self.trusts_system, self.cluster_auth)?;
        configs.presented.inherit_staple(&self.configs().presented);
        *self.configs.write() = Arc::new(configs);
        self.rotated.notify_one();
        tracing::info!(target: "NETWORK", id = 4_913_401, "Successfully rotated X509 certificates");
        Ok(())
    }

    fn status(&self) -> TlsStatus {
        let configs = self.configs();
        let presented = configs.presented.current();
        let certificate = presented.cert.first().and_then(|own| X509Certificate::read(own));
        let subject = certificate.as_ref().and_then(X509Certificate::subject);
        TlsStatus {
            connections: self.connections.each_ref().map(|count| count.load(Ordering::Relaxed)),
            subject: subject.map(|subject| subject.text()).unwrap_or_default(),
            expires_millis: certificate.map_or(0, |certificate| certificate.validity.1),
            has_trusted_cas: configs.has_authorities(),
        }
    }
}
