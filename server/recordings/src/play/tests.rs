use super::{Player, ReplayTarget, compare_servers, replay};
use crate::exchange::{ExchangeOutcome, RecordingHeader, ServedExchange};
use crate::findings::Findings;
use crate::reader::RecordingReader;
use quire_bson::{DocBuf, Document, ObjectId, doc};
use quire_protocol::{DecodeLimits, MessageFlags, MsgRequest, decode};
use std::io;

struct FakeServer {
    version: &'static str,
    id: u8,
    received: Vec<Document>,
}

impl FakeServer {
    fn new(version: &'static str, id: u8) -> FakeServer {
        FakeServer { version, id, received: Vec::new() }
    }

    fn id(&self) -> ObjectId {
        ObjectId::from_bytes([self.id; 12])
    }
}

impl ReplayTarget for &mut FakeServer {
    fn send_command(
        &mut self,
        _application: Option<&str>,
        _database: &str,
        command: &Document,
    ) -> io::Result<ExchangeOutcome<Document>> {
        self.received.push(command.clone());
        let found = match command.get_document("filter") {
            Ok(filter) if filter.get("a") == Some(&quire_bson::Bson::Null) => self.version == "9.0",
            Ok(filter) => filter.get_object_id("_id").ok() == Some(self.id()),
            Err(_) => true,
        };
        let found = if found { vec![doc! { "_id": self.id() }] } else { Vec::new() };
        Ok(ExchangeOutcome::Reply(doc! { "found": found, "ok": 1.0 }))
    }
}

fn recording(exchanges: &[(Document, Document)]) -> Vec<u8> {
    let start = RecordingHeader { version: "8.0".to_owned(), at_millis: 0 };
    let mut file = start.to_bytes();
    for (command, reply) in exchanges {
        let mut command = command.clone();
        command.insert("$db", "shop");
        let (body, reply) = (DocBuf::from(&command), DocBuf::from(reply));
        let (flags, mut message) = (MessageFlags::NONE, Vec::new());
        MsgRequest { request_id: 1, flags, body: body.as_raw(), sequences: &[] }
            .write(&mut message);
        let request = decode(message, DecodeLimits::default()).unwrap();
        let outcome = ExchangeOutcome::Reply(reply.as_raw());
        let (at_millis, connection, application) = (0, 1, None);
        let exchange =
            ServedExchange { at_millis, connection, application, request: &request, outcome };
        file = exchange.write(file);
    }
    file
}

fn find(filter: Document) -> Document {
    doc! { "find": "c", "filter": filter }
}

fn sample_recording() -> Vec<u8> {
    let id = FakeServer::new("8.0", 1).id();
    let found = || doc! { "found": [{ "_id": id }], "ok": 1.0 };
    recording(&[
        (doc! { "make": "c", "readConcern": { "afterClusterTime": 1 } }, found()),
        (doc! { "shutdown": 1 }, doc! { "ok": 1.0 }),
        (find(doc! { "_id": id }), found()),
        (find(doc! { "a": null }), doc! { "found": [], "ok": 1.0 }),
    ])
}

#[test]
fn replay_translates_generated_ids() {
    let mut server = FakeServer::new("8.0", 2);
    let file = sample_recording();
    let mut recording = RecordingReader::open(file.as_slice()).unwrap();
    let findings = replay(&mut recording, &mut Player::new(&mut server, 1)).unwrap();
    assert_eq!((findings.request_count, findings.found()), (3, &[][..]));
    assert_eq!(server.received[0], doc! { "make": "c", "readConcern": {} });
    assert_eq!(server.received[1], find(doc! { "_id": server.id() }));
}

#[test]
fn version_differences_are_reported() {
    let (mut first, mut same, mut newer) =
        (FakeServer::new("8.0", 2), FakeServer::new("8.0", 3), FakeServer::new("9.0", 4));
    let file = sample_recording();
    let mut recording = RecordingReader::open(file.as_slice()).unwrap();
    let servers = [(&mut first, 1), (&mut same, 2), (&mut newer, 3)];
    let mut players = servers.map(|(server, salt)| Player::new(server, salt));
    let findings = compare_servers(&mut recording, &mut players);
    let [same, newer]: [Findings; 2] = findings.unwrap().try_into().unwrap();
    assert_eq!(same.found(), []);
    let reported: Vec<&str> =
        newer.found().iter().map(|finding| finding.request_text.as_str()).collect();
    assert_eq!(reported, ["shop.c find { filter: { a: null } }"]);
    assert_eq!(newer.found()[0].difference.location, "found");
}
