//! Read and write concerns.

mod bulk_writes;
mod timeouts;

use quire_bson::{Document, Timestamp, doc};
use quire_in_process::Rig;

fn insert(concern: Document) -> Document {
    doc! {"insert": "c", "documents": [{}], "writeConcern": concern}
}

fn find(concern: Document) -> Document {
    doc! {"find": "c", "readConcern": concern}
}

#[test]
fn unsatisfiable_write_concern_still_writes() {
    let rig = Rig::primary();
    let table = [
        (doc! {"w": 2}, 100, doc! {"w": 2, "wtimeout": 0, "provenance": "clientSupplied"}),
        (doc! {"w": "near"}, 79, doc! {"w": "near", "wtimeout": 0, "provenance": "clientSupplied"}),
    ];
    for (n, (concern, code, shown)) in table.into_iter().enumerate() {
        let reply = rig.ok("db", insert(concern));
        assert_eq!(reply.get_i32("n").unwrap(), 1);
        let error = reply.get_document("writeConcernError").unwrap();
        assert_eq!(error.get_i32("code").unwrap(), code, "{reply}");
        let info = error.get_document("errInfo").unwrap();
        assert_eq!(info.get_document("writeConcern").unwrap(), &shown);
        assert_eq!(rig.stored("db", "c").len(), n + 1);
    }
}

#[test]
fn failed_command_reports_write_concern_error() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "c"});
    rig.ok("db", doc! {"create": "d"});
    let rename = |concern: Document| {
        let (from, to) = ("db.c", "db.d");
        doc! {"renameCollection": from, "to": to, "writeConcern": concern}
    };
    let reply = rig.run("admin", rename(doc! {"w": 2}));
    assert_eq!(reply.get_i32("code").unwrap(), 48);
    let error = reply.get_document("writeConcernError").unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 100);
    assert!(!rig.run("admin", rename(doc! {"w": 1})).contains_key("writeConcernError"));
}

#[test]
fn single_member_satisfies_basic_write_concerns() {
    let rig = Rig::primary();
    let concerns = [
        doc! {},
        doc! {"w": 0},
        doc! {"w": 1, "j": true},
        doc! {"w": "majority", "wtimeout": 1},
        doc! {"j": true},
    ];
    for concern in concerns {
        let reply = rig.ok("db", insert(concern.clone()));
        assert!(!reply.contains_key("writeConcernError"), "{concern}: {reply}");
    }
    for (concern, code) in
        [(doc! {"w": -1}, 9), (doc! {"w": 51}, 9), (doc! {"w": true}, 9), (doc! {"x": 1}, 40415)]
    {
        assert_eq!(rig.rejected("db", insert(concern.clone())).0, code, "{concern}");
    }
}

#[test]
fn read_only_command_rejects_write_concern() {
    let refused = (72, "Command does not support writeConcern".to_owned());
    for rig in [Rig::primary(), Rig::new()] {
        let ping = doc! {"ping": 1, "writeConcern": {"w": 1}};
        assert_eq!(rig.rejected("admin", ping), refused);
    }
}

#[test]
fn all_read_concern_levels_are_supported() {
    let rig = Rig::primary();
    for level in ["local", "available", "majority", "linearizable", "snapshot"] {
        rig.ok("db", find(doc! {"level": level}));
    }
    rig.ok("db", find(doc! {}));
    assert_eq!(rig.rejected("db", find(doc! {"level": "none"})).0, 2);
    let mut write = doc! {"insert": "c", "documents": [{}]};
    write.insert("readConcern", doc! {"level": "linearizable"});
    assert_eq!(rig.rejected("db", write).0, 72);
}

#[test]
fn linearizable_read_requires_primary() {
    let rig = Rig::secondary();
    let mut command = find(doc! {"level": "linearizable"});
    command.insert("$readPreference", doc! {"mode": "secondary"});
    assert_eq!(rig.rejected("db", command).0, 10107);
}

#[test]
fn after_cluster_time_waits_for_timestamp() {
    let rig = Rig::primary();
    let now = rig.ok("db", doc! {"ping": 1}).get_timestamp("operationTime").unwrap();
    let after = |time: Timestamp| find(doc! {"afterClusterTime": time});
    rig.ok("db", after(now));
    // Gossip a cluster time that is later than the newest write.
    let later = Timestamp { time: now.time + 5, increment: 1 };
    let mut gossip = doc! {"ping": 1};
    gossip.insert("$clusterTime", doc! {"clusterTime": later});
    rig.ok("db", gossip);
    let reply = rig.ok("db", after(later));
    assert!(reply.get_timestamp("operationTime").unwrap() >= later);
    let unknown = Timestamp { time: now.time + 500, increment: 1 };
    assert_eq!(rig.rejected("db", after(unknown)).0, 72);
    assert_eq!(rig.rejected("db", after(Timestamp { time: 0, increment: 0 })).0, 72);
    let both = find(doc! {"level": "available", "afterClusterTime": now});
    assert_eq!(rig.rejected("db", both).0, 72);
}

#[test]
fn secondary_after_cluster_time_respects_max_time() {
    let rig = Rig::primary();
    let now = rig.ok("db", doc! {"ping": 1}).get_timestamp("operationTime").unwrap();
    rig.step_down();
    let later = Timestamp { time: now.time + 5, increment: 1 };
    let mut command = find(doc! {"afterClusterTime": later});
    command.insert("$clusterTime", doc! {"clusterTime": later});
    command.insert("$readPreference", doc! {"mode": "secondary"});
    command.insert("maxTimeMS", 20);
    assert_eq!(rig.rejected("db", command).0, 50);
}

#[test]
fn default_write_concern_applies() {
    let rig = Rig::primary();
    let concern = doc! {"w": "near"};
    rig.ok("admin", doc! {"setDefaultRWConcern": 1, "defaultWriteConcern": concern});
    let reply = rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    let error = reply.get_document("writeConcernError").unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 79);
    let info = error.get_document("errInfo").unwrap().get_document("writeConcern").unwrap();
    assert_eq!(info.get_str("provenance").unwrap(), "customDefault");
    let reply = rig.ok("db", insert(doc! {"w": 1}));
    assert!(!reply.contains_key("writeConcernError"), "{reply}");
}
