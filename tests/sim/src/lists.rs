//! The data of the simulated workload: list documents, bank accounts, and a marker document
//! ("note") that records each session's last operation.
//!
//! Each operation appends its id to a list and writes its marker in one log entry, so finding only
//! one of the two reveals a partially applied entry. Transactions also transfer money between two
//! accounts, and the balances must always sum to zero.

use crate::checks::OperationId;
use quire_bson::{Bson, DocBuf, RawDoc, RawValue, doc};
use quire_documents::{
    Catalog, Collection, CollectionId, Direction, Documents, Effect, EngineError, IndexEntryBatch,
    IndexId, IndexState, Layout, Namespace, Range, ReadView, SessionKey, StatementResult,
    id_row_key, keys_of,
};
use quire_execution::StatementRecord;
use quire_execution::concurrency::ConcurrencyControl;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Number of lists written concurrently.
pub const CONCURRENT_LISTS: i32 = 3;

const LISTS: &str = "lists";
const NOTES: &str = "notes";
const ACCOUNTS: &str = "accounts";

#[derive(Clone)]
pub struct WorkloadCollections {
    pub lists: Arc<Collection>,
    pub notes: Arc<Collection>,
    pub accounts: Arc<Collection>,
}

impl WorkloadCollections {
    pub fn find(catalog: &Catalog) -> Option<WorkloadCollections> {
        let [lists, notes, accounts] = [LISTS, NOTES, ACCOUNTS].map(|name| find(catalog, name));
        Some(WorkloadCollections { lists: lists?, notes: notes?, accounts: accounts? })
    }
}

fn find(catalog: &Catalog, name: &str) -> Option<Arc<Collection>> {
    catalog.find_by_name("sim", name).cloned()
}

pub fn set_up(catalog: &Catalog) -> Vec<Effect> {
    let next = catalog.next_ids();
    let (mut effects, mut index) = (Vec::new(), next.index);
    for (offset, name) in (0..).zip([LISTS, NOTES, ACCOUNTS]) {
        let collection = CollectionId(next.collection.0 + offset);
        effects.extend(create(collection, name, index));
        index.0 += 1;
        if name == LISTS {
            for spec in [
                doc! { "v": 2, "name": "last_1", "key": { "last": 1 }, "unique": true },
                doc! { "v": 2, "name": "ops_1", "key": { "ops": 1 } },
            ] {
                let spec = DocBuf::from(&spec);
                effects.push(Effect::CreateIndex { collection, id: index, spec });
                effects.push(Effect::IndexReady { collection, index });
                index.0 += 1;
            }
        }
    }
    effects
}

fn create(id: CollectionId, name: &str, id_index: IndexId) -> Option<Effect> {
    Some(Effect::CreateCollection {
        id,
        namespace: Namespace::new("sim", name).ok()?,
        uuid: [u8::try_from(id.0).unwrap_or_default(); 16],
        options: DocBuf::new(),
        layout: Layout::ByRecordId,
        id_index,
    })
}

/// Returns the next step of a cycle that creates, builds and drops an index. As in the server, the
/// build leaves out rows with a write that precedes it in the log but is not applied yet.
pub fn next_index_step(documents: &Documents, control: &ConcurrencyControl) -> Vec<Effect> {
    let view = documents.view();
    let Some(notes) = find(view.catalog(), NOTES) else { return Vec::new() };
    let (collection, known) = (notes.id, notes.index_by_name("a_1"));
    match known.map(|index| (index.id, index.state, index)) {
        None => {
            let spec = DocBuf::from(&doc! { "v": 2, "name": "a_1", "key": { "a": 1 } });
            let id = view.catalog().next_ids().index;
            vec![Effect::CreateIndex { collection, id, spec }]
        }
        Some((index, IndexState::Ready, _)) => vec![Effect::DropIndex { collection, index }],
        Some((index, _, building)) => {
            let mut entries = IndexEntryBatch::default();
            let read =
                view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut |key, row| {
                    if control.pending_row(collection, key).is_none()
                        && let Ok(keys) = keys_of(building, row.doc)
                    {
                        entries.push_row(&keys, key);
                    }
                    ControlFlow::Continue(())
                });
            let build = Effect::IndexEntries { collection, index, entries };
            read.map_or(Vec::new(), |()| vec![build, Effect::IndexReady { collection, index }])
        }
    }
}

pub fn list_with(before: Option<RawDoc<'_>>, key: i32, id: OperationId) -> DocBuf {
    let mut list = before.map(operations).unwrap_or_default();
    list.push(id.to_number());
    let ops: Vec<Bson> = list.into_iter().map(Bson::Int64).collect();
    DocBuf::from(&doc! { "_id": key, "ops": ops, "last": id.to_number() })
}

pub fn note_of(id: OperationId) -> DocBuf {
    let id = id.to_number();
    DocBuf::from(&doc! { "_id": id, "a": [id % 7, id % 11], "s": "note".repeat(8) })
}

pub fn account_with(before: Option<RawDoc<'_>>, account: i32, amount: i64) -> DocBuf {
    DocBuf::from(&doc! { "_id": account, "money": before.map_or(0, money) + amount })
}

fn money(account: RawDoc<'_>) -> i64 {
    account.get("money").and_then(|money| money.to_bson().as_i64()).unwrap_or_default()
}

pub fn total_balance(view: &ReadView) -> Result<i64, EngineError> {
    let mut sum = 0;
    scan(view, ACCOUNTS, &mut |account| sum += money(account))?;
    Ok(sum)
}

/// Returns the keys of the other lists that are written concurrently with `key`.
pub fn sibling_keys(key: i32) -> impl Iterator<Item = i32> {
    let first = key - key % CONCURRENT_LISTS;
    (first..first + CONCURRENT_LISTS).filter(move |other| *other != key)
}

pub fn list_key(key: i32) -> Vec<u8> {
    id_row_key(RawValue::Int32(key))
}

pub fn note_key(id: OperationId) -> Vec<u8> {
    id_row_key(RawValue::Int64(id.to_number()))
}

/// A client operation as one statement of a retryable write.
#[derive(Clone, Copy)]
pub struct Statement {
    session: u32,
    command: i64,
    id: i32,
}

/// Statements per retryable write. Each is a separate log entry.
const STATEMENTS: u32 = 3;

impl Statement {
    /// Maps a client operation to a statement of a retryable write. Operations within a session are
    /// numbered from one.
    pub fn of(OperationId(session, number): OperationId) -> Statement {
        let before = number.saturating_sub(1);
        let id = i32::try_from(before % STATEMENTS).unwrap_or_default();
        Statement { session, command: i64::from(before / STATEMENTS) + 1, id }
    }

    pub fn of_transaction(OperationId(session, number): OperationId) -> Statement {
        Statement { session, command: i64::from(number), id: 0 }
    }

    pub fn name(self) -> (SessionKey, i64) {
        (session_key(self.session), self.command)
    }

    pub fn record(self, epoch: u64) -> StatementRecord {
        let statements = vec![(self.id, StatementResult::Updated)];
        let session = session_key(self.session);
        StatementRecord { session, txn_number: self.command, epoch, statements }
    }

    /// Returns whether the session record contains this statement or a higher transaction number.
    pub fn is_recorded(self, view: &ReadView) -> Result<bool, EngineError> {
        let session = session_key(self.session);
        let Some(header) = view.session_header(&session)? else { return Ok(false) };
        if header.txn_number != self.command {
            return Ok(header.txn_number > self.command);
        }
        Ok(view.session_record(&session, header)?.result(self.id).is_some())
    }
}

pub fn session_key(session: u32) -> SessionKey {
    let mut id = [0; 16];
    for (byte, of_number) in id.iter_mut().zip(session.to_be_bytes()) {
        *byte = of_number;
    }
    SessionKey { id, user: [0; 32] }
}

pub fn session_number(session: &SessionKey) -> u32 {
    session.id.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

pub fn read_list(view: &ReadView, key: i32) -> Result<Option<Vec<i64>>, EngineError> {
    let Some(lists) = find(view.catalog(), LISTS) else { return Ok(None) };
    let mut list = Vec::new();
    view.get_by_id(&lists, &list_key(key), &mut |row| list = operations(row.doc))?;
    Ok(Some(list))
}

/// Reads all of the workload's list documents. If the scan fails, some are omitted, and the
/// invariant checks report them as missing.
pub fn read_lists(documents: &Documents) -> BTreeMap<i32, Vec<i64>> {
    let mut lists = BTreeMap::new();
    let _ = scan(&documents.view(), LISTS, &mut |doc| {
        if let Some(Bson::Int32(key)) = doc.get("_id").map(RawValue::to_bson) {
            lists.insert(key, operations(doc));
        }
    });
    lists
}

/// Finds an operation that changed a list or its marker document, but not both. Returns `None` if a
/// read fails.
pub fn find_partial_operation(documents: &Documents) -> Option<i64> {
    let view = documents.view();
    let (mut listed, mut noted) = (BTreeSet::new(), BTreeSet::new());
    scan(&view, LISTS, &mut |doc| listed.extend(operations(doc))).ok()?;
    scan(&view, NOTES, &mut |doc| {
        noted.extend(doc.get("_id").and_then(|id| id.to_bson().as_i64()));
    })
    .ok()?;
    // Each operation deletes the previous marker document, so only a session's newest one exists.
    let newest: BTreeMap<i64, i64> = listed.iter().map(|id| (id >> 32, *id)).collect();
    let not_noted = newest.into_values().find(|id| !noted.contains(id));
    not_noted.or_else(|| noted.difference(&listed).next().copied())
}

fn scan(view: &ReadView, name: &str, visit: &mut dyn FnMut(RawDoc<'_>)) -> Result<(), EngineError> {
    let Some(collection) = find(view.catalog(), name) else { return Ok(()) };
    view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |_, row| {
        visit(row.doc);
        ControlFlow::Continue(())
    })
}

fn operations(doc: RawDoc<'_>) -> Vec<i64> {
    let array = doc.get("ops").and_then(RawValue::as_array);
    let values = array.into_iter().flat_map(|array| array.iter());
    values.filter_map(|element| element.value().to_bson().as_i64()).collect()
}
