//! Tests of the server-wide request memory limit under many concurrent clients.

use crate::FreshServer;
use quire_bson::{Binary, BinarySubtype, Bson, DocBuf, Document, RawDoc, doc};
use quire_harness::{Connection, eventually, failure};
use quire_protocol::{MessageFlags, MsgRequest};

const SMALL: &[&str] = &["--wiredTigerCacheSizeGB", "0.25", "--requestMemoryGB", "0.25"];

/// Maximum allowed growth in peak resident memory: the cache size and request memory limit, plus
/// 50% for allocator overhead. Each test's requests add up to several times this.
const GROWTH_MAX: u64 = 768 << 20;

const MEMORY_REJECTED: i32 = 462;

fn small_server() -> FreshServer {
    FreshServer::with(SMALL)
}

fn fill(connection: &mut Connection, documents: i32, bytes: usize) {
    let padding = Binary { subtype: BinarySubtype::Generic, bytes: vec![7; bytes] };
    for n in 0..documents {
        let document = doc! { "_id": n, "n": n * 7919 % documents, "beside": padding.clone() };
        connection.ok("db", doc! { "insert": "c", "documents": [document] });
    }
}

fn numbers(documents: &[Document]) -> Vec<i32> {
    documents.iter().map(|document| document.get_i32("n").expect("a number")).collect()
}

fn sorted() -> Document {
    doc! { "aggregate": "c", "pipeline": [{ "$sort": { "n": 1 } }], "cursor": { "batchSize": 1 } }
}

/// Returns whether a request was rejected for lack of memory, and asserts its retryable error
/// labels.
#[track_caller]
fn was_rejected(reply: &Document) -> bool {
    let Some((code, message)) = failure(reply) else { return false };
    assert_eq!(code, MEMORY_REJECTED, "{message}");
    let labels = reply.get_array("errorLabels").expect("labels");
    for label in ["SystemOverloadedError", "RetryableError"] {
        assert!(labels.contains(&Bson::from(label)), "{reply}");
    }
    true
}

#[track_caller]
fn assert_bounded_growth(fresh: &mut FreshServer, before: u64, after: &str) {
    let peak = fresh.daemon.resident_bytes_max();
    eprintln!("after {after}: peak memory grew by {} MiB", peak.saturating_sub(before) >> 20);
    assert!(peak < before + GROWTH_MAX, "after {after}: from {before} to {peak} bytes");
    fresh.daemon.assert_healthy(after);
}

#[test]
fn ten_thousand_idle_sort_cursors_stay_bounded() {
    const CURSORS: usize = 10_000;
    const DOCUMENTS: i32 = 30;
    let mut fresh = small_server();
    let mut connection = fresh.daemon.connect();
    // The cursors hold 1.2 GB of results in total.
    fill(&mut connection, DOCUMENTS, 4000);
    let before = fresh.daemon.resident_bytes();
    let port = fresh.daemon.port();
    let open = move |_| {
        std::thread::spawn(move || {
            let mut connection = Connection::open(port);
            let replies = (0..CURSORS / 4).map(|_| connection.ok("db", sorted()));
            replies.collect::<Vec<Document>>()
        })
    };
    let clients: Vec<_> = (0..4).map(open).collect();
    let opened = clients.into_iter().flat_map(|client| client.join().expect("they are opened"));
    let opened: Vec<Document> = opened.collect();
    let status = connection.ok("admin", doc! { "serverStatus": 1 });
    let open = status.get_document("metrics").and_then(|metrics| metrics.get_document("cursor"));
    let open = open.and_then(|cursor| cursor.get_document("open")).expect("figures");
    assert_eq!(open.get_i64("total").expect("a count"), CURSORS as i64);
    assert_bounded_growth(&mut fresh, before, "ten thousand cursors");
    for first in [&opened[0], &opened[CURSORS / 2], &opened[CURSORS - 1]] {
        let all = connection.drain("db", first.clone()).expect("they are all there");
        assert_eq!(numbers(&all), (0..DOCUMENTS).collect::<Vec<i32>>());
    }
}

#[test]
fn concurrent_large_sorts_complete_or_are_rejected() {
    const DOCUMENTS: i32 = 800;
    let mut fresh = small_server();
    // Forty clients each sort 40 MB.
    fill(&mut fresh.daemon.connect(), DOCUMENTS, 50_000);
    let before = fresh.daemon.resident_bytes();
    let port = fresh.daemon.port();
    let sort = move |_| {
        std::thread::spawn(move || {
            let mut connection = Connection::open(port);
            let first = connection.reply("db", sorted());
            if was_rejected(&first) {
                return None;
            }
            let mut found = 0;
            let (mut reply, mut last) = (first, -1);
            loop {
                let cursor = reply.get_document("cursor").expect("a cursor").clone();
                let batch =
                    cursor.get_array("firstBatch").or_else(|_| cursor.get_array("nextBatch"));
                for document in batch.expect("a batch") {
                    let n = document.as_document().and_then(|document| document.get_i32("n").ok());
                    assert_eq!(n, Some(last + 1));
                    (last, found) = (last + 1, found + 1);
                }
                let id = cursor.get_i64("id").expect("a cursor id");
                if id == 0 {
                    return Some(found);
                }
                let next = doc! { "getMore": id, "collection": "c", "batchSize": 100 };
                let next = connection.reply("db", next);
                if let Some((code, message)) = failure(&next) {
                    // The cursor has advanced, so the error must not invite a retry.
                    assert_eq!(code, MEMORY_REJECTED, "{message}");
                    let labels = next.get_array("errorLabels").expect("labels");
                    assert_eq!(labels, &[Bson::from("SystemOverloadedError")]);
                    return None;
                }
                reply = next;
            }
        })
    };
    let clients: Vec<_> = (0..40).map(sort).collect();
    let ends: Vec<_> = clients
        .into_iter()
        .map(|client| client.join().expect("the client thread finishes"))
        .collect();
    assert!(ends.iter().flatten().all(|found| *found == DOCUMENTS), "{ends:?}");
    assert!(ends.iter().flatten().count() > 0, "all requests were rejected");
    assert_bounded_growth(&mut fresh, before, "forty sorts");
}

fn long_message() -> Vec<u8> {
    let bytes = vec![7; 15_000_000];
    let part = DocBuf::from(&doc! { "b": Binary { subtype: BinarySubtype::Generic, bytes } });
    let body = DocBuf::from(&doc! { "unheardOf": 1, "$db": "db" });
    let parts: [RawDoc<'_>; 3] = [part.as_raw(); 3];
    let mut message = Vec::new();
    let (request_id, flags, sequences) = (1, MessageFlags::NONE, [("parts", parts.as_slice())]);
    MsgRequest { request_id, flags, body: body.as_raw(), sequences: &sequences }
        .write(&mut message);
    message
}

#[test]
fn concurrent_large_messages_stay_bounded() {
    let mut fresh = small_server();
    let before = fresh.daemon.resident_bytes();
    let port = fresh.daemon.port();
    let message = std::sync::Arc::new(long_message());
    let send = |_| {
        let message = message.clone();
        std::thread::spawn(move || {
            let mut connection = Connection::open(port);
            connection.send_bytes(&message).expect("the message is read or discarded");
            let reply = connection.receive().expect("an answer").body().to_document();
            let carried_out = failure(&reply).is_some_and(|(code, _)| code == 59);
            assert!(carried_out || was_rejected(&reply), "{reply}");
            // The connection stays usable whether the large message was executed or rejected for
            // lack of memory.
            connection.ok("admin", doc! { "ping": 1 });
            carried_out
        })
    };
    let clients: Vec<_> = (0..60).map(send).collect();
    let ends = clients.into_iter().map(|client| client.join().expect("the client thread finishes"));
    let carried_out = ends.filter(|carried_out| *carried_out).count();
    assert!(carried_out > 0, "all requests were rejected");
    eprintln!("{carried_out} of 60 large messages were executed");
    assert_bounded_growth(&mut fresh, before, "sixty long messages");
}

#[test]
fn unfinished_messages_do_not_keep_freed_memory() {
    let fresh = small_server();
    let before = fresh.daemon.resident_bytes();
    let message = long_message();

    // A buffer for the announced length would receive the resident pages of the previous message.
    let mut sender = fresh.daemon.connect();
    let mut unfinished = Vec::new();
    for _ in 0..20 {
        sender.send_bytes(&message).expect("the message is read");
        sender.receive().expect("an answer");
        sender.ok("admin", doc! { "ping": 1 });

        let mut connection = fresh.daemon.connect();
        connection.send_bytes(&message[..2_000_000]).expect("the start is read");
        unfinished.push(connection);
    }

    eventually("the freed memory to be returned", || {
        let growth = fresh.daemon.resident_bytes().saturating_sub(before);
        if growth < 256 << 20 { Ok(()) } else { Err(format!("{growth} bytes remain")) }
    });
}

#[test]
fn unread_replies_do_not_starve_other_clients() {
    const CLIENTS: usize = 100;
    let mut fresh = small_server();
    let mut other = fresh.daemon.connect();
    fill(&mut other, 16, 1_000_000);
    let before = fresh.daemon.resident_bytes();
    let mut silent: Vec<Connection> = (0..CLIENTS).map(|_| fresh.daemon.connect()).collect();
    for connection in &mut silent {
        connection.send("db", doc! { "find": "c" }, MessageFlags::NONE, None).expect("taken");
    }
    // Other clients are still served while the replies are unread.
    for _ in 0..100 {
        other.ok("admin", doc! { "ping": 1 });
    }
    let found = other.documents("db", doc! { "find": "c", "projection": { "n": 1 } });
    assert_eq!(found.len(), 16);
    let mut answered = 0;
    for mut connection in silent {
        let reply = connection.receive().expect("an answer").body().to_document();
        if was_rejected(&reply) {
            continue;
        }
        let batch = reply.get_document("cursor").and_then(|cursor| cursor.get_array("firstBatch"));
        assert!(!batch.expect("a batch").is_empty());
        answered += 1;
    }
    eprintln!("{answered} of {CLIENTS} slow readers got results");
    assert!(answered > 0);
    assert_bounded_growth(&mut fresh, before, "a hundred unread replies");

    // The server releases a reply after sending it, so the client can be first.
    eventually("the replies to be released", || {
        let status = other.ok("admin", doc! { "serverStatus": 1 });
        let memory = status.get_document("requestMemory").expect("a section");
        let replies = memory.get_document("replies").expect("figures");
        match replies.get_i64("bytes").expect("a byte count") {
            0 => Ok(()),
            _ => Err(memory.to_string()),
        }
    });
}
