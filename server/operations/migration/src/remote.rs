//! A connection to a deployment through MongoDB's Rust driver.

use crate::error::{fatal, malformed, transient};
use futures_util::StreamExt;
use mongodb::bson::RawDocumentBuf;
use mongodb::error::{Error, ErrorKind, TRANSIENT_TRANSACTION_ERROR};
use mongodb::options::{ClientOptions, ConnectionString, WriteConcern};
use mongodb::raw_batch_cursor::{RawBatch, RawBatchCursor};
use mongodb::{Client, ClientSession};
use quire_bson::{Bson, DocBuf, Document, DocumentLimits, RawDoc, Timestamp, doc, validate};
use quire_errors::{Code, CommandError, Result};
use std::time::Duration;
use tokio::task::JoinHandle;

pub(crate) const APP_NAME: &str = "quired migrate";

const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a tailable cursor waits for new documents before it returns an empty batch.
const AWAIT_TIME: Duration = Duration::from_millis(50);

/// Commands always go to the primary. Errors never quote the connection string.
#[derive(Clone)]
pub struct Remote {
    client: Client,
    pub(crate) hosts: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeploymentKind {
    Standalone,
    ReplicaSet,
    Sharded,
}

#[derive(Clone, Copy)]
pub(crate) struct Deployment {
    pub(crate) topology: DeploymentKind,
    /// The feature compatibility version or, if that is unavailable, the binary's version.
    pub(crate) version: (u32, u32),
}

impl Remote {
    pub async fn connect(uri: &str) -> Result<Remote> {
        let parsed = ConnectionString::parse(uri).map_err(|_| {
            CommandError::failed_to_parse(
                "invalid connection string: expected mongodb://[user:password@]host/?options, with \
                 special characters percent-encoded",
            )
        })?;
        let mut options = ClientOptions::parse(parsed).await.map_err(convert)?;
        options.app_name = Some(APP_NAME.to_owned());
        options.server_selection_timeout.get_or_insert(SELECTION_TIMEOUT);
        (options.selection_criteria, options.read_concern, options.min_pool_size) =
            (None, None, None);
        options.write_concern = Some(WriteConcern::majority());
        let hosts = options.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        Ok(Remote { client: Client::with_options(options).map_err(convert)?, hosts })
    }

    /// Runs a command. Write errors and write concern errors are returned as errors.
    pub async fn run(&self, database: &str, command: Document) -> Result<Document> {
        self.run_raw(database, DocBuf::from(&command), None).await
    }

    pub(crate) async fn run_raw(
        &self,
        database: &str,
        command: DocBuf,
        transaction: Option<&mut RemoteTransaction>,
    ) -> Result<Document> {
        let database = self.client.database(database);
        let mut action = database.run_raw_command(raw(command)?);
        if let Some(RemoteTransaction(session)) = transaction {
            action = action.session(session);
        }
        checked(action.await.map_err(convert)?)
    }

    pub(crate) async fn begin(&self) -> Result<RemoteTransaction> {
        let mut session = self.client.start_session().await.map_err(convert)?;
        session.start_transaction().await.map_err(convert)?;
        Ok(RemoteTransaction(session))
    }

    /// Runs a command that returns a cursor. Its `batchSize` also applies to later batches.
    pub(crate) async fn open(&self, database: &str, command: DocBuf) -> Result<RemoteCursor> {
        let body = command.as_raw();
        let size = body.get("batchSize").and_then(quire_bson::as_exact_i64);
        let is_stream = body.get("aggregate").is_some_and(|it| it.is_number())
            && body
                .get("pipeline")
                .and_then(|it| it.as_array()?.get("0")?.as_document()?.get("$changeStream"))
                .is_some();
        let awaits = is_stream || body.get("awaitData").is_some();
        let database = self.client.database(database);
        let mut action = database.run_raw_cursor_command(raw(command)?);
        if let Some(size) = size.and_then(|size| u32::try_from(size).ok()) {
            action = action.batch_size(size);
        }
        if awaits {
            action = action.max_time(AWAIT_TIME);
        }
        Ok(RemoteCursor(Box::pin(action.batch()).await.map_err(convert)?))
    }

    /// Returns all results of a command, which must be few.
    pub(crate) async fn all(&self, database: &str, command: Document) -> Result<Vec<DocBuf>> {
        let (mut cursor, mut all) =
            (self.open(database, DocBuf::from(&command)).await?, Vec::new());
        while let Some(batch) = cursor.next().await? {
            all.extend(batch.documents()?.into_iter().map(DocBuf::from));
        }
        Ok(all)
    }

    pub(crate) async fn hello(&self) -> Result<Document> {
        self.run("admin", doc! { "isMaster": 1 }).await
    }

    pub(crate) async fn deployment(&self) -> Result<Deployment> {
        let hello = self.hello().await?;
        let topology = match hello.get_str("msg") {
            Ok("isdbgrid") => DeploymentKind::Sharded,
            _ if hello.contains_key("setName") => DeploymentKind::ReplicaSet,
            _ => DeploymentKind::Standalone,
        };
        let parameter = doc! { "getParameter": 1, "featureCompatibilityVersion": 1 };
        let reported = match self.run("admin", parameter).await {
            Ok(reply) => {
                reply.get_document("featureCompatibilityVersion").cloned().unwrap_or(reply)
            }
            Err(error)
                if crate::error::is_transient(&error) && topology != DeploymentKind::Sharded =>
            {
                return Err(error);
            }
            Err(_) => self.run("admin", doc! { "buildInfo": 1 }).await?,
        };
        let text = reported.get_str("version").unwrap_or_default();
        let mut parts = text.split('.').filter_map(|part| part.parse().ok());
        let version = parts.next().zip(parts.next()).ok_or_else(|| malformed("version"))?;
        Ok(Deployment { topology, version })
    }

    /// Returns a time that is not before any change that this connection has observed.
    pub(crate) async fn cluster_time(&self) -> Result<Timestamp> {
        operation_time(&self.run("admin", doc! { "ping": 1 }).await?)
    }

    /// Writes a no-op on every shard. Returns a time after every write acknowledged before the call.
    pub(crate) async fn write_note(&self) -> Result<Timestamp> {
        let note =
            doc! { "appendOplogNote": 1, "data": { "msg": APP_NAME }, "writeConcern": { "w": 1 } };
        operation_time(&self.run("admin", note).await?)
    }

    /// Returns `connectionStatus.authInfo`, or `None` if the connection is not authenticated.
    pub(crate) async fn login(&self) -> Result<Option<Document>> {
        let reply =
            self.run("admin", doc! { "connectionStatus": 1, "showPrivileges": true }).await?;
        let info = reply.get_document("authInfo").map_err(|_| malformed("connection status"))?;
        Ok(documents_in(info, "authenticatedUsers").next().map(|_| info.clone()))
    }
}

fn operation_time(reply: &Document) -> Result<Timestamp> {
    reply.get_timestamp("operationTime").map_err(|_| transient("MongoDB reported no cluster time"))
}

/// Iterates over the documents in an array field.
pub(crate) fn documents_in<'a>(
    doc: &'a Document,
    name: &str,
) -> impl Iterator<Item = &'a Document> + use<'a> {
    doc.get(name).and_then(Bson::as_array).into_iter().flatten().filter_map(Bson::as_document)
}

/// Aborts when dropped.
pub(crate) struct RemoteTransaction(ClientSession);

impl RemoteTransaction {
    pub(crate) async fn commit(mut self) -> Result<()> {
        self.0.commit_transaction().await.map_err(convert)
    }
}

pub(crate) struct RemoteCursor(RawBatchCursor);

impl RemoteCursor {
    pub(crate) async fn next(&mut self) -> Result<Option<CursorBatch>> {
        Ok(self.0.next().await.transpose().map_err(convert)?.map(CursorBatch))
    }
}

pub(crate) struct CursorBatch(RawBatch);

impl CursorBatch {
    pub(crate) fn documents(&self) -> Result<Vec<RawDoc<'_>>> {
        let mut documents = Vec::new();
        for value in self.0.doc_slices().map_err(convert)? {
            let doc =
                value.ok().and_then(|it| it.as_document()).ok_or_else(|| malformed("batch"))?;
            documents.push(validate(doc.as_bytes(), DocumentLimits::default()).map_err(|why| {
                let id = doc.get("_id").ok().flatten().and_then(|id| Bson::try_from(id).ok());
                let id = id.map(|id| format!(" with _id {id}")).unwrap_or_default();
                fatal(format!("Quire cannot store the document{id}: {why}"))
            })?);
        }
        Ok(documents)
    }

    pub(crate) fn count_up_to(&self, limit: usize) -> usize {
        self.0.doc_slices().map_or(0, |documents| documents.into_iter().take(limit).count())
    }

    pub(crate) fn is_last(&self) -> bool {
        let cursor = self.0.as_raw_document().get_document("cursor");
        cursor.and_then(|cursor| cursor.get_i64("id")).is_ok_and(|id| id == 0)
    }

    pub(crate) fn operation_time(&self) -> Option<Timestamp> {
        self.0.as_raw_document().get_timestamp("operationTime").ok()
    }

    pub(crate) fn resume_token(&self) -> Option<&str> {
        let cursor = self.0.as_raw_document().get_document("cursor").ok()?;
        cursor.get_document("postBatchResumeToken").ok()?.get_str("_data").ok()
    }
}

/// A request that runs while its owner does other work, and is cancelled when dropped.
pub(crate) struct Background<T>(JoinHandle<T>);

impl<T: Send + 'static> Background<T> {
    pub(crate) fn start(work: impl Future<Output = T> + Send + 'static) -> Background<T> {
        Background(tokio::spawn(work))
    }

    /// The timeout detects a connection that died silently.
    pub(crate) async fn finish(&mut self) -> Result<T> {
        let outcome = tokio::time::timeout(Duration::from_secs(120), &mut self.0).await;
        outcome.ok().and_then(Result::ok).ok_or_else(|| transient("MongoDB did not reply in time"))
    }
}

impl<T> Drop for Background<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn raw(command: DocBuf) -> Result<RawDocumentBuf> {
    RawDocumentBuf::from_bytes(command.into_bytes()).map_err(|error| fatal(error.to_string()))
}

/// Converts the first error in a reply.
pub(crate) fn checked(reply: Document) -> Result<Document> {
    let own = Some(&reply).filter(|reply| reply.contains_key("errmsg"));
    let error = own.or_else(|| documents_in(&reply, "writeErrors").next());
    match error.or_else(|| reply.get_document("writeConcernError").ok()) {
        None => Ok(reply),
        Some(error) => Err(CommandError::new(
            Code::from_number(error.get_i32("code").unwrap_or(8)),
            error.get_str("errmsg").unwrap_or_default(),
        )),
    }
}

fn convert(error: Error) -> CommandError {
    match &*error.kind {
        kind if error.contains_label(TRANSIENT_TRANSACTION_ERROR) => transient(kind.to_string()),
        ErrorKind::Command(it) => CommandError::new(Code::from_number(it.code), it.message.clone()),
        ErrorKind::Authentication { message, .. } => {
            CommandError::new(Code::AuthenticationFailed, message.clone())
        }
        kind @ (ErrorKind::InvalidArgument { .. }
        | ErrorKind::InvalidTlsConfig { .. }
        | ErrorKind::IncompatibleServer { .. }
        | ErrorKind::Bson(_)) => fatal(kind.to_string()),
        kind => transient(kind.to_string()),
    }
}
