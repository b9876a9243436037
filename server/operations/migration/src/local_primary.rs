//! Reads and writes this server's data on behalf of a migration.

use crate::error::transient;
use crate::remote::{Remote, check_reply};
use quire_bson::{DocBuf, Document, RawDoc, RawValue};
use quire_documents::{Catalog, Collection, Effect, Layout, Namespace, ReadView};
use quire_errors::{CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::{CurrentRow, RowChange, Sequenced, Sequencer, rules_of};
use quire_server_state::Server;
use std::sync::Arc;

/// A function that runs a command on this server, in the given database, and returns the reply.
///
/// The command has all privileges and bypasses write blocks. The daemon supplies the function,
/// because this crate cannot depend on the crate that dispatches commands.
pub type Executor = for<'a> fn(&'a Arc<Server>, &'a str, DocBuf) -> BoxedFuture<'a, Option<DocBuf>>;

/// A handle to this server that can write only until the next election.
///
/// Writes fail even if this member wins that election, because earlier writes that were proposed
/// through the handle may have been lost.
#[derive(Clone)]
pub(crate) struct LocalPrimary {
    pub(crate) server: Arc<Server>,
    /// The replica's epoch when the handle was created. The epoch changes whenever a proposed log
    /// entry may have been lost.
    epoch: u64,
}

impl LocalPrimary {
    pub(crate) fn new(server: &Arc<Server>) -> LocalPrimary {
        let epoch = server.groups().replicated().replica().epoch();
        LocalPrimary { server: server.clone(), epoch }
    }

    pub(crate) fn sequencer(&self) -> &Sequencer {
        &self.server.groups().replicated().sequencer
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.sequencer().documents().catalog()
    }

    /// Returns a snapshot of Quire's data, which excludes writes that are not yet applied.
    pub(crate) fn view(&self) -> ReadView {
        self.sequencer().documents().view()
    }

    /// Looks up a collection or view in Quire's catalog.
    pub(crate) fn find(&self, namespace: &Namespace) -> Option<Arc<Collection>> {
        self.sequencer().documents().with_catalog(|catalog| catalog.find(namespace).cloned())
    }

    /// Returns whether this member has been the primary ever since the handle was created.
    pub(crate) fn is_primary(&self) -> bool {
        self.server.groups().accepts_writes() && self.sequencer().replica().epoch() == self.epoch
    }

    /// Fails with a transient error if this member has stepped down since the handle was created.
    pub(crate) fn check_primary(&self) -> Result<()> {
        if !self.is_primary() {
            return Err(transient("this member is no longer the primary"));
        }
        Ok(())
    }

    /// Creates a client for a remote deployment, which connects from this server.
    pub(crate) async fn connect(&self, uri: &str) -> Result<Remote> {
        Remote::connect(self.server.host().connector(), uri).await
    }

    /// Runs a command on this server. An error in the reply is returned as `Err`.
    pub(crate) async fn run(
        &self,
        execute: Executor,
        database: &str,
        command: Document,
    ) -> Result<DocBuf> {
        self.check_primary()?;
        let reply = execute(&self.server, database, DocBuf::from(&command))
            .await
            .ok_or_else(|| transient("a fail point closed the connection"))?;

        check_reply(reply.as_raw())?;
        Ok(reply)
    }

    /// Looks up a document by `_id`. Sees writes that are proposed but not yet committed.
    pub(crate) fn row(
        &self,
        collection: &Collection,
        id: RawValue<'_>,
    ) -> Result<Option<StoredRow>> {
        let found = self.sequencer().current_by_id(collection, id)?;
        Ok(found.map(|(key, current)| StoredRow { key, current }))
    }

    /// Proposes the writes to Raft as one atomic change, without waiting for the commit.
    pub(crate) async fn propose(&self, mut writes: Vec<RowChanges>) -> Result<Sequenced> {
        debug_assert!(writes.iter().any(|write| !write.changes.is_empty()), "empty proposal");

        let mut import = Vec::with_capacity(writes.len());
        for write in &mut writes {
            let changes = std::mem::take(&mut write.changes);
            import.push((&*write.collection, changes));
        }
        self.sequencer().import(self.epoch, import).await
    }

    /// Proposes the writes to Raft as one atomic change, and waits until it is committed.
    pub(crate) async fn commit(&self, writes: Vec<RowChanges>) -> Result<()> {
        if writes.iter().all(|write| write.changes.is_empty()) {
            return Ok(());
        }

        let proposal = self.propose(writes).await?;
        proposal.committed(self.sequencer()).await?;
        Ok(())
    }

    /// Returns a system collection, after creating it with default options if it does not exist.
    pub(crate) async fn find_or_create(&self, namespace: &Namespace) -> Result<Arc<Collection>> {
        loop {
            if let Some(collection) = self.find(namespace) {
                return Ok(collection);
            }

            self.change_catalog(|catalog| match catalog.find(namespace) {
                Some(_) => Vec::new(),
                None => vec![Effect::CreateCollection {
                    id: catalog.next_ids().collection,
                    namespace: namespace.clone(),
                    uuid: mongodb::bson::Uuid::new().bytes(),
                    options: DocBuf::new(),
                    layout: Layout::ByRecordId,
                    id_index: catalog.next_ids().index,
                }],
            })
            .await?;
        }
    }

    /// Atomically drops the collections that `select` picks from the catalog.
    pub(crate) async fn drop_collections(
        &self,
        select: impl for<'c> Fn(&'c Catalog) -> Vec<&'c Arc<Collection>>,
    ) -> Result<()> {
        self.change_catalog(|catalog| {
            let selected = select(catalog);
            selected.iter().map(|collection| Effect::DropCollection { id: collection.id }).collect()
        })
        .await
    }

    async fn change_catalog(&self, plan: impl Fn(&Catalog) -> Vec<Effect>) -> Result<()> {
        self.check_primary()?;
        self.sequencer().change_catalog(|catalog| Ok((plan(catalog), ()))).await
    }
}

/// A document in Quire, with the storage key and revision needed to replace or delete it.
pub(crate) struct StoredRow {
    pub(crate) key: Vec<u8>,
    pub(crate) current: CurrentRow,
}

impl StoredRow {
    pub(crate) fn doc(&self) -> RawDoc<'_> {
        self.current.doc.as_raw()
    }
}

/// Inserts, replacements and deletions in one of Quire's collections, ready to be committed.
pub(crate) struct RowChanges {
    collection: Arc<Collection>,
    changes: Vec<RowChange>,
}

impl RowChanges {
    pub(crate) fn new(collection: Arc<Collection>) -> RowChanges {
        RowChanges { collection, changes: Vec::new() }
    }

    /// Returns the write that changes a single document from `before` to `after`.
    pub(crate) fn single(
        collection: Arc<Collection>,
        before: Option<StoredRow>,
        after: Option<DocBuf>,
    ) -> Result<RowChanges> {
        let mut changes = RowChanges::new(collection);
        changes.push(before, after.map(Arc::new))?;
        Ok(changes)
    }

    /// Adds the insert, replacement or deletion that changes a document from `before` to `after`.
    /// On either side, `None` means that the document does not exist.
    pub(crate) fn push(
        &mut self,
        before: Option<StoredRow>,
        after: Option<Arc<DocBuf>>,
    ) -> Result<()> {
        let Some(doc) = after else {
            if let Some(row) = before {
                self.changes.push(RowChange::Delete { row_key: row.key, seen: row.current });
            }
            return Ok(());
        };

        let partial = rules_of(&self.collection)?.partial_of(doc.as_raw())?;
        self.changes.push(match before {
            Some(row) => RowChange::Replace { row_key: row.key, seen: row.current, doc, partial },
            None => RowChange::Insert { doc, partial },
        });
        Ok(())
    }
}

/// Builds a namespace. An invalid name is reported as `InvalidNamespace`.
pub(crate) fn namespace(database: &str, collection: &str) -> Result<Namespace> {
    Namespace::new(database, collection)
        .map_err(|error| CommandError::invalid_namespace(error.to_string()))
}

/// Parses `database.collection`. An invalid name is reported as `InvalidNamespace`.
pub(crate) fn parse_namespace(name: &str) -> Result<Namespace> {
    Namespace::parse(name).map_err(|error| CommandError::invalid_namespace(error.to_string()))
}
