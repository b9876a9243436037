//! Transactions: what they write before their commit, and putting all of it in order at once.
//!
//! Owns snapshot isolation. A transaction reads one moment, with its own writes over it. Each write is
//! claimed as soon as it is made, and fails if somebody else has written the row or taken the value since
//! that moment, or is about to. The commit then admits all writes in their order as one batch, by the same
//! rules as any other (`admission`); revisions and keys that had to be made up until then get their real ones.
//!
//! Most transactions never read what they have written. So a changed row is made where the transaction sees it
//! only once one of its statements looks there.

mod admission;
mod cutting;

pub use cutting::EntrySizes;

use super::claims::TransactionId;
use super::unique::{self, PreparedChange};
use super::{ChangeVerdict, ConcurrencyControl, Lookup, RowChange, arrivals};
use crate::catalog_check::check_catalog_change;
use crate::known::rules_of;
use crate::local_failure;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, KEY_COST_MAX, Layout, LeftOutFrom, Namespace,
    ReadView, SessionKey, UncommittedState,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use std::collections::HashMap;
use std::sync::Arc;

/// Revisions that are made up are greater than all that the log ever has.
const MADE_UP: Timestamp = Timestamp(0xffff_ffff_0000_0000);

/// What a change takes with its claims, about, beside what it writes.
const CHANGE_BYTES: usize = 512;

/// So many changes are left for whoever looks: each lookup of a row goes through them.
const UNREAD_MAX: usize = 64;

/// The most that the index entries of a transaction may cost, because all of them are applied in one
/// batch. It equals the cost of the most expensive update of a single document.
const TRANSACTION_KEY_COST_MAX: usize = 2 * KEY_COST_MAX;

/// See the module.
pub struct Transaction {
    id: TransactionId,
    /// By which its client knows it.
    session: SessionKey,
    number: i64,
    /// The epoch in which it began, which it does not outlive.
    epoch: u64,
    state: UncommittedState,
    /// What it changes of the catalogue: collections and indexes that are its own until it commits.
    made: Vec<Effect>,
    changes: Vec<UncommittedChange>,
    /// So many of the last of them `state` does not have yet, because nobody has looked at their rows since, and
    /// about how many bytes they will take there.
    unread: usize,
    unread_bytes: usize,
    /// The collections that it writes to, as they were when it first did, or when it gave them an index.
    written: HashMap<CollectionId, Arc<Collection>>,
    /// The greatest key of each collection that it inserts into, until it notes arrivals there.
    greatest: HashMap<CollectionId, Vec<u8>>,
    /// So many of its changes are claimed.
    claimed: usize,
    /// The last revision that was made up.
    last: Timestamp,
    log_bytes: usize,
    /// What its commit keeps beside these until it is applied.
    left_out_bytes: usize,
    /// The cost of the index entries that its changes add and remove.
    key_cost: usize,
    left_out_from: LeftOutFrom,
}

/// One change, as it is to be admitted again.
struct UncommittedChange {
    collection: Arc<Collection>,
    revision: Timestamp,
    change: PreparedChange,
}

impl UncommittedChange {
    /// What it does to the rows that the transaction sees.
    fn effect(&self) -> Effect {
        self.change.clone().into_effect(&self.collection, self.revision).1
    }
}

impl Transaction {
    pub fn id(&self) -> TransactionId {
        self.id
    }

    /// The epoch in which it began.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The state as the transaction sees it now.
    pub fn view(&mut self) -> Result<ReadView> {
        self.make_rows()?;
        Ok(self.state.view())
    }

    /// What its writer finds at the key of a row.
    pub fn look_up(&mut self, collection: CollectionId, row_key: &[u8]) -> Result<Lookup> {
        let mut unread = self.changes.iter().rev().take(self.unread);
        let writes_it = |UncommittedChange { collection: own, change, .. }: &UncommittedChange| {
            own.id == collection && change.row_key.as_deref() == Some(row_key)
        };
        if unread.any(writes_it) {
            self.make_rows()?;
        }
        Lookup::applied(&self.state.view(), self.read_at(), collection, row_key)
    }

    /// Makes the rows at which nobody has looked yet.
    fn make_rows(&mut self) -> Result<()> {
        if self.unread == 0 {
            return Ok(());
        }
        let made = self.changes.len().saturating_sub(self.unread);
        let unread = self.changes.iter().skip(made);
        let effects: Vec<Effect> = unread.map(UncommittedChange::effect).collect();
        self.state.apply(&effects).map_err(local_failure)?;
        (self.unread, self.unread_bytes) = (0, 0);
        Ok(())
    }

    /// Lets go of the rows that it has made for its own statements, of which there will be no more: its commit
    /// does without them.
    pub fn forget_rows(&mut self) {
        (self.unread, self.unread_bytes) = (0, 0);
        self.state.forget();
    }

    /// The catalogue as the transaction sees it. What is left for whoever looks at rows never changes it.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.state.catalog()
    }

    /// Everything up to there was applied when it began.
    pub fn read_at(&self) -> Timestamp {
        self.state.read_at()
    }

    /// About how many bytes it has for the log, with the documents that the log does without, and that are kept
    /// until they are applied.
    pub fn pending_bytes(&self) -> usize {
        self.log_bytes.saturating_add(self.left_out_bytes)
    }

    /// Fails if its index entries cost more than `room`, or more than any transaction's may.
    pub fn check_key_cost(&self, room: usize) -> Result<()> {
        let limit = room.min(TRANSACTION_KEY_COST_MAX);
        if self.key_cost <= limit {
            return Ok(());
        }
        let message = format!(
            "the transaction changes more than {limit} bytes of index entries; split it into smaller transactions"
        );
        Err(CommandError::new(Code::TransactionTooLargeForCache, message))
    }

    /// About how many bytes it keeps.
    pub fn bytes(&self) -> usize {
        let changes = self.changes.len().saturating_mul(CHANGE_BYTES);
        let rows = self.state.bytes().saturating_add(self.unread_bytes);
        rows.saturating_add(self.pending_bytes()).saturating_add(changes)
    }

    /// Whether it has nothing to commit.
    pub fn has_written(&self) -> bool {
        !self.changes.is_empty() || !self.made.is_empty()
    }

    /// Whether it has written to a database.
    pub fn writes_in(&self, database: &str) -> bool {
        self.changes.iter().any(|change| change.collection.namespace.database() == database)
    }

    /// Whether others may have to wait for it.
    pub fn has_claims(&self) -> bool {
        self.claimed > 0
    }

    /// Whether a collection is there for this transaction alone.
    pub fn has_made(&self, collection: CollectionId) -> bool {
        let is_it = |effect: &Effect| matches!(effect, Effect::CreateCollection { id, .. } if *id == collection);
        self.made.iter().any(is_it)
    }

    /// The names of the collections that are there for this transaction alone.
    pub fn made_collections(&self) -> impl Iterator<Item = &Namespace> {
        self.made.iter().filter_map(|effect| match effect {
            Effect::CreateCollection { namespace, .. } => Some(namespace),
            _ => None,
        })
    }

    /// The collections that it has written to since its writes were claimed.
    pub fn unclaimed(&self) -> impl Iterator<Item = CollectionId> {
        self.changes.iter().skip(self.claimed).map(|change| change.collection.id)
    }

    /// Makes collections and indexes, with ids from [`ConcurrencyControl::reserve_ids`].
    pub fn make(&mut self, effects: Vec<Effect>) -> Result<()> {
        check_catalog_change(self.catalog(), &effects)?;
        self.make_rows()?;
        self.state.apply(&effects).map_err(local_failure)?;
        self.note_bytes(&effects);
        for collection in effects.iter().filter_map(Effect::collection) {
            // What comes in from now on has to keep to its new indexes.
            self.written.remove(&collection);
        }
        let last = effects.last().and_then(Effect::collection);
        self.made.extend(effects);
        last.map_or(Ok(()), |collection| self.recheck_changes(collection))
    }

    /// The commit creates indexes before it writes rows. So documents that the transaction inserted and
    /// deleted before it created an index must fit into that index too.
    fn recheck_changes(&mut self, id: CollectionId) -> Result<()> {
        let Some(collection) = self.catalog().collection(id).cloned() else { return Ok(()) };
        for n in 0..self.changes.len() {
            if self.changes[n].collection.id != id {
                continue;
            }
            let mut change = self.changes[n].change.clone();
            change.key_cost = 0;
            change.note_new_keys(&collection)?;
            change.unindexable.map_or(Ok(()), Err)?;
            // Once for adding its entries, and once for removing them.
            self.key_cost += 2 * change.key_cost;
            self.check_key_cost(usize::MAX)?;
        }
        Ok(())
    }

    /// Makes changes, each over those before it. The first that does not hold is the last one: it ends the
    /// transaction. Nobody may hear of them before [`ConcurrencyControl::claim`].
    pub fn write(
        &mut self,
        collection: &Arc<Collection>,
        changes: Vec<RowChange>,
    ) -> Result<Vec<ChangeVerdict>> {
        // What is changed of it since is how its rows are kept here, which the commit decides anew.
        let collection = self.written.entry(collection.id).or_insert_with(|| collection.clone());
        let collection = &collection.clone();
        let (rules, count) = (rules_of(collection)?, changes.len());
        let mut verdicts = Vec::with_capacity(count);
        for change in unique::prepare(collection, &rules, changes, self.left_out_from)? {
            let verdict = self.write_one(collection, change)?;
            let holds = matches!(verdict, ChangeVerdict::Accepted);
            verdicts.push(verdict);
            if !holds {
                verdicts.resize(count, ChangeVerdict::Skipped);
                break;
            }
        }
        verdicts.resize(count, ChangeVerdict::Deferred);
        Ok(verdicts)
    }

    fn write_one(
        &mut self,
        collection: &Arc<Collection>,
        mut change: PreparedChange,
    ) -> Result<ChangeVerdict> {
        if let Some(error) = change.unindexable.take() {
            return Ok(ChangeVerdict::Unindexable(error));
        }
        self.key_cost += change.key_cost;
        self.check_key_cost(usize::MAX)?;
        if change.takes_keys()
            && let Some(error) = unique::taken_in(&self.view()?, collection, &change)?
        {
            return Ok(ChangeVerdict::Duplicate(error));
        }
        if change.seen.is_none() {
            change.absent_at = Some(self.read_at());
            if let Some(row_key) = &change.row_key {
                self.keep_natural_order(collection, row_key)?;
            }
        }
        self.last = self.last.next();
        let revision = self.last;
        let (in_log, left_out) = change.effect_bytes();
        self.log_bytes = self.log_bytes.saturating_add(in_log);
        self.left_out_bytes = self.left_out_bytes.saturating_add(left_out);
        // Only the commit's entry has it; here it counts.
        self.note_bytes(change.image(collection).as_slice());
        change.forget_seen_document(collection);
        // New rows are looked at by whatever is inserted next, and the catalogue by every statement.
        let may_wait = change.seen.is_some() && !change.marks_index;
        self.changes.push(UncommittedChange { collection: collection.clone(), revision, change });
        self.unread += 1;
        self.unread_bytes = self.unread_bytes.saturating_add(in_log).saturating_add(left_out);
        if !may_wait || self.unread >= UNREAD_MAX {
            self.make_rows()?;
        }
        Ok(ChangeVerdict::Accepted)
    }

    /// Notes the order of arrival from the first row on that breaks that of the keys, as the commit will.
    fn keep_natural_order(&mut self, collection: &Collection, row_key: &[u8]) -> Result<()> {
        let id = collection.id;
        let is_noted = |now: &Arc<Collection>| now.arrivals.is_some();
        if collection.layout != Layout::ById
            || collection.is_clustered()
            || self.catalog().collection(id).is_none_or(is_noted)
        {
            return Ok(());
        }
        let greatest = match self.greatest.remove(&id) {
            Some(greatest) => greatest,
            None => arrivals::last_key(&self.view()?, id).map_err(local_failure)?,
        };
        if row_key > greatest.as_slice() {
            self.greatest.insert(id, row_key.to_vec());
            return Ok(());
        }
        self.last = self.last.next();
        let note =
            arrivals::note_behind_all(&self.view()?, id, self.last).map_err(local_failure)?;
        self.state.apply(&[note]).map_err(local_failure)
    }

    fn note_bytes(&mut self, effects: &[Effect]) {
        let bytes = effects.iter().map(Effect::encoded_bytes);
        self.log_bytes = bytes.fold(self.log_bytes, usize::saturating_add);
        let left_out = effects.iter().map(Effect::left_out_bytes);
        self.left_out_bytes = left_out.fold(self.left_out_bytes, usize::saturating_add);
    }
}

impl ConcurrencyControl {
    /// Begins a transaction that reads a state over which nothing is changed yet.
    pub fn begin_transaction(
        &mut self,
        state: UncommittedState,
        (session, number): (SessionKey, i64),
        left_out_from: LeftOutFrom,
    ) -> Transaction {
        Transaction {
            id: self.claims.next_id(),
            session,
            number,
            epoch: self.progress.epoch,
            state,
            made: Vec::new(),
            changes: Vec::new(),
            unread: 0,
            unread_bytes: 0,
            written: HashMap::new(),
            greatest: HashMap::new(),
            claimed: 0,
            last: MADE_UP,
            log_bytes: 0,
            left_out_bytes: 0,
            key_cost: 0,
            left_out_from,
        }
    }
}
