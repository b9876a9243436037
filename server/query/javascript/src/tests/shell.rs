//! Tests of the shell environment of initialisation scripts.

use crate::{RunCommand, ShellScript};
use parking_lot::Mutex;
use quire_bson::{DocBuf, Document, doc};
use std::sync::Arc;

/// Runs a script against a fake server that accepts most commands, and returns the commands
/// received.
fn run(source: &str) -> (Vec<(String, Document)>, Result<(), String>) {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let kept = seen.clone();
    let run: RunCommand = Arc::new(move |database, command| {
        kept.lock().push((database.to_owned(), command.clone()));
        DocBuf::from(&match command.keys().next().map(String::as_str) {
            Some("find") => doc! {
                "ok": 1.0, "cursor": { "id": 5_i64, "ns": "db.c", "firstBatch": [{ "a": 1 }] },
            },
            Some("getMore") => doc! {
                "ok": 1.0, "cursor": { "id": 0_i64, "ns": "db.c", "nextBatch": [{ "a": 2 }] },
            },
            Some("bad") => doc! { "ok": 0.0, "errmsg": "no such command", "code": 59 },
            _ => doc! { "ok": 1.0, "n": 1 },
        })
    });
    let environment = [("APP".to_owned(), "shop".to_owned())];
    let script =
        ShellScript { name: "init.js", source, database: "test", environment: &environment };
    let ran = script.run(Arc::new(|| Ok(())), &run);
    let seen = seen.lock().clone();
    (seen, ran.map_err(|error| error.message().to_owned()))
}

#[test]
fn shell_helpers_send_expected_commands() {
    let (seen, ran) = run("
        db = db.getSiblingDB(process.env.APP);
        db.createUser({ user: 'app', pwd: 'p', roles: ['readWrite'] });
        db.orders.insertOne({ _id: 1, n: 1.5, long: NumberLong(2) });
        db.orders.createIndex({ n: 1 }, { unique: true });
        db.getCollection('orders.old').drop();
    ");
    assert_eq!(ran, Ok(()));
    let on_shop = |command: Document| ("shop".to_owned(), command);
    let expected = [
        on_shop(doc! { "createUser": "app", "pwd": "p", "roles": ["readWrite"] }),
        on_shop(doc! {
            "insert": "orders", "documents": [{ "_id": 1, "n": 1.5, "long": 2_i64 }], "ordered": true,
        }),
        on_shop(doc! {
            "createIndexes": "orders",
            "indexes": [{ "key": { "n": 1 }, "name": "n_1", "unique": true }],
        }),
        on_shop(doc! { "drop": "orders.old" }),
    ];
    assert_eq!(seen, expected);
}

#[test]
fn to_array_exhausts_cursor() {
    let (seen, ran) = run("
        const found = db.c.find({ a: { $gt: 0 } }).sort({ a: 1 }).toArray();
        if (found.length !== 2 || found[1].a !== 2) throw new Error(tojson(found));
    ");
    assert_eq!(ran, Ok(()));
    assert_eq!(seen[1].1, doc! { "getMore": 5_i64, "collection": "c" });
}

#[test]
fn uncaught_command_error_ends_script() {
    let (seen, ran) = run("try { db.runCommand('bad') } catch (e) { db.runCommand(e.name) }");
    assert_eq!((seen.len(), ran), (2, Ok(())));
    let (seen, ran) = run("db.runCommand('bad');\ndb.runCommand('ping')");
    assert_eq!(seen.len(), 1);
    let message = ran.expect_err("the script throws");
    assert!(message.starts_with("MongoServerError: no such command"), "{message}");
    assert!(run("db.(").1.is_err_and(|message| message.starts_with("SyntaxError")));
}
