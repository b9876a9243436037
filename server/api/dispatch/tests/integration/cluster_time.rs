//! Tests of which clients may advance the cluster time.

use quire_bson::{Document, Timestamp, doc};
use quire_in_process::Rig;
use quire_sasl::ScramMechanism;

const KEY: &str = "c2VjcmV0";

fn with_cluster_time(time: Timestamp, mut command: Document) -> Document {
    command.insert("$clusterTime", doc! {"clusterTime": time});
    command
}

fn find_after(time: Timestamp) -> Document {
    with_cluster_time(time, doc! {"find": "c", "readConcern": {"afterClusterTime": time}})
}

fn secured_server() -> (Rig, Timestamp, Timestamp) {
    let rig = Rig::secured_primary(KEY);
    rig.ok("admin", doc! {"createUser": "root", "pwd": "secret", "roles": ["root"]});
    let root = rig.connect_as("root", "secret");
    let now = reported_cluster_time(&root.ok("db", doc! {"ping": 1}));
    (root, now, Timestamp { time: now.time + 500, increment: 1 })
}

fn reported_cluster_time(reply: &Document) -> Timestamp {
    reply.get_document("$clusterTime").unwrap().get_timestamp("clusterTime").unwrap()
}

#[test]
fn ordinary_user_cannot_advance_cluster_time() {
    let (root, now, later) = secured_server();
    assert_eq!(
        reported_cluster_time(&root.ok("db", with_cluster_time(later, doc! {"ping": 1}))),
        now
    );
    // A read with an `afterClusterTime` in the future fails too, because the primary knows that no
    // write has such a timestamp.
    assert_eq!(root.rejected("db", find_after(later)).0, 72);
    root.ok("db", find_after(now));
    let wrote = root.ok("db", doc! {"insert": "c", "documents": [{}]});
    assert!(wrote.get_timestamp("operationTime").unwrap() < later);

    let member = root.connect();
    let known = member.log_in(ScramMechanism::Sha256, "local", ("__system", KEY));
    assert_eq!(known, Ok(()));
    assert_eq!(
        reported_cluster_time(&member.ok("db", with_cluster_time(later, doc! {"ping": 1}))),
        later
    );
    root.ok("db", find_after(later));
}

#[test]
fn secondary_waits_for_unverified_cluster_time() {
    let (root, _, later) = secured_server();
    root.step_down();
    let mut find = find_after(later);
    find.insert("$readPreference", doc! {"mode": "secondary"});
    find.insert("maxTimeMS", 20);
    assert_eq!(root.rejected("db", find).0, 50);
}
