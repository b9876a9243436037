//! Search index commands. They validate their arguments and then fail, because Quire has no search
//! service.
//!
//! They exist because clients treat "search is not available" differently from "unknown command".

use quire_bson::FieldReader;
use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_query::pipeline::no_search_service;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

const fn search(
    name: &'static str,
    help: &'static str,
    actions: &'static [PrivilegeAction],
    reject: fn(&Context<'_>) -> Result<Reply>,
) -> Command {
    let authorization = Authorization::On(Resource::Collection, actions);
    Command::new(name, help, authorization, DataUse::None, Handler::Sync(reject)).on_collection()
}

const CREATE_SEARCH_INDEXES: Command = search(
    "createSearchIndexes",
    "Creates search indexes (not supported)",
    &[PrivilegeAction::CreateSearchIndexes],
    reject_create,
);

const DROP_SEARCH_INDEX: Command = search(
    "dropSearchIndex",
    "Drops a search index (not supported)",
    &[PrivilegeAction::DropSearchIndex],
    reject_named,
);

const LIST_SEARCH_INDEXES: Command = search(
    "listSearchIndexes",
    "Lists search indexes (not supported)",
    &[PrivilegeAction::ListSearchIndexes],
    reject_named,
);

const UPDATE_SEARCH_INDEX: Command = search(
    "updateSearchIndex",
    "Updates a search index (not supported)",
    &[PrivilegeAction::UpdateSearchIndex],
    reject_update,
);

pub const COMMANDS: &[&Command] =
    &[&CREATE_SEARCH_INDEXES, &DROP_SEARCH_INDEX, &LIST_SEARCH_INDEXES, &UPDATE_SEARCH_INDEX];

fn reject_create(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    for (n, index) in arguments.array("indexes")?.iter().enumerate() {
        let index = index.value().as_document().ok_or_else(|| {
            arguments.wrong_type(&format!("indexes.{n}"), index.value(), "object")
        })?;
        let mut index = FieldReader::arguments("createSearchIndexes.indexes", index)?;
        index.doc("definition")?;
        index.optional_str("name")?;
        index.optional_str("type")?;
        index.finish()?;
    }
    arguments.finish()?;
    Err(no_search_service())
}

fn reject_update(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    arguments.doc("definition")?;
    reject(arguments)
}

fn reject_named(context: &Context<'_>) -> Result<Reply> {
    reject(context.arguments()?)
}

fn reject(mut arguments: FieldReader<'_>) -> Result<Reply> {
    arguments.optional_str("name")?;
    arguments.optional_str("id")?;
    arguments.finish()?;
    Err(no_search_service())
}
