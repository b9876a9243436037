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
use super::gathered_rows::GatheredRows;
use super::memory::{Full, StageMemory};
use super::nested_field::set;
use super::parsed::Pipeline;
use super::stage::{Definition, Rows};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::row::{Flow, KeptRow, PipelineRow};
use crate::expression::{Expression, Variables};
use graph::Edges;
use quire_bson::{ArrayBuilder, ScratchBuffer};
use quire_errors::{CommandError, Result};
use std::sync::Arc;
use traversal::Traversal;
use walk::GraphWalk;

const ARRAY: u8 = 0x04;
const LONG: u8 = 0x12;

/// A parsed `$graphLookup`.
#[derive(Debug)]
struct Spec {
    /// The foreign collection.
    from: String,
    /// The `as` path, which receives the matched documents.
    into: Vec<String>,
    /// The `startWith` expression.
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

impl Definition for GraphLookup {
    fn start(&self, variables: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            spec: self.0.clone(),
            waiting: GatheredRows::new(variables),
            walk: GraphWalk::new(&self.0, variables),
            shown: ScratchBuffer::default(),
            with_depth: ScratchBuffer::default(),
            memory: StageMemory::new(&self.0.constants.workspace),
        })
    }

    fn rows(&self) -> Rows {
        Rows::OneToOne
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
    /// The batch of input rows that are traversed together.
    waiting: GatheredRows,
    walk: GraphWalk,
    shown: ScratchBuffer,
    with_depth: ScratchBuffer,
    memory: StageMemory,
}

impl Stage for Running {
    fn take<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let bytes = self.waiting.add(|parts| row.append_parts(parts), None);
        self.hold(bytes)?;
        Ok(StageStep::NoRow(self.waiting.flow()))
    }

    fn go_on(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        if self.waiting.is_due() { self.give(output, foreign) } else { Ok(Flow::More) }
    }

    fn finish(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        self.waiting.end();
        self.give(output, foreign)
    }

    fn rest(&mut self) -> usize {
        self.memory.used().saturating_add(self.walk.graph().memory().used())
    }

    fn needs(&self, wanted: u64) -> u64 {
        wanted
    }
}

impl Running {
    fn hold(&mut self, bytes: usize) -> Result<()> {
        self.memory.take(bytes).map_err(|full| refusal(&self.memory, full))
    }

    /// Emits the batched rows, each with the documents reachable from it.
    fn give(
        &mut self,
        output: &mut dyn Output,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<Flow> {
        while !self.waiting.is_empty() {
            if !self.walk.run(&self.waiting, foreign)? {
                return Ok(Flow::Pause);
            }
            let first = self.waiting.take_first().map(|first| KeptRow::from(first.row));
            let (Some(first), Some(way)) = (first, self.walk.take_first()) else { break };
            let flow = self.show(first.as_row(), &way, output)?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        self.memory.give_back(self.waiting.begin_again());
        Ok(Flow::More)
    }

    fn show(
        &mut self,
        row: PipelineRow<'_>,
        way: &Traversal,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        let mut found = ArrayBuilder::detached();
        for (node, depth) in &way.found {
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
        self.hold(bytes)?;
        let value = Some((ARRAY, found.as_bytes()));
        let flow = output.take(row.with(set(&mut self.shown, row.doc, &self.spec.into, value)));
        self.memory.give_back(bytes);
        flow
    }
}

fn refusal(memory: &StageMemory, full: Full) -> CommandError {
    match full {
        Full::Server => memory.refused_by_server(),
        Full::Stage => {
            CommandError::location(40099, "$graphLookup reached maximum memory consumption")
        }
    }
}

impl Spec {
    fn without_id(&self) -> CommandError {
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
