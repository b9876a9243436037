//! Runs the `$graphLookup` traversals of a batch of rows in lockstep, one depth level at a time.
//!
//! Builds the shared graph from foreign queries, and retries with a smaller batch when memory runs
//! out.

use super::graph::Graph;
use super::traversal::Traversal;
use super::{Spec, refusal};
use crate::document::row::{Flow, PipelineRow};
use crate::expression::{Env, Evaluated, Variables};
use crate::pipeline::flow::Stopped;
use crate::pipeline::foreign::{ForeignCollections, ForeignCursor, ForeignQuery, ForeignSource};
use crate::pipeline::gathered_rows::{GatheredRows, ROWS_MAX};
use crate::pipeline::memory::Full;
use crate::pipeline::parsed::Pipeline;
use crate::pipeline::value_search::{ValueSearch, show_each};
use quire_errors::Result;
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct GraphWalk {
    spec: Arc<Spec>,
    variables: Variables,
    /// The traversals of the leading rows in the batch.
    ways: VecDeque<Traversal>,
    /// Maximum number of simultaneous traversals.
    ways_max: usize,
    /// True while any traversal is unfinished.
    is_underway: bool,
    /// The current depth of all traversals.
    depth: i64,
    graph: Graph,
    /// The open foreign query for the current frontier.
    cursor: Option<ForeignCursor>,
    /// True once the foreign collection has proved too large to load into memory.
    is_too_large: bool,
}

impl GraphWalk {
    pub(super) fn new(spec: &Arc<Spec>, variables: &Variables) -> GraphWalk {
        GraphWalk {
            spec: spec.clone(),
            variables: variables.clone(),
            ways: VecDeque::new(),
            ways_max: ROWS_MAX,
            is_underway: false,
            depth: 0,
            graph: Graph::new(&spec.constants),
            cursor: None,
            is_too_large: false,
        }
    }

    pub(super) fn graph(&self) -> &Graph {
        &self.graph
    }

    /// Completes the traversal of the first row, and of the rows batched with it. Returns false if
    /// the time slice expired first.
    pub(super) fn run(
        &mut self,
        rows: &GatheredRows,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        if self.ways.is_empty() {
            self.ways_max = self.ways_max.saturating_mul(2).min(ROWS_MAX);
            self.begin(rows)?;
        }
        while self.is_underway {
            if let Some(full) = self.graph.full() {
                self.make_room(rows, full, false)?;
                continue;
            }
            if !self.search(rows, foreign)? {
                return Ok(false);
            }
            match self.step()? {
                Some(full) => self.make_room(rows, full, false)?,
                None => self.depth = self.depth.saturating_add(1),
            }
        }
        Ok(true)
    }

    /// Removes and returns the first row's traversal.
    pub(super) fn take_first(&mut self) -> Option<Traversal> {
        let first = self.ways.pop_front()?;
        self.graph.release(first.held);
        Some(first)
    }

    fn begin(&mut self, rows: &GatheredRows) -> Result<()> {
        let (spec, variables, graph) = (&self.spec, &self.variables, &mut self.graph);
        graph.release(self.ways.drain(..).map(|way| way.held).sum());
        if !graph.is_whole() {
            *graph = Graph::new(&spec.constants);
        }
        for waiting in rows.iter().take(self.ways_max) {
            let mut way = Traversal::default();
            match spec.start.look_up(Env::new(waiting.row, variables))? {
                Evaluated::Missing => {}
                start => start.look(|start| {
                    show_each(start, &mut |value| {
                        if graph.full().is_none() {
                            way.next.extend(graph.start(value));
                        }
                    });
                }),
            }
            self.ways.push_back(way);
            if graph.full().is_some() {
                break;
            }
        }
        (self.is_underway, self.depth) = (true, 0);
        Ok(())
    }

    /// Advances every traversal by one level. Returns the memory limit that was exceeded, if any.
    fn step(&mut self) -> Result<Option<Full>> {
        let mut is_any_left = false;
        for way in &mut self.ways {
            let grown = way.step(&self.graph, self.depth)?;
            self.graph.hold(grown);
            is_any_left |= !way.next.is_empty();
            if let Some(full) = self.graph.full() {
                return Ok(Some(full));
            }
        }
        self.is_underway = is_any_left && self.depth < self.spec.max_depth;
        Ok(None)
    }

    /// Loads the documents that match the frontier values. Returns false if the time slice expired
    /// first.
    fn search(
        &mut self,
        rows: &GatheredRows,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<bool> {
        loop {
            let cursor = match self.cursor.take() {
                Some(cursor) => cursor,
                None => match self.graph.take_unknown() {
                    Some(unknown) => self.open(unknown, foreign)?,
                    None => return Ok(true),
                },
            };
            let (spec, graph) = (&self.spec, &mut self.graph);
            let mut keep = |row: PipelineRow<'_>| {
                if !graph.add(&spec.edges, row.doc) {
                    return Err(spec.without_id());
                }
                Ok(if graph.full().is_some() { Flow::End } else { Flow::More })
            };
            let stopped = foreign.read(&cursor, &mut keep)?;
            match (self.graph.full(), stopped) {
                (Some(full), stopped) => {
                    if stopped != Stopped::End {
                        foreign.close(cursor);
                    }
                    self.make_room(rows, full, true)?;
                }
                (None, Stopped::End) => {
                    self.graph.complete();
                    return Ok(true);
                }
                (None, Stopped::Full | Stopped::Yield) => {
                    self.cursor = Some(cursor);
                    return Ok(false);
                }
            }
        }
    }

    fn open(
        &mut self,
        unknown: ValueSearch,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<ForeignCursor> {
        let (spec, variables) = (&self.spec, &self.variables);
        let query = |pipeline: Pipeline| ForeignQuery {
            source: ForeignSource::Collection(&spec.from),
            pipeline: pipeline.with_variables(variables.clone()),
            constants: &spec.constants,
        };
        let search = unknown.stages(spec.edges.to.as_str());
        let search = Pipeline::parse(search.as_raw(), &spec.constants)?;
        let cursor = foreign.open(query(search.then(spec.restrict.clone())))?;
        if !cursor.scans_everything || self.is_too_large {
            return Ok(cursor);
        }
        // Without an index every query would scan the collection, so load it once instead.
        foreign.close(cursor);
        self.graph.expect_whole();
        foreign.open(query(spec.restrict.clone()))
    }

    /// Restarts the traversals using less memory, either without caching the whole collection or
    /// with half as many rows.
    fn make_room(&mut self, rows: &GatheredRows, full: Full, is_reading: bool) -> Result<()> {
        let ways = self.ways.len();
        if self.graph.is_whole() && (is_reading || ways < 2) {
            self.is_too_large = true;
            self.graph = Graph::new(&self.spec.constants);
        } else if ways > 1 {
            self.ways_max = ways / 2;
        } else {
            return Err(refusal(self.graph.memory(), full));
        }
        self.begin(rows)
    }
}
