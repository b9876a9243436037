//! Finds the primary of a remote deployment, and opens authenticated connections to it.

use super::APP_NAME;
use super::membership::{KnownMembership, strings};
use super::options::RemoteOptions;
use crate::error::{is_transient, transient};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use quire_bson::{DocBuf, RawDoc, RawValue, doc};
use quire_errors::{CommandError, Result};
use quire_protocol::{ClientReply, Compressor};
use quire_request::outbound::{Connector, OutboundConnection};
use quire_sasl::ScramMechanism;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const PROBES_MAX: usize = 256;

pub(super) struct Discovery {
    connector: &'static dyn Connector,
    options: RemoteOptions,
    membership: Mutex<KnownMembership>,
    /// The server that was selected last.
    selected: Mutex<Option<String>>,
}

/// A connection to one server.
pub(super) struct ServerLink {
    pub(super) address: String,
    pub(super) wire: Box<dyn OutboundConnection>,
}

/// A new connection that has not logged in, and the server's description of itself.
struct Handshake {
    link: ServerLink,
    hello: ClientReply,
}

impl Discovery {
    pub(super) fn new(connector: &'static dyn Connector, options: RemoteOptions) -> Discovery {
        let membership =
            Mutex::new(KnownMembership::new(options.replica_set.clone(), options.seeds.len()));
        Discovery { connector, options, membership, selected: Mutex::default() }
    }

    /// Connects and logs in to the primary. Waits for an election if there is none.
    pub(super) async fn connect(&self) -> Result<ServerLink> {
        let Handshake { mut link, hello } = self.select().await?;
        *self.selected.lock() = Some(link.address.clone());

        let mut mechanisms = strings(hello.body(), "saslSupportedMechs");
        let has_sha256 = mechanisms.any(|name| name == ScramMechanism::Sha256.name());
        let negotiated = if has_sha256 { ScramMechanism::Sha256 } else { ScramMechanism::Sha1 };
        if let Some(login) = self.options.login(negotiated)? {
            self.with_timeout(link.wire.log_in(login)).await?;
        }

        if let Some(compressor) =
            strings(hello.body(), "compression").find_map(Compressor::from_name)
        {
            link.wire.set_compressor(compressor);
        }
        Ok(link)
    }

    /// Returns whether a connection still works, and its server is still the primary.
    pub(super) async fn is_current(&self, link: &mut ServerLink) -> bool {
        let command = DocBuf::from(&doc! { "isMaster": 1, "$db": "admin" });
        let reply = self.with_timeout(link.wire.exchange(command.as_raw())).await;
        let Ok(hello) = reply else { return false };

        self.learn_members(hello.body());
        self.is_suitable(hello.body())
    }

    /// Waits until a server stops responding to new connections, and returns the error.
    pub(super) async fn wait_for_outage(&self, address: &str) -> CommandError {
        loop {
            sleep(self.options.connect_timeout).await;
            if let Err(error) = self.handshake(address).await {
                return error;
            }
        }
    }

    /// Prefers the previous server, because each `mongos` reports only its own operations.
    async fn select(&self) -> Result<Handshake> {
        let previous = self.selected.lock().clone();
        if let Some(address) = previous
            && let Ok(handshake) = self.handshake(&address).await
            && self.is_suitable(handshake.hello.body())
        {
            return Ok(handshake);
        }
        self.search().await
    }

    /// Probes all hosts concurrently and repeatedly, until one is suitable or the time is up.
    async fn search(&self) -> Result<Handshake> {
        let probe = |address: String, delay| async move {
            sleep(delay).await;
            let outcome = self.handshake(&address).await;
            (address, outcome)
        };
        let mut deadline = pin!(sleep(self.options.selection_timeout));
        let mut probes = FuturesUnordered::new();
        let mut probed = BTreeSet::new();
        let mut last_problem = "no server replied".to_owned();

        loop {
            let mut hosts = self.membership.lock().members().clone();
            hosts.extend(self.options.seeds.iter().cloned());
            for address in hosts {
                if probed.len() < PROBES_MAX && !probed.contains(&address) {
                    probed.insert(address.clone());
                    probes.push(probe(address, Duration::ZERO));
                }
            }

            let (address, outcome) = tokio::select! {
                Some(finished) = probes.next() => finished,
                () = &mut deadline => return Err(transient(format!("found no primary: {last_problem}"))),
            };
            last_problem = match outcome {
                Ok(handshake) if self.is_suitable(handshake.hello.body()) => return Ok(handshake),
                Ok(_) => format!("{address} is not the primary of the requested replica set"),
                Err(error) if is_transient(&error) => format!("{address}: {}", error.message()),
                Err(error) if probes.is_empty() => return Err(error),
                Err(error) => {
                    last_problem = format!("{address}: {}", error.message());
                    continue;
                }
            };
            probes.push(probe(address, PROBE_INTERVAL));
        }
    }

    async fn handshake(&self, address: &str) -> Result<Handshake> {
        let connecting = self.connector.connect(address, self.options.tls.as_ref());
        let mut wire = self.with_timeout(connecting).await?;
        let hello = self.with_timeout(wire.exchange(self.first_hello().as_raw())).await?;

        self.learn_members(hello.body());
        Ok(Handshake { link: ServerLink { address: address.to_owned(), wire }, hello })
    }

    fn first_hello(&self) -> DocBuf {
        let compressors: Vec<_> =
            self.options.compressors.iter().copied().map(Compressor::name).collect();
        let mut command = doc! {
            "isMaster": 1,
            "client": {
                "application": { "name": APP_NAME },
                "driver": { "name": "quire", "version": env!("CARGO_PKG_VERSION") },
                "os": { "type": std::env::consts::OS },
            },
            "compression": compressors,
            "$db": "admin",
        };
        if let Some(login) = self.options.password_login() {
            command.insert("saslSupportedMechs", format!("{}.{}", login.database, login.user));
        }
        DocBuf::from(&command)
    }

    fn learn_members(&self, hello: RawDoc<'_>) {
        if !self.options.is_direct {
            self.membership.lock().learn(hello);
        }
    }

    fn is_suitable(&self, hello: RawDoc<'_>) -> bool {
        let is_primary = hello.get("ismaster").and_then(RawValue::as_bool) == Some(true);
        self.membership.lock().includes(hello) && (is_primary || self.options.is_direct)
    }

    async fn with_timeout<T>(&self, step: impl Future<Output = Result<T>>) -> Result<T> {
        let outcome = timeout(self.options.connect_timeout, step).await;
        outcome.map_err(|_| transient("the server did not respond in time"))?
    }
}
