//! Finding the target documents of an update or delete.
//!
//! An `_id` equality is a direct lookup. Other filters scan one snapshot for the whole statement,
//! so that an updated document is not visited twice. Results are only candidates: each row is
//! revalidated when it is written.

use super::WriteContext;
use crate::{
    ChosenPlan, Hint, Hit, OwnedHit, PlanRequest, Scan, TimeSlice, Watch, choose_with, filter_for,
};
use quire_bson::{RawDoc, RawValue, ScratchBuffer};
use quire_documents::{Collection, ReadView, id_row_key};
use quire_errors::Result;
use quire_query::filter::{Filter, is_operator_document};
use quire_query::interruption::checkpoint;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::sort::SortPattern;
use quire_query::{Constants, PipelineRow, ValueOrder};
use std::collections::VecDeque;
use std::sync::Arc;

/// The filter, sort and hint that select a write statement's documents.
#[derive(Debug)]
pub struct Selection {
    pub(super) filter: Arc<Filter>,
    pub(super) sort: SortPattern,
    hint: Option<Hint>,
    /// The encoded `_id` of the only document that can match.
    id_key: Option<Vec<u8>>,
}

impl Selection {
    pub fn parse(
        filter: RawDoc<'_>,
        sort: Option<RawDoc<'_>>,
        hint: Option<RawValue<'_>>,
        constants: &Arc<Constants>,
    ) -> Result<Selection> {
        let hint = hint.map(Hint::parse).transpose()?.flatten();
        let parsed = Filter::parse_query(filter, constants)?;
        let sort = match sort.filter(|sort| !sort.is_empty()) {
            Some(sort) => SortPattern::parse_with(sort, constants)?,
            None if parsed.is_near() => SortPattern::by_distance(&constants.order),
            None => SortPattern::default(),
        };
        Ok(Selection {
            filter: Arc::new(parsed),
            sort,
            // A hint must be validated, so it disables the `_id` fast path.
            id_key: if hint.is_none() { pinned_row(filter, &constants.order) } else { None },
            hint,
        })
    }

    pub fn filter(&self) -> &Arc<Filter> {
        &self.filter
    }

    pub(super) fn matches(&self, collection: &Collection, doc: RawDoc<'_>) -> Result<bool> {
        match self.filter.searches_text() {
            true => filter_for(collection, self.filter.clone())?.matches(doc),
            false => self.filter.matches(doc),
        }
    }

    /// Returns the `_id` index key of the only row that can match, if the filter is an `_id` equality.
    pub(super) fn only_row(&self, collection: &Collection) -> Option<&[u8]> {
        self.id_key.as_deref().filter(|_| collection.has_binary_id_keys())
    }
}

/// Returns the encoded `_id` of an `_id` equality. Returns `None` if a collation could make other
/// strings compare equal.
fn pinned_row(filter: RawDoc<'_>, order: &ValueOrder) -> Option<Vec<u8>> {
    let value = match filter.get("_id")? {
        RawValue::Document(operators) if is_operator_document(operators) => {
            let mut elements = operators.iter();
            let only = elements.next().filter(|element| element.key_bytes() == b"$eq")?;
            if elements.next().is_some() {
                return None;
            }
            only.value()
        }
        value => value,
    };
    // These values cannot be looked up by key: a regular expression or an array in a filter can
    // match other values too.
    let plain = !matches!(value, RawValue::Regex { .. } | RawValue::Array(_) | RawValue::Undefined);
    let exact = order.for_operand(value).collation().is_none();
    (plain && exact).then(|| id_row_key(value))
}

/// The number of candidate documents in the first fetch. It is small because many statements need
/// only one document.
const CHUNK_FIRST: usize = 4;
const CHUNK_MAX: usize = 256;
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// A scan for a write statement's candidate rows.
pub(super) struct Search {
    view: ReadView,
    scan: Scan,
    slice: TimeSlice,
    found: VecDeque<OwnedHit>,
    chunk: usize,
    ended: bool,
    /// True if the scan returns rows in the statement's sort order.
    sorted: bool,
}

impl Search {
    /// Starts a search that sees the command's earlier writes. Returns `None` if the
    /// collection does not exist. `limited` means that one row is enough.
    pub(super) async fn begin(
        writer: &WriteContext<'_>,
        selection: &Selection,
        limited: bool,
    ) -> Result<Option<(Search, Arc<Collection>)>> {
        // Check for interruption, since a command may contain thousands of statements.
        checkpoint()?;
        writer.sequencer.wait_for_long_hold().await;
        let view = writer.view().await?;
        writer.watch.reads(&view);
        let Some(collection) = view.catalog().find(writer.namespace).cloned() else {
            return Ok(None);
        };
        super::reject_view(&collection)?;
        let hint = selection.hint.as_ref();
        let plan_request = PlanRequest {
            hint,
            wanted: limited.then_some(1),
            documents: Some(writer.sequencer.documents()),
            any_order: !limited,
            ..PlanRequest::default()
        };
        let filter = filter_for(&collection, selection.filter.clone())?;
        let ChosenPlan { access, sorted, summary, account, .. } =
            choose_with(&collection, &filter, &selection.sort, plan_request)?;
        writer.watch.planned(summary.into());
        let scan = Scan::new(&collection, access, filter, &writer.constants.workspace.memory);
        let scan = scan.accounted(account);
        let sorted = sorted || selection.sort.is_empty();
        let search = Search {
            view,
            scan,
            slice: TimeSlice::begin(),
            found: VecDeque::new(),
            chunk: CHUNK_FIRST,
            ended: false,
            sorted,
        };
        Ok(Some((search, collection)))
    }

    pub(super) async fn next(&mut self, watch: &dyn Watch) -> Result<Option<OwnedHit>> {
        loop {
            if let Some(found) = self.found.pop_front() {
                return Ok(Some(found));
            }
            if self.ended {
                return Ok(None);
            }
            let (chunk, mut bytes) = (self.chunk, 0usize);
            let found = &mut self.found;
            let mut keep = |hit: Hit<'_>| {
                bytes = bytes.saturating_add(hit.row.doc.as_bytes().len());
                found.push_back(hit.into());
                let is_full = found.len() >= chunk || bytes >= CHUNK_BYTES_MAX;
                Ok(if is_full { Flow::Full } else { Flow::More })
            };
            let wanted = chunk as u64;
            match self.scan.run(&self.view, watch, &mut self.slice, wanted, &mut keep)? {
                Stopped::Full => self.chunk = self.chunk.saturating_mul(2).min(CHUNK_MAX),
                Stopped::Yield => self.yield_slice().await,
                Stopped::End => self.ended = true,
            }
        }
    }

    /// Returns the candidate that sorts first.
    pub(super) async fn first_by(
        &mut self,
        sort: &SortPattern,
        watch: &dyn Watch,
    ) -> Result<Option<OwnedHit>> {
        let mut best: Option<(Vec<u8>, OwnedHit)> = None;
        let (mut key, mut meta_buffer) = (Vec::new(), ScratchBuffer::default());
        let filter = self.scan.filter().clone();
        loop {
            let mut compare = |hit: Hit<'_>| {
                key.clear();
                let doc = hit.row.doc;
                let meta = meta_buffer.try_make(|meta| filter.append_metadata(doc, meta))?;
                sort.write_key(PipelineRow { doc, meta }, &mut key)?;
                if best.as_ref().is_none_or(|(least, _)| key < *least) {
                    best = Some((std::mem::take(&mut key), hit.into()));
                }
                Ok(Flow::More)
            };
            let slice = &mut self.slice;
            if self.scan.run(&self.view, watch, slice, u64::MAX, &mut compare)? == Stopped::End {
                return Ok(best.map(|(_, found)| found));
            }
            self.yield_slice().await;
        }
    }

    async fn yield_slice(&mut self) {
        crate::wait::yield_now().await;
        self.slice = TimeSlice::begin();
    }

    pub(super) fn is_sorted(&self) -> bool {
        self.sorted
    }
}

#[cfg(test)]
mod tests {
    use super::pinned_row;
    use quire_bson::{Bson, DocBuf, Document, RawValue, doc};
    use quire_documents::id_row_key;
    use quire_query::ValueOrder;

    fn pinned(filter: Document) -> Option<Vec<u8>> {
        pinned_row(DocBuf::from(&filter).as_raw(), &ValueOrder::BYTES)
    }

    fn key(id: Bson) -> Vec<u8> {
        let value = DocBuf::of_value(&id);
        id_row_key(value.as_raw().nth(0).unwrap().value())
    }

    #[test]
    fn id_equality_selects_single_row() {
        for (filter, id) in [
            (doc! {"_id": 1, "a": 2}, Bson::Int32(1)),
            (doc! {"_id": {"$eq": "x"}}, Bson::from("x")),
            (doc! {"_id": {"a": 1}}, Bson::from(doc! {"a": 1})),
            (doc! {"_id": 1.0}, Bson::Int64(1)),
        ] {
            assert_eq!(pinned(filter.clone()), Some(key(id)), "{filter}");
        }
    }

    #[test]
    fn other_filters_select_no_single_row() {
        let pattern = RawValue::Regex { pattern: "^a", options: "" }.to_bson();
        for filter in [
            doc! {},
            doc! {"a": 1},
            doc! {"_id": {"$gt": 1}},
            doc! {"_id": {"$eq": 1, "$gt": 0}},
            doc! {"_id": {"$in": [1]}},
            doc! {"_id": [1]},
            doc! {"_id": pattern},
        ] {
            assert_eq!(pinned(filter.clone()), None, "{filter}");
        }
    }
}
