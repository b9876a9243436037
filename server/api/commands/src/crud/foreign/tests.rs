use quire_bson::{Document, doc};
use quire_in_process::{Rig, first_batch};

fn rig() -> Rig {
    let rig = Rig::new();
    let orders: Vec<Document> = (0..300).map(|n| doc! {"_id": n, "customer": n % 10}).collect();
    rig.ok("db", doc! {"insert": "orders", "documents": orders});
    let customers: Vec<Document> =
        (1..1000).map(|n| doc! {"_id": n, "number": n, "name": format!("c{n}")}).collect();
    rig.ok("db", doc! {"insert": "customers", "documents": customers});
    rig
}

fn lookup(from: &str, field: &str) -> Document {
    doc! {"$lookup": {"from": from, "localField": "customer", "foreignField": field, "as": "found"}}
}

fn aggregate(from: &str, stages: Vec<Document>) -> Document {
    doc! {"aggregate": from, "pipeline": stages, "cursor": {}}
}

fn examined(rig: &Rig) -> i64 {
    let status = rig.ok("admin", doc! {"serverStatus": 1});
    let metrics = status.get_document("metrics").unwrap();
    metrics.get_document("queryExecutor").unwrap().get_i64("scannedObjects").unwrap()
}

#[test]
fn lookup_uses_foreign_index() {
    let rig = rig();
    let examined_by = |field: &str| {
        let before = examined(&rig);
        let count = doc! {"$group": {"_id": null, "n": {"$sum": {"$size": "$found"}}}};
        let command = aggregate("orders", vec![lookup("customers", field), count]);
        assert_eq!(first_batch(&rig.ok("db", command)), [doc! {"_id": null, "n": 270}]);
        examined(&rig) - before - 300
    };
    assert!(examined_by("_id") <= 9 * 3, "expected nine customers per batch of orders");
    assert_eq!(examined_by("number"), 999, "expected one full scan for all orders");
    let index = doc! {"name": "number", "key": {"number": 1}};
    rig.ok("db", doc! {"createIndexes": "customers", "indexes": [index]});
    assert!(examined_by("number") <= 9 * 3, "expected nine customers per batch with the new index");
}

#[test]
fn lookup_documents_can_come_from_variables() {
    let rig = Rig::new();
    let documents = vec![doc! {"_id": 1, "l": [{"a": 1}, {"a": 2}]}, doc! {"_id": 2, "l": []}];
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    let lookup = doc! {"let": {"own": "$l"}, "pipeline": [{"$documents": "$$own"}], "as": "copy"};
    let stages =
        vec![doc! {"$lookup": lookup}, doc! {"$project": {"same": {"$eq": ["$l", "$copy"]}}}];
    let found = first_batch(&rig.ok("db", aggregate("c", stages)));
    assert_eq!(found, [doc! {"_id": 1, "same": true}, doc! {"_id": 2, "same": true}]);
}

#[test]
fn covered_lookup_fetches_no_documents() {
    let rig = rig();
    let index = doc! {"name": "number", "key": {"number": 1, "name": 1}};
    rig.ok("db", doc! {"createIndexes": "customers", "indexes": [index]});
    let names_of = |value: &str| {
        let before = examined(&rig);
        let group = doc! {"$group": {"_id": null, "all": {"$addToSet": value}}};
        let command = aggregate("orders", vec![lookup("customers", "number"), group]);
        let found = first_batch(&rig.ok("db", command));
        (found[0].get_array("all").unwrap().len(), examined(&rig) - before - 300)
    };
    assert_eq!(names_of("$found.name"), (10, 0));
    let (all, read) = names_of("$found");
    assert!(all == 10 && (9..=9 * 3).contains(&read), "{read}");
}

#[test]
fn graph_lookup_uses_index() {
    let rig = rig();
    let parts: Vec<Document> = (1..1000).map(|n| doc! {"_id": n, "of": n / 10}).collect();
    rig.ok("db", doc! {"insert": "parts", "documents": parts});
    let up = doc! {"$graphLookup": {
        "from": "parts",
        "startWith": "$of",
        "connectFromField": "of",
        "connectToField": "_id",
        "as": "above",
    }};
    let last = doc! {"$match": {"_id": {"$gte": 998}}};
    let facet = doc! {"$facet": {"up": [up, {"$project": {"above": "$above._id"}}]}};
    let before = examined(&rig);
    assert_eq!(
        first_batch(&rig.ok("db", aggregate("parts", vec![last, facet]))),
        [doc! {"up": [{"_id": 998, "above": [99, 9]}, {"_id": 999, "above": [99, 9]}]}]
    );
    assert!(examined(&rig) - before < 10);
}

#[test]
fn correlated_expr_equality_uses_index() {
    let rig = rig();
    let before = examined(&rig);
    let equal = doc! {"$match": {"$expr": {"$eq": ["$_id", "$$customer"]}}};
    let inner = vec![equal, doc! {"$project": {"name": 1, "_id": 0}}];
    let lookup = doc! {"$lookup": {
        "from": "customers", "let": {"customer": "$customer"}, "pipeline": inner, "as": "found",
    }};
    let found = rig.ok("db", aggregate("orders", vec![doc! {"$limit": 3}, lookup]));
    assert_eq!(
        first_batch(&found),
        [
            doc! {"_id": 0, "customer": 0, "found": []},
            doc! {"_id": 1, "customer": 1, "found": [{"name": "c1"}]},
            doc! {"_id": 2, "customer": 2, "found": [{"name": "c2"}]},
        ]
    );
    assert!(examined(&rig) - before < 20);
}

#[test]
fn lookup_continues_across_batches() {
    let rig = rig();
    let command = doc! {
        "aggregate": "orders",
        "pipeline": [lookup("customers", "_id"), doc! {"$unionWith": "orders"}],
        "cursor": {"batchSize": 7},
    };
    let mut reply = rig.ok("db", command);
    let mut seen = first_batch(&reply);
    loop {
        let cursor = reply.get_document("cursor").unwrap();
        let id = cursor.get_i64("id").unwrap();
        if id == 0 {
            break;
        }
        reply = rig.ok("db", doc! {"getMore": id, "collection": "orders", "batchSize": 50});
        let batch = reply.get_document("cursor").unwrap().get_array("nextBatch").unwrap();
        seen.extend(batch.iter().map(|doc| doc.as_document().unwrap().clone()));
    }
    assert_eq!(seen.len(), 600);
    for (n, doc) in (0..).zip(&seen) {
        assert_eq!(doc.get_i32("_id").unwrap(), n % 300);
        let found = doc.get_array("found").map(Vec::len).ok();
        let expected = (n < 300).then_some(usize::from(n % 10 != 0));
        assert_eq!(found, expected, "{doc}");
    }
}

#[test]
fn lookup_resolves_views_and_missing_collections() {
    let rig = rig();
    let few = vec![doc! {"$match": {"_id": {"$lt": 3}}}, doc! {"$project": {"name": 1}}];
    rig.ok("db", doc! {"create": "few", "viewOn": "customers", "pipeline": few});
    let three = doc! {"$limit": 4};
    let found = rig.ok("db", aggregate("orders", vec![three.clone(), lookup("few", "_id")]));
    let counts: Vec<usize> =
        first_batch(&found).iter().map(|doc| doc.get_array("found").unwrap().len()).collect();
    assert_eq!(counts, [0, 1, 1, 0]);
    let found = rig.ok("db", aggregate("orders", vec![three, lookup("nobody", "_id")]));
    assert!(first_batch(&found).iter().all(|doc| doc.get_array("found").unwrap().is_empty()));
}

#[test]
fn view_variables_do_not_clash_with_lookup() {
    let rig = rig();
    let equal = doc! {"$match": {"$expr": {"$eq": ["$_id", "$$own"]}}};
    let own = doc! {"$lookup": {
        "from": "customers", "let": {"own": "$number"}, "pipeline": [equal], "as": "same",
    }};
    rig.ok("db", doc! {"create": "v", "viewOn": "customers", "pipeline": [own]});
    for field in ["_id", "number"] {
        let join = doc! {"$lookup": {
            "from": "v",
            "localField": "customer",
            "foreignField": field,
            "let": {"order": "$_id"},
            "pipeline": [{"$set": {"of": "$$order"}}],
            "as": "found",
        }};
        let third = doc! {"$match": {"_id": 3}};
        let found = first_batch(&rig.ok("db", aggregate("orders", vec![third, join])));
        let found = found[0].get_array("found").unwrap()[0].as_document().unwrap();
        assert_eq!(found.get_i32("of").unwrap(), 3);
        let same = found.get_array("same").unwrap()[0].as_document().unwrap();
        assert_eq!(same.get_i32("_id").unwrap(), 3, "{field}");
    }
}

#[test]
fn view_cycles_through_lookup_are_rejected() {
    let rig = rig();
    let create = |name: &str, on: &str, stage: Document| {
        doc! {"create": name, "viewOn": on, "pipeline": [stage]}
    };
    assert_eq!(rig.rejected("db", create("v", "orders", lookup("v", "_id"))).0, 5);
    rig.ok("db", create("joined", "orders", lookup("customers", "_id")));
    assert_eq!(
        rig.rejected("db", create("customers2", "joined", doc! {"$unionWith": "customers2"})).0,
        5
    );
    let change =
        doc! {"collMod": "joined", "viewOn": "orders", "pipeline": [doc! {"$unionWith": "joined"}]};
    assert_eq!(rig.rejected("db", change).0, 5);
    let found = rig.ok("db", doc! {"find": "joined", "filter": {"found.name": "c3"}, "limit": 1});
    assert_eq!(first_batch(&found)[0].get_i32("customer").unwrap(), 3);
}

#[test]
fn foreign_view_collation_must_match() {
    let rig = rig();
    let collation = doc! {"locale": "en", "strength": 1};
    rig.ok("db", doc! {"create": "v", "viewOn": "customers", "collation": collation});
    let union = vec![doc! {"$limit": 1}, doc! {"$unionWith": "v"}];
    assert_eq!(rig.rejected("db", aggregate("orders", union)).0, 167);
}

#[test]
fn optimised_pipeline_reads_less_with_same_results() {
    let rig = rig();
    let found = lookup("customers", "_id");
    let cases: [(Vec<Document>, i64); 6] = [
        (vec![found.clone(), doc! {"$sort": {"_id": -1}}, doc! {"$limit": 3}], 10),
        (vec![found.clone(), doc! {"$unwind": "$found"}, doc! {"$match": {"_id": {"$lt": 4}}}], 10),
        (vec![found, doc! {"$unwind": "$found"}, doc! {"$match": {"found.name": "c3"}}], 340),
        (vec![doc! {"$unionWith": "customers"}, doc! {"$match": {"_id": {"$in": [1, 2]}}}], 10),
        (vec![doc! {"$group": {"_id": "$_id"}}, doc! {"$match": {"_id": {"$gte": 298}}}], 10),
        (vec![doc! {"$project": {"x": "$_id"}}, doc! {"$match": {"x": 5, "_id": {"$lt": 9}}}], 10),
    ];
    for (stages, most) in cases {
        let before = examined(&rig);
        let given = first_batch(&rig.ok("db", aggregate("orders", stages.clone())));
        let looked = examined(&rig) - before;
        assert!(!given.is_empty() && looked <= most, "{stages:?} examined {looked} documents");
        // Compare with the same pipeline unoptimised: a `$limit` after each stage prevents the
        // optimiser from reordering the stages.
        let walled = stages.into_iter().flat_map(|stage| [stage, doc! {"$limit": 1_000_000}]);
        let plain = aggregate("orders", walled.collect());
        assert_eq!(first_batch(&rig.ok("db", plain)), given);
    }
}

#[test]
fn lookup_pipeline_uses_geo_and_text_indexes() {
    let rig = Rig::new();
    let place = |n: i32| {
        let name = if n < 4 { "tower" } else { "castle" };
        doc! {"_id": n, "town": n % 2, "at": [n, 0], "name": name}
    };
    rig.ok("db", doc! {"insert": "places", "documents": (0..6).map(place).collect::<Vec<_>>()});
    for (field, kind) in [("at", "2dsphere"), ("name", "text")] {
        let index = doc! {"name": field, "key": {field: kind}};
        rig.ok("db", doc! {"createIndexes": "places", "indexes": [index]});
    }
    rig.ok("db", doc! {"insert": "towns", "documents": [{"_id": 1}]});
    let near = doc! {"type": "Point", "coordinates": [5, 0]};
    let nearest = doc! {"$geoNear": {"near": near, "distanceField": "away", "key": "at"}};
    let searched = doc! {"$match": {
        "$text": {"$search": "castle"},
        "$expr": {"$eq": ["$town", "$$town"]},
    }};
    for (options, expected) in [
        (doc! {"localField": "_id", "foreignField": "town", "pipeline": [nearest]}, vec![5, 3, 1]),
        (doc! {"let": {"town": "$_id"}, "pipeline": [searched]}, vec![5]),
    ] {
        let mut lookup = doc! {"from": "places", "as": "found"};
        lookup.extend(options);
        let ids = doc! {"$project": {"found": "$found._id"}};
        let command = aggregate("towns", vec![doc! {"$lookup": &lookup}, ids]);
        let found = first_batch(&rig.ok("db", command));
        assert_eq!(found, [doc! {"_id": 1, "found": expected}], "{lookup}");
    }
}

/// Returns a server with 2,000 events of four users, and three probes of them.
fn events(indexes: &[Document]) -> Rig {
    let rig = Rig::new();
    let events: Vec<Document> =
        (0..2000).map(|n| doc! {"_id": n, "user": n % 4, "at": n}).collect();
    rig.create("db", "events", doc! {});
    for (n, key) in indexes.iter().enumerate() {
        rig.index("db", "events", doc! {"key": key, "name": format!("i{n}")});
    }
    rig.ok("db", doc! {"insert": "events", "documents": events});
    let probes: Vec<Document> = (0..3).map(|n| doc! {"_id": n, "from": 100 * (n + 1)}).collect();
    rig.ok("db", doc! {"insert": "probes", "documents": probes});
    rig
}

/// Joins the probes with the events. Returns each probe's event ids, and the documents examined.
fn probe(rig: &Rig, mut options: Document) -> (Vec<Vec<i32>>, i64) {
    options.extend(doc! {"from": "events", "let": {"u": "$_id", "from": "$from"}, "as": "found"});
    let before = examined(rig);
    let reply = rig.ok("db", aggregate("probes", vec![doc! {"$lookup": options}]));
    let ids = |row: &Document| {
        let found = row.get_array("found").unwrap().iter();
        found.map(|event| event.as_document().unwrap().get_i32("_id").unwrap()).collect()
    };
    (first_batch(&reply).iter().map(ids).collect(), examined(rig) - before)
}

#[test]
fn expr_comparisons_with_variables_use_index_bounds() {
    let from = doc! {"$gte": ["$at", "$$from"]};
    let until = |n: i32| doc! {"$gt": [{"$add": ["$$from", n]}, "$at"]};
    let user = doc! {"$eq": ["$user", "$$u"]};
    let either = [doc! {"$eq": ["$at", "$$from"]}, doc! {"$eq": ["$_id", "$$u"]}];
    for (index, condition, expected) in [
        (doc! {"at": 1}, doc! {"$and": [&from, until(2)]}, [[100, 101], [200, 201], [300, 301]]),
        (doc! {"at": 1}, doc! {"$or": either.to_vec()}, [[0, 100], [1, 200], [2, 300]]),
        (
            doc! {"at": 1},
            doc! {"$and": [&user, &from, until(8)]},
            [[100, 104], [201, 205], [302, 306]],
        ),
        (
            doc! {"user": 1, "at": 1},
            doc! {"$and": [&user, &from, until(8)]},
            [[100, 104], [201, 205], [302, 306]],
        ),
    ] {
        let stages = [doc! {"$match": {"$expr": &condition}}, doc! {"$sort": {"_id": 1}}];
        let options = doc! {"pipeline": stages.to_vec()};
        assert_eq!(probe(&events(&[]), options.clone()).0, expected, "{condition}");
        let (found, examined) = probe(&events(&[index]), options);
        assert_eq!(found, expected, "{condition}");
        assert!(examined < 40, "{condition} examined {examined}");
    }
}

#[test]
fn latest_document_per_key_reads_one_index_entry() {
    let before = doc! {"$match": {"at": {"$lt": 1000}}};
    let stages = vec![before, doc! {"$sort": {"at": -1}}, doc! {"$limit": 1}];
    let options = doc! {"localField": "_id", "foreignField": "user", "pipeline": stages};
    let (found, examined) = probe(&events(&[doc! {"user": 1, "at": 1}]), options.clone());
    assert_eq!(found, [[996], [997], [998]]);
    assert!(examined < 10, "{examined}");
    // Without an index on the key, the index on `at` is scanned once and not for each row.
    let (found, examined) = probe(&events(&[doc! {"at": 1}]), options);
    assert_eq!(found, [[996], [997], [998]]);
    assert!(examined < 1010, "{examined}");
}

#[test]
fn uncorrelated_prefix_runs_once() {
    let group = doc! {"$group": {"_id": "$user", "last": {"$max": "$at"}}};
    let own = doc! {"$match": {"$expr": {"$eq": ["$last", {"$add": [1996, "$$u"]}]}}};
    let (found, examined) = probe(&events(&[]), doc! {"pipeline": [group, own]});
    assert_eq!(found, [[0], [1], [2]]);
    assert!(examined < 2010, "{examined}");
}

#[test]
fn expr_bounds_on_null_include_missing_fields() {
    let rig = events(&[doc! {"at": 1}]);
    let odd = [doc! {"_id": -1}, doc! {"_id": -2, "at": null}];
    rig.ok("db", doc! {"insert": "events", "documents": odd.to_vec()});
    for (op, expected) in [("$lt", -1), ("$eq", -2)] {
        let absent = doc! {"$ifNull": ["$$u.x", null]};
        let options = doc! {"pipeline": [{"$match": {"$expr": {op: ["$at", absent]}}}]};
        let (found, examined) = probe(&rig, options);
        assert_eq!(found, [[expected]; 3], "{op}");
        assert!(examined < 20, "{examined}");
    }
}
