//! The `$rankFusion` and `$scoreFusion` stages (hybrid search), which merge the rankings of several
//! sub-pipelines over one collection.
//!
//! As in `$facet`, each input document is pushed through every sub-pipeline. Each sub-pipeline
//! gives its output documents a rank or a raw score. These are collected by `_id` and combined into
//! a final score, by which the output is sorted in descending order.
//!
//! If an input starts with a search, the stage has no input, and runs each sub-pipeline as a query.

mod parse;
mod score;
mod scoring;

pub(super) use parse::{parse_rank_fusion, parse_score_fusion};
pub(super) use score::parse as parse_score;

use super::flow::{ALL_ROWS, NoMoreRows, Output, Stage, StageStep, Stopped};
use super::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use super::memory::StageMemory;
use super::parsed::Pipeline;
use super::run::StageChain;
use super::stage::{RowMapping, StageDefinition};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::Variables;
use crate::expression::value_key::append_key;
use crate::limits::interruptible_sort::sorted;
use crate::limits::interruption::checkpoint;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quire_bson::{Number, RawValue, ScratchBuffer};
use quire_errors::Result;
use scoring::{Scored, Scoring};
use std::sync::Arc;

#[derive(Debug)]
struct FusionSpec {
    name: &'static str,
    pipelines: Vec<RankedPipeline>,
    scoring: Scoring,
    /// Whether to attach `scoreDetails` metadata to each document.
    score_details: bool,
    constants: Arc<Constants>,
}

#[derive(Debug)]
struct RankedPipeline {
    name: String,
    weight: f64,
    stages: Pipeline,
    constants: Arc<Constants>,
}

#[derive(Debug)]
struct Fusion(Arc<FusionSpec>);

impl StageDefinition for Fusion {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let spec = self.0.clone();
        let chains = spec.pipelines.iter().map(|pipeline| pipeline.stages.start_with(variables));
        Box::new(Running {
            chains: chains.collect(),
            finished: 0,
            cursor: None,
            candidates: FusionCandidates::new(&spec),
            variables: variables.clone(),
            spec,
            best: None,
            known: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::Blocking
    }

    fn writes(&self) -> FieldSet {
        FieldSet::NONE
    }
}

struct Running {
    spec: Arc<FusionSpec>,
    variables: Variables,
    chains: Vec<StageChain>,
    /// The number of leading input pipelines that have finished.
    finished: usize,
    /// In a hybrid search, the open sub-query of the next input pipeline.
    cursor: Option<ForeignCursor>,
    candidates: FusionCandidates,
    /// The scored documents still to be emitted. Set once all input pipelines have finished.
    best: Option<std::vec::IntoIter<Scored>>,
    known: ScratchBuffer,
}

struct FusionCandidates {
    spec: Arc<FusionSpec>,
    /// Documents keyed by their encoded `_id`.
    documents: HashMap<Vec<u8>, FusionCandidate>,
    rank_counters: Vec<RankCounter>,
    memory: StageMemory,
}

/// A document with its rank or raw score from each input pipeline that returned it.
struct FusionCandidate {
    row: OwnedPipelineRow,
    marks: Vec<Option<f64>>,
}

/// Assigns ranks to the output of one sorted input pipeline.
#[derive(Clone, Default)]
struct RankCounter {
    documents: u64,
    /// The rank shared by all documents with the current sort key.
    rank: u64,
    key: Vec<u8>,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let mut flow = Flow::End;
        for (at, chain) in self.chains.iter_mut().enumerate().filter(|(_, it)| !it.is_input_ended())
        {
            // Input pipelines never read other collections, so this call never pauses.
            if chain.push(row, &mut |row: PipelineRow<'_>| self.candidates.add(at, row))?
                != Flow::End
            {
                flow = Flow::More;
            }
        }
        Ok(StageStep::NoRow(flow))
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        while let Some(chain) = self.chains.get_mut(self.finished) {
            let mut keep = |row: PipelineRow<'_>| self.candidates.add(self.finished, row);
            let searched = self.spec.constants.metadata.search().and_then(|it| it.collection.get());
            if let Some(name) = searched.filter(|_| self.cursor.is_none()) {
                let RankedPipeline { stages, constants, .. } = &self.spec.pipelines[self.finished];
                let (source, pipeline) = (
                    ForeignSource::Collection(name),
                    stages.clone().with_variables(self.variables.clone()),
                );
                self.cursor = Some(foreign.open(ForeignQuery { source, pipeline, constants })?);
            }
            let stopped = match &self.cursor {
                Some(cursor) => foreign.read(cursor, &mut keep)?,
                None => chain.run(&mut NoMoreRows, &mut keep, foreign)?,
            };
            if stopped != Stopped::End {
                return Ok(Flow::Pause);
            }
            self.cursor = None;
            self.finished += 1;
        }
        let best = match &mut self.best {
            Some(best) => best,
            None => {
                let documents = std::mem::take(&mut self.candidates.documents);
                let documents = documents.into_iter().map(|(id, it)| (id, it.row, it.marks));
                let scored =
                    self.spec.scoring.score(&self.spec.pipelines, documents, &self.variables)?;
                self.best.insert(sorted(scored, Scored::compare)?.into_iter())
            }
        };
        for document in best {
            checkpoint()?;
            self.candidates.memory.release(document.row.len());
            let row = document.row.as_row();
            let flow = output.push(row.with_metadata(
                &["score", "scoreDetails"],
                &mut self.known,
                |known| {
                    known.append_f64("score", document.score);
                    if self.spec.score_details {
                        known.append_with("scoreDetails", |details| {
                            self.spec.scoring.explain(&self.spec.pipelines, &document, details);
                        });
                    }
                },
            ))?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.candidates.memory.set_used(0);
        Ok(Flow::More)
    }

    fn on_idle(&mut self) -> usize {
        let stages = self.chains.iter_mut().map(StageChain::on_idle);
        stages.fold(self.candidates.memory.used(), usize::saturating_add)
    }

    fn input_needed(&self, _: u64) -> u64 {
        ALL_ROWS
    }
}

impl FusionCandidates {
    fn new(spec: &Arc<FusionSpec>) -> FusionCandidates {
        FusionCandidates {
            spec: spec.clone(),
            documents: HashMap::new(),
            rank_counters: vec![RankCounter::default(); spec.pipelines.len()],
            memory: StageMemory::new(&spec.constants.workspace),
        }
    }

    /// Records a document from the given input pipeline.
    fn add(&mut self, at: usize, row: PipelineRow<'_>) -> Result<Flow> {
        let order = &self.spec.constants.order;
        let mark = match (self.spec.scoring.is_rank_based(), self.rank_counters.get_mut(at)) {
            (true, Some(counter)) => {
                // Without a sort key, as after a search, every document has its own rank.
                let (mut key, position) =
                    (Vec::new(), RawValue::Int64(counter.documents.cast_signed()));
                let ranked_by = row.meta.get("sortKey").unwrap_or(position);
                append_key(&mut key, ranked_by, order);
                counter.next(key) as f64
            }
            _ => row.meta.get("score").and_then(Number::from_raw).map_or(0.0, Number::to_f64),
        };
        let mut id = Vec::new();
        append_key(&mut id, row.doc.get("_id").unwrap_or(RawValue::Null), order);
        let mut bytes = 0;
        let document = match self.documents.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let row =
                    OwnedPipelineRow::from(if self.spec.constants.metadata.search().is_some() {
                        row
                    } else {
                        row.doc.into()
                    });
                let marks = vec![None; self.rank_counters.len()];
                bytes = new.key().len()
                    + row.len()
                    + size_of_val(&marks[..])
                    + size_of::<FusionCandidate>();
                new.insert(FusionCandidate { row, marks })
            }
        };
        if let Some(known) = document.marks.get_mut(at) {
            *known = Some(mark);
        }
        match self.memory.take(bytes) {
            Ok(()) => Ok(Flow::More),
            Err(full) => {
                let (name, disk) = (self.spec.name, &self.spec.constants.workspace.disk);
                let not_allowed = || {
                    format!("{name} used too much memory and did not opt in to external sorting.")
                };
                Err(self.memory.limit_error(full, name, disk, not_allowed))
            }
        }
    }
}

impl RankCounter {
    /// Returns the rank of the next document. Documents with equal sort keys share a rank.
    fn next(&mut self, key: Vec<u8>) -> u64 {
        self.documents = self.documents.saturating_add(1);
        if self.documents == 1 || self.key != key {
            self.rank = self.documents;
            self.key = key;
        }
        self.rank
    }
}
