//! Access to this server's data, for as long as it stays primary.

use crate::error::transient;
use crate::remote::checked;
use quire_bson::{DocBuf, Document, RawValue};
use quire_documents::{Catalog, Collection, Effect, Layout, Namespace};
use quire_errors::{CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::{CurrentRow, RowChange, Sequenced, Sequencer, rules_of};
use quire_server_state::Server;
use std::sync::Arc;

/// Runs a command in the given database with all privileges and despite write blocks, and returns
/// the reply. The daemon supplies it, because commands are in a higher layer.
pub type Executor = for<'a> fn(&'a Arc<Server>, &'a str, DocBuf) -> BoxedFuture<'a, Option<DocBuf>>;

pub(crate) type StoredRow = (Vec<u8>, CurrentRow);
pub(crate) type Writes = Vec<(Arc<Collection>, Vec<RowChange>)>;

/// All writes fail after an election, even if this member wins it.
#[derive(Clone)]
pub(crate) struct LocalPrimary {
    pub(crate) server: Arc<Server>,
    epoch: u64,
}

pub(crate) fn namespace(database: &str, collection: &str) -> Result<Namespace> {
    Namespace::new(database, collection)
        .map_err(|it| CommandError::invalid_namespace(it.to_string()))
}

pub(crate) fn parse_namespace(name: &str) -> Result<Namespace> {
    Namespace::parse(name).map_err(|it| CommandError::invalid_namespace(it.to_string()))
}

impl LocalPrimary {
    pub(crate) fn new(server: &Arc<Server>) -> LocalPrimary {
        LocalPrimary {
            server: server.clone(),
            epoch: server.groups().replicated().replica().epoch(),
        }
    }

    pub(crate) fn sequencer(&self) -> &Sequencer {
        &self.server.groups().replicated().sequencer
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.sequencer().documents().catalog()
    }

    pub(crate) fn find(&self, namespace: &Namespace) -> Option<Arc<Collection>> {
        self.sequencer().documents().with_catalog(|catalog| catalog.find(namespace).cloned())
    }

    pub(crate) fn check_primary(&self) -> Result<()> {
        match self.server.groups().accepts_writes()
            && self.sequencer().replica().epoch() == self.epoch
        {
            true => Ok(()),
            false => Err(transient("this member is no longer the primary")),
        }
    }

    pub(crate) async fn run(
        &self,
        execute: Executor,
        database: &str,
        command: Document,
    ) -> Result<DocBuf> {
        self.check_primary()?;
        let reply = execute(&self.server, database, DocBuf::from(&command)).await;
        let reply = reply.ok_or_else(|| transient("a fail point closed the connection"))?;
        if reply.as_raw().get("cursor").is_none() {
            checked(reply.as_raw().to_document())?;
        }
        Ok(reply)
    }

    /// Finds a document, including writes that are not yet committed.
    pub(crate) fn row(
        &self,
        collection: &Collection,
        id: RawValue<'_>,
    ) -> Result<Option<StoredRow>> {
        self.sequencer().current_by_id(collection, id)
    }

    pub(crate) async fn propose(&self, mut writes: Writes) -> Result<Sequenced> {
        let borrowed = writes.iter_mut().map(|(it, changes)| (&**it, std::mem::take(changes)));
        self.sequencer().import(self.epoch, borrowed.collect()).await
    }

    pub(crate) async fn commit(&self, writes: Writes) -> Result<()> {
        if writes.iter().all(|(_, changes)| changes.is_empty()) {
            return Ok(());
        }
        self.propose(writes).await?.committed(self.sequencer()).await.map(drop)
    }

    /// Returns a system collection, which is created if necessary.
    pub(crate) async fn ensure(&self, namespace: &Namespace) -> Result<Arc<Collection>> {
        loop {
            if let Some(found) = self.find(namespace) {
                return Ok(found);
            }
            self.change_catalog(|catalog| {
                let create = Effect::CreateCollection {
                    id: catalog.next_ids().collection,
                    namespace: namespace.clone(),
                    uuid: mongodb::bson::Uuid::new().bytes(),
                    options: DocBuf::new(),
                    layout: Layout::ByRecordId,
                    id_index: catalog.next_ids().index,
                };
                catalog.find(namespace).is_none().then_some(create).into_iter().collect()
            })
            .await?;
        }
    }

    /// Drops the collections that `select` returns, in one log entry.
    pub(crate) async fn drop_all(
        &self,
        select: impl for<'c> Fn(&'c Catalog) -> Vec<&'c Arc<Collection>>,
    ) -> Result<()> {
        self.change_catalog(|catalog| {
            select(catalog).iter().map(|it| Effect::DropCollection { id: it.id }).collect()
        })
        .await
    }

    async fn change_catalog(&self, plan: impl Fn(&Catalog) -> Vec<Effect>) -> Result<()> {
        self.check_primary()?;
        self.sequencer().change_catalog(|catalog| Ok((plan(catalog), ()))).await
    }
}

/// Returns the change that turns `before` into `after`, where `None` is a missing document.
pub(crate) fn row_change(
    collection: &Collection,
    before: Option<StoredRow>,
    after: Option<Arc<DocBuf>>,
) -> Result<Option<RowChange>> {
    let Some(doc) = after else {
        return Ok(before.map(|(row_key, seen)| RowChange::Delete { row_key, seen }));
    };
    let partial = rules_of(collection)?.partial_of(doc.as_raw())?;
    Ok(Some(match before {
        Some((row_key, seen)) => RowChange::Replace { row_key, seen, doc, partial },
        None => RowChange::Insert { doc, partial },
    }))
}
