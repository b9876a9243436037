//! Security barrier that keeps a client's expressions from being evaluated on documents that a view
//! filters out.
//!
//! The optimiser moves filters towards the scan, possibly past the view's own. An `$expr` can fail
//! with a message that quotes its input, so it must stay after the view. Other predicates cannot
//! fail on a document, and may still use indexes. PostgreSQL's `security_barrier` views and
//! `LEAKPROOF` functions follow the same rule.
//!
//! A barrier also ends a view that searches, and removes the metadata of its rows.

use super::flow::{Stage, StageStep};
use super::parsed::Pipeline;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::document::row::PipelineRow;
use crate::expression::Variables;
use crate::filter::Filter;
use memchr::memmem;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// An optimisation barrier: passes documents through unchanged, but declares that it writes every
/// field, so that no filter is moved across it.
#[derive(Clone, Copy, Debug)]
pub(super) struct SecurityBarrier {
    pub(super) removes_metadata: bool,
}

impl SecurityBarrier {
    pub(super) fn into_stage(self) -> StageSpec {
        let options = RawValue::Document(RawDoc::EMPTY);
        StageSpec::new("$_internalInhibitOptimization", options, StageKind::other(self))
    }
}

impl StageDefinition for SecurityBarrier {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(*self)
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }
}

impl Stage for SecurityBarrier {
    fn fork(&self) -> Option<Box<dyn Stage>> {
        Some(Box::new(*self))
    }

    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        Ok(StageStep::Row(if self.removes_metadata { row.doc.into() } else { row }))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

/// Returns whether a filter may contain `$expr`. A false positive only prevents an optimisation.
fn may_leak(filter: &DocBuf) -> bool {
    memmem::find(filter.as_bytes(), b"$expr\0").is_some()
}

impl Pipeline {
    /// Inserts an optimisation barrier before the first `$expr` filter, so that the expression
    /// cannot see documents that a view hides. The other predicates of the same `$match` go before
    /// the barrier.
    pub fn with_security_barrier(mut self) -> Result<Pipeline> {
        let first = self.stages.iter().enumerate().find_map(|(at, stage)| match &stage.kind {
            StageKind::Match(filter) if may_leak(stage.to_bson()) => {
                Some((at, filter.conditions()))
            }
            _ => None,
        });
        let Some((at, conditions)) = first else { return Ok(self) };
        let (leaky, leakproof): (Vec<Filter>, Vec<Filter>) =
            conditions.into_iter().partition(|condition| may_leak(&condition.to_bson()));
        let stage_of = |conditions: Vec<Filter>| -> Result<Option<StageSpec>> {
            match conditions.is_empty() {
                true => Ok(None),
                false => Ok(Some(StageSpec::filter(Arc::new(Filter::all_of(conditions)?)))),
            }
        };
        let barrier = SecurityBarrier { removes_metadata: false }.into_stage();
        let replacement = [stage_of(leakproof)?, Some(barrier), stage_of(leaky)?];
        self.stages.splice(at..=at, replacement.into_iter().flatten());
        Ok(self)
    }
}
