//! The effect that forks a collection from a named snapshot.

use crate::{CollectionId, IndexId, Namespace};
use std::sync::Arc;

/// A new collection forked from a named snapshot. Its indexes get consecutive ids, starting at
/// `id_index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkedCollection {
    /// The name of the source snapshot.
    pub snapshot: Arc<str>,
    /// The id of the source collection in the snapshot.
    pub from: CollectionId,
    pub id: CollectionId,
    pub namespace: Namespace,
    pub uuid: [u8; 16],
    pub id_index: IndexId,
}
