//! `createSearchIndexes`, `updateSearchIndex`, `dropSearchIndex` and `listSearchIndexes`.

use quire_bson::{DocBuf, FieldReader, RawDoc};
use quire_documents::{Collection, Effect};
use quire_errors::{Code, CommandError, Result};
use quire_execution::IdentitySource;
use quire_execution::wait::{Either, race};
use quire_request::command::PrivilegeAction::{
    self, CreateSearchIndexes, DropSearchIndex, Find, ListSearchIndexes, UpdateSearchIndex,
};
use quire_request::command::{Audit, Authorization, DataUse, Resource};
use quire_request::namespaces::namespace;
use quire_request::reply::Reply;
use quire_search::{IndexType, SearchDefinition, StoredIndex, index_list};
use quire_server_state::{Command, Context, Handler};
use std::time::Duration;

pub const COMMANDS: &[&Command] = &[&CREATE, &DROP, &LIST, &UPDATE];

const CREATE: Command = Command::new(
    "createSearchIndexes",
    "Creates search indexes (preview)",
    Authorization::On(Resource::Collection, &[CreateSearchIndexes]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(create(context))),
)
.on_collection();

const DROP: Command = Command::new(
    "dropSearchIndex",
    "Drops a search index",
    Authorization::On(Resource::Collection, &[DropSearchIndex]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(drop_index(context))),
)
.dropping_definitions()
.on_collection();

const LIST: Command = Command::new(
    "listSearchIndexes",
    "Lists search indexes",
    Authorization::On(Resource::Collection, &[ListSearchIndexes]),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(list),
)
.on_collection();

const UPDATE: Command = Command::new(
    "updateSearchIndex",
    "Changes the definition of a search index",
    Authorization::On(Resource::Collection, &[UpdateSearchIndex]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(update(context))),
)
.on_collection();

/// Up to this size a command waits `SMALL_BUILD_WAIT` for the build, otherwise `BUILD_WAIT`.
const SMALL_COLLECTION_BYTES: u64 = 4 << 20;
const BUILD_WAIT: Duration = Duration::from_secs(1);
const SMALL_BUILD_WAIT: Duration = Duration::from_secs(30);

/// Selects indexes by name or id; without either, all of them.
pub(crate) struct Selector<'a> {
    name: Option<&'a str>,
    id: Option<&'a str>,
}

impl<'a> Selector<'a> {
    pub(crate) fn read(
        context: &Context<'_>,
        mut arguments: FieldReader<'a>,
    ) -> Result<Selector<'a>> {
        let (name, id) = (arguments.optional_str("name")?, arguments.optional_str("id")?);
        arguments.finish()?;
        context.server.search().check_enabled()?;
        if name.is_some() && id.is_some() {
            return Err(CommandError::invalid_options("Cannot set both 'name' and 'id'."));
        }
        Ok(Selector { name, id })
    }

    fn matches(&self, index: &StoredIndex<'_>) -> bool {
        self.name.is_none_or(|it| it == index.name)
            && self.id.is_none_or(|it| it == index.id.to_hex())
    }

    fn position(&self, indexes: &[StoredIndex<'_>]) -> Result<usize> {
        let wanted = self
            .name
            .or(self.id)
            .ok_or_else(|| CommandError::invalid_options("Must set either 'name' or 'id'."))?;
        let missing = || {
            CommandError::new(
                Code::IndexNotFound,
                format!("Search index {wanted:.300} cannot be found"),
            )
        };
        indexes.iter().position(|it| self.matches(it)).ok_or_else(missing)
    }

    pub(crate) fn describe(
        &self,
        context: &Context<'_>,
        collection: &Collection,
    ) -> Result<Vec<DocBuf>> {
        let (indexes, host) = (StoredIndex::all(collection)?, context.server.info().address());
        Ok(indexes
            .iter()
            .filter(|it| self.matches(it))
            .map(|it| context.server.search().describe(collection, it, &host))
            .collect())
    }
}

/// Validates a definition and returns its stored form. Requires `find` on its synonym collections,
/// because results reveal their content.
fn normalize(context: &Context<'_>, kind: IndexType, definition: RawDoc<'_>) -> Result<DocBuf> {
    index_list::check_size(definition.as_bytes().len())?;
    let definition = SearchDefinition::parse(kind, definition)?;
    for source in definition.synonym_collections() {
        context.require_on(&namespace(context.database(), source)?, &[Find])?;
    }
    Ok(definition.normalized())
}

/// Reads one element of `indexes`: its name, type and definition.
fn read_index(index: RawDoc<'_>) -> Result<(&str, &str, RawDoc<'_>)> {
    let mut fields = FieldReader::arguments("createSearchIndexes.indexes", index)?;
    let definition = fields.doc("definition")?;
    let (name, kind) = (fields.optional_str("name")?, fields.optional_str("type")?);
    fields.finish().map(|()| (name.unwrap_or("default"), kind.unwrap_or("search"), definition))
}

/// Validates one element of `indexes`, and returns its name, type and stored definition.
pub(crate) fn validate<'a>(
    context: &Context<'_>,
    index: RawDoc<'a>,
) -> Result<(&'a str, IndexType, DocBuf)> {
    let (name, kind, definition) = read_index(index)?;
    context.server.search().check_enabled()?;
    index_list::check_name(name)?;
    let kind = index_list::parse_type(kind)?;
    Ok((name, kind, normalize(context, kind, definition)?))
}

async fn create(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let mut wanted = Vec::new();
    for (n, index) in arguments.array("indexes")?.iter().map(|item| item.value()).enumerate() {
        index_list::check_count(n + 1)?;
        let index = index
            .as_document()
            .ok_or_else(|| arguments.wrong_type(&format!("indexes.{n}"), index, "object"))?;
        wanted.push(validate(context, index)?);
    }
    arguments.finish()?;
    context.server.search().check_enabled()?;

    let mut ids = Vec::new();
    edit(context, CreateSearchIndexes, |collection| {
        let mut indexes = StoredIndex::all(collection)?;
        ids.clear();
        for (name, kind, definition) in &wanted {
            let new = StoredIndex {
                id: context.server.object_id(),
                name,
                kind: *kind,
                definition: definition.as_raw(),
                version: 0,
                created_millis: context.server.now_millis(),
            };
            let id = index_list::add(&mut indexes, new, &collection.namespace)?;
            ids.push(id);
        }
        Ok(StoredIndex::encode_all(&indexes))
    })
    .await?;

    wait_for_build(context).await?;
    Ok(Reply::with(|b| {
        b.append_array("indexesCreated", |list| {
            for (id, (name, ..)) in ids.iter().zip(&wanted) {
                list.push_with(|b| _ = b.append_str("id", &id.to_hex()).append_str("name", name));
            }
        });
    }))
}

async fn update(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let definition = arguments.doc("definition")?;
    let selector = Selector::read(context, arguments)?;
    let kind = index_list::infer_type(definition);

    // A missing collection or index is reported before an invalid definition.
    let definition = normalize(context, kind, definition);
    edit(context, UpdateSearchIndex, |collection| {
        let mut indexes = StoredIndex::all(collection)?;
        let position = selector.position(&indexes)?;
        let definition = definition.as_ref().map_err(Clone::clone)?.as_raw();
        index_list::redefine(
            &mut indexes[position],
            kind,
            definition,
            context.server.now_millis(),
        )?;
        Ok(StoredIndex::encode_all(&indexes))
    })
    .await?;

    wait_for_build(context).await.map(|()| Reply::ok())
}

async fn drop_index(context: &Context<'_>) -> Result<Reply> {
    let selector = Selector::read(context, context.arguments()?)?;
    edit(context, DropSearchIndex, |collection| {
        let mut indexes = StoredIndex::all(collection)?;
        indexes.remove(selector.position(&indexes)?);
        Ok(StoredIndex::encode_all(&indexes))
    })
    .await?;
    Ok(Reply::ok())
}

fn list(context: &Context<'_>) -> Result<Reply> {
    let (selector, namespace) =
        (Selector::read(context, context.arguments()?)?, context.namespace()?);
    context.require_on(&namespace, &[ListSearchIndexes])?;
    let catalog = context.catalog()?;
    let indexes = selector
        .describe(context, catalog.find(&namespace).ok_or_else(|| not_found(&namespace))?)?;
    Ok(Reply::with(|b| {
        b.append_with("cursor", |cursor| {
            cursor.append_i64("id", 0).append_str("ns", &namespace.to_string());
            cursor.append_array("firstBatch", |list| {
                indexes.iter().for_each(|it| _ = list.push_doc(it.as_raw()))
            });
        });
    }))
}

fn not_found(namespace: &quire_documents::Namespace) -> CommandError {
    CommandError::new(Code::NamespaceNotFound, format!("Collection '{namespace}' does not exist."))
}

/// Replaces the collection's definitions with those that `plan` returns.
async fn edit(
    context: &Context<'_>,
    action: PrivilegeAction,
    mut plan: impl FnMut(&Collection) -> Result<DocBuf>,
) -> Result<()> {
    let namespace = context.namespace()?;
    let sequencer = context.catalog_writer(&namespace, &[action])?;
    let changing = sequencer.change_catalog(|catalog| {
        let collection = catalog
            .find(&namespace)
            .filter(|it| !it.is_view())
            .ok_or_else(|| not_found(&namespace))?;
        if action == CreateSearchIndexes {
            index_list::check_collection(collection)?;
        }

        let indexes = plan(collection)?;
        index_list::check_size(indexes.as_bytes().len())?;
        index_list::check_totals(catalog, collection, indexes.as_raw())?;
        let is_changed = indexes != *collection.search_indexes;
        Ok((
            is_changed
                .then_some(Effect::SetSearchIndexes { id: collection.id, indexes })
                .into_iter()
                .collect(),
            (),
        ))
    });
    changing.await
}

async fn wait_for_build(context: &Context<'_>) -> Result<()> {
    let Some(collection) = context.newest_catalog().find(&context.namespace()?).cloned() else {
        return Ok(());
    };
    let counts = context.group().documents.live().counts(collection.id);
    let is_small = counts.is_ok_and(|counts| counts.bytes <= SMALL_COLLECTION_BYTES);
    let timeout = context.server.host().sleep(if is_small { SMALL_BUILD_WAIT } else { BUILD_WAIT });

    match race(context.server.search().settle(&collection), timeout).await {
        Either::First(outcome) => outcome,
        Either::Second(()) => Ok(()),
    }
}
