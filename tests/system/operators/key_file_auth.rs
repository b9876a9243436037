//! Replica sets with key file authentication.

use crate::directory;
use quire_bson::{Binary, BinarySubtype, Bson, doc};
use quire_harness::{SET_NAME, TestLogin, TestReplicaSet, failure, members_of};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const UNAUTHORIZED: i32 = 13;

pub(crate) fn key_file(directory: &Path, name: &str, key: &str) -> PathBuf {
    let path = directory.join(name);
    std::fs::write(&path, key).expect("the key is written");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).expect("its mode");
    path
}

#[test]
fn members_without_matching_key_cannot_join() {
    let directory = directory();
    let right = key_file(directory.path(), "right", "c2VjcmV0IG9mIHRoZSBzZXQ=");
    let wrong = key_file(directory.path(), "wrong", "c29tZWJvZHkgZWxzZSdzIGtleQ==");
    // Members authenticate to each other even with `--noauth`.
    let args = ["--noauth", "--keyFile", right.to_str().expect("a path")];
    let mut set = TestReplicaSet::started_with(2, &args, |_| ());
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 2);

    for (id, args) in
        [(5, vec!["--noauth", "--keyFile", wrong.to_str().expect("a path")]), (6, vec![])]
    {
        let outsider = set.add_started(&args);
        let host = set.host(outsider);
        set.reconfigure(primary, |config| {
            let mut members = members_of(config);
            members.push(doc! { "_id": id, "host": host, "votes": 0, "priority": 0 });
            config.insert("members", members);
        });
        std::thread::sleep(std::time::Duration::from_secs(3));
        assert_eq!(set.state(outsider), "error 94", "it must not have joined {SET_NAME}");
        set.kill(outsider);
    }
    set.insert(primary, 5..6, 2);
}

#[test]
fn users_replicate_to_all_members() {
    const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";
    let directory = directory();
    let file = key_file(directory.path(), "key", KEY);
    let mut set = TestReplicaSet::uninitiated(3, &["--keyFile", file.to_str().expect("a path")]);
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 2);
    let roles = [doc! { "role": "read", "db": "test" }];
    set.admin(primary, doc! { "createUser": "reader", "pwd": "secret", "roles": roles });

    let reader = TestLogin::of_user("reader", "secret");
    let find_command =
        || doc! { "find": "kept", "$readPreference": { "mode": "secondaryPreferred" } };
    let write = || doc! { "insert": "kept", "documents": [{}] };
    let mut clients: Vec<_> = (0..3).map(|slot| set.daemon(slot).connect()).collect();
    for client in &mut clients {
        assert_eq!(client.fails("test", find_command()).0, UNAUTHORIZED);
        set.wait_until("the user exists on all members", |_| client.log_in(reader).is_ok());
        client.documents("test", find_command());
        assert_eq!(client.fails("test", write()).0, UNAUTHORIZED);
    }
    set.admin(primary, doc! { "dropUser": "reader" });
    for client in &mut clients {
        set.wait_until("the user is dropped on all members", |_| {
            let failed = failure(&client.reply("test", find_command()));
            failed.is_some_and(|(code, _)| code == UNAUTHORIZED)
        });
    }
}

fn secured_pair(directory: &Path) -> (TestReplicaSet, usize, usize) {
    const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";
    let file = key_file(directory, "key", KEY);
    let mut set = TestReplicaSet::uninitiated(2, &["--keyFile", file.to_str().expect("a path")]);
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    let primary = set.wait_until_healthy();
    set.admin(primary, doc! { "createUser": "root", "pwd": "secret", "roles": ["root"] });
    set.log_in(TestLogin::of_user("root", "secret"));
    (set, primary, 1 - primary)
}

#[test]
fn causal_reads_work_on_secured_secondary() {
    let directory = directory();
    let (set, primary, secondary) = secured_pair(directory.path());
    let (mut writer, mut reader) = (set.connect(primary), set.connect(secondary));
    for id in 0..50 {
        let wrote = writer.ok("test", doc! { "insert": "kept", "documents": [{ "_id": id }] });
        let time = wrote.get_timestamp("operationTime").expect("a time");
        let mut find = doc! { "find": "kept", "filter": { "_id": id } };
        find.insert("readConcern", doc! { "afterClusterTime": time });
        find.insert("$clusterTime", doc! { "clusterTime": time });
        find.insert("$readPreference", doc! { "mode": "secondary" });
        assert_eq!(reader.documents("test", find), [doc! { "_id": id }]);
    }
}

#[test]
fn forwarded_command_runs_in_client_session() {
    let directory = directory();
    let (set, primary, secondary) = secured_pair(directory.path());
    set.insert(primary, 0..5, 2);
    let id = Bson::from(Binary { subtype: BinarySubtype::Uuid, bytes: vec![7; 16] });
    let mut command =
        doc! { "aggregate": "kept", "pipeline": [{ "$out": "copied" }], "cursor": {} };
    command.insert("$readPreference", doc! { "mode": "secondary" });
    command.insert("lsid", doc! { "id": id.clone() });
    set.connect(secondary).ok("test", command);
    let of_root = doc! { "users": [{ "user": "root", "db": "admin" }] };
    let list = doc! {
        "aggregate": 1, "pipeline": [{ "$listLocalSessions": of_root }], "cursor": {},
    };
    let sessions = set.connect(primary).documents("admin", list);
    let is_there = sessions
        .iter()
        .any(|session| session.get_document("_id").is_ok_and(|lsid| lsid.get("id") == Some(&id)));
    assert!(is_there, "{sessions:?}");
}
