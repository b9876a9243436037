//! Fuzz target for the query planner. With any indexes, a scan returns each matching document
//! exactly once, in the order that the plan promises.

use crate::inputs::{Choices, PATHS, filter, sort, stored};
use crate::limits::{constants, limited};
use crate::state::{COLLECTION, create_collection, engine, next_entry, open};
use quire_bson::{Bson, DocBuf, Document, RawDoc, doc};
use quire_documents::{Documents, Effect, Index, IndexId, Layout, keys_of};
use quire_errors::Result;
use quire_execution::{ChosenPlan, Hint, Scan, TimeSlice, Watch, choose};
use quire_log::{StateMachine, Timestamp};
use quire_query::Constants;
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::sort::SortPattern;
use std::sync::Arc;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let constants = constants(&mut choices);
    let documents = open(&engine());
    let layout = if choices.one_in(4) { Layout::ById } else { Layout::ByRecordId };
    let specs: Vec<Document> =
        (0..1 + choices.below(2)).map(|n| index(&mut choices, &constants, n)).collect();
    let written = filter(&mut choices, 2);
    let order = if choices.one_in(2) { sort(&mut choices) } else { Document::new() };
    let hinted = choices.one_in(2);
    let rows: Vec<DocBuf> = (0..1 + choices.below(6))
        .map(|id| DocBuf::from(&stored(&mut choices, id as i32)))
        .collect();
    limited(&mut choices, || {
        let parsed = Filter::parse_query(DocBuf::from(&written).as_raw(), &constants);
        let sort = SortPattern::parse(DocBuf::from(&order).as_raw(), &constants.order);
        let (Ok(filter), Ok(sort)) = (parsed, sort) else { return };
        if written.to_string().contains("$sampleRate") || written.to_string().contains("$rand") {
            return;
        }
        let Some(rows) = fill(&documents, layout, &specs, &rows) else { return };
        let matching: Result<Vec<bool>> =
            rows.iter().map(|row| filter.matches(row.as_raw())).collect();
        let Ok(matching) = matching else { return };
        let indexes_all_rows =
            !specs[0].contains_key("sparse") && !specs[0].contains_key("partialFilterExpression");
        let hint = (hinted && indexes_all_rows).then(|| Hint::Name("i0".to_owned()));
        let collection = documents
            .catalog()
            .collection(COLLECTION)
            .cloned()
            .expect("the collection was created");
        let Ok(choice) = choose(&collection, &filter, &sort, hint.as_ref()) else { return };
        let (plan, sorted) = (choice.summary.clone(), choice.sorted);
        let Ok(found) = find(&documents, choice, filter) else { return };

        let mut wanted: Vec<&DocBuf> =
            rows.iter().zip(matching).filter(|(_, matches)| *matches).map(|(row, _)| row).collect();
        if sorted {
            let keys: Result<Vec<_>> = found.iter().map(|row| sort.key(row.as_raw())).collect();
            assert!(
                keys.is_ok_and(|keys| keys.is_sorted()),
                "{written} by {order}, {plan} of {specs:?}"
            );
        }
        let mut found: Vec<&DocBuf> = found.iter().collect();
        found.sort_by_key(|row| row.as_bytes());
        wanted.sort_by_key(|row| row.as_bytes());
        assert_eq!(found, wanted, "{written}, {plan} of {specs:?}");
    });
}

fn index(choices: &mut Choices<'_>, constants: &Constants, n: usize) -> Document {
    let fields = (0..1 + choices.below(3)).map(|_| {
        let direction = if choices.one_in(2) { -1 } else { 1 };
        (choices.pick(&PATHS[..PATHS.len() - 1]).to_owned(), Bson::Int32(direction))
    });
    let key: Document = fields.collect();
    let mut spec = doc! { "v": 2, "key": key, "name": format!("i{n}") };
    match choices.below(8) {
        5 => drop(spec.insert("sparse", true)),
        6 => {
            let partial = doc! { choices.pick(PATHS): { "$exists": true } };
            spec.insert("partialFilterExpression", partial);
        }
        _ => {}
    }
    if let Some(collation) = constants.order.collation().filter(|_| choices.one_in(2)) {
        spec.insert("collation", collation.settings().to_document().as_raw().to_document());
    }
    spec
}

fn fill(
    documents: &Documents,
    layout: Layout,
    specs: &[Document],
    rows: &[DocBuf],
) -> Option<Vec<DocBuf>> {
    let mut effects = vec![create_collection(layout)];
    for (spec, id) in specs.iter().zip(2..) {
        let (collection, index) = (COLLECTION, IndexId(id));
        effects.push(Effect::CreateIndex { collection, id: index, spec: DocBuf::from(spec) });
        effects.push(Effect::IndexReady { collection, index });
    }
    documents.apply(&[next_entry(documents, effects)]).ok()?;
    let indexes = documents.catalog().collection(COLLECTION)?.indexes.clone();
    let mut held = Vec::new();
    let mut effects = Vec::new();
    for (row, increment) in rows.iter().zip(1..) {
        if indexes.iter().any(|index| keys_of(index, row.as_raw()).is_err()) {
            continue;
        }
        let partial = indexes.iter().filter(|index| matches_partial_filter(index, row.as_raw()));
        effects.push(Effect::InsertRow {
            collection: COLLECTION,
            revision: Timestamp::new(2, increment),
            doc: row.clone().into(),
            partial: partial.map(|index| index.id).collect(),
        });
        held.push(row.clone());
    }
    documents.apply(&[next_entry(documents, effects)]).ok()?;
    Some(held)
}

fn matches_partial_filter(index: &Index, row: RawDoc<'_>) -> bool {
    let constants = Constants { order: index.spec.order.clone(), ..Constants::default() };
    index.spec.partial_filter.as_ref().is_some_and(|partial| {
        let parsed = Filter::parse(partial.as_raw(), &Arc::new(constants));
        parsed.is_ok_and(|filter| filter.matches(row).unwrap_or(false))
    })
}

struct NoopWatch;

impl Watch for NoopWatch {
    fn check(&self) -> Result<()> {
        Ok(())
    }

    fn examined(&self, _: u64, _: u64) {}
}

fn find(documents: &Documents, choice: ChosenPlan, filter: Filter) -> Result<Vec<DocBuf>> {
    let view = documents.view();
    let collection = view.catalog().collection(COLLECTION).cloned().expect("the collection exists");
    let mut scan = Scan::new(&collection, choice.access, Arc::new(filter), &Arc::default());
    let mut found = Vec::new();
    let mut show = |hit: quire_execution::Hit<'_>| {
        found.push(DocBuf::from(hit.row.doc));
        Ok(Flow::More)
    };
    while scan.run(&view, &NoopWatch, &mut TimeSlice::begin(), u64::MAX, &mut show)? != Stopped::End
    {
    }
    Ok(found)
}
