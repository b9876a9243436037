//! The `setIndexCommitQuorum` command: changes the commit quorum of a running index build.

use quire_errors::{Code, CommandError, Result};
use quire_groups::commit_quorums::CommitQuorum;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::collections::BTreeSet;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "setIndexCommitQuorum",
    "Changes the commit quorum of a running index build",
    Authorization::On(Resource::Collection, &[PrivilegeAction::CreateIndex]),
    Audit::Command,
    DataUse::Alters,
    Handler::Sync(set),
)
.on_collection();

fn set(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let mut arguments = context.arguments()?;
    let names = arguments.array("indexNames")?;
    let quorum = arguments.take("commitQuorum").ok_or_else(|| arguments.missing("commitQuorum"))?;
    // MongoDB ignores unknown fields in this command.
    let mut distinct = BTreeSet::new();
    distinct.extend(names.iter_interruptibly().filter_map(|name| name.value().as_str()));
    let not_found = || {
        CommandError::new(
            Code::IndexNotFound,
            format!(
                "Cannot find an index build on collection '{namespace}' with the provided index names"
            ),
        )
    };
    if context.server.replica_set().is_none() {
        return Err(not_found());
    }
    let set = context.server.replica_set().map(Arc::as_ref);
    let quorum = CommitQuorum::read(set, Some(quorum))?.ok_or_else(not_found)?;
    match context.server.commit_quorums().set(&namespace, &distinct, &quorum) {
        true => Ok(Reply::ok()),
        false => Err(not_found()),
    }
}

#[cfg(test)]
mod tests {
    use quire_bson::{Bson, doc};
    use quire_in_process::Rig;

    #[test]
    fn commit_quorum_is_validated_on_single_member() {
        let rig = Rig::primary();
        let table: [(Bson, i32); 8] = [
            (0.into(), 0),
            (1.into(), 0),
            ("majority".into(), 0),
            ("votingMembers".into(), 0),
            (2.into(), 278),
            ("nowhere".into(), 278),
            ((-1).into(), 9),
            (doc! {"dc": 1}.into(), 9),
        ];
        for (n, (quorum, code)) in table.into_iter().enumerate() {
            let index = doc! {"key": {format!("a{n}"): 1}, "name": format!("a{n}")};
            let command =
                doc! {"createIndexes": "c", "indexes": [index], "commitQuorum": quorum.clone()};
            let reply = rig.run("db", command);
            assert_eq!(reply.get_i32("code").unwrap_or(0), code, "{quorum}: {reply}");
        }
    }

    #[test]
    fn running_build_quorum_can_be_changed() {
        let rig = Rig::primary();
        let set = |name: &str| {
            doc! {
                "setIndexCommitQuorum": "c", "indexNames": [name], "commitQuorum": "majority",
                "nonesuch": 1,
            }
        };
        assert_eq!(rig.rejected("db", set("a")).0, 27);
        assert_eq!(Rig::new().rejected("db", set("a")).0, 27);
        let namespace = quire_documents::Namespace::new("db", "c").unwrap();
        let quorums = rig.server.commit_quorums();
        let build = quorums.begin(&namespace, vec!["b".to_owned(), "a".to_owned()], None);
        rig.ok("db", set("a"));
        drop(build);
        assert_eq!(rig.rejected("db", set("a")).0, 27);
    }
}
