//! The `collectionUUID` argument, which makes a command fail if its collection has a different
//! UUID.

use quire_bson::{DocBuilder, RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{CommandProperties, DatabaseScope};
use quire_request::operations::Operation;
use quire_server_state::Server;

/// Rejects a command whose collection does not have the expected UUID. A rename while the command
/// runs is not detected.
pub fn check(
    server: &Server,
    command: &CommandProperties,
    wanted: Option<[u8; 16]>,
    operation: &Operation,
) -> Result<()> {
    let Some(wanted) = wanted else { return Ok(()) };
    if command.scope != DatabaseScope::Collection {
        return Err(fields::unknown(&format!("{}.collectionUUID", command.name)));
    }
    let (database, named) = operation.namespace.split_once('.').unwrap_or_default();
    let catalog = server.groups().of(database).documents.catalog();
    let actual = catalog.collections_of(database).find(|found| found.uuid == wanted);
    let actual = actual.map(|found| found.namespace.collection());
    if actual == Some(named) {
        return Ok(());
    }
    let mut extra = DocBuilder::new();
    extra.append_str("db", database);
    extra.append("collectionUUID", RawValue::Binary { subtype: 4, bytes: &wanted });
    extra.append_str("expectedCollection", named);
    extra.append("actualCollection", actual.map_or(RawValue::Null, RawValue::String));
    let message = "Collection UUID does not match that specified";
    Err(CommandError::new(Code::CollectionUUIDMismatch, message)
        .with_extra(extra.finish().into_bytes()))
}

#[cfg(test)]
mod tests {
    use quire_bson::{Bson, doc};
    use quire_in_process::Rig;

    #[test]
    fn collection_uuid_mismatch_is_rejected() {
        let rig = Rig::new();
        for name in ["a", "b"] {
            rig.ok("db", doc! {"insert": name, "documents": [{"_id": name}]});
        }
        let listed = rig.ok("db", doc! {"listCollections": 1, "filter": {"name": "a"}});
        let first = &listed.get_document("cursor").unwrap().get_array("firstBatch").unwrap()[0];
        let info = first.as_document().unwrap().get_document("info").unwrap();
        let uuid = info.get("uuid").unwrap().clone();
        for command in [
            doc! {"aggregate": "a", "pipeline": [], "cursor": {}},
            doc! {"find": "a", "filter": {"_id": "a"}},
            doc! {"insert": "a", "documents": [{}]},
        ] {
            let mut actual = command.clone();
            actual.insert("collectionUUID", uuid.clone());
            rig.ok("db", actual.clone());
            let name = command.keys().next().unwrap().clone();
            actual.insert(name, "b");
            let refused = rig.run("db", actual);
            assert_eq!(refused.get_i32("code").unwrap(), 361, "{command}");
            assert_eq!(refused.get("actualCollection"), Some(&Bson::from("a")));
        }
        let nonsense = doc! {"find": "a", "collectionUUID": 1};
        assert_eq!(rig.rejected("db", nonsense).0, 14);
        let elsewhere = doc! {"ping": 1, "collectionUUID": uuid};
        assert_eq!(rig.rejected("db", elsewhere).0, 40415);
    }
}
