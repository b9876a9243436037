//! Writes the net changes of a collection to MongoDB.
//!
//! A changed document is deleted and inserted again. Unlike a replacement, that needs no shard key,
//! and works when documents swap unique values.

use super::{LoggedWrite, Reverse, apply_diff, take_chunk};
use crate::changes::{id_of, key_of};
use crate::error::except;
use crate::remote::RemoteTransaction;
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_documents::{Namespace, id_row_key};
use quire_errors::{Code, Result};
use std::collections::HashMap;

#[derive(Default)]
pub(super) struct DocumentWrites {
    rows: Vec<Row>,
    /// The position in `rows` of each `_id` that is not deleted.
    positions: HashMap<Vec<u8>, usize>,
}

struct Row {
    id: DocBuf,
    existed: bool,
    content: Content,
}

enum Content {
    Document(DocBuf),
    /// Diffs to the document that MongoDB has.
    Diffs(Vec<DocBuf>),
    Deleted,
}

impl DocumentWrites {
    pub(super) fn add(&mut self, with_id: RawDoc<'_>, write: LoggedWrite<'_>) -> Result<()> {
        let key = id_row_key(id_of(with_id)?);
        let position = *self.positions.entry(key.clone()).or_insert(self.rows.len());
        if position == self.rows.len() {
            let existed = !matches!(write, LoggedWrite::Insert(_));
            self.rows.push(Row {
                id: key_of(with_id)?,
                existed,
                content: Content::Diffs(Vec::new()),
            });
        }
        match (write, &mut self.rows[position].content) {
            (LoggedWrite::Insert(doc) | LoggedWrite::Replace(doc), content) => {
                *content = Content::Document(doc.into())
            }
            (LoggedWrite::Patch(diff), Content::Document(doc)) => {
                *doc = apply_diff(doc.as_raw(), diff)?
            }
            (LoggedWrite::Patch(diff), Content::Diffs(diffs)) => diffs.push(diff.into()),
            (_, content) => {
                *content = Content::Deleted;
                self.positions.remove(&key);
            }
        }
        Ok(())
    }
}

/// Returns filters that together match the given documents by `_id`.
pub(super) fn id_filters(mut documents: &[DocBuf]) -> Vec<DocBuf> {
    let mut filters = Vec::new();
    while !documents.is_empty() {
        let ids = take_chunk(&mut documents).iter().filter_map(|doc| doc.as_raw().get("_id"));
        let mut filter = DocBuilder::new();
        filter.append_with("_id", |b| {
            _ = b.append_array("$in", |list| ids.for_each(|id| _ = list.push(id)))
        });
        filters.push(filter.finish());
    }
    filters
}

pub(super) fn delete_statements(documents: &[DocBuf]) -> Vec<DocBuf> {
    let statement = |filter: DocBuf| {
        let mut statement = DocBuilder::new();
        statement.append_doc("q", filter.as_raw()).append_i32("limit", 0);
        statement.finish()
    };
    id_filters(documents).into_iter().map(statement).collect()
}

pub(super) fn upsert_statement(doc: &DocBuf) -> Result<DocBuf> {
    let mut statement = DocBuilder::new();
    statement
        .append_doc("q", key_of(doc.as_raw())?.as_raw())
        .append_doc("u", doc.as_raw())
        .append_bool("upsert", true);
    Ok(statement.finish())
}

impl Reverse<'_> {
    pub(super) async fn write_documents(
        &self,
        namespace: &Namespace,
        writes: DocumentWrites,
        transaction: &mut RemoteTransaction,
    ) -> Result<()> {
        let name = (namespace.database(), namespace.collection());
        let is_capped = self
            .options_of(namespace)
            .await?
            .is_some_and(|it| it.get_bool("capped").unwrap_or(false));
        let is_transactional =
            !is_capped && !namespace.is_system() && namespace.database() != "admin";
        let mut bases = self.read_bases(namespace, &writes).await?;
        let (mut deleted, mut written) = (Vec::new(), Vec::new());
        for Row { id, existed, content } in writes.rows {
            let doc = match content {
                Content::Document(doc) => Some(doc),
                Content::Diffs(diffs) => match bases.remove(&id_row_key(id_of(id.as_raw())?)) {
                    Some(base) => Some(
                        diffs
                            .iter()
                            .try_fold(base, |doc, diff| apply_diff(doc.as_raw(), diff.as_raw()))?,
                    ),
                    // MongoDB has expired or evicted the document. Later diffs are idempotent.
                    None => self.current_document(namespace, &id)?,
                },
                Content::Deleted => None,
            };
            deleted.extend(if is_transactional { existed } else { doc.is_none() }.then_some(id));
            written.extend(doc);
        }
        if is_transactional {
            self.write(name, "delete", &delete_statements(&deleted), Some(transaction)).await?;
            return self.write(name, "insert", &written, Some(transaction)).await;
        }
        // Older versions reject deletes from a capped collection, and evict the documents themselves.
        except(
            &[Code::IllegalOperation],
            self.write(name, "delete", &delete_statements(&deleted), None).await,
        )?;
        self.write(
            name,
            "update",
            &written.iter().map(upsert_statement).collect::<Result<Vec<_>>>()?,
            None,
        )
        .await
    }

    fn current_document(&self, namespace: &Namespace, id: &DocBuf) -> Result<Option<DocBuf>> {
        let (view, mut found) = (self.local.sequencer().documents().view(), None);
        if let Some(collection) = view.catalog().find(namespace) {
            let key = collection.id_key(id_of(id.as_raw())?);
            view.get_by_id(collection, &key, &mut |row| found = Some(row.doc.into()))
                .map_err(quire_execution::local_failure)?;
        }
        Ok(found)
    }

    async fn read_bases(
        &self,
        namespace: &Namespace,
        writes: &DocumentWrites,
    ) -> Result<HashMap<Vec<u8>, DocBuf>> {
        let patched = writes.rows.iter().filter(|row| matches!(row.content, Content::Diffs(_)));
        let mut bases = HashMap::new();
        for filter in id_filters(&patched.map(|row| row.id.clone()).collect::<Vec<_>>()) {
            let find = quire_bson::doc! { "find": namespace.collection(), "filter": filter.as_raw().to_document() };
            for doc in self.target.all(namespace.database(), find).await? {
                bases.insert(id_row_key(id_of(doc.as_raw())?), doc);
            }
        }
        Ok(bases)
    }
}
