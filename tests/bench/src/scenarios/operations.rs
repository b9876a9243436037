//! Scenarios of bulk writes and maintenance: loads, index builds and restarts.

use super::data::ScenarioData::{Orders, UuidOrders};
use super::data::{Draw, create_time_series, insert, uuid_order};
use super::{Scenario, ScenarioServer};
use crate::client::{BenchClient, LOAD_BATCH_DOCUMENTS};
use crate::op_msg::DATABASE;
use quire_bson::{DocBuf, Document, doc};
use quire_harness::TestResult;
use std::sync::OnceLock;

const SCRATCH: &str = "scratch";

/// Makes `mongod` sync its journal before it replies, as Quire always does.
fn durable(mut command: Document) -> Document {
    command.insert("writeConcern", doc! { "w": 1, "j": true });
    command
}

/// Returns a command that updates `count` random orders by `_id`.
pub(super) fn update_views(draw: &mut Draw, count: usize) -> Document {
    update_views_by("_id", draw, count)
}

fn update_views_by(key: &str, draw: &mut Draw, count: usize) -> Document {
    let update = |_| doc! { "q": { key: draw.order_number() }, "u": { "$inc": { "views": 1 } } };
    durable(doc! { "update": "orders", "updates": (0..count).map(update).collect::<Vec<_>>() })
}

/// Runs `fill` on an empty collection, which is dropped afterwards.
fn with_scratch(
    server: &mut ScenarioServer,
    fill: impl FnOnce(&mut BenchClient) -> TestResult<()>,
) -> TestResult<usize> {
    fill(&mut server.client)?;
    server.client.count_results(durable(doc! { "drop": SCRATCH }))
}

fn load(
    name: &str,
    count: i32,
    is_time_series: bool,
    make: fn(&mut Draw, i32) -> Document,
) -> Scenario {
    // Generated in the first step, which is not measured.
    let documents = OnceLock::<Vec<DocBuf>>::new();
    Scenario::operation(name, Orders, move |server, draw| {
        let documents =
            documents.get_or_init(|| (0..count).map(|at| DocBuf::from(&make(draw, at))).collect());
        with_scratch(server, |client| {
            if is_time_series {
                create_time_series(client, SCRATCH)?;
            }
            let mut batches = documents.chunks(LOAD_BATCH_DOCUMENTS);
            batches.try_for_each(|batch| client.insert(DATABASE, SCRATCH, batch))
        })
    })
}

fn index_build(name: &str, key: Document, unique: bool) -> Scenario {
    Scenario::operation(name, Orders, move |server, _| {
        let index = doc! { "key": key.clone(), "name": SCRATCH, "unique": unique };
        server.client.command(DATABASE, doc! { "createIndexes": "orders", "indexes": [index] })?;
        server.client.count_results(doc! { "dropIndexes": "orders", "index": SCRATCH })
    })
}

pub(super) fn all() -> Vec<Scenario> {
    vec![
        index_build("index-build-compound", doc! { "status": 1, "total": -1 }, false),
        index_build("index-build-unique", doc! { "address.zip": 1, "number": 1 }, true),
        index_build("index-build-multikey", doc! { "items.sku": 1 }, false),
        index_build("index-build-text", doc! { "note": "text" }, false),
        Scenario::operation("bulk-update-by-id", Orders, |server, draw| {
            server.client.count_results(update_views(draw, 500))
        }),
        Scenario::operation("bulk-update-by-key", Orders, |server, draw| {
            server.client.count_results(update_views_by("number", draw, 500))
        }),
        Scenario::operation("bulk-update-many-uuid", UuidOrders, |server, draw| {
            let filter = doc! { "created": draw.period(draw.records, 5000) };
            let update = doc! { "q": filter, "u": { "$inc": { "views": 1 } }, "multi": true };
            server
                .client
                .count_results(durable(doc! { "update": "uuid_orders", "updates": [update] }))
        }),
        Scenario::operation("bulk-upsert-and-delete", Orders, |server, draw| {
            let numbers: Vec<_> = (0..500).map(|at| -1 - at * 1000 - draw.below(1000)).collect();
            let upsert = |it| doc! { "q": { "number": it }, "u": { "$set": { "views": 0 } }, "upsert": true };
            let updates: Vec<_> = numbers.iter().map(upsert).collect();
            server
                .client
                .count_results(durable(doc! { "update": "orders", "updates": updates }))?;
            let deletes: Vec<_> =
                numbers.iter().map(|it| doc! { "q": { "number": it }, "limit": 1 }).collect();
            server.client.count_results(durable(doc! { "delete": "orders", "deletes": deletes }))
        }),
        load("load-ascending", 20_000, false, Draw::order),
        load("load-uuid", 20_000, false, uuid_order),
        load("load-time-series", 50_000, true, Draw::measurement),
        load(
            "load-gridfs-chunks",
            64,
            false,
            |draw, at| doc! { "n": at, "data": draw.bytes(0, 255 << 10) },
        ),
        Scenario::operation("update-large-document", Orders, |server, draw| {
            with_scratch(server, |client| {
                insert(
                    client,
                    SCRATCH,
                    1,
                    |id| doc! { "_id": id, "data": draw.bytes(0, 1 << 20) },
                )?;
                let update = doc! { "q": { "_id": 0 }, "u": { "$inc": { "views": 1 } } };
                let command = durable(doc! { "update": SCRATCH, "updates": [update] });
                (0..100).try_for_each(|_| client.count_results(command.clone()).map(drop))
            })
        }),
        Scenario::operation("restart-and-scan", Orders, |server, _| {
            server.instance.process.stop();
            server.instance.restart()?;
            server.client = BenchClient::connect(server.instance.address)?;
            server.client.count_results(doc! { "count": "orders", "query": { "status": "paid" } })
        }),
    ]
}
