//! `create`: creates a collection or view.

mod clustered;
mod encrypted_fields;
mod id_index;
mod options;

use super::{index_spec, listing, view_definition};
use options::CreateOptions;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, shell_text};
use quire_compat::stable_api::{Api, check_pipeline};
use quire_documents::{Collection, Layout, Namespace, TimeSeries};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{
    Creation, NewCollection, Sequencer, create_collection_within, create_with_uuid,
};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::namespaces::target_of;
use quire_server_state::{Command, Context, Handler};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;

pub use options::{
    LEVELS, actions, append_images, append_integer, capped_size, check_encryption_is_enforced,
    check_series_expiry, check_validator, enumeration, expiry, read_images,
};

pub const COMMAND: Command = Command::new(
    "create",
    "Creates a collection or view",
    Authorization::ByRequest(
        Resource::Collection,
        &[PrivilegeAction::CreateCollection],
        required_privileges,
    ),
    Audit::CreateCollection,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.in_api(Api::V1.without(UNSTABLE).with_nested_check(stable_stages));

/// Adds the privileges that `create` requires: `createCollection`, or alternatively `insert` unless
/// a view is being created. A capped collection also requires `convertToCapped`.
fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let is_view = access.body().get("viewOn").is_some();
    if is_view || !access.may(&access.target(), &[PrivilegeAction::Insert]) {
        required.add(access.target(), &[PrivilegeAction::CreateCollection]);
    }
    if access.has_flag("capped") {
        required.add(access.target(), &[PrivilegeAction::ConvertToCapped]);
    }
    view_definition::required_privileges(access, required)
}

/// Options of `create` that are not in the Stable API.
const UNSTABLE: &[&str] =
    &["autoIndexId", "capped", "indexOptionDefaults", "max", "size", "storageEngine"];

/// Rejects view stages that are not in the Stable API.
fn stable_stages(body: RawDoc<'_>) -> Result<()> {
    let stages = body.get("pipeline").and_then(RawValue::as_array);
    stages.map_or(Ok(()), check_pipeline)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let server = context.server;
    if context.arguments()?.flag("temp")? {
        return Err(options::invalid("the 'temp' field is an invalid option"));
    }
    let new = wanted(context)?;
    let unsupported_kind = match new.layout {
        Layout::View => Some("view"),
        _ => TimeSeries::of(new.options.as_raw()).map(|_| "time-series collection"),
    };
    if let Some(unsupported_kind) = unsupported_kind.filter(|_| context.transaction.is_some()) {
        return Err(CommandError::new(
            Code::OperationNotSupportedInTransaction,
            format!("Cannot create a {unsupported_kind} in a multi-document transaction."),
        ));
    }
    let deadline = context.concerns.deadline();
    let sequencer = open_catalog(context, &new)?;
    let creation = match context.transaction {
        Some(transaction) => transaction.open().create(deadline, server.as_ref(), &new).await?,
        None => create_collection_within(deadline, sequencer, server.as_ref(), &new).await?,
    };
    match creation {
        Creation::Created => {}
        // In a transaction, an existing collection is an error even with identical options, and
        // aborts the transaction.
        Creation::Exists(existing) if context.transaction.is_some() => {
            let message = format!("Collection {} already exists.", existing.namespace);
            return Err(CommandError::new(Code::NamespaceExists, message));
        }
        Creation::Exists(existing) => check_same(&existing, &new)?,
    }
    Ok(Reply::ok())
}

/// Checks the user's privileges for `create` and returns the sequencer, which executes catalog
/// changes. The `insert` privilege is enough to create a collection (but not a view), since inserts
/// create collections implicitly.
fn open_catalog<'a>(context: &Context<'a>, new: &NewCollection) -> Result<&'a Sequencer> {
    use PrivilegeAction::{CreateCollection, Insert};
    let inserts =
        new.layout != Layout::View && context.allows(&target_of(&new.namespace), &[Insert]);
    context.catalog_writer(&new.namespace, &[if inserts { Insert } else { CreateCollection }])
}

/// Runs `create` with a given collection UUID, so that a restored collection keeps its original
/// one.
pub async fn create_as(context: &Context<'_>, uuid: [u8; 16]) -> Result<()> {
    let new = wanted(context)?;
    let creation =
        create_with_uuid(context.concerns.deadline(), open_catalog(context, &new)?, uuid, &new);
    match creation.await? {
        Creation::Exists(existing) if existing.uuid != uuid => Err(CommandError::new(
            Code::NamespaceExists,
            format!("namespace {} already exists, but with a different UUID", existing.namespace),
        )),
        Creation::Exists(_) | Creation::Created => Ok(()),
    }
}

/// Returns the errors with which this `create` command and the creation of the given indexes would
/// fail. Creates nothing.
pub fn rejections(context: &Context<'_>, indexes: &[Document]) -> Vec<String> {
    let check_index = |spec: &Document| {
        let order = quire_query::ValueOrder::BYTES;
        let constants = context.constants(None, order.clone())?;
        index_spec::parse(DocBuf::from(spec).as_raw(), &order, &constants)
    };
    let of_indexes = indexes.iter().filter_map(|spec| {
        let error = check_index(spec).err()?;
        Some(format!("index {}: {}", spec.get_str("name").unwrap_or_default(), error.message()))
    });
    let of_collection = wanted(context).err().map(|it| it.message().replace("quireMigrate.", ""));
    of_collection.into_iter().chain(of_indexes).collect()
}

/// Parses and validates a `create` command into a collection definition.
fn wanted(context: &Context<'_>) -> Result<NewCollection> {
    let namespace = context.namespace()?;
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let in_replica_set = context.server.replica_set().is_some_and(|set| !set.is_standalone());
    let options =
        CreateOptions::read(&namespace, context.arguments()?, &constants, in_replica_set)?;
    if let Some(view) = &options.view {
        view_definition::check(context.server, &namespace, view, &options.order, &constants)?;
    }
    // Creating `system.buckets.X` with time series options creates the time series collection `X`.
    let series = namespace.collection().strip_prefix(SYSTEM_BUCKETS).filter(|_| options.is_series);
    let namespace = match series {
        Some(series) => quire_request::namespaces::namespace(namespace.database(), series)?,
        None => namespace,
    };
    if options.is_series {
        // `mongodump` reads the collection under this name, which must be valid too.
        let buckets = format!("{SYSTEM_BUCKETS}{}", namespace.collection());
        quire_request::namespaces::namespace(namespace.database(), &buckets)?;
    }
    Ok(NewCollection { namespace, layout: options.layout(), options: options.normalised })
}

/// Succeeds if the existing collection has the requested options, which makes `create` idempotent.
fn check_same(existing: &Collection, wanted: &NewCollection) -> Result<()> {
    let namespace = &wanted.namespace;
    let (own, other) = (existing.options.as_raw(), wanted.options.as_raw());
    if existing.layout == wanted.layout && same_options(own, other) {
        return Ok(());
    }
    let message = match existing.option("viewOn").and_then(RawValue::as_str) {
        None => format!(
            "namespace {namespace} already exists, but with different options: {}",
            shell_text(listing::options_with_uuid(existing).as_raw())
        ),
        Some(view_on) => format!(
            "namespace {namespace} already exists, but is a view on {}.{view_on} rather than {}",
            namespace.database(),
            rather_than(namespace, other)
        ),
    };
    Err(CommandError::new(Code::NamespaceExists, message))
}

fn rather_than(namespace: &Namespace, wanted: RawDoc<'_>) -> String {
    match wanted.get("viewOn").and_then(RawValue::as_str) {
        Some(view_on) => format!("{}.{view_on} with a different pipeline", namespace.database()),
        None => "a collection".to_owned(),
    }
}

fn same_options(a: RawDoc<'_>, b: RawDoc<'_>) -> bool {
    a.count() == b.count()
        && a.iter().all(|element| {
            b.get(element.key()).is_some_and(|other| {
                quire_bson::compare(element.value(), other) == std::cmp::Ordering::Equal
            })
        })
}
