//! A parsed stage.

use super::flow::Stage;
use super::limit::{Limit, Skip};
use super::match_filter::Match;
use super::row_limits::LimitedStage;
use super::sort::{Sort, SortSpec};
use crate::document::field_set::FieldSet;
use crate::expression::Variables;
use crate::filter::Filter;
use crate::sort::SortPattern;
use quire_bson::{DocBuf, DocBuilder, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// How a stage is started that a scan cannot take over, and what its neighbours may know of it.
pub(super) trait Definition: std::fmt::Debug + Send + Sync {
    /// Begins a run, for whose length variables that had only names so far have these values.
    fn start(&self, variables: &Variables) -> Box<dyn Stage>;

    /// What comes out for the documents that come in.
    fn rows(&self) -> Rows;

    /// The fields that may come out other than they came in. By default all, so that no filter moves past the stage.
    fn writes(&self) -> FieldSet {
        FieldSet::ALL
    }

    /// The fields that it looks at, not those that it only passes on. A field that is written in its place
    /// is looked at, because it has one.
    fn reads(&self) -> FieldSet {
        FieldSet::ALL
    }

    /// The fields that it looks at of documents in a field.
    fn reads_below(&self, field: &str) -> FieldSet {
        if self.reads().has(field) { FieldSet::ALL } else { FieldSet::NONE }
    }

    /// Which fields come out as others came in, and the paths of both. A stage that gathers documents says
    /// so by which fields it does: documents that are equal there go the same way.
    fn renames(&self) -> Vec<RenamedField> {
        Vec::new()
    }

    /// The stage that also asks what conditions behind it do, if it can do that for any, and those that are
    /// left.
    fn with_conditions(&self, conditions: Vec<Filter>) -> Result<AskingStage> {
        Ok((None, conditions))
    }

    /// This stage and the next one as one, if they can be.
    fn joined(&self, _next: &StageSpec) -> Option<Arc<dyn Definition>> {
        None
    }

    /// Whether it holds documents for a while. Then it is told what to keep of them.
    fn holds_documents(&self) -> bool {
        false
    }

    /// Whether nothing of the documents comes out but values that it looks up by the names of their fields. Then
    /// nobody sees in which order these stood.
    fn only_looks_up(&self) -> bool {
        false
    }

    /// The stage that keeps of documents no more than itself and those behind it look at, who want this of what
    /// it gives.
    fn keeping(
        &self,
        _wanted: &WantedFields,
        _behind: &[StageSpec],
    ) -> Option<Arc<dyn Definition>> {
        None
    }

    /// The order in which it has to have documents, if there is one, and the stage for those that come so.
    fn for_sorted(&self) -> Option<(&SortPattern, Arc<dyn Definition>)> {
        None
    }

    /// What a client would have written for it, where the optimiser made another stage of it.
    fn explain(&self, _written: RawValue<'_>) -> Option<DocBuf> {
        None
    }
}

/// See [`Definition::with_conditions`].
pub(super) type AskingStage = (Option<Arc<dyn Definition>>, Vec<Filter>);

/// Longer names are not tracked, because the optimiser copies the name into every renamed condition.
const RENAMED_BYTES_MAX: usize = 256;

/// A field that comes out of a stage as one that came in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RenamedField {
    /// A field at the top of the document.
    pub(super) from: String,
    pub(super) to: String,
}

impl RenamedField {
    /// For what comes out at `to` with the value at the path `from`. Below the top of a document there may
    /// be arrays on the way, of which a path makes others.
    pub(super) fn of(from: String, to: &str) -> Option<RenamedField> {
        let is_at_top = (1..=RENAMED_BYTES_MAX).contains(&from.len()) && !from.contains('.');
        is_at_top.then(|| RenamedField { from, to: to.to_owned() })
    }

    /// The path by which a value is found before the stage that is at this one behind it.
    pub(super) fn before(&self, path: &str) -> Option<String> {
        let below = path.strip_prefix(&self.to)?;
        (below.is_empty() || below.starts_with('.')).then(|| format!("{}{below}", self.from))
    }
}

/// What is looked at behind a stage of the documents that it gives.
#[derive(Clone, Debug)]
pub(super) struct WantedFields {
    pub(super) fields: FieldSet,
    /// Whether somebody sees in which order they stand.
    pub(super) shows_order: bool,
}

impl WantedFields {
    /// What a stage has to keep of documents for them, if it writes some of their fields, and others of those whatever
    /// they had before: these need their old places only where somebody sees the order.
    pub(super) fn kept_beside(&self, writes: &FieldSet, replaces: &FieldSet) -> FieldSet {
        let mut kept = self.fields.clone();
        kept.extend(writes);
        if self.shows_order { kept } else { kept.without(replaces) }
    }
}

/// What a stage gives for the documents that come to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rows {
    /// One for each, in the same order.
    OneToOne,
    /// Any number for each, in the same order, whatever the others are.
    OfEach,
    /// Each as it came, and behind them documents from elsewhere.
    AndOthers,
    /// Something that depends on several of them, or on how many there are.
    OfSeveral,
}

/// What a stage does. Those that a scan can take over, or that act together with their neighbours,
/// are told apart.
#[derive(Clone, Debug)]
pub(super) enum StageKind {
    Match(Arc<Filter>),
    Sort(Box<SortSpec>),
    Limit(u64),
    Skip(u64),
    Other(Arc<dyn Definition>),
}

impl StageKind {
    pub(super) fn other(definition: impl Definition + 'static) -> StageKind {
        StageKind::Other(Arc::new(definition))
    }
}

/// One stage of a parsed pipeline.
#[derive(Clone, Debug)]
pub struct StageSpec {
    name: &'static str,
    /// What the client gave as the stage's value, as a document with the stage's name as key.
    spec: DocBuf,
    pub(super) kind: StageKind,
}

impl StageSpec {
    pub(super) fn new(name: &'static str, spec: RawValue<'_>, kind: StageKind) -> StageSpec {
        let mut builder = DocBuilder::new();
        builder.append(name, spec);
        StageSpec { name, spec: builder.finish(), kind }
    }

    /// A `$match` that no client wrote.
    pub(super) fn filter(filter: Arc<Filter>) -> StageSpec {
        let spec = filter.to_bson();
        let spec = RawValue::Document(spec.as_raw());
        StageSpec::new("$match", spec, StageKind::Match(filter))
    }

    /// The name with its dollar.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The stage as a client wrote it: `{$match: {…}}`.
    pub fn to_bson(&self) -> &DocBuf {
        &self.spec
    }

    /// The stage as it runs: with what the optimiser made of it.
    pub fn explained(&self) -> DocBuf {
        let operand = match &self.kind {
            StageKind::Sort(sort) => Some(sort.explain(self.operand())),
            StageKind::Other(stage) => stage.explain(self.operand()),
            StageKind::Match(_) | StageKind::Limit(_) | StageKind::Skip(_) => None,
        };
        let Some(operand) = operand else { return self.spec.clone() };
        let mut shown = DocBuilder::new();
        shown.append_doc(self.name, operand.as_raw());
        shown.finish()
    }

    /// What this stage and the next one do together.
    pub(super) fn joined(&self, next: &StageSpec) -> Option<StageKind> {
        match &self.kind {
            StageKind::Other(stage) => stage.joined(next).map(StageKind::Other),
            _ => None,
        }
    }

    pub(super) fn searches_text(&self) -> bool {
        matches!(&self.kind, StageKind::Match(filter) if filter.searches_text())
    }

    pub(super) fn is_near(&self) -> bool {
        matches!(&self.kind, StageKind::Match(filter) if filter.is_near())
    }

    /// What the client gave as the stage's value.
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
                let is_blocking = definition.rows() == Rows::OfSeveral;
                Box::new(LimitedStage::new(definition.start(variables), is_blocking))
            }
        }
    }
}
