//! A partition on its way through the stage: the documents that wait, and the functions that see them.

use super::Spec;
use super::function::WindowFunction;
use crate::context::workspace::DiskUse;
use crate::document::row::{Flow, KeptRow, PipelineRow};
use crate::expression::{Env, Value, Variables, collect_values};
use crate::pipeline::flow::Output;
use crate::pipeline::memory::{Full, STAGE_BYTES_MAX, StageMemory};
use crate::pipeline::partition_sorter::PartitionKeys;
use crate::pipeline::place::Place;
use crate::pipeline::row_queue::RowQueue;
use quire_bson::ScratchBuffer;
use quire_errors::{CommandError, Result};

pub(super) struct WindowPartition {
    key: Vec<u8>,
    functions: Vec<Box<dyn WindowFunction>>,
    /// Those that have no results yet.
    rows: RowQueue,
}

impl WindowPartition {
    pub(super) fn begin(spec: &Spec, variables: &Variables, key: &[u8]) -> Result<WindowPartition> {
        let functions = spec.functions.iter().map(|it| it.start(variables, spec.sort.order()));
        let functions = functions.collect::<Result<_>>()?;
        Ok(WindowPartition { key: key.to_vec(), functions, rows: RowQueue::default() })
    }

    pub(super) fn has(&self, keys: PartitionKeys<'_>) -> bool {
        self.key == keys.partition
    }

    /// Shows the functions another document, and keeps it until its results are known.
    pub(super) fn take(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        keys: PartitionKeys<'_>,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        self.show(spec, variables, keys, row, memory)?;
        self.keep(spec, row, memory)
    }

    /// Shows the functions another document.
    pub(super) fn show(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        keys: PartitionKeys<'_>,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        let env = Env::new(row, variables);
        let place = match &spec.measured {
            Some(field) => Place::of(field.evaluate(env)?.as_ref()),
            None => Place::Other("missing"),
        };
        for (number, written) in spec.functions.iter().enumerate() {
            let item = written.item(env, place, keys.sort_key, spec.sort.order())?;
            let held = memory.take(item.bytes());
            if let Some(function) = self.functions.get_mut(number) {
                function.take(item)?;
            }
            if held.is_err() {
                self.account(spec, memory)?;
            }
        }
        Ok(())
    }

    /// Keeps the document that was shown.
    pub(super) fn keep(
        &mut self,
        spec: &Spec,
        row: PipelineRow<'_>,
        memory: &mut StageMemory,
    ) -> Result<()> {
        let held = memory.take(row.doc.as_bytes().len());
        self.rows.push(row)?;
        if held.is_err() { self.account(spec, memory) } else { Ok(()) }
    }

    /// Holds the memory that it takes now, which is less than came in: of many values nothing stays. Where
    /// there is no more, its documents go to a file.
    pub(super) fn account(&mut self, spec: &Spec, memory: &mut StageMemory) -> Result<()> {
        if hold(memory, self.bytes()).is_ok() {
            return Ok(());
        }
        if let DiskUse::Allowed(store) = &spec.workspace.disk {
            self.rows.spill(store.as_ref())?;
        }
        let held = self.bytes();
        hold(memory, held).map_err(|full| match full {
            Full::Server => memory.refused_by_server(),
            Full::Stage => CommandError::location(
                5_414_201,
                format!(
                    "$setWindowFields holds {held} bytes of what its windows need, and no stage may \
                     hold more than {STAGE_BYTES_MAX}"
                ),
            ),
        })
    }

    /// No more documents belong to it.
    pub(super) fn end(&mut self) {
        self.functions.iter_mut().for_each(|function| function.end());
    }

    /// Gives the documents that waited and whose results are known.
    pub(super) fn give(
        &mut self,
        spec: &Spec,
        variables: &Variables,
        shown: &mut ScratchBuffer,
        output: &mut dyn Output,
    ) -> Result<Flow> {
        while let Some((kept, results)) = self.next_row()? {
            let row = spec.with_results(kept.as_row(), &variables.with(results), shown)?;
            let flow = output.take(row)?;
            if flow != Flow::More {
                return Ok(flow);
            }
        }
        Ok(Flow::More)
    }

    /// The next document with its results, as soon as all functions know theirs.
    pub(super) fn next_row(&mut self) -> Result<Option<(KeptRow, Vec<Value>)>> {
        if self.rows.is_empty() {
            return Ok(None);
        }
        if !self.knows_next()? {
            return Ok(None);
        }
        let results = self.functions.iter_mut().map(|function| function.next_result());
        let (results, _) = collect_values(results, "$setWindowFields")?;
        Ok(self.rows.pop()?.map(|row| (row, results)))
    }

    /// Puts the results of the document that was shown last into the variables from a slot on. False when others
    /// wait, or a function does not know its result yet: then the document has to be kept.
    pub(super) fn put_results(&mut self, results: &mut Variables, first: usize) -> Result<bool> {
        if !self.rows.is_empty() || !self.knows_next()? {
            return Ok(false);
        }
        for (slot, function) in (first..).zip(&mut self.functions) {
            results.set(slot, function.next_result()?);
        }
        Ok(true)
    }

    fn knows_next(&mut self) -> Result<bool> {
        for function in &mut self.functions {
            if !function.is_ready()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// What it holds in memory.
    fn bytes(&self) -> usize {
        let functions = self.functions.iter().map(|function| function.bytes());
        functions.fold(self.rows.bytes(), usize::saturating_add)
    }

    pub(super) fn rest(&mut self) {
        self.rows.rest();
    }
}

/// Holds so much, whatever it was before.
fn hold(memory: &mut StageMemory, bytes: usize) -> Result<(), Full> {
    let before = memory.used();
    memory.give_back(before.saturating_sub(bytes));
    memory.take(bytes.saturating_sub(before))
}
