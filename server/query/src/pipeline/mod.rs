//! Pipelines: stages that documents flow through, each with what is known of it besides its fields.
//!
//! Every stage is a module with a line in [`table`]; `count` is the shortest to copy. Owns parsing a pipeline
//! into stages, the rules of which may stand where, the form in which they take the least work ([`optimise`]),
//! what of its front a scan may take over, and running it. Documents are pushed through the stages where they
//! lie: whoever keeps one longer than a call makes a copy, and nobody else does. A running stage is plain data between
//! calls, with no reference to where documents come from or go to. So a cursor can rest for minutes with
//! a half-run pipeline and no snapshot open.
//!
//! A stage never does I/O: what a special source (`$collStats`, ...) means is the commands' affair, and
//! so is what becomes of the documents that a pipeline gives to a sink (`$out`, `$merge`). Stages that read
//! other collections (`$lookup`, ...) ask whoever runs the pipeline, and only between two documents:
//!
//! ```text
//! scan ─take─► $match ─take─► $lookup (gathers) ─► Pause      a turn ends, and the next one begins with
//!                             $lookup ─go_on─► reads the other collection ─take─► $project ─take─► reply
//! ```

mod add_fields;
mod change_events;
mod count;
mod densify;
mod documents;
mod endpoint;
mod facet;
mod fill;
mod flow;
mod foreign;
mod front;
mod fusion;
mod gathered_rows;
mod geo_near;
mod graph_lookup;
mod group;
mod inner;
mod joined_row;
mod limit;
mod lookup;
mod match_filter;
mod memory;
mod nested_field;
mod optimise;
mod order;
mod parse;
mod parsed;
mod partition_sorter;
mod place;
mod project;
mod redact;
mod replace_root;
mod row_limits;
mod row_queue;
mod run;
mod sample;
mod security_barrier;
mod set_window_fields;
mod sort;
mod sort_key;
mod sorter;
mod stage;
mod table;
mod unavailable;
mod union_with;
mod unwind;
mod value_search;

#[cfg(test)]
mod tests;

pub use crate::document::row::Flow;
pub use documents::documents;
pub use endpoint::Endpoint;
pub use flow::{Input, Output, Stage, StageStep, Stopped};
pub use foreign::{
    ForeignCollections, ForeignCursor, ForeignQuery, ForeignSize, ForeignSource, NoCollections,
};
pub use front::{Front, Provided};
pub use group::accumulator_names;
pub use inner::{foreign_collections, inner_pipelines, within};
pub use parse::check_stage_names;
pub use parsed::Pipeline;
pub use run::Chain;
pub use set_window_fields::window_function_names;
pub use stage::StageSpec;
pub use table::{fills_sink, is_in_stable_api, movable_stage_names, stage_names};
pub use unavailable::no_search_service;

use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use crate::{Constants, RowDetail};
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

impl Pipeline {
    /// Parses the stages, given as a BSON array.
    pub fn parse(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
        parse::pipeline(stages, constants)
    }

    /// Parses a view's `definition`, followed by the client's `stages`. With `hides_source`, the client's stages get
    /// neither index keys nor the view's sort keys, which may hold fields that the view removes, and they run behind a
    /// security barrier. The same holds between stacked views, which begin at the positions `starts` of `definition`.
    pub fn parse_behind_view(
        definition: RawDoc<'_>,
        starts: &[usize],
        hides_source: bool,
        stages: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Pipeline> {
        let view = Arc::new(constants.for_view_definition());
        if hides_source {
            view.details.remove(RowDetail::IndexKey);
            view.details.remove(RowDetail::SortKey);
        }
        let prefix =
            parse::ViewPrefix { stages: definition, starts, constants: &view, hides_source };
        parse::behind_view(Some(prefix), stages, constants)
    }

    /// Parses stages that follow a client's question to a collection, which unlike a `$match` may
    /// have `$where`.
    pub fn behind_query(
        filter: RawDoc<'_>,
        stages: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Pipeline> {
        let kind = stage::StageKind::Match(Arc::new(Filter::parse_query(filter, constants)?));
        let first = StageSpec::new("$match", RawValue::Document(filter), kind);
        let rest = parse::pipeline(stages, constants)?;
        Ok(Pipeline { stages: vec![first], ..Pipeline::default() }.then(rest))
    }

    /// Parses the pipeline of an update, which may hold only stages that keep documents one to one.
    pub fn parse_for_update(stages: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Pipeline> {
        parse::update(stages, constants)
    }

    /// Sorts what is near by its distance. `limit` are wanted.
    pub fn nearest_first(limit: Option<u64>, constants: &Constants) -> Pipeline {
        Pipeline { stages: vec![geo_near::by_distance(limit, constants)], ..Pipeline::default() }
    }

    /// Whether all that matters of the documents that come to it is how many they are.
    pub fn only_counts(&self) -> bool {
        optimise::needed(&self.stages) == FieldSet::NONE
    }

    /// Starts the stages; documents are then pulled through the chain.
    pub fn start(&self) -> Chain {
        self.start_with(&self.variables)
    }

    /// Starts the stages with other values for its variables.
    pub fn start_with(&self, variables: &Variables) -> Chain {
        Chain::new(self.stages.iter().map(|stage| stage.start(variables)).collect())
    }

    /// Runs the pipeline over one document, as an update does. `None` when it gave no document.
    pub fn apply(&self, doc: RawDoc<'_>, variables: &Variables) -> Result<Option<DocBuf>> {
        run::one(self, doc, variables)
    }
}
