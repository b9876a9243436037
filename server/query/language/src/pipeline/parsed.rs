//! The parsed form of a pipeline: its source, stages and sink.

use super::endpoint::Endpoint;
use super::stage::{StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use crate::projection::Projection;
use quire_errors::Result;
use std::sync::Arc;

/// A parsed pipeline. It is cheap to clone, and is not modified by execution.
#[derive(Clone, Debug, Default)]
pub struct Pipeline {
    pub(super) source: Option<Endpoint>,
    pub(super) stages: Vec<StageSpec>,
    pub(super) sink: Option<Endpoint>,
    /// True if oversized change events are split (`$changeStreamSplitLargeEvent`).
    pub(super) splits_events: bool,
    /// The values of variables that are known only at run time, such as those from a `$lookup`'s
    /// `let`.
    pub(super) variables: Variables,
    /// The output fields that the consumer needs, if known.
    pub(super) wanted: Option<FieldSet>,
}

impl Pipeline {
    /// Returns the source stage that replaces the collection scan, if any.
    pub fn source(&self) -> Option<&Endpoint> {
        self.source.as_ref()
    }

    pub fn sink(&self) -> Option<&Endpoint> {
        self.sink.as_ref()
    }

    pub fn stages(&self) -> &[StageSpec] {
        &self.stages
    }

    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Returns whether the pipeline starts with a geospatial proximity query, which requires an
    /// index.
    pub fn needs_index(&self) -> bool {
        self.stages.first().is_some_and(|first| first.is_near())
    }

    /// Returns whether the pipeline starts with a proximity or `$text` query. Such a query needs an
    /// index, so it must read directly from a collection.
    pub(super) fn requires_indexed_source(&self) -> bool {
        self.needs_index() || self.stages.first().is_some_and(StageSpec::searches_text)
    }

    /// Sets the values of variables that are known only at run time, such as those from a
    /// `$lookup`'s `let`.
    #[must_use]
    pub fn with_variables(self, variables: Variables) -> Pipeline {
        Pipeline { variables, ..self }
    }

    /// Prepares the pipeline for planning: gives its leading filters the values of the variables
    /// that they use as a `$near` point or in `$expr` comparisons.
    pub fn bind_parameters(mut self) -> Result<Pipeline> {
        for stage in &mut self.stages {
            // Check every leading filter, because `$lookup` may have put its join filter before the
            // `$near` filter.
            let StageKind::Match(filter) = &mut stage.kind else { break };
            if let Some(resolved) = filter.resolved(&self.variables)? {
                *filter = Arc::new(resolved);
            }
            if let Some(bound) = filter.with_variables(&self.variables) {
                *filter = Arc::new(bound);
            }
        }
        Ok(self)
    }

    /// Makes the blocking sort of a `find` hold only the fields that its projection needs.
    #[must_use]
    pub fn sorting_for(mut self, projection: &Projection) -> Pipeline {
        // A positional projection evaluates the query filter again, on the whole document.
        if let Some(StageSpec { kind: StageKind::Sort(sort), .. }) = self.stages.first_mut()
            && !projection.needs_position()
        {
            sort.retained = FieldSet::ALL.without(&projection.writes());
            sort.retained.extend(&projection.reads());
        }
        self
    }

    pub fn variables(&self) -> &Variables {
        &self.variables
    }

    #[must_use]
    pub fn with_leading_filter(mut self, filter: &Arc<Filter>) -> Pipeline {
        self.stages.insert(0, StageSpec::filter(filter.clone()));
        self
    }

    /// Appends the stages of `rest`, and adopts its sink, variables and needed fields.
    #[must_use]
    pub fn then(mut self, rest: Pipeline) -> Pipeline {
        self.stages.extend(rest.stages);
        self.sink = rest.sink;
        self.variables = rest.variables;
        self.wanted = rest.wanted;
        self
    }
}
