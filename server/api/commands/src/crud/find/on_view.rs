//! `find` on a view, executed as an aggregation on the underlying collection.

use super::super::preparation::{PreparedQuery, hint, prepare_pipeline};
use super::{FindRequest, append_skip_and_limit};
use quire_bson::ArrayBuilder;
use quire_errors::{Code, CommandError, Result};
use quire_query::Constants;
use quire_server_state::Context;
use quire_server_state::views::ResolvedNamespace;
use std::sync::Arc;

pub fn prepare(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    request: &FindRequest<'_>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    check(request)?;
    let mut stages = ArrayBuilder::detached();
    for (name, operand) in
        [("$match", request.filter), ("$sort", request.sort)].iter().filter(|(_, d)| !d.is_empty())
    {
        stages.push_with(|stage| {
            stage.append_doc(name, *operand);
        });
    }
    append_skip_and_limit(&mut stages, request);
    if !request.projection.is_empty() {
        stages.push_with(|stage| {
            stage.append_doc("$project", request.projection);
        });
    }
    let hint = hint(request.hint)?;
    prepare_pipeline(context, resolved, stages.finish().as_raw(), hint.as_ref(), constants)
}

/// Rejects options that have no aggregation equivalent.
fn check(request: &FindRequest<'_>) -> Result<()> {
    let unsupported = [
        ("tailable", request.tailable),
        ("awaitData", request.await_data),
        ("showRecordId", request.show_record_id),
        ("returnKey", request.return_key),
        ("min", request.min.is_some()),
        ("max", request.max.is_some()),
    ];
    match unsupported.iter().find(|(_, used)| *used) {
        Some((name, _)) => Err(CommandError::new(
            Code::InvalidPipelineOperator,
            format!("Option {name} not supported in aggregation."),
        )),
        None if request.sort.get("$natural").is_some() => Err(CommandError::new(
            Code::InvalidPipelineOperator,
            "Sort option $natural cannot be set on a view",
        )),
        None => Ok(()),
    }
}
