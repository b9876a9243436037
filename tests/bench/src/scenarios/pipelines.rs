//! Scenarios of aggregation pipelines: reports, joins and computed fields.

use super::Scenario;
use super::data::Draw;
use super::data::ScenarioData::{Orders, UuidOrders};
use quire_bson::{Document, doc};

pub(super) fn all() -> Vec<Scenario> {
    [groups(), joins(), expressions()].concat()
}

/// Selects the orders of a random period.
fn some_orders(draw: &mut Draw, count: i32) -> Document {
    doc! { "$match": { "created": draw.period(draw.records, count) } }
}

fn groups() -> Vec<Scenario> {
    vec![
        Scenario::pipeline("group-pricing-report", Orders, |_| {
            let net = doc! { "$multiply": ["$total", { "$subtract": [1, "$discount"] }] };
            vec![
                doc! { "$match": { "discount": { "$lt": 0.09 } } },
                doc! { "$group": {
                    "_id": { "status": "$status", "region": "$region" },
                    "gross": { "$sum": "$total" },
                    "net": { "$sum": net.clone() },
                    "taxed": { "$sum": { "$multiply": [net, 1.2] } },
                    "average": { "$avg": "$total" },
                    "discount": { "$avg": "$discount" },
                    "orders": { "$sum": 1 },
                } },
                doc! { "$sort": { "_id": 1 } },
            ]
        }),
        Scenario::pipeline("group-by-day", Orders, |_| {
            let day = doc! { "$dateToString": { "date": "$created", "format": "%Y-%m-%d" } };
            vec![doc! { "$group": { "_id": day, "total": { "$sum": "$total" } } }]
        }),
        Scenario::pipeline("group-unwound-items", Orders, |_| {
            vec![
                doc! { "$unwind": "$items" },
                doc! { "$group": { "_id": "$items.sku", "sold": { "$sum": "$items.quantity" } } },
                doc! { "$sort": { "sold": -1 } },
                doc! { "$limit": 10 },
            ]
        }),
        Scenario::pipeline("group-sets", Orders, |_| {
            vec![doc! { "$group": { "_id": "$customer", "in": { "$addToSet": "$region" } } }]
        }),
        Scenario::pipeline("group-first-uuid", UuidOrders, |_| {
            vec![doc! { "$group": { "_id": "$region", "first": { "$first": "$number" } } }]
        }),
        Scenario::pipeline("group-by-indexed-field", Orders, |_| {
            vec![doc! { "$group": { "_id": "$region" } }]
        }),
        Scenario::pipeline("group-first-after-sort", Orders, |_| {
            vec![
                doc! { "$sort": { "region": 1, "total": 1 } },
                doc! { "$group": { "_id": "$region", "cheapest": { "$first": "$$ROOT" } } },
            ]
        }),
        Scenario::pipeline("group-facets", Orders, |draw| {
            let facets = doc! {
                "statuses": [{ "$sortByCount": "$status" }],
                "totals": [{ "$bucketAuto": { "groupBy": "$total", "buckets": 5 } }],
                "page": [{ "$sort": { "total": -1 } }, { "$limit": 20 }],
            };
            vec![some_orders(draw, 5000), doc! { "$facet": facets }]
        }),
        Scenario::pipeline("window-rank", Orders, |draw| {
            let window = doc! {
                "partitionBy": "$region", "sortBy": { "total": -1 }, "output": { "rank": { "$rank": {} } },
            };
            let best = doc! { "$match": { "rank": 1 } };
            vec![some_orders(draw, 10_000), doc! { "$setWindowFields": window }, best]
        }),
        Scenario::pipeline("sample-1", Orders, |_| vec![doc! { "$sample": { "size": 1 } }]),
        Scenario::pipeline("sample-100", Orders, |_| vec![doc! { "$sample": { "size": 100 } }]),
    ]
}

fn joins() -> Vec<Scenario> {
    fn lookup(draw: &mut Draw, count: i32, mut fields: Document) -> Vec<Document> {
        fields.insert("as", "joined");
        vec![some_orders(draw, count), doc! { "$lookup": fields }]
    }
    vec![
        Scenario::pipeline("join-by-id", Orders, |draw| {
            let join =
                doc! { "from": "customers", "localField": "customer", "foreignField": "_id" };
            lookup(draw, 1000, join)
        }),
        Scenario::pipeline("join-latest-by-key", Orders, |draw| {
            let join = doc! {
                "from": "orders", "localField": "region", "foreignField": "region",
                "pipeline": [{ "$sort": { "total": -1 } }, { "$limit": 1 }],
            };
            lookup(draw, 20, join)
        }),
        Scenario::pipeline("join-expr-equality", Orders, |draw| {
            let same = doc! { "$expr": { "$eq": ["$customer", "$$customer"] } };
            let pipeline = [doc! { "$match": same }, doc! { "$count": "orders" }];
            let join = doc! {
                "from": "orders", "let": { "customer": "$customer" }, "pipeline": pipeline.to_vec(),
            };
            lookup(draw, 100, join)
        }),
        Scenario::pipeline("join-expr-range", Orders, |draw| {
            let next_minute = doc! { "$and": [
                { "$gt": ["$created", "$$from"] }, { "$lte": ["$created", "$$until"] },
            ] };
            let join = doc! {
                "from": "orders",
                "let": { "from": "$created", "until": { "$add": ["$created", 60_000] } },
                "pipeline": [{ "$match": { "$expr": next_minute } }],
            };
            lookup(draw, 10, join)
        }),
        Scenario::pipeline("join-graph", Orders, |_| {
            let graph = doc! {
                "from": "customers", "startWith": 1, "as": "referred",
                "connectFromField": "_id", "connectToField": "referrer",
            };
            let size = doc! { "$project": { "referred": { "$size": "$referred" } } };
            vec![doc! { "$limit": 1 }, doc! { "$graphLookup": graph }, size]
        }),
    ]
}

fn expressions() -> Vec<Scenario> {
    /// Evaluates an expression for 10,000 orders, and returns only the greatest result.
    fn evaluate(expression: Document) -> Vec<Document> {
        vec![
            doc! { "$limit": 10_000 },
            doc! { "$project": { "value": expression } },
            doc! { "$group": { "_id": null, "value": { "$max": "$value" } } },
        ]
    }
    vec![
        Scenario::pipeline("compute-arrays", Orders, |_| {
            let large = doc! { "input": "$items", "cond": { "$gt": ["$$this.quantity", 1] } };
            let amount = doc! { "$multiply": ["$$this.quantity", "$$this.price"] };
            evaluate(doc! { "$reduce": {
                "input": { "$map": { "input": { "$filter": large }, "in": amount } },
                "initialValue": 0,
                "in": { "$add": ["$$value", "$$this"] },
            } })
        }),
        Scenario::pipeline("compute-objects", Orders, |_| {
            let merged = doc! { "$mergeObjects": ["$$ROOT", "$address"] };
            evaluate(doc! { "$size": { "$objectToArray": merged } })
        }),
        Scenario::pipeline("compute-strings", Orders, |_| {
            let first_word = doc! { "$first": { "$split": ["$note", " "] } };
            evaluate(doc! { "$concat": [{ "$toUpper": "$status" }, "/", first_word] })
        }),
    ]
}
