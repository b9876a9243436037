//! The duplicate key error (E11000).

use quire_bson::{DocBuf, DocBuilder};
use quire_documents::{Collection, Index, Namespace, values_of};
use quire_errors::{Code, CommandError};
use std::sync::Arc;

/// A unique index violation. It is cheap to record under the sequencer's lock, unlike its error, for which the
/// document's keys are generated again.
#[derive(Clone, Debug)]
pub struct DuplicateKey {
    namespace: Namespace,
    index: Index,
    doc: Arc<DocBuf>,
    key: Vec<u8>,
}

impl DuplicateKey {
    pub(crate) fn new(
        collection: &Collection,
        index: &Index,
        doc: &Arc<DocBuf>,
        key: &[u8],
    ) -> DuplicateKey {
        DuplicateKey {
            namespace: collection.namespace.clone(),
            index: index.clone(),
            doc: doc.clone(),
            key: key.to_vec(),
        }
    }

    /// Builds MongoDB's error, including the `keyPattern` and `keyValue` fields that drivers read.
    pub fn to_error(&self) -> CommandError {
        let key_value = values_of(&self.index, self.doc.as_raw(), &self.key).unwrap_or_default();
        let message = format!(
            "E11000 duplicate key error collection: {} index: {} dup key: {}",
            self.namespace,
            self.index.spec.name,
            quire_bson::shell_text(key_value.as_raw()),
        );

        let mut extra = DocBuilder::new();
        extra.append_doc("keyPattern", self.index.spec.key());
        extra.append_doc("keyValue", key_value.as_raw());
        CommandError::new(Code::DuplicateKey, message).with_extra(extra.finish().into_bytes())
    }
}
