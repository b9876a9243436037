//! Aggregation pipelines: parsing, validation, optimisation and push-based execution.
//!
//! Each stage is a module registered in `table`; `count` is the shortest example. Rows (documents
//! with their metadata) are pushed through the stages by reference, and only a stage that retains a
//! row copies it. Between calls a running stage is plain data with no reference to its input or
//! output, so a cursor can idle with a half-run pipeline and no open snapshot.
//!
//! Stages do not access storage. The command layer implements special sources (`$collStats`, ...)
//! and sinks (`$out`, `$merge`). Stages that read other collections (`$lookup`, ...) do so through
//! the pipeline's driver, and only between two input documents:
//!
//! ```text
//! scan ─push─► $match ─push─► $lookup (buffers) ─► Pause      the call returns; the next one starts with
//!                             $lookup ─resume─► reads the foreign collection ─push─► $project ─push─► reply
//! ```

mod add_fields;
mod axis_point;
mod change_stream;
mod count;
mod densify;
mod documents;
mod endpoint;
mod facet;
mod fill;
mod flow;
mod foreign;
mod fusion;
mod geo_near;
mod graph_lookup;
mod group;
mod joined_row;
mod limit;
mod lookup;
mod match_filter;
mod memory;
mod morsel;
mod nested_field;
mod optimise;
mod order_sensitivity;
mod parse;
mod parsed;
mod partition_sorter;
mod project;
mod pushdown;
mod redact;
mod replace_root;
mod row_batch;
mod row_buffer;
mod row_limits;
mod row_queue;
mod run;
mod sample;
mod search;
mod security_barrier;
mod set_window_fields;
mod sort;
mod sort_key;
mod sorter;
mod stage;
mod sub_pipeline;
mod table;
mod time_series;
mod unavailable;
mod union_with;
mod unwind;
mod value_search;

#[cfg(test)]
mod tests;

pub use crate::document::row::Flow;
pub use documents::documents;
pub use endpoint::Endpoint;
pub use flow::{Input, Output, PartialResult, PartialStage, Stage, StageStep, Stopped};
pub use foreign::{
    ForeignCollections, ForeignCursor, ForeignPlan, ForeignQuery, ForeignSize, ForeignSource,
    NoCollections,
};
pub use group::accumulator_names;
pub use morsel::MorselResult;
pub use parse::check_stage_names;
pub use parsed::Pipeline;
pub use pushdown::{PushdownPrefix, PushedDown, ScoreLimit};
pub use run::{MorselStages, RunningStages, StageChain};
pub use search::SEARCH_STAGES;
pub use set_window_fields::window_function_names;
pub use stage::StageSpec;
pub use sub_pipeline::{foreign_collections, nested_constants, sub_pipelines};
pub use table::{ends_in_sink, is_in_stable_api, movable_stage_names, stage_names};

use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use crate::{Constants, MetadataKind};
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

impl Pipeline {
    pub fn parse(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
        parse::pipeline(stages, constants)
    }

    /// Parses a view's `definition`, followed by the client's `stages`. For nested views, `starts`
    /// holds the position of each view's first stage.
    ///
    /// Set `hides_source` if the user may not read the view's source collection. To protect hidden
    /// fields, stages of the client or an outer view then cannot move before a view's stages or
    /// read index or sort keys.
    pub fn parse_on_view(
        definition: RawDoc<'_>,
        starts: &[usize],
        hides_source: bool,
        stages: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Pipeline> {
        let view = Arc::new(constants.for_view_definition());
        if hides_source {
            view.metadata.remove(MetadataKind::IndexKey);
            view.metadata.remove(MetadataKind::SortKey);
        }
        let prefix =
            parse::ViewPrefix { stages: definition, starts, constants: &view, hides_source };
        parse::pipeline_on_view(Some(prefix), stages, constants)
    }

    /// Parses a query filter followed by a pipeline. Unlike `$match`, the filter may contain
    /// `$where`.
    pub fn parse_after_query(
        filter: RawDoc<'_>,
        stages: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Pipeline> {
        let kind = stage::StageKind::Match(Arc::new(Filter::parse_query(filter, constants)?));
        let first = StageSpec::new("$match", RawValue::Document(filter), kind);
        let rest = parse::pipeline(stages, constants)?;
        Ok(Pipeline { stages: vec![first], ..Pipeline::default() }.then(rest))
    }

    /// Parses an update pipeline, which allows only one-to-one stages.
    pub fn parse_for_update(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
        parse::update(stages, constants)
    }

    /// Returns a pipeline that sorts geospatial results by distance, keeping at most `limit`.
    pub fn nearest_first(limit: Option<u64>, constants: &Constants) -> Pipeline {
        Pipeline { stages: vec![geo_near::by_distance(limit, constants)], ..Pipeline::default() }
    }

    /// Returns whether the pipeline depends only on the number of its input documents.
    pub fn only_counts(&self) -> bool {
        optimise::needed(&self.stages) == FieldSet::NONE
    }

    pub fn start(&self) -> StageChain {
        self.start_with(&self.variables)
    }

    /// Instantiates the stages with the given variable bindings.
    pub fn start_with(&self, variables: &Variables) -> StageChain {
        let mut chain =
            StageChain::new(self.stages.iter().map(|stage| stage.start(variables)).collect());
        chain.only_counts = self.is_empty() && self.wanted == Some(FieldSet::NONE);
        chain
    }

    /// Runs the pipeline on one document, as an update does. Returns `None` if there is no output.
    pub fn apply(&self, doc: RawDoc<'_>, variables: &Variables) -> Result<Option<DocBuf>> {
        run::run_single(self, doc, variables)
    }
}
