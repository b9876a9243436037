//! The `setQuerySettings` and `removeQuerySettings` commands, which set index hints for a query
//! shape or reject its queries.

pub(super) mod store;

use super::distinct::DistinctRequest;
use super::find::FindRequest;
use crate::crud::query_settings::store::StoredQuerySettings;
use quire_bson::{DocBuf, RawDoc, RawValue, fields, shell_text};
use quire_errors::{Code, CommandError, Result};
use quire_query::QueryShape;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::query_settings::QuerySettings;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const REMOVE: Command = Command::new(
    "removeQuerySettings",
    "Removes the query settings of a query shape",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::QuerySettings]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(remove(context))),
)
.in_admin();

pub const SET: Command = Command::new(
    "setQuerySettings",
    "Sets query settings (index hints or rejection) for a query shape",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::QuerySettings]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(set(context))),
)
.in_admin();

const HASH_DIGITS: usize = 64;

/// The query shape that a command specifies, by a representative query or by its hash.
struct NamedShape {
    hash: String,
    query: Option<DocBuf>,
    /// Whether the representative query is a lookup by `_id`, which bypasses the planner.
    is_by_id: bool,
}

/// Diagnostic stages that the `reject` query setting cannot block, because operators need them to
/// inspect the settings.
const NEVER_REJECTED: &[&str] = &[
    "$collStats",
    "$currentOp",
    "$indexStats",
    "$listCatalog",
    "$listLocalSessions",
    "$listSampledQueries",
    "$listSearchIndexes",
    "$listSessions",
    "$operationMetrics",
    "$planCacheStats",
    "$querySettings",
    "$queryStats",
];

async fn set(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let requested = QuerySettings::parse(arguments.doc("settings")?)?;
    arguments.finish()?;
    let named = named(context)?;
    check(&named, &requested)?;
    let NamedShape { hash, query, .. } = named;
    let before = store::find(context.server, &hash)?;
    let settings = match &before {
        Some(before) => before.settings.merged_with(&requested),
        None => requested,
    };
    if settings.is_default() {
        return Err(CommandError::location(
            7_746_604,
            "the resulting settings cannot be empty or contain only default values",
        ));
    }
    let Some(query) = query.or(before.map(|before| before.query)) else {
        return Err(CommandError::location(
            7_746_401,
            "New query settings can only be created with a query instance, but a query hash was given.",
        ));
    };
    let kept = StoredQuerySettings { query, settings };
    store::save(context, &hash, &kept).await?;
    Ok(Reply::with(|reply| kept.append_to(&hash, reply)))
}

/// Rejects `setQuerySettings` for queries on internal databases or system collections, and for
/// lookups by `_id`. Also rejects settings that would block a diagnostic stage.
fn check(named: &NamedShape, requested: &QuerySettings) -> Result<()> {
    let Some(query) = named.query.as_ref().map(DocBuf::as_raw) else { return Ok(()) };
    let reject = |code, why: &str| {
        Err(CommandError::location(
            code,
            format!("setQuerySettings command cannot be used on {why}"),
        ))
    };
    if matches!(query.get("$db"), Some(RawValue::String("admin" | "config" | "local"))) {
        return reject(8_584_900, "internal databases");
    }
    let collection = query.nth(0).and_then(|first| first.value().as_str());
    if collection.is_some_and(|name| name.starts_with("system.")) {
        return reject(8_584_901, "system collections");
    }
    if named.is_by_id {
        return reject(7_746_606, "find queries eligible for IDHACK");
    }
    let stages = query.get("pipeline").and_then(RawValue::as_array);
    let stage = stages.and_then(|stages| stages.nth(0)?.value().as_document()?.nth(0));
    match stage.map(|stage| stage.key()) {
        Some(stage) if requested.rejects() && NEVER_REJECTED.contains(&stage) => {
            let why =
                format!("Setting {{reject:true}} is forbidden for query containing stage: {stage}");
            Err(CommandError::location(8_705_200, why))
        }
        _ => Ok(()),
    }
}

async fn remove(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    store::remove(context, &named(context)?.hash).await?;
    Ok(Reply::ok())
}

fn named(context: &Context<'_>) -> Result<NamedShape> {
    match context.target() {
        RawValue::String(hash) => {
            if !hash.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                return Err(CommandError::bad_value("Hash input is not a hex string"));
            }
            if hash.len() != HASH_DIGITS {
                let why = format!("Unsupported SHA256Block hash length: {}", hash.len() / 2);
                return Err(CommandError::new(Code::InvalidLength, why));
            }
            Ok(NamedShape { hash: hash.to_ascii_uppercase(), query: None, is_by_id: false })
        }
        RawValue::Document(query) => {
            let shape = shape_of(query)?;
            let document = shape.document();
            let filter = document.get_document("filter");
            let is_by_id = filter.is_ok_and(|filter| {
                filter.len() == 1
                    && filter.get_document("_id").is_ok_and(|id| id.contains_key("$eq"))
            });
            Ok(NamedShape { hash: shape.hash().to_owned(), query: Some(query.into()), is_by_id })
        }
        wrong => Err(context.arguments()?.wrong_target(wrong, "object")),
    }
}

fn shape_of(query: RawDoc<'_>) -> Result<QueryShape> {
    let name = query.nth(0).map_or("", |first| first.key());
    match name {
        "find" => drop(FindRequest::read(query)?),
        "aggregate" if query.get("pipeline").and_then(RawValue::as_array).is_some() => {}
        "aggregate" => return Err(fields::missing("aggregate.pipeline")),
        "distinct" => drop(DistinctRequest::read(query)?),
        _ => {
            return Err(CommandError::location(
                7_746_402,
                format!("QueryShape can not be computed for command: {}", shell_text(query)),
            ));
        }
    }
    let Some(RawValue::String(database)) = query.get("$db") else {
        return Err(fields::missing(&format!("{name}CommandRequest.$db")));
    };
    let shape = QueryShape::of(query, database);
    shape.ok_or_else(|| {
        CommandError::bad_value(format!("The {name} query must specify a collection name"))
    })
}

#[cfg(test)]
mod tests {
    use crate::crud::tests::indexed;
    use quire_bson::{Document, doc};
    use quire_in_process::{Rig, first_batch};

    fn find(a: i32) -> Document {
        doc! {"find": "c", "filter": {"a": a, "b": a}}
    }

    fn of_database(mut query: Document) -> Document {
        query.insert("$db", "db");
        query
    }

    fn set(rig: &Rig, query: Document, settings: Document) -> Document {
        rig.ok("admin", doc! {"setQuerySettings": of_database(query), "settings": settings})
    }

    fn listed(rig: &Rig) -> Vec<Document> {
        let stage = doc! {"$querySettings": {"showDebugQueryShape": true}};
        first_batch(&rig.ok("admin", doc! {"aggregate": 1, "pipeline": [stage], "cursor": {}}))
    }

    #[test]
    fn index_hints_apply_to_query_shape() {
        let rig = indexed(&["a", "b"]);
        let plan = |query: Document| {
            let reply = rig.ok("db", doc! {"explain": query, "verbosity": "queryPlanner"});
            let planner = reply.get_document("queryPlanner").unwrap();
            let winner = planner.get_document("winningPlan").unwrap();
            let index =
                winner.get_document("inputStage").and_then(|scan| scan.get_str("indexName"));
            (index.unwrap_or("none").to_owned(), planner.get_document("querySettings").is_ok())
        };
        assert_eq!(plan(find(1)), ("a".to_owned(), false));
        let only = |index: Document| {
            let place = doc! {"db": "db", "coll": "c"};
            doc! {"indexHints": {"ns": place, "allowedIndexes": [index]}}
        };
        set(&rig, find(5), only(doc! {"b": 1}));
        let mut hinted = find(7);
        hinted.insert("hint", "a");
        for query in [find(2), hinted] {
            assert_eq!(plan(query.clone()), ("b".to_owned(), true), "{query}");
        }
        let other = doc! {"find": "c", "filter": {"a": 1, "b": {"$gt": 0}}};
        assert_eq!(plan(other), ("a".to_owned(), false));
        set(&rig, find(5), only(doc! {"$natural": 1}));
        assert_eq!(plan(find(3)), ("none".to_owned(), true));
        assert_eq!(first_batch(&rig.ok("db", find(3))).len(), 1);
        rig.ok("admin", doc! {"removeQuerySettings": of_database(find(0))});
        assert_eq!(plan(find(1)), ("a".to_owned(), false));
        assert_eq!(listed(&rig), []);
    }

    #[test]
    fn reject_setting_blocks_query_shape() {
        let rig = indexed(&["a", "b"]);
        let match_a = |a: i32| {
            doc! {"aggregate": "c", "pipeline": [{"$match": {"a": a}}], "cursor": {}}
        };
        let distinct = doc! {"distinct": "c", "key": "a"};
        for (query, same) in
            [(find(1), find(8)), (match_a(1), match_a(8)), (distinct.clone(), distinct)]
        {
            let reply = set(&rig, query.clone(), doc! {"reject": true});
            let hash = reply.get_str("queryShapeHash").unwrap();
            assert_eq!(rig.rejected("db", same.clone()).0, 411, "{same}");
            let explained = rig.ok("db", doc! {"explain": &same, "verbosity": "queryPlanner"});
            assert_eq!(explained.get_str("queryShapeHash").unwrap(), hash);
            let entry = &listed(&rig)[0];
            assert_eq!(entry.get_document("settings").unwrap(), &doc! {"reject": true});
            let shape = entry.get_document("debugQueryShape").unwrap();
            assert_eq!(shape.get_str("command").unwrap(), query.keys().next().unwrap());
            rig.ok("admin", doc! {"removeQuerySettings": hash.to_lowercase()});
            rig.ok("db", same);
        }
    }

    #[test]
    fn invalid_query_settings_are_rejected() {
        let rig = indexed(&["a", "b"]);
        let unknown = "AB".repeat(32);
        let reject = || doc! {"reject": true};
        let statistics = doc! {"aggregate": "c", "pipeline": [{"$collStats": {}}]};
        for (query, settings, code) in [
            (of_database(find(1)).into(), doc! {"reject": false}, 7_746_604),
            (find(1).into(), reject(), 40414),
            (quire_bson::Bson::from("xy"), reject(), 2),
            ("ABCD".into(), reject(), 16),
            (unknown.as_str().into(), reject(), 7_746_401),
            (of_database(doc! {"insert": "c"}).into(), reject(), 7_746_402),
            (of_database(doc! {"find": "c", "filter": {"_id": 1}}).into(), reject(), 7_746_606),
            (of_database(doc! {"find": "system.js"}).into(), reject(), 8_584_901),
            (of_database(statistics).into(), reject(), 8_705_200),
            (doc! {"find": "c", "$db": "admin"}.into(), reject(), 8_584_900),
        ] {
            let command = doc! {"setQuerySettings": query, "settings": settings};
            assert_eq!(rig.rejected("admin", command.clone()).0, code, "{command}");
        }
        rig.ok("admin", doc! {"removeQuerySettings": unknown});
    }
}
