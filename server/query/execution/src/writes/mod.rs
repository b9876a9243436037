//! Execution of write statements: insert, update, delete and `findAndModify`.
//!
//! A statement selects its documents and computes their changes without holding a lock, reading
//! both applied writes and those proposed but not yet applied. The sequencer, which orders writes
//! into the Raft log, accepts a change only if the document is still the version that was read;
//! otherwise the statement is evaluated again. All changes go through [`Sequencer::sequence`] or
//! are buffered in the statement's transaction.

mod backlog;
mod delete;
mod find_and_modify;
mod insert;
mod modify_result;
mod own_writes;
mod retryable;
mod row_edit;
mod selection;
mod submit;
mod time_series;
mod update;
mod upsert;

pub use backlog::CommitBacklog;
pub use delete::{DeleteStatement, delete};
pub use find_and_modify::{find_and_modify, find_and_remove};
pub use insert::{InsertOptions, InsertOutcome, insert};
pub use modify_result::FoundAndModified;
pub use retryable::{RecordResult, RetryableCommand, RetryableStatement, StatementIds};
pub use selection::Selection;
pub use submit::ends_command;
pub use time_series::{unpack_bucket, with_sorted_meta};
pub use update::{UpdateStatement, Updated, update};

use crate::concurrency::{IdLocation, Lookup};
use crate::{
    CommitDeadline, Creation, IdentitySource, NewCollection, OpenTransaction, Sequencer, Watch,
};
use quire_bson::DocBuf;
use quire_documents::{Catalog, Collection, Layout, Namespace, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use quire_query::Constants;
use std::sync::Arc;

#[derive(Clone, Copy)]
pub struct WriteContext<'a> {
    pub sequencer: &'a Sequencer,
    pub transaction: Option<&'a OpenTransaction>,
    pub watch: &'a dyn Watch,
    pub identities: &'a dyn IdentitySource,
    pub namespace: &'a Namespace,
    /// If set, writes only to the existing collection with this UUID and never creates one
    /// implicitly.
    pub required_uuid: Option<[u8; 16]>,
    pub constants: &'a Arc<Constants>,
    /// Skips document validation (`bypassDocumentValidation`).
    pub bypass_validation: bool,
    /// Deadline for waiting on commits or, in a transaction, on catalog changes.
    pub deadline: &'a CommitDeadline,
    /// Collects the commits that a multi-statement command has not waited for yet. The command must
    /// wait for them before it replies.
    pub backlog: Option<&'a CommitBacklog>,
    /// True if another statement follows, so this one need not wait for its commit.
    pub more_follows: bool,
    /// Set for retryable writes, whose results are recorded in the session.
    pub retryable: Option<RetryableStatement<'a>>,
}

impl WriteContext<'_> {
    /// Waits for the write at timestamp `revision` to commit, or defers the wait until the command
    /// ends. Returns false if the write was lost. A timeout returns true and is reported in the
    /// reply.
    async fn wait_committed(&self, revision: Timestamp) -> bool {
        match self.backlog {
            Some(backlog) => {
                backlog.depend_on(revision);
                true
            }
            None => self.deadline.wait(self.sequencer.reached(revision)).await.unwrap_or(true),
        }
    }

    /// Returns the read view in which the statement searches for documents: the transaction's if
    /// there is one, otherwise the applied state with the command's earlier writes.
    async fn view(&self) -> Result<ReadView> {
        match (self.transaction, self.backlog) {
            (Some(transaction), _) => transaction.view(),
            (None, Some(backlog)) => {
                backlog.view(self.sequencer, &self.constants.workspace.memory).await
            }
            (None, None) => Ok(self.sequencer.documents().view()),
        }
    }

    fn catalog(&self) -> Arc<Catalog> {
        match self.transaction {
            Some(transaction) => transaction.catalog(),
            None => self.sequencer.documents().catalog(),
        }
    }

    /// Looks up a document, including writes that are not yet applied or are buffered in the
    /// transaction.
    fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        match self.transaction {
            Some(transaction) => transaction.look_up(collection, row_key),
            None => self.sequencer.look_up(collection, row_key),
        }
    }

    /// Finds the row key for a key of the `_id` index, including the same writes as `look_up`.
    fn locate(&self, collection: &Collection, id_key: &[u8]) -> Result<IdLocation> {
        match self.transaction {
            Some(transaction) => transaction.locate(collection, id_key),
            None => self.sequencer.locate(collection, id_key),
        }
    }

    /// Returns the target collection if it exists. Fails for a view.
    fn collection(&self) -> Result<Option<Arc<Collection>>> {
        let catalog = self.catalog();
        let Some(collection) = catalog.find(self.namespace) else { return Ok(None) };
        reject_view(collection)?;
        Ok(Some(collection.clone()))
    }

    /// Returns the target collection, creating it implicitly if needed.
    async fn ensured_collection(&self) -> Result<Arc<Collection>> {
        let existing = self.collection()?;
        if let Some(uuid) = self.required_uuid {
            let existing = existing.filter(|existing| existing.uuid == uuid);
            return existing.ok_or_else(|| {
                let namespace = self.namespace;
                let message = format!("collection {namespace} was dropped during the operation");
                CommandError::new(Code::NamespaceNotFound, message)
            });
        }
        if let Some(collection) = existing {
            return Ok(collection);
        }
        if let Some(transaction) = self.transaction {
            return Box::pin(self.create_in_transaction(transaction)).await;
        }
        let WriteContext { sequencer, identities, namespace, deadline, .. } = *self;
        // Box this future to keep the enclosing one small. It is rarely needed, since the
        // collection usually exists.
        let ensured = Box::pin(crate::ensure_collection(sequencer, identities, namespace));
        let collection = deadline.wait_prerequisite(ensured).await??;
        reject_view(&collection)?;
        Ok(collection)
    }

    async fn create_in_transaction(
        &self,
        transaction: &OpenTransaction,
    ) -> Result<Arc<Collection>> {
        let (namespace, options) = (self.namespace.clone(), DocBuf::new());
        let new = NewCollection { namespace, options, layout: Layout::ByRecordId };
        match transaction.create(self.deadline, self.identities, &new).await? {
            Creation::Exists(existing) => Ok(existing),
            Creation::Created => {
                let created = transaction.catalog().find(self.namespace).cloned();
                created.ok_or_else(|| {
                    CommandError::internal(
                        "a newly created collection is missing from the transaction's catalog",
                    )
                })
            }
        }
    }
}

pub fn reject_view(collection: &Collection) -> Result<()> {
    if !collection.is_view() {
        return Ok(());
    }
    Err(CommandError::new(
        Code::CommandNotSupportedOnView,
        format!("Namespace {} is a view, not a collection", collection.namespace),
    ))
}
