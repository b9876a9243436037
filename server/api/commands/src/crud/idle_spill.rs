//! Spilling of idle cursors.
//!
//! When a cursor goes idle under memory pressure, the remaining output of its sort or group is
//! written to a file. The client later receives the same documents in the same order, and the
//! cursor holds no memory meanwhile.

#[cfg(test)]
mod tests;

use super::foreign::RequestForeignPlanner;
use quire_errors::Result;
use quire_execution::{Query, QueryStep, TimeSlice, Watch};
use quire_query::pipeline::{Flow, Stopped};
use quire_query::spill::DocumentSpill;
use quire_query::{DiskUse, PipelineRow};
use quire_server_state::Context;

/// An idle query that holds at most this many bytes of memory is not spilled to disk.
const HELD_BYTES_MAX: usize = 4 << 10;

/// Limits an idle query's spill file to this multiple of the query's memory use. Stages after a
/// sort can output much more than they read.
const GROWTH_MAX: u64 = 4;

/// Prepares a query to wait for `getMore`, spilling its remaining output if memory is short.
pub async fn spill_if_needed(context: &Context<'_>, query: &mut Query) -> Result<()> {
    let held = query.release_memory();
    let workspace = context.server.workspace();
    let DiskUse::Allowed(store) = &workspace.disk else { return Ok(()) };
    if held <= HELD_BYTES_MAX || !workspace.memory.is_tight() || !query.has_read_all() {
        return Ok(());
    }
    // If the spill file cannot be created, the query stays in memory, subject to the memory limit.
    let Ok(mut spill) = DocumentSpill::new(store.as_ref()) else { return Ok(()) };
    let bytes_max = (held as u64).saturating_mul(GROWTH_MAX);
    let outcome = loop {
        match spill_slice(context, query, &mut spill) {
            Ok(Stopped::Full | Stopped::Yield) if spill.bytes() < bytes_max => query.pause().await,
            outcome => break outcome,
        }
    };
    context.operation.check()?;
    query.resume_with_spilled(spill.finish()?, outcome);
    query.release_memory();
    Ok(())
}

fn spill_slice(
    context: &Context<'_>,
    query: &mut Query,
    spill: &mut DocumentSpill,
) -> Result<Stopped> {
    let watch: &dyn Watch = context.operation.as_ref();
    let view = context.view()?;
    query.resume(&view)?;
    let mut slice = TimeSlice::begin();
    let mut put = |row: PipelineRow<'_>| {
        spill.put(row.doc)?;
        Ok(if slice.is_over() { Flow::Full } else { Flow::More })
    };
    let spill_slice = QueryStep { view: &view, watch, planner: &RequestForeignPlanner(context) };
    query.run(spill_slice, &mut TimeSlice::begin(), u64::MAX, &mut put)
}
