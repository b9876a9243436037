//! Property test that a top-k sort returns a prefix of the full sort.

use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use quire_bson::bson;

fn value() -> BoxedStrategy<Bson> {
    let large = (1_i64 << 53)..(1 << 53) + 9;
    prop_oneof![
        20 => (-20..20_i32).prop_map(Bson::Int32),
        20 => (-80..80_i32).prop_map(|n| Bson::Double(f64::from(n) / 4.0)),
        5 => large.clone().prop_map(Bson::Int64),
        5 => large.clone().prop_map(|n| Bson::Int64(-n)),
        5 => large.prop_map(|n| Bson::Double(n as f64)),
        2 => (-20..20_i32).prop_map(|n| Bson::Decimal128(format!("{n}.1").parse().unwrap())),
        1 => Just(Bson::Double(f64::NAN)),
        1 => Just(Bson::Double(f64::NEG_INFINITY)),
        1 => Just(Bson::Null),
        1 => Just(Bson::from("a")),
        1 => Just(bson!([3, -3.5])),
    ]
    .boxed()
}

proptest! {
    #[test]
    fn top_k_matches_full_sort_prefix(
        values in vec((value(), 0..3_i32), 0..60),
        limit in 1..9_usize,
    ) {
        let documents = (0..).zip(values).map(|(n, (a, b))| doc! { "_id": n, "a": a, "b": b });
        let documents: Vec<Document> = documents.collect();
        let count = i64::try_from(limit).unwrap();
        // Compare only ids, because NaN is not equal to itself.
        let ids = doc! { "$project": { "_id": 1 } };
        for pattern in [doc! { "a": 1 }, doc! { "a": -1 }, doc! { "b": 1, "a": -1 }] {
            let sort = doc! { "$sort": pattern };
            let limited = [sort.clone(), doc! { "$limit": count }, ids.clone()];
            let limited = parse(limited).unwrap().optimised().unwrap();
            let first = run_parsed(&limited, documents.clone()).unwrap();
            let all = run([sort, ids.clone()], documents.clone()).unwrap();
            prop_assert_eq!(first.as_slice(), &all[..limit.min(all.len())]);
        }
    }
}
