//! The Queryable Encryption commands `compactStructuredEncryptionData` and
//! `cleanupStructuredEncryptionData`.
//!
//! `create` rejects `encryptedFields`, so both commands validate their arguments and then report
//! that the collection is not encrypted.

use super::target;
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMPACT: Command = Command::new(
    "compactStructuredEncryptionData",
    "Compacts Queryable Encryption metadata (always fails: encrypted collections are not \
     supported)",
    Authorization::On(Resource::Collection, &[PrivilegeAction::CompactStructuredEncryptionData]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Sync(|context| reject_unencrypted(context, "compactionTokens")),
)
.on_collection();

pub const CLEANUP: Command = Command::new(
    "cleanupStructuredEncryptionData",
    "Cleans up Queryable Encryption metadata (always fails: encrypted collections are not \
     supported)",
    Authorization::On(Resource::Collection, &[PrivilegeAction::CleanupStructuredEncryptionData]),
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Sync(|context| reject_unencrypted(context, "cleanupTokens")),
)
.on_collection();

fn reject_unencrypted(context: &Context<'_>, tokens: &str) -> Result<Reply> {
    let namespace = context.lookup_namespace()?;
    let mut arguments = context.arguments()?;
    arguments.doc(tokens)?;
    arguments.finish()?;
    let catalog = context.newest_catalog();
    let missing = || format!("Collection '{namespace}' does not exist");
    let collection = target::existing(&catalog, &namespace, missing)?;
    target::reject_time_series(&namespace, Some(collection))?;
    Err(CommandError::location(6_346_807, "Target namespace is not an encrypted collection"))
}

#[cfg(test)]
mod tests {
    use quire_bson::{Document, doc};
    use quire_in_process::Rig;

    #[test]
    fn encryption_maintenance_commands_always_fail() {
        let rig = Rig::new();
        rig.ok("db", doc! {"create": "c"});
        rig.ok("db", doc! {"create": "v", "viewOn": "c"});
        rig.ok("db", doc! {"create": "t", "timeseries": {"timeField": "t"}});
        for (command, tokens) in [
            ("compactStructuredEncryptionData", "compactionTokens"),
            ("cleanupStructuredEncryptionData", "cleanupTokens"),
        ] {
            let table: [(Document, i32); 9] = [
                (doc! {command: "c", tokens: {}}, 6_346_807),
                (doc! {command: "v", tokens: {}}, 166),
                (doc! {command: "t", tokens: {}}, 166),
                (doc! {command: "none", tokens: {}}, 26),
                (doc! {command: "$none", tokens: {}}, 26),
                (doc! {command: "", tokens: {}}, 73),
                (doc! {command: "c"}, 40414),
                (doc! {command: "c", tokens: 1}, 14),
                (doc! {command: "c", tokens: {}, "token": {}}, 40415),
            ];
            for (request, code) in table {
                assert_eq!(rig.rejected("db", request.clone()).0, code, "{request}");
            }
        }
    }
}
