//! Access rules of the web console, which must not admit a client that the database port would
//! reject. See design record 0013.

use quire_clients::listener::Acceptor;
use quire_config::Net;
use quire_transport::tls::TlsContext;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use tokio::runtime::Handle;

pub struct ConsoleAccess {
    /// The names in `net.http.allowedHosts` and `net.bindIp`.
    names: Vec<String>,
    /// The addresses that the database port listens on.
    listening: Vec<IpAddr>,
    is_local_only: bool,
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
        let settings = net.console.as_ref()?;
        let names = settings.allowed_hosts.iter().chain(&net.addresses).cloned().collect();
        Some(Arc::new(Self {
            names,
            listening,
            is_local_only: settings.is_local_only,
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
        if self.is_local_only && bound.ip().is_unspecified() {
            bound.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        if let Some(ip) = self.listening.first().filter(|_| bound.ip().is_unspecified()) {
            bound.set_ip(*ip);
        }
        self.check(bound.ip(), true).map(|()| bound)
    }

    /// Applies the database port's address and TLS requirements. The error names the remedy.
    pub(crate) fn check(&self, reached: IpAddr, is_encrypted: bool) -> Result<(), String> {
        let reached = reached.to_canonical();
        if self.is_local_only && !reached.is_loopback() {
            return Err(format!(
                "The console is unavailable at {reached} because net.http.consoleLocalOnly is set; \
                 forward the port, for example with ssh or kubectl"
            ));
        }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn local_only_console_rejects_other_addresses() {
        for is_local_only in [false, true] {
            let console = ConsoleAccess {
                names: Vec::new(),
                listening: vec![Ipv4Addr::UNSPECIFIED.into()],
                is_local_only,
                tls: None,
                acceptor: OnceLock::new(),
                client_runtime: Handle::current(),
            };

            assert!(console.check(Ipv4Addr::LOCALHOST.into(), false).is_ok());
            assert_eq!(console.check([10, 0, 0, 1].into(), false).is_err(), is_local_only);
        }
    }
}
