//! Reads MongoDB cursors batch by batch, keeping the documents as raw BSON.

use super::Remote;
use super::pool::{PooledConnection, timestamp_in};
use crate::error::{fatal, malformed};
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp, as_exact_i64, doc};
use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_protocol::ClientReply;

/// How long a tailable cursor waits for new documents before it returns an empty batch.
const AWAIT_MILLIS: i32 = 50;

/// The memory limit for a result that is read completely, such as a list of collections.
const RESULT_BYTES_MAX: usize = 256 << 20;

impl Remote {
    /// Runs a command that returns a cursor. The command's `batchSize` also applies to `getMore`.
    pub(crate) fn open_cursor<'a>(
        &'a self,
        database: &'a str,
        command: DocBuf,
    ) -> BoxedFuture<'a, Result<RemoteCursor>> {
        Box::pin(async move {
            let command = command.as_raw();
            let mut connection = self.pool.check_out().await?;
            let first = CursorBatch::parse(connection.run(database, command.into()).await?)?;

            let namespace = first.cursor_field("ns").and_then(RawValue::as_str);
            let (database, collection) = namespace
                .and_then(|name| name.split_once('.'))
                .ok_or_else(|| malformed("cursor"))?;
            Ok(RemoteCursor {
                connection,
                id: first.cursor_id,
                database: database.to_owned(),
                collection: collection.to_owned(),
                batch_size: command
                    .get("batchSize")
                    .and_then(as_exact_i64)
                    .filter(|size| *size > 0),
                awaits_data: is_change_stream(command) || command.get("awaitData").is_some(),
                first: Some(first),
            })
        })
    }

    /// Runs a command that returns a cursor, and reads all of its documents into memory.
    pub(crate) async fn fetch_all(&self, database: &str, command: Document) -> Result<Vec<DocBuf>> {
        let mut cursor = self.open_cursor(database, DocBuf::from(&command)).await?;

        let mut documents = Vec::new();
        let mut bytes = 0;
        while let Some(batch) = cursor.next_batch().await? {
            for document in batch.documents()? {
                bytes += size_of::<DocBuf>() + document.as_bytes().len();
                if bytes > RESULT_BYTES_MAX {
                    let megabytes = RESULT_BYTES_MAX >> 20;
                    return Err(fatal(format!("a result from {database} exceeds {megabytes} MB")));
                }
                documents.push(document.into());
            }
        }
        Ok(documents)
    }
}

/// Returns whether the command opens a change stream on a whole database or cluster.
fn is_change_stream(command: RawDoc<'_>) -> bool {
    let pipeline = command.get("pipeline").and_then(RawValue::as_array);
    let first_stage = pipeline.and_then(|stages| stages.get("0")?.as_document());

    command.get("aggregate").is_some_and(|target| target.is_number())
        && first_stage.is_some_and(|stage| stage.get("$changeStream").is_some())
}

/// An open cursor in MongoDB. Dropping it kills it.
pub(crate) struct RemoteCursor {
    connection: PooledConnection,
    /// Zero once the cursor is exhausted.
    id: i64,
    database: String,
    collection: String,
    batch_size: Option<i64>,
    awaits_data: bool,
    /// The first batch, until the caller takes it.
    first: Option<CursorBatch>,
}

impl RemoteCursor {
    /// Fetches the next batch of documents. Returns `None` once the cursor is exhausted.
    pub(crate) async fn next_batch(&mut self) -> Result<Option<CursorBatch>> {
        if self.first.is_some() || self.id == 0 {
            return Ok(self.first.take());
        }

        let mut command = doc! { "getMore": self.id, "collection": &self.collection };
        if let Some(size) = self.batch_size {
            command.insert("batchSize", size);
        }
        if self.awaits_data {
            command.insert("maxTimeMS", AWAIT_MILLIS);
        }
        let reply = self.connection.run(&self.database, DocBuf::from(&command)).await?;
        let batch = CursorBatch::parse(reply)?;

        // Callers that collect batches rely on each one making progress.
        if batch.count_up_to(1) == 0 && !batch.is_last() && !self.awaits_data {
            return Err(malformed("batch"));
        }
        self.id = batch.cursor_id;
        Ok(Some(batch))
    }
}

impl Drop for RemoteCursor {
    fn drop(&mut self) {
        if self.id != 0 {
            let kill = doc! { "killCursors": &self.collection, "cursors": [self.id] };
            self.connection.release_with_cleanup(self.database.clone(), kill);
        }
    }
}

/// One reply from a MongoDB cursor: a batch of documents and the cursor's metadata.
pub(crate) struct CursorBatch {
    reply: ClientReply,
    cursor_id: i64,
}

impl CursorBatch {
    fn parse(reply: ClientReply) -> Result<CursorBatch> {
        let cursor = reply.body().get("cursor").and_then(RawValue::as_document);
        let id = cursor.and_then(|cursor| as_exact_i64(cursor.get("id")?));
        Ok(CursorBatch { cursor_id: id.ok_or_else(|| malformed("cursor"))?, reply })
    }

    pub(crate) fn documents(&self) -> Result<Vec<RawDoc<'_>>> {
        let documents = self
            .items()
            .and_then(|items| items.iter().map(|item| item.value().as_document()).collect());
        documents.ok_or_else(|| malformed("batch"))
    }

    /// Counts the batch's documents, and stops counting at `limit`.
    pub(crate) fn count_up_to(&self, limit: usize) -> usize {
        self.items().into_iter().flatten().take(limit).count()
    }

    /// Returns whether the cursor is exhausted after this batch.
    pub(crate) fn is_last(&self) -> bool {
        self.cursor_id == 0
    }

    /// Returns the reply's `operationTime`. The batch reflects no write after that timestamp.
    pub(crate) fn operation_time(&self) -> Option<Timestamp> {
        timestamp_in(self.reply.body(), "operationTime")
    }

    /// Returns a change stream's resume token for the end of this batch, in hexadecimal.
    pub(crate) fn resume_token(&self) -> Option<&str> {
        self.cursor_field("postBatchResumeToken")?.as_document()?.get("_data")?.as_str()
    }

    fn items(&self) -> Option<RawDoc<'_>> {
        self.cursor_field("firstBatch").or_else(|| self.cursor_field("nextBatch"))?.as_array()
    }

    fn cursor_field(&self, name: &str) -> Option<RawValue<'_>> {
        self.reply.body().get("cursor")?.as_document()?.get(name)
    }
}
