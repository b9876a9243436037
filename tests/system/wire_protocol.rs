//! Wire protocol features: compression, checksums, exhaust replies, unacknowledged writes and the
//! legacy handshake.

use crate::FreshServer;
use quire_bson::{Document, doc};
use quire_harness::{Connection, failure};
use quire_protocol::{Compressor, MessageFlags};

const AWAIT_CAPABLE: u32 = 1 << 3;

fn fill(connection: &mut Connection, count: i32) {
    let documents: Vec<Document> =
        (0..count).map(|id| doc! { "_id": id, "text": "all alike ".repeat(20) }).collect();
    connection.ok("test", doc! { "insert": "c", "documents": documents });
}

#[test]
fn each_compressor_is_negotiated_and_used() {
    let fresh = FreshServer::start();
    fill(&mut fresh.daemon.connect(), 100);
    for compressor in [Compressor::Snappy, Compressor::Zlib, Compressor::Zstd] {
        let mut connection = fresh.daemon.connect();
        let offer = doc! { "hello": 1, "compression": [compressor.name(), "unheardOf"] };
        let agreed = connection.ok("admin", offer);
        let names = agreed.get_array("compression").expect("negotiated compressors");
        assert_eq!(names.as_slice(), [compressor.name().into()], "{agreed}");
        let filler = "x".repeat(2000);
        let find = doc! { "find": "c", "batchSize": 1000, "comment": filler };
        connection.send("test", find, MessageFlags::NONE, Some(compressor)).expect("taken");
        let reply = connection.receive().expect("an answer");
        assert_eq!(reply.compressor(), Some(compressor));
        let found = connection.drain("test", reply.body().to_document()).expect("found");
        assert_eq!(found.len(), 100);
        // An uncompressed request still gets an uncompressed reply.
        connection.send("admin", doc! { "ping": 1 }, MessageFlags::NONE, None).expect("taken");
        assert_eq!(connection.receive().expect("an answer").compressor(), None);
    }
}

#[test]
fn disabled_compressors_are_not_negotiated() {
    let fresh = FreshServer::with(&["--networkMessageCompressors", "zlib"]);
    let offer = doc! { "hello": 1, "compression": ["snappy", "zlib", "zstd"] };
    let agreed = fresh.daemon.connect().ok("admin", offer);
    assert_eq!(agreed.get_array("compression").expect("one").as_slice(), ["zlib".into()]);
    let fresh = FreshServer::with(&["--networkMessageCompressors", "disabled"]);
    let offer = doc! { "hello": 1, "compression": ["snappy", "zlib", "zstd"] };
    let agreed = fresh.daemon.connect().ok("admin", offer);
    assert!(!agreed.contains_key("compression"), "{agreed}");
}

#[test]
fn request_with_checksum_is_served() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    connection
        .send("admin", doc! { "ping": 1 }, MessageFlags::CHECKSUM_PRESENT, None)
        .expect("taken");
    let reply = connection.receive().expect("an answer");
    assert_eq!(failure(&reply.body().to_document()), None);
}

#[test]
fn legacy_op_query_handshake_is_answered() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    for name in ["isMaster", "ismaster", "hello"] {
        let id = connection.send_query("admin", &doc! { name: 1, "helloOk": true });
        let id = id.expect("taken");
        let reply = connection.receive().expect("an answer");
        assert_eq!(reply.header().response_to, id);
        assert_eq!(reply.flags() & AWAIT_CAPABLE, AWAIT_CAPABLE);
        let body = reply.body().to_document();
        assert_eq!(failure(&body), None);
        let key = if name == "hello" { "isWritablePrimary" } else { "ismaster" };
        assert_eq!(body.get_bool(key).ok(), Some(true), "{body}");
        assert_eq!(body.get_bool("helloOk").ok(), Some(true), "{body}");
    }
}

#[test]
fn exhaust_hello_streams_replies() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    let first = connection.ok("admin", doc! { "hello": 1 });
    let version = first.get_document("topologyVersion").expect("a version").clone();
    let wait = doc! { "hello": 1, "topologyVersion": version.clone(), "maxAwaitTimeMS": 20 };
    let mut previous =
        connection.send("admin", wait, MessageFlags::EXHAUST_ALLOWED, None).expect("taken");
    for _ in 0..3 {
        let reply = connection.receive().expect("an answer");
        assert!(reply.more_to_come());
        assert_eq!(reply.header().response_to, previous);
        previous = reply.header().request_id;
        let body = reply.body().to_document();
        assert_eq!(body.get_document("topologyVersion").ok(), Some(&version));
    }
    // A driver ends a streaming `hello` by closing its connection.
    drop(connection);
    fresh.daemon.connect().ok("admin", doc! { "ping": 1 });
}

#[test]
fn exhaust_get_more_ends_with_cursor() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    fill(&mut connection, 10);
    let find = doc! { "find": "c", "sort": { "_id": 1 }, "batchSize": 2 };
    let first = connection.ok("test", find);
    let id = first.get_document("cursor").and_then(|cursor| cursor.get_i64("id")).expect("an id");
    let more = doc! { "getMore": id, "collection": "c", "batchSize": 3 };
    let mut previous =
        connection.send("test", more, MessageFlags::EXHAUST_ALLOWED, None).expect("taken");
    let mut found = Vec::new();
    loop {
        let reply = connection.receive().expect("an answer");
        assert_eq!(reply.header().response_to, previous);
        previous = reply.header().request_id;
        let body = reply.body().to_document();
        assert_eq!(failure(&body), None);
        let cursor = body.get_document("cursor").expect("a cursor");
        let batch = cursor.get_array("nextBatch").expect("a batch");
        found.extend(
            batch
                .iter()
                .map(|d| d.as_document().and_then(|d| d.get_i32("_id").ok()).expect("a document")),
        );
        let is_over = cursor.get_i64("id").expect("an id") == 0;
        assert_eq!(reply.more_to_come(), !is_over);
        if is_over {
            break;
        }
    }
    assert_eq!(found, (2..10).collect::<Vec<_>>());
    connection.ok("admin", doc! { "ping": 1 });
}

#[test]
fn unacknowledged_write_executes_without_reply() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    for id in 0..10 {
        let unanswered = doc! {
            "insert": "quiet",
            "documents": [{ "_id": id }],
            "writeConcern": { "w": 0 },
        };
        connection.send("test", unanswered, MessageFlags::MORE_TO_COME, None).expect("taken");
    }
    // An unacknowledged write gets no reply even if it fails.
    let twice = doc! {
        "insert": "quiet",
        "documents": [{ "_id": 0 }],
        "writeConcern": { "w": 0 },
    };
    connection.send("test", twice, MessageFlags::MORE_TO_COME, None).expect("taken");
    // The next reply must answer this `find`, which must see the unacknowledged writes.
    let found = connection.documents("test", doc! { "find": "quiet" });
    assert_eq!(found.len(), 10);
}
