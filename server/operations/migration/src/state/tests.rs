//! Pins the stored format of a migration's records. The fixtures are in the format of release 1.0,
//! which later releases must still read.

use super::*;
use quire_bson::doc;

/// Decodes a record, and asserts that encoding it again gives the same bytes.
fn round_trip<T: Serialize + DeserializeOwned>(id: &str, fixture: &Document) -> T {
    let stored = DocBuf::from(fixture);
    let record = decode(stored.as_raw()).unwrap();
    assert_eq!(build_record(id, &encode(&record).unwrap()).as_bytes(), stored.as_bytes());
    record
}

#[test]
fn state_keeps_its_stored_format() {
    let fixture = doc! {
        "_id": "state",
        "id": ObjectId::from_bytes([7; 12]),
        "version": 4_i64,
        "sealed_uri": { "key_id": "AQID", "ciphertext": "BAUG" },
        "source_hosts": "host:27017",
        "is_one_time_copy": false,
        "filter": { "include": ["shop"], "exclude": ["shop.tmp*"] },
        "own_principals": ["user admin.root"],
        "phase": "cuttingOver",
        "is_started": true,
        "stopped": "an error",
        "recopy": ["shop.orders"],
        "verifying": [{ "ns": "shop.orders", "command": { "find": "orders" } }],
        "verification": { "differenceCount": 0_i64 },
        "cutover": { "lock": true, "force": false, "keeps_way_back": true },
        "cutover_deadline_millis": 30_000_i64,
        "cutover_error": null,
        "pause_millis": 12_i64,
        "may_unlock": false,
        "switched_at": { "index": 9_i64, "term": 2_i64, "step": 1_i64 },
    };

    let state: MigrationState = round_trip(MigrationState::RECORD.id, &fixture);
    assert_eq!(state.phase, Phase::CuttingOver);
}

#[test]
fn progress_keeps_its_stored_format() {
    let last_id = doc! { "_id": 5 };
    let bytes = DocBuf::from(&last_id).into_bytes();
    let fixture = doc! {
        "_id": "progress",
        "position": Timestamp { time: 100, increment: 2 },
        "is_listed": true,
        "has_completed_copy": false,
        "stale": ["shop.orders"],
        "pending": [[3_i64, 5_i64], [8_i64, 9_i64]],
        "copied_through": Binary { subtype: BinarySubtype::Generic, bytes },
        "has_remote_position": false,
        "caught_up_version": 1_i64,
        "copied_bytes": 2_i64,
        "total_bytes": 3_i64,
        "changes": 4_i64,
        "lag_millis": 5_i64,
        "started_millis": 6_i64,
        "updated_millis": 7_i64,
        "retrying": "an error",
    };

    let progress: MigrationProgress = round_trip(MigrationProgress::RECORD.id, &fixture);
    assert_eq!(progress.last_copied_id().unwrap().to_document(), last_id);
    assert!(progress.is_pending(CollectionId(4)));
    assert!(!progress.is_pending(CollectionId(5)));
}

#[test]
fn phases_keep_their_stored_names() {
    for (phase, name) in [
        (Phase::Following, "following"),
        (Phase::CuttingOver, "cuttingOver"),
        (Phase::Aborting, "aborting"),
        (Phase::Switched, "switched"),
        (Phase::CatchingUp, "catchingUp"),
        (Phase::Returning, "returning"),
        (Phase::Unblocking, "unblocking"),
        (Phase::Returned, "returned"),
        (Phase::Finishing, "finishing"),
    ] {
        assert_eq!(encode(&phase).unwrap().as_str(), Some(name));
    }
}

#[test]
fn copy_queue_keeps_order_and_merges_consecutive_ids() {
    let ids = [3, 4, 5, 9].map(CollectionId);
    let mut progress = MigrationProgress::default();
    for id in ids {
        progress.push_pending(id);
    }
    assert_eq!(progress.pending.len(), 2);

    for id in ids {
        assert_eq!(progress.first_pending(), Some(id));
        progress.set_last_copied_id(DocBuf::from(&doc! { "_id": 1 }));
        progress.pop_pending();
        assert!(progress.last_copied_id().is_none());
    }
    assert_eq!(progress.first_pending(), None);
}
