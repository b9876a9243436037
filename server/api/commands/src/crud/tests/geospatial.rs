//! End-to-end tests of geospatial queries: `$geoWithin`, `$geoIntersects`, `$near` and `$geoNear`.

use super::{ids, sorted_ids};
use proptest::prelude::*;
use quire_bson::{Bson, DocBuf, Document, bson, doc};
use quire_in_process::{Rig, first_batch};
use quire_query::Constants;
use quire_query::filter::Filter;
use std::sync::Arc;

fn index(rig: &Rig, key: Document) {
    let name = format!("i{}", key.keys().map(String::as_str).collect::<String>());
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": key, "name": name}]});
}

fn point(x: impl Into<Bson>, y: impl Into<Bson>) -> Document {
    let (x, y): (Bson, Bson) = (x.into(), y.into());
    doc! {"type": "Point", "coordinates": [x, y]}
}

fn with_geometries(kind: &str, with_geometries: impl IntoIterator<Item = impl Into<Bson>>) -> Rig {
    let rig = Rig::new();
    index(&rig, doc! {"loc": kind});
    let documents =
        (1..).zip(with_geometries).map(|(n, geometry)| doc! {"_id": n, "loc": geometry.into()});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    rig
}

fn find(filter: Document) -> Document {
    doc! {"find": "c", "filter": filter}
}

fn square(half: f64) -> Document {
    let ring = bson!([[-half, -half], [half, -half], [half, half], [-half, half], [-half, -half]]);
    doc! {"$geometry": {"type": "Polygon", "coordinates": [ring]}}
}

#[test]
fn geo_index_answers_area_queries() {
    let sphere =
        with_geometries("2dsphere", [point(0, 0), point(5, 5), point(50, 50), point(180, 0)]);
    for (predicate, found) in [
        (doc! {"$geoWithin": square(10.0)}, &[1, 2][..]),
        (doc! {"$geoIntersects": square(1.0)}, &[1]),
        (doc! {"$geoIntersects": {"$geometry": point(50, 50)}}, &[3]),
        (doc! {"$geoWithin": {"$centerSphere": [[180, 0], 0.1]}}, &[4]),
        (doc! {"$geoWithin": {"$box": [[1, 1], [60, 60]]}}, &[2, 3]),
    ] {
        let reply = sphere.ok("db", find(doc! {"loc": predicate.clone()}));
        assert_eq!(sorted_ids(&reply), found, "{predicate}");
    }
    let plane =
        with_geometries("2d", [bson!([0, 0]), bson!({"x": 5, "y": 5}), bson!([[50, 50], [-7, 3]])]);
    for (predicate, found) in [
        (doc! {"$box": [[10, 10], [-10, -10]]}, &[1, 2, 3][..]),
        (doc! {"$center": [[50, 50], 1]}, &[3]),
        (doc! {"$polygon": [[1, 1], [6, 1], [6, 6], [1, 6]]}, &[2]),
        (doc! {"$centerSphere": [[0, 0], 0.05]}, &[1]),
    ] {
        let reply = plane.ok("db", find(doc! {"loc": {"$geoWithin": predicate.clone()}}));
        assert_eq!(sorted_ids(&reply), found, "{predicate}");
    }
    for (rig, kind) in [(sphere, "2dsphere"), (plane, "2d")] {
        rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 9}, {"_id": 10, "loc": null}]});
        let count = rig.ok("db", doc! {"count": "c", "query": {}, "hint": {"loc": kind}});
        assert_eq!(count.get_i32("n").unwrap(), if kind == "2d" { 3 } else { 4 });
        rig.check_indexes("db", "c");
    }
}

/// The index cells that cover a query circle extend beyond it. Points outside the circle need no
/// fetch, because each index entry holds its point's coordinates.
#[test]
fn points_outside_circle_are_not_fetched() {
    let grid = || (0..1600).map(|n| bson!([f64::from(n % 40) / 7.0, f64::from(n / 40) / 7.0]));
    let radius = 1.5_f64;
    for (kind, circle) in [
        ("2d", doc! {"$center": [[3, 3], radius]}),
        ("2dsphere", doc! {"$centerSphere": [[3, 3], radius.to_radians()]}),
    ] {
        let predicate = find(doc! {"loc": {"$geoWithin": circle}});
        let explain = doc! {"explain": predicate, "verbosity": "executionStats"};
        let reply = with_geometries(kind, grid()).ok("db", explain);
        let stats = reply.get_document("executionStats").unwrap();
        let [keys, read, found] = ["totalKeysExamined", "totalDocsExamined", "nReturned"]
            .map(|name| stats.get_i32(name).unwrap());
        assert!(keys > found && found > 300, "{stats}");
        assert_eq!(read, found, "{stats}");
    }
}

#[test]
fn near_sorts_by_distance() {
    let rig = with_geometries("2dsphere", [point(5, 5), point(0, 0), point(1, 1)]);
    let near = |options: Document| {
        let mut operand = doc! {"$geometry": point(0, 0)};
        operand.extend(options);
        doc! {"loc": {"$near": operand}}
    };
    let found = |command: Document| ids(&rig.ok("db", command));
    assert_eq!(found(find(near(doc! {}))), [2, 3, 1]);
    assert_eq!(found(find(near(doc! {"$maxDistance": 200_000}))), [2, 3]);
    assert_eq!(found(find(near(doc! {"$minDistance": 1, "$maxDistance": 200_000}))), [3]);
    assert_eq!(found(find(doc! {"loc": {"$nearSphere": [5, 5], "$maxDistance": 0.1}})), [1, 3]);
    for operator in ["$near", "$nearSphere"] {
        let beside = doc! {"loc": {operator: point(0, 0), "$maxDistance": 200_000}};
        assert_eq!(found(find(beside)), [2, 3], "{operator}");
    }
    let circle = doc! {"$geoIntersects": {"$centerSphere": [[0, 0], 1]}};
    assert!(found(find(doc! {"loc": circle})).is_empty());
    let mut sorted = find(near(doc! {}));
    sorted.insert("sort", doc! {"_id": 1});
    assert_eq!(found(sorted), [1, 2, 3]);
    let taken = doc! {"findAndModify": "c", "query": near(doc! {}), "remove": true};
    let taken = rig.ok("db", taken);
    assert_eq!(taken.get_document("value").unwrap().get_i32("_id").unwrap(), 2);
    assert_eq!(found(find(near(doc! {}))), [3, 1]);
    let plane = with_geometries("2d", [[3, 4], [0, 1]]);
    let reply = plane.ok("db", find(doc! {"loc": {"$near": [0, 0], "$maxDistance": 5}}));
    assert_eq!(ids(&reply), [2, 1]);
}

#[test]
fn multi_location_document_uses_nearest_point() {
    let plane = with_geometries("2d", [bson!([[0.5, 0], [50, 50]]), bson!([[10, 10], [20, 20]])]);
    let sphere = Rig::new();
    index(&sphere, doc! {"loc.at": "2dsphere"});
    let at = |x: f64| doc! {"at": point(x, 0)};
    let documents = bson!([
        {"_id": 1, "loc": [at(0.5), at(50.0)]},
        {"_id": 2, "loc": [at(10.0), at(20.0)]},
    ]);
    sphere.ok("db", doc! {"insert": "c", "documents": documents});
    for (rig, path, near, least) in [
        (plane, "loc", bson!([0, 0]), 1.0),
        (sphere, "loc.at", Bson::Document(point(0, 0)), 100_000.0),
    ] {
        let found = |least: f64| {
            let mut stage = doc! {"near": near.clone(), "key": path, "distanceField": "d"};
            stage.insert("minDistance", least);
            let stages = vec![doc! {"$geoNear": stage}];
            ids(&rig.ok("db", doc! {"aggregate": "c", "pipeline": stages, "cursor": {}}))
        };
        assert_eq!(found(0.0), [1, 2], "{path}");
        assert_eq!(found(least), [2], "{path}");
    }
}

#[test]
fn geo_near_returns_distance_and_location() {
    let rig = with_geometries("2dsphere", [point(1, 0), point(0, 0), point(50, 50)]);
    let run = |options: Document, after: Vec<Document>| {
        let mut stage = doc! {"near": point(0, 0), "distanceField": "at.d"};
        stage.extend(options);
        let mut stages = vec![doc! {"$geoNear": stage}];
        stages.extend(after);
        first_batch(&rig.ok("db", doc! {"aggregate": "c", "pipeline": stages, "cursor": {}}))
    };
    let short = doc! {"maxDistance": 200_000, "includeLocs": "at.l", "distanceMultiplier": 0.001};
    let expected = [
        doc! {"_id": 2, "loc": point(0, 0), "at": {"d": 0.0, "l": point(0, 0)}},
        doc! {"_id": 1, "loc": point(1, 0), "at": {"d": 111.31884502145034, "l": point(1, 0)}},
    ];
    assert_eq!(run(short, Vec::new()), expected);
    let query = doc! {"query": {"_id": {"$gt": 1}}, "key": "loc"};
    let later_stages = vec![doc! {"$match": {"at.d": {"$gt": 1}}}, doc! {"$project": {"_id": 1}}];
    assert_eq!(run(query, later_stages), [doc! {"_id": 3}]);
    let near = doc! {"$meta": "geoNearDistance"};
    let later_stages = vec![doc! {"$limit": 1}, doc! {"$project": {"d": near}}];
    assert_eq!(run(doc! {}, later_stages), [doc! {"_id": 2, "d": 0.0}]);
}

#[test]
fn invalid_geo_queries_are_rejected() {
    let rig = with_geometries("2dsphere", [point(0, 0)]);
    rig.ok("db", doc! {"insert": "other", "documents": [{"_id": 1}]});
    let loc = |predicate: Document| find(doc! {"loc": predicate});
    let geo_near = |options: Document| {
        doc! {"aggregate": "c", "pipeline": [{"$geoNear": options}], "cursor": {}}
    };
    let near = doc! {"$near": {"$geometry": point(0, 0)}};
    for (command, code) in [
        (loc(doc! {"$geoWithin": {"$geometry": point(0, 0)}}), 2),
        (loc(doc! {"$geoIntersects": {"$center": [[0, 0], 1]}}), 2),
        (loc(doc! {"$geoWithin": square(1.0), "$exists": true}), 2),
        (loc(doc! {"$maxDistance": 1}), 2),
        (loc(doc! {"$near": {"$geometry": point(0, 0), "$maxDistance": -1}}), 2),
        (loc(doc! {"$nearSphere": [0, 0], "$minDistance": "1"}), 16893),
        (loc(doc! {"$nearSphere": [0, 0], "$minDistance": -1}), 16894),
        (loc(doc! {"$near": [0, 0], "$exists": true}), 34413),
        (loc(doc! {"$near": {"$geometry": point(0, 0)}, "$gt": 1}), 34413),
        (loc(doc! {"$near": {"$geometry": point(0, 0)}, "$maxDistance": 1}), 2),
        (loc(doc! {"$near": [0, 0, -1]}), 18522),
        (loc(doc! {"$near": [0, 0, "1"]}), 2),
        (loc(doc! {"$exists": true, "$near": [0, 0]}), 2),
        (loc(doc! {"$geoWithin": {"$box": [[0, 0], [1, 1]], "$center": [[0, 0], 1]}}), 2),
        (loc(doc! {"$not": near.clone()}), 2),
        (loc(doc! {"$near": [0, 0]}), 291),
        (find(doc! {"$or": [{"loc": near.clone()}, {"a": 1}]}), 2),
        (find(doc! {"a": near.clone()}), 291),
        (doc! {"find": "c", "filter": {"loc": near.clone()}, "hint": {"_id": 1}}, 291),
        (doc! {"aggregate": "c", "pipeline": [{"$match": {"loc": near}}], "cursor": {}}, 5_626_500),
        (geo_near(doc! {"distanceField": "d"}), 5_860_400),
        (geo_near(doc! {"near": "$loc", "distanceField": "d"}), 5_860_402),
        (geo_near(doc! {"near": point(0, 0), "maxDistance": "$a"}), 7_555_702),
        (geo_near(doc! {"near": point(0, 0), "distanceField": "$d"}), 16410),
        (geo_near(doc! {"near": point(0, 0), "distanceField": 1}), 16606),
        (geo_near(doc! {"near": point(0, 0), "includeLocs": 1}), 16607),
        (geo_near(doc! {"num": 1}), 50857),
        (geo_near(doc! {"near": point(0, 0), "key": ""}), 2),
        (geo_near(doc! {"near": point(0, 0), "other": 1}), 2),
        (geo_near(doc! {"near": point(0, 0), "key": "a"}), 291),
        (
            doc! {"aggregate": "other", "pipeline": [{"$geoNear": {"near": [0, 0]}}], "cursor": {}},
            27,
        ),
        (
            doc! {"aggregate": "none", "pipeline": [{"$geoNear": {"near": [0, 0]}}], "cursor": {}},
            26,
        ),
    ] {
        let (refused, message) = rig.rejected("db", command.clone());
        assert_eq!(refused, code, "{command}: {message}");
    }
    let bad = |rig: &Rig, geometry: Bson| {
        let reply = rig.run("db", doc! {"insert": "c", "documents": [{"loc": geometry}]});
        let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap().clone();
        error.get_i32("code").unwrap()
    };
    assert_eq!(bad(&rig, "here".into()), 16755);
    assert_eq!(bad(&rig, Bson::Document(point(181, 0))), 16755);
    let plane = with_geometries("2d", [[0, 0]]);
    assert_eq!(bad(&plane, bson!([181, 0])), 13027);
    assert_eq!(bad(&plane, bson!(["0", 0])), 16804);
    assert_eq!(bad(&plane, bson!([0, "0"])), 13026);
    plane.ok("db", doc! {"insert": "c", "documents": [{"loc": "here"}]});
}

#[test]
fn compound_geo_index_is_used() {
    let rig = Rig::new();
    index(&rig, doc! {"a": 1, "loc": "2dsphere", "b": -1});
    let documents = (0..20).map(|n| doc! {"_id": n, "loc": [n, 0], "a": n % 2, "b": [n, n + 1]});
    rig.ok("db", doc! {"insert": "c", "documents": documents.collect::<Vec<_>>()});
    let predicate = doc! {"a": 1, "loc": {"$geoWithin": {"$centerSphere": [[5, 0], 0.06]}}, "b": 6};
    let reply = rig.ok("db", find(predicate.clone()));
    assert_eq!(ids(&reply), [5]);
    let reply = rig.ok("db", doc! {"explain": find(predicate), "verbosity": "queryPlanner"});
    let plan = reply.get_document("queryPlanner").unwrap().get_document("winningPlan").unwrap();
    let scan = plan.get_document("inputStage").unwrap();
    assert_eq!(scan.get_str("indexName").unwrap(), "ialocb");
}

fn geometry() -> impl Strategy<Value = Bson> {
    let pair = (-30..30_i32, -30..30_i32);
    (pair, 1..8_i32, 0..5).prop_map(|((x, y), size, kind)| match kind {
        0 => Bson::Document(point(x, y)),
        1 => bson!([x, y]),
        2 => bson!({"type": "LineString", "coordinates": [[x, y], [x + size, y + 1]]}),
        3 => bson!({"type": "MultiPoint", "coordinates": [[x, y], [y, x]]}),
        _ => bson!({"type": "Polygon", "coordinates": [
            [[x, y], [x + size, y], [x + size, y + size], [x, y + size], [x, y]]
        ]}),
    })
}

fn predicate() -> impl Strategy<Value = Document> {
    let pair = (-30..30_i32, -30..30_i32);
    (pair, 1..20_i32, 0..6).prop_map(|((x, y), size, kind)| {
        let radius = f64::from(size).to_radians();
        match kind {
            0 => doc! {"$geoWithin": square(f64::from(size))},
            1 => doc! {"$geoIntersects": square(f64::from(size))},
            2 => doc! {"$geoWithin": {"$centerSphere": [[x, y], radius]}},
            3 => doc! {"$geoWithin": {"$box": [[x, y], [x + size, y + size]]}},
            4 => doc! {"$geoWithin": {"$center": [[x, y], size]}},
            _ => doc! {"$geoWithin": {"$polygon": [[x, y], [x + size, y], [x, y + size]]}},
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    /// An index scan returns the same documents as evaluating the filter on each one.
    #[test]
    fn geo_index_matches_full_scan(
        sphere in prop::collection::vec((geometry(), 0..2_i32), 1..12),
        plane in prop::collection::vec((-30..30_i32, -30..30_i32), 1..12),
        queries in prop::collection::vec((predicate(), predicate(), any::<bool>()), 6),
        center in (-30..30_i32, -30..30_i32),
    ) {
        let rig = Rig::new();
        index(&rig, doc! {"loc": "2dsphere", "a": 1});
        index(&rig, doc! {"flat": "2d"});
        let on_sphere = sphere.iter().map(|(loc, a)| doc! {"loc": loc, "a": *a});
        let on_plane = plane.iter().map(|(x, y)| doc! {"flat": [*x, *y]});
        let numbered = (0..).zip(on_sphere.chain(on_plane)).map(|(n, mut doc)| {
            doc.insert("_id", n);
            doc
        });
        let documents: Vec<Document> = numbered.collect();
        rig.ok("db", doc! {"insert": "c", "documents": documents.clone()});
        for (one, other, is_flat) in queries {
            let path = if is_flat { "flat" } else { "loc" };
            let filter = doc! {"$and": [{path: one}, {path: {"$not": other}}]};
            let parsed = DocBuf::from(&filter);
            let parsed = Filter::parse_query(parsed.as_raw(), &Arc::new(Constants::default()));
            let parsed = parsed.unwrap();
            let matches = |doc: &&Document| parsed.matches(DocBuf::from(*doc).as_raw()).unwrap();
            let all = documents.iter().filter(matches).map(|doc| doc.get_i32("_id").unwrap());
            let found = sorted_ids(&rig.ok("db", find(filter.clone())));
            prop_assert_eq!(found, all.collect::<Vec<_>>(), "{}", filter);
        }
        let near = doc! {"near": [center.0, center.1], "distanceField": "d", "spherical": true, "key": "loc"};
        let stages = vec![doc! {"$geoNear": near}];
        let reply = rig.ok("db", doc! {"aggregate": "c", "pipeline": stages, "cursor": {}});
        let found = first_batch(&reply);
        let distances: Vec<f64> = found.iter().map(|it| it.get_f64("d").unwrap()).collect();
        prop_assert!(distances.is_sorted(), "{:?}", distances);
        prop_assert_eq!(found.len(), sphere.len());
    }
}

#[test]
fn geo_near_accepts_lookup_variable() {
    let rig = with_geometries("2dsphere", [point(5, 5), point(0, 0), point(1, 1)]);
    let homes = [doc! {"_id": 1, "home": point(0, 0)}, doc! {"_id": 2, "home": point(6, 6)}];
    rig.ok("db", doc! {"insert": "people", "documents": homes.to_vec()});
    let near = |near: Bson| {
        let stage = doc! {"$geoNear": {"near": near, "distanceField": "d", "key": "loc"}};
        let lookup = doc! {
            "from": "c", "let": {"home": "$home"}, "as": "found",
            "pipeline": [stage, {"$limit": 2}, {"$project": {"_id": 1}}],
        };
        doc! {"aggregate": "people", "pipeline": [{"$lookup": lookup}], "cursor": {}}
    };
    let found: Vec<Vec<i32>> = first_batch(&rig.ok("db", near("$$home".into())))
        .iter()
        .map(|person| {
            let found = person.get_array("found").unwrap();
            found.iter().map(|it| it.as_document().unwrap().get_i32("_id").unwrap()).collect()
        })
        .collect();
    assert_eq!(found, [[2, 3], [1, 3]]);
    assert_eq!(rig.rejected("db", near("$loc".into())).0, 5_860_402);
    assert_eq!(rig.rejected("db", near("$$home.type".into())).0, 5_860_401);
}

#[test]
fn geo_near_combines_with_lookup_join_fields() {
    let rig = with_geometries("2dsphere", [point(5, 5), point(0, 0), point(1, 1)]);
    let person = doc! {"_id": 1, "home": point(6, 6), "known": [2, 3]};
    rig.ok("db", doc! {"insert": "people", "documents": [person]});
    let near = doc! {"$geoNear": {"near": "$$home", "distanceField": "d", "key": "loc"}};
    let lookup = doc! {
        "from": "c", "localField": "known", "foreignField": "_id", "let": {"home": "$home"},
        "pipeline": [near, {"$project": {"_id": 1}}], "as": "found",
    };
    let command = doc! {"aggregate": "people", "pipeline": [{"$lookup": lookup}], "cursor": {}};
    let found = first_batch(&rig.ok("db", command));
    assert_eq!(found[0].get("found"), Some(&bson!([{"_id": 3}, {"_id": 2}])));
}
