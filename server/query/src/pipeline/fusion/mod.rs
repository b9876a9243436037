//! `$rankFusion` and `$scoreFusion`: the documents of several pipelines over one collection, the best of
//! all first.
//!
//! Each document goes through all pipelines at once, as in a `$facet`. What a pipeline gives is marked: by its
//! place there, or by the score it has. The marks of a document make its score.
//!
//! ```text
//!            ┌─► $match ─► $sort ─► 1st, 2nd, …  ─┐
//! document ──┤                                    ├─► _id: marks ─► score ─► the highest first
//!            └─► $sort ─► $limit ─► 1st, 2nd, …  ─┘
//! ```

mod parse;
mod score;
mod scoring;

pub(super) use parse::{parse_rank_fusion, parse_score_fusion};
pub(super) use score::parse as parse_score;

use super::flow::{EVERYTHING, NoMoreRows, Output, Stage, StageStep, Stopped};
use super::foreign::ForeignCollections;
use super::memory::StageMemory;
use super::parsed::Pipeline;
use super::run::Chain;
use super::stage::{Definition, Rows};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, KeptRow, PipelineRow};
use crate::expression::Variables;
use crate::expression::value_key::append_key;
use crate::limits::interruption::checkpoint;
use crate::limits::merge_sort::sorted;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quire_bson::{Number, RawValue, ScratchBuffer};
use quire_errors::Result;
use scoring::{Scored, Scoring};
use std::sync::Arc;

/// A parsed `$rankFusion` or `$scoreFusion`.
#[derive(Debug)]
struct FusionSpec {
    name: &'static str,
    pipelines: Vec<RankedPipeline>,
    scoring: Scoring,
    /// Whether each document gets an account of its score.
    tells_details: bool,
    constants: Arc<Constants>,
}

/// One of the pipelines, and what it counts for.
#[derive(Debug)]
struct RankedPipeline {
    name: String,
    weight: f64,
    stages: Pipeline,
}

#[derive(Debug)]
struct Fusion(Arc<FusionSpec>);

impl Definition for Fusion {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        let spec = self.0.clone();
        let chains = spec.pipelines.iter().map(|pipeline| pipeline.stages.start_with(variables));
        Box::new(Running {
            chains: chains.collect(),
            finished: 0,
            gathered: Gathered::new(&spec),
            variables: variables.clone(),
            spec,
            best: None,
            known: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> Rows {
        Rows::OfSeveral
    }

    fn writes(&self) -> FieldSet {
        FieldSet::NONE
    }
}

struct Running {
    spec: Arc<FusionSpec>,
    variables: Variables,
    chains: Vec<Chain>,
    /// How many of them, from the first, have come to their end.
    finished: usize,
    gathered: Gathered,
    /// The documents that are left to be given, once all are there.
    best: Option<std::vec::IntoIter<Scored>>,
    known: ScratchBuffer,
}

/// What came out of the pipelines.
struct Gathered {
    spec: Arc<FusionSpec>,
    /// Documents by the key bytes of their `_id`s.
    documents: HashMap<Vec<u8>, Marked>,
    places: Vec<PlaceInOrder>,
    memory: StageMemory,
}

/// A document, and what each pipeline said of it that gave it.
struct Marked {
    row: KeptRow,
    marks: Vec<Option<f64>>,
}

/// How far a sorted pipeline has come.
#[derive(Clone, Default)]
struct PlaceInOrder {
    documents: u64,
    /// The place that all documents have with this sort key.
    rank: u64,
    key: Vec<u8>,
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let mut flow = Flow::End;
        for (at, chain) in self.chains.iter_mut().enumerate().filter(|(_, it)| !it.has_all()) {
            // Nothing in these pipelines reads other collections.
            if chain.take(row, &mut |row: PipelineRow<'_>| self.gathered.add(at, row))? != Flow::End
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
            let mut keep = |row: PipelineRow<'_>| self.gathered.add(self.finished, row);
            if chain.run(&mut NoMoreRows, &mut keep, foreign)? != Stopped::End {
                return Ok(Flow::Pause);
            }
            self.finished += 1;
        }
        let best = match &mut self.best {
            Some(best) => best,
            None => {
                let documents = std::mem::take(&mut self.gathered.documents);
                let documents = documents.into_iter().map(|(id, it)| (id, it.row, it.marks));
                let scored =
                    self.spec.scoring.score(&self.spec.pipelines, documents, &self.variables)?;
                self.best.insert(sorted(scored, Scored::compare)?.into_iter())
            }
        };
        for document in best {
            checkpoint()?;
            self.gathered.memory.give_back(document.row.len());
            let row = document.row.as_row();
            let flow =
                output.take(row.telling(&["score", "scoreDetails"], &mut self.known, |known| {
                    known.append_f64("score", document.score);
                    if self.spec.tells_details {
                        known.append_with("scoreDetails", |details| {
                            self.spec.scoring.explain(&self.spec.pipelines, &document, details);
                        });
                    }
                }))?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.gathered.memory.settle(0);
        Ok(Flow::More)
    }

    fn rest(&mut self) -> usize {
        let stages = self.chains.iter_mut().map(Chain::rest);
        stages.fold(self.gathered.memory.used(), usize::saturating_add)
    }

    fn needs(&self, _: u64) -> u64 {
        EVERYTHING
    }
}

impl Gathered {
    fn new(spec: &Arc<FusionSpec>) -> Gathered {
        Gathered {
            spec: spec.clone(),
            documents: HashMap::new(),
            places: vec![PlaceInOrder::default(); spec.pipelines.len()],
            memory: StageMemory::new(&spec.constants.workspace),
        }
    }

    /// Takes in a document that the pipeline at `at` gives.
    fn add(&mut self, at: usize, row: PipelineRow<'_>) -> Result<Flow> {
        let order = &self.spec.constants.order;
        let mark = match (self.spec.scoring.goes_by_rank(), self.places.get_mut(at)) {
            (true, Some(place)) => {
                let mut key = Vec::new();
                append_key(&mut key, row.meta.get("sortKey").unwrap_or(RawValue::Null), order);
                place.next(key) as f64
            }
            _ => row.meta.get("score").and_then(Number::from_raw).map_or(0.0, Number::to_f64),
        };
        let mut id = Vec::new();
        append_key(&mut id, row.doc.get("_id").unwrap_or(RawValue::Null), order);
        let mut bytes = 0;
        let document = match self.documents.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let row = KeptRow::from(PipelineRow::from(row.doc));
                let marks = vec![None; self.places.len()];
                bytes = new.key().len() + row.len() + size_of_val(&marks[..]) + size_of::<Marked>();
                new.insert(Marked { row, marks })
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
                Err(self.memory.refusal(full, name, disk, not_allowed))
            }
        }
    }
}

impl PlaceInOrder {
    /// The place of the next document, which it shares with those that have the same key.
    fn next(&mut self, key: Vec<u8>) -> u64 {
        self.documents = self.documents.saturating_add(1);
        if self.documents == 1 || self.key != key {
            self.rank = self.documents;
            self.key = key;
        }
        self.rank
    }
}
