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
use super::nested_field::set;
use super::parsed::Pipeline;
use super::row_batch::LookupRowBatch;
use super::stage::{RowMapping, StageDefinition};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, OwnedPipelineRow, PipelineRow};
use crate::expression::{Expression, Variables};
use graph::Edges;
use quire_bson::{ArrayBuilder, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;
use traversal::Traversal;
use walk::GraphWalk;

const ARRAY: u8 = 0x04;
const LONG: u8 = 0x12;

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
struct GraphLookup(Arc<Spec>);

impl StageDefinition for GraphLookup {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            spec: self.0.clone(),
            waiting: LookupRowBatch::new(variables),
            walk: GraphWalk::new(&self.0, variables),
            scratch: ScratchBuffer::default(),
            with_depth: ScratchBuffer::default(),
            memory: StageMemory::new(&self.0.constants.workspace),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn writes(&self) -> FieldSet {
        FieldSet::of(self.0.into.first().map(String::as_str))
    }

    fn reads(&self) -> FieldSet {
        let mut reads = self.writes();
        reads.extend(self.0.start.reads());
        reads
    }
}

struct Running {
    spec: Arc<Spec>,
    waiting: LookupRowBatch,
    walk: GraphWalk,
    scratch: ScratchBuffer,
    with_depth: ScratchBuffer,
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
        let mut found = ArrayBuilder::detached();
        for (node, depth) in &traversal.found {
            let doc = self.walk.graph().document(*node);
            found.push_doc(match &self.spec.depth_field {
                None => doc,
                Some(path) => {
                    set(&mut self.with_depth, doc, path, Some((LONG, &depth.to_le_bytes()[..])))
                }
            });
        }
        let found = found.finish();
        let bytes = found.as_bytes().len();
        self.charge(bytes)?;
        let value = Some((ARRAY, found.as_bytes()));
        let flow = output.push(row.with(set(&mut self.scratch, row.doc, &self.spec.into, value)));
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
