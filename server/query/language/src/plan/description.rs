//! The planner's description of an index.

use crate::Constants;
use crate::filter::Filter;
use quire_bson::RawDoc;
use quire_errors::Result;
use quire_keys::IndexSpec;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct IndexDescription {
    pub spec: Arc<IndexSpec>,
    /// A bit mask over the index fields. A bit is set if some document has an array on that field's
    /// path.
    pub multikey: u32,
    /// The parsed `partialFilterExpression`.
    pub partial: Option<Filter>,
}

impl IndexDescription {
    pub fn new(spec: Arc<IndexSpec>, multikey: u32) -> Result<IndexDescription> {
        let partial = spec.partial_filter.as_ref().map(|filter| {
            let constants = Constants { order: spec.order.clone(), ..Constants::default() };
            Filter::parse_stored(filter.as_raw(), &Arc::new(constants))
        });
        Ok(IndexDescription { partial: partial.transpose()?, spec, multikey })
    }

    /// Returns whether the index's `n`-th field is multikey.
    pub fn is_multikey(&self, n: usize) -> bool {
        u32::try_from(n).ok().and_then(|n| self.multikey.checked_shr(n)).is_some_and(|m| m & 1 == 1)
    }

    /// Returns whether the index is sparse or partial, and so may omit documents.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.spec.sparse || self.partial.is_some()
    }

    /// Returns whether a hint's key pattern identifies this index.
    pub(crate) fn has_pattern(&self, pattern: RawDoc<'_>) -> bool {
        quire_bson::compare_docs(pattern, self.spec.key()).is_eq()
    }
}
