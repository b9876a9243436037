//! The `mapReduce` command, executed as an aggregation pipeline.
//!
//! A `$function` returns the pairs that `map` emits, `$group` reduces the values of each key, and
//! the results are returned inline or written by `$out` or `$merge`.

mod request;
mod stages;
#[cfg(test)]
mod tests;

use super::aggregate::{self, AggregateRequest, PlannedAggregate};
use super::batch::each;
use super::write_privileges::BYPASS;
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction, ReadLevels,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use request::{MapReduceRequest, MapReduceTarget};

pub const COMMAND: Command = Command::new(
    "mapReduce",
    "Runs a map-reduce job with JavaScript functions",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Find], required_privileges),
    Audit::DocumentWrites,
    DataUse::ReadsOrWrites(ReadLevels::AllButSnapshot, writes),
    Handler::Async(|context| Box::pin(run(context))),
)
.with_aliases(&["mapreduce"])
.on_collection();

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    use PrivilegeAction::{Find, Insert, Remove, Update};
    privileges.add(request.target(), &[Find]);
    let (database, name, action) = match request.body().get("out") {
        Some(RawValue::String(name)) => (None, name, Remove),
        Some(RawValue::Document(out)) => {
            let named = [("replace", Remove), ("merge", Update), ("reduce", Update)];
            let chosen = named
                .into_iter()
                .find_map(|(field, action)| Some((out.get(field)?.as_str()?, action)));
            // The request names no output collection: its `out` option is either inline, or invalid
            // and rejected later.
            let Some((name, action)) = chosen else { return Ok(()) };
            (out.get("db").and_then(RawValue::as_str), name, action)
        }
        _ => return Ok(()),
    };
    let target = AccessTarget::collection(database.unwrap_or(request.database()), name);
    privileges.add(target.clone(), &[Insert, action]);
    if request.has_flag(BYPASS) {
        privileges.add(target, &[PrivilegeAction::BypassDocumentValidation]);
    }
    Ok(())
}

const REPLY_BYTES_MAX: usize = 16 << 20;

fn writes(body: RawDoc<'_>) -> bool {
    !matches!(body.get("out"), Some(RawValue::Document(out)) if out.get("inline").is_some())
}

/// Plans the request without running it, for `explain`.
pub fn plan(context: &Context<'_>) -> Result<PlannedAggregate> {
    let request = MapReduceRequest::read(context.body())?;
    let stages = stages::of(&request);
    prepare(context, &aggregation(&request, &stages))
}

fn aggregation<'s>(request: &MapReduceRequest<'_>, stages: &'s DocBuf) -> AggregateRequest<'s> {
    AggregateRequest {
        pipeline: stages.as_raw(),
        batch_size: None,
        explain: false,
        hint: None,
        variables: None,
        collation: request.collation.clone(),
        bypass_validation: request.bypass_validation,
        allow_disk_use: None,
    }
}

fn prepare(context: &Context<'_>, pipeline: &AggregateRequest<'_>) -> Result<PlannedAggregate> {
    let namespace = context.namespace()?;
    let catalog = context.group().documents.catalog();
    if catalog.find(&namespace).is_some_and(|found| Collection::is_view(found)) {
        return Err(CommandError::new(
            Code::CommandNotSupportedOnView,
            "mapReduce on a view is not supported",
        ));
    }
    aggregate::prepare(context, context.target(), pipeline)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let request = MapReduceRequest::read(context.body())?;
    let stages = stages::of(&request);
    let pipeline = aggregation(&request, &stages);
    let mut planned = prepare(context, &pipeline)?;
    if let MapReduceTarget::Collection { database, name, .. } = &request.target {
        aggregate::write(context, planned, &pipeline).await?;
        return Ok(Reply::with(|reply| match database {
            None => _ = reply.append_str("result", name),
            Some(database) => {
                reply.append_with("result", |result| {
                    result.append_str("db", database).append_str("collection", name);
                });
            }
        }));
    }
    let (mut results, mut bytes) = (Vec::new(), 0usize);
    each(context, &mut planned.prepared.query, |doc| {
        bytes = bytes.saturating_add(doc.as_bytes().len());
        if bytes > REPLY_BYTES_MAX {
            return Err(CommandError::new(
                Code::BSONObjectTooLarge,
                "The inline mapReduce results exceed 16 MB; set 'out' to a collection",
            ));
        }
        results.push(DocBuf::from(doc));
        Ok(())
    })
    .await?;
    Ok(Reply::with(|reply| {
        reply.append_array("results", |list| {
            for result in &results {
                list.push_doc(result.as_raw());
            }
        });
    }))
}
