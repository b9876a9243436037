//! Tests of change streams from the client's perspective. They run on a single-node replica set,
//! whose log works the same way as that of a multi-node set.

mod catch_up;
mod images;
mod invalidation;
mod large_descriptions;
mod large_transactions;
mod transactions;

use quire_bson::{Bson, DateTime, Document, Timestamp, doc};
use quire_in_process::Rig;
use quire_replset::set::AdvertisedAddress;
use quire_tasks::{Task, TaskHandle};

struct Watcher<'a> {
    rig: &'a Rig,
    database: &'static str,
    collection: String,
    id: i64,
    token: Document,
    first: Vec<Document>,
}

impl<'a> Watcher<'a> {
    fn open(rig: &'a Rig, on: impl Into<Bson>, options: Document) -> Watcher<'a> {
        Watcher::through(rig, ("db", on.into()), options, &[])
    }

    #[track_caller]
    fn through(
        rig: &'a Rig,
        (database, on): (&'static str, Bson),
        options: Document,
        stages: &[Document],
    ) -> Watcher<'a> {
        let mut pipeline = vec![doc! {"$changeStream": options}];
        pipeline.extend_from_slice(stages);
        let command = doc! {"aggregate": on, "pipeline": pipeline, "cursor": {}};
        let reply = rig.ok(database, command);
        let cursor = reply.get_document("cursor").unwrap();
        let (_, collection) = cursor.get_str("ns").unwrap().split_once('.').unwrap();
        Watcher {
            rig,
            database,
            collection: collection.to_owned(),
            id: cursor.get_i64("id").unwrap(),
            token: cursor.get_document("postBatchResumeToken").unwrap().clone(),
            first: events(cursor.get_array("firstBatch").unwrap()),
        }
    }

    fn get_more(&self, size: i32, millis: i32) -> Document {
        doc! {
            "getMore": self.id, "collection": &self.collection, "batchSize": size,
            "maxTimeMS": millis,
        }
    }

    #[track_caller]
    fn next(&mut self, size: i32) -> Vec<Document> {
        let reply = self.rig.ok(self.database, self.get_more(size, 1));
        let cursor = reply.get_document("cursor").unwrap();
        self.id = cursor.get_i64("id").unwrap();
        self.token = cursor.get_document("postBatchResumeToken").unwrap().clone();
        events(cursor.get_array("nextBatch").unwrap())
    }

    #[track_caller]
    fn all(&mut self) -> Vec<Document> {
        let mut all = std::mem::take(&mut self.first);
        while self.id != 0 {
            let batch = self.next(3);
            if batch.is_empty() {
                break;
            }
            all.extend(batch);
        }
        all
    }

    fn names(&mut self) -> Vec<String> {
        self.all().iter().map(name).collect()
    }
}

fn events(batch: &[Bson]) -> Vec<Document> {
    batch.iter().map(|event| event.as_document().unwrap().clone()).collect()
}

fn name(event: &Document) -> String {
    event.get_str("operationType").unwrap().to_owned()
}

fn update(rig: &Rig, id: i32, change: impl Into<Bson>) {
    let change: Bson = change.into();
    rig.ok("db", doc! {"update": "c", "updates": [{"q": {"_id": id}, "u": change}]});
}

fn insert(rig: &Rig, collection: &str, ids: impl IntoIterator<Item = i32>) {
    let documents: Vec<Document> = ids.into_iter().map(|id| doc! {"_id": id}).collect();
    rig.ok("db", doc! {"insert": collection, "documents": documents});
}

fn delete(rig: &Rig, id: i32) {
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {"_id": id}, "limit": 1}]});
}

fn plain(events: &[Document]) -> Vec<Document> {
    let strip = |event: &Document| {
        let mut event = event.clone();
        for field in ["_id", "clusterTime", "wallTime", "ns"] {
            assert!(event.remove(field).is_some(), "{field} of {event}");
        }
        event
    };
    events.iter().map(strip).collect()
}

#[test]
fn standalone_rejects_change_streams() {
    for on in [Bson::from("c"), 1.into()] {
        let watch = doc! {"aggregate": on, "pipeline": [{"$changeStream": {}}], "cursor": {}};
        let refused = Rig::new().rejected("db", watch);
        let says = "The $changeStream stage is only supported on replica sets";
        assert_eq!(refused, (40573, says.to_owned()));
    }
}

#[test]
fn changes_are_reported_once_in_order() {
    for rig in [Rig::primary(), Rig::single_node(AdvertisedAddress::Nowhere)] {
        insert(&rig, "c", [0]);
        let mut watcher = Watcher::open(&rig, "c", doc! {});
        assert!(watcher.first.is_empty(), "earlier changes are not reported");
        // A pipeline update is reported as a diff only if the diff is shorter than the document.
        let first = doc! {"_id": 1, "a": [1, 2, 3], "text": "x".repeat(100)};
        rig.ok("db", doc! {"insert": "c", "documents": [&first, {"_id": 2}]});
        insert(&rig, "other", [7]);
        update(&rig, 1, doc! {"$set": {"b.c": 5}, "$pop": {"a": 1}});
        let stages = [doc! {"$unset": "b"}, doc! {"$set": {"a": [1]}}];
        update(&rig, 1, stages.map(Bson::from).to_vec());
        update(&rig, 1, doc! {"x": 1});
        delete(&rig, 1);
        let received = watcher.all();
        let key = doc! {"_id": 1};
        let expected = [
            doc! {
                "operationType": "insert", "fullDocument": &first, "documentKey": &key,
            },
            doc! {
                "operationType": "insert", "fullDocument": {"_id": 2}, "documentKey": {"_id": 2},
            },
            doc! {
                "operationType": "update", "documentKey": &key,
                "updateDescription": {
                    "updatedFields": {"a": [1, 2], "b": {"c": 5}}, "removedFields": [],
                    "truncatedArrays": [],
                },
            },
            doc! {
                "operationType": "update", "documentKey": &key,
                "updateDescription": {
                    "updatedFields": {}, "removedFields": ["b"],
                    "truncatedArrays": [{"field": "a", "newSize": 1}],
                },
            },
            doc! {
                "operationType": "replace", "fullDocument": {"_id": 1, "x": 1},
                "documentKey": &key,
            },
            doc! {"operationType": "delete", "documentKey": &key},
        ];
        assert_eq!(plain(&received), expected);
        assert_eq!(received[0].get_document("ns").unwrap(), &doc! {"db": "db", "coll": "c"});
        let token = |event: &Document| {
            event.get_document("_id").unwrap().get_str("_data").unwrap().to_owned()
        };
        assert!(
            received.windows(2).all(|pair| token(&pair[0]) < token(&pair[1])),
            "resume tokens are ordered"
        );
        assert!(watcher.all().is_empty());
    }
}

#[test]
fn stream_resumes_from_any_token() {
    let rig = Rig::primary();
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    let start = watcher.token.clone();
    insert(&rig, "c", 1..=6);
    insert(&rig, "other", [7]);
    let all = watcher.all();
    assert_eq!(all.len(), 6);
    let tokens = [start, watcher.token.clone()].into_iter();
    let tokens = tokens.chain(all.iter().map(|event| event.get_document("_id").unwrap().clone()));
    for (token, skipped) in tokens.zip([0, 6, 1, 2, 3, 4, 5, 6]) {
        for option in ["resumeAfter", "startAfter"] {
            let mut resumed = Watcher::open(&rig, "c", doc! {option: &token});
            assert_eq!(resumed.all(), all[skipped..], "{option} {token}");
        }
    }
    let third = all[2].get_timestamp("clusterTime").unwrap();
    let mut since = Watcher::open(&rig, "c", doc! {"startAtOperationTime": third});
    assert_eq!(since.all(), all[2..]);
}

#[test]
fn batch_has_post_batch_resume_token() {
    let rig = Rig::primary();
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", 1..=3);
    let two = watcher.next(2);
    assert_eq!(
        &watcher.token,
        two[1].get_document("_id").unwrap(),
        "a partial batch resumes after its last event"
    );
    assert_eq!(watcher.next(2).len(), 1);
    let before = watcher.token.clone();
    insert(&rig, "other", [1]);
    assert!(watcher.next(2).is_empty());
    let data = |token: &Document| token.get_str("_data").unwrap().to_owned();
    assert!(
        data(&watcher.token) > data(&before),
        "the token of an idle stream advances with the log"
    );
}

#[test]
fn empty_first_batch_has_resume_token() {
    let rig = Rig::primary();
    let command = doc! {
        "aggregate": "c", "pipeline": [{"$changeStream": {}}], "cursor": {"batchSize": 0},
    };
    let reply = rig.ok("db", command);
    let cursor = reply.get_document("cursor").unwrap();
    let token = cursor.get_document("postBatchResumeToken").unwrap();
    insert(&rig, "c", [1]);
    assert_eq!(Watcher::open(&rig, "c", doc! {"resumeAfter": token}).names(), ["insert"]);
}

#[test]
fn later_stages_apply_to_events() {
    let rig = Rig::primary();
    let stages = [
        doc! {"$match": {"operationType": "insert", "documentKey._id": {"$gt": 1}}},
        doc! {"$project": {"id": "$documentKey._id"}},
    ];
    let mut watcher = Watcher::through(&rig, ("db", "c".into()), doc! {}, &stages);
    insert(&rig, "c", 1..=3);
    let ids: Vec<i32> = watcher.all().iter().map(|event| event.get_i32("id").unwrap()).collect();
    assert_eq!(ids, [2, 3]);
    let mut blind =
        Watcher::through(&rig, ("db", "c".into()), doc! {}, &[doc! {"$project": {"_id": 0}}]);
    assert!(blind.next(1).is_empty());
    insert(&rig, "c", [4]);
    let reply = rig.run("db", blind.get_more(1, 1));
    assert_eq!(reply.get_i32("code").unwrap(), 280);
    let labels = reply.get_array("errorLabels").unwrap();
    assert_eq!(labels, &[Bson::from("NonResumableChangeStreamError")]);
}

#[test]
fn later_stages_use_request_collation() {
    let rig = Rig::primary();
    let stages = [doc! {"$changeStream": {}}, doc! {"$match": {"fullDocument.name": "quire"}}];
    let mut found = Vec::new();
    for collation in [None, Some(doc! {"locale": "en", "strength": 2})] {
        let mut command = doc! {
            "aggregate": "c", "pipeline": stages.to_vec(), "cursor": {}, "comment": "by name",
        };
        command.extend(collation.map(|collation| ("collation".to_owned(), collation.into())));
        let reply = rig.ok("db", command);
        let id = reply.get_document("cursor").unwrap().get_i64("id").unwrap();
        rig.ok("db", doc! {"insert": "c", "documents": [{"name": "Quire"}]});
        let more = doc! {"getMore": id, "collection": "c", "maxTimeMS": 1};
        let reply = rig.ok("db", more);
        let cursor = reply.get_document("cursor").unwrap();
        found.push(cursor.get_array("nextBatch").unwrap().len());
    }
    assert_eq!(found, [0, 1]);
}

#[test]
fn update_lookup_returns_current_document() {
    let rig = Rig::primary();
    insert(&rig, "c", [1, 2]);
    let mut watcher = Watcher::open(&rig, "c", doc! {"fullDocument": "updateLookup"});
    update(&rig, 1, doc! {"$set": {"a": 1}});
    update(&rig, 1, doc! {"$set": {"a": 2}});
    update(&rig, 2, doc! {"$set": {"a": 1}});
    delete(&rig, 2);
    let received = watcher.all();
    let documents: Vec<_> =
        received.iter().map(|event| event.get("fullDocument").cloned()).collect();
    let now = Some(Bson::from(doc! {"_id": 1, "a": 2}));
    assert_eq!(documents, [now.clone(), now, Some(Bson::Null), None]);
}

#[test]
fn database_and_cluster_wide_streams() {
    let rig = Rig::primary();
    let mut database = Watcher::open(&rig, 1, doc! {});
    let whole = doc! {"allChangesForCluster": true};
    let mut deployment = Watcher::through(&rig, ("admin", 1.into()), whole, &[]);
    insert(&rig, "c", [1]);
    rig.ok("elsewhere", doc! {"insert": "c", "documents": [{"_id": 1}]});
    rig.ok("config", doc! {"insert": "c", "documents": [{"_id": 1}]});
    rig.ok("db", doc! {"drop": "c"});
    assert_eq!(database.names(), ["insert", "drop"]);
    let received = deployment.all();
    let from: Vec<&str> = received
        .iter()
        .map(|event| event.get_document("ns").unwrap().get_str("db").unwrap())
        .collect();
    assert_eq!(from, ["db", "elsewhere", "db"]);
}

#[test]
fn expanded_events_report_ddl() {
    let rig = Rig::primary();
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    let mut others = Watcher::open(&rig, 1, doc! {});
    rig.ok("db", doc! {"create": "c", "capped": true, "size": 4096});
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    rig.ok("db", doc! {"collMod": "c", "index": {"name": "a_1", "hidden": true}});
    rig.ok("db", doc! {"dropIndexes": "c", "index": "a_1"});
    insert(&rig, "c", [1]);
    let received = watcher.all();
    let names: Vec<String> = received.iter().map(name).collect();
    assert_eq!(names, ["create", "createIndexes", "modify", "dropIndexes", "insert"]);
    let described = |n: usize| received[n].get_document("operationDescription").unwrap();
    let id_index = doc! {"v": 2, "key": {"_id": 1}, "name": "_id_"};
    assert_eq!(described(0), &doc! {"capped": true, "size": 4096, "idIndex": id_index});
    assert_eq!(described(1), &doc! {"indexes": [{"v": 2, "key": {"a": 1}, "name": "a_1"}]});
    assert_eq!(described(2), &doc! {"index": {"name": "a_1", "hidden": true}});
    assert!(received.iter().all(|event| event.get("collectionUUID").is_some()));
    assert_eq!(others.names(), ["insert"]);
}

#[test]
fn modify_event_has_previous_state() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "c", "validationLevel": "strict", "validationAction": "error"});
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    let index = doc! {"key": {"a": 1}, "name": "a_1", "expireAfterSeconds": 100};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    let mut others = Watcher::open(&rig, 1, doc! {});
    rig.ok("db", doc! {"collMod": "c", "validationLevel": "off"});
    rig.ok("db", doc! {"collMod": "c", "index": {"name": "a_1", "hidden": true}});
    rig.ok("db", doc! {"collMod": "c", "index": {"name": "a_1", "expireAfterSeconds": 200}});
    rig.ok("db", doc! {"collMod": "v", "viewOn": "d", "pipeline": []});
    let received = watcher.all();
    assert_eq!(received.iter().map(name).collect::<Vec<_>>(), ["modify"; 4]);
    let uuid = received[0].get("collectionUUID").unwrap();
    let first =
        doc! {"uuid": uuid.clone(), "validationLevel": "strict", "validationAction": "error"};
    let later = doc! {"uuid": uuid.clone(), "validationAction": "error", "validationLevel": "off"};
    let before: Vec<Option<&Bson>> =
        received.iter().map(|event| event.get("stateBeforeChange")).collect();
    let expected = [
        doc! {"collectionOptions": first},
        doc! {"collectionOptions": &later, "indexOptions": {"hidden": false}},
        doc! {"collectionOptions": &later, "indexOptions": {"expireAfterSeconds": 100_i64}},
    ]
    .map(Bson::from);
    let [first, second, third] = &expected;
    assert_eq!(before, [Some(first), Some(second), Some(third), None], "views have no such state");
    let described: Vec<&Document> =
        received.iter().map(|event| event.get_document("operationDescription").unwrap()).collect();
    let changed = [
        doc! {"validationLevel": "off"},
        doc! {"index": {"name": "a_1", "hidden": true}},
        doc! {"index": {"name": "a_1", "expireAfterSeconds": 200_i64}},
        doc! {"viewOn": "d", "pipeline": []},
    ];
    assert_eq!(
        described,
        changed.iter().collect::<Vec<_>>(),
        "only the changed options are reported"
    );
    assert!(others.all().is_empty());
}

#[test]
fn combined_coll_mod_is_one_event() {
    let rig = Rig::primary();
    let index = doc! {"key": {"a": 1}, "name": "a_1"};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    let hidden = doc! {"name": "a_1", "hidden": true};
    rig.ok("db", doc! {"collMod": "c", "index": &hidden, "validationLevel": "moderate"});
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let received = watcher.all();
    assert_eq!(received.iter().map(name).collect::<Vec<_>>(), ["modify", "insert"]);
    let described = received[0].get_document("operationDescription").unwrap();
    assert_eq!(described.get_document("index").unwrap(), &hidden);
    assert_eq!(described.get_str("validationLevel").unwrap(), "moderate");
    let before = received[0].get_document("stateBeforeChange").unwrap();
    assert_eq!(before.get_document("indexOptions").unwrap(), &doc! {"hidden": false});
}

#[test]
fn create_events_report_ns_type() {
    let kinds = |rig: &Rig| -> Vec<Option<String>> {
        let mut watcher = Watcher::open(rig, 1, doc! {"showExpandedEvents": true});
        rig.ok("db", doc! {"create": "c"});
        rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
        let kind = |event: &Document| event.get_str("nsType").ok().map(str::to_owned);
        watcher.all().iter().map(kind).collect()
    };
    let received = kinds(&Rig::primary());
    assert_eq!(received, [Some("collection".to_owned()), Some("view".to_owned())]);
}

#[test]
fn waiting_stream_wakes_on_change() {
    let rig = Rig::primary();
    assert_eq!(events_after_wakeup(&rig), 1);
    // Repeat the check while the background task that wakes change streams is running.
    let feed = start_feed(&rig);
    assert_eq!(events_after_wakeup(&rig), 1);
    feed.stop();
}

fn start_feed(rig: &Rig) -> TaskHandle {
    let server = rig.server.clone();
    let round = move || Ok(server.changes().follow(server.groups().replicated()));
    rig.server.tasks().spawn_thread(Task::new("change-feed"), round).unwrap()
}

#[test]
fn every_stream_receives_every_change() {
    const STREAMS: usize = 40;
    const CHANGES: i32 = 3;
    let rig = Rig::primary();
    let clients: Vec<Rig> = (0..STREAMS).map(|_| rig.connect()).collect();
    let feed = start_feed(&rig);
    let received: Vec<_> = std::thread::scope(|scope| {
        let streams = clients.iter().map(|client| Watcher::open(client, "c", doc! {}));
        // Open all streams before the first change.
        let streams: Vec<Watcher<'_>> = streams.collect();
        let received = streams.into_iter().map(|mut stream| {
            scope.spawn(move || {
                let mut received = Vec::new();
                while received.len() < CHANGES as usize {
                    let reply = stream.rig.ok("db", stream.get_more(10, 60_000));
                    let cursor = reply.get_document("cursor").unwrap();
                    received.extend(events(cursor.get_array("nextBatch").unwrap()));
                    stream.id = cursor.get_i64("id").unwrap();
                }
                received.iter().map(key).collect::<Vec<i32>>()
            })
        });
        let received: Vec<_> = received.collect();
        (0..CHANGES).for_each(|id| insert(&rig, "c", [id]));
        let received = received.into_iter().map(|thread| thread.join()).collect();
        feed.stop();
        received
    });
    for received in received {
        assert_eq!(received.unwrap(), (0..CHANGES).collect::<Vec<_>>());
    }
}

fn key(event: &Document) -> i32 {
    event.get_document("documentKey").unwrap().get_i32("_id").unwrap()
}

fn events_after_wakeup(rig: &Rig) -> usize {
    let watcher = Watcher::open(rig, "c", doc! {});
    let other = rig.connect();
    let reply = std::thread::scope(|scope| {
        scope.spawn(|| {
            while other.server.cursors().counts().pinned == 0 {
                std::thread::yield_now();
            }
            other.ok("db", doc! {"insert": "elsewhere", "documents": [{}]});
            other.ok("db", doc! {"insert": "c", "documents": [{}]});
        });
        rig.ok("db", watcher.get_more(10, 60_000))
    });
    let cursor = reply.get_document("cursor").unwrap();
    cursor.get_array("nextBatch").unwrap().len()
}

#[test]
fn stream_survives_step_down() {
    let rig = Rig::primary();
    insert(&rig, "c", [0]);
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [1]);
    rig.step_down();
    assert_eq!(watcher.names(), ["insert"]);
    let reply = rig.run(
        "db",
        doc! {
            "aggregate": "c", "cursor": {}, "$readPreference": {"mode": "secondary"},
            "pipeline": [{"$changeStream": {"resumeAfter": &watcher.token}}],
        },
    );
    assert_eq!(reply.get_f64("ok").unwrap(), 1.0, "{reply}");
}

#[test]
fn transient_error_is_labelled_resumable() {
    let rig = Rig::primary().with_test_commands();
    let watcher = Watcher::open(&rig, "c", doc! {});
    let point = doc! {
        "configureFailPoint": "failGetMoreAfterCursorCheckout", "mode": {"times": 1},
        "data": {"errorCode": 6, "closeConnection": false},
    };
    rig.ok("admin", point);
    let reply = rig.run("db", watcher.get_more(1, 1));
    let labels = reply.get_array("errorLabels").unwrap();
    assert_eq!(labels, &[Bson::from("ResumableChangeStreamError")]);
}

#[test]
fn time_series_writes_are_not_reported() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"create": "s", "timeseries": {"timeField": "at", "metaField": "of"}});
    insert(&rig, "c", [0]);
    let options = [doc! {}, doc! {"showExpandedEvents": true}];
    let mut watchers = options.map(|options| Watcher::open(&rig, 1, options));
    let measured = doc! {"at": DateTime::from_millis(1_700_000_000_000), "of": 1};
    rig.ok("db", doc! {"insert": "s", "documents": [measured]});
    let change = doc! {"q": {"of": 1}, "u": {"$set": {"of": 2}}, "multi": true};
    rig.ok("db", doc! {"update": "s", "updates": [change]});
    rig.ok("db", doc! {"delete": "s", "deletes": [{"q": {"of": 2}, "limit": 0}]});
    insert(&rig, "c", [1]);
    for watcher in &mut watchers {
        assert_eq!(watcher.names(), ["insert"]);
    }
}

#[test]
fn invalid_stream_targets_are_rejected() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    rig.ok("db", doc! {"create": "v", "viewOn": "c", "pipeline": []});
    rig.ok("db", doc! {"create": "s", "timeseries": {"timeField": "at"}});
    let whole = || doc! {"$changeStream": {"allChangesForCluster": true}};
    let stage = || doc! {"$changeStream": {}};
    let later = Timestamp { time: 1, increment: 1 };
    for (database, on, pipeline, code) in [
        ("db", Bson::from("v"), vec![stage()], 166),
        ("db", "s".into(), vec![stage()], 166),
        ("db", "system.profile".into(), vec![stage()], 73),
        ("local", "c".into(), vec![stage()], 73),
        ("config", 1.into(), vec![stage()], 73),
        ("admin", 1.into(), vec![stage()], 73),
        ("db", 1.into(), vec![whole()], 72),
        ("admin", "c".into(), vec![whole()], 72),
        ("db", "c".into(), vec![doc! {"$match": {}}, stage()], 40602),
        ("db", "c".into(), vec![stage(), doc! {"$group": {"_id": 1}}], 20),
        ("db", "c".into(), vec![stage(), doc! {"$nonesuch": 1}], 40324),
        ("db", "c".into(), vec![doc! {"$changeStream": {"nonesuch": 1}}], 40415),
    ] {
        let command = doc! {"aggregate": on, "pipeline": pipeline, "cursor": {}};
        assert_eq!(rig.rejected(database, command.clone()).0, code, "{command}");
    }
    let read = |level: &str| {
        let concern = doc! {"level": level};
        rig.run(
            "db",
            doc! {
                "aggregate": "c", "pipeline": [stage()], "cursor": {}, "readConcern": concern,
            },
        )
    };
    assert_eq!(read("local").get_i32("code").unwrap(), 72);
    assert_eq!(read("majority").get_f64("ok").unwrap(), 1.0);
    let since = doc! {"startAtOperationTime": later};
    assert_eq!(Watcher::open(&rig, "c", since).names(), ["insert"], "the whole log is retained");
}

#[test]
fn foreign_resume_token_is_rejected() {
    let (rig, other) = (Rig::primary(), Rig::primary());
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    insert(&rig, "c", [1, 2]);
    insert(&other, "c", [5, 6, 7]);
    let foreign = watcher.all()[0].get_document("_id").unwrap().clone();
    let command = doc! {
        "aggregate": "c", "pipeline": [{"$changeStream": {"resumeAfter": foreign}}], "cursor": {},
    };
    assert_eq!(other.rejected("db", command).0, 280);
}

#[test]
fn pipeline_update_is_replace_unless_diff_shorter() {
    let rig = Rig::primary();
    let documents =
        [6, 7].map(|length| doc! {"_id": length, "z": 1, "p": "x".repeat(length as usize)});
    rig.ok("db", doc! {"insert": "c", "documents": documents.to_vec()});
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    for id in [6, 7] {
        update(&rig, id, vec![doc! {"$set": {"z": 2}}]);
    }
    assert_eq!(watcher.names(), ["replace", "update"]);
}

#[test]
fn add_to_set_reports_index_and_raw_diff() {
    let rig = Rig::primary();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": [5]}]});
    let mut watcher = Watcher::open(&rig, "c", doc! {});
    let mut raw = Watcher::open(&rig, "c", doc! {"showRawUpdateDescription": true});
    update(&rig, 1, doc! {"$addToSet": {"a": 6}});
    let received = watcher.all()[0].get_document("updateDescription").unwrap().clone();
    assert_eq!(received.get_document("updatedFields").unwrap(), &doc! {"a.1": 6});
    let expected = doc! {
        "operationType": "update", "documentKey": {"_id": 1},
        "rawUpdateDescription": {"$v": 2, "diff": {"sa": {"a": true, "u1": 6}}},
    };
    assert_eq!(plain(&raw.all()), [expected]);
}

#[test]
fn out_emits_no_events_after_rename() {
    let rig = Rig::primary();
    insert(&rig, "c", [1]);
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    rig.ok("db", doc! {"aggregate": "c", "pipeline": [{"$out": "d"}], "cursor": {}});
    assert_eq!(watcher.names(), ["create", "insert", "rename"]);
}

#[test]
fn create_event_id_index_has_collation() {
    let rig = Rig::primary();
    let mut watcher = Watcher::open(&rig, 1, doc! {"showExpandedEvents": true});
    rig.ok("db", doc! {"create": "c", "collation": {"locale": "fr"}});
    let received = watcher.all()[0].get_document("operationDescription").unwrap().clone();
    let of_index = received.get_document("idIndex").unwrap().get_document("collation").unwrap();
    assert_eq!(of_index, received.get_document("collation").unwrap());
}
