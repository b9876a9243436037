//! Instruction-count benchmarks for complete requests: decoding, planning, execution on an
//! in-memory engine, and encoding the reply.
//!
//! Requests have the form that drivers send, and each reply is verified.

use crate::node::CountedNode;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, as_exact_i64, doc};
use quire_protocol::{MessageFlags, MsgRequest};

const DOCUMENTS: i64 = 1000;
const LONG: i64 = 100;
const SCANNED: i64 = 10_000;

/// A placeholder `_id` that is overwritten each time a message is reused.
const PLACEHOLDER: i64 = 0x1122_3344_5566_7788;

/// The offset of the body in an uncompressed OP_MSG, after the header, the flags and the section
/// kind.
const BODY_AT: usize = 16 + 4 + 1;

/// `findOne` by `_id` among documents of 1 KiB.
pub(crate) fn find(times: u32) -> Result<(), String> {
    let mut node = loaded(DOCUMENTS, large)?;
    let message = |id| {
        let filter = doc! { "_id": id };
        message(doc! { "find": "c", "filter": filter, "limit": 1, "singleBatch": true }, &[])
    };
    let messages: Vec<Vec<u8>> = (0..DOCUMENTS).map(message).collect();
    for message in messages.iter().cycle().take(times as usize) {
        let reply = body(node.answer(message)?)?;
        expect(first_batch(reply) == 1, "one document is found")?;
    }
    Ok(())
}

/// `findOne` by an indexed field, on a collection with ten indexes, two of them partial.
pub(crate) fn find_by_index(times: u32) -> Result<(), String> {
    let mut node = loaded(DOCUMENTS, small)?;
    let plain = ["user", "qty", "price", "created", "city", "email", "note"];
    let mut indexes: Vec<Document> =
        plain.map(|field| doc! { "key": { field: 1 }, "name": field }).into();
    indexes.push(doc! { "key": { "status": 1, "age": -1 }, "name": "status_age" });
    for (name, above) in [("old", 60), ("young", 5)] {
        let some = doc! { "age": { "$gt": above }, "status": "open" };
        indexes.push(doc! { "key": { "age": 1 }, "name": name, "partialFilterExpression": some });
    }
    node.answer(&message(doc! { "createIndexes": "c", "indexes": indexes }, &[])).and_then(body)?;
    let filter = doc! { "user": "user00000500", "status": "closed" };
    let message = message(doc! { "find": "c", "filter": filter, "limit": 1 }, &[]);
    for _ in 0..times {
        let reply = body(node.answer(&message)?)?;
        expect(first_batch(reply) == 1, "one document is found")?;
    }
    Ok(())
}

/// `insertOne` of a 1 KiB document.
pub(crate) fn insert(times: u32) -> Result<(), String> {
    let mut node = loaded(DOCUMENTS, large)?;
    let document = DocBuf::from(&large(PLACEHOLDER));
    let insert = doc! { "insert": "c", "ordered": true };
    let mut message = message(insert, &[("documents", &[document.as_raw()])]);
    let placeholder = PLACEHOLDER.to_le_bytes();
    let at = message.windows(8).position(|bytes| bytes == placeholder);
    let at = at.ok_or("the message has no _id")?;
    for time in 0..i64::from(times) {
        if let Some(id) = message.get_mut(at..at + 8) {
            id.copy_from_slice(&(DOCUMENTS + time).to_le_bytes());
        }
        let reply = body(node.answer(&message)?)?;
        expect(number(reply, "n") == Some(1), "one document is inserted")?;
    }
    Ok(())
}

/// `updateOne` by `_id` with `$inc`.
pub(crate) fn update(times: u32) -> Result<(), String> {
    increment(times, DOCUMENTS, large)
}

pub(crate) fn update_long(times: u32) -> Result<(), String> {
    increment(times, LONG, long)
}

fn increment(times: u32, count: i64, document: fn(i64) -> Document) -> Result<(), String> {
    let mut node = loaded(count, document)?;
    let message = |id| {
        let statement = DocBuf::from(&doc! { "q": { "_id": id }, "u": { "$inc": { "n": 1 } } });
        let update = doc! { "update": "c", "ordered": true };
        message(update, &[("updates", &[statement.as_raw()])])
    };
    let messages: Vec<Vec<u8>> = (0..count).map(message).collect();
    for message in messages.iter().cycle().take(times as usize) {
        let reply = body(node.answer(message)?)?;
        expect(number(reply, "nModified") == Some(1), "one document is modified")?;
    }
    Ok(())
}

/// A collection scan of 10,000 documents with a three-field filter that matches one.
pub(crate) fn scan(times: u32) -> Result<(), String> {
    let mut node = loaded(SCANNED, small)?;
    let filter = doc! { "status": "closed", "age": { "$gt": 45 }, "qty": 9_999 };
    let message = message(doc! { "find": "c", "filter": filter }, &[]);
    for _ in 0..times {
        let reply = body(node.answer(&message)?)?;
        expect(first_batch(reply) == 1, "one document fits")?;
    }
    Ok(())
}

fn large(id: i64) -> Document {
    texts(id, 9)
}

fn long(id: i64) -> Document {
    texts(id, 163)
}

pub(crate) fn texts(id: i64, tens: usize) -> Document {
    let mut document = doc! { "_id": id, "n": 0_i64 };
    for field in 0..10 {
        document.insert(format!("field{field}"), "abcdefghij".repeat(tens));
    }
    document
}

fn small(id: i64) -> Document {
    doc! {
        "_id": id, "user": format!("user{id:08}"), "status": "closed", "age": 46, "qty": id,
        "price": 9.5, "created": 1_767_225_600_000_i64, "city": "Porto",
        "email": "someone@example.org", "note": "gift express fragile return invoice pickup ".repeat(2),
    }
}

fn loaded(count: i64, document: fn(i64) -> Document) -> Result<CountedNode, String> {
    let mut node = CountedNode::new()?;
    let documents: Vec<DocBuf> = (0..count).map(|id| DocBuf::from(&document(id))).collect();
    for batch in documents.chunks(1000) {
        let views: Vec<RawDoc<'_>> = batch.iter().map(DocBuf::as_raw).collect();
        let message = message(doc! { "insert": "c" }, &[("documents", &views)]);
        let n = number(body(node.answer(&message)?)?, "n");
        expect(n == i64::try_from(batch.len()).ok(), "all documents are inserted")?;
    }
    Ok(node)
}

fn message(mut command: Document, sequences: &[(&str, &[RawDoc<'_>])]) -> Vec<u8> {
    let session = quire_bson::Bson::Binary(quire_bson::Binary {
        subtype: quire_bson::BinarySubtype::Uuid,
        bytes: vec![7; 16],
    });
    command.insert("lsid", doc! { "id": session });
    command.insert("$db", "test");
    let body = DocBuf::from(&command);
    let mut message = Vec::new();
    MsgRequest { request_id: 1, flags: MessageFlags::NONE, body: body.as_raw(), sequences }
        .write(&mut message);
    message
}

fn body(reply: &[u8]) -> Result<RawDoc<'_>, String> {
    let body = RawDoc::from_validated(reply.get(BODY_AT..).unwrap_or_default());
    match number(body, "ok") {
        Some(1) => Ok(body),
        _ => Err(format!("a request failed: {body:?}")),
    }
}

fn first_batch(reply: RawDoc<'_>) -> usize {
    let cursor = reply.get("cursor").and_then(RawValue::as_document);
    let batch = cursor.and_then(|cursor| cursor.get("firstBatch")).and_then(RawValue::as_array);
    batch.map_or(0, RawDoc::count)
}

fn number(reply: RawDoc<'_>, field: &str) -> Option<i64> {
    reply.get(field).and_then(as_exact_i64)
}

fn expect(holds: bool, what: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(format!("not so: {what}")) }
}
