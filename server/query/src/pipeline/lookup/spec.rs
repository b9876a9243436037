//! The definition of a parsed `$lookup` and its optimisations: absorbing `$unwind` and `$match`,
//! and pruning fields.

use super::super::flow::Stage;
use super::super::foreign::ForeignSource;
use super::super::optimise::{needed, needed_below};
use super::super::parsed::Pipeline;
use super::super::stage::{AskingStage, Definition, Rows, StageSpec, WantedFields};
use super::super::unwind::Unwind;
use super::Running;
use super::join::{Join, Local};
use super::unwound::Unwound;
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::expression::{Expression, Variables};
use crate::filter::Filter;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

/// The parsed options of a `$lookup`.
#[derive(Debug)]
pub(super) struct LookupSpec {
    /// The foreign collection, or `None` if the sub-pipeline has its own source.
    pub(super) from: Option<String>,
    /// The `as` path.
    pub(super) into: Vec<String>,
    pub(super) join: Option<Join>,
    /// The `let` expressions, in slot order.
    pub(super) variables: Vec<Expression>,
    /// True if the sub-pipeline references a `let` variable.
    pub(super) is_correlated: bool,
    /// The sub-pipeline's own source stage, if any.
    pub(super) source: Pipeline,
    pub(super) stages: Pipeline,
    pub(super) constants: Arc<Constants>,
}

impl LookupSpec {
    pub(super) fn foreign(&self) -> ForeignSource<'_> {
        self.from.as_deref().map_or(ForeignSource::Pipeline, ForeignSource::Collection)
    }

    /// Whether the inner pipeline runs again for each document. Otherwise its result is cached.
    pub(super) fn finds_for_each(&self) -> bool {
        self.is_correlated || self.join.is_some() || self.constants.is_random()
    }
}

#[derive(Debug)]
pub(super) struct LookupStage {
    pub(super) spec: Arc<LookupSpec>,
    /// The sub-pipeline, including any absorbed `$match`.
    pub(super) stages: Pipeline,
    /// The absorbed `$unwind`, if any.
    pub(super) unwound: Option<Unwound>,
    /// The input fields to retain while a row waits in the batch.
    pub(super) kept: FieldSet,
    /// The foreign fields needed by the sub-pipeline or, without one, by later stages.
    pub(super) kept_of_others: FieldSet,
}

impl LookupStage {
    /// Creates a stage that assumes later stages need all fields.
    pub(super) fn new(
        spec: Arc<LookupSpec>,
        stages: Pipeline,
        unwound: Option<Unwound>,
    ) -> LookupStage {
        let kept_of_others = match spec.stages.is_empty() {
            true => FieldSet::ALL,
            false => needed(stages.stages()),
        };
        LookupStage { spec, stages, unwound, kept: FieldSet::ALL, kept_of_others }
    }

    /// Returns the paths that the stage writes.
    fn written(&self) -> impl Iterator<Item = &Vec<String>> {
        let index = self.unwound.as_ref().and_then(|unwound| unwound.unwind.index.as_ref());
        [Some(&self.spec.into), index].into_iter().flatten()
    }
}

impl Definition for LookupStage {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running::new(self, variables))
    }

    fn rows(&self) -> Rows {
        if self.unwound.is_some() { Rows::OfEach } else { Rows::OneToOne }
    }

    fn writes(&self) -> FieldSet {
        FieldSet::of(self.written().filter_map(|path| path.first()).map(String::as_str))
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.writes();
        self.spec.variables.iter().for_each(|value| reads.extend(value.reads()));
        if let Some(Join { local: Local::Field(path), .. }) = &self.spec.join {
            reads.add(path.first());
        }
        reads
    }

    fn joined(&self, next: &StageSpec) -> Option<Arc<dyn Definition>> {
        if self.unwound.is_some() || next.name() != "$unwind" {
            return None;
        }
        let unwind = Unwind::read(next.operand()).ok()?;
        (unwind.path == self.spec.into).then(|| {
            let (spec, stages) = (self.spec.clone(), self.stages.clone());
            let lookup = LookupStage::new(spec, stages, Some(Unwound::new(unwind)));
            Arc::new(lookup) as Arc<dyn Definition>
        })
    }

    /// Absorbs predicates on the unwound field into the foreign query, unless
    /// `preserveNullAndEmptyArrays` or `includeArrayIndex` would expose the difference.
    fn with_conditions(&self, conditions: Vec<Filter>) -> Result<AskingStage> {
        let is_told = |unwind: &Unwind| unwind.preserve || unwind.index.is_some();
        let Some(unwound) = self.unwound.as_ref().filter(|it| !is_told(&it.unwind)) else {
            return Ok((None, conditions));
        };
        let place = format!("{}.", self.spec.into.join("."));
        let below = |path: &str| path.strip_prefix(&place).map(str::to_owned);
        let (mut asked, mut left) = (Vec::new(), Vec::new());
        for condition in conditions {
            match condition.renamed(&below)? {
                Some(renamed) => asked.push(renamed),
                None => left.push(condition),
            }
        }
        if asked.is_empty() {
            return Ok((None, left));
        }
        asked.extend(unwound.filter.iter().map(|filter| Filter::clone(filter)));
        let filter = Arc::new(Filter::all_of(asked)?);
        let mut stages = self.spec.stages.clone();
        stages.stages.push(StageSpec::filter(filter.clone()));
        let mut unwound = unwound.clone();
        unwound.filter = Some(filter);
        let lookup = LookupStage::new(self.spec.clone(), stages.optimised()?, Some(unwound));
        Ok((Some(Arc::new(lookup)), left))
    }

    fn holds_documents(&self) -> bool {
        true
    }

    fn keeping(&self, wanted: &WantedFields, behind: &[StageSpec]) -> Option<Arc<dyn Definition>> {
        // A nested `as` path replaces only part of its top-level field.
        let replaced = self.written().filter(|path| path.len() == 1).flatten();
        let replaces = FieldSet::of(replaced.map(String::as_str));
        let mut kept = wanted.kept_beside(&self.writes(), &replaces);
        if let Some(Join { local: Local::Field(path), .. }) = &self.spec.join {
            kept.add(path.first());
        }
        let kept_of_others = match self.spec.into.as_slice() {
            [into] if self.spec.stages.is_empty() => needed_below(behind, into),
            _ => self.kept_of_others.clone(),
        };
        let (spec, stages, unwound) =
            (self.spec.clone(), self.stages.clone(), self.unwound.clone());
        Some(Arc::new(LookupStage { spec, stages, unwound, kept, kept_of_others }))
    }

    fn explain(&self, written: RawValue<'_>) -> Option<DocBuf> {
        let Unwound { unwind, filter, .. } = self.unwound.as_ref()?;
        let written = written.as_document().unwrap_or(RawDoc::EMPTY);
        let mut shown = DocBuilder::new();
        for option in written.iter().filter(|option| !matches!(option.key(), "let" | "pipeline")) {
            shown.append_element(option);
        }
        let stages = written.get("pipeline").and_then(RawValue::as_array);
        if stages.is_some() || filter.is_some() {
            let variables = written.get("let").and_then(RawValue::as_document);
            shown.append_doc("let", variables.unwrap_or(RawDoc::EMPTY));
            shown.append_array("pipeline", |shown| {
                stages.into_iter().flatten().for_each(|stage| _ = shown.push(stage.value()));
                if let Some(filter) = filter {
                    shown.push_doc(StageSpec::filter(filter.clone()).to_bson().as_raw());
                }
            });
        }
        shown.append_with("unwinding", |shown| {
            shown.append_bool("preserveNullAndEmptyArrays", unwind.preserve);
            if let Some(index) = &unwind.index {
                shown.append_str("includeArrayIndex", &index.join("."));
            }
        });
        Some(shown.finish())
    }
}
