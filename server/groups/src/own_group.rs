//! What a member of a set has for itself: its database `local`.
//!
//! Owns when that has a store. It has a log of its own, which nobody follows, so the member takes writes there in every
//! state. Most members never see one, and have neither; until then nothing is found there.

use crate::RaftGroup;
use parking_lot::Mutex;
use quire_documents::IndexId;
use quire_errors::{CommandError, Result};
use quire_execution::wait::Signal;
use std::sync::OnceLock;

/// The name of that database.
pub const LOCAL: &str = "local";

/// Who builds an index is known by its id, whichever log that is from.
const FIRST_INDEX: IndexId = IndexId(1 << 31);

type Opening = dyn Fn() -> Result<RaftGroup> + Send;

/// Does what takes long while others are served.
type Aside = fn(&mut dyn FnMut());

/// Its log and documents, from the first write on.
pub struct OwnGroup {
    group: OnceLock<RaftGroup>,
    /// Locked while it is opened.
    open: Mutex<Box<Opening>>,
    aside: Aside,
    /// Rings when it is.
    begun: Signal,
}

impl OwnGroup {
    /// `open` opens what is there, or begins it. That, and waiting for it, is done `aside`.
    pub fn new(open: impl Fn() -> Result<RaftGroup> + Send + 'static, aside: Aside) -> OwnGroup {
        OwnGroup {
            group: OnceLock::new(),
            open: Mutex::new(Box::new(open)),
            aside,
            begun: Signal::default(),
        }
    }

    /// What is open.
    pub fn get(&self) -> Option<&RaftGroup> {
        self.group.get()
    }

    /// What is open, once it is.
    pub(crate) async fn begun(&self) -> &RaftGroup {
        loop {
            let seen = self.begun.generation();
            if let Some(group) = self.group.get() {
                return group;
            }
            self.begun.changed_since(seen).await;
        }
    }

    /// What is open, once nobody is about to open it.
    pub fn settled(&self) -> Option<&RaftGroup> {
        if self.group.get().is_none() {
            (self.aside)(&mut || drop(self.open.lock()));
        }
        self.group.get()
    }

    /// Opens it, if nobody has and `check` does not say why not.
    pub fn opened(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let mut opened = self.group.get().map(Ok);
        if opened.is_none() {
            (self.aside)(&mut || opened = Some(self.open_once(check)));
        }
        opened.unwrap_or_else(|| Err(CommandError::internal("nobody has opened 'local'")))
    }

    fn open_once(&self, check: &dyn Fn() -> Result<()>) -> Result<&RaftGroup> {
        let open = self.open.lock();
        // Somebody else may have had the lock.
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
