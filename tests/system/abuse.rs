//! Malformed wire messages and misbehaving clients: each has a defined outcome, and the server
//! stays healthy.

mod messages;

use crate::FreshServer;
use messages::{AbuseOutcome, CASES};
use quire_bson::{Document, doc};
use quire_harness::{Connection, Random, message};
use quire_protocol::MessageFlags;

/// Maximum growth in resident memory during a test.
const GROWTH_MAX: u64 = 256 << 20;

#[test]
fn malformed_messages_have_defined_outcomes() {
    let mut fresh = FreshServer::start();
    let before = fresh.daemon.resident_bytes();
    for case in CASES {
        let mut connection = fresh.daemon.connect();
        // Ignore send errors: the server may close the connection before a large message is fully
        // sent.
        let _ = connection.send_bytes(&(case.bytes)());
        match case.outcome {
            AbuseOutcome::Closed => assert_eq!(connection.receive(), None, "{}", case.name),
            AbuseOutcome::Code(expected) => {
                let reply = connection.receive();
                let reply = reply.unwrap_or_else(|| panic!("{}: closed", case.name));
                let body = reply.body().to_document();
                let code = body.get_i32("code").unwrap_or_else(|_| panic!("{}: {body}", case.name));
                assert_eq!(code, expected, "{}: {body}", case.name);
                connection.ok("admin", doc! { "ping": 1 });
            }
        }
        fresh.daemon.assert_healthy(case.name);
    }
    let after = fresh.daemon.resident_bytes();
    assert!(after < before + GROWTH_MAX, "from {before} to {after} bytes");
}

#[test]
fn http_request_gets_explanatory_response() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    connection.send_bytes(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("taken");
    let answer = String::from_utf8(connection.read_to_end()).expect("text");
    assert!(answer.starts_with("HTTP/1.0 200 OK\r\n"), "{answer}");
    assert!(answer.contains("trying to access MongoDB over HTTP"), "{answer}");
}

fn ping(connection: &mut Connection) -> Vec<u8> {
    let body = quire_bson::DocBuf::from(&doc! { "ping": 1, "$db": "admin" });
    message(connection.next_id(), MessageFlags::NONE, body.as_raw())
}

#[test]
fn slow_and_broken_clients_do_not_affect_others() {
    let mut fresh = FreshServer::start();
    let before = fresh.daemon.resident_bytes();
    let mut stalled = Vec::new();
    for number in 0..200 {
        let mut connection = fresh.daemon.connect();
        let bytes = ping(&mut connection);
        // Declare a large length but send little: the server must not allocate the declared length.
        let mut announced = bytes.clone();
        announced[..4].copy_from_slice(&47_000_000_i32.to_le_bytes());
        let cut = number % announced.len();
        connection.send_bytes(&announced[..cut]).expect("taken");
        stalled.push(connection);
    }
    fresh.daemon.assert_healthy("slow clients");
    let after = fresh.daemon.resident_bytes();
    assert!(after < before + (64 << 20), "from {before} to {after} bytes");

    // A message sent one byte at a time is still valid.
    let mut connection = fresh.daemon.connect();
    for byte in ping(&mut connection) {
        connection.send_bytes(&[byte]).expect("taken");
    }
    assert!(connection.receive().is_some());

    // Pipelined requests are answered in order.
    let mut all = Vec::new();
    for _ in 0..100 {
        all.extend(ping(&mut connection));
    }
    let last = connection.last_id();
    connection.send_bytes(&all).expect("taken");
    for id in last - 99..=last {
        let reply = connection.receive().expect("an answer");
        assert_eq!(reply.header().response_to, id);
    }

    // Connections that end mid-message are cleaned up, whether reset, closed or half-closed.
    for (number, mut connection) in stalled.into_iter().enumerate() {
        match number % 3 {
            0 => connection.reset().expect("ours"),
            1 => drop(connection),
            _ => {
                connection.shutdown_write().expect("ours");
                assert_eq!(connection.receive(), None);
            }
        }
    }
    fresh.daemon.assert_healthy("broken clients");
}

#[test]
fn half_closed_connection_does_not_hang() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    let bytes = ping(&mut connection);
    connection.send_bytes(&bytes).expect("taken");
    connection.shutdown_write().expect("ours");
    // After a client half-closes its connection, the server may reply or close, but must not hang.
    while connection.receive().is_some() {}
}

fn seeds() -> Vec<Vec<u8>> {
    let commands = [
        doc! { "hello": 1, "client": { "driver": { "name": "x", "version": "1" } }, "$db": "admin" },
        doc! { "insert": "c", "documents": [{ "_id": 1, "a": [1, { "b": 2.5 }], "s": "text" }], "$db": "m" },
        doc! { "update": "c", "updates": [{ "q": { "a.b": { "$gt": 1 } }, "u": { "$inc": { "n": 1 } }, "multi": true }], "$db": "m" },
        doc! { "find": "c", "filter": { "$or": [{ "a": 1 }, { "s": { "$regex": "^t" } }] }, "sort": { "a": -1 }, "$db": "m" },
        doc! { "aggregate": "c", "pipeline": [{ "$match": { "a": { "$in": [1, 2] } } }, { "$group": { "_id": "$s", "n": { "$sum": 1 } } }], "cursor": {}, "$db": "m" },
        doc! { "findAndModify": "c", "query": { "_id": 1 }, "update": { "$push": { "a": 3 } }, "upsert": true, "$db": "m" },
        doc! { "createIndexes": "c", "indexes": [{ "key": { "a": 1 }, "name": "a_1" }], "$db": "m" },
        doc! { "delete": "c", "deletes": [{ "q": { "_id": { "$gte": 5 } }, "limit": 0 }], "$db": "m" },
        doc! { "getMore": 1_i64, "collection": "c", "$db": "m" },
        doc! { "distinct": "c", "key": "a", "query": { "n": { "$exists": true } }, "$db": "m" },
    ];
    commands
        .iter()
        .map(|command| message(1, MessageFlags::NONE, quire_bson::DocBuf::from(command).as_raw()))
        .collect()
}

fn mutate(bytes: &mut Vec<u8>, random: &mut Random) {
    for _ in 0..1 + random.below(4) {
        // Leave the message header unmutated: its length is corrected afterwards, and bad headers
        // are tested separately.
        let at = 16 + random.below(bytes.len() - 16);
        let byte = u8::try_from(random.below(256)).expect("a byte");
        match random.below(5) {
            0 => bytes[at] ^= 1 << random.below(8),
            1 => bytes[at] = byte,
            2 => bytes.insert(at, byte),
            3 if bytes.len() > 30 => {
                bytes.remove(at);
            }
            _ => {
                let from = 16 + random.below(bytes.len() - 16);
                let part = bytes[from.min(at)..from.max(at)].to_vec();
                bytes.splice(at..at, part.into_iter().take(64));
            }
        }
    }
    let length = i32::try_from(bytes.len()).expect("short");
    bytes[..4].copy_from_slice(&length.to_le_bytes());
}

#[test]
fn mutated_messages_get_reply_or_close() {
    let count = quire_harness::env_number("QUIRE_MUTATIONS", 1000);
    let seed = quire_harness::env_number("QUIRE_SEED", 1);
    let mut fresh = FreshServer::with(&["--storageEngine", "ephemeralForTest"]);
    let mut random = Random::new(seed);
    let seeds = seeds();
    let before = fresh.daemon.resident_bytes();
    let (mut answered, mut closed) = (0, 0);
    let mut connection = fresh.daemon.connect();
    for number in 0..count {
        let mut bytes = seeds[random.below(seeds.len())].clone();
        mutate(&mut bytes, &mut random);
        // Send a `ping` after the mutated message. Its reply shows that the server did not hang,
        // even if the mutated message needs no reply.
        let end = 1000 + i32::try_from(number).expect("few");
        let ping = quire_bson::DocBuf::from(&doc! { "ping": 1, "$db": "admin" });
        bytes.extend(message(end, MessageFlags::NONE, ping.as_raw()));
        let sent = connection.send_bytes(&bytes);
        let alive = sent.is_ok()
            && loop {
                let Some(reply) = connection.receive() else { break false };
                if reply.header().response_to == end {
                    break true;
                }
                let body = reply.body().to_document();
                assert!(body.get_f64("ok").is_ok(), "seed {seed}, message {number}: {body}");
                answered += 1;
            };
        if !alive {
            closed += 1;
            connection = fresh.daemon.connect();
        }
    }
    eprintln!("{count} mutated messages: {answered} answered, {closed} closed the connection");
    fresh.daemon.assert_healthy("mutated messages");
    let after = fresh.daemon.resident_bytes();
    assert!(after < before + GROWTH_MAX, "from {before} to {after} bytes");
}

#[test]
fn longest_pipelines_do_not_overflow_stack() {
    let mut fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    connection.ok("deep", doc! { "insert": "one", "documents": [{ "_id": 1 }] });
    let adding = |count: i32| -> Vec<Document> {
        (0..count).map(|n| doc! { "$addFields": { "sum": { "$add": ["$_id", n] } } }).collect()
    };
    let join = doc! { "$lookup": { "from": "one", "as": "joined", "pipeline": adding(1000) } };
    let union = doc! { "$unionWith": { "coll": "one", "pipeline": adding(1000) } };
    let script = doc! { "body": "function() { return 1 }", "args": [], "lang": "js" };
    let scripted = doc! { "$addFields": { "made": { "$function": script } } };
    for (name, pipeline, documents) in [
        ("plain", adding(1000), 1),
        ("a join at the end", [adding(999), vec![join.clone()]].concat(), 1),
        ("a union at the beginning", [vec![union], adding(999)].concat(), 2),
        ("a join after a script", [adding(998), vec![scripted, join]].concat(), 1),
    ] {
        let aggregate = doc! { "aggregate": "one", "pipeline": pipeline, "cursor": {} };
        assert_eq!(connection.documents("deep", aggregate).len(), documents, "{name}");
        fresh.daemon.assert_healthy(name);
    }
}
