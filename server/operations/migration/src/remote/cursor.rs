//! Reads MongoDB cursors batch by batch, keeping the documents as raw BSON.

use super::{Remote, from_driver_error, to_driver_document};
use crate::error::{fatal, malformed};
use futures_util::StreamExt;
use mongodb::bson::RawDocument;
use mongodb::raw_batch_cursor::{RawBatch, RawBatchCursor};
use quire_bson::{Bson, DocBuf, Document, DocumentLimits, RawDoc, RawValue, Timestamp, validate};
use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use std::time::Duration;

/// How long a tailable cursor waits for new documents before it returns an empty batch.
const AWAIT_TIME: Duration = Duration::from_millis(50);

impl Remote {
    /// Runs a command that returns a cursor. The command's `batchSize` also applies to `getMore`.
    pub(crate) fn open_cursor<'a>(
        &'a self,
        database: &'a str,
        command: DocBuf,
    ) -> BoxedFuture<'a, Result<RemoteCursor>> {
        Box::pin(async move {
            let body = command.as_raw();
            let batch_size = body.get("batchSize").and_then(quire_bson::as_exact_i64);
            let awaits_data = is_change_stream(body) || body.get("awaitData").is_some();

            let database = self.client.database(database);
            let mut request = database.run_raw_cursor_command(to_driver_document(command)?);
            if let Some(size) = batch_size.and_then(|size| u32::try_from(size).ok()) {
                request = request.batch_size(size);
            }
            if awaits_data {
                request = request.max_time(AWAIT_TIME);
            }

            let batches = Box::pin(request.batch()).await.map_err(from_driver_error)?;
            Ok(RemoteCursor { batches })
        })
    }

    /// Runs a command that returns a cursor, and reads all of its documents into memory.
    pub(crate) async fn fetch_all(&self, database: &str, command: Document) -> Result<Vec<DocBuf>> {
        let mut cursor = self.open_cursor(database, DocBuf::from(&command)).await?;

        let mut documents = Vec::new();
        while let Some(batch) = cursor.next_batch().await? {
            documents.extend(batch.documents()?.into_iter().map(DocBuf::from));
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

/// An open cursor in MongoDB.
pub(crate) struct RemoteCursor {
    batches: RawBatchCursor,
}

impl RemoteCursor {
    /// Fetches the next batch of documents. Returns `None` once the cursor is exhausted.
    pub(crate) async fn next_batch(&mut self) -> Result<Option<CursorBatch>> {
        let reply = self.batches.next().await.transpose().map_err(from_driver_error)?;
        Ok(reply.map(|reply| CursorBatch { reply }))
    }
}

/// One reply from a MongoDB cursor: a batch of documents and the cursor's metadata.
pub(crate) struct CursorBatch {
    reply: RawBatch,
}

impl CursorBatch {
    /// Returns the batch's documents. Fails if one is invalid BSON or exceeds Quire's limits.
    pub(crate) fn documents(&self) -> Result<Vec<RawDoc<'_>>> {
        let mut documents = Vec::new();
        for element in self.reply.doc_slices().map_err(from_driver_error)? {
            let doc = element.ok().and_then(|value| value.as_document());
            documents.push(validate_document(doc.ok_or_else(|| malformed("batch"))?)?);
        }
        Ok(documents)
    }

    /// Counts the batch's documents without validating them, and stops counting at `limit`.
    pub(crate) fn count_up_to(&self, limit: usize) -> usize {
        self.reply.doc_slices().map_or(0, |documents| documents.into_iter().take(limit).count())
    }

    /// Returns whether the cursor is exhausted after this batch.
    pub(crate) fn is_last(&self) -> bool {
        let cursor = self.reply.as_raw_document().get_document("cursor");
        cursor.and_then(|cursor| cursor.get_i64("id")).is_ok_and(|id| id == 0)
    }

    /// Returns the reply's `operationTime`. The batch reflects no write after that timestamp.
    pub(crate) fn operation_time(&self) -> Option<Timestamp> {
        self.reply.as_raw_document().get_timestamp("operationTime").ok()
    }

    /// Returns a change stream's resume token for the end of this batch, in hexadecimal.
    pub(crate) fn resume_token(&self) -> Option<&str> {
        let cursor = self.reply.as_raw_document().get_document("cursor").ok()?;
        cursor.get_document("postBatchResumeToken").ok()?.get_str("_data").ok()
    }
}

fn validate_document(doc: &RawDocument) -> Result<RawDoc<'_>> {
    validate(doc.as_bytes(), DocumentLimits::default()).map_err(|error| {
        let id = doc.get("_id").ok().flatten().and_then(|id| Bson::try_from(id).ok());
        let with_id = id.map(|id| format!(" with _id {id}")).unwrap_or_default();
        fatal(format!("Quire cannot store the document{with_id}: {error}"))
    })
}
