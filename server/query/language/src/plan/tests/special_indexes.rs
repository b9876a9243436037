//! Planner tests for text, geospatial and wildcard indexes.

use super::*;
use quire_text_index::TextRules;

fn client_filter(filter: &Document) -> Filter {
    let rules = TextRules::of_index(DocBuf::from(&doc! {"weights": {"t": 1}}).as_raw());
    let filter = DocBuf::from(filter);
    let filter = Filter::parse_query(filter.as_raw(), &Arc::new(Constants::default())).unwrap();
    filter.with_text_rules(&Arc::new(rules))
}

fn plan(filter: Document, sort: Document, indexes: &[IndexDescription]) -> Result<String, i32> {
    let plan = choose(&client_filter(&filter), Some(&sort_of(&sort)), indexes, &options());
    let plan = plan.map_err(|error| error.code().number())?;
    let sorted = if plan.provides_sort && !sort.is_empty() { ", sorted" } else { "" };
    Ok(format!("{}{sorted}", format_access(&plan.access, indexes)))
}

fn index_for(filter: Document, indexes: &[IndexDescription]) -> Result<String, i32> {
    let name = |plan: String| plan.split(':').next().unwrap_or_default().to_owned();
    plan(filter, doc! {}, indexes).map(name)
}

#[test]
fn wildcard_index_serves_each_path() {
    let all = [index(doc! {"$**": 1})];
    check(doc! {"a": 1}, &all, "$**_1: $_path: [\"a\", \"a\"], a: [1, 1]");
    check(doc! {"a.b": {"$gt": 1}}, &all, "$**_1: $_path: [\"a.b\", \"a.b\"], a.b: (1, inf.0]");
    check(
        doc! {"a": {"$exists": true}},
        &all,
        "$**_1: $_path: [\"a\", \"a\"] [\"a.\", \"a/\"), a: [MinKey, MaxKey]",
    );
    check_sorted(
        doc! {"a": {"$gt": 1}},
        doc! {"a": -1},
        &all,
        "$**_1: $_path: [\"a\", \"a\"], a: [inf.0, 1) backwards, sorted",
    );
    // A wildcard index has no entries for whole documents or arrays, missing fields, array
    // positions or `_id`.
    for filter in [
        doc! {"a": {"b": 1}},
        doc! {"a": [1]},
        doc! {"a": null},
        doc! {"a": {"$in": [1, null]}},
        doc! {"a": {"$ne": 1}},
        doc! {"a": {"$exists": false}},
        doc! {"a.0": 1},
        doc! {"_id.a": 1},
        doc! {},
    ] {
        check(filter, &all, "rows");
    }
    let below = [index(doc! {"a.$**": 1})];
    check(doc! {"b": 1}, &below, "rows");
    check(doc! {"a.b": 1}, &below, "a.$**_1: $_path: [\"a.b\", \"a.b\"], a.b: [1, 1]");
}

#[test]
fn compound_wildcard_index_serves_prefix_fields() {
    let options = doc! {"wildcardProjection": {"x": 0}};
    let indexes = [index_with(options, doc! {"x": 1, "$**": 1})];
    check(
        doc! {"x": 5, "a": 1},
        &indexes,
        "x_1_$**_1: x: [5, 5], $_path: [\"a\", \"a\"], a: [1, 1]",
    );
    check(
        doc! {"x": 5},
        &indexes,
        "x_1_$**_1: x: [5, 5], $_path: [MinKey, MaxKey], $**: [MinKey, MaxKey]",
    );
    check(doc! {"x": {"$exists": true}}, &indexes, "rows");
}

#[test]
fn text_search_uses_only_text_index() {
    let search = || doc! {"$text": {"$search": "cakes tea"}};
    let with = |field: &str, value: Bson| {
        let mut filter = search();
        filter.insert(field, value);
        filter
    };
    let terms = "_fts: [\"cake\", \"cake\"] [\"tea\", \"tea\"], _ftsx: [MinKey, MaxKey]";
    let text = index_with(doc! {"sparse": true}, doc! {"_fts": "text", "_ftsx": 1});
    let indexes = [index(doc! {"a": 1}), text];
    let expected = Ok(format!("_fts_\"text\"__ftsx_1: {terms}"));
    assert_eq!(plan(search(), doc! {}, &indexes), expected);
    assert_eq!(plan(with("a", 1.into()), doc! {"a": 1}, &indexes), expected);
    let with_prefix = [index(doc! {"a": 1, "_fts": "text", "_ftsx": 1})];
    let found = plan(with("a", 1.into()), doc! {}, &with_prefix).unwrap();
    assert!(found.ends_with(&format!(": a: [1, 1], {terms}")), "{found}");
    assert_eq!(plan(search(), doc! {}, &with_prefix), Err(291));
    assert_eq!(plan(search(), doc! {}, &[index(doc! {"a": 1})]), Err(291));
    assert_eq!(plan(search(), doc! {"$natural": 1}, &indexes), Err(2));
    assert_eq!(plan(doc! {"$or": [search(), {"b": 1}]}, doc! {}, &indexes), Err(291));
    assert_eq!(plan(doc! {"$text": {"$search": "the"}}, doc! {}, &indexes), Ok("nothing".into()));
}

#[test]
fn near_prefers_index_with_most_predicates() {
    let near = doc! {"$near": {"$geometry": {"type": "Point", "coordinates": [0, 0]}}};
    let filter = |others: Document| {
        let mut filter = doc! {"p": near.clone()};
        filter.extend(others);
        filter
    };
    let name = |key: Document| index(key).spec.name.clone();
    let (alone, with_a) = (doc! {"p": "2dsphere"}, doc! {"a": 1, "p": "2dsphere"});
    let indexes = [index(doc! {"p": "2d"}), index(alone.clone()), index(with_a.clone())];
    assert_eq!(index_for(filter(doc! {"a": 5}), &indexes), Ok(name(with_a)));
    assert_eq!(index_for(filter(doc! {}), &indexes), Ok(name(alone)));
    assert_eq!(index_for(filter(doc! {}), &indexes[..1]), Err(291));
    assert_eq!(index_for(doc! {"p": {"$near": [181, 0]}}, &indexes[..1]), Err(16433));
    let hidden = index_with(doc! {"hidden": true}, doc! {"p": "2dsphere"});
    assert_eq!(index_for(filter(doc! {}), &[hidden]), Err(291));
}

/// `$near` searches outward in rings, whose index ranges also cover the ring's interior, so
/// `$minDistance` needs extra checks.
#[test]
fn min_distance_adds_cell_checks() {
    let ring = doc! {"$nearSphere": [0, 0], "$minDistance": 0.1, "$maxDistance": 0.2};
    for kind in ["2dsphere", "2d"] {
        let filter = client_filter(&doc! {"p": ring.clone()});
        let plan = choose(&filter, None, &[index(doc! {"p": kind})], &options()).unwrap();
        let AccessPath::Index(scan) = plan.access else {
            panic!("expected a geospatial index scan")
        };
        assert!(!scan.checks.is_empty(), "{kind}");
    }
}

#[test]
fn geospatial_index_requires_geospatial_predicate() {
    let indexes = [index(doc! {"p": "2dsphere", "a": 1})];
    let circle = doc! {"$geoWithin": {"$centerSphere": [[0, 0], 0.1]}};
    assert!(index_for(doc! {"p": circle.clone()}, &indexes).unwrap().starts_with("p_"));
    assert_eq!(index_for(doc! {"p": {"$not": circle}}, &indexes), Ok("rows".into()));
    assert_eq!(index_for(doc! {"a": 1}, &indexes), Ok("rows".into()));
}

#[test]
fn wildcard_index_never_covers_query() {
    let filter = parse(&doc! {"a": 1});
    let needed = NeededFields::of_path("a", &filter);
    let options = PlanOptions { needed: needed.as_ref(), ..options() };
    for (key, is_covered) in [(doc! {"a": 1}, true), (doc! {"$**": 1}, false)] {
        let plan = choose(&filter, None, &[index(key)], &options).unwrap();
        let AccessPath::Index(scan) = plan.access else { panic!("expected an index scan") };
        assert_eq!(scan.covered_fields.is_some(), is_covered);
    }
}
