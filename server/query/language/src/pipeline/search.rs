//! The pipeline-level rules of the search stages, which the command layer executes.

use super::endpoint::Endpoint;
use super::parsed::Pipeline;
use super::security_barrier::SecurityBarrier;
use super::stage::{RowMapping, StageKind};
use super::sub_pipeline::sub_pipelines;
use crate::{Constants, MetadataKind};
use quire_bson::{RawDoc, RawValue};
use std::sync::atomic::Ordering;

pub const SEARCH_STAGES: [&str; 3] = ["$search", "$searchMeta", "$vectorSearch"];

/// Returns whether a stage is a search, or a fusion with a search among its inputs.
pub(super) fn is_search(name: &str, spec: RawValue<'_>) -> bool {
    let inputs =
        || spec.as_document()?.get("input")?.as_document()?.get("pipelines")?.as_document();
    let searches = |stages: RawValue<'_>| {
        let first = stages.as_array().and_then(|it| it.nth(0)?.value().as_document()?.nth(0));
        first.is_some_and(|it| SEARCH_STAGES.contains(&it.key()))
    };
    match name {
        "$rankFusion" | "$scoreFusion" => {
            inputs().into_iter().flatten().any(|it| searches(it.value()))
        }
        _ => SEARCH_STAGES.contains(&name),
    }
}

/// Records what a parsed stage makes available to the following ones.
pub(super) fn note_stage(
    pipeline: &mut Pipeline,
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Constants,
) {
    if is_search(name, spec) {
        pipeline.source = Some(Endpoint::new(name, spec));
        constants.metadata.add(MetadataKind::Score);
        constants
            .metadata
            .search_state()
            .has_metadata
            .store(matches!(name, "$search" | "$searchMeta"), Ordering::Relaxed);
    } else if matches!(name, "$lookup" | "$unionWith")
        && let Some(state) = constants.metadata.search()
    {
        state.follows_sub_pipeline.store(true, Ordering::Relaxed);
    }
    if matches!(name, "$search" | "$score")
        && let Some(state) = constants.metadata.search()
    {
        let details = spec.as_document().and_then(|it| it.get("scoreDetails")?.as_bool());
        state.lacks_score_details.store(details != Some(true), Ordering::Relaxed);
    }
}

/// Returns whether the output of `stages` can carry the metadata of a search or a scoring stage.
pub(super) fn attaches_metadata(stages: RawDoc<'_>) -> bool {
    let mut named = stages.iter().filter_map(|stage| stage.value().as_document()?.nth(0));
    named.any(|stage| match stage.key() {
        "$rankFusion" | "$scoreFusion" | "$score" => true,
        "$unionWith" => sub_pipelines(stage).any(attaches_metadata),
        name => SEARCH_STAGES.contains(&name),
    })
}

/// Ends a view that hides its source, so that later stages see only the fields of its documents.
///
/// Tokens, highlights, facets and counts describe fields and documents that the view may have
/// removed. So do scores: a function score can be the value of a field.
pub(super) fn hide_metadata(pipeline: &mut Pipeline, constants: &Constants) {
    pipeline.stages.push(SecurityBarrier { removes_metadata: true }.into_stage());
    if let Some(state) = constants.metadata.search() {
        state.is_hidden.store(true, Ordering::Relaxed);
    }
}

impl Endpoint {
    pub fn is_search(&self) -> bool {
        is_search(self.name(), self.options())
    }
}

impl Pipeline {
    pub fn search_source(&self) -> Option<&Endpoint> {
        self.source().filter(|it| it.is_search())
    }

    /// Returns the largest number of input documents that the stages can read, if it is bounded.
    pub fn input_limit(&self) -> Option<u64> {
        let mut skipped = 0_u64;
        for stage in &self.stages {
            match &stage.kind {
                StageKind::Limit(count) => return Some(skipped.saturating_add(*count)),
                StageKind::Skip(count) => skipped = skipped.saturating_add(*count),
                StageKind::Other(other) if matches!(other.rows(), RowMapping::OneToOne) => {}
                _ => break,
            }
        }
        None
    }
}
