//! Wire protocol and connection behaviour of emulated MongoDB versions.

use crate::FreshServer;
use quire_bson::{DocBuf, Document, doc};
use quire_harness::{Connection, TestReplicaSet, failure, wait_until};
use quire_protocol::{HEADER_BYTES, Header, MessageFlags, MsgRequest, OpCode};
use std::time::{Duration, Instant};

fn emulating(version: &str) -> FreshServer {
    FreshServer::with(&["--emulateVersion", version, "--setParameter", "enableTestCommands=1"])
}

fn send_bad_checksum(connection: &mut Connection) {
    let body = DocBuf::from(&doc! { "ping": 1, "$db": "admin" });
    let request_id = connection.next_id();
    let flags = MessageFlags::CHECKSUM_PRESENT;
    let mut bytes = Vec::new();
    MsgRequest { request_id, flags, body: body.as_raw(), sequences: &[] }.write(&mut bytes);
    if let Some(last) = bytes.last_mut() {
        *last ^= 1;
    }
    connection.send_bytes(&bytes).expect("taken");
}

#[test]
fn checksums_are_verified_since_4_2() {
    let older = emulating("4.0");
    let mut connection = older.daemon.connect();
    send_bad_checksum(&mut connection);
    let reply = connection.receive().expect("an answer");
    assert_eq!(reply.flags() & MessageFlags::CHECKSUM_PRESENT.bits(), 0);
    assert_eq!(failure(&reply.body().to_document()), None);
    let newer = emulating("4.2");
    let mut connection = newer.daemon.connect();
    connection
        .send("admin", doc! { "ping": 1 }, MessageFlags::CHECKSUM_PRESENT, None)
        .expect("taken");
    let reply = connection.receive().expect("an answer");
    assert_ne!(reply.flags() & MessageFlags::CHECKSUM_PRESENT.bits(), 0);
    send_bad_checksum(&mut connection);
    assert_eq!(connection.read_to_end(), b"");
}

#[test]
fn op_query_commands_work_until_5_1() {
    for (version, code) in [("5.0", None), ("6.0", Some(352))] {
        let fresh = emulating(version);
        let mut connection = fresh.daemon.connect();
        let insert = doc! { "insert": "c", "documents": [{ "_id": 1 }] };
        connection.send_query("test", &insert).expect("taken");
        let reply = connection.receive().expect("an answer").body().to_document();
        assert_eq!(failure(&reply).map(|(code, _)| code), code, "{reply}");
        let stored = connection.documents("test", doc! { "find": "c" }).len();
        assert_eq!(stored, usize::from(code.is_none()));
    }
}

fn legacy_message(op_code: OpCode, body: &[&[u8]]) -> Vec<u8> {
    let body = body.concat();
    let mut bytes = Vec::new();
    let message_bytes = HEADER_BYTES + body.len();
    let op_code = op_code.number();
    Header { message_bytes, request_id: 7, response_to: 0, op_code }.write(&mut bytes);
    bytes.extend_from_slice(&body);
    bytes
}

fn legacy_query(flags: i32, to_return: i32, query: &Document) -> Vec<u8> {
    let (flags, to_return) = (flags.to_le_bytes(), to_return.to_le_bytes());
    let query = DocBuf::from(query);
    let name = b"test.c\0";
    legacy_message(OpCode::Query, &[&flags, name, &[0; 4], &to_return, query.as_bytes()])
}

fn legacy_reply(connection: &mut Connection) -> (u32, Option<i32>) {
    let reply = connection.receive().expect("an answer");
    let id = reply.body().to_document().get_i32("_id").ok();
    (reply.flags(), id)
}

#[test]
fn legacy_opcodes_work_until_5_1() {
    const EXHAUST: i32 = 1 << 6;
    let fresh = emulating("4.0");
    let mut connection = fresh.daemon.connect();
    let documents: Vec<DocBuf> = (1..=5).map(|id| DocBuf::from(&doc! { "_id": id })).collect();
    let mut insert: Vec<&[u8]> = vec![&[0; 4], b"test.c\0"];
    insert.extend(documents.iter().map(DocBuf::as_bytes));
    let change = DocBuf::from(&doc! { "$set": { "a": 1 } });
    let (two, five) = (&documents[1], &documents[4]);
    let update: &[&[u8]] = &[&[0; 4], b"test.c\0", &[0; 4], two.as_bytes(), change.as_bytes()];
    let delete: &[&[u8]] = &[&[0; 4], b"test.c\0", &[0; 4], five.as_bytes()];
    for (op_code, body) in
        [(OpCode::Insert, insert.as_slice()), (OpCode::Update, update), (OpCode::Delete, delete)]
    {
        connection.send_bytes(&legacy_message(op_code, body)).expect("taken");
    }
    let stored = connection.documents("test", doc! { "find": "c" });
    assert_eq!(stored.len(), 4, "{stored:?}");
    assert_eq!(stored[1], doc! { "_id": 2, "a": 1 });

    // An exhaust query streams all batches and leaves the connection usable.
    let everything = doc! { "$query": {}, "$orderby": { "_id": -1 } };
    connection.send_bytes(&legacy_query(EXHAUST, 3, &everything)).expect("taken");
    assert_eq!(legacy_reply(&mut connection), (8, Some(4)));
    assert_eq!(legacy_reply(&mut connection), (8, Some(1)));
    connection.ok("admin", doc! { "ping": 1 });
    // Without the exhaust flag, the client sends `OP_GET_MORE` or `OP_KILL_CURSORS` itself.
    let opened = connection.ok("test", doc! { "find": "c", "batchSize": 2 });
    let id = opened.get_document("cursor").and_then(|cursor| cursor.get_i64("id")).expect("an id");
    let id = id.to_le_bytes();
    let more = legacy_message(OpCode::GetMore, &[&[0; 4], b"test.c\0", &1_i32.to_le_bytes(), &id]);
    connection.send_bytes(&more).expect("taken");
    assert_eq!(legacy_reply(&mut connection), (8, Some(3)));
    let kill = legacy_message(OpCode::KillCursors, &[&[0; 4], &1_i32.to_le_bytes(), &id]);
    connection.send_bytes(&kill).expect("taken");
    let status = connection.ok("admin", doc! { "serverStatus": 1 });
    let open = status.get_document("metrics").and_then(|metrics| metrics.get_document("cursor"));
    let open = open.and_then(|cursor| cursor.get_document("open")).expect("a section");
    assert_eq!(open.get_i64("total").ok(), Some(0), "{open}");
    let wrong = doc! { "$query": { "a": { "$no": 1 } } };
    connection.send_bytes(&legacy_query(0, 0, &wrong)).expect("taken");
    let reply = connection.receive().expect("an answer");
    assert_eq!((reply.flags(), reply.body().to_document().get_i32("code").ok()), (10, Some(2)));

    let newer = emulating("6.0");
    let mut connection = newer.daemon.connect();
    connection.send_bytes(&legacy_query(0, 0, &doc! {})).expect("taken");
    let rejected = connection.receive().expect("an answer").body().to_document();
    assert_eq!(rejected.get_i32("code").ok(), Some(5_739_101), "{rejected}");
    connection.send_bytes(&legacy_message(OpCode::Insert, &insert)).expect("taken");
    assert_eq!(connection.read_to_end(), b"");
}

#[test]
fn disconnect_does_not_interrupt_before_4_2() {
    let fresh = emulating("4.0");
    let mut watching = fresh.daemon.connect();
    let mut sleeps = || {
        let current = watching.ok("admin", doc! { "currentOp": 1 });
        let running = current.get_array("inprog").expect("a list");
        let commands = running.iter().filter_map(|o| o.as_document()?.get_document("command").ok());
        commands.filter(|command| command.contains_key("sleep")).count()
    };
    let mut leaving = fresh.daemon.connect();
    let sleep = doc! { "sleep": 1, "millis": 3000, "lock": "none" };
    let sent = Instant::now();
    leaving.send("admin", sleep, MessageFlags::NONE, None).expect("taken");
    wait_until("the operation to start", || sleeps() == 1);
    drop(leaving);

    // Newer versions would stop the operation at once.
    wait_until("the operation to end", || sleeps() == 0);
    assert!(sent.elapsed() >= Duration::from_millis(2900), "ended after {:?}", sent.elapsed());
}

#[test]
fn step_down_closes_connections_before_4_2() {
    for version in ["4.0", "4.2"] {
        let args = ["--setParameter", "enableTestCommands=1", "--emulateVersion", version];
        let set = TestReplicaSet::started_with(3, &args, |_| ());
        // Find the primary by member state, because MongoDB 4.0 and 4.2 have no `hello` command.
        let leads = |set: &TestReplicaSet| (0..3).find(|slot| set.state(*slot) == "PRIMARY");
        let old = set.wait_for("a primary", leads);
        let mut client = set.connect(old);
        client.ok("admin", doc! { "ping": 1 });
        let other = (old + 1) % 3;
        set.wait_for_state(other, "SECONDARY");
        // Depose the primary by making another member win an election.
        let data = doc! { "action": "force" };
        let point =
            doc! { "configureFailPoint": "quireElection", "mode": "alwaysOn", "data": data };
        set.admin(other, point);
        set.wait_for_state(other, "PRIMARY");
        set.admin(other, doc! { "configureFailPoint": "quireElection", "mode": "off" });

        if version == "4.0" {
            // Wait for the close first, because it would also break a connection that polls the state.
            assert_eq!(client.read_to_end(), b"");
            set.wait_for_state(old, "SECONDARY");
        } else {
            set.wait_for_state(old, "SECONDARY");
            client.ok("admin", doc! { "ping": 1 });
        }
    }
}
