//! The `$search`, `$searchMeta` and `$vectorSearch` stages.
//!
//! The planner compiles a stage against an index snapshot, the evaluator finds the matches in each
//! segment, and [`SearchResults`] orders them and reads their rows on demand.

mod bm25;
mod columns;
mod evaluator;
mod facet;
mod function;
mod geo;
mod highlight;
mod hits;
mod neighbors;
mod order;
mod pattern;
mod phrase;
mod plan;
mod planner;
mod results;
mod scope;
mod search_stage;
mod vector_stage;

pub(crate) use planner::OPERATORS;
pub use results::SearchResults;

use crate::definition::{SearchDefinition, SynonymTables};
use planner::{Planner, Target};
use quire_analysis::options::OptionValue;
use quire_bson::{DocBuf, Number, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_inverted_index::LiveSegment;
use quire_query::filter::Filter;
use search_stage::SearchStage;
use std::sync::Arc;
use vector_stage::VectorStage;

const SEARCH: &str = "$search";
const SEARCH_META: &str = "$searchMeta";
const VECTOR_SEARCH: &str = "$vectorSearch";

/// Reads the collection behind an index.
pub trait Rows {
    /// Returns `None` if the row has been deleted.
    fn get(&self, row_key: &[u8]) -> Result<Option<DocBuf>>;
}

#[derive(Clone)]
pub struct IndexSnapshot {
    pub definition: Arc<SearchDefinition>,
    pub segments: Arc<[LiveSegment]>,
    pub(crate) synonyms: Arc<SynonymTables>,
}

/// What the rest of the pipeline reads.
#[derive(Clone, Copy)]
pub struct Demand {
    /// The maximum number of results.
    pub limit: Option<u64>,
    /// `$$SEARCH_META`.
    pub metadata: bool,
    /// `searchSequenceToken`.
    pub tokens: bool,
}

/// A stage whose syntax is valid.
pub struct SearchQuery {
    stage: String,
    spec: DocBuf,
}

impl SearchQuery {
    pub fn parse(stage: &str, spec: RawValue<'_>) -> Result<SearchQuery> {
        let spec = check_operand(stage, spec)?;
        let (value, mut planner) = (OptionValue::root(stage, spec), Planner::new(None));
        if stage == VECTOR_SEARCH {
            VectorStage::parse(value, &mut planner)
                .map_err(|error| check_filter(spec).err().unwrap_or(error))?;
        } else {
            SearchStage::parse(value, &mut planner)?;
        }
        Ok(SearchQuery { stage: stage.to_owned(), spec: spec.into() })
    }

    /// Validates only what `mongod` does before it contacts its search process.
    pub fn check_without_collection(stage: &str, spec: RawValue<'_>) -> Result<()> {
        let spec = check_operand(stage, spec)?;
        if stage == VECTOR_SEARCH { check_filter(spec) } else { Ok(()) }
    }

    pub fn index_name(&self) -> &str {
        self.spec.as_raw().get("index").and_then(RawValue::as_str).unwrap_or("default")
    }

    /// `index` is `None` if the index does not exist, which is not an error.
    pub fn run(
        &self,
        index: Option<IndexSnapshot>,
        rows: &dyn Rows,
        demand: Demand,
    ) -> Result<SearchResults> {
        let Some(index) = &index else {
            return Ok(SearchResults::without_index(self.stage == SEARCH_META));
        };
        let target = Target { index, rows };
        let (value, mut planner) =
            (OptionValue::root(&self.stage, self.spec.as_raw()), Planner::new(Some(target)));
        if self.stage == VECTOR_SEARCH {
            VectorStage::parse(value, &mut planner)?.run(target)
        } else {
            SearchStage::parse(value, &mut planner)?.run(target, demand, self.stage == SEARCH_META)
        }
    }
}

fn expected_object(name: &str) -> CommandError {
    CommandError::location(10065, format!("invalid parameter: expected an object ({name})"))
}

fn check_operand<'a>(stage: &str, spec: RawValue<'a>) -> Result<RawDoc<'a>> {
    let spec = match spec {
        RawValue::Document(it) => it,
        RawValue::Array(_) => {
            return Err(CommandError::failed_to_parse(format!(
                "{stage} value must be an object. Found: array"
            )));
        }
        _ => return Err(expected_object(stage)),
    };
    if stage == SEARCH
        && let Some(value) = spec.get("scoreDetails").filter(|it| it.as_bool().is_none())
    {
        return Err(CommandError::location(
            13111,
            format!("wrong type for field (scoreDetails) {} != bool", value.type_name()),
        ));
    }
    if stage == VECTOR_SEARCH
        && let Some(limit) = spec.get("limit")
    {
        let limit = Number::from_raw(limit).ok_or_else(|| {
            CommandError::location(8575100, "Expected limit field to be a number in $vectorSearch")
        })?;
        if limit.to_i64_clamped() <= 0 {
            return Err(CommandError::location(7912700, "Expected limit to be positive"));
        }
    }
    if stage == VECTOR_SEARCH
        && spec.get("filter").is_some_and(|it| it.as_document().or(it.as_array()).is_none())
    {
        return Err(expected_object("filter"));
    }
    Ok(spec)
}

/// A filter that is not a valid match expression fails with that error rather than code 8.
fn check_filter(spec: RawDoc<'_>) -> Result<()> {
    spec.get("filter")
        .and_then(RawValue::as_document)
        .map_or(Ok(()), |it| Filter::parse(it, &Arc::default()).map(drop))
}
