//! Sends reverse replication's write commands to MongoDB.

use crate::document::{id_document_of, reopen};
use crate::local_primary::LocalPrimary;
use crate::remote::{APP_NAME, Remote, RemoteTransaction};
use quire_bson::{DocBuf, DocBuilder, Document, RawValue, doc};
use quire_documents::Namespace;
use quire_errors::Result;

/// The size at which a list of documents or statements is split into another command.
const COMMAND_BYTES_TARGET: usize = 1 << 20;

/// An upper bound for the type tag and index that precede each element of a BSON array.
const ELEMENT_OVERHEAD_BYTES: usize = 16;

/// Writes to MongoDB despite its write block. Before it modifies data, it checks that this member
/// is still Quire's primary.
pub(super) struct TargetWriter<'a> {
    local: &'a LocalPrimary,
    target: &'a Remote,
    /// Whether each command must ask to bypass MongoDB's write block. That is necessary only
    /// without authentication; otherwise the user's privileges decide.
    requests_bypass: bool,
}

/// The name of a collection in MongoDB, which may be a time series' bucket collection.
#[derive(Clone, Copy)]
pub(super) struct TargetCollection<'a> {
    pub(super) database: &'a str,
    pub(super) name: &'a str,
}

impl<'a> From<&'a Namespace> for TargetCollection<'a> {
    fn from(namespace: &'a Namespace) -> Self {
        TargetCollection { database: namespace.database(), name: namespace.collection() }
    }
}

impl<'a> TargetWriter<'a> {
    pub(super) async fn new(local: &'a LocalPrimary, target: &'a Remote) -> Result<Self> {
        let is_authenticated = target.auth_info().await?.is_some();
        let requests_bypass = !is_authenticated && target.deployment().await?.has_write_block();
        Ok(TargetWriter { local, target, requests_bypass })
    }

    /// Aborts the transactions that a crashed Quire primary left open in MongoDB. They would
    /// otherwise hold their locks until they expire after a minute.
    pub(super) async fn abort_abandoned_transactions(&self) -> Result<()> {
        let list_sessions = doc! {
            "aggregate": 1,
            "pipeline": [
                { "$currentOp": { "localOps": true } },
                { "$match": { "appName": APP_NAME, "transaction": { "$exists": true } } },
                { "$project": { "id": "$lsid.id" } },
            ],
            "cursor": {},
        };

        for session in self.target.fetch_all("admin", list_sessions).await? {
            let kill = doc! { "killSessions": [session.as_raw().to_document()] };
            self.target.run("admin", kill).await?;
        }
        Ok(())
    }

    /// Runs a command on MongoDB outside any transaction, with majority write concern.
    pub(super) async fn run(&self, database: &str, command: Document) -> Result<Document> {
        self.run_raw(database, DocBuf::from(&command), None).await
    }

    /// Runs an encoded command on MongoDB, either in `transaction` or with majority write concern.
    pub(super) async fn run_raw(
        &self,
        database: &str,
        command: DocBuf,
        transaction: Option<&mut RemoteTransaction>,
    ) -> Result<Document> {
        self.local.check_primary()?;

        let mut request = reopen(command);
        if self.requests_bypass {
            request.append_bool("mayBypassWriteBlocking", true);
        }
        if transaction.is_none() {
            request.append_bson("writeConcern", &doc! { "w": "majority" }.into());
        }

        self.target.run_raw(database, request.finish(), transaction).await
    }

    pub(super) async fn insert(
        &self,
        collection: TargetCollection<'_>,
        documents: &[DocBuf],
        transaction: Option<&mut RemoteTransaction>,
    ) -> Result<()> {
        // Time series reject `bypassDocumentValidation`. They are the only collections that receive
        // inserts outside a transaction.
        let bypasses_validation = transaction.is_some();
        let command = WriteCommand { name: "insert", list_field: "documents", bypasses_validation };
        self.write(command, collection, documents, transaction).await
    }

    /// Replaces the documents with the same `_id` values in MongoDB, and inserts the missing ones.
    pub(super) async fn upsert(
        &self,
        collection: TargetCollection<'_>,
        documents: &[DocBuf],
    ) -> Result<()> {
        let statements = documents.iter().map(upsert_statement).collect::<Result<Vec<_>>>()?;
        let command =
            WriteCommand { name: "update", list_field: "updates", bypasses_validation: true };
        self.write(command, collection, &statements, None).await
    }

    /// Deletes the documents in MongoDB that have the same `_id` as one of `documents`.
    pub(super) async fn delete(
        &self,
        collection: TargetCollection<'_>,
        documents: &[DocBuf],
        transaction: Option<&mut RemoteTransaction>,
    ) -> Result<()> {
        let statements: Vec<_> = id_filters(documents).iter().map(delete_statement).collect();
        let command =
            WriteCommand { name: "delete", list_field: "deletes", bypasses_validation: false };
        self.write(command, collection, &statements, transaction).await
    }

    /// Sends write statements to MongoDB, in as many commands as their size requires.
    async fn write(
        &self,
        command: WriteCommand,
        collection: TargetCollection<'_>,
        statements: &[DocBuf],
        mut transaction: Option<&mut RemoteTransaction>,
    ) -> Result<()> {
        for chunk in split_by_size(statements) {
            let request = command.build(collection.name, chunk);
            self.run_raw(collection.database, request, transaction.as_deref_mut()).await?;
        }
        Ok(())
    }
}

/// A template for building an `insert`, `update` or `delete` command.
struct WriteCommand {
    name: &'static str,
    /// The name of the array field that holds the command's documents or statements.
    list_field: &'static str,
    bypasses_validation: bool,
}

impl WriteCommand {
    fn build(&self, collection: &str, statements: &[DocBuf]) -> DocBuf {
        let mut command = DocBuilder::new();
        command.append_str(self.name, collection);
        if self.bypasses_validation {
            command.append_bool("bypassDocumentValidation", true);
        }

        // Keep MongoDB from replacing `Timestamp(0, 0)` with the current time. Older versions
        // reject the option for that, so send it only when a document needs it.
        if statements.iter().any(has_empty_timestamp) {
            command.append_bool("bypassEmptyTsReplacement", true);
        }

        command.append_array(self.list_field, |list| {
            for statement in statements {
                list.push_doc(statement.as_raw());
            }
        });
        command.finish()
    }
}

fn has_empty_timestamp(doc: &DocBuf) -> bool {
    doc.as_raw()
        .iter()
        .any(|field| matches!(field.value(), RawValue::Timestamp { time: 0, increment: 0 }))
}

fn upsert_statement(doc: &DocBuf) -> Result<DocBuf> {
    let mut statement = DocBuilder::new();
    statement
        .append_doc("q", id_document_of(doc.as_raw())?.as_raw())
        .append_doc("u", doc.as_raw())
        .append_bool("upsert", true);
    Ok(statement.finish())
}

fn delete_statement(filter: &DocBuf) -> DocBuf {
    let mut statement = DocBuilder::new();
    statement.append_doc("q", filter.as_raw()).append_i32("limit", 0);
    statement.finish()
}

/// Returns `{_id: {$in: [...]}}` filters of bounded size that together match all of `documents`.
pub(super) fn id_filters(documents: &[DocBuf]) -> Vec<DocBuf> {
    split_by_size(documents).into_iter().map(id_filter).collect()
}

fn id_filter(documents: &[DocBuf]) -> DocBuf {
    let mut filter = DocBuilder::new();
    filter.append_with("_id", |condition| {
        condition.append_array("$in", |list| {
            for id in documents.iter().filter_map(|doc| doc.as_raw().get("_id")) {
                list.push(id);
            }
        });
    });
    filter.finish()
}

/// Splits documents into chunks that each fit into one command. A document that exceeds the target
/// size gets a chunk of its own.
fn split_by_size(documents: &[DocBuf]) -> Vec<&[DocBuf]> {
    let mut chunks = Vec::new();
    let mut start = 0;
    let mut chunk_bytes = 0;

    for (index, doc) in documents.iter().enumerate() {
        let bytes = doc.as_bytes().len() + ELEMENT_OVERHEAD_BYTES;
        if index > start && chunk_bytes + bytes > COMMAND_BYTES_TARGET {
            chunks.push(&documents[start..index]);
            start = index;
            chunk_bytes = 0;
        }
        chunk_bytes += bytes;
    }

    if start < documents.len() {
        chunks.push(&documents[start..]);
    }
    chunks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_split_by_size_and_never_empty() {
        let documents = [2000, 400, 400, 400, 2000, 1]
            .map(|kilobytes: usize| DocBuf::from(&doc! { "text": "x".repeat(kilobytes << 10) }));

        let lengths: Vec<_> = split_by_size(&documents).iter().map(|chunk| chunk.len()).collect();
        assert_eq!(lengths, [1, 2, 1, 1, 1]);
        assert!(split_by_size(&[]).is_empty());
    }
}
