//! Records which collections and indexes a command creates, and whether it drops any, for the audit log.
//!
//! Comparing the catalog before and after the command would miss a change that is still pending when the command is
//! interrupted, or that races with another client's. The sequencer therefore reports each change as it proposes it.

use parking_lot::Mutex;
use quire_bson::DocBuf;
use quire_documents::{Effect, Namespace};
use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::Arc;

thread_local! {
    static CURRENT: RefCell<Option<CatalogRecorder>> = const { RefCell::new(None) };
}

/// The catalog changes that were proposed. They may still fail to commit. Of a transaction's, only the indexes are included.
#[derive(Debug, Default)]
pub struct ProposedChanges {
    /// The names that were not in use before.
    pub created: HashSet<Namespace>,
    /// The specifications of new indexes.
    pub indexes: Vec<DocBuf>,
    pub has_dropped: bool,
}

impl ProposedChanges {
    pub fn is_empty(&self) -> bool {
        self.created.is_empty() && self.indexes.is_empty() && !self.has_dropped
    }
}

#[derive(Clone, Debug, Default)]
pub struct CatalogRecorder(Arc<Mutex<ProposedChanges>>);

impl CatalogRecorder {
    /// Runs `work`, and records the changes that it proposes on this thread. Only the innermost recorder sees them.
    pub fn record<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<CatalogRecorder>);

        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }

        let _restore = Restore(CURRENT.replace(Some(self.clone())));
        work()
    }

    /// Returns the recorded changes, and forgets them.
    pub fn take(&self) -> ProposedChanges {
        std::mem::take(&mut self.0.lock())
    }
}

/// Reports a catalog change to this thread's recorder, if it has one.
pub(crate) fn note_proposal(effects: &[Effect]) {
    let Some(recorder) = CURRENT.with_borrow(Option::clone) else { return };
    let mut changes = recorder.0.lock();

    for effect in effects {
        match effect {
            Effect::CreateCollection { namespace, .. }
            | Effect::RenameCollection { to: namespace, drop_target: None, .. } => {
                changes.created.insert(namespace.clone());
            }
            Effect::CreateIndex { spec, .. } => changes.indexes.push(spec.clone()),
            Effect::DropCollection { .. } => changes.has_dropped = true,
            _ => {}
        }
    }
}
