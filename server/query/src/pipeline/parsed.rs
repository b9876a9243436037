//! A parsed pipeline: its stages, where their documents come from, and where they go.

use super::endpoint::Endpoint;
use super::stage::{StageKind, StageSpec};
use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use quire_errors::Result;
use std::sync::Arc;

/// A parsed pipeline. Cheap to clone; running it does not change it.
#[derive(Clone, Debug, Default)]
pub struct Pipeline {
    pub(super) source: Option<Endpoint>,
    pub(super) stages: Vec<StageSpec>,
    pub(super) sink: Option<Endpoint>,
    /// Change events that are too large come in parts.
    pub(super) splits_events: bool,
    /// The values of variables of which the parser had only the names.
    pub(super) variables: Variables,
    /// What is looked at of the documents that come out of it, where that is known.
    pub(super) wanted: Option<FieldSet>,
}

impl Pipeline {
    /// The special source that the first stage asked for, instead of a collection's documents.
    pub fn source(&self) -> Option<&Endpoint> {
        self.source.as_ref()
    }

    /// Where the documents go that come out of the last stage, instead of to the client.
    pub fn sink(&self) -> Option<&Endpoint> {
        self.sink.as_ref()
    }

    pub fn stages(&self) -> &[StageSpec] {
        &self.stages
    }

    /// True when documents pass unchanged.
    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Whether it begins with a question that only an index answers, which a collection must have.
    pub fn needs_index(&self) -> bool {
        self.stages.first().is_some_and(|first| first.is_near())
    }

    /// Whether it begins with a question of which only the index of a collection knows the whole answer.
    pub(super) fn asks_index(&self) -> bool {
        self.needs_index() || self.stages.first().is_some_and(StageSpec::searches_text)
    }

    /// This pipeline with values for the variables of which the parser had only the names.
    #[must_use]
    pub fn with_variables(self, variables: Variables) -> Pipeline {
        Pipeline { variables, ..self }
    }

    /// This pipeline as it can be planned: where it begins with what is near to a point in a variable, that point
    /// is looked up.
    pub fn told(mut self) -> Result<Pipeline> {
        for stage in &mut self.stages {
            // What belongs to a document of the outer pipeline by its fields is asked for in front.
            let StageKind::Match(filter) = &mut stage.kind else { break };
            if let Some(told) = filter.told(&self.variables)? {
                *filter = Arc::new(told);
            }
        }
        Ok(self)
    }

    pub fn variables(&self) -> &Variables {
        &self.variables
    }

    /// This pipeline for those documents alone that a filter lets through.
    #[must_use]
    pub fn behind(mut self, filter: &Arc<Filter>) -> Pipeline {
        self.stages.insert(0, StageSpec::filter(filter.clone()));
        self
    }

    /// This pipeline with the stages of `rest` behind it, and what else is known of `rest`.
    #[must_use]
    pub fn then(mut self, rest: Pipeline) -> Pipeline {
        self.stages.extend(rest.stages);
        self.sink = rest.sink;
        self.variables = rest.variables;
        self.wanted = rest.wanted;
        self
    }
}
