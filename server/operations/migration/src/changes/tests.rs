use super::*;
use crate::error::is_transient;
use quire_bson::doc;

fn at(increment: u32) -> Timestamp {
    Timestamp { time: 1, increment }
}

/// Returns a parser that migrates the database `shop`, starting after the timestamp `at(1)`.
fn parser() -> Parser {
    Parser::new(NamespaceFilter::new(vec!["shop".to_owned()], Vec::new()).unwrap(), at(1))
}

fn resumed_parser() -> Parser {
    let mut parser = parser();
    parse_entry(&mut parser, 1, insert(0)).unwrap();
    parser
}

fn parse_entry(parser: &mut Parser, increment: u32, mut entry: Document) -> Result<()> {
    entry.insert("ts", at(increment));
    parser.parse_oplog(&[DocBuf::from(&entry).as_raw()])
}

fn insert(id: i32) -> Document {
    doc! { "op": "i", "ns": "shop.orders", "o": { "_id": id } }
}

fn command(body: Document) -> Document {
    doc! { "op": "c", "ns": "shop.$cmd", "o": body }
}

/// Describes each parsed commit's document writes, for example as "insert 1, delete 2".
fn commits(parser: &Parser) -> Vec<String> {
    let describe = |change: &DocumentChange| {
        let verb = match change.write {
            Write::Insert(_) => "insert",
            Write::Replace(_) => "replace",
            Write::Patch(_) => "patch",
            Write::Delete => "delete",
        };
        format!("{verb} {}", change.id().to_bson())
    };

    let writes = parser.parsed.commits.iter().map(|commit| &commit.changes.documents);
    writes.map(|changes| Vec::from_iter(changes.iter().map(describe)).join(", ")).collect()
}

#[test]
fn each_oplog_write_becomes_a_commit() {
    let mut parser = resumed_parser();
    let entries = [
        insert(1),
        doc! { "op": "u", "ns": "shop.orders", "o": { "_id": 2 }, "o2": { "_id": 2 } },
        doc! { "op": "u", "ns": "shop.orders", "o": { "$v": 2, "diff": {} }, "o2": { "_id": 3 } },
        doc! { "op": "d", "ns": "shop.orders", "o": { "_id": 4 } },
    ];
    for (increment, entry) in (2..).zip(entries) {
        parse_entry(&mut parser, increment, entry).unwrap();
    }

    assert_eq!(commits(&parser), ["insert 1", "replace 2", "patch 3", "delete 4"]);
}

#[test]
fn truncated_oplog_is_fatal() {
    let error = parse_entry(&mut parser(), 2, insert(1)).unwrap_err();
    assert!(!is_transient(&error));
}

#[test]
fn transaction_spanning_batches_becomes_one_commit() {
    let mut parser = resumed_parser();
    let first = command(doc! { "applyOps": [insert(1)], "partialTxn": true });
    parse_entry(&mut parser, 2, first).unwrap();
    assert!(commits(&parser).is_empty());

    let mut last = command(doc! { "applyOps": [insert(2)] });
    last.insert("prevOpTime", doc! { "ts": at(2) });
    parse_entry(&mut parser, 3, last).unwrap();
    assert_eq!(commits(&parser), ["insert 1, insert 2"]);
}

#[test]
fn unsupported_entries_are_fatal_and_not_quoted() {
    for entry in [
        doc! { "op": "x", "ns": "shop.orders", "o": { "_id": "secret" } },
        doc! { "op": "i", "ns": "shop.orders", "o": { "card": "secret" } },
        command(doc! { "emptycapped": "orders" }),
        command(doc! { "applyOps": [insert(1)], "prepare": true }),
    ] {
        let error = parse_entry(&mut resumed_parser(), 2, entry).unwrap_err();
        assert!(!is_transient(&error));
        assert!(!error.message().contains("secret"));
    }
}

#[test]
fn unknown_operation_on_excluded_collection_only_advances_position() {
    let mut parser = resumed_parser();
    parse_entry(&mut parser, 2, doc! { "op": "x", "ns": "other.c", "o": {} }).unwrap();

    assert_eq!(commits(&parser), [""]);
    assert_eq!(parser.parsed.commits[0].time, at(2));
}

#[test]
fn rename_from_excluded_collection_is_reported() {
    let mut parser = resumed_parser();
    let rename = command(doc! { "renameCollection": "other.c", "to": "shop.orders" });
    parse_entry(&mut parser, 2, rename).unwrap();

    let change = &parser.parsed.commits[0].changes.catalog[0].change;
    assert!(matches!(change, CatalogChange::Rename(to) if to.collection() == "orders"));
}

#[test]
fn move_between_shards_deletes_before_inserting() {
    let event = |kind: &str, region: &str| {
        let key = doc! { "_id": 1, "region": region };
        DocBuf::from(&doc! {
            "operationType": kind,
            "clusterTime": at(2),
            "ns": { "db": "shop", "coll": "orders" },
            "documentKey": &key,
            "fullDocument": &key,
        })
    };
    let mut parser = parser();

    parser.parse_events(&[event("insert", "new").as_raw()], Some("820000000100000002")).unwrap();
    assert!(commits(&parser).is_empty());

    parser.parse_events(&[event("delete", "old").as_raw()], Some("820000000100000003")).unwrap();
    assert_eq!(commits(&parser), ["delete 1, insert 1"]);
}

#[test]
fn idle_change_stream_advances_to_just_before_its_token() {
    let mut parser = parser();
    parser.parse_events(&[], Some("820000000100000009")).unwrap();
    assert_eq!(parser.parsed.commits[0].time, at(8));
}

#[test]
fn both_oplog_update_formats_are_applied() {
    let before = DocBuf::from(&doc! { "_id": 1, "a": 1 });
    let diff = doc! { "$v": 2, "diff": { "u": { "a": 2 } } };
    let operators = doc! { "$v": 1, "$set": { "a": 2 } };

    for update in [diff, operators] {
        let after = apply_patch(before.as_raw(), DocBuf::from(&update).as_raw()).unwrap();
        assert_eq!(after.as_raw().to_document(), doc! { "_id": 1, "a": 2 });
    }
}
