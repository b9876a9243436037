//! The `$listClusterCatalog` stage: lists the collections and views of one database, or of all when
//! run on `admin`.

use super::list_collections::entries;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawValue};
use quire_errors::{CommandError, Result};
use quire_request::command::{AccessTarget, PrivilegeAction};
use quire_security::access_control::is_allowed;
use quire_server_state::Context;

/// Returns the output documents of `$listClusterCatalog`, covering the databases in which the user
/// may run `listCollections`.
pub fn stage(context: &Context<'_>, options: RawValue<'_>) -> Result<Vec<DocBuf>> {
    let RawValue::Document(options) = options else {
        return Err(CommandError::location(9_621_302, "$listClusterCatalog must take an object"));
    };
    let mut arguments = FieldReader::arguments("$listClusterCatalog", options)?;
    let with_shards = arguments.optional_bool("shards")?.unwrap_or(false);
    let with_tracked = arguments.optional_bool("tracked")?.unwrap_or(false);
    arguments.optional_bool("balancingConfiguration")?;
    arguments.finish()?;
    let catalog = context.group().documents.catalog();
    let databases: Vec<&str> = match context.database() {
        "admin" => catalog.databases().collect(),
        database => vec![database],
    };
    let mut documents = Vec::new();
    for database in databases {
        if !is_allowed(
            context.server.security(),
            context.client,
            &AccessTarget::database(database),
            &[PrivilegeAction::ListCollections],
        )? {
            continue;
        }
        for entry in entries(context, &catalog, database, false) {
            let mut b = DocBuilder::new();
            for field in entry.as_raw() {
                if let ("name", RawValue::String(name)) = (field.key(), field.value()) {
                    b.append_str("ns", &format!("{database}.{name}"));
                    b.append_str("db", database);
                } else {
                    b.append_element(field);
                }
            }
            b.append_bool("sharded", false);
            if with_tracked {
                b.append_bool("tracked", false);
            }
            if with_shards {
                b.append_array("shards", |_| ());
            }
            documents.push(b.finish());
        }
    }
    Ok(documents)
}
