//! Instruction-count benchmark for a transaction that updates two collections.
//!
//! Transactions need a replica set, so this uses the command tests' server. The count includes
//! building the requests and reading the replies.

use crate::requests::texts;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_in_process::Rig;

const DOCUMENTS: i64 = 100;

pub(crate) fn transaction(times: u32) -> Result<(), String> {
    let rig = Rig::primary();
    for collection in ["first", "second"] {
        let documents: Vec<Document> = (0..DOCUMENTS).map(|id| texts(id, 9)).collect();
        done(&rig.run("test", doc! { "insert": collection, "documents": documents }))?;
    }
    for number in 1..=i64::from(times) {
        let increment = doc! { "q": { "_id": number % DOCUMENTS }, "u": { "$inc": { "n": 1 } } };
        let first = doc! { "update": "first", "updates": [&increment], "startTransaction": true };
        let second = doc! { "update": "second", "updates": [increment] };
        done(&rig.run("test", within(first, number)))?;
        done(&rig.run("test", within(second, number)))?;
        done(&rig.run("admin", within(doc! { "commitTransaction": 1 }, number)))?;
    }
    Ok(())
}

fn within(mut command: Document, number: i64) -> Document {
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![7; 16] };
    command.insert("lsid", doc! { "id": id });
    command.insert("txnNumber", number);
    command.insert("autocommit", false);
    command
}

fn done(reply: &Document) -> Result<(), String> {
    let is_done =
        reply.get_f64("ok").is_ok_and(|ok| ok > 0.0) && !reply.contains_key("writeErrors");
    if is_done { Ok(()) } else { Err(format!("a request failed: {reply}")) }
}
