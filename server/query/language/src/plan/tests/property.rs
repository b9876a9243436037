//! Property tests that plans miss no matching document and provide the order that they claim.
//!
//! Strategies are boxed, because their nested types would overflow a test thread's stack.

use super::*;
use crate::sort::SortPattern;
use proptest::prelude::*;
use quire_bson::RawValue;
use quire_keys::{encode_field, encode_value};
use std::collections::BTreeSet;

#[derive(Clone)]
enum Slot {
    Path(String),
    Elements,
    Value(Bson),
}

/// Returns a document's index keys according to the MongoDB manual, or `None` for parallel arrays.
/// Sets the `multikey` bits of fields that traverse arrays.
fn keys_of(
    doc: &Document,
    mut slots: Vec<Slot>,
    multikey: &mut u32,
    sparse: bool,
    mut missing: usize,
) -> Option<Vec<Vec<Bson>>> {
    let mut met: Option<&Vec<Bson>> = None;
    let mut through = 0_u32;
    for (n, slot) in slots.iter_mut().enumerate() {
        let Slot::Path(path) = slot.clone() else { continue };
        let mut doc = doc;
        let mut rest = path.as_str();
        *slot = loop {
            let (name, after) = rest.split_once('.').map_or((rest, None), |(n, r)| (n, Some(r)));
            match (doc.get(name), after) {
                (Some(Bson::Array(items)), after) => {
                    if met.is_some_and(|other| !std::ptr::eq(other, items)) {
                        return None;
                    }
                    met = Some(items);
                    through |= 1 << n;
                    break after.map_or(Slot::Elements, |after| Slot::Path(after.to_owned()));
                }
                (Some(value), None) => break Slot::Value(value.clone()),
                (Some(Bson::Document(inner)), Some(after)) => {
                    doc = inner;
                    rest = after;
                }
                _ => {
                    missing += 1;
                    break Slot::Value(Bson::Null);
                }
            }
        };
    }
    let Some(items) = met else {
        if sparse && missing == slots.len() {
            return Some(vec![]);
        }
        let values = slots.into_iter().map(|slot| match slot {
            Slot::Value(value) => value,
            Slot::Path(_) | Slot::Elements => Bson::Null,
        });
        return Some(vec![values.collect()]);
    };
    *multikey |= through;
    let elements = if items.is_empty() { vec![Bson::Undefined] } else { items.clone() };
    let mut keys = Vec::new();
    for element in elements {
        let inner = element.as_document().cloned().unwrap_or_default();
        let slots = slots.iter().map(|slot| match slot {
            Slot::Elements => Slot::Value(element.clone()),
            slot => slot.clone(),
        });
        keys.extend(keys_of(&inner, slots.collect(), multikey, sparse, missing)?);
    }
    Some(keys)
}

fn encoded(index: &IndexDescription, values: &[Bson]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (field, value) in index.spec.fields.iter().zip(values) {
        let wrapped = DocBuf::of_value(value);
        let raw = wrapped.as_raw().iter().next().unwrap().value();
        encode_field(&mut bytes, field.order, raw);
    }
    bytes
}

fn row_key(id: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_value(&mut bytes, RawValue::Int32(i32::try_from(id).unwrap()));
    bytes
}

/// A simulated index: pairs of encoded key (ending in the primary key) and document number.
type Entries = BTreeSet<(Vec<u8>, usize)>;

fn paths(index: &IndexDescription) -> Vec<Slot> {
    index.spec.fields.iter().map(|field| Slot::Path(field.path.to_string())).collect()
}

/// Builds an index, removing from `docs` any document that it cannot hold.
fn build(index: &mut IndexDescription, docs: &mut Vec<Document>) -> Entries {
    let mut entries = BTreeSet::new();
    docs.retain(|doc| {
        let slots = paths(index);
        keys_of(doc, slots, &mut 0, index.spec.sparse, 0).is_some()
    });
    for (id, doc) in docs.iter().enumerate() {
        let buf = DocBuf::from(doc);
        if !index.partial.as_ref().is_none_or(|f| f.matches(buf.as_raw()).unwrap()) {
            continue;
        }
        let slots = paths(index);
        let keys = keys_of(doc, slots, &mut index.multikey, index.spec.sparse, 0).unwrap();
        for key in keys {
            let mut bytes = encoded(index, &key);
            bytes.extend(row_key(id));
            entries.insert((bytes, id));
        }
    }
    entries
}

fn visited(access: &AccessPath, entries: &[Entries], rows: usize) -> Vec<usize> {
    let all: Vec<(Vec<u8>, usize)> = (0..rows).map(|id| (row_key(id), id)).collect();
    let (mut found, backwards): (Vec<usize>, bool) = match access {
        AccessPath::Nothing => (vec![], false),
        AccessPath::Rows { backwards, .. } => ((0..rows).collect(), *backwards),
        AccessPath::RowLookups { keys, backwards, .. } => {
            let known = |key| all.iter().find(|(k, _)| k == key).map(|(_, id)| *id);
            (keys.iter().filter_map(known).collect(), *backwards)
        }
        AccessPath::RowRanges { ranges, backwards, .. } => {
            (in_ranges(ranges, all.iter()), *backwards)
        }
        AccessPath::Index(scan) => {
            let passing = entries[scan.index].iter().filter(|(key, _)| scan.checks.accepts(key));
            for (key, _) in entries[scan.index].iter().filter(|(key, _)| !scan.checks.accepts(key))
            {
                let [after, before] =
                    [false, true].map(|back| scan.checks.next_seek_key(key, back));
                let is_left_out = |(other, _): &&(Vec<u8>, usize)| match other > key {
                    true => after.as_ref().is_some_and(|after| other < after),
                    false => before.as_ref().is_some_and(|before| other >= before),
                };
                assert!(
                    !passing.clone().any(|entry| is_left_out(&entry)),
                    "a seek skipped matching keys"
                );
            }
            let found = in_ranges(&scan.ranges, passing);
            let distinct: BTreeSet<_> = found.iter().collect();
            assert!(
                scan.repeats || distinct.len() == found.len(),
                "duplicates in a scan not marked as repeating"
            );
            (found, scan.backwards)
        }
        AccessPath::Merged(parts) => {
            let mut found: Vec<(&[u8], usize)> = Vec::new();
            for MergedScan { scan, prefix } in parts {
                let within = |key: &[u8]| scan.ranges.iter().any(|range| range.contains(key));
                for (key, id) in entries[scan.index].iter().filter(|(key, _)| within(key)) {
                    let after = key.strip_prefix(prefix.as_slice());
                    found.push((after.expect("every key starts with the scan's prefix"), *id));
                }
            }
            found.sort_unstable();
            let found: Vec<usize> = found.into_iter().map(|(_, id)| id).collect();
            let distinct: BTreeSet<_> = found.iter().collect();
            let repeats = parts.iter().any(|part| part.scan.repeats);
            assert!(
                repeats || distinct.len() == found.len(),
                "duplicates in a scan not marked as repeating"
            );
            (found, parts.first().is_some_and(|part| part.scan.backwards))
        }
        AccessPath::Intersection(_) => panic!("an intersection without statistics"),
        AccessPath::Union(parts) => {
            (parts.iter().flat_map(|part| visited(part, entries, rows)).collect(), false)
        }
    };
    if backwards {
        found.reverse();
    }
    let mut seen = BTreeSet::new();
    found.retain(|id| seen.insert(*id));
    found
}

fn in_ranges<'e>(
    ranges: &[Range],
    entries: impl Iterator<Item = &'e (Vec<u8>, usize)> + Clone,
) -> Vec<usize> {
    let within = |range: &Range| -> Vec<usize> {
        entries.clone().filter(|(key, _)| range.contains(key)).map(|(_, id)| *id).collect()
    };
    ranges.iter().flat_map(within).collect()
}

fn scalar() -> BoxedStrategy<Bson> {
    prop_oneof![
        5 => (0..4_i32).prop_map(Bson::Int32),
        1 => prop_oneof![Just(0.5), Just(f64::NAN), Just(2.0)].prop_map(Bson::Double),
        3 => "[xy]{0,2}".prop_map(Bson::String),
        1 => Just(Bson::Null),
        1 => Just(Bson::Boolean(true)),
        1 => Just(Bson::MinKey),
        1 => Just(Bson::MaxKey),
    ]
    .boxed()
}

fn value() -> BoxedStrategy<Bson> {
    scalar()
        .prop_recursive(3, 10, 3, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Bson::Array),
                prop::collection::vec(("[abc]", inner), 0..3)
                    .prop_map(|fields| Bson::Document(fields.into_iter().collect::<Document>())),
            ]
        })
        .boxed()
}

/// Generates small subdocuments, often in arrays, to exercise the multikey rules.
fn items() -> BoxedStrategy<Bson> {
    let few = prop_oneof![4 => (0..3_i32).prop_map(Bson::Int32), 1 => value()];
    let few = few.boxed();
    let list = prop::collection::vec(few.clone(), 0..3).prop_map(Bson::Array);
    let item =
        prop::collection::vec(("[bc]", prop_oneof![3 => few.clone(), 1 => list.clone()]), 0..3)
            .prop_map(|fields| Bson::Document(fields.into_iter().collect::<Document>()))
            .boxed();
    prop_oneof![
        2 => prop::collection::vec(item.clone(), 0..3).prop_map(Bson::Array),
        1 => item,
        2 => few,
        2 => list,
    ]
    .boxed()
}

fn document() -> BoxedStrategy<Document> {
    prop::collection::vec(("[abc]", prop_oneof![4 => items(), 1 => value()]), 0..4)
        .prop_map(|fields| fields.into_iter().collect::<Document>())
        .boxed()
}

fn path() -> BoxedStrategy<String> {
    prop_oneof![
        4 => Just("a"), 2 => Just("b"), 1 => Just("c"), 4 => Just("a.b"), 3 => Just("a.c"),
        1 => Just("a.0"), 1 => Just("b.a.c"),
    ]
    .prop_map(str::to_owned)
    .boxed()
}

fn comparison() -> BoxedStrategy<Document> {
    let op =
        prop_oneof![Just("$eq"), Just("$gt"), Just("$gte"), Just("$lt"), Just("$lte"), Just("$ne")];
    prop_oneof![
        6 => (op.clone(), 0..3_i32).prop_map(|(op, value)| doc! { op: value }),
        3 => (op, value()).prop_map(|(op, value)| doc! { op: value }),
        2 => prop::collection::vec(value(), 0..4).prop_map(|list| doc! { "$in": list }),
        1 => prop::collection::vec(scalar(), 0..3).prop_map(|list| doc! { "$nin": list }),
        1 => any::<bool>().prop_map(|flag| doc! { "$exists": flag }),
        1 => prop_oneof![Just("string"), Just("number"), Just("array"), Just("null"), Just("object")]
            .prop_map(|name| doc! { "$type": name }),
        1 => "\\^?[xy]{1,2}".prop_map(|source| doc! { "$regex": source }),
        1 => (0..3_i32).prop_map(|size| doc! { "$size": size }),
    ]
        .boxed()
}

fn condition() -> BoxedStrategy<Document> {
    let operators = prop_oneof![
        6 => comparison(),
        1 => (comparison(), comparison()).prop_map(|(mut a, b)| { a.extend(b); a }),
        1 => comparison().prop_map(|inner| doc! { "$not": inner }),
        2 => (comparison(), comparison())
            .prop_map(|(mut a, b)| { a.extend(b); doc! { "$elemMatch": a } }),
        2 => prop::collection::vec(("[abc]|b\\.c", comparison()), 0..3).prop_map(|fields| {
            let inner: Document =
                fields.into_iter().map(|(name, test)| (name, Bson::Document(test))).collect();
            doc! { "$elemMatch": inner }
        }),
        1 => prop::collection::vec(value(), 1..3).prop_map(|list| doc! { "$all": list }),
    ];
    (path(), operators).prop_map(|(path, operators)| doc! { path: operators }).boxed()
}

fn filter() -> BoxedStrategy<Document> {
    let clauses = prop::collection::vec(condition(), 1..4);
    let ids = prop_oneof![
        3 => Just(None),
        1 => (0..8_i32).prop_map(|n| Some(doc! { "_id": { "$gte": n } })),
        1 => prop::collection::vec(0..8_i32, 1..3).prop_map(|l| Some(doc! { "_id": { "$in": l } })),
    ];
    prop_oneof![
        4 => (clauses, ids).prop_map(|(mut clauses, ids)| {
            clauses.extend(ids);
            doc! { "$and": clauses }
        }),
        1 => (condition(), condition(), condition())
            .prop_map(|(a, b, c)| doc! { "$and": [a, { "$or": [b, c] }] }),
        1 => (condition(), condition()).prop_map(|(a, b)| doc! { "$or": [a, b] }),
    ]
    .boxed()
}

fn order() -> BoxedStrategy<i32> {
    prop_oneof![Just(1), Just(-1)].boxed()
}

fn an_index() -> BoxedStrategy<IndexDescription> {
    let fields = prop::collection::btree_map(path(), order(), 1..3);
    let partial_filter = prop_oneof![
        5 => Just(None),
        2 => condition().prop_map(Some),
        1 => path().prop_map(|path| Some(doc! { path: { "$exists": true } })),
    ];
    (fields, any::<bool>(), partial_filter)
        .prop_filter_map("numeric path components are not modelled", |(fields, sparse, partial)| {
            if fields.keys().any(|path| path.contains('0')) {
                return None;
            }
            let key: Document = fields.into_iter().map(|(p, o)| (p, Bson::Int32(o))).collect();
            let options = match partial {
                Some(filter) => doc! { "partialFilterExpression": filter },
                None => doc! { "sparse": sparse },
            };
            Some(index_with(options, key))
        })
        .boxed()
}

fn a_sort() -> BoxedStrategy<Document> {
    let field = prop_oneof![3 => path(), 1 => Just("_id".to_owned())];
    prop::collection::btree_map(field, order(), 0..3)
        .prop_map(|fields| fields.into_iter().map(|(p, o)| (p, Bson::Int32(o))).collect())
        .boxed()
}

/// Generates documents with the same few fields and values, which differ mainly in which fields are
/// arrays.
fn dense_document() -> BoxedStrategy<Document> {
    let number = (0..3_i32).prop_map(Bson::Int32);
    let numbers = prop::collection::vec(number.clone(), 1..3).prop_map(Bson::Array);
    let leaf = prop_oneof![3 => number.clone(), 1 => numbers.clone()].boxed();
    let object = |leaf: BoxedStrategy<Bson>| {
        (leaf.clone(), leaf).prop_map(|(b, c)| bson!({ "b": b, "c": c })).boxed()
    };
    let list =
        |item: BoxedStrategy<Bson>| prop::collection::vec(item, 1..4).prop_map(Bson::Array).boxed();
    let inner = prop_oneof![2 => leaf.clone(), 1 => list(object(number.clone().boxed()))].boxed();
    let a = prop_oneof![
        2 => leaf.clone(),
        1 => object(leaf.clone()),
        3 => list(object(number.boxed())),
        2 => list(object(inner)),
    ];
    (a, leaf).prop_map(|(a, b)| doc! { "a": a, "b": b }).boxed()
}

fn focused() -> BoxedStrategy<(IndexDescription, Document, Document)> {
    let small = || {
        let op = prop_oneof![Just("$eq"), Just("$gt"), Just("$gte"), Just("$lt"), Just("$ne")];
        (op, 0..3_i32).prop_map(|(op, value)| doc! { op: value })
    };
    let pairs = prop_oneof![
        Just(("a", "b")),
        Just(("a.b", "a.c")),
        Just(("a.b", "b")),
        Just(("a.b.c", "a.b.b")),
    ];
    (pairs, (order(), order()), prop::collection::vec(small(), 4), 0..12, 0..5)
        .prop_map(|((first, second), orders, tests, shape, sorted)| {
            let key = doc! { first: orders.0, second: orders.1 };
            let [a, b, c, d] = tests.try_into().unwrap_or_default();
            let both = |mut a: Document, b: Document| {
                a.extend(b);
                a
            };
            let filter = match shape {
                0 => doc! { first: both(a, b) },
                1 => doc! { first: both(a, b), second: both(c, d) },
                2 => doc! { first: { "$elemMatch": both(a, b) } },
                3 => doc! { "a": { "$elemMatch": { "b": a, "c": b } } },
                4 => doc! { "a": { "$elemMatch": { "b.b": a, "b.c": b } } },
                5 => doc! { "$and": [
                    { "a": { "$elemMatch": { "b": a } } },
                    { "a": { "$elemMatch": { "c": b } } },
                ] },
                6 => doc! { first: { "$eq": 1 }, second: a },
                7 => doc! { first: { "$in": [0, 1, 2] } },
                8 => doc! { first: { "$in": [0, 1] }, second: a },
                9 => doc! { "$or": [{ first: 0, second: a }, { first: 1, second: b }] },
                10 => {
                    let inner = doc! { "$elemMatch": { "b": a, "c": b } };
                    doc! { "a": { "$elemMatch": { "b": inner } } }
                }
                _ => doc! {},
            };
            let sort = match sorted {
                0 => doc! {},
                1 => doc! { first: orders.0 },
                2 => doc! { second: -orders.1 },
                3 => doc! { first: orders.0, second: orders.1 },
                _ => doc! { first: -orders.0, "_id": -1 },
            };
            (index(key), filter, sort)
        })
        .boxed()
}

/// Builds the indexes, simulates the plan, and compares the result with a collection scan.
fn check_plan(
    mut docs: Vec<Document>,
    mut indexes: Vec<IndexDescription>,
    filter: &Document,
    sort: &Document,
    (limited, hinted): (bool, bool),
) -> Result<(), TestCaseError> {
    for index in &mut indexes {
        build(index, &mut docs);
        index.multikey = 0;
    }
    for (id, doc) in docs.iter_mut().enumerate() {
        let fields = std::mem::take(doc);
        *doc = doc! { "_id": i32::try_from(id).unwrap() };
        doc.extend(fields);
    }
    let entries: Vec<Entries> = indexes.iter_mut().map(|i| build(i, &mut docs)).collect();

    let parsed = parse(filter);
    // Hint an index to test scans that the planner would not choose. Sparse and partial indexes are
    // not hinted, because they may omit matching documents.
    let complete = !indexes[0].spec.sparse && indexes[0].partial.is_none();
    let hint = Hint::Name(indexes[0].spec.name.clone());
    let hint = (hinted && complete).then_some(&hint);
    let wanted = limited.then_some(3);
    let options = PlanOptions { wanted, hint, ..options() };
    let fields = sort_of(sort);
    let plan = choose(&parsed, Some(&fields), &indexes, &options).unwrap();
    let found = visited(&plan.access, &entries, docs.len());

    let raw: Vec<DocBuf> = docs.iter().map(DocBuf::from).collect();
    let matching: Vec<usize> =
        (0..docs.len()).filter(|id| parsed.matches(raw[*id].as_raw()).unwrap()).collect();
    for id in &matching {
        prop_assert!(found.contains(id), "{} misses {}: {:?}", filter, docs[*id], plan);
    }
    if plan.has_only_matching_rows(&parsed) {
        let matches = found.iter().all(|id| matching.contains(id));
        prop_assert!(matches, "{:?} finds more than {}", plan, filter);
    }
    if plan.provides_sort && !fields.is_empty() {
        let pattern =
            SortPattern::parse(DocBuf::from(sort).as_raw(), &crate::ValueOrder::BYTES).unwrap();
        // Documents with parallel arrays have no sort key, so the order check is skipped.
        let keys = found.iter().filter(|id| matching.contains(id)).map(|id| raw[*id].as_raw());
        let ordered: Result<Vec<_>, _> = keys.map(|doc| pattern.key(doc)).collect();
        let ordered = ordered.unwrap_or_default();
        prop_assert!(ordered.is_sorted(), "{} by {}: {:?}", filter, sort, plan);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn plans_find_all_matches_in_order(
        docs in prop::collection::vec(document(), 1..8),
        indexes in prop::collection::vec(an_index(), 1..3),
        filter in filter(),
        sort in a_sort(),
        limited in any::<bool>(),
        hinted in any::<bool>(),
    ) {
        check_plan(docs, indexes, &filter, &sort, (limited, hinted))?;
    }

    #[test]
    fn compound_multikey_bounds_miss_nothing(
        docs in prop::collection::vec(dense_document(), 1..8),
        (index, filter, sort) in focused(),
        hinted in any::<bool>(),
    ) {
        check_plan(docs, vec![index], &filter, &sort, (true, hinted))?;
    }
}
