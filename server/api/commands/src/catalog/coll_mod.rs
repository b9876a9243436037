//! `collMod`: modifies the options of a collection, view or index.

mod collection;
mod index;

use super::view_definition;
use collection::CollectionChange;
use index::IndexChange;
use quire_bson::fields::is_absent;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_compat::stable_api::{Api, not_stable};
use quire_documents::{Collection, Effect, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_oplog::oplog_view::Modification;
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "collMod",
    "Modifies the options of a collection, view or index",
    Authorization::ByRequest(
        Resource::Collection,
        &[PrivilegeAction::CollMod],
        required_privileges,
    ),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_api(Api::V1.with_nested_check(stable_index));

/// Rejects index options that are not in the Stable API.
fn stable_index(body: RawDoc<'_>) -> Result<()> {
    let index = body.get("index").and_then(RawValue::as_document);
    match index.is_some_and(|index| index.get("prepareUnique").is_some()) {
        true => Err(not_stable("collMod.index.prepareUnique")),
        false => Ok(()),
    }
}

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let names = |field: &str| access.body().get(field).is_some_and(|value| !is_absent(value));
    if names("viewOn") != names("pipeline") {
        return Err(invalid(
            "Must specify both 'viewOn' and 'pipeline' when modifying a view and auth is enabled",
        ));
    }
    required.add(access.target(), &[PrivilegeAction::CollMod]);
    view_definition::required_privileges(access, required)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let mut arguments = context.arguments()?;
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let index = arguments.optional_doc("index")?.map(IndexChange::read).transpose()?;
    let dry_run = arguments.flag("dryRun")?;
    let change = CollectionChange::read(&namespace, &mut arguments, &constants)?;
    arguments.finish()?;
    let sequencer = context.catalog_writer(&namespace, &[PrivilegeAction::CollMod])?;
    let only_converts = index.as_ref().is_some_and(IndexChange::only_converts);
    if dry_run && !(only_converts && change.is_empty()) {
        return Err(invalid("dryRun is only allowed together with an index's unique: true"));
    }
    if let Some(index) = index.as_ref().filter(|index| index.converts()) {
        let existing = find(context, &namespace)?;
        index::check_unique(context, &existing, index).await?;
        if dry_run {
            return Ok(Reply::ok());
        }
    }
    let existing = find(context, &namespace)?;
    change.check_pipeline(context.server, &existing, &constants)?;
    sequencer
        .change_catalog_within(context.concerns.deadline(), |catalog| {
            let existing = catalog.find(&namespace).ok_or_else(|| missing(&namespace))?;
            let mut reply = Reply::ok();
            let mut effects: Vec<Effect> = Vec::new();
            if let Some(index) = &index {
                effects.extend(index.plan(existing, reply.builder())?);
            }
            effects.extend(change.plan(catalog, existing, constants.now_millis)?);
            // `collMod` is written to the oplog even if it changes nothing.
            let unchanged = || Effect::ModifyCollection {
                id: existing.id,
                options: existing.options.as_raw().into(),
            };
            let last = effects.pop().unwrap_or_else(unchanged);
            let doc = modification(context.body(), existing, index.as_ref())?.into();
            effects.extend([Effect::PreImage { collection: existing.id, doc }, last]);
            Ok((effects, reply))
        })
        .await
}

/// Builds the record of a `collMod` for the oplog and change streams.
fn modification(
    body: RawDoc<'_>,
    existing: &Collection,
    index: Option<&IndexChange>,
) -> Result<DocBuf> {
    let (mut request, mut state) = (DocBuilder::new(), DocBuilder::new());
    state.append_with("collectionOptions", |options| {
        options.append("uuid", RawValue::Binary { subtype: 4, bytes: &existing.uuid });
        for option in existing.options.as_raw() {
            options.append_element(option);
        }
    });
    if let Some((changed, before)) =
        index.map(|index| index.describe(existing)).transpose()?.flatten()
    {
        request.append_doc("index", changed.as_raw());
        state.append_doc("indexOptions", before.as_raw());
    }
    for option in CollectionChange::OPTIONS.iter().filter_map(|name| body.find(name)) {
        if !is_absent(option.value()) {
            request.append_element(option);
        }
    }
    let (request, state) = (request.finish(), state.finish());
    Ok(Modification { request: request.as_raw(), state_before: state.as_raw() }.document())
}

fn find(context: &Context<'_>, namespace: &Namespace) -> Result<Arc<Collection>> {
    let catalog = context.group().documents.catalog();
    catalog.find(namespace).cloned().ok_or_else(|| missing(namespace))
}

fn missing(namespace: &Namespace) -> CommandError {
    CommandError::new(Code::NamespaceNotFound, format!("ns does not exist: {namespace}"))
}

fn invalid(message: impl Into<String>) -> CommandError {
    CommandError::invalid_options(message)
}
