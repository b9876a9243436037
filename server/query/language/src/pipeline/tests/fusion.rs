//! Tests of `$rankFusion`, `$scoreFusion` and `$score`.

use super::*;

fn docs() -> [Document; 3] {
    [
        doc! { "_id": 1, "a": 10, "b": 1 },
        doc! { "_id": 2, "a": 5, "b": 2 },
        doc! { "_id": 3, "a": 1, "b": 3 },
    ]
}

fn scores(fusion: Document) -> Vec<(i32, f64)> {
    let shown = doc! { "$project": { "score": { "$meta": "score" } } };
    let found = run([fusion, shown], docs()).unwrap();
    found.iter().map(|doc| (doc.get_i32("_id").unwrap(), doc.get_f64("score").unwrap())).collect()
}

#[test]
fn rank_fusion_sums_weighted_reciprocal_ranks() {
    let fusion = |combination: Document| {
        let mut spec = doc! { "input": { "pipelines": {
            "a": [{ "$sort": { "a": -1 } }],
            "b": [{ "$match": { "b": { "$gt": 1 } } }, { "$sort": { "b": -1 } }, { "$limit": 1 }],
        } } };
        spec.extend(combination);
        doc! { "$rankFusion": spec }
    };
    let reciprocal = |rank: f64| 1.0 / (60.0 + rank);
    assert_eq!(
        scores(fusion(doc! {})),
        [(3, reciprocal(3.0) + reciprocal(1.0)), (1, reciprocal(1.0)), (2, reciprocal(2.0))]
    );
    let weights = doc! { "combination": { "weights": { "b": 0 } } };
    assert_eq!(
        scores(fusion(weights)),
        [(1, reciprocal(1.0)), (2, reciprocal(2.0)), (3, reciprocal(3.0))]
    );
}

#[test]
fn equal_sort_keys_share_rank() {
    let fusion = doc! { "$rankFusion": { "input": { "pipelines": {
        "a": [{ "$sort": { "same": 1 } }],
    } } } };
    assert_eq!(scores(fusion), [1, 2, 3].map(|id| (id, 1.0 / 61.0)));
}

#[test]
fn score_details_list_each_input_pipeline() {
    let fusion = doc! { "$rankFusion": { "scoreDetails": true, "input": { "pipelines": {
        "y": [{ "$sort": { "a": 1 } }, { "$limit": 1 }], "x": [{ "$sort": { "_id": 1 } }],
    } } } };
    let shown = doc! { "$project": { "d": { "$meta": "scoreDetails" } } };
    let found = run([fusion, doc! { "$skip": 1 }, doc! { "$limit": 1 }, shown], docs()).unwrap();
    let details = found[0].get_document("d").unwrap();
    assert_eq!(details.get_f64("value").unwrap(), 1.0 / 61.0);
    assert_eq!(
        details.get_array("details").unwrap(),
        &[
            doc! { "inputPipelineName": "x", "rank": 1, "weight": 1.0, "details": [] }.into(),
            doc! { "inputPipelineName": "y", "rank": "NA", "details": [] }.into(),
        ]
    );
}

#[test]
fn score_fusion_normalises_and_combines_scores() {
    let fusion = |normalization: &str, combination: Document| {
        doc! { "$scoreFusion": {
            "input": { "normalization": normalization, "pipelines": {
                "a": [{ "$score": { "score": "$a" } }],
                "b": [{ "$match": { "b": { "$gt": 1 } } }, { "$score": { "score": "$b" } }],
            } },
            "combination": combination,
        } }
    };
    assert_eq!(scores(fusion("none", doc! {})), [(1, 5.0), (2, 3.5), (3, 2.0)]);
    let weights = doc! { "method": "avg", "weights": { "a": 0, "b": 2 } };
    assert_eq!(scores(fusion("minMaxScaler", weights)), [(3, 1.0), (1, 0.0), (2, 0.0)]);
    let least = doc! { "method": "expression", "expression": { "$min": ["$$a", "$$b"] } };
    assert_eq!(scores(fusion("none", least)), [(2, 2.0), (3, 1.0), (1, 0.0)]);
    let alone =
        doc! { "$score": { "score": "$a", "normalization": "minMaxScaler", "weight": 0.5 } };
    assert_eq!(scores(alone), [(1, 0.5), (2, 0.5 * 4.0 / 9.0), (3, 0.0)]);
}

#[test]
fn malformed_rank_fusion_is_rejected() {
    let of = |stages: Vec<Document>| doc! { "input": { "pipelines": { "p": stages } } };
    let sort = || doc! { "$sort": { "a": 1 } };
    let weighed = |weights: Document| {
        let mut spec = of(vec![sort()]);
        spec.insert("combination", doc! { "weights": weights });
        spec
    };
    for (spec, code) in [
        (doc! {}, 40414),
        (doc! { "Input": {} }, 40415),
        (doc! { "input": { "pipelines": {} } }, 2),
        (doc! { "input": { "pipelines": { "p": 1 } } }, 14),
        (doc! { "input": { "pipelines": { "a.b": [sort()] } } }, 16412),
        (of(vec![]), 9_834_300),
        (of(vec![doc! { "$limit": 1 }]), 9_191_100),
        (of(vec![sort(), doc! { "$set": { "a": 1 } }]), 9_191_103),
        (of(vec![doc! { "$rankFusion": of(vec![sort()]) }]), 10_473_002),
        (of(vec![sort(), doc! { "$rankFusion": of(vec![sort()]) }]), 10_170_100),
        (of(vec![sort(), doc! { "$score": { "score": 1 } }]), 10_614_800),
        (of(vec![sort(), doc! { "nothing": 1 }]), 40324),
        (weighed(doc! { "p": -1 }), 9_460_300),
        (weighed(doc! { "p": 1, "q": 1 }), 9_460_301),
        (weighed(doc! { "q": 1 }), 9_967_500),
    ] {
        let error = parse_error([doc! { "$rankFusion": spec.clone() }]);
        assert_eq!(error.code().number(), code, "{spec}: {error:?}");
    }
    for (spec, code) in [(of(vec![sort()]), 40602), (doc! {}, 40414)] {
        let late = parse_error([doc! { "$limit": 1 }, doc! { "$rankFusion": spec }]);
        assert_eq!(late.code().number(), code);
    }
    parse_by(&Arc::default(), [doc! { "$rankFusion": of(vec![sort()]) }]).unwrap();
}

#[test]
fn nan_scores_sort_last() {
    let docs = (0..50).map(|id| {
        let score = if id % 3 == 0 { f64::NAN } else { f64::from(id) };
        doc! { "_id": id, "score": score }
    });
    let fusion = doc! { "$scoreFusion": { "input": { "normalization": "none", "pipelines": {
        "a": [{ "$score": { "score": "$score" } }],
    } } } };
    let found = run([fusion, doc! { "$unset": "score" }], docs).unwrap();
    let found: Vec<i32> = found.iter().map(|doc| doc.get_i32("_id").unwrap()).collect();
    let numbers = (0..50).rev().filter(|id| id % 3 != 0);
    assert_eq!(found, numbers.chain((0..50).filter(|id| id % 3 == 0)).collect::<Vec<_>>());
}
