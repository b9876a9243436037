//! The cached output of the leading stages of a sub-pipeline that use no `let` variable.
//!
//! These stages run once, and the remaining stages run on their output for each input row. If the
//! output does not fit in memory, the whole sub-pipeline runs for each row.

use super::spec::LookupSpec;
use crate::document::row::{Flow, PipelineRow};
use crate::expression::Variables;
use crate::pipeline::flow::Stopped;
use crate::pipeline::foreign::{ForeignCollections, ForeignCursor, ForeignQuery};
use crate::pipeline::memory::StageMemory;
use crate::pipeline::parsed::Pipeline;
use crate::pipeline::stage::{StageKind, StageSpec};
use quire_bson::{ArrayBuilder, DocBuf};
use quire_errors::Result;
use std::sync::Arc;

pub(super) struct PrefixCache {
    state: CacheState,
    /// The stages after the prefix.
    rest: Pipeline,
    memory: StageMemory,
}

enum CacheState {
    Unread(Pipeline),
    Reading(ForeignCursor, ArrayBuilder),
    Complete(Arc<DocBuf>),
    Unused,
}

impl PrefixCache {
    pub(super) fn new(spec: &LookupSpec, stages: &Pipeline) -> PrefixCache {
        let memory = StageMemory::new(&spec.constants.workspace);
        let length = spec.uncorrelated_stages(stages);
        let (prefix, rest) = stages.stages().split_at(length);
        let of = |stages: &[StageSpec]| Pipeline { stages: stages.to_vec(), ..Pipeline::default() };
        let is_filter = |stage: &StageSpec| matches!(stage.kind, StageKind::Match(_));
        // Leading filters are planned together, so that the correlated one can use an index.
        let only_filters = stages.stages().iter().take(length + 1).all(is_filter);
        let is_useful = !prefix.is_empty() && !rest.is_empty() && !only_filters;
        let has_source = spec.source.source().is_some();
        // The cache does not store metadata.
        let has_metadata = !spec.constants.metadata.is_empty();
        if !is_useful || has_source || has_metadata || spec.join.is_some() {
            return PrefixCache { state: CacheState::Unused, rest: Pipeline::default(), memory };
        }
        PrefixCache { state: CacheState::Unread(of(prefix)), rest: of(rest), memory }
    }

    /// Runs the prefix if it has not finished yet. Returns false if the time slice expires.
    pub(super) fn fill(
        &mut self,
        spec: &LookupSpec,
        variables: &Variables,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        let (cursor, mut found) = match std::mem::replace(&mut self.state, CacheState::Unused) {
            CacheState::Unread(prefix) => {
                let (source, pipeline) = (spec.foreign(), prefix.with_variables(variables.clone()));
                let query = ForeignQuery { source, pipeline, constants: &spec.constants };
                (foreign.open(query)?, ArrayBuilder::detached())
            }
            CacheState::Reading(cursor, found) => (cursor, found),
            finished => {
                self.state = finished;
                return Ok(true);
            }
        };
        // A view's stages are parsed when the query opens, so only now is it known whether they
        // are random.
        let (mut is_usable, mut stopped) = (!spec.constants.is_random(), Stopped::Full);
        if is_usable {
            let mut keep = |row: PipelineRow<'_>| {
                let before = found.len();
                found.push_doc(row.doc);
                is_usable = self.memory.take_spillable(found.len().saturating_sub(before)).is_ok();
                Ok(if is_usable { Flow::More } else { Flow::End })
            };
            stopped = foreign.read(&cursor, &mut keep)?;
        }
        match (is_usable, stopped) {
            (true, Stopped::End) => self.state = CacheState::Complete(Arc::new(found.finish())),
            (true, _) => self.state = CacheState::Reading(cursor, found),
            (false, _) => {
                if stopped != Stopped::End {
                    foreign.close(cursor);
                }
                self.memory.release(self.memory.used());
            }
        }
        Ok(!matches!(self.state, CacheState::Reading(..)))
    }

    /// Returns the prefix's output and the stages to run on it, if the output is cached.
    pub(super) fn cached(&self) -> Option<(Arc<DocBuf>, Pipeline)> {
        let CacheState::Complete(documents) = &self.state else { return None };
        Some((documents.clone(), self.rest.clone()))
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.used()
    }
}
