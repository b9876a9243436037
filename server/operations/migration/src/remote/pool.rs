//! A pool of connections to the primary of a remote deployment.
//!
//! Instead of monitoring the topology, the pool confirms at each checkout that the connection's
//! server is still the primary. A former primary would accept some commands, such as `fsync`.

use super::check_reply;
use super::discovery::{Discovery, ServerLink};
use crate::document::reopen;
use crate::error::transient;
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp};
use quire_errors::Result;
use quire_protocol::ClientReply;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::timeout;

const IDLE_CONNECTIONS_MAX: usize = 8;

const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct ConnectionPool {
    discovery: Discovery,
    idle: Mutex<Vec<ServerLink>>,
    /// The highest signed `$clusterTime` received. Requests carry it, so that a server accepts the
    /// timestamps that another server of the deployment has reported.
    cluster_time: Mutex<Option<DocBuf>>,
}

impl ConnectionPool {
    pub(super) fn new(discovery: Discovery) -> ConnectionPool {
        ConnectionPool { discovery, idle: Mutex::default(), cluster_time: Mutex::default() }
    }

    pub(super) async fn check_out(self: &Arc<Self>) -> Result<PooledConnection> {
        let idle = self.idle.lock().pop();
        if let Some(mut link) = idle {
            if self.discovery.is_current(&mut link).await {
                return Ok(PooledConnection { pool: self.clone(), link: Some(link) });
            }
            self.idle.lock().clear();
        }

        let link = self.discovery.connect().await?;
        Ok(PooledConnection { pool: self.clone(), link: Some(link) })
    }

    fn build_request(&self, database: &str, command: DocBuf) -> DocBuf {
        let mut request = reopen(command);
        request.append_str("$db", database);
        if let Some(cluster_time) = &*self.cluster_time.lock() {
            request.append_doc("$clusterTime", cluster_time.as_raw());
        }
        request.finish()
    }

    fn advance_cluster_time(&self, reply: RawDoc<'_>) {
        let Some(received) = reply.get("$clusterTime").and_then(RawValue::as_document) else {
            return;
        };

        let mut highest = self.cluster_time.lock();
        let known = highest.as_ref().and_then(|known| timestamp_in(known.as_raw(), "clusterTime"));
        if timestamp_in(received, "clusterTime") > known {
            *highest = Some(received.into());
        }
    }
}

/// A connection that returns to its pool when it is dropped, unless it is broken.
pub(super) struct PooledConnection {
    pool: Arc<ConnectionPool>,
    /// `None` once the connection has been released.
    link: Option<ServerLink>,
}

impl PooledConnection {
    /// Runs a command. Errors in the reply are returned as `Err`.
    pub(super) async fn run(&mut self, database: &str, command: DocBuf) -> Result<ClientReply> {
        let link = self.link.as_mut().ok_or_else(|| transient("the connection was released"))?;
        let request = self.pool.build_request(database, command);

        // A command such as an index build has no time limit, but its server must stay responsive.
        let reply = tokio::select! {
            biased;
            reply = link.wire.exchange(request.as_raw()) => reply?,
            error = self.pool.discovery.wait_for_outage(&link.address) => return Err(error),
        };

        self.pool.advance_cluster_time(reply.body());
        check_reply(reply.body())?;
        Ok(reply)
    }

    /// Releases the connection, and frees its cursor or transaction with a command in the
    /// background. A failure is ignored, because MongoDB also expires them.
    pub(super) fn release_with_cleanup(&mut self, database: String, command: Document) {
        self.release();

        let Ok(runtime) = Handle::try_current() else { return };
        let pool = self.pool.clone();
        runtime.spawn(timeout(CLEANUP_TIMEOUT, async move {
            pool.check_out().await?.run(&database, DocBuf::from(&command)).await
        }));
    }

    fn release(&mut self) {
        let link = self.link.take().filter(|link| !link.wire.is_broken());
        let mut idle = self.pool.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.extend(link);
        }
    }
}

impl Drop for PooledConnection {
    fn drop(&mut self) {
        self.release();
    }
}

pub(super) fn timestamp_in(document: RawDoc<'_>, name: &str) -> Option<Timestamp> {
    match document.get(name)? {
        RawValue::Timestamp { time, increment } => Some(Timestamp { time, increment }),
        _ => None,
    }
}
