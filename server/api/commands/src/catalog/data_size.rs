//! The `dataSize` command: the size of a collection's documents, optionally within an index key
//! range.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, compare_docs};
use quire_documents::{Collection, CollectionCounts, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_execution::writes::reject_view;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "dataSize",
    "Returns the size of a collection's documents",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::Find], required_privileges),
    Audit::None,
    DataUse::Inspects,
    Handler::Async(|context| Box::pin(run(context))),
)
.with_aliases(&["datasize"]);

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    // An invalid namespace is rejected later, when the command runs.
    let named = request.named().as_str().and_then(|name| name.split_once('.'));
    if let Some((database, collection)) = named {
        let target = AccessTarget::collection(database, collection);
        privileges.add(target, &[PrivilegeAction::Find]);
    }
    Ok(())
}

/// The index key range `[min, max)`.
struct KeyRange<'a> {
    pattern: Option<RawDoc<'a>>,
    min: RawDoc<'a>,
    max: RawDoc<'a>,
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let RawValue::String(name) = context.target() else {
        return Err(arguments.wrong_target(context.target(), "string"));
    };
    let namespace = Namespace::parse(name)
        .map_err(|error| CommandError::invalid_namespace(error.to_string()))?;
    let pattern = arguments.optional_doc("keyPattern")?;
    let (min, max) = (arguments.optional_doc("min")?, arguments.optional_doc("max")?);
    let estimate = arguments.flag("estimate")?;
    arguments.finish()?;
    let range = match (min, max) {
        (None, None) => None,
        (Some(min), Some(max)) => Some(KeyRange { pattern, min, max }),
        _ => return Err(CommandError::bad_value("only one of min or max specified")),
    };
    context.require_on(&namespace, &[PrivilegeAction::Find])?;
    let documents = &context.group().documents;
    let catalog = documents.catalog();
    let counts = match catalog.find(&namespace) {
        None => CollectionCounts::default(),
        Some(collection) => {
            reject_view(collection)?;
            match range {
                None => documents.view().counts(collection.id).map_err(local_failure)?,
                Some(range) => count_range(context, collection, &range).await?,
            }
        }
    };
    let whole = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    let took = context.operation.started.elapsed().as_millis();
    Ok(Reply::with(|reply| {
        reply.append_bool("estimate", estimate);
        reply.append_i64("size", whole(counts.bytes));
        reply.append_i64("numObjects", whole(counts.documents));
        reply.append_i64("millis", i64::try_from(took).unwrap_or(i64::MAX));
    }))
}

/// Counts the documents and bytes in an index key range by scanning it, since stored counts exist
/// only for whole collections.
async fn count_range(
    context: &Context<'_>,
    collection: &Collection,
    range: &KeyRange<'_>,
) -> Result<CollectionCounts> {
    let mut counts = CollectionCounts::default();
    if compare_docs(range.min, range.max).is_ge() {
        return Ok(counts);
    }
    let find = range_find_command(collection, range)?;
    let namespace = collection.namespace.clone();
    crate::crud::for_each_found(context, namespace, find.as_raw(), |doc| {
        counts.documents = counts.documents.saturating_add(1);
        counts.bytes = counts.bytes.saturating_add(doc.as_bytes().len() as u64);
        Ok(())
    })
    .await?;
    Ok(counts)
}

/// Builds a `find` command that returns the documents in an index key range.
fn range_find_command(collection: &Collection, range: &KeyRange<'_>) -> Result<DocBuf> {
    let fields = range.pattern.unwrap_or(range.min);
    let covers = |key: RawDoc<'_>| {
        key.count() == fields.count() && key.iter().zip(fields).all(|(a, b)| a.key() == b.key())
    };
    let index = collection.indexes.iter().find(|index| covers(index.spec.key()));
    let index = index.ok_or_else(|| {
        CommandError::new(Code::OperationFailed, "couldn't find valid index containing key pattern")
    })?;
    let mut b = DocBuilder::new();
    b.append_str("find", collection.namespace.collection());
    b.append_doc("hint", index.spec.key());
    b.append_doc("min", range.min);
    b.append_doc("max", range.max);
    Ok(b.finish())
}
