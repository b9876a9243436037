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

/// The name of the unreplicated database.
pub const LOCAL: &str = "local";

/// First index id in the local group. Index builds are tracked by id across groups, so the ranges
/// must not overlap.
const FIRST_INDEX: IndexId = IndexId(1 << 31);

type Opening = dyn Fn() -> Result<RaftGroup> + Send;

/// Runs blocking work without stalling other connections.
type Aside = fn(&mut dyn FnMut());

/// The Raft group of the `local` database, opened lazily.
pub struct OwnGroup {
    group: OnceLock<RaftGroup>,
    /// Opens the group. Locked while opening.
    open: Mutex<Box<Opening>>,
    aside: Aside,
    /// Notified when the group has been opened.
    begun: Signal,
}

impl OwnGroup {
    /// `open` opens or creates the group. It is called, and waited for, through `run_blocking`.
    pub fn new(open: impl Fn() -> Result<RaftGroup> + Send + 'static, aside: Aside) -> OwnGroup {
        OwnGroup {
            group: OnceLock::new(),
            open: Mutex::new(Box::new(open)),
            aside,
            begun: Signal::default(),
        }
    }

    /// Returns the group if it is open.
    pub fn get(&self) -> Option<&RaftGroup> {
        self.group.get()
    }

    /// Waits until the group has been opened.
    pub(crate) async fn begun(&self) -> &RaftGroup {
        loop {
            let seen = self.begun.generation();
            if let Some(group) = self.group.get() {
                return group;
            }
            self.begun.changed_since(seen).await;
        }
    }

    /// Returns the group if it is open, after waiting for any concurrent open.
    pub fn settled(&self) -> Option<&RaftGroup> {
        if self.group.get().is_none() {
            (self.aside)(&mut || drop(self.open.lock()));
        }
        self.group.get()
    }

    /// Returns the group, opening it first if necessary and if `check` allows it.
    pub fn opened(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let mut opened = self.group.get().map(Ok);
        if opened.is_none() {
            (self.aside)(&mut || opened = Some(self.open_once(check)));
        }
        opened.unwrap_or_else(|| Err(CommandError::internal("the 'local' database was not opened")))
    }

    fn open_once(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let open = self.open.lock();
        // Another thread may have opened the group while we waited for the lock.
        if let Some(group) = self.group.get() {
            return Ok(group);
        }
        check()?;
        let group = (*open)()?;
        group.sequencer.begin_index_ids(FIRST_INDEX);
        let group = self.group.get_or_init(|| group);
        self.begun.notify();
        Ok(group)
    }
}
