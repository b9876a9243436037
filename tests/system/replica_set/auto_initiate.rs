//! Automatic replica set initiation with `--replSetInitiate`.

use quire_bson::Document;
use quire_harness::{DaemonLaunch, ReservedPort, SET_NAME, TestReplicaSet, free_port, members_of};

/// Ids of the log messages for a successful and a postponed initiation.
const INITIATED: i64 = 7_200_050;
const POSTPONED: i64 = 7_200_051;

fn set_id(config: &Document) -> String {
    let settings = config.get_document("settings").expect("settings");
    settings.get_object_id("replicaSetId").expect("a replicaSetId").to_hex()
}

fn start_auto_initiated() -> TestReplicaSet {
    let ports = [ReservedPort::any(), ReservedPort::any(), ReservedPort::any()];
    let hosts = ports.each_ref().map(|port| port.address().to_string()).join(",");
    let mut set = TestReplicaSet::uninitiated(0, &[]);
    for port in ports {
        set.add_launched(port, &["--replSet", SET_NAME, "--replSetInitiate", &hosts]);
    }
    set
}

#[test]
fn wiped_first_member_rejoins_without_reinitiating() {
    let mut set = start_auto_initiated();
    let primary = set.wait_until_healthy();
    set.daemon(0).logged(INITIATED);
    let before = set.config(primary);
    let members = members_of(&before);
    let hosts: Vec<&str> =
        members.iter().filter_map(|member| member.get_str("host").ok()).collect();
    assert_eq!(hosts, set.hosts());
    set.insert(primary, 0..1, 3);

    set.kill(0);
    set.wipe(0);
    set.start(0);
    set.wait_until_healthy();
    assert_eq!(set_id(&set.config(0)), set_id(&before));
    let said = set.daemon(0).log().lines();
    assert!(!said.iter().any(|line| line.contains(&INITIATED.to_string())), "{said:#?}");
    set.wait_for_count(0, 1);
}

#[test]
fn initiation_waits_and_logs_reason_once() {
    let unused_port = free_port();
    let directory = crate::directory();
    let port = free_port().to_string();
    let hosts = format!("127.0.0.1:{port},127.0.0.1:{unused_port}");
    let daemon = DaemonLaunch::bare(&["--port", &port, "--bind_ip", "127.0.0.1", "--nounixsocket"])
        .with(&["--replSet", SET_NAME, "--replSetInitiate", &hosts, "--dbpath"])
        .with(&[directory.path()])
        .start();
    daemon.logged(POSTPONED);
    std::thread::sleep(std::time::Duration::from_millis(1_500));
    let hello = daemon.connect().ok("admin", quire_bson::doc! { "hello": 1 });
    assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(false), "{hello}");
    let said = daemon.log().lines();
    let occurrences = said.iter().filter(|line| line.contains(&POSTPONED.to_string())).count();
    assert_eq!(occurrences, 1, "{said:#?}");
}

#[test]
fn invalid_initiate_list_exits_with_code_2() {
    let cases: [&[&str]; 4] = [
        &["--replSetInitiate", "a:1"],
        &["--replSet", "rs0", "--replSetInitiate", ""],
        &["--replSet", "rs0", "--replSetInitiate", "a:1,a:1"],
        &["--replSet", "rs0", "--replSetInitiate", "a:1,b:x"],
    ];
    for args in cases {
        let data = crate::directory();
        let finished = DaemonLaunch::on(data.path()).with(args).finish();
        assert_eq!(finished.code, Some(2), "{args:?}: {finished:#?}");
        assert_eq!(crate::listing(data.path()), [""; 0]);
    }
}
