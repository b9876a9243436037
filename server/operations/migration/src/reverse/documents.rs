//! Writes the final state of each document that a batch changed to MongoDB.
//!
//! Within a transaction, all changed documents are deleted and then inserted again. Unlike
//! replacing them one by one, this needs no shard key, and works when documents swap values of a
//! unique index.

use super::ReverseReplicator;
use super::batch::LoggedWrite;
use super::writer::id_filters;
use crate::document::{apply_diff, id_document_of, id_of};
use crate::error::ignore_codes;
use crate::remote::RemoteTransaction;
use quire_bson::{DocBuf, RawDoc, doc};
use quire_documents::{Namespace, id_row_key};
use quire_errors::{Code, Result};
use quire_execution::local_failure;
use std::collections::HashMap;

/// A batch's writes to one collection, combined into one change per document.
#[derive(Default)]
pub(super) struct DocumentWrites {
    /// The changed documents in the order of their first write. A document that is deleted and
    /// inserted again appears twice.
    changed: Vec<ChangedDocument>,
    /// Maps the encoded `_id` of each document that still exists to its index in `changed`.
    live: HashMap<Vec<u8>, usize>,
}

struct ChangedDocument {
    id: DocBuf,
    existed_before: bool,
    content: Content,
}

/// The state of a document after a batch's writes.
enum Content {
    Document(DocBuf),
    /// The log contains only diffs, which must be applied to the version that MongoDB has.
    Diffs(Vec<DocBuf>),
    Deleted,
}

impl DocumentWrites {
    /// Merges a write into the batch's earlier writes to the same document.
    pub(super) fn add(&mut self, write: LoggedWrite<'_>) -> Result<()> {
        let key = id_key(write.key())?;
        if !self.live.contains_key(&key) {
            self.live.insert(key.clone(), self.changed.len());
            self.changed.push(ChangedDocument {
                id: id_document_of(write.key())?,
                existed_before: !write.is_insert(),
                content: Content::Diffs(Vec::new()),
            });
        }

        let content = &mut self.changed[self.live[&key]].content;
        match write {
            LoggedWrite::Insert(doc) | LoggedWrite::Replace(doc) => {
                *content = Content::Document(doc.into());
            }
            LoggedWrite::Patch { diff, .. } => content.patch(diff)?,
            LoggedWrite::Delete { .. } => {
                *content = Content::Deleted;
                self.live.remove(&key);
            }
        }
        Ok(())
    }
}

impl Content {
    fn patch(&mut self, diff: RawDoc<'_>) -> Result<()> {
        debug_assert!(!matches!(self, Content::Deleted), "a deleted document cannot be live");

        match self {
            Content::Document(doc) => *doc = apply_diff(doc.as_raw(), diff)?,
            Content::Diffs(diffs) => diffs.push(diff.into()),
            Content::Deleted => {}
        }
        Ok(())
    }
}

impl ReverseReplicator<'_> {
    /// Writes one collection's changes to MongoDB. Uses `transaction` if MongoDB allows that for
    /// the collection, and otherwise idempotent deletes and upserts.
    pub(super) async fn write_documents(
        &self,
        namespace: &Namespace,
        writes: DocumentWrites,
        transaction: &mut RemoteTransaction,
    ) -> Result<()> {
        let is_transactional = self.supports_transactions(namespace).await?;
        let mut diff_bases = self.read_diff_bases(namespace, &writes).await?;

        let mut to_delete = Vec::new();
        let mut to_write = Vec::new();
        for ChangedDocument { id, existed_before, content } in writes.changed {
            let final_version = match content {
                Content::Document(doc) => Some(doc),
                Content::Diffs(diffs) => {
                    let base = diff_bases.remove(&id_key(id.as_raw())?);
                    self.resolve_diffs(namespace, &id, base, &diffs)?
                }
                Content::Deleted => None,
            };

            let needs_delete =
                if is_transactional { existed_before } else { final_version.is_none() };
            if needs_delete {
                to_delete.push(id);
            }
            to_write.extend(final_version);
        }

        if is_transactional {
            self.writer.delete(namespace.into(), &to_delete, Some(transaction)).await?;
            return self.writer.insert(namespace.into(), &to_write, Some(transaction)).await;
        }

        // Older MongoDB versions reject deletes from a capped collection. Ignore that error,
        // because they evict the oldest documents themselves.
        let deleted = self.writer.delete(namespace.into(), &to_delete, None).await;
        ignore_codes(&[Code::IllegalOperation], deleted)?;
        self.writer.upsert(namespace.into(), &to_write).await
    }

    /// Returns whether MongoDB allows a transaction to write to the collection.
    async fn supports_transactions(&self, namespace: &Namespace) -> Result<bool> {
        let options = self.remote_options(namespace).await?;
        let is_capped = options.is_some_and(|options| options.get_bool("capped").unwrap_or(false));
        Ok(!is_capped && !namespace.is_system() && namespace.database() != "admin")
    }

    /// Fetches MongoDB's version of each document for which the batch has only diffs. The result is
    /// keyed by encoded `_id`.
    async fn read_diff_bases(
        &self,
        namespace: &Namespace,
        writes: &DocumentWrites,
    ) -> Result<HashMap<Vec<u8>, DocBuf>> {
        let ids: Vec<_> = writes
            .changed
            .iter()
            .filter(|changed| matches!(changed.content, Content::Diffs(_)))
            .map(|changed| changed.id.clone())
            .collect();

        let mut bases = HashMap::new();
        for filter in id_filters(&ids) {
            let find =
                doc! { "find": namespace.collection(), "filter": filter.as_raw().to_document() };
            for doc in self.target.fetch_all(namespace.database(), find).await? {
                bases.insert(id_key(doc.as_raw())?, doc);
            }
        }
        Ok(bases)
    }

    /// Computes a document's new version by applying `diffs` to `base`, its version in MongoDB.
    ///
    /// If MongoDB has expired or evicted the document, returns Quire's current version instead.
    /// That may include later diffs, but applying those again is harmless because diffs are
    /// idempotent.
    fn resolve_diffs(
        &self,
        namespace: &Namespace,
        id: &DocBuf,
        base: Option<DocBuf>,
        diffs: &[DocBuf],
    ) -> Result<Option<DocBuf>> {
        let Some(mut doc) = base else { return self.local_document(namespace, id) };

        for diff in diffs {
            doc = apply_diff(doc.as_raw(), diff.as_raw())?;
        }
        Ok(Some(doc))
    }

    fn local_document(&self, namespace: &Namespace, id: &DocBuf) -> Result<Option<DocBuf>> {
        let view = self.local.view();
        let Some(collection) = view.catalog().find(namespace) else { return Ok(None) };
        let key = collection.id_key(id_of(id.as_raw())?);

        let mut found = None;
        view.get_by_id(collection, &key, &mut |row| found = Some(row.doc.into()))
            .map_err(local_failure)?;
        Ok(found)
    }
}

fn id_key(doc: RawDoc<'_>) -> Result<Vec<u8>> {
    Ok(id_row_key(id_of(doc)?))
}
