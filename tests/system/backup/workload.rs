//! Writes of every kind, which may fail while faults are injected.

use quire_bson::{Binary, BinarySubtype, DateTime, Document, doc};
use quire_harness::{Connection, Random, failure};

pub(super) const KINDS: usize = 10;

/// Runs one kind of write, and returns whether its last command succeeded.
pub(super) fn write(client: &mut Connection, kind: usize, random: &mut Random) -> bool {
    let mut succeeded = false;
    for (database, command) in commands(kind, random) {
        succeeded = client.command(database, command).is_ok_and(|reply| failure(&reply).is_none());
    }
    succeeded
}

fn commands(kind: usize, random: &mut Random) -> Vec<(&'static str, Document)> {
    let (n, name) = (random.below(10) as i32, format!("n{}", random.below(1 << 30)));
    let documents: Vec<_> = (0..30)
        .map(|at| doc! { "n": at % 10, "tags": [n, at], "text": &name, "at": DateTime::now() })
        .collect();
    let insert = |collection: &str| doc! { "insert": collection, "documents": &documents };
    let delete = |collection: &str| doc! { "delete": collection, "deletes": [{ "q": { "n": n }, "limit": 0 }] };
    let update = doc! { "update": "orders", "updates": [{ "q": { "n": n }, "u": { "$inc": { "v": 1 } }, "multi": true }] };
    let in_shop = |commands: Vec<Document>| commands.into_iter().map(|it| ("shop", it)).collect();
    match kind {
        0 => in_shop(vec![insert("orders"), delete("orders"), update]),
        1 => {
            let series =
                doc! { "create": "series", "timeseries": { "timeField": "at", "metaField": "n" } };
            in_shop(vec![series, insert("series"), insert("series"), delete("series")])
        }
        2 => {
            let id = Binary { subtype: BinarySubtype::Uuid, bytes: random.bytes(16) };
            let mut all = vec![
                ("shop", insert("orders")),
                ("shop", update),
                ("admin", doc! { "commitTransaction": 1 }),
            ];
            all[0].1.insert("startTransaction", true);
            for (_, command) in &mut all {
                command.extend(
                    doc! { "lsid": { "id": id.clone() }, "txnNumber": 1_i64, "autocommit": false },
                );
            }
            all
        }
        3 => in_shop(vec![
            doc! { "dropIndexes": "orders", "index": "*" },
            doc! { "createIndexes": "orders", "commitQuorum": 0, "indexes": [
                { "key": { "tags": 1 }, "name": "tags", "partialFilterExpression": { "n": { "$gt": n } } },
                { "key": { "text": "text" }, "name": "text" },
            ] },
        ]),
        4 => vec![
            ("shop", insert("staged")),
            (
                "admin",
                doc! { "renameCollection": "shop.staged", "to": "shop.renamed", "dropTarget": true },
            ),
            ("shop", doc! { "collMod": "renamed", "validator": { "n": n } }),
        ],
        5 => in_shop(vec![
            doc! { "create": "capped", "capped": true, "size": 8192, "max": 20 },
            insert("capped"),
        ]),
        6 => in_shop(vec![
            doc! { "drop": "clustered" },
            doc! { "create": "clustered", "clusteredIndex": { "key": { "_id": 1 }, "unique": true } },
            insert("clustered"),
        ]),
        7 => in_shop(vec![
            doc! { "drop": "view" },
            doc! { "create": "view", "viewOn": "orders", "pipeline": [{ "$match": { "n": n } }] },
        ]),
        8 => in_shop(vec![doc! { "createUser": name, "pwd": "password", "roles": ["read"] }]),
        _ => vec![
            ("admin", doc! { "quireFork": "shop", "to": "fork", "dropTarget": true }),
            ("fork", delete("orders")),
        ],
    }
}

pub(super) fn write_every_kind(client: &mut Connection, random: &mut Random) {
    (0..KINDS).for_each(|kind| assert!(write(client, kind, random), "kind {kind} failed"));
}
