//! Plan cache and index filter commands: `planCacheClear`, `planCacheSetFilter`,
//! `planCacheListFilters` and `planCacheClearFilters`.

use super::collation;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::Collection;
use quire_errors::{CommandError, Result};
use quire_execution::writes::reject_view;
use quire_execution::{IndexFilter, IndexFilters, PlanShape, plans_of};
use quire_memory::{MemoryCharge, MemoryUser};
use quire_query::filter::Filter;
use quire_query::projection::{Projection, ProjectionMode};
use quire_query::sort::SortPattern;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const CLEAR: Command = Command::new(
    "planCacheClear",
    "Clears the plan cache of a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::PlanCacheWrite]),
    Audit::Command,
    DataUse::Lists,
    Handler::Sync(clear),
)
.on_collection();

pub const CLEAR_FILTERS: Command = Command::new(
    "planCacheClearFilters",
    "Removes index filters from a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::PlanCacheIndexFilter]),
    Audit::Command,
    DataUse::Lists,
    Handler::Sync(clear_filters),
)
.on_collection();

pub const LIST_FILTERS: Command = Command::new(
    "planCacheListFilters",
    "Lists the index filters of a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::PlanCacheIndexFilter]),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(|context| {
        let filters = collection(context)?.map(|collection| IndexFilters::of(&collection).list());
        Ok(Reply::with(|reply| {
            reply.append_array("filters", |list| {
                for filter in filters.iter().flatten() {
                    list.push_doc(filter.as_raw());
                }
            });
        }))
    }),
)
.on_collection();

pub const SET_FILTER: Command = Command::new(
    "planCacheSetFilter",
    "Sets an index filter, which restricts the indexes that a query shape may use",
    Authorization::On(Resource::Collection, &[PrivilegeAction::PlanCacheIndexFilter]),
    Audit::Command,
    DataUse::Lists,
    Handler::Sync(set_filter),
)
.on_collection();

/// Clears the cached plan of one query shape, or all plans if no query is specified.
fn clear(context: &Context<'_>) -> Result<Reply> {
    if let Some(collection) = collection(context)? {
        let requested = shape(context, &collection)?;
        plans_of(&collection).clear(requested.as_ref().map(|requested| &requested.shape));
    }
    Ok(Reply::ok())
}

fn collection(context: &Context<'_>) -> Result<Option<Arc<Collection>>> {
    let namespace = context.namespace()?;
    let found = context.group().documents.catalog().find(&namespace).cloned();
    found.as_deref().map_or(Ok(()), reject_view)?;
    Ok(found)
}

struct RequestedShape {
    shape: PlanShape,
    description: DocBuilder,
}

/// Parses the query shape, or returns `None` if there is no `query`.
fn shape(context: &Context<'_>, collection: &Collection) -> Result<Option<RequestedShape>> {
    let mut arguments = context.arguments()?;
    let query = arguments.take("query");
    let mut option = |name: &str| {
        let given = arguments.take(name);
        given.map(|given| object(&format!("optional field {name}"), given)).transpose()
    };
    let (sort, projection, own) = (option("sort")?, option("projection")?, option("collation")?);
    let Some(query) = query else {
        // Require `query` with these options, so that omitting it by accident does not select all
        // query shapes.
        return match sort.or(projection).or(own) {
            None => Ok(None),
            Some(_) => Err(CommandError::bad_value(
                "sort, projection, or collation provided without query",
            )),
        };
    };
    let query = object("required field query", query)?;
    let (sort, projection) = (sort.unwrap_or(RawDoc::EMPTY), projection.unwrap_or(RawDoc::EMPTY));
    if own.is_some_and(RawDoc::is_empty) {
        return Err(CommandError::bad_value("optional field collation cannot be an empty object"));
    }
    let order = collation::read(own)?.unwrap_or_else(|| collection.order());
    let constants = context.constants(None, order.clone())?;
    Projection::parse(projection, Some(query), &constants, ProjectionMode::Find)?;
    let mut description = DocBuilder::new();
    description.append_doc("query", query);
    description.append_doc("sort", sort).append_doc("projection", projection);
    if let Some(collation) = own {
        description.append_doc("collation", collation);
    }
    let shape = PlanShape {
        filter: Filter::parse_query(query, &constants)?.shape(),
        sort: SortPattern::parse(sort, &order)?.fields().to_vec(),
        order,
        projection: projection.into(),
    };
    Ok(Some(RequestedShape { shape, description }))
}

fn object<'a>(what: &str, value: RawValue<'a>) -> Result<RawDoc<'a>> {
    match value {
        RawValue::Document(doc) | RawValue::Array(doc) => Ok(doc),
        _ => Err(CommandError::bad_value(format!("{what} must be an object"))),
    }
}

fn set_filter(context: &Context<'_>) -> Result<Reply> {
    let indexes = indexes(context.arguments()?.take("indexes"))?;
    let Some(collection) = collection(context)? else {
        return Err(CommandError::bad_value("no such collection"));
    };
    let Some(RequestedShape { shape, mut description }) = shape(context, &collection)? else {
        return Err(CommandError::bad_value("required field query missing"));
    };
    description.append("indexes", RawValue::Array(indexes.as_raw()));
    let memory = MemoryCharge::new(&context.server.workspace().memory, MemoryUser::Connections);
    let filter = IndexFilter { shape, description: description.finish(), indexes, memory };
    IndexFilters::set(&context.group().documents.catalog(), &collection, filter)?;
    Ok(Reply::ok())
}

fn indexes(given: Option<RawValue<'_>>) -> Result<DocBuf> {
    let reject = |why: &str| Err(CommandError::bad_value(why));
    let indexes = match given {
        None => return reject("required field indexes missing"),
        Some(RawValue::Array(indexes)) if !indexes.is_empty() => indexes,
        Some(RawValue::Array(_)) => {
            return reject("required field indexes must contain at least one index");
        }
        Some(_) => return reject("required field indexes must be an array"),
    };
    for index in indexes {
        match index.value() {
            RawValue::Document(key) if key.is_empty() => {
                return reject("each item in indexes must be a non-empty object");
            }
            RawValue::Document(_) | RawValue::String(_) => {}
            _ => return reject("each item in indexes must be an object or a string"),
        }
    }
    Ok(indexes.into())
}

/// Removes the index filter of one query shape, or all filters if no query is specified.
fn clear_filters(context: &Context<'_>) -> Result<Reply> {
    if let Some(collection) = collection(context)? {
        let requested = shape(context, &collection)?;
        IndexFilters::of(&collection).clear(requested.as_ref().map(|requested| &requested.shape));
    }
    Ok(Reply::ok())
}

#[cfg(test)]
mod tests {
    use crate::crud::tests::indexed;
    use quire_bson::{Bson, Document, doc};
    use quire_in_process::{Rig, first_batch};

    #[test]
    fn clearing_missing_collection_succeeds() {
        let rig = Rig::new();
        let shape = doc! {"planCacheClear": "c", "query": {"a": 1}, "sort": {"b": 1}};
        assert_eq!(rig.ok("db", shape), doc! {"ok": 1.0});
        assert_eq!(rig.ok("db", doc! {"planCacheClearFilters": "c"}), doc! {"ok": 1.0});
        let listed = rig.ok("db", doc! {"planCacheListFilters": "c"});
        assert_eq!(listed, doc! {"filters": [], "ok": 1.0});
        assert_eq!(rig.rejected("db", doc! {"planCacheClear": 1}).0, 73);
    }

    #[test]
    fn invalid_query_shapes_are_rejected() {
        let rig = Rig::new();
        rig.ok("db", doc! {"create": "c"});
        for command in ["planCacheClear", "planCacheClearFilters", "planCacheSetFilter"] {
            for (shape, code) in [
                (doc! {"query": 1}, 2),
                (doc! {"query": Bson::Null}, 2),
                (doc! {"query": {"$bad": 1}}, 2),
                (doc! {"sort": {"a": 1}}, 2),
                (doc! {"query": {}, "sort": "a"}, 2),
                (doc! {"query": {}, "projection": 1}, 2),
                (doc! {"query": {}, "projection": {"a": 1, "b": 0}}, 31254),
                (doc! {"query": {}, "collation": "en"}, 2),
                (doc! {"query": {}, "collation": {}}, 2),
            ] {
                let mut requested = doc! {command: "c", "indexes": ["a"]};
                requested.extend(shape);
                assert_eq!(rig.rejected("db", requested.clone()).0, code, "{requested}");
            }
        }
    }

    fn cache_entries(rig: &Rig) -> Vec<(String, Document)> {
        let pipeline = [doc! {"$planCacheStats": {}}];
        let command = doc! {"aggregate": "c", "pipeline": pipeline.to_vec(), "cursor": {}};
        let describe = |entry: &Document| {
            let query = entry.get_document("createdFromQuery").unwrap();
            let query = query.get_document("query").unwrap();
            let conditions = query.get_array("$and").unwrap().iter();
            let paths = conditions.map(|one| one.as_document().unwrap().keys().next().unwrap());
            (paths.map(String::as_str).collect::<Vec<_>>().join(" "), entry.clone())
        };
        first_batch(&rig.ok("db", command)).iter().map(describe).collect()
    }

    #[test]
    fn multi_candidate_queries_are_cached_by_shape() {
        let rig = indexed(&["a", "b", "c"]);
        let find = |filter: Document| doc! {"find": "c", "filter": filter};
        rig.ok("db", find(doc! {"a": 1}));
        assert_eq!(cache_entries(&rig), [], "a query with one candidate plan is not cached");
        for n in 0..3 {
            rig.ok("db", find(doc! {"a": n, "b": n}));
        }
        rig.ok("db", find(doc! {"b": 1, "c": 1}));
        let known = cache_entries(&rig);
        assert_eq!(known.len(), 2, "{known:?}");
        let (paths, entry) = &known[0];
        assert_eq!(paths, "a b");
        // `works` is 2 because the plan examined one key and one document.
        assert_eq!(entry.get_i64("works").unwrap(), 2);
        assert!(entry.get_bool("isActive").unwrap());
        let plan = entry.get_document("cachedPlan").unwrap();
        assert_eq!(plan.get_str("stage").unwrap(), "FETCH");
        let explain = doc! {"explain": find(doc! {"a": 7, "b": 8}), "verbosity": "queryPlanner"};
        let explained = rig.ok("db", explain);
        let planner = explained.get_document("queryPlanner").unwrap();
        for name in ["planCacheShapeHash", "planCacheKey"] {
            assert_eq!(planner.get_str(name).unwrap(), entry.get_str(name).unwrap(), "{name}");
        }
        rig.ok("db", doc! {"planCacheClear": "c", "query": {"a": 0, "b": 0}});
        let left: Vec<_> = cache_entries(&rig).into_iter().map(|(paths, _)| paths).collect();
        assert_eq!(left, ["b c"]);
        rig.ok("db", doc! {"planCacheClear": "c"});
        assert_eq!(cache_entries(&rig), []);
        rig.ok("db", find(doc! {"a": 1, "b": 1}));
        rig.ok("db", doc! {"dropIndexes": "c", "index": "c"});
        assert_eq!(cache_entries(&rig), [], "dropping an index clears the plan cache");
    }

    #[test]
    fn index_filter_restricts_planner() {
        let rig = indexed(&["a", "b"]);
        let plan = |query: Document| {
            let explain =
                doc! {"explain": {"find": "c", "filter": query}, "verbosity": "queryPlanner"};
            let planner = rig.ok("db", explain).get_document("queryPlanner").unwrap().clone();
            let winner = planner.get_document("winningPlan").unwrap();
            let scan = winner.get_document("inputStage").unwrap_or(winner);
            let index = scan.get_str("indexName").unwrap_or_default().to_owned();
            (index, planner.get_bool("indexFilterSet").unwrap())
        };
        let both = |n: i32| doc! {"a": n, "b": n};
        assert_eq!(plan(both(1)), ("a".to_owned(), false));
        let filter = |index: Bson| {
            doc! {"planCacheSetFilter": "c", "query": both(5), "indexes": [index]}
        };
        rig.ok("db", filter("b".into()));
        assert_eq!(plan(both(1)), ("b".to_owned(), true));
        assert_eq!(plan(doc! {"a": 1}), ("a".to_owned(), false));
        rig.ok("db", filter(doc! {"a": 1.0}.into()));
        assert_eq!(plan(both(1)), ("a".to_owned(), true));
        rig.ok("db", doc! {"dropIndexes": "c", "index": "a"});
        assert_eq!(plan(both(1)), (String::new(), true));
        let listed = rig.ok("db", doc! {"planCacheListFilters": "c"});
        let description = doc! {
            "query": both(5), "sort": {}, "projection": {}, "indexes": [{"a": 1.0}],
        };
        assert_eq!(listed.get_array("filters").unwrap(), &vec![description.into()]);
        rig.ok("db", doc! {"planCacheClearFilters": "c", "query": both(7)});
        assert_eq!(plan(both(1)), ("b".to_owned(), false));
        let nowhere = doc! {"planCacheSetFilter": "none", "query": {"a": 1}, "indexes": ["a"]};
        assert_eq!(rig.rejected("db", nowhere).0, 2);
        rig.ok("db", doc! {"create": "v", "viewOn": "c"});
        for name in ["planCacheClear", "planCacheClearFilters", "planCacheListFilters"] {
            assert_eq!(rig.rejected("db", doc! {name: "v"}).0, 166, "{name}");
        }
    }

    #[test]
    fn index_filters_are_limited_per_collection() {
        let rig = Rig::new();
        rig.ok("db", doc! {"create": "c"});
        let filter = |field: String, index: &str| {
            doc! {"planCacheSetFilter": "c", "query": {field: 1}, "indexes": [index]}
        };
        for n in 0..200 {
            rig.ok("db", filter(format!("f{n}"), "a"));
        }
        assert_eq!(rig.rejected("db", filter("g".to_owned(), "a")).0, 2);
        rig.ok("db", filter("f7".to_owned(), "b"));
        rig.ok("db", doc! {"planCacheClearFilters": "c"});
        assert_eq!(rig.rejected("db", filter("g".to_owned(), &"a".repeat(1 << 20))).0, 2);
        rig.ok("db", filter("g".to_owned(), "a"));
    }
}
