//! The definition of a parsed `$lookup` and its optimisations: absorbing `$unwind` and `$match`,
//! and pruning fields.

use super::super::flow::Stage;
use super::super::foreign::ForeignSource;
use super::super::optimise::{needed, needed_below};
use super::super::parsed::Pipeline;
use super::super::stage::{
    AbsorbedPredicates, RowMapping, StageDefinition, StageSpec, WantedFields,
};
use super::super::unwind::Unwind;
use super::Running;
use super::absorbed_unwind::AbsorbedUnwind;
use super::join::{Join, Local};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::expression::{Expression, Variables};
use crate::filter::Filter;
use crate::pipeline::sub_pipeline::mentions;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct LookupSpec {
    pub(super) from: Option<String>,
    /// The `as` path.
    pub(super) into: Vec<String>,
    pub(super) join: Option<Join>,
    /// The `let` expressions, in declaration order.
    pub(super) variables: Vec<Expression>,
    /// The names of the `let` variables.
    pub(super) names: Vec<String>,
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
    pub(super) fn runs_per_row(&self) -> bool {
        self.is_correlated || self.join.is_some() || self.constants.is_random()
    }

    /// Returns the number of leading stages that use no `let` variable.
    pub(super) fn uncorrelated_stages(&self, stages: &Pipeline) -> usize {
        let is_correlated = |stage: &StageSpec| {
            let encoded = stage.to_bson();
            self.names.iter().any(|name| mentions(encoded.as_raw(), name))
        };
        stages.stages().iter().take_while(|stage| !is_correlated(stage)).count()
    }
}

#[derive(Debug)]
pub(super) struct LookupStage {
    pub(super) spec: Arc<LookupSpec>,
    /// The sub-pipeline, including any later `$match` that the optimiser moved into it.
    pub(super) stages: Pipeline,
    pub(super) unwound: Option<AbsorbedUnwind>,
    /// The input fields to retain while a row waits in the batch.
    pub(super) local_fields: FieldSet,
    /// The foreign fields needed by the sub-pipeline, or by later stages if there is no
    /// sub-pipeline.
    pub(super) foreign_fields: FieldSet,
}

impl LookupStage {
    /// Creates the stage without field pruning: it assumes that later stages need all fields.
    pub(super) fn new(
        spec: Arc<LookupSpec>,
        stages: Pipeline,
        unwound: Option<AbsorbedUnwind>,
    ) -> LookupStage {
        let foreign_fields = match spec.stages.is_empty() {
            true => FieldSet::ALL,
            false => needed(stages.stages()),
        };
        LookupStage { spec, stages, unwound, local_fields: FieldSet::ALL, foreign_fields }
    }

    /// Returns the paths that the stage writes.
    fn written(&self) -> impl Iterator<Item = &Vec<String>> {
        let index = self.unwound.as_ref().and_then(|unwound| unwound.unwind.index.as_ref());
        [Some(&self.spec.into), index].into_iter().flatten()
    }
}

impl StageDefinition for LookupStage {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running::new(self, variables))
    }

    fn rows(&self) -> RowMapping {
        if self.unwound.is_some() { RowMapping::OneToMany } else { RowMapping::OneToOne }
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

    fn coalesce(&self, next: &StageSpec) -> Option<Arc<dyn StageDefinition>> {
        if self.unwound.is_some() || next.name() != "$unwind" {
            return None;
        }
        let unwind = Unwind::read(next.operand()).ok()?;
        (unwind.path == self.spec.into).then(|| {
            let (spec, stages) = (self.spec.clone(), self.stages.clone());
            let lookup = LookupStage::new(spec, stages, Some(AbsorbedUnwind::new(unwind)));
            Arc::new(lookup) as Arc<dyn StageDefinition>
        })
    }

    /// Moves filter predicates on the unwound `as` field into the foreign query, unless
    /// `preserveNullAndEmptyArrays` or `includeArrayIndex` would make that change the result.
    fn absorb_predicates(&self, conditions: Vec<Filter>) -> Result<AbsorbedPredicates> {
        let exposes_matches = |unwind: &Unwind| unwind.preserve || unwind.index.is_some();
        let Some(unwound) = self.unwound.as_ref().filter(|it| !exposes_matches(&it.unwind)) else {
            return Ok((None, conditions));
        };
        let prefix = format!("{}.", self.spec.into.join("."));
        let below = |path: &str| path.strip_prefix(&prefix).map(str::to_owned);
        let (mut absorbed, mut left) = (Vec::new(), Vec::new());
        for condition in conditions {
            match condition.renamed(&below)? {
                Some(renamed) => absorbed.push(renamed),
                None => left.push(condition),
            }
        }
        if absorbed.is_empty() {
            return Ok((None, left));
        }
        absorbed.extend(unwound.filter.iter().map(|filter| Filter::clone(filter)));
        let filter = Arc::new(Filter::all_of(absorbed)?);
        let mut stages = self.spec.stages.clone();
        stages.stages.push(StageSpec::filter(filter.clone()));
        let mut unwound = unwound.clone();
        unwound.filter = Some(filter);
        let lookup = LookupStage::new(self.spec.clone(), stages.optimised()?, Some(unwound));
        Ok((Some(Arc::new(lookup)), left))
    }

    fn buffers_documents(&self) -> bool {
        true
    }

    fn with_needed_fields(
        &self,
        wanted: &WantedFields,
        later_stages: &[StageSpec],
    ) -> Option<Arc<dyn StageDefinition>> {
        // A nested `as` path replaces only part of its top-level field.
        let replaced = self.written().filter(|path| path.len() == 1).flatten();
        let replaces = FieldSet::of(replaced.map(String::as_str));
        let mut local_fields = wanted.fields_to_retain(&self.writes(), &replaces);
        if let Some(Join { local: Local::Field(path), .. }) = &self.spec.join {
            local_fields.add(path.first());
        }
        let foreign_fields = match self.spec.into.as_slice() {
            [into] if self.spec.stages.is_empty() => needed_below(later_stages, into),
            _ => self.foreign_fields.clone(),
        };
        let (spec, stages, unwound) =
            (self.spec.clone(), self.stages.clone(), self.unwound.clone());
        Some(Arc::new(LookupStage { spec, stages, unwound, local_fields, foreign_fields }))
    }

    fn explain(&self, written: RawValue<'_>) -> Option<DocBuf> {
        let AbsorbedUnwind { unwind, filter, .. } = self.unwound.as_ref()?;
        let written = written.as_document().unwrap_or(RawDoc::EMPTY);
        let mut out = DocBuilder::new();
        for option in written.iter().filter(|option| !matches!(option.key(), "let" | "pipeline")) {
            out.append_element(option);
        }
        let stages = written.get("pipeline").and_then(RawValue::as_array);
        if stages.is_some() || filter.is_some() {
            let variables = written.get("let").and_then(RawValue::as_document);
            out.append_doc("let", variables.unwrap_or(RawDoc::EMPTY));
            out.append_array("pipeline", |out| {
                stages.into_iter().flatten().for_each(|stage| _ = out.push(stage.value()));
                if let Some(filter) = filter {
                    out.push_doc(StageSpec::filter(filter.clone()).to_bson().as_raw());
                }
            });
        }
        out.append_with("unwinding", |out| {
            out.append_bool("preserveNullAndEmptyArrays", unwind.preserve);
            if let Some(index) = &unwind.index {
                out.append_str("includeArrayIndex", &index.join("."));
            }
        });
        Some(out.finish())
    }
}
