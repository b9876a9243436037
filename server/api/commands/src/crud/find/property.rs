//! Property tests that compare queries on random documents and indexes with a full scan.

use proptest::prelude::*;
use quire_bson::{Bson, DocBuf, DocBuilder, Document, RawValue, doc};
use quire_in_process::Rig;
use quire_query::Constants;
use quire_query::filter::Filter;
use quire_query::sort::SortPattern;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The strategies for scalars and conditions are boxed: inline, they overflow the stack when nested.
fn scalar() -> BoxedStrategy<Bson> {
    prop_oneof![
        6 => (-3..6_i32).prop_map(Bson::Int32),
        2 => prop_oneof![Just(0.5), Just(2.0), Just(f64::NAN)].prop_map(Bson::Double),
        2 => "[ab]{0,2}".prop_map(Bson::String),
        2 => Just(Bson::Null),
        1 => any::<bool>().prop_map(Bson::Boolean),
    ]
    .boxed()
}

fn value() -> impl Strategy<Value = Bson> {
    let inner = || prop_oneof![3 => scalar(), 1 => field_of_b()];
    prop_oneof![
        6 => scalar(),
        2 => prop::collection::vec(inner(), 0..4).prop_map(Bson::Array),
        2 => field_of_b(),
    ]
}

fn field_of_b() -> impl Strategy<Value = Bson> {
    ("[bc]", scalar()).prop_map(|(name, value)| Bson::Document(doc! { name: value }))
}

fn fields() -> impl Strategy<Value = Document> {
    prop::collection::vec(("[abc]", value()), 0..4).prop_map(|fields| fields.into_iter().collect())
}

fn path() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["a", "b", "a.b", "b.c", "c", "_id"])
}

fn condition() -> BoxedStrategy<Document> {
    let list = || prop::collection::vec(scalar(), 0..3);
    let operand = prop_oneof![
        4 => value(),
        6 => (prop::sample::select(vec!["$gt", "$gte", "$lt", "$lte", "$ne", "$eq"]), scalar())
            .prop_map(|(operator, value)| Bson::Document(doc! { operator: value })),
        2 => list().prop_map(|list| Bson::Document(doc! { "$in": list })),
        1 => list().prop_map(|list| Bson::Document(doc! { "$nin": list })),
        1 => any::<bool>().prop_map(|flag| Bson::Document(doc! { "$exists": flag })),
        2 => (scalar(), scalar())
            .prop_map(|(a, b)| Bson::Document(doc! { "$gte": a, "$lt": b })),
        1 => (scalar(), scalar())
            .prop_map(|(a, b)| Bson::Document(doc! { "$elemMatch": { "$gte": a, "$lt": b } })),
    ];
    let operator = prop::sample::select(vec!["$eq", "$gt", "$gte", "$lt", "$lte"]);
    prop_oneof![
        9 => (path(), operand).prop_map(|(path, operand)| doc! { path: operand }),
        1 => (operator, path(), scalar()).prop_map(|(operator, path, value)| {
            doc! { "$expr": { operator: [format!("${path}"), value] } }
        }),
    ]
    .boxed()
}

fn filter() -> impl Strategy<Value = Document> {
    let several = || prop::collection::vec(condition(), 1..4);
    prop_oneof![
        1 => Just(Document::new()),
        4 => condition(),
        4 => several().prop_map(|all| doc! { "$and": all }),
        2 => several().prop_map(|any| doc! { "$or": any }),
        2 => (condition(), several()).prop_map(|(one, any)| doc! { "$and": [one], "$or": any }),
    ]
}

fn sort() -> impl Strategy<Value = Document> {
    prop::collection::vec((path(), prop::sample::select(vec![1, -1])), 0..3)
        .prop_map(|fields| fields.into_iter().map(|(path, n)| (path.into(), n.into())).collect())
}

fn indexes() -> impl Strategy<Value = Vec<Document>> {
    let all = vec![
        doc! {"key": {"a": 1}, "name": "a"},
        doc! {"key": {"a": -1, "b": 1}, "name": "a_b"},
        doc! {"key": {"a.b": 1}, "name": "ab"},
        doc! {"key": {"b.c": -1, "a": 1}, "name": "bc_a"},
        doc! {"key": {"c": 1}, "name": "sparse", "sparse": true},
        doc! {"key": {"b": 1}, "name": "part", "partialFilterExpression": {"a": {"$gt": 0}}},
        doc! {"key": {"$**": 1}, "name": "wild"},
        doc! {"key": {"b.$**": -1}, "name": "wild_b"},
        doc! {"key": {"a": 1, "$**": 1}, "name": "a_wild", "wildcardProjection": {"a": 0}},
    ];
    prop::sample::subsequence(all, 0..=4)
}

fn expected(documents: &[Document], filter: &Document, sort: &Document) -> Option<Vec<Document>> {
    let constants = Arc::new(Constants::default());
    let filter = Filter::parse(DocBuf::from(filter).as_raw(), &constants).unwrap();
    let sort =
        SortPattern::parse(DocBuf::from(sort).as_raw(), &quire_query::ValueOrder::BYTES).unwrap();
    let raw: Vec<DocBuf> = documents.iter().map(DocBuf::from).collect();
    let mut found: Vec<&DocBuf> =
        raw.iter().filter(|doc| filter.matches(doc.as_raw()).unwrap()).collect();
    if found.iter().any(|doc| sort.key(doc.as_raw()).is_err()) {
        return None;
    }
    found.sort_by_key(|doc| sort.key(doc.as_raw()).unwrap());
    Some(found.iter().map(|doc| doc.as_raw().to_document()).collect())
}

fn keys(documents: &[Document], sort: &Document) -> Vec<Vec<u8>> {
    let sort =
        SortPattern::parse(DocBuf::from(sort).as_raw(), &quire_query::ValueOrder::BYTES).unwrap();
    documents.iter().map(|doc| sort.key(DocBuf::from(doc).as_raw()).unwrap()).collect()
}

fn found(rig: &Rig, find: Document) -> Vec<Document> {
    let mut reply = rig.ok("db", find);
    let mut all = Vec::new();
    loop {
        let cursor = reply.get_document("cursor").unwrap();
        let batch = cursor.get_array("firstBatch").or_else(|_| cursor.get_array("nextBatch"));
        all.extend(batch.unwrap().iter().map(|doc| doc.as_document().unwrap().clone()));
        match cursor.get_i64("id").unwrap() {
            0 => return all,
            id => {
                reply = rig.ok("db", doc! {"getMore": id, "collection": "c", "batchSize": 2});
            }
        }
    }
}

/// Returns the sort keys of a field's distinct values.
fn values(rig: &Rig, path: &str, filter: &Document, options: Document) -> Vec<Vec<u8>> {
    let mut distinct = doc! {"distinct": "c", "key": path, "query": filter};
    distinct.extend(options);
    let reply = rig.ok("db", distinct);
    let values = reply.get_array("values").unwrap().iter();
    keys(&values.map(|value| doc! {"v": value}).collect::<Vec<_>>(), &doc! {"v": 1})
}

/// Normalises documents so that document and field order do not matter.
fn unordered(
    documents: &[Document],
    bytes: fn(RawValue<'_>) -> Vec<u8>,
) -> Vec<BTreeMap<String, Vec<u8>>> {
    let field = |(name, value): (&String, &Bson)| {
        let holder = DocBuf::of_value(value);
        (name.clone(), bytes(holder.as_raw().get("").unwrap()))
    };
    let mut all: Vec<BTreeMap<_, _>> =
        documents.iter().map(|doc| doc.iter().map(field).collect()).collect();
    all.sort();
    all
}

/// Encodes a value with its BSON type, so that equal numbers of different types compare as
/// different.
fn exactly(value: RawValue<'_>) -> Vec<u8> {
    let mut builder = DocBuilder::new();
    builder.append("", value);
    builder.finish().into_bytes()
}

fn as_key(value: RawValue<'_>) -> Vec<u8> {
    let mut key = Vec::new();
    quire_keys::encode_value(&mut key, value);
    key
}

fn with_and_without_indexes(rig: &Rig, command: &Document) -> [Vec<Document>; 2] {
    [doc! {}, doc! {"hint": {"$natural": 1}}].map(|options| {
        let mut command = command.clone();
        command.extend(options);
        found(rig, command)
    })
}

fn ids(documents: &[Document]) -> Vec<i32> {
    let mut ids: Vec<i32> = documents.iter().map(|doc| doc.get_i32("_id").unwrap()).collect();
    ids.sort_unstable();
    ids
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    #[test]
    fn find_matches_full_scan_with_any_indexes(
        bodies in prop::collection::vec(fields(), 0..14),
        indexes in indexes(),
        queries in prop::collection::vec((filter(), sort(), 0..4_i32, 0..4_i32), 6),
    ) {
        let rig = Rig::new();
        let mut stored = Vec::new();
        for (n, body) in bodies.into_iter().enumerate() {
            let mut document = doc! {"_id": i32::try_from(n).unwrap()};
            document.extend(body);
            // The indexes exist before the inserts, so a document with parallel arrays in a
            // compound index is rejected and left out of the expected results.
            if !indexes.is_empty() && stored.is_empty() {
                rig.ok("db", doc! {"createIndexes": "c", "indexes": indexes.clone()});
            }
            let reply = rig.run("db", doc! {"insert": "c", "documents": [document.clone()]});
            if reply.get("writeErrors").is_none() {
                stored.push(document);
            }
        }
        for (filter, sort, skip, limit) in queries {
            let Some(all) = expected(&stored, &filter, &sort) else { continue };
            let find = doc! {"find": "c", "filter": &filter, "sort": &sort, "batchSize": 2};
            let got = found(&rig, find.clone());
            prop_assert_eq!(ids(&got), ids(&all), "{}", find);
            prop_assert_eq!(keys(&got, &sort), keys(&all, &sort), "{}", find);
            let count = rig.ok("db", doc! {"count": "c", "query": &filter});
            prop_assert_eq!(count.get_i32("n").unwrap() as usize, all.len(), "{}", filter);
            for path in ["a", "b.c"] {
                let looked_at_all = values(&rig, path, &filter, doc! {"hint": {"$natural": 1}});
                let values = values(&rig, path, &filter, doc! {});
                prop_assert_eq!(values, looked_at_all, "{} of {}", path, filter);
            }
            let projection = match skip {
                0 => doc! {"a": 1, "_id": 0},
                1 => doc! {"_id": 1},
                2 => doc! {"a": 1, "b.c": 1, "_id": 0},
                _ => doc! {"b": 1},
            };
            let mut shown = find.clone();
            shown.insert("projection", projection);
            let [indexed, read] = with_and_without_indexes(&rig, &shown).map(|found| unordered(&found, exactly));
            prop_assert_eq!(indexed, read, "{}", shown);
            let group = doc! {"_id": "$a", "n": {"$sum": 1}, "most": {"$max": "$b.c"}};
            let stages = [doc! {"$match": &filter}, doc! {"$group": group}];
            let pipeline =
                doc! {"aggregate": "c", "pipeline": stages.to_vec(), "cursor": {"batchSize": 2}};
            let [indexed, read] = with_and_without_indexes(&rig, &pipeline).map(|found| unordered(&found, as_key));
            prop_assert_eq!(indexed, read, "{}", pipeline);
            let mut find = find;
            find.extend(doc! {"skip": skip, "limit": limit});
            let got = found(&rig, find.clone());
            let rest: Vec<Document> = all.into_iter().skip(skip as usize).collect();
            let most = if limit == 0 { rest.len() } else { (limit as usize).min(rest.len()) };
            prop_assert_eq!(keys(&got, &sort), &keys(&rest, &sort)[..most], "{}", find);
        }
    }
}
