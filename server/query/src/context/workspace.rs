//! What the stages of one query may take of the server: memory, and files for what is too much for it.

use crate::spill::SpillStore;
use quire_memory::MemoryBudget;
use std::sync::Arc;

/// The room that a query works in.
#[derive(Clone, Debug, Default)]
pub struct Workspace {
    pub memory: Arc<MemoryBudget>,
    pub disk: DiskUse,
}

/// Whether stages may put documents into files.
#[derive(Clone, Debug, Default)]
pub enum DiskUse {
    /// Whoever asked said no, or nobody asked.
    #[default]
    NotAllowed,
    /// The server keeps nothing on a disk.
    NoDisk,
    Allowed(Arc<dyn SpillStore>),
}
