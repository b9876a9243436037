//! The cursor registry: ids, ownership checks and timeouts.
//!
//! A cursor in use is checked out of the registry; killing it interrupts the operation that holds
//! it.
//!
//! All databases share the registry's lock. Listing cursors therefore copies them in pages, and idle cursors are
//! freed after the lock is released.

use crate::cursor_memory::CursorMemory;
use parking_lot::Mutex;
use quire_bson::DocBuf;
use quire_compat::stable_api::ApiParameters;
use quire_documents::SessionKey;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{Query, ReadSnapshot};
use quire_memory::{FairQuota, QuotaClaim, Tenant};
use quire_privileges::RequiredPrivileges;
use quire_query::interruption::yield_point;
use quire_query::scripts::Scripts;
use quire_request::lsid::{format_session, session_key};
use quire_request::operations::{Operation, Stop};
use quire_telemetry::query_stats::QueryRecord;
use std::collections::BTreeMap;
use std::iter;
use std::ops::Bound;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const OPEN_MAX: usize = 100_000;

/// The number of cursors that a listing visits each time it takes the lock.
const PAGE_CURSORS: usize = 128;

/// An open cursor: a query with results left to return.
pub struct Cursor {
    pub id: i64,
    pub namespace: String,
    pub query: Query,
    pub lsid: Option<DocBuf>,
    /// Digest of the owning user's name; `None` if the client was unauthenticated.
    pub owner: Option<[u8; 32]>,
    /// Privileges that the user must still hold for each `getMore`.
    pub required_privileges: RequiredPrivileges,
    /// The transaction in which the cursor was opened, if any.
    pub transaction: Option<CursorOwner>,
    /// The Stable API parameters of the originating command, which `getMore` must repeat.
    pub api: ApiParameters,
    pub no_timeout: bool,
    pub tailable: bool,
    pub await_data: bool,
    /// The originating command, for `currentOp` and the slow query log.
    pub originating: Arc<DocBuf>,
    /// The query statistics record to update, if statistics are collected.
    pub query_record: Option<Arc<QueryRecord>>,
    pub plan_summary: String,
    pub usage: CursorUse,
    /// Remaining `maxTimeMS` budget across all batches; `None` means no limit.
    pub time_left: Option<Duration>,
    /// A document that did not fit into the last batch.
    pub held_back: Option<DocBuf>,
    /// Remaining document limit; `None` means no limit.
    pub left: Option<u64>,
    /// The snapshot that all batches read; `None` if each batch reads the latest state.
    pub snapshot: Option<Arc<ReadSnapshot>>,
    /// The query's JavaScript state, suspended while the cursor is idle.
    pub scripts: Option<Arc<dyn Scripts>>,
    /// The memory that the cursor has reserved from the server's budget, excluding its pipeline
    /// stages.
    pub memory: CursorMemory,
    /// See [`Cursors::claim`].
    pub claim: QuotaClaim,
}

/// A copy of the fields of an idle [`Cursor`] that `currentOp` reports.
pub struct IdleCursor {
    pub id: i64,
    pub namespace: String,
    pub lsid: Option<DocBuf>,
    pub owner: Option<[u8; 32]>,
    pub no_timeout: bool,
    pub tailable: bool,
    pub await_data: bool,
    pub originating: Arc<DocBuf>,
    pub plan_summary: String,
    pub usage: CursorUse,
}

impl IdleCursor {
    fn of(cursor: &Cursor) -> IdleCursor {
        IdleCursor {
            id: cursor.id,
            namespace: cursor.namespace.clone(),
            lsid: cursor.lsid.clone(),
            owner: cursor.owner,
            no_timeout: cursor.no_timeout,
            tailable: cursor.tailable,
            await_data: cursor.await_data,
            originating: cursor.originating.clone(),
            plan_summary: cursor.plan_summary.clone(),
            usage: cursor.usage,
        }
    }
}

/// Cursor usage statistics for `currentOp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CursorUse {
    pub opened_millis: i64,
    pub last_millis: i64,
    pub batches: i64,
    pub documents: u64,
}

impl CursorUse {
    pub fn opened(now_millis: i64, documents: u64) -> CursorUse {
        CursorUse { opened_millis: now_millis, last_millis: now_millis, batches: 1, documents }
    }

    pub fn read(&mut self, now_millis: i64, documents: u64) {
        self.last_millis = now_millis;
        self.batches = self.batches.saturating_add(1);
        self.documents = self.documents.saturating_add(documents);
    }
}

/// The transaction that owns a cursor. Only its statements may use the cursor, which ends with it.
#[derive(Clone, Debug)]
pub struct CursorOwner {
    pub number: i64,
    /// A weak reference to the owning transaction, used to detect that it has ended.
    pub life: Weak<()>,
}

impl Cursor {
    /// Suspends an idle cursor and reserves its memory from the server's budget. Fails if the
    /// memory limit is exceeded.
    fn suspend(&mut self) -> Result<()> {
        self.scripts.iter().for_each(|scripts| scripts.suspend());
        let held_back = self.held_back.as_ref().map_or(0, |doc| doc.as_bytes().len());
        let parts = [self.originating.as_bytes().len(), held_back, self.query.bytes()];
        let bytes = parts.into_iter().fold(0, usize::saturating_add);
        Ok(self.memory.reserve(bytes, self.query.release_memory())?)
    }
}

/// A cursor checked out by one command. It is closed on drop unless it is put back.
pub struct CheckedOutCursor<'a> {
    cursors: &'a Cursors,
    cursor: Option<Box<Cursor>>,
    id: i64,
}

impl CheckedOutCursor<'_> {
    pub fn get(&mut self) -> Result<&mut Cursor> {
        let id = self.id;
        self.cursor.as_deref_mut().ok_or_else(|| not_found(id))
    }

    /// Returns the cursor to the registry. Fails and closes it if its state exceeds the memory
    /// limit.
    pub fn put_back(mut self) -> Result<()> {
        self.get()?.suspend()?;
        if let Some(cursor) = self.cursor.take() {
            self.cursors.put_back(cursor);
        }
        Ok(())
    }
}

impl Drop for CheckedOutCursor<'_> {
    fn drop(&mut self) {
        if self.cursor.is_some() {
            self.cursors.close(self.id);
        }
    }
}

enum Slot {
    Idle {
        cursor: Box<Cursor>,
        since: Instant,
    },
    Busy {
        namespace: String,
        lsid: Option<DocBuf>,
        owner: Option<[u8; 32]>,
        operation: Arc<Operation>,
        killed: bool,
    },
}

/// Cursor metrics for `serverStatus`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CursorCounts {
    pub open: u64,
    pub pinned: u64,
    pub no_timeout: u64,
    pub timed_out: u64,
    pub total_opened: u64,
}

pub struct Cursors {
    quota: FairQuota,
    slots: Mutex<BTreeMap<i64, Slot>>,
    /// The id of the cursor that last became idle.
    last_suspended: AtomicI64,
    timed_out: AtomicU64,
    opened: AtomicU64,
}

impl Default for Cursors {
    fn default() -> Cursors {
        Cursors {
            quota: FairQuota::new(OPEN_MAX).with_minimum_share(),
            slots: Mutex::default(),
            last_suspended: AtomicI64::new(0),
            timed_out: AtomicU64::new(0),
            opened: AtomicU64::new(0),
        }
    }
}

impl Cursors {
    /// Counts a new cursor against the current tenant's share of the open cursors.
    pub fn claim(&self) -> Result<QuotaClaim> {
        self.quota.try_claim_one().ok_or_else(|| {
            CommandError::overloaded(format!(
                "too many open cursors (limit {OPEN_MAX}); close or exhaust some cursors"
            ))
        })
    }

    /// Registers a new cursor and returns its id, derived from `random`.
    pub fn open(&self, mut cursor: Cursor, random: u64) -> Result<i64> {
        cursor.suspend()?;
        let mut slots = self.slots.lock();
        let mut id = i64::try_from(random >> 1).unwrap_or(i64::MAX).max(1);
        while slots.contains_key(&id) {
            id = id.checked_add(1).unwrap_or(1);
        }
        cursor.id = id;
        self.insert_idle(&mut slots, Box::new(cursor));
        self.opened.fetch_add(1, Ordering::Relaxed);
        Ok(id)
    }

    /// Returns whether an idle cursor's query uses JavaScript.
    pub fn runs_scripts(&self, id: i64) -> bool {
        match self.slots.lock().get(&id) {
            Some(Slot::Idle { cursor, .. }) => cursor.scripts.is_some(),
            _ => false,
        }
    }

    /// Checks out a cursor for one command, verifying its namespace, user, session and transaction.
    pub fn check_out(
        &self,
        id: i64,
        namespace: &str,
        (lsid, transaction): (Option<&DocBuf>, Option<i64>),
        operation: &Arc<Operation>,
    ) -> Result<CheckedOutCursor<'_>> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(&id).ok_or_else(|| not_found(id))?;
        let Slot::Idle { cursor, .. } = slot else {
            return Err(CommandError::new(
                Code::CursorInUse,
                format!("cursor id {id} is already in use"),
            ));
        };
        if cursor.namespace != namespace {
            return Err(CommandError::new(
                Code::Unauthorized,
                format!(
                    "Requested getMore on namespace '{namespace}', but cursor belongs to a \
                     different namespace {}",
                    cursor.namespace
                ),
            ));
        }
        check_owner(cursor, operation)?;
        check_session(cursor, lsid)?;
        check_transaction(cursor, transaction)?;
        cursor.memory.settle();

        let busy = Slot::Busy {
            namespace: cursor.namespace.clone(),
            lsid: cursor.lsid.clone(),
            owner: cursor.owner,
            operation: operation.clone(),
            killed: false,
        };
        match std::mem::replace(slot, busy) {
            Slot::Idle { cursor, .. } => {
                Ok(CheckedOutCursor { cursors: self, cursor: Some(cursor), id })
            }
            Slot::Busy { .. } => Err(not_found(id)),
        }
    }

    /// Marks a cursor as idle, or removes it if it was killed while in use.
    fn put_back(&self, cursor: Box<Cursor>) {
        let mut slots = self.slots.lock();
        let id = cursor.id;
        match slots.get(&id) {
            Some(Slot::Busy { killed: false, .. }) => self.insert_idle(&mut slots, cursor),
            _ => {
                slots.remove(&id);
            }
        }
    }

    /// Stores a suspended cursor, and settles the previous one, whose operation has usually ended by now.
    fn insert_idle(&self, slots: &mut BTreeMap<i64, Slot>, cursor: Box<Cursor>) {
        let previous_id = self.last_suspended.swap(cursor.id, Ordering::Relaxed);
        if let Some(Slot::Idle { cursor: previous, .. }) = slots.get_mut(&previous_id) {
            previous.memory.settle();
        }
        slots.insert(cursor.id, Slot::Idle { cursor, since: Instant::now() });
    }

    fn close(&self, id: i64) {
        self.slots.lock().remove(&id);
    }

    /// Returns a cursor's owner and namespace, or `None` if it does not exist.
    pub fn owner_of(&self, id: i64) -> Option<(Option<[u8; 32]>, String)> {
        Some(match self.slots.lock().get(&id)? {
            Slot::Idle { cursor, .. } => (cursor.owner, cursor.namespace.clone()),
            Slot::Busy { owner, namespace, .. } => (*owner, namespace.clone()),
        })
    }

    /// Kills a cursor. Returns false if it does not exist.
    pub fn kill(&self, id: i64) -> bool {
        let mut slots = self.slots.lock();
        match slots.get_mut(&id) {
            Some(Slot::Idle { .. }) => {
                let closed = slots.remove(&id);
                drop(slots);
                drop(closed);
                true
            }
            Some(Slot::Busy { operation, killed, .. }) => {
                *killed = true;
                operation.stop(Stop::CursorKilled);
                true
            }
            None => false,
        }
    }

    /// Kills the cursors whose session satisfies `matches`. Returns how many were killed.
    pub fn kill_in_sessions(&self, matches: impl Fn(&SessionKey) -> bool) -> usize {
        self.sessions().filter(|(id, session)| matches(session) && self.kill(*id)).count()
    }

    /// Closes a tenant's idle cursors, and returns their number.
    pub fn close_idle_of(&self, tenant: Tenant) -> usize {
        let is_own = |_: &i64, slot: &mut Slot| match slot {
            Slot::Idle { cursor, .. } => cursor.claim.tenant() == tenant,
            Slot::Busy { .. } => false,
        };

        // Free them after releasing the lock.
        let closed: Vec<_> = self.slots.lock().extract_if(.., is_own).collect();
        closed.len()
    }

    /// Closes cursors idle for `timeout`, and those whose transaction has ended. Cursors in a
    /// session are exempt from the timeout unless `include_sessions` is set.
    pub fn expire(&self, timeout: Duration, include_sessions: bool) {
        let now = Instant::now();
        let is_expired = |_: &i64, slot: &mut Slot| match slot {
            Slot::Idle { cursor, since } => {
                let stays = cursor.no_timeout || cursor.lsid.is_some() && !include_sessions;
                let owner = cursor.transaction.as_ref();
                owner.is_some_and(|owner| owner.life.strong_count() == 0)
                    || (!stays && now.saturating_duration_since(*since) >= timeout)
            }
            Slot::Busy { .. } => false,
        };

        let expired: Vec<_> = self.slots.lock().extract_if(.., is_expired).collect();
        self.timed_out.fetch_add(expired.len() as u64, Ordering::Relaxed);
        for cursor in expired {
            yield_point();
            drop(cursor);
        }
    }

    /// Ages all idle cursors, for tests that advance the clock.
    pub fn age_by(&self, by: Duration) {
        for slot in self.slots.lock().values_mut() {
            if let Slot::Idle { since, .. } = slot {
                *since = since.checked_sub(by).unwrap_or(*since);
            }
        }
    }

    pub fn counts(&self) -> CursorCounts {
        let slots = self.slots.lock();
        let no_timeout =
            |slot: &&Slot| matches!(slot, Slot::Idle { cursor, .. } if cursor.no_timeout);
        CursorCounts {
            open: slots.len() as u64,
            pinned: slots.values().filter(|slot| matches!(slot, Slot::Busy { .. })).count() as u64,
            no_timeout: slots.values().filter(no_timeout).count() as u64,
            timed_out: self.timed_out.load(Ordering::Relaxed),
            total_opened: self.opened.load(Ordering::Relaxed),
        }
    }

    /// Returns the id and session of every cursor that has a session.
    pub fn sessions(&self) -> impl Iterator<Item = (i64, SessionKey)> {
        self.list(|id, slot| {
            let lsid = match slot {
                Slot::Idle { cursor, .. } => &cursor.lsid,
                Slot::Busy { lsid, .. } => lsid,
            };
            Some((id, session_key(lsid.as_ref()?.as_raw()).ok()?))
        })
    }

    pub fn idle(&self) -> impl Iterator<Item = IdleCursor> {
        self.list(|_, slot| match slot {
            Slot::Idle { cursor, .. } => Some(IdleCursor::of(cursor)),
            Slot::Busy { .. } => None,
        })
    }

    /// Returns the results of `copy`. Only `copy` runs under the lock, and the iterator may wait for a CPU
    /// between pages. Cursors that are opened or closed meanwhile may be missing.
    fn list<T>(&self, copy: impl Fn(i64, &Slot) -> Option<T>) -> impl Iterator<Item = T> {
        let mut start = Bound::Unbounded;
        let next_page = move || {
            if start != Bound::Unbounded {
                yield_point();
            }

            let slots = self.slots.lock();
            let page = slots.range((start, Bound::Unbounded)).take(PAGE_CURSORS);
            start = Bound::Excluded(*page.clone().last()?.0);
            Some(Vec::from_iter(page.filter_map(|(id, slot)| copy(*id, slot))))
        };
        iter::from_fn(next_page).flatten()
    }
}

/// Rejects access to a cursor by any user but its owner.
fn check_owner(cursor: &Cursor, operation: &Operation) -> Result<()> {
    match cursor.owner.is_none() || cursor.owner == operation.client.login.digest() {
        true => Ok(()),
        false => Err(CommandError::new(
            Code::Unauthorized,
            format!("cursor id {} was not created by the authenticated user", cursor.id),
        )),
    }
}

fn check_session(cursor: &Cursor, lsid: Option<&DocBuf>) -> Result<()> {
    let key_of = |lsid: &DocBuf| session_key(lsid.as_raw());
    let own = cursor.lsid.as_ref().map(key_of).transpose()?;
    let requested = lsid.map(key_of).transpose()?;
    let id = cursor.id;
    let (code, why) = match (own, requested) {
        (own, requested) if own == requested => return Ok(()),
        (None, Some(requested)) => (
            50736,
            format!("was not created in a session, in session {}", format_session(&requested)),
        ),
        (Some(own), None) => {
            (50737, format!("was created in session {}, without an lsid", format_session(&own)))
        }
        (Some(own), Some(requested)) => (
            50738,
            format!(
                "was created in session {}, in session {}",
                format_session(&own),
                format_session(&requested)
            ),
        ),
        (None, None) => return Ok(()),
    };
    Err(CommandError::location(code, format!("Cannot run getMore on cursor {id}, which {why}")))
}

/// Rejects access to a cursor from outside its own transaction.
fn check_transaction(cursor: &Cursor, requested: Option<i64>) -> Result<()> {
    let own = cursor.transaction.as_ref().map(|owner| owner.number);
    let (code, why) = match (own, requested) {
        (own, requested) if own == requested => return Ok(()),
        (None, Some(requested)) => {
            (50739, format!("was not created in a transaction, in transaction {requested}"))
        }
        (Some(own), None) => {
            (50740, format!("was created in transaction {own}, without a txnNumber"))
        }
        (Some(own), Some(requested)) => {
            (50741, format!("was created in transaction {own}, in transaction {requested}"))
        }
        (None, None) => return Ok(()),
    };
    let id = cursor.id;
    Err(CommandError::location(code, format!("Cannot run getMore on cursor {id}, which {why}")))
}

pub fn not_found(id: i64) -> CommandError {
    CommandError::new(Code::CursorNotFound, format!("cursor id {id} not found"))
}
