//! Property test: replaying the oplog reproduces the stored documents.
//!
//! The replayer implements MongoDB's oplog format independently of the server's code.

use super::{find, time};
use proptest::prelude::*;
use proptest::{collection::vec, option, sample::select};
use quire_bson::{Bson, DocBuf, Document, Timestamp, doc};
use quire_in_process::{Rig, lsid};
use std::collections::BTreeMap;

/// An oplog consumer that stores documents by namespace and `_id`.
#[derive(Default)]
struct Follower {
    documents: BTreeMap<(String, i32), Document>,
    seen: Option<Timestamp>,
}

impl Follower {
    /// Applies new oplog entries, using the same query as Meteor's oplog driver.
    fn catch_up(&mut self, rig: &Rig) {
        let seen = self.seen.unwrap_or(Timestamp { time: 0, increment: 0 });
        let kinds = [
            doc! { "op": { "$in": ["i", "u", "d"] } },
            doc! { "op": "c", "o.applyOps": { "$exists": true } },
        ];
        let all = [
            doc! { "$or": kinds.to_vec() },
            doc! { "ns": { "$regex": "^(?:db\\.|admin\\.\\$cmd)" } },
            doc! { "ts": { "$gt": seen } },
        ];
        let command = doc! { "filter": { "$and": all.to_vec() }, "batchSize": 1_000 };
        for operation in find(rig, command) {
            self.seen = Some(time(&operation));
            self.execute(&operation);
        }
    }

    fn execute(&mut self, operation: &Document) {
        let o = operation.get_document("o").unwrap();
        let position = |id: &Document| {
            (operation.get_str("ns").unwrap().to_owned(), id.get_i32("_id").unwrap())
        };
        match operation.get_str("op").unwrap() {
            "i" => {
                let before = self.documents.insert(position(o), o.clone());
                assert_eq!(before, None, "{operation}");
            }
            "u" => {
                let position = position(operation.get_document("o2").unwrap());
                let document = self.documents.get_mut(&position).expect("the earlier document");
                match o.get_document("diff") {
                    Ok(difference) => change_document(document, difference),
                    Err(_) => document.clone_from(o),
                }
            }
            "d" => assert!(self.documents.remove(&position(o)).is_some(), "{operation}"),
            _ => {
                for inner in o.get_array("applyOps").unwrap() {
                    self.execute(inner.as_document().unwrap());
                }
            }
        }
    }

    fn collection(&self, name: &str) -> Vec<DocBuf> {
        let own = self.documents.iter().filter(|((namespace, _), _)| namespace == name);
        own.map(|(_, document)| DocBuf::from(document)).collect()
    }
}

fn change_document(document: &mut Document, difference: &Document) {
    for (section, fields) in difference {
        let fields = fields.as_document().unwrap();
        match section.as_str() {
            "d" => fields.keys().for_each(|name| drop(document.remove(name))),
            "u" => document.extend(fields.clone()),
            "i" => {
                fields.keys().for_each(|name| drop(document.remove(name)));
                document.extend(fields.clone());
            }
            name => change_within(document.get_mut(&name[1..]).unwrap(), fields),
        }
    }
}

fn change_within(value: &mut Bson, difference: &Document) {
    let items = match value {
        Bson::Document(inner) => return change_document(inner, difference),
        Bson::Array(items) => items,
        other => panic!("cannot apply a nested diff to {other}"),
    };
    assert_eq!(difference.get_bool("a").ok(), Some(true));
    for (name, what) in difference.iter().skip(1) {
        let (kind, position) = name.split_at(1);
        if kind == "l" {
            items.truncate(usize::try_from(what.as_i32().unwrap()).unwrap());
            continue;
        }
        let position: usize = position.parse().unwrap();
        items.resize(items.len().max(position + 1), Bson::Null);
        match kind {
            "u" => items[position] = what.clone(),
            _ => change_within(&mut items[position], what.as_document().unwrap()),
        }
    }
}

type Write = (&'static str, i32, Option<Bson>);

fn value() -> impl Strategy<Value = Bson> {
    (0..3_i32).prop_map(Bson::Int32).prop_recursive(2, 8, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Bson::Array),
            vec(("[ab]", inner), 0..3)
                .prop_map(|fields| Bson::Document(fields.into_iter().collect())),
        ]
    })
}

fn change() -> impl Strategy<Value = Bson> {
    let operator = select(vec!["$set", "$unset", "$push", "$pull", "$addToSet"]);
    let path = select(vec!["n", "l", "d", "l.1", "l.0.a", "d.a", "d.b.a"]);
    prop_oneof![
        8 => (operator, path, value())
            .prop_map(|(operator, path, value)| Bson::from(doc! { operator: { path: value } })),
        1 => select(vec![1, -1]).prop_map(|end| Bson::from(doc! { "$pop": { "l": end } })),
        1 => Just(Bson::from(doc! { "$rename": { "d": "n" } })),
        1 => value().prop_map(|value| Bson::from(doc! { "l": value, "n": 1 })),
        1 => value().prop_map(|value| {
            let set = doc! { "$set": { "l": { "$literal": value } } };
            Bson::Array(vec![set.into(), doc! { "$unset": "d" }.into()])
        }),
        // Makes the document large, so that the log stores only a diff of later updates.
        1 => Just(Bson::from(doc! { "$set": { "text": "x".repeat(5_000) } })),
    ]
}

fn write() -> impl Strategy<Value = Write> {
    (select(vec!["c", "d"]), 0..3, option::weighted(0.9, change()))
}

fn command((collection, id, change): &Write) -> Document {
    let only = doc! { "_id": id };
    match change {
        Some(change) => {
            let update = doc! { "q": only, "u": change, "upsert": true };
            doc! { "update": *collection, "updates": [update] }
        }
        None => doc! { "delete": *collection, "deletes": [{ "q": only, "limit": 1 }] },
    }
}

/// Runs the writes, optionally in a transaction. Writes that are invalid for the current document
/// may fail.
fn execute(rig: &Rig, writes: &[Write], transaction: Option<i64>) {
    let Some(number) = transaction else {
        writes.iter().for_each(|write| drop(rig.run("db", command(write))));
        return;
    };
    let in_transaction = |mut command: Document| {
        let session = doc! { "lsid": lsid(1), "txnNumber": number };
        command.extend(session);
        command.insert("autocommit", false);
        command
    };
    for (position, write) in writes.iter().enumerate() {
        let mut statement = in_transaction(command(write));
        if position == 0 {
            statement.insert("startTransaction", true);
        }
        rig.run("db", statement);
    }
    let committed = rig.run("admin", in_transaction(doc! { "commitTransaction": 1 }));
    if committed.get_f64("ok").ok() != Some(1.0) {
        rig.run("admin", in_transaction(doc! { "abortTransaction": 1 }));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn oplog_replay_reproduces_documents(
        steps in vec((vec(write(), 1..5), any::<bool>()), 1..8),
    ) {
        let rig = Rig::primary();
        for name in ["c", "d"] {
            rig.ok("db", doc! { "create": name });
        }
        let mut follower = Follower::default();
        for (number, (writes, together)) in (1..).zip(steps) {
            execute(&rig, &writes, together.then_some(number));
            follower.catch_up(&rig);
            for name in ["c", "d"] {
                let stored: Vec<DocBuf> = rig.stored("db", name).iter().map(DocBuf::from).collect();
                let followed = follower.collection(&format!("db.{name}"));
                prop_assert_eq!(followed, stored, "{} after {:?}", name, writes);
            }
        }
    }
}
