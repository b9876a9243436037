//! Forced reconfiguration after the loss of a majority.

use quire_bson::{Document, doc};
use quire_harness::{TestReplicaSet, failure, members_of};
use quire_protocol::MessageFlags;

fn discarded_entries(set: &TestReplicaSet, slot: usize) -> Vec<Vec<i64>> {
    let Ok(files) = std::fs::read_dir(set.data(slot).join("discarded")) else { return Vec::new() };
    let positions = |path: std::path::PathBuf| {
        let mut bytes = &std::fs::read(path).expect("readable")[..];
        let mut found = Vec::new();
        while !bytes.is_empty() {
            let entry = Document::from_reader(&mut bytes).expect("concatenated BSON documents");
            found.push(entry.get_i64("index").expect("a position"));
        }
        found
    };
    files.flatten().map(|file| positions(file.path())).collect()
}

fn with_only(set: &TestReplicaSet, slot: usize, kept: &[usize]) -> Document {
    let mut config = set.config(slot);
    let hosts: Vec<String> = kept.iter().map(|slot| set.host(*slot)).collect();
    let mut members = members_of(&config);
    members.retain(|member| {
        let host = member.get_str("host").expect("a host");
        hosts.iter().any(|kept| kept == host)
    });
    config.insert("members", members);
    config
}

#[test]
fn forced_reconfig_discards_entries_survivor_lacks() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 3);
    let survivor = set.secondaries()[0];
    let other = set.secondaries()[1];
    set.kill(survivor);
    set.insert(primary, 10..20, 2);
    set.kill(primary);
    set.kill(other);
    set.start(survivor);
    set.wait_for_state(survivor, "SECONDARY");

    let version = set.config(survivor).get_i32("version").expect("a version");
    let config = with_only(&set, survivor, &[survivor]);
    let id = members_of(&config)[0].get_i32("_id").expect("an id");
    let mut connection = set.connect(survivor);
    let (code, _) = connection.fails("admin", doc! { "replSetReconfig": config.clone() });
    assert_eq!(code, 10107, "a reconfiguration without force requires a primary");
    connection.ok("admin", doc! { "replSetReconfig": config, "force": true });
    assert_eq!(set.primary(), survivor);
    let forced = set.config(survivor);
    assert!(forced.get_i32("version").expect("a version") > version + 1, "{forced}");
    assert_eq!(members_of(&forced)[0].get_i32("_id").ok(), Some(id));
    assert_eq!(set.count_on(survivor), 10);
    set.insert(survivor, 100..101, 1);

    // Restart the other members and add them back one at a time.
    for (id, back) in [(20, primary), (21, other)] {
        set.start(back);
        let host = set.host(back);
        let reply = set.reconfigure(survivor, |config| {
            let mut members = members_of(config);
            members.push(doc! { "_id": id, "host": host });
            config.insert("members", members);
        });
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
        set.wait_for_state(back, "SECONDARY");
        set.wait_for_count(back, 11);
        let files = discarded_entries(&set, back);
        assert!(
            files.iter().any(|entries| !entries.is_empty()),
            "no discarded entries were saved: {files:?}"
        );
    }
}

#[test]
fn ahead_and_partitioned_members_follow_forced_config() {
    let mut set = TestReplicaSet::started(5);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 5);
    let others = set.secondaries();
    let [survivor, ahead, lost, gone] = others[..] else { panic!("{others:?}") };
    set.kill(survivor);
    set.insert(primary, 10..20, 4);
    // The primary appends one more entry, which no other member receives.
    for slot in [lost, gone, ahead] {
        set.pause(slot);
    }
    let mut writer = set.connect(primary);
    let insert = doc! { "insert": "kept", "documents": [{ "_id": 99 }] };
    writer.send("test", insert, MessageFlags::NONE, None).expect("it is sent");
    let reply = writer.receive().expect("an answer");
    assert!(
        failure(&reply.body().to_document()).is_some(),
        "no other member could acknowledge the write"
    );
    set.pause(primary);
    for slot in [lost, gone] {
        set.resume(slot);
        set.kill(slot);
    }
    set.resume(ahead);
    set.start(survivor);
    set.wait_for_state(survivor, "SECONDARY");
    assert_eq!(set.count_on(ahead), 20);

    let config = with_only(&set, survivor, &[survivor, ahead, primary]);
    set.admin(survivor, doc! { "replSetReconfig": config, "force": true });
    assert_eq!(set.primary(), survivor);
    assert_eq!(set.count_on(survivor), 10);
    set.wait_for_state(ahead, "SECONDARY");
    set.wait_for_count(ahead, 10);
    // The new primary (`survivor`) and one other member form a majority while the old primary is
    // paused.
    set.insert(survivor, 100..105, 2);
    set.resume(primary);
    set.wait_for_count(primary, 15);
    set.wait_for_state(primary, "SECONDARY");
    set.insert(survivor, 105..106, 3);
    set.wait_until_all_vote();
    set.wait_until_equal();
    for slot in [ahead, primary] {
        let files = discarded_entries(&set, slot);
        let [entries] = &files[..] else { panic!("{}: {files:?}", set.host(slot)) };
        assert!(entries.is_sorted_by(|one, next| one + 1 == *next), "{entries:?}");
        assert!(!entries.is_empty());
    }
    assert_eq!(discarded_entries(&set, survivor), Vec::<Vec<i64>>::new());

    set.kill(survivor);
    let next = set.primary();
    assert_eq!(set.count_on(next), 16);
    set.insert(next, 200..201, 2);
}

#[test]
fn interrupted_force_is_completed() {
    let set = TestReplicaSet::started_with(3, &["--setParameter", "enableTestCommands=1"], |_| ());
    let primary = set.wait_until_healthy();
    let config = set.config(primary);
    let version = config.get_i32("version").expect("a version");

    // The command's time runs out while the new term is being synced.
    let slow_log = doc! { "target": "log", "action": "delay", "delayMS": 2_000 };
    set.admin(
        primary,
        doc! { "configureFailPoint": "quireDisk", "mode": { "times": 2 }, "data": slow_log },
    );
    let force = doc! { "replSetReconfig": config, "force": true, "maxTimeMS": 1_900 };
    assert_eq!(set.connect(primary).fails("admin", force).0, 50);

    set.wait_until("the forced configuration is installed", |set| {
        set.hello(primary).get_i32("setVersion").is_ok_and(|now| now > version)
    });
    set.insert(set.primary(), 0..1, 3);
}
