//! Table-driven planner tests: filters, sorts and indexes against the expected plans.

use super::*;
use crate::Constants;
use crate::filter::Filter;
use quire_bson::{Bson, Document, Regex, bson, doc};
use quire_errors::CommandError;

mod collated;
mod property;
mod special_indexes;

fn parse(filter: &Document) -> Filter {
    let buf = DocBuf::from(filter);
    Filter::parse(buf.as_raw(), &Arc::new(Constants::default())).unwrap()
}

pub(super) fn index(key: Document) -> IndexDescription {
    index_with(doc! {}, key)
}

fn index_with(options: Document, key: Document) -> IndexDescription {
    let name: Vec<String> = key.iter().map(|(path, order)| format!("{path}_{order}")).collect();
    let mut spec = doc! { "name": name.join("_"), "key": key };
    spec.extend(options);
    let spec = IndexSpec::parse(DocBuf::from(&spec)).unwrap();
    IndexDescription::new(Arc::new(spec), 0).unwrap()
}

/// Returns a multikey index. `fields` is a bit mask of the key fields that contain arrays.
fn multikey(key: Document, fields: u32) -> IndexDescription {
    IndexDescription { multikey: fields, ..index(key) }
}

fn unique(key: Document) -> IndexDescription {
    index_with(doc! { "unique": true }, key)
}

fn sparse(key: Document) -> IndexDescription {
    index_with(doc! { "sparse": true }, key)
}

fn partial(key: Document, filter: Document) -> IndexDescription {
    index_with(doc! { "partialFilterExpression": filter }, key)
}

pub(super) fn options() -> PlanOptions<'static> {
    PlanOptions {
        near_without_index: false,
        namespace: "test.c",
        clustered: true,
        id_lookups: true,
        hint: None,
        min: None,
        max: None,
        wanted: None,
        needed: None,
        ignores_order: false,
        numbers: None,
        sort_order: &ValueOrder::BYTES,
    }
}

fn sort_of(sort: &Document) -> Vec<(String, i32)> {
    sort.iter().map(|(path, order)| (path.clone(), order.as_i32().unwrap())).collect()
}

fn format_bounds(bounds: &VisitedBounds) -> String {
    let fields = bounds.to_bson().as_raw().to_document().into_iter().map(|(path, list)| {
        let list = list.as_array().unwrap().iter().map(|text| text.as_str().unwrap());
        format!("{path}: {}", list.collect::<Vec<_>>().join(" "))
    });
    fields.collect::<Vec<_>>().join(", ")
}

fn format_access(access: &AccessPath, indexes: &[IndexDescription]) -> String {
    let direction = |backwards: &bool| if *backwards { " backwards" } else { "" };
    match access {
        AccessPath::Nothing => "nothing".to_owned(),
        AccessPath::Rows { backwards, by_id: false } => format!("rows{}", direction(backwards)),
        AccessPath::Rows { backwards, by_id: true } => {
            format!("rows by _id{}", direction(backwards))
        }
        AccessPath::RowLookups { bounds, backwards, .. } => {
            format!("lookup {}{}", format_bounds(bounds), direction(backwards))
        }
        AccessPath::RowRanges { bounds, backwards, .. } => {
            format!("row range {}{}", format_bounds(bounds), direction(backwards))
        }
        AccessPath::Index(scan) => {
            let name = &indexes[scan.index].spec.name;
            format!("{name}: {}{}", format_bounds(&scan.bounds), direction(&scan.backwards))
        }
        AccessPath::Merged(parts) => {
            let scan =
                |part: &MergedScan| format_access(&AccessPath::Index(part.scan.clone()), indexes);
            let parts: Vec<String> = parts.iter().map(scan).collect();
            format!("side by side {}", parts.join(" and "))
        }
        AccessPath::Intersection(parts) => {
            let scan =
                |part: &MergedScan| format_access(&AccessPath::Index(part.scan.clone()), indexes);
            let parts: Vec<String> = parts.iter().map(scan).collect();
            format!("both {}", parts.join(" and "))
        }
        AccessPath::Union(parts) => {
            let parts: Vec<String> = parts.iter().map(|p| format_access(p, indexes)).collect();
            format!("union of {}", parts.join(" and "))
        }
    }
}

pub(super) fn planned(
    filter: &Document,
    sort: &Document,
    indexes: &[IndexDescription],
    options: &PlanOptions<'_>,
) -> String {
    let sort = sort_of(sort);
    let plan = choose(&parse(filter), Some(&sort), indexes, options).unwrap();
    let sorted = if plan.provides_sort && !sort.is_empty() { ", sorted" } else { "" };
    format!("{}{sorted}", format_access(&plan.access, indexes))
}

fn check(filter: Document, indexes: &[IndexDescription], expected: &str) {
    assert_eq!(planned(&filter, &doc! {}, indexes, &options()), expected, "{filter}");
}

fn check_sorted(filter: Document, sort: Document, indexes: &[IndexDescription], expected: &str) {
    assert_eq!(planned(&filter, &sort, indexes, &options()), expected, "{filter} by {sort}");
}

/// Since 9.0, null also matches paths with no value. These are indexed as null or undefined, and a
/// partial index may omit them.
#[test]
fn null_bounds_include_undefined_since_9_0() {
    let constants = Constants { vocabulary: crate::Vocabulary::V9_0, ..Constants::default() };
    let filter = DocBuf::from(&doc! {"a.b": null});
    let filter = Filter::parse(filter.as_raw(), &Arc::new(constants)).unwrap();
    let of_null = partial(doc! {"a.b": 1}, doc! {"a.b": null});
    for (index, expected) in
        [(multikey(doc! {"a.b": 1}, 1), "a.b_1: a.b: [undefined, null]"), (of_null, "rows")]
    {
        let plan = choose(&filter, None, std::slice::from_ref(&index), &options()).unwrap();
        assert_eq!(format_access(&plan.access, &[index]), expected);
    }
}

fn regex(pattern: &str) -> Bson {
    Bson::RegularExpression(Regex {
        pattern: pattern.try_into().unwrap(),
        options: "".try_into().unwrap(),
    })
}

#[test]
fn id_predicates_use_primary_key() {
    check(doc! {}, &[], "rows");
    check(doc! {"x": 1}, &[], "rows");
    check(doc! {"_id": 5}, &[], "lookup _id: [5, 5]");
    check(doc! {"_id": {"$in": [3, 1, 3.0]}}, &[], "lookup _id: [1, 1] [3, 3]");
    check(doc! {"_id": {"$gt": 5}}, &[], "row range _id: (5, inf.0]");
    check(doc! {"_id": {"$gte": 5, "$lt": 9}}, &[], "row range _id: [5, 9)");
    check(doc! {"_id": 5, "a": 1}, &[index(doc! {"a": 1})], "lookup _id: [5, 5]");
    check(doc! {"_id": {"$in": []}}, &[], "nothing");
    check(doc! {"_id": {"$gt": 5, "$lt": 3}}, &[], "lookup _id: ");
    check(doc! {"$or": [{"_id": 1}, {"_id": 2}]}, &[], "lookup _id: [1, 1] [2, 2]");
}

#[test]
fn each_predicate_kind_has_expected_bounds() {
    let indexes = [multikey(doc! {"a": 1}, 1)];
    let cases: Vec<(Bson, &str)> = vec![
        (bson!(5), "[5, 5]"),
        (bson!(5.0), "[5.0, 5.0]"),
        (bson!("x"), "[\"x\", \"x\"]"),
        (Bson::Null, "[null, null]"),
        (bson!({"$gt": 5}), "(5, inf.0]"),
        (bson!({"$lte": 5}), "[-inf.0, 5]"),
        (bson!({"$lt": "b"}), "[\"\", \"b\")"),
        (bson!({"$gte": "b"}), "[\"b\", {})"),
        (bson!({"$lt": {"b": 1}}), "[{}, { b: 1 })"),
        (bson!({"$gt": {"b": 1}}), "({ b: 1 }, [])"),
        (bson!({"$gte": true}), "[true, true]"),
        (bson!({"$gte": Bson::Null}), "[null, null]"),
        (bson!({"$gte": f64::NAN}), "[nan.0, nan.0]"),
        (bson!({"$in": [7, 3, "x"]}), "[3, 3] [7, 7] [\"x\", \"x\"]"),
        (bson!({"$in": [7, regex("^ab")]}), "[7, 7] [\"ab\", \"ac\") [/^ab/, /^ab/]"),
        (bson!([1, 2]), "[1, 1] [[ 1, 2 ], [ 1, 2 ]]"),
        (bson!([]), "[undefined, undefined] [[], []]"),
        (regex("^ab"), "[\"ab\", \"ac\") [/^ab/, /^ab/]"),
        (regex("ab"), "[\"\", {}) [/ab/, /ab/]"),
        (bson!({"$exists": false}), "[undefined, null]"),
        (bson!({"$type": "string"}), "[\"\", {})"),
        (bson!({"$type": ["number", "null"]}), "[null, null] [nan.0, inf.0]"),
        (bson!({"$elemMatch": {"$gt": 1, "$lt": 5}}), "(1, 5)"),
        (bson!({"$all": [5, 6]}), "[5, 5]"),
    ];
    for (condition, bounds) in cases {
        check(doc! {"a": condition}, &indexes, &format!("a_1: a: {bounds}"));
    }
    for unbounded in [
        bson!({"$ne": 5}),
        bson!({"$exists": true}),
        bson!({"$size": 1}),
        bson!({"$mod": [2, 1]}),
        bson!({"$gt": [1]}),
        bson!({"$gt": Bson::MinKey}),
        bson!({"$type": "array"}),
        bson!({"$not": {"$gt": 5}}),
    ] {
        check(doc! {"a": unbounded}, &indexes, "rows");
    }
}

#[test]
fn bounds_intersect_only_without_multikey() {
    let filter = doc! {"a": {"$gt": 1, "$lt": 5}};
    check(filter.clone(), &[index(doc! {"a": 1})], "a_1: a: (1, 5)");
    check(filter, &[multikey(doc! {"a": 1}, 1)], "a_1: a: (1, inf.0]");
    check(
        doc! {"a": {"$gt": 1, "$in": [3, 0]}},
        &[multikey(doc! {"a": 1}, 1)],
        "a_1: a: [0, 0] [3, 3]",
    );
}

#[test]
fn ranking_prefers_equality_then_sort_then_range() {
    let (a, ab, b) = (index(doc! {"a": 1}), index(doc! {"a": 1, "b": 1}), index(doc! {"b": 1}));
    let all = [a.clone(), b.clone(), ab.clone()];
    check(doc! {"a": 1, "b": 2}, &all, "a_1_b_1: a: [1, 1], b: [2, 2]");
    check(doc! {"a": 1}, &all, "a_1: a: [1, 1]");
    check(doc! {"a": 1, "b": {"$gt": 2}}, &all, "a_1_b_1: a: [1, 1], b: (2, inf.0]");
    check(doc! {"a": {"$gt": 1}, "b": 2}, &all, "b_1: b: [2, 2]");
    check_sorted(
        doc! {"a": 1},
        doc! {"b": -1},
        &all,
        "a_1_b_1: a: [1, 1], b: [MaxKey, MinKey] backwards, sorted",
    );
    check(doc! {"a": 1, "u": 2}, &[a, unique(doc! {"u": 1})], "u_1: u: [2, 2]");
    check(
        doc! {"a": {"$ne": 1}, "b": 1},
        &[index(doc! {"b": 1, "a": 1})],
        "b_1_a_1: b: [1, 1], a: [MinKey, 1) (1, MaxKey]",
    );
}

#[test]
fn index_provides_sort_in_both_directions() {
    let abc = [index(doc! {"a": 1, "b": -1, "c": 1})];
    check_sorted(
        doc! {},
        doc! {"a": 1, "b": -1},
        &abc,
        "a_1_b_-1_c_1: a: [MinKey, MaxKey], b: [MaxKey, MinKey], c: [MinKey, MaxKey], sorted",
    );
    check_sorted(
        doc! {},
        doc! {"a": -1},
        &abc,
        "a_1_b_-1_c_1: a: [MaxKey, MinKey], b: [MinKey, MaxKey], c: [MaxKey, MinKey] backwards, sorted",
    );
    check_sorted(doc! {}, doc! {"a": 1, "b": 1}, &abc, "rows");
    check_sorted(
        doc! {"a": 1},
        doc! {"b": 1, "c": -1},
        &abc,
        "a_1_b_-1_c_1: a: [1, 1], b: [MinKey, MaxKey], c: [MaxKey, MinKey] backwards, sorted",
    );
    check_sorted(
        doc! {"a": 1, "b": 2},
        doc! {"a": -1, "c": 1},
        &abc,
        "a_1_b_-1_c_1: a: [1, 1], b: [2, 2], c: [MinKey, MaxKey], sorted",
    );
    check_sorted(
        doc! {"a": {"$gt": 1}},
        doc! {"a": -1},
        &abc,
        "a_1_b_-1_c_1: a: [inf.0, 1), b: [MinKey, MaxKey], c: [MaxKey, MinKey] backwards, sorted",
    );
}

#[test]
fn in_list_explodes_into_sort_merge() {
    let ab = [index(doc! {"a": 1, "b": -1})];
    let several = || doc! {"a": {"$in": [1, 2]}};
    check_sorted(
        several(),
        doc! {"b": 1},
        &ab,
        "side by side a_1_b_-1: a: [1, 1], b: [MinKey, MaxKey] backwards \
         and a_1_b_-1: a: [2, 2], b: [MinKey, MaxKey] backwards, sorted",
    );
    check_sorted(
        doc! {"a": {"$in": [1, 2]}, "b": {"$in": [3, 4]}},
        doc! {"b": -1},
        &ab,
        "side by side a_1_b_-1: a: [1, 1], b: [4, 4] [3, 3] \
         and a_1_b_-1: a: [2, 2], b: [4, 4] [3, 3], sorted",
    );
    check_sorted(
        several(),
        doc! {"_id": 1},
        &[index(doc! {"a": 1})],
        "side by side a_1: a: [1, 1] and a_1: a: [2, 2], sorted",
    );
    // Merging one scan per `$in` value cannot provide a sort that ends with the `$in` field.
    let one_scan = "a_1_b_-1: a: [1, 1] [2, 2], b: [MaxKey, MinKey]";
    check_sorted(several(), doc! {"b": -1, "a": 1}, &ab, one_scan);
    check_sorted(several(), doc! {"a": 1, "b": -1}, &ab, &format!("{one_scan}, sorted"));
    let many = doc! {"a": {"$in": (0..=200).collect::<Vec<i32>>()}};
    assert!(planned(&many, &doc! {"b": 1}, &ab, &options()).starts_with("a_1_b_-1: a: [0, 0]"));
}

#[test]
fn or_branches_sort_merge_on_common_suffix() {
    let indexes =
        [index(doc! {"a": 1, "c": 1}), index(doc! {"b": 1, "c": 1}), index(doc! {"d": 1})];
    check_sorted(
        doc! {"$or": [{"a": 1}, {"b": 2}]},
        doc! {"c": -1},
        &indexes,
        "side by side a_1_c_1: a: [1, 1], c: [MaxKey, MinKey] backwards \
         and b_1_c_1: b: [2, 2], c: [MaxKey, MinKey] backwards, sorted",
    );
    check_sorted(
        doc! {"$or": [{"a": 1}, {"d": 2}]},
        doc! {"c": -1},
        &indexes,
        "union of a_1_c_1: a: [1, 1], c: [MinKey, MaxKey] and d_1: d: [2, 2]",
    );
    // Each `$or` branch fixes `c` to a different value, so the branches must be merged to sort by
    // `c`.
    check_sorted(
        doc! {"$or": [{"a": 1, "c": 6}, {"a": 2, "c": 5}]},
        doc! {"c": 1},
        &indexes,
        "side by side a_1_c_1: a: [1, 1], c: [6, 6] and a_1_c_1: a: [2, 2], c: [5, 5], sorted",
    );
}

#[test]
fn primary_key_provides_id_order_and_tiebreak() {
    check_sorted(doc! {}, doc! {"_id": 1}, &[], "rows by _id, sorted");
    check_sorted(doc! {}, doc! {"_id": -1, "x": 1}, &[], "rows by _id backwards, sorted");
    check_sorted(
        doc! {"_id": {"$gt": 3}},
        doc! {"_id": -1},
        &[],
        "row range _id: [inf.0, 3) backwards, sorted",
    );
    check_sorted(
        doc! {"_id": {"$in": [1, 2]}},
        doc! {"_id": -1},
        &[],
        "lookup _id: [2, 2] [1, 1] backwards, sorted",
    );
    check_sorted(doc! {"_id": 1}, doc! {"x": 1}, &[], "lookup _id: [1, 1], sorted");
    let a = [index(doc! {"a": 1})];
    check_sorted(doc! {"a": 1}, doc! {"_id": 1}, &a, "a_1: a: [1, 1], sorted");
    check_sorted(doc! {"a": {"$gt": 1}}, doc! {"a": 1, "_id": 1}, &a, "a_1: a: (1, inf.0], sorted");
    check_sorted(doc! {"a": {"$gt": 1}}, doc! {"a": 1, "_id": -1}, &a, "a_1: a: (1, inf.0]");
    let unclustered = PlanOptions { clustered: false, id_lookups: false, ..options() };
    assert_eq!(planned(&doc! {}, &doc! {"_id": 1}, &[], &unclustered), "rows");
    let by_id = [unique(doc! {"_id": 1})];
    assert_eq!(planned(&doc! {"_id": 1}, &doc! {}, &by_id, &unclustered), "_id_1: _id: [1, 1]");
}

#[test]
fn no_id_tiebreak_without_natural_id_order() {
    let a = [index(doc! {"a": 1})];
    let natural = PlanOptions { clustered: false, ..options() };
    let planned = |filter, sort| planned(&filter, &sort, &a, &natural);
    assert_eq!(planned(doc! {}, doc! {"_id": 1}), "rows");
    assert_eq!(planned(doc! {"a": 1}, doc! {"_id": 1}), "a_1: a: [1, 1]");
    assert_eq!(planned(doc! {"a": 1}, doc! {"a": 1}), "a_1: a: [1, 1], sorted");
    let hint = Hint::Natural { backwards: false };
    let sort = sort_of(&doc! {"_id": 1});
    for (options, is_sorted) in [(options(), true), (natural.clone(), false)] {
        let options = PlanOptions { hint: Some(&hint), ..options };
        let plan = choose(&parse(&doc! {}), Some(&sort), &a, &options).unwrap();
        assert_eq!(plan.provides_sort, is_sorted);
    }
}

#[test]
fn multikey_field_does_not_provide_sort() {
    let tags = [multikey(doc! {"t": 1, "d": 1}, 1)];
    check_sorted(doc! {}, doc! {"t": 1}, &tags, "rows");
    check_sorted(
        doc! {"t": "x"},
        doc! {"d": 1},
        &tags,
        "t_1_d_1: t: [\"x\", \"x\"], d: [MinKey, MaxKey], sorted",
    );
    check_sorted(
        doc! {"t": "x"},
        doc! {"t": 1, "d": 1},
        &tags,
        "t_1_d_1: t: [\"x\", \"x\"], d: [MinKey, MaxKey]",
    );
    let trailing = [multikey(doc! {"d": 1, "t": 1}, 2)];
    check_sorted(
        doc! {},
        doc! {"d": 1},
        &trailing,
        "d_1_t_1: d: [MinKey, MaxKey], t: [MinKey, MaxKey], sorted",
    );
    check_sorted(
        doc! {"d": {"$gt": 1}, "t": "x"},
        doc! {"d": 1, "_id": 1},
        &trailing,
        "d_1_t_1: d: (1, inf.0], t: [\"x\", \"x\"]",
    );
}

#[test]
fn limit_prefers_sort_index_over_range() {
    let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1})];
    let (filter, sort) = (doc! {"a": {"$gt": 1}}, doc! {"b": 1});
    assert_eq!(planned(&filter, &sort, &indexes, &options()), "a_1: a: (1, inf.0]");
    let limited = PlanOptions { wanted: Some(1), ..options() };
    assert_eq!(planned(&filter, &sort, &indexes, &limited), "b_1: b: [MinKey, MaxKey], sorted");
}

#[test]
fn compound_multikey_bounds_require_same_elem_match() {
    let indexes = [multikey(doc! {"a.b": 1, "a.c": 1}, 3)];
    check(doc! {"a.b": 1, "a.c": 2}, &indexes, "a.b_1_a.c_1: a.b: [1, 1], a.c: [MinKey, MaxKey]");
    check(
        doc! {"a": {"$elemMatch": {"b": 1, "c": 2}}},
        &indexes,
        "a.b_1_a.c_1: a.b: [1, 1], a.c: [2, 2]",
    );
    check(
        doc! {"$and": [{"a": {"$elemMatch": {"b": 1}}}, {"a": {"$elemMatch": {"c": 2}}}]},
        &indexes,
        "a.b_1_a.c_1: a.b: [1, 1], a.c: [MinKey, MaxKey]",
    );
    check(
        doc! {"a.b": 1, "a.c": 2},
        &[index(doc! {"a.b": 1, "a.c": 1})],
        "a.b_1_a.c_1: a.b: [1, 1], a.c: [2, 2]",
    );
    check(
        doc! {"a": 1, "d": 2},
        &[multikey(doc! {"a": 1, "d": 1}, 1)],
        "a_1_d_1: a: [1, 1], d: [2, 2]",
    );
    let deep = [multikey(doc! {"a.b.c": 1, "a.b.d": 1}, 3)];
    check(
        doc! {"a": {"$elemMatch": {"b.c": 1, "b.d": 2}}},
        &deep,
        "a.b.c_1_a.b.d_1: a.b.c: [1, 1], a.b.d: [MinKey, MaxKey]",
    );
    check(
        doc! {"a": {"$elemMatch": {"b": {"$gt": 1, "$lt": 5}}}},
        &[multikey(doc! {"a.b": 1}, 1)],
        "a.b_1: a.b: (1, inf.0]",
    );
}

#[test]
fn numeric_path_component_gets_no_bounds() {
    check(doc! {"a.0": 1}, &[index(doc! {"a.0": 1})], "rows");
    check(doc! {"a.0.b": Bson::Null}, &[index(doc! {"a.0.b": 1})], "rows");
}

#[test]
fn sparse_index_requires_filter_excluding_missing() {
    let indexes = [sparse(doc! {"a": 1})];
    check(doc! {"a": 5}, &indexes, "a_1: a: [5, 5]");
    check(doc! {"a": Bson::Null}, &indexes, "rows");
    check(doc! {"a": {"$exists": false}}, &indexes, "rows");
    check(doc! {"a": {"$ne": 5}}, &indexes, "rows");
    check(doc! {"a": {"$exists": true}}, &indexes, "a_1: a: [MinKey, MaxKey]");
    check(doc! {"a": {"$ne": Bson::Null}}, &indexes, "a_1: a: [MinKey, null) (null, MaxKey]");
    check_sorted(doc! {}, doc! {"a": 1}, &indexes, "rows");
    check(
        doc! {"a": Bson::Null, "b": 1},
        &[sparse(doc! {"a": 1, "b": 1})],
        "a_1_b_1: a: [null, null], b: [1, 1]",
    );
    check(doc! {"a.b": {"$ne": Bson::Null}}, &[sparse(doc! {"a.b": 1})], "rows");
}

#[test]
fn partial_index_requires_implied_filter() {
    let over_18 = [partial(doc! {"a": 1}, doc! {"age": {"$gte": 18}})];
    let used = "a_1: a: [1, 1]";
    for (condition, expected) in [
        (bson!(20), used),
        (bson!({"$gte": 18}), used),
        (bson!({"$gt": 18}), used),
        (bson!({"$gt": 20, "$lt": 30}), used),
        (bson!({"$in": [19, 20]}), used),
        (bson!({"$in": [17, 20]}), "rows"),
        (bson!({"$gt": 17}), "rows"),
        (bson!({"$lt": 20}), "rows"),
        (bson!({"$gt": "x"}), "rows"),
        (bson!({"$exists": true}), "rows"),
        (bson!({"$gt": f64::NAN}), "rows"),
    ] {
        check(doc! {"a": 1, "age": condition}, &over_18, expected);
    }
    check(doc! {"a": 1}, &over_18, "rows");
    check(doc! {"a": 1, "$or": [{"age": 20}, {"age": 30}]}, &over_18, used);
    check(doc! {"a": 1, "$or": [{"age": 20}, {"age": 10}]}, &over_18, "rows");
    let present = [partial(doc! {"a": 1}, doc! {"a": {"$exists": true}})];
    check(doc! {"a": 1}, &present, used);
    check(doc! {"a": Bson::Null}, &present, "rows");
    let strings = [partial(doc! {"a": 1}, doc! {"a": {"$type": "string"}})];
    check(doc! {"a": "x"}, &strings, "a_1: a: [\"x\", \"x\"]");
    check(doc! {"a": 1}, &strings, "rows");
    let either = [partial(doc! {"a": 1}, doc! {"$or": [{"s": 1}, {"s": 2}]})];
    check(doc! {"a": 1, "s": 2}, &either, used);
    check(doc! {"a": 1, "s": 3}, &either, "rows");
    let ints = [partial(doc! {"a": 1}, doc! {"b": {"$type": "int"}})];
    check(doc! {"a": 1, "b": 5}, &ints, "rows");
    check(doc! {"b": {"$type": "int"}}, &ints, "a_1: a: [MinKey, MaxKey]");
}

#[test]
fn or_with_bounded_branches_becomes_union() {
    let indexes = [index(doc! {"a": 1}), index(doc! {"b": 1})];
    check(
        doc! {"$or": [{"a": 1}, {"b": 2}]},
        &indexes,
        "union of a_1: a: [1, 1] and b_1: b: [2, 2]",
    );
    check(doc! {"$or": [{"a": 1}, {"c": 2}]}, &indexes, "rows");
    check(
        doc! {"$or": [{"a": 1}, {"_id": 2}]},
        &indexes,
        "union of a_1: a: [1, 1] and lookup _id: [2, 2]",
    );
    check(
        doc! {"c": 1, "$or": [{"a": 1}, {"b": {"$gt": 2}}]},
        &indexes,
        "union of a_1: a: [1, 1] and b_1: b: (2, inf.0]",
    );
    check(doc! {"a": 3, "$or": [{"b": 1}, {"b": 2}]}, &indexes[..1], "a_1: a: [3, 3]");
    check(
        doc! {"$or": [{"a": 1}, {"$or": [{"b": 1}, {"a": 9}]}]},
        &indexes,
        "union of a_1: a: [1, 1] and b_1: b: [1, 1] and a_1: a: [9, 9]",
    );
    check(doc! {"$or": [{"a": 1}, {"b": {"$in": []}}]}, &indexes, "union of a_1: a: [1, 1]");
}

#[test]
fn or_on_one_field_becomes_in() {
    let ab = [index(doc! {"a": 1, "b": 1})];
    let either = || doc! {"$or": [{"a": 3}, {"a": {"$in": [1, 2]}}]};
    let list = "a: [1, 1] [2, 2] [3, 3], b: [MinKey, MaxKey]";
    check(either(), &ab, &format!("a_1_b_1: {list}"));
    check_sorted(either(), doc! {"a": 1}, &ab, &format!("a_1_b_1: {list}, sorted"));
    check(doc! {"$or": [{"a": 3}, {"a": {"$gt": 5}}]}, &ab, {
        "union of a_1_b_1: a: [3, 3], b: [MinKey, MaxKey] \
         and a_1_b_1: a: (5, inf.0], b: [MinKey, MaxKey]"
    });
}

#[test]
fn expr_comparisons_with_constants_get_bounds() {
    let a = [index(doc! {"a": 1})];
    let expression = |expression: Document| doc! {"$expr": expression};
    for (compared, bounds) in [
        (doc! {"$eq": ["$a", 5]}, "[5, 5]"),
        (doc! {"$eq": ["$a", {"$add": [2, 3]}]}, "[5, 5]"),
        (doc! {"$eq": ["$a", null]}, "[null, null]"),
        (doc! {"$lt": ["$a", null]}, "[MinKey, null]"),
        (doc! {"$gt": [3, "$a"]}, "[MinKey, 3)"),
        (doc! {"$gte": ["$a", {"$literal": "$x"}]}, "[\"$x\", MaxKey]"),
        (doc! {"$and": [{"$gt": ["$a", 1]}, {"$lte": ["$a", "x"]}]}, "(1, \"x\"]"),
    ] {
        check(expression(compared.clone()), &a, &format!("a_1: a: {bounds}"));
        // `$expr` compares arrays as a whole, so a multikey index cannot be used.
        check(expression(compared), &[multikey(doc! {"a": 1}, 1)], "rows");
    }
    for unbounded in [
        doc! {"$eq": ["$a", [1]]},
        doc! {"$eq": ["$a", "$$REMOVE"]},
        doc! {"$eq": ["$a", {"$rand": {}}]},
        doc! {"$eq": ["$a", "$b"]},
        doc! {"$ne": ["$a", 1]},
        doc! {"$or": [{"$eq": ["$a", 1]}, {"$eq": ["$b", 1]}]},
    ] {
        check(expression(unbounded), &a, "rows");
    }
}

#[test]
fn unselective_predicates_bound_fields_after_equality() {
    let ba = [index(doc! {"b": 1, "a": 1})];
    for (condition, bounds) in [
        (doc! {"$not": {"$gt": 5}}, "[MinKey, 5] (inf.0, MaxKey]"),
        (doc! {"$not": {"$gte": 1, "$lt": 5}}, "[MinKey, 1) [5, MaxKey]"),
        (doc! {"$nin": [1, 2]}, "[MinKey, 1) (1, 2) (2, MaxKey]"),
        (doc! {"$mod": [2, 1]}, "[nan.0, inf.0]"),
    ] {
        let expected = format!("b_1_a_1: b: [1, 1], a: {bounds}");
        check(doc! {"b": 1, "a": condition}, &ba, &expected);
    }
}

#[test]
fn nested_elem_match_bounds_fields_together() {
    let below = [multikey(doc! {"a.b.c": 1, "a.b.d": 1}, 3)];
    let both = doc! {"a": {"$elemMatch": {"b": {"$elemMatch": {"c": 1, "d": 2}}}}};
    check(both, &below, "a.b.c_1_a.b.d_1: a.b.c: [1, 1], a.b.d: [2, 2]");
    let apart = doc! {"a": {"$elemMatch": {"b.c": 1, "b.d": 2}}};
    check(apart, &below, "a.b.c_1_a.b.d_1: a.b.c: [1, 1], a.b.d: [MinKey, MaxKey]");
}

#[test]
fn unsatisfiable_filter_scans_nothing() {
    check(doc! {"a": {"$in": []}}, &[], "nothing");
    check(doc! {"$alwaysFalse": 1}, &[], "nothing");
    check(doc! {"a": {"$all": []}}, &[index(doc! {"a": 1})], "nothing");
}

#[test]
fn hidden_and_hashed_index_restrictions() {
    let hidden = index_with(doc! { "hidden": true }, doc! {"a": 1});
    check(doc! {"a": 1}, &[hidden], "rows");
    let hashed = [index(doc! {"a": "hashed"})];
    assert!(planned(&doc! {"a": 1}, &doc! {}, &hashed, &options()).ends_with("a: [1, 1]"));
    check(doc! {"a": {"$gt": 1}}, &hashed, "rows");
    check_sorted(doc! {}, doc! {"a": 1}, &hashed, "rows");
}

fn hinted(
    hint: Bson,
    filter: Document,
    indexes: &[IndexDescription],
    ends: (Option<Document>, Option<Document>),
) -> Result<String, CommandError> {
    let wrapped = DocBuf::of_value(&hint);
    let hint = Hint::parse(wrapped.as_raw().iter().next().unwrap().value())?;
    let (min, max) = (ends.0.as_ref().map(DocBuf::from), ends.1.as_ref().map(DocBuf::from));
    let options = PlanOptions {
        hint: hint.as_ref(),
        min: min.as_ref().map(DocBuf::as_raw),
        max: max.as_ref().map(DocBuf::as_raw),
        ..options()
    };
    let plan = choose(&parse(&filter), None, indexes, &options)?;
    Ok(format_access(&plan.access, indexes))
}

#[test]
fn hint_forces_index() {
    let indexes = [index(doc! {"a": 1}), sparse(doc! {"b": -1})];
    let none = (None, None);
    for (hint, filter, expected) in [
        (bson!("a_1"), doc! {"b": 1}, "a_1: a: [MinKey, MaxKey]"),
        (bson!({"b": -1}), doc! {"b": 1}, "b_-1: b: [1, 1]"),
        (bson!({"b": -1.0}), doc! {}, "b_-1: b: [MaxKey, MinKey]"),
        (bson!({"$natural": 1}), doc! {"a": 1}, "rows"),
        (bson!({"$natural": -1}), doc! {"a": 1}, "rows backwards"),
        (bson!("_id_"), doc! {"a": 1}, "rows by _id"),
        (bson!({"_id": 1}), doc! {"_id": 1, "a": 1}, "lookup _id: [1, 1]"),
        (bson!({}), doc! {"a": 1}, "a_1: a: [1, 1]"),
    ] {
        let shown = hint.to_string();
        assert_eq!(hinted(hint, filter, &indexes, none.clone()).unwrap(), expected, "{shown}");
    }
}

#[test]
fn unknown_hint_fails() {
    let hidden = index_with(doc! { "hidden": true }, doc! {"h": 1});
    for hint in [bson!("x_1"), bson!({"a": -1}), bson!({"a": 1, "b": 1}), bson!("h_1")] {
        let indexes = [index(doc! {"a": 1}), hidden.clone()];
        let error = hinted(hint, doc! {"a": 1}, &indexes, (None, None)).unwrap_err();
        assert_eq!(error.code().number(), 2);
        let message = error.message();
        assert!(message.starts_with("error processing query: ns=test.c"), "{message}");
        assert!(
            message.ends_with(
                "planner returned error :: caused by :: hint provided does not correspond to an \
                 existing index"
            ),
            "{message}"
        );
    }
    assert_eq!(hinted(bson!(5), doc! {}, &[], (None, None)).unwrap_err().code().number(), 9);
}

#[test]
fn min_max_require_matching_hint() {
    let indexes = [index(doc! {"a": 1, "b": -1})];
    let code = |hint: Bson, min: Option<Document>, max: Option<Document>| {
        hinted(hint, doc! {}, &indexes, (min, max)).map_err(|error| error.code().number())
    };
    let (low, high) = (doc! {"a": 1, "b": 5}, doc! {"a": 1, "b": 3});
    assert!(code(bson!("a_1_b_-1"), Some(low.clone()), Some(high.clone())).is_ok());
    assert_eq!(code(bson!({}), Some(low.clone()), None), Err(51173));
    assert_eq!(code(bson!({"$natural": 1}), Some(low.clone()), None), Err(51173));
    assert_eq!(code(bson!("a_1_b_-1"), Some(doc! {"a": 1}), None), Err(51174));
    assert_eq!(code(bson!("a_1_b_-1"), None, Some(doc! {"b": 1, "a": 1})), Err(51174));
    assert_eq!(code(bson!("a_1_b_-1"), Some(high), Some(low)), Err(51175));
    assert!(code(bson!("_id_"), Some(doc! {"_id": 1}), None).unwrap().starts_with("row range"));
}

#[test]
fn key_ranges_match_bounds_exactly() {
    let key = |a: i32, b: i32| {
        let mut bytes = Vec::new();
        quire_keys::encode_value(&mut bytes, quire_bson::RawValue::Int32(a));
        quire_keys::encode_value_descending(&mut bytes, quire_bson::RawValue::Int32(b));
        bytes.extend_from_slice(b"row");
        bytes
    };
    let indexes = [index(doc! {"a": 1, "b": -1})];
    let ranges = |filter: Document| match choose(&parse(&filter), None, &indexes, &options()) {
        Ok(QueryPlan { access: AccessPath::Index(scan), .. }) => scan.ranges,
        other => panic!("{other:?}"),
    };
    let found = |ranges: &[Range], a, b| ranges.iter().any(|range| range.contains(&key(a, b)));
    let narrow = ranges(doc! {"a": {"$in": [1, 3]}, "b": {"$gt": 2, "$lte": 5}});
    assert_eq!(narrow.len(), 2);
    for a in 0..5 {
        for b in 0..8 {
            let expected = (a == 1 || a == 3) && b > 2 && b <= 5;
            assert_eq!(found(&narrow, a, b), expected, "{a} {b}");
        }
    }
    let half = ranges(doc! {"a": {"$gt": 1, "$lt": 3}});
    for a in 0..5 {
        assert_eq!(found(&half, a, 0), a == 2, "{a}");
    }
}

#[test]
fn large_in_lists_avoid_cross_product() {
    let list: Vec<i32> = (0..1000).collect();
    let filter = doc! {"a": {"$in": &list}, "b": {"$in": &list}, "c": 1};
    let indexes = [index(doc! {"a": 1, "b": 1, "c": 1})];
    let plan = choose(&parse(&filter), None, &indexes, &options()).unwrap();
    let AccessPath::Index(scan) = plan.access else { panic!("{plan:?}") };
    assert_eq!(scan.ranges.len(), 1000);
}

#[test]
fn exact_id_ranges_need_no_recheck() {
    for (filter, is_answer) in [
        (doc! { "_id": { "$gte": 2, "$lt": 5.5 } }, true),
        (doc! { "$and": [{ "_id": { "$gt": 2 } }, { "_id": { "$lte": 5 } }] }, true),
        (doc! { "_id": { "$lt": "text" } }, true),
        (doc! { "_id": { "$gte": 2 }, "a": 1 }, false),
        (doc! { "_id": { "$gte": 2, "$mod": [2, 0] } }, false),
        (doc! { "_id": { "$gte": { "a": 1 } } }, false),
        (doc! { "_id": { "$regex": "^a" } }, false),
    ] {
        let parsed = parse(&filter);
        let plan = choose(&parsed, None, &[], &options()).unwrap();
        assert!(matches!(plan.access, AccessPath::RowRanges { .. }), "{filter}");
        assert_eq!(plan.has_only_matching_rows(&parsed), is_answer, "{filter}");
    }
}
