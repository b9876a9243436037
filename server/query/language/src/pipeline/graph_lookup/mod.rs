//! The `$graphLookup` stage: a recursive breadth-first search of a foreign collection.
//!
//! Input documents are batched and their traversals advance in lockstep, so one foreign query
//! expands the frontier for the whole batch:
//!
//! ```text
//! up to 1,000 documents ─► startWith values ─┬─ field is indexed: {field: {$in: values}} ─┬─► graph
//!                               ▲            └─ no index: scan the collection once ───────┘     │
//!                               └────────── connectFromField values of the new documents ◄──────┘
//! ```

mod graph;
mod parse;
mod traversal;
mod walk;

pub(super) use parse::parse;

use super::flow::{Output, Stage, StageStep};
use super::foreign::ForeignCollections;
use super::memory::{MemoryLimitHit, StageMemory};
use super::nested_field::{set_with, write};
use super::optimise::needed_below;
use super::parsed::Pipeline;
use super::row_batch::LookupRowBatch;
use super::stage::{RowMapping, StageDefinition, StageSpec, WantedFields};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::{Expression, Variables};
use graph::Edges;
use quire_bson::{ArrayBuilder, DocBuilder, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;
use traversal::Traversal;
use walk::GraphWalk;

#[derive(Debug)]
struct Spec {
    from: String,
    /// The `as` path, which receives the matched documents.
    into: Vec<String>,
    start: Expression,
    edges: Edges,
    /// The `depthField` path, which receives each document's recursion depth.
    depth_field: Option<Vec<String>>,
    max_depth: i64,
    /// The `restrictSearchWithMatch` filter on the foreign collection.
    restrict: Pipeline,
    constants: Arc<Constants>,
}

#[derive(Debug)]
struct GraphLookup {
    spec: Arc<Spec>,
    /// The fields of the found documents that later stages need.
    found_fields: FieldSet,
}

impl StageDefinition for GraphLookup {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            spec: self.spec.clone(),
            waiting: LookupRowBatch::new(variables),
            walk: GraphWalk::new(&self.spec, &self.found_fields, variables),
            scratch: ScratchBuffer::default(),
            memory: StageMemory::new(&self.spec.constants.workspace),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn writes(&self) -> FieldSet {
        FieldSet::of(self.spec.into.first().map(String::as_str))
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.writes();
        reads.extend(self.spec.start.reads());
        reads
    }

    fn buffers_documents(&self) -> bool {
        true
    }

    fn with_needed_fields(
        &self,
        _: &WantedFields,
        later_stages: &[StageSpec],
    ) -> Option<Arc<dyn StageDefinition>> {
        let [into] = self.spec.into.as_slice() else { return None };
        let found_fields = needed_below(later_stages, into);
        Some(Arc::new(GraphLookup { spec: self.spec.clone(), found_fields }))
    }
}

struct Running {
    spec: Arc<Spec>,
    waiting: LookupRowBatch,
    walk: GraphWalk,
    scratch: ScratchBuffer,
    memory: StageMemory,
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let bytes = self.waiting.add(|parts| row.append_parts(parts), None);
        self.charge(bytes)?;
        Ok(StageStep::NoRow(self.waiting.flow()))
    }

    fn resume_output(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if self.waiting.is_ready() { self.emit_batch(output, foreign) } else { Ok(Flow::More) }
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        self.waiting.end();
        self.emit_batch(output, foreign)
    }

    fn on_idle(&mut self) -> usize {
        self.memory.used().saturating_add(self.walk.graph().memory().used())
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl Running {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.memory.take(bytes).map_err(|full| memory_error(&self.memory, full))
    }

    /// Emits the batched rows, each with the documents reachable from it.
    fn emit_batch(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        while !self.waiting.is_empty() {
            if !self.walk.run(&self.waiting, foreign)? {
                return Ok(Flow::Pause);
            }
            let first = self.waiting.take_first().map(|first| OwnedPipelineRow::from(first.row));
            let (Some(first), Some(traversal)) = (first, self.walk.take_first()) else { break };
            let flow = self.emit_row(first.as_row(), &traversal, output)?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.memory.release(self.waiting.reset());
        Ok(Flow::More)
    }

    fn emit_row(
        &mut self,
        row: PipelineRow<'_>,
        traversal: &Traversal,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let (spec, graph) = (&self.spec, self.walk.graph());
        let mut bytes = 0;
        let mut outcome = Ok(());
        let mut fill = |found: &mut ArrayBuilder| {
            for (node, depth) in &traversal.found {
                let (doc, before) = (graph.document(*node), found.len());
                let mut put = |name: &str, out: &mut DocBuilder| _ = out.append_i64(name, *depth);
                match &spec.depth_field {
                    None => found.push_doc(doc),
                    Some(path) => found.push_with(|out| write(doc, path, &mut put, out)),
                };
                let added = found.len().saturating_sub(before);
                bytes += added;
                outcome = self.memory.take(added);
                if outcome.is_err() {
                    return;
                }
            }
        };
        let mut put = |name: &str, out: &mut DocBuilder| _ = out.append_array(name, &mut fill);
        let joined = set_with(&mut self.scratch, row.doc, &spec.into, &mut put);
        outcome.map_err(|full| memory_error(&self.memory, full))?;
        let flow = output.push(row.with(joined));
        self.memory.release(bytes);
        flow
    }
}

fn memory_error(memory: &StageMemory, full: MemoryLimitHit) -> CommandError {
    match full {
        MemoryLimitHit::Server => memory.server_limit_error(),
        MemoryLimitHit::Stage => {
            CommandError::location(40099, "$graphLookup reached maximum memory consumption")
        }
    }
}

impl Spec {
    fn missing_id_error(&self) -> CommandError {
        CommandError::location(
            40271,
            format!(
                "Documents in the '{}' namespace must contain an _id for de-duplication in \
                 $graphLookup",
                self.from
            ),
        )
    }
}
