//! A client for a remote deployment, built on MongoDB's Rust driver.
//!
//! All driver calls are in this module, and use raw BSON commands. The main entry points return
//! boxed futures: an `async fn` is compiled again in every crate that awaits it, together with the
//! driver's large generic futures.

mod background_request;
mod cursor;
mod deployment;

pub(crate) use background_request::BackgroundRequest;
pub(crate) use cursor::{CursorBatch, RemoteCursor};
pub(crate) use deployment::{Deployment, DeploymentKind, SourceVersion};

use crate::document::documents_in;
use crate::error::{fatal, malformed, transient};
use mongodb::bson::RawDocumentBuf;
use mongodb::error::{Error, ErrorKind, TRANSIENT_TRANSACTION_ERROR};
use mongodb::options::{ClientOptions, ConnectionString, WriteConcern};
use mongodb::{Client, ClientSession};
use quire_bson::{DocBuf, Document, Timestamp, doc};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use std::time::Duration;

/// The `appName` of the migration's connections, which identifies its own operations in MongoDB.
pub(crate) const APP_NAME: &str = "quired migrate";

const SERVER_SELECTION_TIMEOUT: Duration = Duration::from_secs(10);

const UNKNOWN_ERROR_CODE: i32 = 8;

/// A connection pool for a MongoDB or Quire deployment, which sends all commands to the primary.
///
/// Its errors never quote the connection string, which may contain a password.
#[derive(Clone)]
pub struct Remote {
    client: Client,
    /// The hosts of the connection string, separated by commas.
    pub(crate) hosts: String,
}

impl Remote {
    /// Creates a client for a connection string. An unreachable server is not detected until the
    /// first command.
    pub fn connect(uri: &str) -> BoxedFuture<'_, Result<Remote>> {
        Box::pin(async move {
            let options = client_options(uri).await?;
            let hosts: Vec<_> = options.hosts.iter().map(ToString::to_string).collect();
            let client = Client::with_options(options).map_err(from_driver_error)?;

            Ok(Remote { client, hosts: hosts.join(",") })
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
            let database = self.client.database(database);
            let mut request = database.run_raw_command(to_driver_document(command)?);
            if let Some(transaction) = transaction {
                request = request.session(&mut transaction.session);
            }

            let reply = request.await.map_err(from_driver_error)?;
            check_reply(&reply)?;
            Ok(reply)
        })
    }

    pub(crate) async fn start_transaction(&self) -> Result<RemoteTransaction> {
        let mut session = self.client.start_session().await.map_err(from_driver_error)?;
        session.start_transaction().await.map_err(from_driver_error)?;
        Ok(RemoteTransaction { session })
    }

    /// Runs the `hello` command under its old name, `isMaster`, which all MongoDB versions accept.
    pub(crate) async fn hello(&self) -> Result<Document> {
        self.run("admin", doc! { "isMaster": 1 }).await
    }

    /// Returns an oplog timestamp at or after every write that this client's reads have seen.
    pub(crate) async fn cluster_time(&self) -> Result<Timestamp> {
        let reply = self.run("admin", doc! { "ping": 1 }).await?;
        operation_time(&reply)
    }

    /// Writes a no-op to the oplog, on every shard if the deployment is sharded. Returns a
    /// timestamp later than every write that was acknowledged before the call.
    pub(crate) async fn append_oplog_note(&self) -> Result<Timestamp> {
        let command =
            doc! { "appendOplogNote": 1, "data": { "msg": APP_NAME }, "writeConcern": { "w": 1 } };
        let reply = self.run("admin", command).await?;
        operation_time(&reply)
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

/// An open transaction in MongoDB. Dropping it without a commit aborts it.
pub(crate) struct RemoteTransaction {
    session: ClientSession,
}

impl RemoteTransaction {
    pub(crate) async fn commit(mut self) -> Result<()> {
        self.session.commit_transaction().await.map_err(from_driver_error)
    }
}

async fn client_options(uri: &str) -> Result<ClientOptions> {
    let parsed = ConnectionString::parse(uri).map_err(|_| {
        CommandError::failed_to_parse(
            "invalid connection string: expected mongodb://[user:password@]host/?options, with \
             special characters percent-encoded",
        )
    })?;
    let mut options = ClientOptions::parse(parsed).await.map_err(from_driver_error)?;
    options.server_selection_timeout.get_or_insert(SERVER_SELECTION_TIMEOUT);

    // The connection string may be an application's. Override its preferences, because a migration
    // must read from the primary and write to a majority.
    options.app_name = Some(APP_NAME.to_owned());
    options.selection_criteria = None;
    options.read_concern = None;
    options.min_pool_size = None;
    options.write_concern = Some(WriteConcern::majority());
    Ok(options)
}

fn operation_time(reply: &Document) -> Result<Timestamp> {
    reply.get_timestamp("operationTime").map_err(|_| transient("MongoDB reported no cluster time"))
}

/// Fails if a reply contains a command error, a write error or a write concern error.
pub(crate) fn check_reply(reply: &Document) -> Result<()> {
    let command_error = reply.contains_key("errmsg").then_some(reply);
    let write_error = documents_in(reply, "writeErrors").next();
    let write_concern_error = reply.get_document("writeConcernError").ok();
    let Some(error) = command_error.or(write_error).or(write_concern_error) else { return Ok(()) };

    let code = Code::from_number(error.get_i32("code").unwrap_or(UNKNOWN_ERROR_CODE));
    Err(CommandError::new(code, error.get_str("errmsg").unwrap_or_default()))
}

fn to_driver_document(command: DocBuf) -> Result<RawDocumentBuf> {
    RawDocumentBuf::from_bytes(command.into_bytes()).map_err(|error| fatal(error.to_string()))
}

/// Converts a driver error. Server errors keep their code, configuration errors become fatal, and
/// the rest, such as network failures and transaction conflicts, become transient.
fn from_driver_error(error: Error) -> CommandError {
    if error.contains_label(TRANSIENT_TRANSACTION_ERROR) {
        return transient(error.kind.to_string());
    }

    match &*error.kind {
        ErrorKind::Command(failure) => {
            CommandError::new(Code::from_number(failure.code), failure.message.clone())
        }
        ErrorKind::Authentication { message, .. } => {
            CommandError::new(Code::AuthenticationFailed, message.clone())
        }
        ErrorKind::InvalidArgument { .. }
        | ErrorKind::InvalidTlsConfig { .. }
        | ErrorKind::IncompatibleServer { .. }
        | ErrorKind::Bson(_) => fatal(error.kind.to_string()),
        _ => transient(error.kind.to_string()),
    }
}
