//! The parsed form of a pipeline stage, and the properties that the optimiser uses.

use super::flow::Stage;
use super::limit::{Limit, Skip};
use super::match_filter::Match;
use super::row_limits::LimitedStage;
use super::sort::{Sort, SortSpec};
use crate::RandomStream;
use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use crate::plan::DistinctScanRequest;
use crate::sort::SortPattern;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Returns an error with a numeric code that has no name.
pub(super) fn reject<T>(number: i32, message: impl Into<String>) -> Result<T> {
    Err(CommandError::location(number, message))
}

/// The definition of a stage that cannot be pushed into a scan: how to instantiate it, and its
/// properties for the optimiser.
pub(super) trait StageDefinition: std::fmt::Debug + Send + Sync {
    /// Instantiates the stage with the given variable bindings.
    fn start(&self, variables: &Variables) -> Box<dyn Stage>;

    fn rows(&self) -> RowMapping;

    /// Returns the fields that the stage may modify. The default is all fields, so that no filter
    /// is moved past the stage.
    fn writes(&self) -> FieldSet {
        FieldSet::ALL
    }

    /// Returns the top-level fields that the stage reads, excluding those it only passes through. A
    /// field that the stage overwrites counts as read, because the new value takes the old field's
    /// position in the document.
    fn reads(&self) -> FieldSet {
        FieldSet::ALL
    }

    /// Returns the subfields of `field` that the stage reads.
    fn reads_below(&self, field: &str) -> FieldSet {
        if self.reads().has(field) { FieldSet::ALL } else { FieldSet::NONE }
    }

    /// Returns the input fields that the stage only renames. This includes group keys, since a
    /// filter on a key keeps or drops whole groups.
    fn renames(&self) -> Vec<RenamedField> {
        Vec::new()
    }

    /// Tries to absorb predicates from a following `$match`. Returns the rewritten stage, if any,
    /// and the remaining predicates.
    fn absorb_predicates(&self, conditions: Vec<Filter>) -> Result<AbsorbedPredicates> {
        Ok((None, conditions))
    }

    fn coalesce(&self, _next: &StageSpec) -> Option<Arc<dyn StageDefinition>> {
        None
    }

    /// Returns whether the stage buffers documents, and so benefits from field pruning.
    fn buffers_documents(&self) -> bool {
        false
    }

    /// Returns whether the stage's output is independent of the order of fields in its input
    /// documents.
    fn ignores_field_order(&self) -> bool {
        false
    }

    /// Returns a copy of the stage that buffers only the fields that it and later stages need, or
    /// `None` if it cannot prune fields.
    fn with_needed_fields(
        &self,
        _wanted: &WantedFields,
        _downstream: &[StageSpec],
    ) -> Option<Arc<dyn StageDefinition>> {
        None
    }

    /// If the stage sorts its input, returns the sort order and a version of the stage that skips
    /// the sort.
    fn for_sorted_input(&self) -> Option<(&SortPattern, Arc<dyn StageDefinition>)> {
        None
    }

    /// If the stage needs only one document per group, describes that document and returns a
    /// version of the stage for a distinct scan. `input_sort` is the order of the original input.
    fn for_distinct_input(
        &self,
        _written: RawValue<'_>,
        _input_sort: &[(String, i32)],
    ) -> Option<DistinctInput> {
        None
    }

    /// If a random sample of the input can replace the whole input, returns its size and a source
    /// of randomness.
    fn sample(&self) -> Option<(u64, RandomStream)> {
        None
    }

    /// Returns the stage's specification as `explain` should show it, if the optimiser rewrote the
    /// stage.
    fn explain(&self, _written: RawValue<'_>) -> Option<DocBuf> {
        None
    }
}

pub(super) type DistinctInput = (DistinctScanRequest, Arc<dyn StageDefinition>);

pub(super) type AbsorbedPredicates = (Option<Arc<dyn StageDefinition>>, Vec<Filter>);

/// Maximum length of a renamed field's name that the optimiser tracks, since the name is copied
/// into every rewritten predicate.
const RENAMED_BYTES_MAX: usize = 256;

/// An input field that a stage outputs unchanged under another path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RenamedField {
    pub(super) from: String,
    pub(super) to: String,
}

impl RenamedField {
    /// Returns `None` if `from` is too long or is a dotted path, which could traverse arrays.
    pub(super) fn of(from: String, to: &str) -> Option<RenamedField> {
        let is_at_top = (1..=RENAMED_BYTES_MAX).contains(&from.len()) && !from.contains('.');
        is_at_top.then(|| RenamedField { from, to: to.to_owned() })
    }

    /// Maps a path in the stage's output to the equivalent path in its input.
    pub(super) fn input_path(&self, path: &str) -> Option<String> {
        let below = path.strip_prefix(&self.to)?;
        (below.is_empty() || below.starts_with('.')).then(|| format!("{}{below}", self.from))
    }
}

/// The fields of a stage's output that later stages need.
#[derive(Clone, Debug)]
pub(super) struct WantedFields {
    pub(super) fields: FieldSet,
    /// Whether the order of the fields can affect the pipeline's result.
    pub(super) exposes_field_order: bool,
}

impl WantedFields {
    /// Returns the input fields that a stage must keep. Fields that it fully overwrites
    /// (`replaces`) are kept only if field order affects the result.
    pub(super) fn fields_to_retain(&self, writes: &FieldSet, replaces: &FieldSet) -> FieldSet {
        let mut kept = self.fields.clone();
        kept.extend(writes);
        if self.exposes_field_order { kept } else { kept.without(replaces) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowMapping {
    /// One output row per input row, in order.
    OneToOne,
    /// Each input row yields any number of output rows. Order is preserved, and rows do not affect
    /// each other.
    OneToMany,
    /// The stage outputs all input rows unchanged, followed by rows from another source.
    Union,
    /// The output depends on several input rows or on their count (a blocking stage).
    Blocking,
}

/// The kind of a stage. Stages that can be pushed into a scan or merged with their neighbours have
/// their own variants.
#[derive(Clone, Debug)]
pub(super) enum StageKind {
    Match(Arc<Filter>),
    Sort(Box<SortSpec>),
    Limit(u64),
    Skip(u64),
    Other(Arc<dyn StageDefinition>),
}

impl StageKind {
    pub(super) fn other(definition: impl StageDefinition + 'static) -> StageKind {
        StageKind::Other(Arc::new(definition))
    }
}

#[derive(Clone, Debug)]
pub struct StageSpec {
    name: &'static str,
    /// The stage as the client sent it: `{name: operand}`.
    spec: DocBuf,
    pub(super) kind: StageKind,
}

impl StageSpec {
    pub(super) fn new(name: &'static str, spec: RawValue<'_>, kind: StageKind) -> StageSpec {
        let mut builder = DocBuilder::new();
        builder.append(name, spec);
        StageSpec { name, spec: builder.finish(), kind }
    }

    /// Creates a `$match` stage generated by the server.
    pub(super) fn filter(filter: Arc<Filter>) -> StageSpec {
        let spec = filter.to_bson();
        let spec = RawValue::Document(spec.as_raw());
        StageSpec::new("$match", spec, StageKind::Match(filter))
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the stage as the client sent it: `{$match: {…}}`.
    pub fn to_bson(&self) -> &DocBuf {
        &self.spec
    }

    /// Returns the optimised stage as `explain` reports it.
    pub fn explained(&self) -> DocBuf {
        let operand = match &self.kind {
            StageKind::Sort(sort) => Some(sort.explain(self.operand())),
            StageKind::Other(stage) => stage.explain(self.operand()),
            StageKind::Match(_) | StageKind::Limit(_) | StageKind::Skip(_) => None,
        };
        let Some(operand) = operand else { return self.spec.clone() };
        let mut out = DocBuilder::new();
        out.append_doc(self.name, operand.as_raw());
        out.finish()
    }

    pub(super) fn coalesce(&self, next: &StageSpec) -> Option<StageKind> {
        match &self.kind {
            StageKind::Other(stage) => stage.coalesce(next).map(StageKind::Other),
            _ => None,
        }
    }

    pub(super) fn searches_text(&self) -> bool {
        matches!(&self.kind, StageKind::Match(filter) if filter.searches_text())
    }

    pub(super) fn is_near(&self) -> bool {
        matches!(&self.kind, StageKind::Match(filter) if filter.is_near())
    }

    /// Returns the stage's operand as the client sent it.
    pub(super) fn operand(&self) -> RawValue<'_> {
        self.spec.as_raw().nth(0).map_or(RawValue::Null, |element| element.value())
    }

    pub(super) fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        match &self.kind {
            StageKind::Match(filter) => Box::new(Match::new(Arc::clone(filter), variables)),
            StageKind::Sort(sort) => Box::new(Sort::new(sort)),
            StageKind::Limit(limit) => Box::new(Limit::new(*limit)),
            StageKind::Skip(skip) => Box::new(Skip::new(*skip)),
            StageKind::Other(definition) => {
                let is_blocking = definition.rows() == RowMapping::Blocking;
                Box::new(LimitedStage::new(definition.start(variables), is_blocking))
            }
        }
    }
}
