//! The result of `findAndModify`, which is also recorded for retries.

use quire_bson::{Bson, DocBuf};
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct FoundAndModified {
    pub before: Option<Arc<DocBuf>>,
    pub after: Option<Arc<DocBuf>>,
    pub modified: bool,
    /// The `_id` of the upserted document.
    pub upserted: Option<Bson>,
}
