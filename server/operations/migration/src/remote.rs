//! A client for a remote MongoDB or Quire deployment.
//!
//! It does not use the connections of MongoDB's driver, which decodes replies without Quire's
//! limits; see design record 0025. The main entry points return boxed futures, because an
//! `async fn` is compiled again in every crate that awaits it.

mod background_request;
mod cursor;
mod deployment;
mod discovery;
mod membership;
mod options;
mod pool;
mod transaction;

pub(crate) use background_request::BackgroundRequest;
pub(crate) use cursor::{CursorBatch, RemoteCursor};
pub(crate) use deployment::{Deployment, DeploymentKind, SourceVersion};
pub(crate) use transaction::RemoteTransaction;

use crate::document::documents_in;
use crate::error::{malformed, transient};
use discovery::Discovery;
use options::RemoteOptions;
use parking_lot::Mutex;
use pool::{ConnectionPool, timestamp_in};
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp, as_exact_i64, doc};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_request::outbound::Connector;
use std::sync::Arc;
use transaction::RemoteSession;

/// The `appName` of the migration's connections, which identifies its own operations in MongoDB.
pub(crate) const APP_NAME: &str = "quired migrate";

const ERROR_CHARS_MAX: usize = 2000;

/// A connection pool for a MongoDB or Quire deployment, which sends all commands to the primary.
///
/// Its errors never quote the connection string, which may contain a password.
#[derive(Clone)]
pub struct Remote {
    pool: Arc<ConnectionPool>,
    /// The session for the next transaction. It is reused, because MongoDB stores each session.
    idle_session: Arc<Mutex<Option<RemoteSession>>>,
    /// The hosts of the connection string, separated by commas.
    pub(crate) hosts: String,
}

impl Remote {
    /// Creates a client for a connection string. An unreachable server is not detected until the
    /// first command.
    pub fn connect<'a>(
        connector: &'static dyn Connector,
        uri: &'a str,
    ) -> BoxedFuture<'a, Result<Remote>> {
        Box::pin(async move {
            let options = RemoteOptions::parse(uri).await?;
            let hosts = options.seeds.join(",");
            let pool = Arc::new(ConnectionPool::new(Discovery::new(connector, options)));

            Ok(Remote { pool, idle_session: Arc::default(), hosts })
        })
    }

    /// Runs a command. Write errors and write concern errors in the reply are returned as `Err`.
    pub async fn run(&self, database: &str, command: Document) -> Result<Document> {
        self.run_raw(database, DocBuf::from(&command), None).await
    }

    /// Runs a command that is already encoded as BSON, optionally inside a transaction.
    pub(crate) fn run_raw<'a>(
        &'a self,
        database: &'a str,
        command: DocBuf,
        transaction: Option<&'a mut RemoteTransaction>,
    ) -> BoxedFuture<'a, Result<Document>> {
        Box::pin(async move {
            let reply = match transaction {
                Some(transaction) => transaction.run(database, command).await?,
                None => self.pool.check_out().await?.run(database, command).await?,
            };
            Ok(reply.body().to_document())
        })
    }

    /// Runs a command without decoding its reply, and returns the reply's `operationTime`.
    pub(crate) async fn run_for_time(
        &self,
        database: &str,
        command: Document,
    ) -> Result<Timestamp> {
        let command = DocBuf::from(&command);
        let reply = self.pool.check_out().await?.run(database, command).await?;
        timestamp_in(reply.body(), "operationTime")
            .ok_or_else(|| transient("MongoDB reported no cluster time"))
    }

    /// Runs the `hello` command under its old name, `isMaster`, which all MongoDB versions accept.
    pub(crate) async fn hello(&self) -> Result<Document> {
        self.run("admin", doc! { "isMaster": 1 }).await
    }

    /// Returns an oplog timestamp at or after every write that this client's reads have seen.
    pub(crate) async fn cluster_time(&self) -> Result<Timestamp> {
        self.run_for_time("admin", doc! { "ping": 1 }).await
    }

    /// Writes a no-op to the oplog, on every shard if the deployment is sharded. Returns a
    /// timestamp later than every write that was acknowledged before the call.
    pub(crate) async fn append_oplog_note(&self) -> Result<Timestamp> {
        let command =
            doc! { "appendOplogNote": 1, "data": { "msg": APP_NAME }, "writeConcern": { "w": 1 } };
        self.run_for_time("admin", command).await
    }

    /// Returns the connected user and its privileges (`connectionStatus.authInfo`), or `None` if
    /// the connection is not authenticated.
    pub(crate) async fn auth_info(&self) -> Result<Option<Document>> {
        let command = doc! { "connectionStatus": 1, "showPrivileges": true };
        let reply = self.run("admin", command).await?;

        let info = reply.get_document("authInfo").map_err(|_| malformed("connection status"))?;
        let is_authenticated = documents_in(info, "authenticatedUsers").next().is_some();
        Ok(is_authenticated.then(|| info.clone()))
    }
}

/// Fails if a reply contains a command error, a write error or a write concern error.
pub(crate) fn check_reply(reply: RawDoc<'_>) -> Result<()> {
    let array = |name| reply.get(name).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);

    let is_ok = reply.get("ok").and_then(as_exact_i64) == Some(1) && reply.get("errmsg").is_none();
    let command_error = (!is_ok).then_some(reply);
    let write_error = array("writeErrors").nth(0).and_then(|first| first.value().as_document());
    let write_concern_error = reply.get("writeConcernError").and_then(RawValue::as_document);
    let Some(error) = command_error.or(write_error).or(write_concern_error) else { return Ok(()) };

    let message = error.get("errmsg").and_then(RawValue::as_str).unwrap_or_default();
    let message = format!("{message:.ERROR_CHARS_MAX$}");
    let mut labels = array("errorLabels").iter().filter_map(|label| label.value().as_str());
    if labels.any(|label| matches!(label, "TransientTransactionError" | "RetryableWriteError")) {
        return Err(transient(message));
    }

    let code = match error.get("code") {
        Some(RawValue::Int32(number)) => Code::from_number(number),
        _ => Code::UnknownError,
    };
    Err(CommandError::new(code, message))
}
