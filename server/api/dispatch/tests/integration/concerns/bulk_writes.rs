//! Tests that the statements of one command see each other's writes without waiting for commits.

use super::timeouts::{settle, stall};
use quire_bson::{Bson, DateTime, Document, doc};
use quire_in_process::{Rig, first_batch};
use std::time::{Duration, Instant};

/// Returns a server with a collection `db.t`. Commits are stalled through `db.c`.
fn rig(options: &Document) -> Rig {
    let rig = Rig::primary().with_documents([doc! {"_id": 0}]);
    let mut create = doc! {"create": "t"};
    create.extend(options.clone());
    rig.ok("db", create);
    let unique = doc! {"key": {"k": 1}, "name": "k", "unique": true};
    let compound = doc! {"key": {"g": 1, "n": -1}, "name": "g"};
    rig.ok("db", doc! {"createIndexes": "t", "indexes": [unique, compound]});
    rig
}

fn layouts() -> [Document; 4] {
    [
        doc! {},
        doc! {"collation": {"locale": "en", "strength": 2}},
        doc! {"capped": true, "size": 100_000, "max": 12},
        doc! {"clusteredIndex": {"key": {"_id": 1}, "unique": true}},
    ]
}

/// Returns pseudo-random operations on a few documents, so that most depend on earlier ones.
fn operations(count: i32) -> Vec<Document> {
    let mut state = 7_u32;
    let mut below = move |bound: u32| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        i32::try_from((state >> 16) % bound).unwrap()
    };
    let update = |filter: Document, change: Document| {
        doc! {"update": 0, "filter": filter, "updateMods": change}
    };
    let with = |mut operation: Document, flag: &str| {
        operation.insert(flag, true);
        operation
    };
    let operation = |id: i32| {
        let (k, g) = (below(20), below(4));
        match below(10) {
            0 | 1 => doc! {"insert": 0, "document": {"_id": id, "k": k, "g": g, "n": 0}},
            2 | 3 => {
                let change = doc! {"$inc": {"n": 1}, "$setOnInsert": {"_id": id, "g": g}};
                with(update(doc! {"k": k}, change), "upsert")
            }
            4 => update(doc! {"k": k}, doc! {"$set": {"k": below(20)}}),
            5 => update(doc! {"g": g}, doc! {"$set": {"g": below(4)}}),
            6 => with(update(doc! {"g": g}, doc! {"$inc": {"n": 2}}), "multi"),
            7 => update(doc! {"_id": id - k}, doc! {"$inc": {"n": 3}}),
            8 => doc! {"delete": 0, "filter": {"n": {"$gt": g}}},
            _ => doc! {"delete": 0, "filter": {"g": g, "n": {"$gt": 3}}, "multi": true},
        }
    };
    (0..count).map(operation).collect()
}

/// Runs an unordered `bulkWrite` and returns the result of each operation.
fn bulk_write(rig: &Rig, operations: &[Document], concern: Document) -> Vec<Document> {
    let command = doc! {
        "bulkWrite": 1, "ops": operations.to_vec(), "nsInfo": [{"ns": "db.t"}], "ordered": false,
        "writeConcern": concern,
    };
    let mut results = first_batch(&rig.ok("admin", command));
    results.iter_mut().for_each(|result| drop(result.remove("idx")));
    results
}

/// Runs commands while nothing can commit. Fails if they wait for a commit beyond their `wtimeout`.
fn without_commits<T: Send>(rig: &Rig, commands: impl FnOnce(&Rig) -> T + Send) -> T {
    let (stalled, connection) = (stall(rig), rig.connect());
    std::thread::scope(|scope| {
        let running = scope.spawn(move || commands(&connection));
        let deadline = Instant::now() + Duration::from_secs(60);
        while !running.is_finished() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        let is_finished = running.is_finished();
        settle(rig, stalled);
        assert!(is_finished, "a statement waited for a commit");
        running.join().unwrap()
    })
}

fn check_against_serial(
    options: &Document,
    operations: &[Document],
    run: impl FnOnce(&Rig) -> Vec<Document>,
) {
    let (serial, bulk) = (rig(options), rig(options));
    let alone = |operation| bulk_write(&serial, operation, doc! {"w": 1});
    let expected: Vec<Document> = operations.chunks(1).flat_map(alone).collect();
    assert_eq!(run(&bulk), expected, "{options}");
    assert_eq!(bulk.stored("db", "t"), serial.stored("db", "t"), "{options}");
    bulk.check_indexes("db", "t");
}

#[test]
fn statements_do_not_wait_for_commits() {
    let operations = operations(200);
    for options in layouts() {
        check_against_serial(&options, &operations, |rig| {
            without_commits(rig, |rig| bulk_write(rig, &operations, doc! {"w": 1, "wtimeout": 20}))
        });
    }
}

#[test]
fn results_match_serial_execution_while_entries_are_applied() {
    let mut operations = operations(600);
    // This operation makes an index multikey, which changes the catalog.
    operations.insert(300, doc! {"insert": 0, "document": {"_id": -1, "k": 99, "g": [1, 2]}});
    for options in layouts().iter().take(3) {
        check_against_serial(options, &operations, |rig| {
            bulk_write(rig, &operations, doc! {"w": 1})
        });
    }
}

#[test]
fn update_and_delete_commands_do_not_wait_for_commits() {
    let rig = rig(&doc! {});
    let run = |mut command: Document| {
        command.insert("writeConcern", doc! {"w": 1, "wtimeout": 20});
        without_commits(&rig, |rig| rig.ok("db", command)).get_i32("n").unwrap()
    };
    let upsert = |n: i32| doc! {"q": {"k": n % 10}, "u": {"$inc": {"n": 1}}, "upsert": true};
    assert_eq!(run(doc! {"update": "t", "updates": (0..30).map(upsert).collect::<Vec<_>>()}), 30);
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]});
    let deletes = vec![doc! {"q": {"n": 3}, "limit": 1}; 30];
    assert_eq!(run(doc! {"delete": "t", "deletes": deletes}), 10);
}

#[test]
fn time_series_statements_see_earlier_statements() {
    let rig = Rig::primary().with_documents([doc! {"_id": 0}]);
    rig.ok("db", doc! {"create": "t", "timeseries": {"timeField": "at", "metaField": "m"}});
    let point = |n: i32| doc! {"_id": n, "at": DateTime::from_millis(n.into()), "m": n % 2};
    rig.ok("db", doc! {"insert": "t", "documents": (0..6).map(point).collect::<Vec<_>>()});
    let operations = [
        doc! {"insert": 0, "document": point(7)},
        doc! {"update": 0, "filter": {"m": 1}, "updateMods": {"$set": {"m": 2}}, "multi": true},
        doc! {"delete": 0, "filter": {"m": 1}, "multi": true},
        doc! {"delete": 0, "filter": {"m": 2}, "multi": true},
    ];
    let results = bulk_write(&rig, &operations, doc! {"w": 1});
    let counts: Vec<_> = results.iter().map(|result| result.get_i32("n").unwrap()).collect();
    assert_eq!(counts, [1, 4, 0, 4]);
}

#[test]
fn scan_sees_other_clients_write_that_earlier_statement_observed() {
    let rig = rig(&doc! {});
    let stalled = stall(&rig);
    let sequencer = &rig.server.groups().replicated().sequencer;
    let before = sequencer.proposed_position().revision;
    let updates = [doc! {"_id": "stalled 0"}, doc! {"stalled": true, "n": 1}]
        .map(|filter| Bson::from(doc! {"q": filter, "u": {"$inc": {"n": 1}}}));
    let connection = rig.connect();
    std::thread::scope(|scope| {
        let command = doc! {"update": "c", "updates": updates.to_vec()};
        let running = scope.spawn(move || connection.ok("db", command));
        while sequencer.proposed_position().revision == before && !running.is_finished() {
            std::thread::sleep(Duration::from_millis(5));
        }
        std::thread::sleep(Duration::from_millis(50));
        settle(&rig, stalled);
        assert_eq!(running.join().unwrap().get_i32("nModified").unwrap(), 2);
    });
}
