//! Restores give exactly the state of their time. `QUIRE_RESTORES` sets their number.

use super::destination::{State, TestDestination, succeeded, wait_for_state};
use super::workload::{KINDS, write, write_every_kind};
use quire_bson::{Timestamp, doc};
use quire_harness::{
    Connection, DaemonLaunch, Random, TestLogin, copy_directory, env_number, test_file,
};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

#[test]
fn history_with_faults_restores_from_a_directory() {
    check_history(&TestDestination::directory());
}

#[test]
fn history_with_faults_restores_from_s3() {
    if let Some(destination) = TestDestination::s3() {
        check_history(&destination.encrypted());
    }
}

fn check_history(destination: &TestDestination) {
    let mut set = destination.replica_set(3, &["--setParameter=transactionLifetimeLimitSeconds=5"]);
    set.wait_until_all_vote();
    let mut states = vec![State::archived(&mut set.connect(set.primary()))];
    let mut random = Random::new(env_number("QUIRE_SEED", 1));
    let writes =
        start_writer((0..3).map(|slot| set.daemon(slot).port()).collect(), random.branch());
    for round in 0..env_number("QUIRE_RESTORES", 24).next_multiple_of(12) {
        let primary = set.primary();
        match round % 12 {
            1 | 6 => set.kill(primary),
            2 | 8 => {
                let running = set.running();
                (0..3).filter(|slot| !running.contains(slot)).for_each(|slot| set.start(slot));
            }
            3 => {
                _ = set
                    .connect(primary)
                    .reply("admin", doc! { "replSetStepDown": 1, "secondaryCatchUpPeriodSecs": 1 })
            }
            5 => destination.set_reachable(false),
            7 => destination.set_reachable(true),
            9 => _ = set.connect(primary).reply("admin", doc! { "quireBackup": 1 }),
            11 => {
                (0..3).for_each(|slot| set.kill(slot));
                (0..3).for_each(|slot| set.start(slot));
            }
            _ => {}
        }
        let wanted = writes.load(Ordering::Relaxed) + 2 + random.below(KINDS);
        set.wait_until("more writes", |_| writes.load(Ordering::Relaxed) >= wanted);
        std::thread::sleep(random.between(Duration::ZERO, Duration::from_millis(400)));
        states.push(State::of(&mut set.connect(set.primary())));
    }
    drop(writes);
    states.push(State::archived(&mut set.connect(set.primary())));
    states.iter().for_each(|state| destination.assert_restores(state));
    succeeded(destination.tool(&["backup", "verify"]).finish());
}

/// Cycles through all kinds of writes, until the returned count of successes is dropped.
fn start_writer(ports: Vec<u16>, mut random: Random) -> Arc<AtomicUsize> {
    let count = Arc::new(AtomicUsize::new(0));
    let shared = Arc::downgrade(&count);
    std::thread::spawn(move || {
        for port in ports.iter().cycle() {
            let Some(count) = shared.upgrade() else { return };
            let kind = count.load(Ordering::Relaxed) % KINDS;
            if Connection::try_open(*port).is_ok_and(|mut it| write(&mut it, kind, &mut random)) {
                count.fetch_add(1, Ordering::Relaxed);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    });
    count
}

#[test]
fn time_inside_a_large_transaction_restores_none_of_it() {
    let destination = TestDestination::directory();
    let server = destination.server("data").start();
    let mut client = server.connect();
    client.ok("db", doc! { "create": "c" });
    wait_for_state(&mut client, "archiving");
    let id = quire_bson::Binary { subtype: quire_bson::BinarySubtype::Uuid, bytes: vec![1; 16] };
    let session = doc! { "lsid": { "id": id }, "txnNumber": 1_i64, "autocommit": false };
    for at in 0..6 {
        let mut insert = doc! { "insert": "c", "documents": [{ "text": "x".repeat(8 << 20) }] };
        insert.extend(session.clone());
        insert.extend((at == 0).then(|| ("startTransaction".to_owned(), true.into())));
        client.ok("db", insert);
    }
    let reply =
        client.ok("admin", doc! { "commitTransaction": 1 }.into_iter().chain(session).collect());
    let Timestamp { time, increment } = reply.get_timestamp("operationTime").unwrap();
    State::archived(&mut client);
    for (increment, count) in [(increment - 1, 0), (increment, 6)] {
        let data = crate::directory();
        succeeded(destination.restore(data.path(), &["--to", &format!("{time}:{increment}")]));
        let restored = DaemonLaunch::on(data.path()).start();
        assert_eq!(restored.connect().ok("db", doc! { "count": "c" }).get_i32("n").unwrap(), count);
    }
}

/// Never change or remove a fixture. After a format change, add one with
/// `QUIRE_NEW_BACKUP_FIXTURE=name`.
#[test]
fn backups_of_earlier_versions_restore() {
    let fixtures = test_file("system/backup/fixtures");
    if let Ok(name) = std::env::var("QUIRE_NEW_BACKUP_FIXTURE") {
        create_fixture(&fixtures.join(name));
    }
    for fixture in std::fs::read_dir(fixtures).unwrap() {
        let (fixture, destination) =
            (fixture.unwrap().path(), TestDestination::directory().encrypted());
        copy_directory(&fixture, &destination.path("backup"));
        succeeded(destination.tool(&["backup", "verify"]).finish());
        for line in std::fs::read_to_string(fixture.join("expected.txt")).unwrap().lines() {
            let ((time, hash), data) = (line.split_once(' ').unwrap(), crate::directory());
            succeeded(destination.restore(data.path(), &["--to", time]));
            let server = DaemonLaunch::on(data.path()).with(&["--auth"]).start();
            let mut client = server.connect();
            client.log_in(TestLogin::of_user("root", "password")).unwrap();
            assert_eq!(database_hash(&mut client), hash);
            assert!(client.ok("shop", doc! { "validate": "orders" }).get_bool("valid").unwrap());
        }
    }
}

fn create_fixture(path: &Path) {
    let (destination, mut random) = (TestDestination::directory().encrypted(), Random::new(1));
    let (set, mut expected) = (destination.replica_set(1, &[]), String::new());
    let mut client = set.connect(0);
    client.ok("admin", doc! { "createUser": "root", "pwd": "password", "roles": ["root"] });
    for _ in 0..2 {
        client.ok("admin", doc! { "quireBackup": 1 });
        write_every_kind(&mut client, &mut random);
        expected +=
            &format!("{} {}\n", State::archived(&mut client).time(), database_hash(&mut client));
    }
    drop(set);
    copy_directory(&destination.path("backup"), path);
    std::fs::write(path.join("expected.txt"), expected).expect("a file");
}

fn database_hash(client: &mut Connection) -> String {
    client.ok("shop", doc! { "dbHash": 1 }).get_str("md5").expect("a hash").to_owned()
}
