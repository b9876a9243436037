//! The logged change that creates a copy-on-write copy of a collection from a named snapshot.

use crate::{CollectionId, IndexId, Namespace};
use std::sync::Arc;

/// A new collection created as a copy-on-write copy from a named snapshot. Its indexes get
/// consecutive ids, starting at `id_index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkedCollection {
    pub snapshot: Arc<str>,
    pub from: CollectionId,
    pub id: CollectionId,
    pub namespace: Namespace,
    pub uuid: [u8; 16],
    pub id_index: IndexId,
}
