//! Scenarios of `find`, `count` and `distinct`.

use super::Scenario;
use super::data::ScenarioData::{Orders, Reviews, UuidOrders};
use super::data::{ScenarioData, word};
use quire_bson::doc;

pub(super) fn all() -> Vec<Scenario> {
    let mut scenarios = vec![
        Scenario::find("query-latest-of-customer", Orders, |draw| {
            doc! { "filter": { "customer": draw.customer() }, "sort": { "created": -1 }, "limit": 5 }
        }),
        Scenario::find("query-in-100-ids", Orders, |draw| {
            let ids: Vec<_> = (0..100).map(|_| draw.order_number()).collect();
            doc! { "filter": { "_id": { "$in": ids } } }
        }),
        Scenario::find("query-or-of-indexes", Orders, |draw| {
            let period = draw.period(draw.records, 50);
            doc! { "filter": { "$or": [{ "customer": draw.customer() }, { "created": period }] } }
        }),
        Scenario::find("query-multikey-page", Orders, |draw| {
            doc! { "filter": { "tags": word(draw.below(60)), "status": "open" }, "limit": 50 }
        }),
        Scenario::find("query-covered", Orders, |draw| {
            doc! { "filter": { "region": draw.region() }, "projection": { "_id": 0, "total": 1 } }
        }),
        Scenario::find("query-skip-along-index", Orders, |draw| {
            doc! { "sort": { "created": 1 }, "skip": (draw.records / 20) as i64, "limit": 20 }
        }),
        Scenario::find("query-range-on-second-key", Orders, |_| {
            let filter = doc! { "region": { "$gte": "" }, "total": { "$gte": 500, "$lt": 502 } };
            doc! { "filter": filter }
        }),
        Scenario::find("query-merge-sort", Orders, |draw| {
            let regions: Vec<_> = (0..5).map(|_| draw.region()).collect();
            doc! { "filter": { "region": { "$in": regions } }, "sort": { "total": -1 }, "limit": 20 }
        }),
        Scenario::find("query-regex-scan", Orders, |_| {
            doc! { "filter": { "note": { "$regex": "^koba.*mi" } }, "projection": { "_id": 1 } }
        }),
        Scenario::find("query-elem-match-scan", Orders, |draw| {
            let item = doc! { "sku": draw.below(5000), "quantity": { "$gte": 2 } };
            doc! { "filter": { "items": { "$elemMatch": item } } }
        }),
        Scenario::find("query-sort-with-projection", Orders, |_| {
            doc! { "sort": { "address.zip": 1 }, "projection": { "total": 1 } }
        }),
        Scenario::find("query-top-10", Orders, |_| doc! { "sort": { "total": -1 }, "limit": 10 }),
        Scenario::query("query-count-index-range", Orders, |orders, draw| {
            doc! { "count": orders, "query": { "region": draw.region() } }
        }),
        Scenario::query("query-count-scan", Orders, |orders, _| {
            doc! { "count": orders, "query": { "status": "paid" } }
        }),
        Scenario::query("query-distinct", Orders, |orders, _| {
            doc! { "distinct": orders, "key": "region" }
        }),
        Scenario::query("query-distinct-multikey", Orders, |orders, _| {
            doc! { "distinct": orders, "key": "tags" }
        }),
        Scenario::find("query-text-top-10", Reviews, |draw| {
            let (search, score) =
                (word(draw.below(200)), doc! { "score": { "$meta": "textScore" } });
            let filter = doc! { "$text": { "$search": search } };
            doc! { "filter": filter, "sort": score.clone(), "projection": score, "limit": 10 }
        }),
        Scenario::find("query-text-with-filter", Reviews, |draw| {
            doc! { "filter": { "$text": { "$search": word(draw.below(200)) }, "stars": 5 } }
        }),
    ];
    scenarios.extend(scans("query", Orders));
    scenarios.extend(scans("query-uuid", UuidOrders));
    scenarios
}

pub(super) fn with_writer() -> Vec<Scenario> {
    scans("query", Orders).into_iter().map(Scenario::beside_writer).collect()
}

/// Queries whose speed depends on the order in which rows are stored.
fn scans(prefix: &str, data: ScenarioData) -> Vec<Scenario> {
    vec![
        Scenario::find(&format!("{prefix}-all"), data, |_| doc! {}),
        Scenario::find(&format!("{prefix}-filter-with-limit"), data, |_| {
            doc! { "filter": { "status": "open", "discount": { "$gt": 0.07 } }, "limit": 500 }
        }),
        Scenario::find(&format!("{prefix}-selective-scan"), data, |_| {
            doc! { "filter": { "address.zip": { "$lt": 200 } } }
        }),
        Scenario::find(&format!("{prefix}-index-range"), data, |draw| {
            doc! { "filter": { "created": draw.period(draw.records, 1000) } }
        }),
        Scenario::find(&format!("{prefix}-id-order"), data, |_| {
            doc! { "sort": { "_id": 1 }, "limit": 5000 }
        }),
    ]
}
