//! `setUserWriteBlockMode`: blocks or unblocks writes to user databases.

use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, write_block};

pub const COMMAND: Command = Command::new(
    "setUserWriteBlockMode",
    "Blocks or unblocks writes to user databases",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetUserWriteBlockMode]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    if context.server.replica_set().is_none() {
        return Err(CommandError::illegal_operation(
            "setUserWriteBlockMode cannot be run on standalones",
        ));
    }
    let mut arguments = context.arguments()?;
    let blocks = arguments.optional_bool("global")?.ok_or_else(|| arguments.missing("global"))?;
    arguments.finish()?;
    write_block::set(context, blocks).await?;
    Ok(Reply::ok())
}

#[cfg(test)]
mod tests {
    use quire_bson::{Binary, BinarySubtype, Document, doc};
    use quire_in_process::{Rig, block_on};
    use std::time::Duration;

    #[test]
    fn user_writes_fail_until_unblocked() {
        let rig = Rig::primary();
        let insert = doc! {"insert": "c", "documents": [{}]};
        rig.ok("db", insert.clone());
        let block = |global: bool| doc! {"setUserWriteBlockMode": 1, "global": global};
        rig.ok("admin", block(true));
        assert_eq!(rig.rejected("db", insert.clone()), (371, "User writes blocked".to_owned()));
        assert_eq!(rig.rejected("db", doc! {"drop": "c"}).0, 371);
        let rename = doc! {"renameCollection": "db.c", "to": "db.d"};
        assert_eq!(rig.rejected("admin", rename).0, 371);
        rig.ok("db", doc! {"find": "c"});
        rig.ok("config", insert.clone());
        rig.ok("admin", block(false));
        rig.ok("db", insert);
    }

    #[test]
    fn write_block_prevents_commit() {
        let rig = Rig::primary();
        rig.ok("db", doc! {"create": "c"});
        let within = |mut command: Document| {
            let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
            command.insert("lsid", doc! {"id": id});
            command.insert("txnNumber", 1_i64);
            command.insert("autocommit", false);
            command
        };
        let mut insert = within(doc! {"insert": "c", "documents": [{}]});
        insert.insert("startTransaction", true);
        rig.ok("db", insert);
        rig.ok("admin", doc! {"setUserWriteBlockMode": 1, "global": true});
        assert_eq!(rig.rejected("admin", within(doc! {"commitTransaction": 1})).0, 371);
        assert!(rig.stored("db", "c").is_empty());
    }

    #[test]
    fn write_block_waits_for_admitted_writes() {
        const PAUSE: Duration = Duration::from_millis(20);
        let rig = Rig::primary();
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
        let group = rig.server.groups().replicated();
        let id = group.documents.catalog().find_by_name("db", "c").unwrap().id;
        let hold = block_on(group.sequencer.hold_collection(id));
        let one = doc! {"q": {"_id": 1}, "u": {"$set": {"n": 1}}};
        std::thread::scope(|scope| {
            let writing =
                scope.spawn(|| rig.connect().ok("db", doc! {"update": "c", "updates": [one]}));
            // Wait until the update has a query plan, which shows that it has already passed the
            // write-block check.
            let running = || rig.server.operations().list();
            while !running().iter().any(|write| write.stats.plan.lock().is_some()) {
                assert!(!writing.is_finished());
                std::thread::sleep(Duration::from_millis(1));
            }
            let block = doc! {"setUserWriteBlockMode": 1, "global": true};
            let blocking = scope.spawn(|| rig.connect().ok("admin", block));
            while rig.run("db", doc! {"insert": "d", "documents": [{}]}).get("code").is_none() {
                std::thread::sleep(Duration::from_millis(1));
            }
            std::thread::sleep(PAUSE);
            assert!(!blocking.is_finished(), "the block must wait for the admitted write");
            drop(hold);
            blocking.join().unwrap();
            assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1, "n": 1}]);
            writing.join().unwrap();
        });
    }

    #[test]
    fn write_block_prevents_fork_and_restore() {
        let rig = Rig::primary().with_test_commands();
        rig.ok("db", doc! {"insert": "c", "documents": [{}]});
        rig.ok("admin", doc! {"quireSnapshot": "clean"});
        rig.ok("admin", doc! {"setUserWriteBlockMode": 1, "global": true});
        for command in [doc! {"quireRestore": "clean"}, doc! {"quireFork": "db", "to": "other"}] {
            assert_eq!(rig.rejected("admin", command.clone()).0, 371, "{command}");
        }
        assert_eq!(rig.stored("db", "c").len(), 1);
    }

    #[test]
    fn standalone_rejects_write_block() {
        let block = doc! {"setUserWriteBlockMode": 1, "global": true};
        assert_eq!(Rig::new().rejected("admin", block).0, 20);
    }
}
