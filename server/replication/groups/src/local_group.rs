//! The local group: the unreplicated `local` database of a replica set member.
//!
//! It has its own single-node log and store, so the member accepts writes to it in any state. Both
//! are created on the first write; until then the database is empty.

use crate::RaftGroup;
use parking_lot::Mutex;
use quire_documents::IndexId;
use quire_errors::{CommandError, Result};
use quire_execution::wait::Signal;
use std::sync::OnceLock;

pub const LOCAL: &str = "local";

type OpenGroup = dyn Fn() -> Result<RaftGroup> + Send;

/// Runs blocking work without stalling other connections.
type RunBlocking = fn(&mut dyn FnMut());

/// The Raft group of the `local` database, opened lazily.
pub struct LocalGroup {
    group: OnceLock<RaftGroup>,
    /// The callback that opens the Raft group of the `local` database. The mutex is held during the
    /// call.
    open: Mutex<Box<OpenGroup>>,
    run_blocking: RunBlocking,
    ready: Signal,
}

impl LocalGroup {
    /// Defers calling `open` until the `local` database is first used.
    pub fn new(
        open: impl Fn() -> Result<RaftGroup> + Send + 'static,
        run_blocking: RunBlocking,
    ) -> LocalGroup {
        LocalGroup {
            group: OnceLock::new(),
            open: Mutex::new(Box::new(open)),
            run_blocking,
            ready: Signal::default(),
        }
    }

    pub fn get(&self) -> Option<&RaftGroup> {
        self.group.get()
    }

    /// Waits until the group has been opened.
    pub(crate) async fn ready(&self) -> &RaftGroup {
        loop {
            let seen = self.ready.generation();
            if let Some(group) = self.group.get() {
                return group;
            }
            self.ready.changed_since(seen).await;
        }
    }

    /// Returns the Raft group of the `local` database if it is open. If another thread is opening
    /// it, waits for that thread first.
    pub fn get_after_pending_open(&self) -> Option<&RaftGroup> {
        if self.group.get().is_none() {
            (self.run_blocking)(&mut || drop(self.open.lock()));
        }
        self.group.get()
    }

    /// Returns the `local` database's Raft group, opening it if needed. `check` can veto the
    /// opening.
    pub fn get_or_open(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let mut get_or_open = self.group.get().map(Ok);
        if get_or_open.is_none() {
            (self.run_blocking)(&mut || get_or_open = Some(self.open_once(check)));
        }
        get_or_open
            .unwrap_or_else(|| Err(CommandError::internal("the 'local' database was not opened")))
    }

    fn open_once(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let open = self.open.lock();
        // Another thread may have opened the group while we waited for the lock.
        if let Some(group) = self.group.get() {
            return Ok(group);
        }
        check()?;
        let group = (*open)()?;
        group.sequencer.start_index_ids_at(IndexId::FIRST_LOCAL);
        let group = self.group.get_or_init(|| group);
        self.ready.notify();
        Ok(group)
    }
}
