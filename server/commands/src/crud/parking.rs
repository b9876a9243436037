//! What a query holds while its client takes its time.
//!
//! Owns the moment at which the rest of a sort or group goes into a file: when its cursor is put aside
//! and memory is short for those who work. What comes out of the stages then is what the client would
//! have got, in the same order, and costs the cursor no memory.

#[cfg(test)]
mod tests;

use super::foreign::Foreign;
use quire_context::Context;
use quire_errors::Result;
use quire_execution::wait::yield_now;
use quire_execution::{Query, QueryTurn, TimeSlice, Watch};
use quire_query::pipeline::{Flow, Stopped};
use quire_query::spill::DocumentSpill;
use quire_query::{DiskUse, PipelineRow};

/// So little stays where it is.
const HELD_BYTES_MAX: usize = 4 << 10;

/// By how much more than it holds a query may write: stages behind a sort can make much of little.
const GROWTH_MAX: u64 = 4;

/// Puts a query aside whose client may ask for more.
pub async fn put_aside(context: &Context<'_>, query: &mut Query) -> Result<()> {
    let held = query.rest();
    let workspace = context.server.workspace();
    let DiskUse::Allowed(store) = &workspace.disk else { return Ok(()) };
    if held <= HELD_BYTES_MAX || !workspace.memory.is_tight() || !query.has_read_all() {
        return Ok(());
    }
    // Without room on the disk it keeps what it has, as far as there is memory.
    let Ok(mut spill) = DocumentSpill::new(store.as_ref()) else { return Ok(()) };
    let bytes_max = (held as u64).saturating_mul(GROWTH_MAX);
    let outcome = loop {
        match turn(context, query, &mut spill) {
            Ok(Stopped::Full | Stopped::Yield) if spill.bytes() < bytes_max => yield_now().await,
            outcome => break outcome,
        }
    };
    context.operation.check()?;
    query.go_on_with(spill.finish()?, outcome);
    query.rest();
    Ok(())
}

fn turn(context: &Context<'_>, query: &mut Query, spill: &mut DocumentSpill) -> Result<Stopped> {
    let watch: &dyn Watch = context.operation.as_ref();
    let view = context.view()?;
    query.resume(&view)?;
    let mut slice = TimeSlice::begin();
    let mut put = |row: PipelineRow<'_>| {
        spill.put(row.doc)?;
        Ok(if slice.is_over() { Flow::Full } else { Flow::More })
    };
    let turn = QueryTurn { view: &view, watch, planner: &Foreign(context) };
    query.run(turn, &mut TimeSlice::begin(), u64::MAX, &mut put)
}
