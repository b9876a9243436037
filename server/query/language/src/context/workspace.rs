//! The resources available to a query's stages: a memory budget and spill files.

use crate::spill::SpillStore;
use quire_memory::MemoryBudget;
use std::sync::Arc;

/// The memory budget and spill storage of a query.
#[derive(Clone, Debug, Default)]
pub struct Workspace {
    pub memory: Arc<MemoryBudget>,
    pub disk: DiskUse,
}

#[derive(Clone, Debug, Default)]
pub enum DiskUse {
    /// `allowDiskUse` is false or was not set.
    #[default]
    NotAllowed,
    /// The server has no disk storage.
    NoDisk,
    Allowed(Arc<dyn SpillStore>),
}
