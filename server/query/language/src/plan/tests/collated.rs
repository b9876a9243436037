//! Tests of index selection for queries with a collation.

use super::*;

fn english() -> ValueOrder {
    let spec = doc! {"locale": "en", "strength": 2};
    ValueOrder::new(crate::collation(DocBuf::from(&spec).as_raw()).unwrap())
}

fn by(order: &ValueOrder, filter: &Document) -> Filter {
    let constants = Constants { order: order.clone(), ..Constants::default() };
    Filter::parse(DocBuf::from(filter).as_raw(), &Arc::new(constants)).unwrap()
}

fn on_a(order: &ValueOrder) -> IndexDescription {
    let mut index = index(doc! {"a": 1});
    Arc::make_mut(&mut index.spec).order = order.clone();
    index
}

fn uses_index(query_order: &ValueOrder, of_index: &ValueOrder, filter: Document) -> bool {
    let index = on_a(of_index);
    let options = PlanOptions { sort_order: query_order, ..options() };
    let plan = choose(&by(query_order, &filter), None, &[index], &options).unwrap();
    matches!(plan.access, AccessPath::Index(_))
}

#[test]
fn string_bounds_require_matching_collation() {
    let (plain, english) = (ValueOrder::BYTES, english());
    for (filter, strings) in [
        (doc! {"a": "x"}, true),
        (doc! {"a": {"$gt": "x"}}, true),
        (doc! {"a": {"$in": [1, "x"]}}, true),
        (doc! {"a": {"$eq": {"b": 1}}}, true),
        (doc! {"a": 1}, false),
        (doc! {"a": {"$in": [1, 2]}}, false),
        (doc! {"a": {"$gt": 1, "$lt": 5}}, false),
        (doc! {"a": null}, false),
    ] {
        assert!(uses_index(&plain, &plain, filter.clone()), "{filter}");
        assert!(uses_index(&english, &english, filter.clone()), "{filter}");
        assert_eq!(uses_index(&plain, &english, filter.clone()), !strings, "{filter}");
        assert_eq!(uses_index(&english, &plain, filter.clone()), !strings, "{filter}");
    }
}

#[test]
fn collated_string_id_needs_collection_scan() {
    let english = english();
    let options = PlanOptions { sort_order: &english, ..options() };
    let access =
        |filter: Document| choose(&by(&english, &filter), None, &[], &options).unwrap().access;
    assert!(matches!(access(doc! {"_id": "x"}), AccessPath::Rows { .. }));
    assert!(matches!(access(doc! {"_id": 1}), AccessPath::RowLookups { .. }));
}

#[test]
fn index_with_other_collation_cannot_sort() {
    let (plain, english) = (ValueOrder::BYTES, english());
    let sort = [("a".to_owned(), 1)];
    for (query_order, of_index) in [(&plain, &plain), (&plain, &english), (&english, &english)] {
        let index = on_a(of_index);
        let options = PlanOptions { sort_order: query_order, ..options() };
        let filter = by(query_order, &doc! {"a": {"$gt": 1}});
        let plan = choose(&filter, Some(&sort), &[index], &options).unwrap();
        assert!(matches!(plan.access, AccessPath::Index(_)));
        assert_eq!(plan.provides_sort, query_order == of_index);
    }
}

#[test]
fn explain_shows_collation_keys() {
    let english = english();
    let index = on_a(&english);
    let options = PlanOptions { sort_order: &english, ..options() };
    let plan = choose(&by(&english, &doc! {"a": "B"}), None, &[index], &options).unwrap();
    let AccessPath::Index(scan) = plan.access else { panic!("an index serves the equality") };
    let key = "CollationKey(0x2d0105)";
    assert_eq!(format_bounds(&scan.bounds), format!("a: [{key}, {key}]"));
}
