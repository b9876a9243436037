//! Reports of finished operations, for the slow query log and the profiler.
//!
//! The statements of an `update` or `delete` command are reported individually, because each has
//! its own plan. The enclosing command is logged but not profiled.

use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_documents::Namespace;
use quire_errors::CommandError;
use quire_execution::EXPRESS;
use quire_protocol::Request;
use quire_query::QueryShape;
use quire_request::command::{CommandProperties, DataUse, OperationClass};
use quire_request::operations::{Operation, OperationStats};
use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The counter names used in log lines and profiler records.
const COUNTED: [&str; 8] = [
    "keysExamined",
    "docsExamined",
    "nMatched",
    "nModified",
    "nUpserted",
    "ninserted",
    "ndeleted",
    "nreturned",
];

/// The shape of a larger command is computed under the operation's limits, so it is missing if the
/// operation was interrupted.
const SMALL_COMMAND_BYTES: usize = 64 << 10;

/// The work done by an operation: one counter for each name in `COUNTED`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkDone([u64; COUNTED.len()]);

impl WorkDone {
    pub fn of(stats: &OperationStats) -> WorkDone {
        let counters = [
            &stats.keys_examined,
            &stats.docs_examined,
            &stats.matched,
            &stats.modified,
            &stats.upserted,
            &stats.inserted,
            &stats.deleted,
            &stats.returned,
        ];
        WorkDone(counters.map(|counter| counter.load(Ordering::Relaxed)))
    }

    /// Returns the work done since `earlier`.
    pub fn since(mut self, earlier: WorkDone) -> WorkDone {
        for (now, before) in self.0.iter_mut().zip(earlier.0) {
            *now = now.saturating_sub(before);
        }
        self
    }
}

pub struct FinishedCommand<'a> {
    pub command: &'static CommandProperties,
    pub took: Duration,
    pub error: Option<&'a CommandError>,
    pub reply_bytes: usize,
}

/// A finished `update` or `delete` statement.
pub struct FinishedStatement<'a> {
    pub class: OperationClass,
    pub namespace: &'a Namespace,
    /// The statement as the client sent it.
    pub document: DocBuf,
    pub work: WorkDone,
    pub took: Duration,
    pub error: Option<&'a CommandError>,
}

impl<'a> FinishedStatement<'a> {
    /// Creates the report of a finished statement. The caller must fill in its work counters and
    /// duration.
    pub fn new(
        class: OperationClass,
        namespace: &'a Namespace,
        document: DocBuf,
        error: Option<&'a CommandError>,
    ) -> FinishedStatement<'a> {
        let (work, took) = (WorkDone::default(), Duration::ZERO);
        FinishedStatement { class, namespace, document, work, took, error }
    }
}

pub struct OperationReport<'a> {
    source: &'a Operation,
    /// The operation type, as reported by `currentOp` and the profiler.
    pub operation: &'static str,
    pub log_type: &'static str,
    pub namespace: Cow<'a, str>,
    pub body: RawDoc<'a>,
    /// For `getMore`, the command that opened the cursor.
    pub originating: Option<RawDoc<'a>>,
    pub cursor: Option<i64>,
    pub cursor_exhausted: bool,
    pub used_disk: bool,
    /// Whether the operation performed a blocking sort.
    pub sorted: bool,
    pub plan: Option<Cow<'static, str>>,
    pub took: Duration,
    pub error: Option<&'a CommandError>,
    /// The size of the reply. `None` for a single statement of an `update` or `delete`, which has
    /// no reply of its own.
    pub reply_bytes: Option<usize>,
    /// Whether the profiler records the operation.
    pub is_profiled: bool,
    work: WorkDone,
    /// Counters that are reported even when zero.
    always_reported: &'static [&'static str],
}

impl<'a> OperationReport<'a> {
    pub fn of_command(
        operation: &'a Operation,
        request: &'a Request,
        finished: &FinishedCommand<'a>,
    ) -> OperationReport<'a> {
        let command = finished.command;
        let by_statement = matches!(command.class, OperationClass::Update | OperationClass::Delete);
        let (namespace, kind) = match by_statement {
            true => (format!("{}.$cmd", request.database()).into(), "command"),
            false => (operation.namespace.as_str().into(), operation_kind(operation)),
        };
        let left = operation.stats.cursor.load(Ordering::Relaxed);
        let cursor_id = match (command.class, request.body().nth(0).map(|first| first.value())) {
            (OperationClass::GetMore, Some(RawValue::Int64(id))) => id,
            _ => left,
        };
        let returns_cursor =
            matches!(command.class, OperationClass::Query | OperationClass::GetMore);
        let plan = operation.stats.plan.lock().clone();
        OperationReport {
            source: operation,
            operation: kind,
            log_type: "command",
            namespace,
            body: request.body(),
            originating: operation.stats.originating.get().map(|command| command.as_raw()),
            cursor: (cursor_id != 0).then_some(cursor_id),
            cursor_exhausted: returns_cursor && left == 0 && finished.error.is_none(),
            used_disk: operation.stats.used_disk.load(Ordering::Relaxed),
            sorted: operation.stats.sorts.load(Ordering::Relaxed),
            always_reported: if plan.is_some() {
                &["keysExamined", "docsExamined", "nreturned"]
            } else {
                &[]
            },
            plan,
            took: finished.took,
            error: finished.error,
            reply_bytes: Some(finished.reply_bytes),
            // Commands that access no data are not profiled.
            is_profiled: !by_statement && !matches!(command.data_use, DataUse::None),
            work: WorkDone::of(&operation.stats),
        }
    }

    pub fn of_statement(
        operation: &'a Operation,
        statement: &'a FinishedStatement<'a>,
    ) -> OperationReport<'a> {
        let is_update = statement.class == OperationClass::Update;
        let kind = if is_update { "update" } else { "remove" };
        let always_reported: &[_] = match (statement.error, is_update) {
            (Some(_), _) => &["keysExamined", "docsExamined"],
            (None, true) => &["keysExamined", "docsExamined", "nMatched", "nModified"],
            (None, false) => &["keysExamined", "docsExamined", "ndeleted"],
        };
        OperationReport {
            source: operation,
            operation: kind,
            log_type: kind,
            namespace: statement.namespace.to_string().into(),
            body: statement.document.as_raw(),
            originating: None,
            cursor: None,
            cursor_exhausted: false,
            used_disk: false,
            sorted: false,
            plan: plan_of(operation, statement),
            took: statement.took,
            error: statement.error,
            reply_bytes: None,
            is_profiled: true,
            work: statement.work,
            always_reported,
        }
    }

    pub fn millis(&self) -> i64 {
        i64::try_from(self.took.as_millis()).unwrap_or(i64::MAX)
    }

    /// Returns the query shape hash. For `getMore`, it is that of the originating command.
    pub fn shape_hash(&self) -> Option<String> {
        let (database, _) = self.namespace.split_once('.')?;
        let command = self.originating.unwrap_or(self.body);
        let hash = || Some(QueryShape::of(command, database)?.hash().to_owned());
        if command.as_bytes().len() <= SMALL_COMMAND_BYTES {
            return hash();
        }
        self.source.check().ok()?;
        self.source.compute(|| Ok(hash())).ok()?
    }

    /// Returns the counters to report: non-zero ones and those that are always reported.
    pub fn counted(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let is_reported =
            |(name, n): &(&'static str, u64)| *n > 0 || self.always_reported.contains(name);
        COUNTED.into_iter().zip(self.work.0).filter(is_reported)
    }

    pub fn count(&self, name: &str) -> Option<u64> {
        self.counted().find(|(counted, _)| *counted == name).map(|(_, n)| n)
    }
}

/// Returns a statement's plan summary. An `_id` lookup also lists `EXPRESS_UPDATE` or
/// `EXPRESS_DELETE`.
fn plan_of(operation: &Operation, statement: &FinishedStatement<'_>) -> Option<Cow<'static, str>> {
    let plan = operation.stats.plan.lock().clone()?;
    let is_update = statement.class == OperationClass::Update;
    let done = if is_update { "EXPRESS_UPDATE" } else { "EXPRESS_DELETE" };
    Some(match plan == EXPRESS {
        true => format!("{plan},{done}").into(),
        false => plan,
    })
}

/// Returns the operation type as `currentOp` and the profiler name it.
pub fn operation_kind(operation: &Operation) -> &'static str {
    match operation.command.class {
        OperationClass::Insert => "insert",
        OperationClass::Query => "query",
        OperationClass::Update => "update",
        OperationClass::Delete => "remove",
        OperationClass::GetMore => "getmore",
        OperationClass::BulkWrite => "bulkWrite",
        OperationClass::Command => "command",
    }
}
