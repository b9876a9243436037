//! Results of `bulkWrite`: per-operation documents and total counts, subject to a size limit.

use super::request::{Action, BulkOperation};
use quire_bson::{DocBuf, DocBuilder, RawDoc};
use quire_errors::{Code, CommandError};
use quire_execution::writes::Updated;

/// Maximum total size of a `bulkWrite`'s results. Once it is reached, the remaining operations are
/// not executed.
const RESULT_BYTES_MAX: usize = 100 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultDetail {
    Every,
    Failed,
    None,
}

impl ResultDetail {
    pub fn of(errors_only: bool, unacknowledged: bool) -> ResultDetail {
        match (unacknowledged, errors_only) {
            (true, _) => ResultDetail::None,
            (false, true) => ResultDetail::Failed,
            (false, false) => ResultDetail::Every,
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct BulkCounts {
    errors: u64,
    inserted: u64,
    matched: u64,
    modified: u64,
    upserted: u64,
    deleted: u64,
}

impl BulkCounts {
    pub fn append(&self, reply: &mut DocBuilder) {
        for (name, n) in [
            ("nErrors", self.errors),
            ("nInserted", self.inserted),
            ("nMatched", self.matched),
            ("nModified", self.modified),
            ("nUpserted", self.upserted),
            ("nDeleted", self.deleted),
        ] {
            reply.append_i32(name, saturating_i32(n));
        }
    }
}

fn saturating_i32(n: u64) -> i32 {
    i32::try_from(n).unwrap_or(i32::MAX)
}

pub struct Results {
    detail: ResultDetail,
    documents: Vec<DocBuf>,
    bytes: usize,
    counts: BulkCounts,
}

impl Results {
    pub fn new(detail: ResultDetail) -> Results {
        Results { detail, documents: Vec::new(), bytes: 0, counts: BulkCounts::default() }
    }

    pub fn have_failed(&self) -> bool {
        self.counts.errors > 0
    }

    /// If the results have reached their size limit, records an error for this operation and
    /// returns true. The caller must then stop the command.
    pub fn fail_if_full(&mut self, position: usize, operation: &BulkOperation<'_>) -> bool {
        if self.bytes < RESULT_BYTES_MAX {
            return false;
        }
        let message = format!("BulkWrite response size exceeded limit ({RESULT_BYTES_MAX} bytes)");
        let error = CommandError::new(Code::ExceededMemoryLimit, message);
        self.failed(position, operation, &error);
        true
    }

    pub fn inserted(&mut self, position: usize) {
        self.counts.inserted = self.counts.inserted.saturating_add(1);
        self.succeeded(position, |result| _ = result.append_i32("n", 1));
    }

    pub fn updated(&mut self, position: usize, updated: &Updated) {
        let counts = &mut self.counts;
        let upserted = u64::from(updated.upserted.is_some());
        counts.matched = counts.matched.saturating_add(updated.matched);
        counts.modified = counts.modified.saturating_add(updated.modified);
        counts.upserted = counts.upserted.saturating_add(upserted);
        self.succeeded(position, |result| {
            result.append_i32("n", saturating_i32(updated.matched.saturating_add(upserted)));
            result.append_i32("nModified", saturating_i32(updated.modified));
            if let Some(id) = &updated.upserted {
                result.append_with("upserted", |upserted| _ = upserted.append_bson("_id", id));
            }
        });
    }

    pub fn deleted(&mut self, position: usize, n: u64) {
        self.counts.deleted = self.counts.deleted.saturating_add(n);
        self.succeeded(position, |result| _ = result.append_i32("n", saturating_i32(n)));
    }

    pub fn failed(&mut self, position: usize, operation: &BulkOperation<'_>, error: &CommandError) {
        self.counts.errors = self.counts.errors.saturating_add(1);
        if self.detail == ResultDetail::None {
            return;
        }
        self.add(0.0, position, |result| {
            result.append_i32("code", error.code().number());
            result.append_str("errmsg", error.message());
            for element in RawDoc::from_validated(error.extra()) {
                result.append_element(element);
            }
            result.append_i32("n", 0);
            if matches!(operation.action, Action::Update(_)) {
                result.append_i32("nModified", 0);
            }
        });
    }

    fn succeeded(&mut self, position: usize, fill: impl FnOnce(&mut DocBuilder)) {
        if self.detail == ResultDetail::Every {
            self.add(1.0, position, fill);
        }
    }

    fn add(&mut self, ok: f64, position: usize, fill: impl FnOnce(&mut DocBuilder)) {
        let mut result = DocBuilder::new();
        result.append_f64("ok", ok);
        result.append_i32("idx", saturating_i32(position as u64));
        fill(&mut result);
        let result = result.finish();
        self.bytes = self.bytes.saturating_add(result.as_bytes().len());
        self.documents.push(result);
    }

    pub fn finish(self) -> (Vec<DocBuf>, BulkCounts) {
        (self.documents, self.counts)
    }
}
