//! The `validateDBMetadata` command: finds views and indexes that are outside the Stable API.

use super::create_indexes::check_stable_index;
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_compat::stable_api::check_pipeline;
use quire_documents::Collection;
use quire_errors::{CommandError, Result};
use quire_query::interruption::yield_point;
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "validateDBMetadata",
    "Reports views and indexes that are not in the Stable API",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::Validate], required_privileges),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
);

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let text = |name: &str| request.body().get(name).and_then(RawValue::as_str);
    let target = match (text("db"), text("collection")) {
        (Some(database), Some(collection)) => AccessTarget::collection(database, collection),
        (Some(database), None) => AccessTarget::database(database),
        (None, _) => AccessTarget::AnyNormal,
    };
    privileges.add(target, &[PrivilegeAction::Validate]);
    Ok(())
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    check_api(arguments.doc("apiParameters")?)?;
    let database = arguments.optional_str("db")?;
    let collection = arguments.optional_str("collection")?;
    arguments.finish()?;
    if let Some(name) = collection {
        check_name(name)?;
    }
    let catalog = context.group().documents.catalog();
    let is_selected = |found: &&std::sync::Arc<Collection>| {
        let namespace = &found.namespace;
        database.is_none_or(|name| name == namespace.database())
            && collection.is_none_or(|name| name == namespace.collection())
    };
    Ok(Reply::with(|reply| {
        reply.append_array("apiVersionErrors", |errors| {
            for found in catalog.collections().filter(is_selected) {
                yield_point();
                let Err(error) = check(found) else { continue };
                errors.push_with(|b| {
                    b.append_str("ns", &found.namespace.to_string());
                    b.append_i32("code", error.code().number());
                    b.append_str("codeName", &error.code().name());
                    b.append_str("errmsg", error.message());
                });
            }
        });
    }))
}

fn check_api(parameters: RawDoc<'_>) -> Result<()> {
    let mut arguments = FieldReader::arguments("validateDBMetadata.apiParameters", parameters)?;
    let version = arguments.str("version")?;
    arguments.optional_flag("strict")?;
    arguments.optional_flag("deprecationErrors")?;
    arguments.finish()?;
    match version {
        "1" => Ok(()),
        other => Err(CommandError::bad_value(format!("API version must be \"1\", found: {other}"))),
    }
}

/// Rejects a collection name that is empty, starts with a dot or contains NUL. Other invalid names
/// are accepted and match no collection.
fn check_name(name: &str) -> Result<()> {
    if name.is_empty() || name.starts_with('.') || name.contains('\0') {
        let message = format!("Invalid collection name: '{name}'");
        return Err(CommandError::invalid_namespace(message));
    }
    Ok(())
}

fn check(collection: &Collection) -> Result<()> {
    if let Some(stages) = collection.option("pipeline").and_then(RawValue::as_array) {
        check_pipeline(stages)?;
    }
    let mut indexes = collection.indexes.iter().map(|index| index.spec.document.as_raw());
    indexes.try_for_each(check_stable_index)
}

#[cfg(test)]
mod tests {
    use quire_bson::doc;
    use quire_in_process::Rig;

    #[test]
    fn reports_metadata_outside_stable_api() {
        let rig = Rig::new();
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
        let indexes = [doc! {"key": {"a": 1}, "name": "a", "sparse": true}];
        rig.ok("db", doc! {"createIndexes": "c", "indexes": indexes.to_vec()});
        rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": [{"$indexStats": {}}]});
        rig.ok("db", doc! {"create": "w", "viewOn": "c", "pipeline": [{"$match": {"a": 1}}]});
        let validate = |more: quire_bson::Document| {
            let mut command =
                doc! {"validateDBMetadata": 1, "apiParameters": {"version": "1", "strict": true}};
            command.extend(more);
            command
        };
        let reply = rig.ok("admin", validate(doc! {"db": "db"}));
        let errors = reply.get_array("apiVersionErrors").unwrap();
        let reported = |n: usize| {
            let error = errors[n].as_document().unwrap();
            (error.get_str("ns").unwrap(), error.get_i32("code").unwrap())
        };
        assert_eq!((errors.len(), reported(0), reported(1)), (2, ("db.c", 323), ("db.v", 323)));
        let reply = rig.ok("admin", validate(doc! {"db": "db", "collection": "w"}));
        assert!(reply.get_array("apiVersionErrors").unwrap().is_empty());
        for (name, code) in [("", 73), (".a", 73), ("a\0b", 73), ("$a", 0)] {
            let reply = rig.run("admin", validate(doc! {"collection": name}));
            assert_eq!(reply.get_i32("code").unwrap_or(0), code, "{name:?}");
        }
        let without = doc! {"validateDBMetadata": 1, "apiParameters": {}};
        assert_eq!(rig.rejected("admin", without).0, 40414);
    }
}
