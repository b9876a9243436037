//! Commands that would take minutes or hours on a single document. A command that ends within
//! seconds could finish before a test kills it.

use quire_bson::{Bson, Document, bson, doc};
use quire_harness::Connection;

pub(super) const DATABASE: &str = "expensive";

pub(super) struct ExpensiveCommand {
    pub(super) name: &'static str,
    pub(super) command: fn() -> Document,
}

const ITEMS: i32 = 100_000;

const MISSES: i32 = 100_000;

pub(super) fn prepare(connection: &mut Connection) {
    let items: Vec<Document> = (0..ITEMS).map(|v| doc! { "v": v }).collect();
    let long = "a".repeat(8 << 20);
    let one = doc! { "_id": 1, "n": 1000, "items": items, "text": long };
    connection.ok(DATABASE, doc! { "insert": "c", "documents": [one] });
    let validator = doc! { "$expr": { "$gt": [steps(), 0] } };
    connection.ok(DATABASE, doc! { "create": "strict", "validator": validator });
}

fn steps() -> Bson {
    nested(bson!("$n"))
}

fn nested(n: Bson) -> Bson {
    (0..4).fold(bson!(1), |inner, _| {
        bson!({ "$sum": { "$map": { "input": { "$range": [0, n.clone()] }, "in": inner } } })
    })
}

fn computed(value: Bson) -> Document {
    aggregate(bson!([{ "$project": { "x": value } }]))
}

fn aggregate(pipeline: Bson) -> Document {
    doc! { "aggregate": "c", "pipeline": pipeline, "cursor": {} }
}

fn find(filter: Document) -> Document {
    doc! { "find": "c", "filter": filter }
}

fn misses(field: &str) -> Vec<Document> {
    (1..=MISSES).map(|n| doc! { field: -n }).collect()
}

fn pairs(then: Bson) -> Document {
    aggregate(bson!([
        { "$project": { "a": "$items.v", "b": "$items.v" } },
        { "$unwind": "$a" },
        { "$unwind": "$b" },
        then,
    ]))
}

pub(super) const EXPENSIVE_COMMANDS: &[ExpensiveCommand] = &[
    ExpensiveCommand { name: "a map in a map", command: || computed(steps()) },
    ExpensiveCommand { name: "constant parts", command: || computed(nested(bson!(1000))) },
    ExpensiveCommand {
        name: "a string that grows",
        command: || {
            let twice = bson!({ "$concat": ["$$value", "$$value"] });
            let step = bson!({ "$substrBytes": [twice, 0, 8 << 20] });
            let range = bson!({ "$range": [0, 1_000_000] });
            computed(bson!({
                "$strLenBytes": { "$reduce": { "input": range, "initialValue": "$text", "in": step } }
            }))
        },
    },
    ExpensiveCommand {
        name: "a filter of an array",
        command: || {
            computed(bson!({ "$filter": { "input": "$items", "cond": { "$gt": [steps(), 0] } } }))
        },
    },
    ExpensiveCommand {
        name: "arrays that are sorted",
        command: || {
            let sorted = bson!({ "$sortArray": { "input": "$items", "sortBy": { "v": -1 } } });
            let size = bson!({ "$size": sorted });
            computed(bson!({ "$map": { "input": { "$range": [0, 100_000] }, "in": size } }))
        },
    },
    ExpensiveCommand { name: "a sort", command: || pairs(bson!({ "$sort": { "a": -1, "b": 1 } })) },
    ExpensiveCommand {
        name: "a group",
        command: || pairs(bson!({ "$group": { "_id": null, "n": { "$sum": "$a" } } })),
    },
    ExpensiveCommand {
        name: "many branches",
        command: || find(doc! { "items": { "$elemMatch": { "$or": misses("v") } } }),
    },
    ExpensiveCommand {
        name: "a long pattern",
        command: || {
            // Loops of coprime lengths keep the automaton from reaching a state that it has cached.
            let loops = "(?:(?:a{211})*|(?:a{223})*|(?:a{227})*)";
            find(doc! { "text": { "$regex": format!("^{loops}{}[b-z]", "a?".repeat(8000)) } })
        },
    },
    ExpensiveCommand {
        name: "a pattern that looks ahead",
        command: || find(doc! { "text": { "$regex": "(?=a*[b-z])a" } }),
    },
    ExpensiveCommand {
        name: "a schema",
        command: || {
            let values: Vec<i32> = (1..=20_000).map(|n| -n).collect();
            let item = doc! { "properties": { "v": { "not": { "enum": values } } } };
            let items = doc! { "allOf": vec![item; 50] };
            find(doc! { "$jsonSchema": { "properties": { "items": { "items": items } } } })
        },
    },
    ExpensiveCommand {
        name: "an object of many fields",
        command: || {
            let search = bson!({ "$indexOfCP": ["$text", "b"] });
            let value = |n| if n % 4 == 0 { search.clone() } else { bson!("$n") };
            let fields: Document = (0..600_000).map(|n| (format!("f{n}"), value(n))).collect();
            computed(Bson::Document(fields))
        },
    },
    ExpensiveCommand {
        name: "distinct values",
        command: || {
            doc! { "distinct": "c", "key": "n", "query": { "$expr": { "$gt": [steps(), 0] } } }
        },
    },
    ExpensiveCommand {
        name: "an update by a pipeline",
        command: || update(doc! { "q": {}, "u": [{ "$set": { "x": steps() } }] }),
    },
    ExpensiveCommand {
        name: "an update of some elements",
        command: || {
            let set = doc! { "$set": { "items.$[x].w": 1 } };
            let filters = vec![doc! { "$or": misses("x.v") }];
            update(doc! { "q": {}, "u": set, "arrayFilters": filters })
        },
    },
    ExpensiveCommand {
        name: "a delete",
        command: || {
            let filter = doc! { "$expr": { "$lt": [steps(), 0] } };
            doc! { "delete": "c", "deletes": [{ "q": filter, "limit": 0 }] }
        },
    },
    ExpensiveCommand {
        name: "a validator",
        command: || doc! { "insert": "strict", "documents": [{ "n": 1000 }] },
    },
    ExpensiveCommand {
        name: "a partial index",
        command: || {
            let some = doc! { "$or": misses("items.v") };
            let index = doc! { "key": { "n": 1 }, "name": "n", "partialFilterExpression": some };
            doc! { "createIndexes": "c", "indexes": [index] }
        },
    },
];

fn update(statement: Document) -> Document {
    doc! { "update": "c", "updates": [statement] }
}
