//! Tails MongoDB's oplog or change stream, prefetching one batch ahead.

use super::{OplogReadConcern, Parser, SourceCommits, change_stream, oplog};
use crate::error::{fatal, transient};
use crate::filter::NamespaceFilter;
use crate::remote::{BackgroundRequest, CursorBatch, Deployment, Remote, RemoteCursor};
use quire_bson::Timestamp;
use quire_errors::Result;

/// An endless stream of MongoDB's commits. It must not be used again after an error.
pub(crate) struct ChangeReader {
    feed: Feed,
    parser: Parser,
    prefetch: BackgroundRequest<FetchedBatch>,
    transaction_bytes_max: usize,
}

enum Feed {
    Oplog,
    ChangeStream {
        /// The task that keeps idle shards from delaying the change stream. Dropping it stops it.
        _heartbeat: BackgroundRequest<()>,
    },
}

/// The result of a background fetch, with the cursor to use for the next fetch.
struct FetchedBatch {
    cursor: RemoteCursor,
    batch: Result<Option<CursorBatch>>,
}

impl ChangeReader {
    /// Starts reading the changes that MongoDB committed after the timestamp `after`.
    pub(crate) async fn open(
        source: &Remote,
        deployment: Deployment,
        filter: NamespaceFilter,
        after: Timestamp,
        transaction_bytes_max: usize,
    ) -> Result<ChangeReader> {
        let cursor = if deployment.is_sharded() {
            change_stream::open(source, after).await?
        } else {
            oplog::open(source, after, OplogReadConcern::Majority).await?
        };

        let feed = if deployment.is_sharded() {
            let heartbeat = change_stream::advance_idle_shards(source.clone());
            Feed::ChangeStream { _heartbeat: BackgroundRequest::start(heartbeat) }
        } else {
            Feed::Oplog
        };

        let parser = Parser::new(filter, after);
        Ok(ChangeReader { feed, parser, prefetch: start_fetch(cursor), transaction_bytes_max })
    }

    /// Reopens the oplog cursor so that it also returns entries that are not majority-committed.
    ///
    /// A cut-over needs this under the fsync lock, which can freeze MongoDB's majority commit point
    /// before the last write.
    pub(crate) async fn include_uncommitted(&mut self, source: &Remote) -> Result<()> {
        let cursor = oplog::open(source, self.parser.time, OplogReadConcern::Local).await?;
        self.prefetch = start_fetch(cursor);
        self.parser.has_resumed = false;
        Ok(())
    }

    /// Returns the next batch of commits. If MongoDB is idle, returns an empty batch after a short
    /// wait.
    pub(crate) async fn next_batch(&mut self) -> Result<SourceCommits> {
        let fetched = self.prefetch.wait().await?;
        self.prefetch = start_fetch(fetched.cursor);
        let batch = fetched.batch?.ok_or_else(|| transient("MongoDB closed the cursor"))?;

        let documents = batch.documents()?;
        match self.feed {
            Feed::Oplog => self.parser.parse_oplog(&documents)?,
            Feed::ChangeStream { .. } => {
                self.parser.parse_events(&documents, batch.resume_token())?
            }
        }
        if let Some(transaction) = &self.parser.open_transaction {
            check_transaction_size(transaction.bytes, self.transaction_bytes_max)?;
        }

        Ok(std::mem::take(&mut self.parser.parsed))
    }
}

/// Fails if a MongoDB transaction is too large to be buffered in memory and applied atomically.
pub(crate) fn check_transaction_size(bytes: usize, bytes_max: usize) -> Result<()> {
    if bytes > bytes_max {
        return Err(fatal(format!(
            "a transaction changes more than {} MB; raise memory.requestsGB and resume",
            bytes_max >> 20
        )));
    }
    Ok(())
}

fn start_fetch(mut cursor: RemoteCursor) -> BackgroundRequest<FetchedBatch> {
    BackgroundRequest::start(async move {
        let batch = cursor.next_batch().await;
        FetchedBatch { cursor, batch }
    })
}
