//! Access rules of the web console, which must not admit a client that the database port would
//! reject. See design record 0013.

use quire_clients::listener::Acceptor;
use quire_config::Net;
use quire_transport::tls::TlsContext;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;

pub struct ConsoleAccess {
    /// The names in `net.http.allowedHosts` and `net.bindIp`.
    names: Vec<String>,
    /// The addresses that the database port listens on.
    listening: Vec<IpAddr>,
    tls: Option<Arc<TlsContext>>,
    /// Set once the database port accepts clients.
    pub acceptor: OnceLock<Acceptor>,
    /// Executes the console's commands, which must not block the HTTP port's thread.
    pub(crate) client_runtime: Handle,
}

impl ConsoleAccess {
    /// Returns `None` if the console is disabled. Must be called on the runtime that serves clients.
    pub fn of(
        net: &Net,
        listening: Vec<IpAddr>,
        tls: Option<Arc<TlsContext>>,
    ) -> Option<Arc<Self>> {
        let allowed = &net.console.as_ref()?.allowed_hosts;
        let names = allowed.iter().chain(&net.addresses).cloned().collect();
        Some(Arc::new(Self {
            names,
            listening,
            tls,
            acceptor: OnceLock::new(),
            client_runtime: Handle::current(),
        }))
    }

    pub(crate) fn allows_host(&self, name: &str) -> bool {
        self.names.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// Returns an address of the console, given the HTTP listener's, or why it is unavailable.
    pub fn address(&self, mut bound: SocketAddr) -> Result<SocketAddr, String> {
        if let Some(ip) = self.listening.first().filter(|_| bound.ip().is_unspecified()) {
            bound.set_ip(*ip);
        }
        self.check(bound.ip(), true).map(|()| bound)
    }

    /// Applies the database port's address and TLS requirements. The error names the remedy.
    pub(crate) fn check(&self, reached: IpAddr, is_encrypted: bool) -> Result<(), String> {
        let reached = reached.to_canonical();
        let covers = |bound: &IpAddr| {
            *bound == reached || (bound.is_unspecified() && (bound.is_ipv6() || reached.is_ipv4()))
        };
        if !self.listening.iter().any(covers) {
            return Err(format!(
                "The console is unavailable at {reached} because the database port does not listen \
                 on that address; add it to net.bindIp (--bind_ip)"
            ));
        }
        // In the other TLS modes, the database port accepts plaintext clients.
        let Some(tls) = self.tls.as_ref().filter(|tls| tls.is_required_for_http()) else {
            return Ok(());
        };
        if tls.requires_client_certificates() {
            let message = "The console is unavailable because the server requires client \
                certificates; set net.tls.allowConnectionsWithoutCertificates to use it";
            return Err(message.to_owned());
        }
        if !is_encrypted {
            return Err("The server requires TLS; open the console with https://".to_owned());
        }
        Ok(())
    }
}
