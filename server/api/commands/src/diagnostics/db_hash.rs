//! The `dbHash` command: MD5 hashes of a database's collections, for comparing members.
//!
//! All collections are read from one snapshot.

use md5::{Digest, Md5};
use quire_bson::{FieldReader, RawValue, hex_text};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_query::interruption::checkpoint;
use quire_request::command::{
    AccessTarget, Audit, Authorization, DataUse, PrivilegeAction, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::collections::BTreeSet;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "dbHash",
    "Returns hashes of a database's collections, for comparing members",
    Authorization::On(Resource::Database, &[PrivilegeAction::DbHash]),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(run),
)
.with_aliases(&["dbhash"]);

/// Replicated system collections, which are included in the hash.
const REPLICATED_SYSTEM_COLLECTIONS: [&str; 7] = [
    "system.backup_users",
    "system.js",
    "system.new_users",
    "system.roles",
    "system.users",
    "system.version",
    "system.views",
];

fn run(context: &Context<'_>) -> Result<Reply> {
    let wanted = wanted(context.arguments()?)?;
    context.require(AccessTarget::database(context.database()), &[PrivilegeAction::DbHash])?;
    let view = context.group().documents.view();
    let of_database = view.catalog().collections_of(context.database());
    let collections: Vec<_> =
        of_database.filter(|found| is_hashed(found, &wanted)).map(Arc::clone).collect();

    let mut digests = Vec::with_capacity(collections.len());
    for collection in &collections {
        checkpoint()?;
        digests.push(hex_text(&view.documents_hash(collection).map_err(local_failure)?));
    }
    Ok(reply(context, &collections, &digests))
}

/// Parses `collections`; an empty set means all. Like MongoDB, ignores other fields.
fn wanted(mut arguments: FieldReader<'_>) -> Result<BTreeSet<String>> {
    let mut wanted = BTreeSet::new();
    let names = arguments.take("collections").and_then(RawValue::as_array);
    for element in names.into_iter().flatten() {
        let RawValue::String(name) = element.value() else {
            let message = "collections entries have to be strings";
            return Err(CommandError::new(Code::BadValue, message));
        };
        wanted.insert(name.to_owned());
    }
    Ok(wanted)
}

fn is_hashed(collection: &Collection, wanted: &BTreeSet<String>) -> bool {
    let namespace = &collection.namespace;
    let name = namespace.collection();
    !collection.is_view()
        && (!namespace.is_system() || REPLICATED_SYSTEM_COLLECTIONS.contains(&name))
        && (wanted.is_empty() || wanted.contains(name))
}

fn reply(context: &Context<'_>, collections: &[Arc<Collection>], digests: &[String]) -> Reply {
    let all = digests.iter().fold(Md5::new(), |all, digest| all.chain_update(digest));
    let took = context.operation.started.elapsed().as_millis();
    let name = |collection: &Arc<Collection>| collection.namespace.collection().to_owned();
    Reply::with(|reply| {
        reply.append_str("host", &context.server.info().address());
        reply.append_with("collections", |b| {
            for (collection, digest) in collections.iter().zip(digests) {
                b.append_str(&name(collection), digest);
            }
        });
        reply.append_array("capped", |capped| {
            for collection in collections.iter().filter(|found| found.capped().is_some()) {
                capped.push(RawValue::String(&name(collection)));
            }
        });
        reply.append_with("uuids", |b| {
            for collection in collections {
                b.append(
                    &name(collection),
                    RawValue::Binary { subtype: 4, bytes: &collection.uuid },
                );
            }
        });
        reply.append_str("md5", &hex_text(&all.finalize()));
        reply.append_i64("timeMillis", i64::try_from(took).unwrap_or(i64::MAX));
    })
}

#[cfg(test)]
mod tests {
    use quire_bson::{Bson, Document, doc};
    use quire_in_process::Rig;

    /// The expected `dbHash` digests, computed independently over the documents' bytes in `_id`
    /// order (insertion order for a capped collection).
    const OF_ONE_TO_THREE: &str = "a22bb8df9a87aaaee6399cf424b21c38";
    const OF_EIGHT_AND_SEVEN: &str = "ea87b6c8e2200d3f3d207a68eade8c08";
    const OF_NOTHING: &str = "d41d8cd98f00b204e9800998ecf8427e";
    const OF_ALL: &str = "3d1cc309596ffa3b7e26ec39f321c353";

    fn insert(rig: &Rig, collection: &str, ids: &[i32]) {
        let documents: Vec<Document> =
            ids.iter().map(|id| doc! {"_id": id, "n": id * 10}).collect();
        rig.ok("db", doc! {"insert": collection, "documents": documents});
    }

    fn rig() -> Rig {
        let rig = Rig::new();
        insert(&rig, "a", &[3, 1, 2]);
        rig.create("db", "b", doc! {});
        rig.create("db", "capped", doc! {"capped": true, "size": 4096});
        insert(&rig, "capped", &[8, 7]);
        rig.ok("db", doc! {"create": "view", "viewOn": "a", "pipeline": []});
        insert(&rig, "system.js", &[1]);
        rig
    }

    #[test]
    fn digest_uses_id_order_unless_capped() {
        let rig = rig();
        let names = ["a", "b", "capped"];
        let reply = rig.ok("db", doc! {"dbHash": 1, "collections": names.to_vec()});
        let expected = doc! {"a": OF_ONE_TO_THREE, "b": OF_NOTHING, "capped": OF_EIGHT_AND_SEVEN};
        assert_eq!(reply.get_document("collections").unwrap(), &expected);
        assert_eq!(reply.get_str("md5").ok(), Some(OF_ALL));
        assert_eq!(reply.get_array("capped").unwrap(), &[Bson::from("capped")]);
        let uuids = reply.get_document("uuids").unwrap();
        assert_eq!(uuids.keys().collect::<Vec<_>>(), names);
        assert!(reply.contains_key("host") && reply.contains_key("timeMillis"));
    }

    #[test]
    fn views_and_internal_collections_are_excluded() {
        let reply = rig().ok("db", doc! {"dbHash": 1});
        let collections = reply.get_document("collections").unwrap();
        assert_eq!(collections.keys().collect::<Vec<_>>(), ["a", "b", "capped", "system.js"]);
    }

    #[test]
    fn missing_database_has_empty_digest() {
        let reply = Rig::new().ok("nowhere", doc! {"dbHash": 1});
        assert_eq!(reply.get_str("md5").ok(), Some(OF_NOTHING));
        assert_eq!(reply.get_document("collections").unwrap(), &doc! {});
    }

    #[test]
    fn update_changes_collection_and_total_digest() {
        let rig = rig();
        let before = rig.ok("db", doc! {"dbHash": 1});
        let update = doc! {"q": {"_id": 2}, "u": {"$set": {"n": 21}}};
        rig.ok("db", doc! {"update": "a", "updates": [update]});
        let after = rig.ok("db", doc! {"dbHash": 1});
        let of = |reply: &Document, name: &str| {
            reply.get_document("collections").unwrap().get_str(name).unwrap().to_owned()
        };
        assert_ne!(of(&before, "a"), of(&after, "a"));
        assert_eq!(of(&before, "capped"), of(&after, "capped"));
        assert_ne!(before.get("md5"), after.get("md5"));
    }

    #[test]
    fn collection_names_must_be_strings() {
        let refused = Rig::new().rejected("db", doc! {"dbHash": 1, "collections": [1]});
        assert_eq!(refused, (2, "collections entries have to be strings".to_owned()));
    }
}
