//! The way back: applies Quire's log to MongoDB after the cut-over.
//!
//! The log position is stored in MongoDB, in the same transaction as the documents. Updating it is
//! conditional, which fences a deposed primary. Writes that MongoDB does not allow in a transaction
//! come first, and are idempotent.

mod catalog;
mod documents;
mod measurements;
mod principals;

use crate::error::{fatal, transient};
use crate::filter::POSITION_DATABASE;
use crate::follower::HEARTBEAT_MILLIS;
use crate::local_primary::LocalPrimary;
use crate::principals::Kind;
use crate::remote::{Remote, RemoteTransaction};
use crate::state::{LogPosition, MigrationProgress, MigrationState, decode, encode};
use documents::DocumentWrites;
use measurements::MeasurementWrites;
use quire_bson::{DocBuf, DocBuilder, Document, RawDoc, doc};
use quire_documents::{CollectionName, Effect, Effects, Namespace, UpdatedRow};
use quire_errors::Result;
use quire_log::{Entry, EntryKind, LogIndex};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The approximate size of the log entries for one transaction, and of one write command.
const BATCH_BYTES: usize = 1 << 20;

pub(crate) struct Reverse<'a> {
    local: &'a LocalPrimary,
    target: &'a Remote,
    state: &'a MigrationState,
    progress: MigrationProgress,
    /// Without authentication, bypassing the write block must be requested in each command.
    requests_bypass: bool,
    /// The position in MongoDB, and that of the end of `batch`.
    stored: LogPosition,
    position: LogPosition,
    /// An earlier job may have partly applied the entries up to this index.
    replay_through: u64,
    /// The entries of a transaction whose commit has not been read yet.
    parts: Vec<Effects>,
    batch: Batch,
}

#[derive(Default)]
struct Batch {
    documents: BTreeMap<Namespace, DocumentWrites>,
    measurements: BTreeMap<Namespace, MeasurementWrites>,
    principals: BTreeSet<(Kind, String)>,
    bytes: usize,
}

impl<'a> Reverse<'a> {
    pub(crate) async fn open(
        local: &'a LocalPrimary,
        target: &'a Remote,
        state: &'a MigrationState,
    ) -> Result<Reverse<'a>> {
        let mut reverse = Reverse {
            local,
            target,
            state,
            progress: MigrationProgress {
                retrying: None,
                ..MigrationProgress::read(&local.server)?
            },
            requests_bypass: target.login().await?.is_none()
                && target.deployment().await?.version >= (6, 0),
            stored: state.switched_at,
            position: state.switched_at,
            replay_through: local.sequencer().replica().applied().index.0,
            parts: Vec::new(),
            batch: Batch::default(),
        };
        reverse.abort_abandoned_transactions().await?;
        let read = doc! {
            "findAndModify": "position", "query": { "_id": state.id }, "new": true,
            "upsert": !reverse.progress.has_remote_position,
            "update": { "$setOnInsert": { "at": encode(&state.switched_at)? }, "$inc": { "starts": 1 } },
        };
        let reply = reverse.run(POSITION_DATABASE, read).await?;
        let stored = reply.get_document("value").and_then(|it| it.get_document("at"));
        let stored = stored
            .map_err(|_| fatal(format!("MongoDB has lost the position in {POSITION_DATABASE}")))?;
        reverse.stored = decode(DocBuf::from(stored).as_raw())?;
        reverse.position = reverse.stored;
        if !std::mem::replace(&mut reverse.progress.has_remote_position, true) {
            local.commit(reverse.progress.writes(local)?).await?;
        }
        Ok(reverse)
    }

    /// The transaction of a crashed primary would keep its locks for a minute.
    async fn abort_abandoned_transactions(&self) -> Result<()> {
        let pipeline = vec![
            doc! { "$currentOp": { "localOps": true } },
            doc! { "$match": { "appName": crate::remote::APP_NAME, "transaction": { "$exists": true } } },
            doc! { "$project": { "id": "$lsid.id" } },
        ];
        for session in self
            .target
            .all("admin", doc! { "aggregate": 1, "pipeline": pipeline, "cursor": {} })
            .await?
        {
            self.target
                .run("admin", doc! { "killSessions": [session.as_raw().to_document()] })
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn follow(&mut self) -> Result<()> {
        loop {
            self.catch_up().await?;
            self.progress.caught_up_version = self.state.version;
            self.report(None).await?;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Applies the entries that Quire has applied so far.
    pub(crate) async fn catch_up(&mut self) -> Result<()> {
        let replica = self.local.sequencer().replica();
        let (log, last) = (replica.log(), replica.applied().index.0);
        let lost =
            || fatal("Quire's log no longer contains MongoDB's position; use mongodump to go back");
        let term = log.term(LogIndex(self.position.index)).map_err(|_| lost())?;
        if term.map(|term| term.0) != Some(self.position.term) {
            return Err(lost());
        }
        loop {
            let next = self.position.index + self.parts.len() as u64 + 1;
            if next > last {
                return Ok(());
            }
            let entries =
                log.read(next..=last, BATCH_BYTES).map_err(|it| transient(it.to_string()))?;
            if entries.first().map(|entry| entry.index.0) != Some(next) {
                return Err(lost());
            }
            let mut oldest = None;
            for entry in &entries {
                oldest = oldest.or(self.read(entry).await?);
                if self.batch.bytes >= 4 * BATCH_BYTES {
                    self.flush().await?;
                }
            }
            self.flush().await?;
            self.report(oldest).await?;
        }
    }

    async fn report(&mut self, written_millis: Option<i64>) -> Result<()> {
        let now = self.local.server.now_millis();
        if (now - self.progress.updated_millis).abs() < HEARTBEAT_MILLIS {
            return Ok(());
        }
        self.progress.lag_millis = written_millis.map_or(0, |then| (now - then).max(0));
        self.progress.updated_millis = now;
        self.local.commit(self.progress.writes(self.local)?).await
    }

    /// Adds an entry to the batch, after applying its catalog changes. Returns its wall clock time.
    async fn read(&mut self, entry: &Entry) -> Result<Option<i64>> {
        let (mut committed, mut wall_millis) = (Vec::new(), None);
        if entry.kind == EntryKind::Effects {
            let mut content =
                Effects::decode(&entry.payload).map_err(|it| fatal(it.to_string()))?;
            content.names.add_created(&content.effects);
            if content.part().is_some() {
                self.parts.push(content);
                return Ok(None);
            }
            let count = content.published_parts().unwrap_or(0) as usize;
            committed = self.parts.split_off(self.parts.len().saturating_sub(count));
            wall_millis = Some(content.wall_millis);
            committed.push(content);
        }
        self.parts.clear();
        let effects =
            || committed.iter().flat_map(|it| (0..it.effects.len()).map(move |n| (it, n)));
        let catalog_changes = effects().filter(|(it, n)| it.effects[*n].changes_catalog());
        for (content, n) in catalog_changes.skip(self.position.step) {
            self.flush().await?;
            self.change_catalog(content, n).await?;
            self.position.step += 1;
            self.flush().await?;
        }
        effects().try_for_each(|(content, n)| self.add_write(content, n))?;
        self.position = LogPosition { index: entry.index.0, term: entry.term.0, step: 0 };
        Ok(wall_millis)
    }

    /// Temporary collections are included, because they may be renamed to a selected name.
    fn selects(&self, namespace: &Namespace) -> bool {
        let filter = &self.state.filter;
        filter.selects(namespace)
            || filter.selects_database(namespace.database())
                && namespace.collection().starts_with("tmp.agg_out.")
    }

    fn add_write(&mut self, content: &Effects, position: usize) -> Result<()> {
        let effect = &content.effects[position];
        let (id, write) = match effect {
            Effect::InsertRow { doc, .. } => (doc.as_raw(), LoggedWrite::Insert(doc.as_raw())),
            Effect::ReplaceRow { doc, .. }
            | Effect::UpdateRow { row: UpdatedRow::Full { doc, .. }, .. } => {
                (doc.as_raw(), LoggedWrite::Replace(doc.as_raw()))
            }
            Effect::UpdateRow { difference, row: UpdatedRow::Patched { id, .. }, .. } => {
                (id.as_raw(), LoggedWrite::Patch(difference.as_raw()))
            }
            Effect::DeleteRow { id, .. } => {
                (id.as_ref().map_or(RawDoc::EMPTY, DocBuf::as_raw), LoggedWrite::Delete)
            }
            _ => return Ok(()),
        };
        let name = name_of(content, effect)?;
        let namespace = &name.namespace;
        let is_stored_in = |kind: &Kind| {
            (namespace.database(), namespace.collection()) == ("admin", kind.collection())
        };
        if let Some(kind) = Kind::ALL
            .into_iter()
            .find(is_stored_in)
            .filter(|_| !self.state.filter.excludes(namespace))
        {
            self.batch
                .principals
                .extend(id.get("_id").and_then(|id| Some((kind, id.as_str()?.to_owned()))));
        }
        if !self.selects(namespace) {
            return Ok(());
        }
        self.progress.changes += 1;
        self.batch.bytes += effect.encoded_bytes() + effect.omitted_bytes();
        match &name.series_fields {
            Some(fields) => {
                let writes = self.batch.measurements.entry(namespace.clone());
                writes
                    .or_insert_with(|| MeasurementWrites::new(fields.clone()))
                    .add(content.image_before(position), write)
            }
            None => self.batch.documents.entry(namespace.clone()).or_default().add(id, write),
        }
    }

    async fn flush(&mut self) -> Result<()> {
        if self.position == self.stored {
            return Ok(());
        }

        let batch = std::mem::take(&mut self.batch);
        let about = |namespace: &Namespace| format!("cannot write to {namespace} in MongoDB");
        self.write_principals(&batch.principals).await?;
        for (namespace, writes) in batch.measurements {
            self.write_measurements(&namespace, writes)
                .await
                .map_err(|it| it.context(&about(&namespace)))?;
        }
        let mut transaction = self.target.begin().await?;
        let update = doc! { "q": { "_id": self.state.id, "at": encode(&self.stored)? }, "u": { "$set": { "at": encode(&self.position)? } } };
        let update = DocBuf::from(&doc! { "update": "position", "updates": [update] });
        let reply =
            self.run_raw(POSITION_DATABASE, update.as_raw(), Some(&mut transaction)).await?;
        if !reply.get_i32("n").is_ok_and(|matched| matched == 1) {
            return Err(transient("the position in MongoDB changed concurrently"));
        }

        for (namespace, writes) in batch.documents {
            self.write_documents(&namespace, writes, &mut transaction)
                .await
                .map_err(|it| it.context(&about(&namespace)))?;
        }
        transaction.commit().await?;
        self.stored = self.position;
        Ok(())
    }

    async fn run(&self, database: &str, command: Document) -> Result<Document> {
        self.run_raw(database, DocBuf::from(&command).as_raw(), None).await
    }

    async fn run_raw(
        &self,
        database: &str,
        command: RawDoc<'_>,
        transaction: Option<&mut RemoteTransaction>,
    ) -> Result<Document> {
        self.local.check_primary()?;
        let mut b = DocBuilder::new();
        b.append_rest(&command.iter());
        if self.requests_bypass {
            b.append_bool("mayBypassWriteBlocking", true);
        }
        if transaction.is_none() {
            b.append_bson("writeConcern", &doc! { "w": "majority" }.into());
        }
        self.target.run_raw(database, b.finish(), transaction).await
    }

    /// Runs `insert`, `update` or `delete` with any number of statements.
    async fn write(
        &self,
        (database, collection): (&str, &str),
        name: &str,
        mut statements: &[DocBuf],
        mut transaction: Option<&mut RemoteTransaction>,
    ) -> Result<()> {
        while !statements.is_empty() {
            let mut command = DocBuilder::new();
            command.append_str(name, collection);
            // Only time series are inserted outside a transaction, and they reject this option.
            if name == "update" || name == "insert" && transaction.is_some() {
                command.append_bool("bypassDocumentValidation", true);
            }
            let chunk = take_chunk(&mut statements);
            let is_empty_time = |it: quire_bson::RawElement<'_>| {
                matches!(it.value(), quire_bson::RawValue::Timestamp { time: 0, increment: 0 })
            };
            // Older versions reject this option, so it is sent only when it matters.
            if chunk.iter().any(|doc| doc.as_raw().iter().any(is_empty_time)) {
                command.append_bool("bypassEmptyTsReplacement", true);
            }
            let field = if name == "insert" { "documents".to_owned() } else { format!("{name}s") };
            command.append_array(&field, |list| {
                chunk.iter().for_each(|it| _ = list.push_doc(it.as_raw()))
            });
            self.run_raw(database, command.finish().as_raw(), transaction.as_deref_mut()).await?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
enum LoggedWrite<'a> {
    Insert(RawDoc<'a>),
    Replace(RawDoc<'a>),
    Patch(RawDoc<'a>),
    Delete,
}

fn apply_diff(doc: RawDoc<'_>, diff: RawDoc<'_>) -> Result<DocBuf> {
    quire_bson::difference::apply(doc, diff).map_err(|error| fatal(error.to_string()))
}

/// Splits off as many documents as fit into one command, and at least one.
fn take_chunk<'d>(documents: &mut &'d [DocBuf]) -> &'d [DocBuf] {
    let mut bytes = 0;
    let fits = |doc: &&DocBuf| {
        bytes += doc.as_bytes().len() + 16;
        bytes <= BATCH_BYTES
    };
    let count = documents.iter().take_while(fits).count().max(1);
    documents.split_off(..count).unwrap_or_default()
}

fn name_of<'c>(content: &'c Effects, effect: &Effect) -> Result<&'c CollectionName> {
    let name = effect.collection().and_then(|id| content.names.collection(id));
    name.ok_or_else(|| fatal("a log entry does not name its collection"))
}
