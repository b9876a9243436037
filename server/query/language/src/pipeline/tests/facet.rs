//! Tests of `$facet`.

use super::foreign::joins;
use super::*;
use quire_bson::bson;

fn docs() -> Vec<Document> {
    (1..=5).map(|n| doc! { "_id": n, "kind": if n % 2 == 0 { "even" } else { "odd" } }).collect()
}

#[test]
fn each_sub_pipeline_sees_unmodified_input() {
    let stage = doc! { "$facet": {
        "first": [{ "$limit": 2 }, { "$project": { "_id": 1 } }],
        "n": [{ "$set": { "_id": 0 } }, { "$count": "n" }],
        "kinds": [{ "$sortByCount": "$kind" }],
        "last": [{ "$sort": { "_id": -1 } }, { "$match": { "kind": "even" } }, { "$limit": 1 }],
        "none": [{ "$match": { "_id": 9 } }],
    } };
    assert_eq!(
        run([stage.clone()], docs()).unwrap(),
        [doc! {
            "first": [{ "_id": 1 }, { "_id": 2 }],
            "n": [{ "n": 5 }],
            "kinds": [{ "_id": "odd", "count": 3 }, { "_id": "even", "count": 2 }],
            "last": [{ "_id": 4, "kind": "even" }],
            "none": [],
        }]
    );
    let nothing = run([stage, doc! { "$project": { "n": 1, "none": 1 } }], []).unwrap();
    assert_eq!(nothing, [doc! { "n": [], "none": [] }]);
}

#[test]
fn input_stops_when_all_sub_pipelines_end() {
    struct Ten(u32);
    impl Input for Ten {
        fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
            let doc = DocBuf::from(&doc! { "a": 1 });
            while self.0 > 0 {
                self.0 -= 1;
                if output.push(doc.as_raw().into())? == Flow::End {
                    break;
                }
            }
            Ok(Stopped::End)
        }
    }
    let stage =
        doc! { "$facet": { "a": [{ "$limit": 3 }, { "$count": "n" }], "b": [{ "$limit": 1 }] } };
    let (mut chain, mut docs, mut found) = (parse([stage]).unwrap().start(), Ten(10), Vec::new());
    let mut keep = |row: PipelineRow<'_>| {
        found.push(row.doc.to_document());
        Ok(Flow::More)
    };
    assert_eq!(chain.run(&mut docs, &mut keep, &mut NoCollections).unwrap(), Stopped::End);
    assert_eq!(found, [doc! { "a": [{ "n": 3 }], "b": [{ "a": 1 }] }]);
    assert_eq!(docs.0, 7);
}

#[test]
fn sub_pipelines_can_read_foreign_collections() {
    let kinds = vec![doc! { "_id": "odd", "n": 1 }, doc! { "_id": "even", "n": 2 }];
    let lookup = doc! { "$lookup": {
        "from": "kinds", "localField": "kind", "foreignField": "_id", "as": "kind",
    } };
    let stage = doc! { "$facet": {
        "joined": [lookup.clone(), { "$project": { "n": "$kind.n" } }],
        "all": [{ "$unionWith": "kinds" }, { "$count": "n" }],
        "first": [{ "$limit": 1 }, lookup, { "$unwind": "$kind" }],
    } };
    let found = joins(&[("kinds", kinds)], &[stage, doc! { "$unwind": "$first" }], docs());
    let joined: Vec<Bson> = (1..=5).map(|n| bson!({ "_id": n, "n": [2 - n % 2] })).collect();
    let first = doc! { "_id": 1, "kind": { "_id": "odd", "n": 1 } };
    assert_eq!(found, [doc! { "joined": joined, "all": [{ "n": 7 }], "first": first }]);
}

#[test]
fn result_size_is_limited() {
    let docs = (0..60).map(|_| doc! { "pad": "x".repeat(1024 * 1024) });
    let error = run([doc! { "$facet": { "a": [], "b": [] } }], docs).unwrap_err();
    assert_eq!(error.code().number(), 4_031_700, "{error:?}");
}

#[test]
fn malformed_facet_is_rejected() {
    let with = |stage: Document| doc! { "$facet": { "a": [{ "$limit": 1 }, stage] } };
    assert_all_rejected([
        (
            doc! { "$facet": {} },
            40169,
            "the $facet specification must be a non-empty object, but found: $facet: {}",
        ),
        (doc! { "$facet": { "a": 1 } }, 40170, "arguments to $facet must be arrays, a is type int"),
        (
            doc! { "$facet": { "a": [1] } },
            40171,
            "elements of arrays in $facet spec must be non-empty objects, a argument contained an \
             element of type int: 0: 1",
        ),
        (
            doc! { "$facet": { "a.b": [] } },
            16412,
            "$facet pipeline names must follow the naming rules of field path expressions. :: caused by \
             :: FieldPath field names may not contain '.'. Consider using $getField or $setField.",
        ),
        (
            with(doc! { "$facet": { "b": [] } }),
            40600,
            "$facet is not allowed to be used within a $facet stage",
        ),
        (with(doc! { "$out": "x" }), 40600, "$out is not allowed to be used within a $facet stage"),
        (
            with(doc! { "$planCacheStats": {} }),
            40600,
            "$planCacheStats is not allowed to be used within a $facet stage",
        ),
        (
            with(
                doc! { "$lookup": { "from": "c", "as": "x", "pipeline": [{ "$facet": { "b": [] } }] } },
            ),
            40600,
            "$facet inside of $lookup is not allowed to be used within a $facet stage",
        ),
        (with(doc! { "$foo": 1 }), 40324, "Unrecognized pipeline stage name: '$foo'"),
    ]);
    let error = parse_error([with(doc! { "$listLocalSessions": {} })]);
    assert_eq!(error.code().number(), 73);
    let longest = vec![doc! { "$skip": 1 }; 1001];
    assert_eq!(parse_error([doc! { "$facet": { "a": longest } }]).code().number(), 7_749_501);
}

#[test]
fn foreign_collections_include_facet_sub_pipelines() {
    let holder = DocBuf::from(&doc! { "p": [{ "$facet": {
        "a": [{ "$unionWith": "x" }],
        "b": [{ "$lookup": { "from": "y", "pipeline": [{ "$unionWith": "z" }], "as": "j" } }],
    } }] });
    let stages = holder.as_raw().get("p").unwrap().as_array().unwrap();
    assert_eq!(crate::pipeline::foreign_collections(stages), ["x", "y", "z"]);
}
