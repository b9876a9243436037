//! Reads MongoDB's changes, and groups them by transaction.
//!
//! A replica set's changes come from its oplog, and a sharded cluster's from a change stream. Both
//! are parsed into the same types. The reader returns whole transactions in commit order. Except
//! under the cut-over's fsync lock, it reads only majority-committed changes, which MongoDB cannot
//! roll back.

mod change_stream;
mod oplog;
mod reader;
#[cfg(test)]
mod tests;

pub(crate) use oplog::{OplogReadConcern, latest_oplog_time};
pub(crate) use reader::{ChangeReader, check_transaction_size};

use crate::definition::{Definition, portable_index_spec};
use crate::document::{apply_diff, documents_in};
use crate::filter::NamespaceFilter;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp};
use quire_documents::Namespace;
use quire_errors::Result;
use quire_query::update::{Update, UpdateOutcome};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::sync::Arc;

/// The collection in which MongoDB stores a database's view definitions.
const SYSTEM_VIEWS: &str = "system.views";

/// The commits that were parsed from one batch of oplog entries or change events.
#[derive(Default)]
pub(crate) struct SourceCommits {
    pub(crate) commits: Vec<Commit>,
    /// MongoDB's wall clock time at the batch's last change, for computing the replication lag.
    pub(crate) wall_millis: Option<i64>,
}

/// The changes that MongoDB committed at one timestamp: a transaction, or a single write. A commit
/// without changes only advances the replication position.
pub(crate) struct Commit {
    pub(crate) time: Timestamp,
    pub(crate) changes: Changes,
}

/// The catalog changes and document writes of one commit.
///
/// The catalog changes can be applied first, because a MongoDB transaction can only create
/// collections and indexes, and cannot drop or rename them.
#[derive(Default)]
pub(crate) struct Changes {
    pub(crate) catalog: Vec<NamespaceChange>,
    pub(crate) documents: Vec<DocumentChange>,
    /// The approximate memory used by `documents`.
    bytes: usize,
}

impl Changes {
    /// Adds a write to the document that `key` identifies. Returns `None` if `key` has no `_id`.
    fn push_write(&mut self, namespace: Namespace, key: RawDoc<'_>, write: Write) -> Option<()> {
        key.get("_id")?;

        self.bytes += size_of::<DocumentChange>() + key.as_bytes().len() + write.bytes();
        self.documents.push(DocumentChange { namespace, key: key.into(), write });
        Some(())
    }

    fn push_catalog(&mut self, namespace: Namespace, change: CatalogChange) {
        self.catalog.push(NamespaceChange { namespace, change });
    }

    /// Adds a change that creates or replaces a view, or drops it if `options` is `None`.
    fn push_view(&mut self, namespace: Namespace, options: Option<RawDoc<'_>>) {
        let Some(options) = options else {
            return self.push_catalog(namespace, CatalogChange::View(None));
        };

        // MongoDB implements a time series as a view on a bucket collection. Skip that view: Quire
        // creates the time series when it sees the bucket collection being created.
        let view_on = options.get("viewOn").and_then(RawValue::as_str);
        if view_on.and_then(|name| name.strip_prefix(SYSTEM_BUCKETS))
            == Some(namespace.collection())
        {
            return;
        }

        let mut create_options = options.to_document();
        create_options.remove("_id");
        let definition = Definition::new(namespace.clone(), create_options, None);
        self.push_catalog(namespace, CatalogChange::View(Some(Box::new(definition))));
    }
}

/// A write to one document in MongoDB. In a time series, the document is a bucket.
pub(crate) struct DocumentChange {
    pub(crate) namespace: Namespace,
    /// The fields that identify the document: `_id` and, in a sharded collection, the shard key.
    key: DocBuf,
    pub(crate) write: Write,
}

impl DocumentChange {
    pub(crate) fn id(&self) -> RawValue<'_> {
        let id = self.key.as_raw().get("_id");
        debug_assert!(id.is_some(), "push_write accepts only keys with an _id");
        id.unwrap_or(RawValue::Null)
    }

    pub(crate) fn is_insert(&self) -> bool {
        matches!(self.write, Write::Insert(_))
    }
}

/// The operation that MongoDB performed on a document.
pub(crate) enum Write {
    Insert(Arc<DocBuf>),
    Replace(Arc<DocBuf>),
    /// A partial update: a `$v: 2` diff, or the `$set` and `$unset` operators that MongoDB 4.4
    /// logs.
    Patch(DocBuf),
    Delete,
}

impl Write {
    fn bytes(&self) -> usize {
        match self {
            Write::Insert(doc) | Write::Replace(doc) => doc.as_bytes().len(),
            Write::Patch(update) => update.as_bytes().len(),
            Write::Delete => 0,
        }
    }
}

/// Applies a partial update from MongoDB's oplog, and returns the updated document.
pub(crate) fn apply_patch(doc: RawDoc<'_>, update: RawDoc<'_>) -> Result<DocBuf> {
    if let Some(RawValue::Document(diff)) = update.get("diff") {
        return apply_diff(doc, diff);
    }

    let operators = Update::from_oplog(update, &Arc::default())?;
    match operators.apply(doc, None)? {
        UpdateOutcome::Changed { doc: updated, .. } => Ok(updated),
        UpdateOutcome::NoChange => Ok(doc.into()),
    }
}

/// A catalog change and the namespace that it applies to. For a change to a whole database, the
/// collection name is the placeholder `system.views`.
pub(crate) struct NamespaceChange {
    pub(crate) namespace: Namespace,
    pub(crate) change: CatalogChange,
}

/// A DDL operation in MongoDB.
pub(crate) enum CatalogChange {
    Create(Box<Definition>),
    /// A view was created or redefined, or dropped if the definition is `None`.
    View(Option<Box<Definition>>),
    Drop,
    /// The collection was renamed to the given namespace.
    Rename(Namespace),
    /// The collection was modified by `collMod` with the given options.
    Modify(Document),
    CreateIndexes(Vec<Document>),
    DropIndex(String),
    /// The collection changed in a way that cannot be replayed, so it must be copied again.
    Invalidate,
    /// The database's `system.views` was dropped, so its views must be read from MongoDB again.
    InvalidateViews,
    /// The database was dropped, so its collections and views must be read from MongoDB again.
    InvalidateDatabase,
}

impl CatalogChange {
    fn create(namespace: &Namespace, options: Document, uuid: Option<RawValue<'_>>) -> Self {
        let definition = Definition::new(namespace.clone(), options, uuid.map(RawValue::to_bson));
        CatalogChange::Create(Box::new(definition))
    }

    fn create_indexes(description: &Document) -> Self {
        let specs = documents_in(description, "indexes").cloned().map(portable_index_spec);
        CatalogChange::CreateIndexes(specs.collect())
    }
}

/// Groups oplog entries or change events into commits. A transaction may span several batches.
struct Parser {
    filter: NamespaceFilter,
    /// The timestamp up to which MongoDB's changes have been parsed.
    time: Timestamp,
    /// Whether the oplog cursor has returned the entry at its starting position, which proves that
    /// the oplog has not been truncated past it.
    has_resumed: bool,
    /// The changes of a transaction whose end has not been read yet.
    open_transaction: Option<Changes>,
    /// The complete commits that have not been returned to the caller yet.
    parsed: SourceCommits,
}

impl Parser {
    fn new(filter: NamespaceFilter, after: Timestamp) -> Parser {
        Parser {
            filter,
            time: after,
            has_resumed: false,
            open_transaction: None,
            parsed: SourceCommits::default(),
        }
    }
}

fn as_timestamp(value: RawValue<'_>) -> Option<Timestamp> {
    let RawValue::Timestamp { time, increment } = value else { return None };
    Some(Timestamp { time, increment })
}

/// Converts a BSON timestamp to the timestamp type of Quire's log.
pub(crate) fn to_log_timestamp(time: Timestamp) -> quire_log::Timestamp {
    quire_log::Timestamp::new(time.time, time.increment)
}
