//! Reads a source's majority-committed changes: from the oplog of a replica set, or from a change
//! stream of a sharded cluster.

mod change_stream;
mod oplog;

use crate::definition::Definition;
use crate::error::{fatal, malformed, transient};
use crate::filter::NamespaceFilter;
use crate::remote::{Background, CursorBatch, DeploymentKind, Remote, RemoteCursor};
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp, difference};
use quire_documents::{Namespace, id_document};
use quire_errors::Result;
use quire_query::update::{Update, UpdateOutcome};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

pub(crate) use oplog::latest_entry;

/// The changes that the source committed at one time: a transaction, or a single change.
pub(crate) struct Commit {
    pub(crate) time: Timestamp,
    pub(crate) changes: Changes,
}

/// A transaction can only create collections and indexes, so catalog changes are applied first.
#[derive(Default)]
pub(crate) struct Changes {
    pub(crate) catalog: Vec<(Namespace, CatalogChange)>,
    pub(crate) documents: Vec<DocumentChange>,
    bytes: usize,
}

/// A write to a document, or to a bucket if the namespace is a time series.
pub(crate) struct DocumentChange {
    pub(crate) namespace: Namespace,
    /// Contains `_id` and, in a sharded collection, the shard key.
    key: DocBuf,
    pub(crate) write: Write,
}

pub(crate) enum Write {
    Insert(Arc<DocBuf>),
    Replace(Arc<DocBuf>),
    /// A `$v: 2` diff, or the `$set` and `$unset` operators of MongoDB 4.4.
    Patch(DocBuf),
    Delete,
}

pub(crate) enum CatalogChange {
    Create(Box<Definition>),
    /// Replaces or removes a view.
    View(Option<Box<Definition>>),
    Drop,
    Rename(Namespace),
    Modify(Document),
    CreateIndexes(Vec<Document>),
    DropIndex(String),
    /// The log does not fully describe the change, so the collection must be copied again.
    Invalidate,
    /// All views of the namespace's database must be read again.
    InvalidateViews,
    /// The namespace's database was dropped.
    InvalidateDatabase,
}

impl DocumentChange {
    pub(crate) fn id(&self) -> RawValue<'_> {
        // `Changes::push_write` has checked that there is one.
        self.key.as_raw().get("_id").unwrap_or(RawValue::Null)
    }
}

impl Changes {
    fn push_write(&mut self, namespace: Namespace, key: RawDoc<'_>, write: Write) -> Option<()> {
        key.get("_id")?;
        self.bytes += size_of::<DocumentChange>()
            + key.as_bytes().len()
            + match &write {
                Write::Insert(doc) | Write::Replace(doc) => doc.as_bytes().len(),
                Write::Patch(update) => update.as_bytes().len(),
                Write::Delete => 0,
            };
        self.documents.push(DocumentChange { namespace, key: key.into(), write });
        Some(())
    }

    /// Ignores the view of a time series, because the changes to its buckets describe it.
    fn push_view(&mut self, namespace: Namespace, options: Option<RawDoc<'_>>) {
        let on = options.and_then(|it| it.get("viewOn")?.as_str()?.strip_prefix(SYSTEM_BUCKETS));
        if on != Some(namespace.collection()) {
            let definition = options.map(|options| {
                let mut options = options.to_document();
                options.remove("_id");
                Box::new(Definition::new(namespace.clone(), options, None))
            });
            self.catalog.push((namespace, CatalogChange::View(definition)));
        }
    }
}

/// Applies a [`Write::Patch`].
pub(crate) fn patch(doc: RawDoc<'_>, update: RawDoc<'_>) -> Result<DocBuf> {
    if let Some(RawValue::Document(diff)) = update.get("diff") {
        return difference::apply(doc, diff).map_err(|error| fatal(error.to_string()));
    }
    Ok(match Update::from_oplog(update, &Arc::default())?.apply(doc, None)? {
        UpdateOutcome::Changed { doc, .. } => doc,
        UpdateOutcome::NoChange => doc.into(),
    })
}

pub(crate) fn id_of(doc: RawDoc<'_>) -> Result<RawValue<'_>> {
    doc.get("_id").ok_or_else(|| malformed("document without _id"))
}

/// Returns `{_id}` of a document.
pub(crate) fn key_of(doc: RawDoc<'_>) -> Result<DocBuf> {
    id_document(doc).ok_or_else(|| malformed("document without _id"))
}

fn timestamp(value: RawValue<'_>) -> Option<Timestamp> {
    let RawValue::Timestamp { time, increment } = value else { return None };
    Some(Timestamp { time, increment })
}

pub(crate) fn log_time(time: Timestamp) -> quire_log::Timestamp {
    quire_log::Timestamp::new(time.time, time.increment)
}

/// Groups log entries into commits.
struct Parser {
    filter: NamespaceFilter,
    /// The time of the last entry.
    time: Timestamp,
    wall_millis: Option<i64>,
    /// Whether the oplog was found to contain the starting position.
    has_resumed: bool,
    /// The changes of a transaction whose end has not been read yet.
    open: Option<Changes>,
    commits: Vec<Commit>,
}

pub(crate) struct ChangeReader {
    parser: Parser,
    next: Background<(RemoteCursor, Result<Option<CursorBatch>>)>,
    transaction_bytes_max: usize,
    /// Only for a sharded cluster.
    ticker: Option<Background<()>>,
}

impl ChangeReader {
    pub(crate) async fn open(
        source: &Remote,
        topology: DeploymentKind,
        filter: NamespaceFilter,
        after: Timestamp,
        transaction_bytes_max: usize,
    ) -> Result<ChangeReader> {
        let (cursor, ticker) = match topology {
            DeploymentKind::Sharded => (
                change_stream::open(source, after).await?,
                Some(Background::start(change_stream::tick(source.clone()))),
            ),
            _ => (oplog::open(source, after, "majority").await?, None),
        };
        let parser = Parser {
            filter,
            time: after,
            wall_millis: None,
            has_resumed: false,
            open: None,
            commits: Vec::new(),
        };
        Ok(ChangeReader { parser, next: fetch(cursor), transaction_bytes_max, ticker })
    }

    /// Continues with the entries that a majority has not confirmed. The fsync lock also stops
    /// MongoDB's majority commit point, which can then stay behind the last write.
    pub(crate) async fn include_unconfirmed(&mut self, source: &Remote) -> Result<()> {
        self.next = fetch(oplog::open(source, self.parser.time, "local").await?);
        self.parser.has_resumed = false;
        Ok(())
    }

    /// Returns the next commits, or none after a short wait, and the source's wall clock time at the
    /// last of them.
    pub(crate) async fn next(&mut self) -> Result<(Vec<Commit>, Option<i64>)> {
        let (cursor, batch) = self.next.finish().await?;
        self.next = fetch(cursor);
        let batch = batch?.ok_or_else(|| transient("MongoDB closed the cursor"))?;
        match self.ticker {
            Some(_) => self.parser.read_events(&batch.documents()?, batch.resume_token())?,
            None => self.parser.read_entries(&batch.documents()?)?,
        }
        check_size(self.parser.open.as_ref().map_or(0, |it| it.bytes), self.transaction_bytes_max)?;
        Ok((std::mem::take(&mut self.parser.commits), self.parser.wall_millis.take()))
    }
}

pub(crate) fn check_size(bytes: usize, bytes_max: usize) -> Result<()> {
    match bytes <= bytes_max {
        true => Ok(()),
        false => Err(fatal(format!(
            "a transaction changes more than {} MB; raise memory.requestsGB and resume",
            bytes_max >> 20
        ))),
    }
}

fn fetch(mut cursor: RemoteCursor) -> Background<(RemoteCursor, Result<Option<CursorBatch>>)> {
    Background::start(async move {
        let batch = cursor.next().await;
        (cursor, batch)
    })
}
