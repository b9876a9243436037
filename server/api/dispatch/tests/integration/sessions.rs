//! Logical sessions.

use quire_bson::{Binary, BinarySubtype, Bson, DateTime, Document, doc};
use quire_documents::SessionKey;
use quire_in_process::{Rig, block_on, first_batch};
use quire_memory::Tenant;
use quire_replset::set::{PeerNotice, SessionUse, SessionUses};
use quire_request::lsid::ANONYMOUS_UID;
use quire_transactions::sessions::Sessions;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

fn key(n: u8) -> SessionKey {
    SessionKey { id: [n; 16], user: ANONYMOUS_UID }
}

fn uuid(n: u8) -> Binary {
    Binary { subtype: BinarySubtype::Uuid, bytes: vec![n; 16] }
}

fn lsid(n: u8) -> Document {
    doc! {"id": uuid(n)}
}

fn use_session(rig: &Rig, n: u8) {
    rig.ok("admin", doc! {"ping": 1, "lsid": lsid(n)});
}

fn refresh(rig: &Rig) {
    block_on(rig.server.session_upkeep().refresh_sessions()).unwrap();
}

fn stored(rig: &Rig) -> Vec<u8> {
    ids(&rig.stored("config", "system.sessions"))
}

fn ids(documents: &[Document]) -> Vec<u8> {
    let id = |doc: &Document| match doc.get_document("_id").unwrap().get("id") {
        Some(Bson::Binary(id)) => id.bytes[0],
        other => panic!("{other:?}"),
    };
    documents.iter().map(id).collect()
}

fn open_cursor(rig: &Rig, n: u8, no_timeout: bool) -> i64 {
    let documents = [doc! {"_id": 1}, doc! {"_id": 2}, doc! {"_id": 3}];
    rig.run("db", doc! {"insert": "c", "documents": documents.to_vec()});
    let find = doc! {
        "find": "c", "batchSize": 1, "noCursorTimeout": no_timeout, "lsid": lsid(n),
    };
    rig.ok("db", find).get_document("cursor").unwrap().get_i64("id").unwrap()
}

fn open_cursors(rig: &Rig) -> u64 {
    rig.server.cursors().counts().open
}

#[test]
fn session_cache_is_bounded() {
    let sessions = Sessions::new(1, usize::MAX);
    sessions.touch(&key(1), 1_000).unwrap();
    let refused = sessions.touch(&key(2), 1_000).unwrap_err();
    assert_eq!(refused.code().number(), 261);
    sessions.touch(&key(1), 2_000).unwrap();
}

#[test]
fn full_session_cache_evicts_the_heaviest_database() {
    const CAPACITY: usize = 4000;
    let sessions = Sessions::new(CAPACITY, usize::MAX);
    let mut keys = (0_u32..).map(|number| {
        let mut key = key(0);
        key.id[..4].copy_from_slice(&number.to_be_bytes());
        key
    });

    for database in 1..=100 {
        let is_added = |key: &_| sessions.touch(key, 1_000).is_ok();
        let fill = || keys.by_ref().take_while(is_added).count();
        let added = Tenant::of_database(&database.to_string()).enter(fill);
        assert!(added >= CAPACITY / 4 / database, "database {database} got {added}");
        assert!(sessions.count() <= CAPACITY);
    }
}

#[test]
fn refresh_stores_used_and_removes_ended_sessions() {
    for rig in [Rig::primary(), Rig::new()] {
        refresh(&rig);
        assert!(rig.collection("config", "system.sessions").is_none());
        use_session(&rig, 1);
        use_session(&rig, 2);
        refresh(&rig);
        assert_eq!(stored(&rig), [1, 2]);
        rig.host.advance(MINUTE);
        use_session(&rig, 2);
        rig.ok("admin", doc! {"endSessions": [lsid(1)]});
        refresh(&rig);
        let documents = rig.stored("config", "system.sessions");
        assert_eq!(ids(&documents), [2]);
        let id = documents[0].get_document("_id").unwrap();
        assert_eq!(id.keys().collect::<Vec<_>>(), ["id", "uid"]);
        let now = DateTime::from_millis(rig.server.now_millis());
        assert_eq!(documents[0].get("lastUse"), Some(&Bson::DateTime(now)));
    }
}

#[test]
fn ttl_index_follows_session_timeout() {
    let rig = Rig::primary();
    use_session(&rig, 1);
    refresh(&rig);
    let indexes = rig.ok("config", doc! {"listIndexes": "system.sessions"});
    let index = &first_batch(&indexes)[1];
    assert_eq!(index.get_str("name").unwrap(), "lsidTTLIndex");
    assert_eq!(index.get_document("key").unwrap(), &doc! {"lastUse": 1});
    assert_eq!(index.get_i32("expireAfterSeconds").unwrap(), 1800);
    let change = doc! {"name": "lsidTTLIndex", "expireAfterSeconds": 60};
    rig.ok("config", doc! {"collMod": "system.sessions", "index": change});
    use_session(&rig, 1);
    refresh(&rig);
    rig.host.advance(29 * MINUTE);
    block_on(rig.server.delete_expired()).unwrap();
    assert_eq!(stored(&rig), [1]);
    rig.host.advance(2 * MINUTE);
    block_on(rig.server.delete_expired()).unwrap();
    assert_eq!(stored(&rig), [] as [u8; 0]);
}

#[test]
fn dropped_collection_and_index_are_recreated() {
    let rig = Rig::primary();
    use_session(&rig, 1);
    refresh(&rig);
    rig.ok("config", doc! {"drop": "system.sessions"});
    use_session(&rig, 1);
    refresh(&rig);
    assert_eq!(stored(&rig), [1]);
    rig.ok("config", doc! {"dropIndexes": "system.sessions", "index": "lsidTTLIndex"});
    rig.host.advance(MINUTE);
    use_session(&rig, 1);
    refresh(&rig);
    let indexes = rig.ok("config", doc! {"listIndexes": "system.sessions"});
    assert_eq!(first_batch(&indexes).len(), 2);
}

#[test]
fn refresh_stores_sessions_of_other_members() {
    let rig = Rig::primary();
    use_session(&rig, 1);
    refresh(&rig);
    let seen = rig.server.sessions().remote_reported.generation();
    let at_millis = rig.server.now_millis();
    let used = vec![SessionUse { session: key(2), at_millis }];
    rig.server.on_peer_notice(PeerNotice::Sessions(SessionUses { used, ended: vec![key(1)] }));
    block_on(rig.server.sessions().remote_reported.changed_since(seen));
    refresh(&rig);
    assert_eq!(stored(&rig), [2]);
    assert_eq!(rig.server.sessions().count(), 0, "a remote session must not enter the local cache");
}

#[test]
fn failed_refresh_keeps_changes() {
    let rig = Rig::secondary();
    use_session(&rig, 1);
    assert!(block_on(rig.server.session_upkeep().refresh_sessions()).is_err());
    assert_eq!(rig.server.sessions().take_changes().used.len(), 1);
}

#[test]
fn stored_sessions_without_cursors_are_evicted() {
    let rig = Rig::primary();
    open_cursor(&rig, 1, false);
    let limit = rig.server.parameters().sessions_max() / 2;
    let now = rig.server.now_millis();
    refresh(&rig);
    for n in 0..limit {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&(n as u64).to_be_bytes());
        let key = SessionKey { id, user: ANONYMOUS_UID };
        rig.server.sessions().touch(&key, now).unwrap();
    }
    rig.server.sessions().take_changes();
    refresh(&rig);
    assert_eq!(rig.server.sessions().count(), 1);
    assert_eq!(open_cursors(&rig), 1);
}

#[test]
fn list_sessions_filters_by_user() {
    let rig = Rig::primary();
    let other = Binary { subtype: BinarySubtype::Generic, bytes: vec![7; 32] };
    use_session(&rig, 1);
    rig.ok("admin", doc! {"ping": 1, "lsid": {"id": uuid(2), "uid": other}});
    refresh(&rig);
    let list = |options: Document| {
        let pipeline = vec![doc! {"$listSessions": options}, doc! {"$sort": {"_id.id": 1}}];
        doc! {"aggregate": "system.sessions", "pipeline": pipeline, "cursor": {}}
    };
    let local = |options: Document| {
        let pipeline = vec![doc! {"$listLocalSessions": options}];
        doc! {"aggregate": 1, "pipeline": pipeline, "cursor": {}}
    };
    let other_user = vec![doc! {"user": "u", "db": "admin"}];
    for (options, expected) in [
        (doc! {}, vec![1]),
        (doc! {"users": []}, vec![1]),
        (doc! {"allUsers": true}, vec![1, 2]),
        (doc! {"users": other_user.clone()}, vec![]),
    ] {
        let listed = first_batch(&rig.ok("config", list(options.clone())));
        assert_eq!(ids(&listed), expected, "{options}");
        let listed = first_batch(&rig.ok("admin", local(options.clone())));
        assert_eq!(ids(&listed), expected, "{options}");
    }
    for (options, code) in [
        (doc! {"allUsers": true, "users": other_user}, 12),
        (doc! {"users": [{"user": "u"}]}, 40414),
        (doc! {"users": [1]}, 14),
        (doc! {"allUsers": 1}, 14),
        (doc! {"foo": 1}, 40415),
    ] {
        assert_eq!(rig.rejected("config", list(options.clone())).0, code, "{options}");
    }
    let pipeline = vec![doc! {"$listSessions": {}}];
    let elsewhere = doc! {"aggregate": "c", "pipeline": pipeline, "cursor": {}};
    assert_eq!(rig.rejected("db", elsewhere).0, 73);
}

#[test]
fn idle_session_expires_with_its_cursors() {
    let rig = Rig::new();
    open_cursor(&rig, 1, true);
    open_cursor(&rig, 2, true);
    rig.host.advance(29 * MINUTE);
    use_session(&rig, 2);
    rig.host.advance(2 * MINUTE);
    rig.server.expire_idle();
    assert_eq!((open_cursors(&rig), rig.server.sessions().count()), (1, 1));
}

#[test]
fn remote_session_use_keeps_cursors_open() {
    let rig = Rig::primary();
    open_cursor(&rig, 1, false);
    open_cursor(&rig, 2, false);
    rig.host.advance(29 * MINUTE);
    let at_millis = rig.server.now_millis();
    let used = vec![SessionUse { session: key(1), at_millis }];
    rig.server.on_peer_notice(PeerNotice::Sessions(SessionUses { used, ended: Vec::new() }));
    refresh(&rig);
    rig.host.advance(2 * MINUTE);
    rig.server.expire_idle();
    assert_eq!(open_cursors(&rig), 1);
    assert!(rig.server.sessions().contains(&key(1)));
}

#[test]
fn session_cursor_timeout_is_opt_in() {
    let rig = Rig::new();
    rig.ok("admin", doc! {"setParameter": 1, "cursorTimeoutMillis": 1_i64});
    open_cursor(&rig, 1, false);
    std::thread::sleep(Duration::from_millis(5));
    rig.server.expire_idle();
    assert_eq!(open_cursors(&rig), 1);
    rig.ok("admin", doc! {"setParameter": 1, "enableTimeoutOfInactiveSessionCursors": true});
    open_cursor(&rig, 1, true);
    rig.server.expire_idle();
    assert_eq!(open_cursors(&rig), 1);
}

#[test]
fn session_jobs_are_counted() {
    let rig = Rig::primary();
    use_session(&rig, 1);
    refresh(&rig);
    let status = rig.ok("admin", doc! {"serverStatus": 1});
    let cache = status.get_document("logicalSessionRecordCache").unwrap();
    assert_eq!(cache.get_i32("activeSessionsCount").unwrap(), 1);
    assert_eq!(cache.get_i32("sessionsCollectionJobCount").unwrap(), 1);
    assert_eq!(cache.get_i32("lastSessionsCollectionJobEntriesRefreshed").unwrap(), 1);
}
