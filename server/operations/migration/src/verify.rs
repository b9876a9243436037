//! Compares Quire with the source while the source keeps accepting writes.
//!
//! Each range of documents is compared byte for byte, with both sides at the same position.

mod queries;

pub use queries::QuerySample;

use crate::changes::id_of;
use crate::definition::Definition;
use crate::error::excerpt;
use crate::follower::{RangeReader, SourceFollower};
use crate::principals::Kind;
use crate::time_series;
use quire_bson::{Bson, DateTime, DocBuf, Document, RawDoc, compare_bson, doc};
use quire_documents::{Collection, CollectionId, Namespace, Range, ReadView};
use quire_errors::Result;
use quire_execution::local_failure;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

const ROUNDS: usize = 3;

/// Further differences are only counted.
const LISTED_MAX: usize = 1000;
const LISTED_ID_BYTES_MAX: usize = 1024;

#[derive(Default)]
struct Report {
    compared: HashSet<CollectionId>,
    documents: i64,
    count: i64,
    differences: Vec<Document>,
}

impl Report {
    fn add(&mut self, namespace: &Namespace, kind: &str, details: Document) {
        self.count += 1;
        if self.differences.len() < LISTED_MAX {
            let mut difference = doc! { "ns": namespace.to_string(), "kind": kind };
            difference.extend(details);
            self.differences.push(difference);
        }
    }

    fn add_document(&mut self, namespace: &Namespace, kind: &str, doc: RawDoc<'_>) {
        let mut id = doc.get("_id").map(quire_bson::shell_value).unwrap_or_default();
        id.truncate(id.floor_char_boundary(LISTED_ID_BYTES_MAX));
        self.add(namespace, kind, doc! { "id": id });
    }
}

pub(crate) async fn run(
    follower: &mut SourceFollower<'_>,
    queries: &[Document],
) -> Result<Document> {
    let mut report = Report::default();
    compare_definitions(follower, &mut report).await?;
    let (local, source, state) = (follower.local, follower.source, follower.state);
    for kind in Kind::ALL {
        let mut differing = kind.differences(local, source, state).await?;
        // Principals are polled, so a difference counts only if it outlasts the next poll.
        if !state.is_one_time_copy {
            follower.synchronise_principals().await?;
            let remaining = kind.differences(local, source, state).await?;
            differing.retain(|it| remaining.contains(it));
        }
        for (id, _) in differing {
            report.add(&kind.namespace()?, "changed", doc! { "id": id });
        }
    }
    // A collection that is replaced during a round is compared in the next one.
    for _ in 0..ROUNDS {
        follower.complete_copy().await?;
        for collection in remaining(follower, &report) {
            compare_documents(follower, &collection, &mut report).await?;
        }
    }
    let mut not_compared = follower.progress.stale.clone();
    not_compared.extend(remaining(follower, &report).iter().map(|it| it.namespace.to_string()));
    let queries = queries::replay(follower, queries).await?;
    Ok(doc! {
        "time": DateTime::from_millis(local.server.now_millis()),
        "notCompared": Vec::from_iter(not_compared),
        "collections": report.compared.len() as i64, "documents": report.documents,
        "differenceCount": report.count, "differences": report.differences, "queries": queries,
    })
}

fn remaining(follower: &SourceFollower<'_>, report: &Report) -> Vec<Arc<Collection>> {
    let is_due = |it: &&Arc<Collection>| {
        !it.is_view()
            && follower.state.filter.selects(&it.namespace)
            && !report.compared.contains(&it.id)
    };
    follower.local.catalog().collections().filter(is_due).cloned().collect()
}

async fn compare_definitions(follower: &mut SourceFollower<'_>, report: &mut Report) -> Result<()> {
    let mut only: Option<BTreeSet<String>> = None;
    while only.as_ref().is_none_or(|names| !names.is_empty()) {
        follower.complete_copy().await?;
        let (theirs, mut postponed) = follower.read_definitions(only.as_ref()).await?;
        let mut pairs = BTreeMap::new();
        for definition in theirs {
            pairs.insert(definition.namespace.clone(), Some(definition));
        }
        for ours in follower.local.catalog().collections() {
            pairs.entry(ours.namespace.clone()).or_default();
        }
        for (namespace, theirs) in pairs {
            let name = namespace.to_string();
            if !follower.state.filter.selects(&namespace)
                || only.as_ref().is_some_and(|it| !it.contains(&name))
            {
                continue;
            }
            if follower.progress.is_stale(&namespace) || postponed.contains(&name) {
                postponed.insert(name);
                continue;
            }
            match (theirs, follower.local.find(&namespace)) {
                (Some(theirs), Some(ours)) => {
                    compare_definition(&theirs, &Definition::of(&ours), report)
                }
                (Some(_), None) => report.add(&namespace, "missingCollection", doc! {}),
                (None, _) => report.add(&namespace, "extraCollection", doc! {}),
            }
        }
        only = Some(postponed);
    }
    Ok(())
}

fn compare_definition(theirs: &Definition, ours: &Definition, report: &mut Report) {
    let mut compare = |kind, a: Option<&Document>, b: Option<&Document>| {
        let (a, b) = (a.map(canonical).unwrap_or_default(), b.map(canonical).unwrap_or_default());
        let text = |it: &Document| excerpt(DocBuf::from(it).as_raw());
        let details = doc! { "mongodb": text(&a), "quire": text(&b) };
        if compare_bson(&a.into(), &b.into()).is_ne() {
            report.add(&ours.namespace, kind, details);
        }
    };
    compare("options", Some(&theirs.options), Some(&ours.options));
    let mut indexes = BTreeMap::<_, [Option<&Document>; 2]>::new();
    for (side, definition) in [theirs, ours].into_iter().enumerate() {
        for index in &definition.indexes {
            indexes.entry(index.get_str("name").unwrap_or_default()).or_default()[side] =
                Some(index);
        }
    }
    indexes.into_values().for_each(|[a, b]| compare("index", a, b));
}

/// Sorts options by name, and removes those that have their default value or no effect.
fn canonical(options: &Document) -> Document {
    let mut sorted = BTreeMap::new();
    for (name, value) in options {
        let value = match (name.as_str(), value) {
            ("v" | "storageEngine" | "indexOptionDefaults", _) | (_, Bson::Boolean(false)) => {
                continue;
            }
            ("validationLevel" | "validationAction", Bson::String(it))
                if it == "strict" || it == "error" =>
            {
                continue;
            }
            ("max", _)
                if options.contains_key("capped")
                    && [0, i32::MAX]
                        .iter()
                        .any(|none| compare_bson(value, &none.into()).is_eq()) =>
            {
                continue;
            }
            ("unique" | "sparse" | "hidden", _) if compare_bson(value, &0.into()).is_eq() => {
                continue;
            }
            ("unique" | "sparse" | "hidden", _) => true.into(),
            (
                "timeseries" | "clusteredIndex" | "weights" | Collection::IMAGES,
                Bson::Document(it),
            ) => canonical(it).into(),
            _ => value.clone(),
        };
        if !value.as_document().is_some_and(Document::is_empty) {
            sorted.insert(name.clone(), value);
        }
    }
    sorted.into_iter().collect()
}

async fn compare_documents(
    follower: &mut SourceFollower<'_>,
    collection: &Arc<Collection>,
    report: &mut Report,
) -> Result<()> {
    let (mut reader, namespace) =
        (RangeReader::new(collection.clone(), None, false), &collection.namespace);
    while let Some(mut range) = reader.next(follower).await? {
        let view = follower.local.sequencer().documents().view();
        let mirror = time_series::mirror_of(view.catalog(), collection)?;
        let mut theirs: BTreeMap<_, _> = range.take_documents().collect();
        report.documents += theirs.len() as i64;
        scan(&view, &mirror, &range.keys, |ours| {
            match theirs.remove(&mirror.id_key(id_of(ours)?)) {
                None => report.add_document(namespace, "extra", ours),
                Some(doc) if doc.as_bytes() != ours.as_bytes() => {
                    report.add_document(namespace, "changed", ours)
                }
                Some(_) => {}
            }
            Ok(())
        })?;
        theirs.values().for_each(|doc| report.add_document(namespace, "missing", doc.as_raw()));
        if range.through.is_none() {
            report.compared.insert(collection.id);
            if mirror.id != collection.id {
                compare_measurements(follower, &view, collection, &mirror, report).await?;
            }
            break;
        }
    }
    Ok(())
}

/// Checks that a time series consists of exactly the measurements in its buckets.
async fn compare_measurements(
    follower: &mut SourceFollower<'_>,
    view: &ReadView,
    collection: &Collection,
    buckets: &Collection,
    report: &mut Report,
) -> Result<()> {
    const BUCKETS_PER_STEP: usize = 200;
    let (mut rest, mut expected) = (Range::ALL, 0);
    loop {
        let mut step = Vec::new();
        view.scan_by_id(buckets, &rest, &mut |_, row| {
            step.push(DocBuf::from(row.doc));
            if step.len() < BUCKETS_PER_STEP {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })
        .map_err(local_failure)?;
        let Some(last) = step.last() else { break };
        rest.lower = std::ops::Bound::Excluded(buckets.id_key(id_of(last.as_raw())?));
        for bucket in &step {
            let measurements = time_series::unpack(collection, Some(bucket.as_raw()))?;
            expected += measurements.len() as u64;
            if time_series::find_rows(view, collection, &measurements, &mut HashSet::new())?.len()
                != measurements.len()
            {
                report.add_document(&collection.namespace, "changed", bucket.as_raw());
            }
        }
        follower.catch_up().await?;
    }
    let stored = view.counts(collection.id).map_err(local_failure)?.documents;
    if stored != expected {
        report.add(
            &collection.namespace,
            "count",
            doc! { "mongodb": expected.to_string(), "quire": stored.to_string() },
        );
    }
    Ok(())
}

fn scan(
    view: &ReadView,
    collection: &Collection,
    keys: &Range,
    mut visit: impl FnMut(RawDoc<'_>) -> Result<()>,
) -> Result<()> {
    let mut outcome = Ok(());
    view.scan_by_id(collection, keys, &mut |_, row| {
        outcome = visit(row.doc);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(local_failure)?;
    outcome
}
