//! Unusable destinations, second clusters, and restores that must fail.

use super::destination::{
    State, TestDestination, assert_fails, succeeded, wait_for_state, wait_for_status,
};
use crate::listing;
use quire_bson::{Binary, BinarySubtype, doc};
use quire_harness::{
    Connection, DaemonLaunch, Random, S3Server, SmallDisk, copy_directory, get, not_tested_without,
};

fn insert_megabytes(client: &mut Connection, count: u64) {
    for seed in 0..count {
        let data =
            Binary { subtype: BinarySubtype::Generic, bytes: Random::new(seed).bytes(1 << 20) };
        client.ok("db", doc! { "insert": "c", "documents": [{ "data": data }] });
    }
}

#[test]
fn outage_leaves_a_gap_only_beyond_the_log_hold() {
    let destination = TestDestination::directory();
    let server =
        destination.server("data").with(&["--oplogSize=1", "--backupHoldLogGB=0.03"]).start();
    let mut client = server.connect();
    for (megabytes, gaps) in [(20, 0), (50, 1)] {
        let before = State::archived(&mut client);
        destination.set_reachable(false);
        wait_for_state(&mut client, "failing");
        insert_megabytes(&mut client, 1);
        let during = State::of(&mut client);
        insert_megabytes(&mut client, megabytes);
        client.ok("admin", doc! { "fsync": 1 });
        let status = wait_for_status(&mut client, |status| status.get_i64("gaps").unwrap() == gaps);
        assert!(status.get_i64("archiveLagMillis").unwrap() > 0);
        destination.set_reachable(true);
        destination.assert_restores(&State::archived(&mut client));
        destination.assert_restores(&before);
        match gaps {
            0 => destination.assert_restores(&during),
            _ => assert_fails(
                destination.restore(&destination.path("new"), &["--to", &during.time()]),
                "has a gap",
            ),
        }
    }
    assert!(succeeded(destination.tool(&["backup", "list"]).finish()).contains("(gap)"));
    server.logged(7_300_001);
}

#[test]
fn full_destination_does_not_stop_writes() {
    let Ok(disk) = SmallDisk::mount(2).map_err(|why| not_tested_without("mounts", why)) else {
        return;
    };
    let mut destination = TestDestination::directory();
    destination.url = disk.path().display().to_string();
    let server = destination.server("data").start();
    let mut client = server.connect();
    wait_for_state(&mut client, "archiving");
    insert_megabytes(&mut client, 3);
    assert!(wait_for_state(&mut client, "failing").get_str("error").unwrap().contains("No space"));
    insert_megabytes(&mut client, 1);
    disk.resize(64).unwrap();
    destination.assert_restores(&State::archived(&mut client));
}

#[test]
fn other_clusters_are_stopped() {
    let destination = TestDestination::directory();
    let original = destination.server("original").start();
    wait_for_state(&mut original.connect(), "archiving");
    original.stop();
    copy_directory(&destination.path("original"), &destination.path("clone"));
    succeeded(destination.restore(&destination.path("restored"), &[]));
    let original = destination.server("original").start();
    let mut client = original.connect();
    client.ok("db", doc! { "insert": "c", "documents": [{}] });
    let state = State::archived(&mut client);
    for name in ["clone", "unrelated", "restored"] {
        let other = destination.server(name).start();
        other.connect().ok("db", doc! { "insert": "other", "documents": [{}] });
        wait_for_state(&mut other.connect(), "conflict");
        assert!(
            other.connect().fails("admin", doc! { "quireBackup": 1 }).1.contains("another cluster")
        );
    }
    destination.assert_restores(&State::archived(&mut client));
    let restored = destination.server("restored").start();
    restored.connect().ok("admin", doc! { "quireBackup": 1, "takeOver": true });
    wait_for_state(&mut client, "conflict");
    destination.assert_restores(&state);
}

#[test]
fn failed_restore_changes_nothing() {
    let destination = TestDestination::directory().encrypted();
    let (server, target) = (destination.server("data").start(), destination.path("new/data"));
    wait_for_state(&mut server.connect(), "archiving");
    insert_megabytes(&mut server.connect(), 1);
    State::archived(&mut server.connect());
    server.stop();
    let (other_key, files) = (destination.key("b"), listing(&destination.path("")));
    assert_fails(destination.restore(&destination.path("data"), &[]), "not empty");
    for (time, message) in [
        ("2001-01-01T00:00:00Z", "oldest"),
        ("2101-01-01T00:00:00Z", "latest"),
        ("noon", "RFC 3339"),
    ] {
        assert_fails(destination.restore(&target, &["--to", time]), message);
    }
    for object in files.iter().filter(|it| it.starts_with("backup/") && !it.ends_with('/')) {
        let (path, name) = (destination.path(object), &object["backup/".len()..]);
        let content = std::fs::read(&path).unwrap();
        std::fs::write(&path, &content[1..]).unwrap();
        assert_fails(destination.tool(&["backup", "verify"]).finish(), name);
        if name.starts_with("chunks") {
            assert_fails(destination.restore(&target, &[]), name);
        }
        std::fs::write(&path, content).unwrap();
    }
    succeeded(destination.tool(&["backup", "rekey", "--newKeyFile", &other_key]).finish());
    assert_fails(destination.restore(&target, &[]), "wrong key");
    succeeded(
        DaemonLaunch::bare(&["backup", "verify", &destination.url, "--backupKeyFile", &other_key])
            .finish(),
    );
    assert_eq!(listing(&destination.path("")), files);
    std::fs::write(destination.path("data/restore.incomplete"), "").unwrap();
    assert_fails(destination.server("data").finish(), "was interrupted");
}

#[test]
fn verification_appears_in_status_and_metrics() {
    let destination = TestDestination::directory();
    let server = destination.server("data").with(&["--httpPort=0"]).start();
    wait_for_state(&mut server.connect(), "archiving");
    succeeded(destination.tool(&["backup", "verify"]).finish());
    wait_for_status(&mut server.connect(), |status| {
        status.get_document("lastVerification").is_ok()
    });
    let address = server.logged(7_100_041)["attr"]["address"].as_str().unwrap().parse().unwrap();
    let metrics = get(address, "GET", "/metrics").body;
    for name in ["healthy", "oldest_restorable_time_seconds", "last_verification_time_seconds"] {
        let value =
            metrics.lines().find_map(|it| it.strip_prefix(&format!("quire_backup_{name} ")));
        assert_ne!(value.unwrap(), "0", "{name}");
    }
}

#[test]
fn rejected_credentials_are_reported_but_not_shown() {
    let Some(destination) = TestDestination::s3() else { return };
    let launch = destination.server("data").variable("AWS_SECRET_ACCESS_KEY", "wrongsecret");
    let server = launch.with(&["-vvvvv"]).start();
    let status = wait_for_state(&mut server.connect(), "failing").to_string();
    assert!(status.contains("SignatureDoesNotMatch"), "{status}");
    server.logged(7_300_005);
    let shown = status + &server.log().lines().concat();
    assert!(!shown.contains("wrongsecret") && !shown.contains(S3Server::KEY_ID), "{shown}");
}
