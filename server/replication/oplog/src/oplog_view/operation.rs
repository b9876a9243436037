//! Converts Raft log entries to operations in MongoDB's oplog format.
//!
//! An entry holds one or more operations, each with its own timestamp. The last operation has the
//! timestamp of the entry itself. Updates appear as diffs (`$v: 2`) and replacements as whole
//! documents. Entries that start a Raft term have no timestamp and are omitted.

mod commands;
mod time_series;
mod transaction;

use quire_bson::validate::USER_BYTES_MAX;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_consensus::Membership;
use quire_documents::{
    CollectionId, Effect, Effects, Layout, Namespace, SessionKey, Statements, TimeSeries,
    UpdatedRow,
};
use quire_errors::{Code, CommandError, Result};
use quire_groups::shared_settings::MIGRATION;
use quire_log::{Entry, EntryKind, Term, Timestamp};
use quire_query::interruption::yield_point;
use quire_replset::{BoundConfig, OpTime};
use transaction::OplogTransaction;

pub struct OplogOperation {
    pub time: Timestamp,
    pub document: DocBuf,
}

pub enum OplogEntryContent {
    Operations(Vec<OplogOperation>),
    /// Commits a multi-entry transaction. Holds the number of earlier log entries with its changes.
    Parts(u32),
}

/// A collection's UUID and name as recorded in a log entry.
struct Target<'a> {
    /// The collection's UUID; `None` for views and time series.
    uuid: Option<&'a [u8; 16]>,
    namespace: &'a Namespace,
}

enum Operation<'a> {
    Row {
        op: &'static str,
        target: Target<'a>,
        o: RawDoc<'a>,
        id: Option<RawValue<'a>>,
    },
    Update {
        target: Target<'a>,
        difference: RawDoc<'a>,
        id: Option<RawValue<'a>>,
    },
    Command {
        target: Target<'a>,
        o: DocBuf,
        o2: Option<DocBuf>,
    },
    /// The oplog fields of an operation on time series buckets.
    Bucket(DocBuf),
    /// Several oplog operations that represent one logged change, shown as an `applyOps` command.
    Group(Vec<DocBuf>),
    DropDatabase(&'a str),
    /// Removal of a session record, shown as a delete from `config.transactions`.
    SessionRemoved(&'a SessionKey),
    Note(DocBuf),
}

pub fn convert_entry(entry: &Entry) -> Result<OplogEntryContent> {
    let operations = match entry.kind {
        EntryKind::TermStart => Vec::new(),
        EntryKind::Configuration => {
            let time = entry.timestamp;
            let wall = i64::from(time.seconds()).saturating_mul(1000);
            let note = Operation::Note(reconfiguration(&entry.payload));
            let document = OperationTime { time, term: entry.term, wall }.document(&note, None);
            vec![OplogOperation { time, document }]
        }
        EntryKind::Effects => {
            let content = effects_of(entry)?;
            if let Some(parts) = content.published_parts() {
                return Ok(OplogEntryContent::Parts(parts));
            }
            of_effects(entry, &content)?
        }
    };
    Ok(OplogEntryContent::Operations(operations))
}

/// Converts one of the log entries of a committed multi-entry transaction to oplog operations.
pub fn of_part(entry: &Entry, is_last: bool) -> Result<Vec<OplogOperation>> {
    let content = effects_of(entry)?;
    Ok(content.part().map_or_else(Vec::new, |part| {
        OplogTransaction::part(part, is_last).operations(entry, &content)
    }))
}

pub fn effects_of(entry: &Entry) -> Result<Effects> {
    Effects::decode(&entry.payload).map_err(|why| {
        let index = entry.index;
        CommandError::new(
            Code::DataCorruptionDetected,
            format!("failed to decode log entry {index}: {why}"),
        )
    })
}

fn of_effects(entry: &Entry, content: &Effects) -> Result<Vec<OplogOperation>> {
    if let Some(name) = content.commits() {
        return Ok(OplogTransaction::single_entry(entry, name).operations(entry, content));
    }
    if content.part().is_some() {
        // An entry of a multi-entry transaction stays hidden from the oplog until the transaction
        // commits.
        return Ok(Vec::new());
    }
    let effects = &content.effects;
    let mut retryable = effects.iter().find_map(RetryableStatements::of);
    let mut converted = Vec::with_capacity(effects.len());
    for (position, effect) in effects.iter().enumerate() {
        yield_point();
        let image = content.image_before(position);
        let of_series = time_series::operation(content, effect, image)?;
        let Some(operation) = of_series.or_else(|| operation(content, effect, image)) else {
            continue;
        };
        let time = time_of(effect, effects.len() - 1 - position, entry.timestamp);
        let when = OperationTime { time, term: entry.term, wall: content.wall_millis };
        let statement_info = match operation {
            Operation::Row { .. } | Operation::Update { .. } | Operation::Bucket(_) => {
                retryable.as_mut().and_then(RetryableStatements::next)
            }
            _ => None,
        };
        let document = when.document(&operation, statement_info.as_ref());
        if let (Some(retryable), Some(_)) = (&mut retryable, &statement_info) {
            retryable.previous = when.op_time();
        }
        converted.push(OplogOperation { time, document });
    }
    Ok(converted)
}

/// Returns the oplog timestamp of one change in a log entry. A document write carries its own
/// timestamp. Any other change gets the entry's timestamp minus the number of changes that follow
/// it.
pub fn time_of(effect: &Effect, effects_after: usize, entry_time: Timestamp) -> Timestamp {
    effect.row_revision().unwrap_or(Timestamp(entry_time.0.saturating_sub(effects_after as u64)))
}

/// Converts one logged change to an oplog operation. Returns `None` for internal changes that the
/// oplog does not show.
fn operation<'a>(
    content: &'a Effects,
    effect: &'a Effect,
    image: Option<RawDoc<'a>>,
) -> Option<Operation<'a>> {
    let written = effect.collection().and_then(|id| target(content, id));
    if written.is_some_and(|it| it.namespace.collection().starts_with(MIGRATION)) {
        return Some(note("migration in progress"));
    }
    let row = |op, collection: CollectionId, o: RawDoc<'a>, id| match target(content, collection) {
        Some(target) => Operation::Row { op, target, o, id },
        None => unknown(),
    };
    Some(match effect {
        Effect::InsertRow { collection, doc, .. } => {
            row("i", *collection, doc.as_raw(), doc.as_raw().get("_id"))
        }
        Effect::ReplaceRow { collection, doc, .. } => {
            row("u", *collection, doc.as_raw(), doc.as_raw().get("_id"))
        }
        Effect::UpdateRow { collection, difference, row, .. } => {
            let doc = match row {
                UpdatedRow::Full { doc, .. } => doc.as_raw(),
                UpdatedRow::Patched { id, .. } => id.as_raw(),
            };
            let (difference, id) = (difference.as_raw(), doc.get("_id"));
            match target(content, *collection) {
                Some(target) => Operation::Update { target, difference, id },
                None => unknown(),
            }
        }
        Effect::DeleteRow { collection, id, .. } => {
            let id = id.as_ref().map_or(RawDoc::EMPTY, DocBuf::as_raw);
            row("d", *collection, id, None)
        }
        Effect::RecordStatements { .. }
        | Effect::StagePart(_)
        | Effect::PublishParts { .. }
        | Effect::CreateSnapshot { .. }
        | Effect::DropSnapshot { .. }
        | Effect::PriorVersion(_)
        | Effect::LayerContents(_)
        | Effect::PreImage { .. } => return None,
        Effect::ForkCollection(_) => note("collection forked from a snapshot"),
        Effect::DropDatabase { name } => Operation::DropDatabase(name),
        Effect::RemoveSession { session, .. } => Operation::SessionRemoved(session),
        Effect::Noop { note } => Operation::Note(note.clone()),
        Effect::IndexEntries { .. } => note("index build in progress"),
        Effect::RaiseFormat(_) => note("upgrade finalised"),
        Effect::RequireSelfContainedEntries => note("object storage enabled"),
        Effect::SetSearchIndexes { .. } => note("search indexes changed"),
        Effect::IndexReady { .. } => note("index build complete"),
        command => commands::of(content, command, image).unwrap_or_else(unknown),
    })
}

/// Returns a no-op for entries in log format version 1, which do not record collection names.
fn unknown<'a>() -> Operation<'a> {
    note("operation on a collection whose name was not recorded")
}

fn note<'a>(text: &str) -> Operation<'a> {
    Operation::Note(DocBuf::from(&doc! { "msg": text }))
}

/// Finds a collection by id among those that the entry names or creates.
fn target(content: &Effects, id: CollectionId) -> Option<Target<'_>> {
    let created = |effect| match effect {
        &Effect::CreateCollection {
            id: created,
            layout,
            ref namespace,
            ref uuid,
            ref options,
            ..
        } => {
            let is_view = layout == Layout::View || TimeSeries::of(options.as_raw()).is_some();
            let uuid = (!is_view).then_some(uuid);
            (created == id).then_some(Target { uuid, namespace })
        }
        _ => None,
    };
    match content.names.collection(id) {
        Some(known) => Some(Target { uuid: known.visible_uuid(), namespace: &known.namespace }),
        None => content.effects.iter().find_map(created),
    }
}

/// Returns a collection's UUID and name as recorded in the entry. Views have no UUID.
pub fn identity_of(content: &Effects, id: CollectionId) -> Option<(Option<&[u8; 16]>, &Namespace)> {
    target(content, id).map(|Target { uuid, namespace }| (uuid, namespace))
}

/// Returns the oplog command, such as `create`, for a logged catalog change.
pub fn command_of(content: &Effects, effect: &Effect) -> Option<DocBuf> {
    match commands::of(content, effect, None)? {
        Operation::Command { o, .. } => Some(o),
        _ => None,
    }
}

/// Assigns the statement ids of a retryable write to its operations.
struct RetryableStatements<'a> {
    session: &'a SessionKey,
    number: i64,
    statements: &'a [Statements],
    /// The number of statement ids already assigned from `statements[0]`.
    assigned: u32,
    /// The optime of the previous write in the same Raft log entry (`prevOpTime`).
    previous: OpTime,
}

struct StatementInfo<'a> {
    session: &'a SessionKey,
    number: i64,
    statement: i32,
    previous: OpTime,
}

impl<'a> RetryableStatements<'a> {
    fn of(effect: &'a Effect) -> Option<RetryableStatements<'a>> {
        let Effect::RecordStatements { session, txn_number, statements, .. } = effect else {
            return None;
        };
        let previous = OpTime::NULL;
        Some(RetryableStatements {
            session,
            number: *txn_number,
            statements,
            assigned: 0,
            previous,
        })
    }

    fn next(&mut self) -> Option<StatementInfo<'a>> {
        let first = loop {
            let first = self.statements.first()?;
            if self.assigned < first.count {
                break first;
            }
            self.statements = self.statements.get(1..)?;
            self.assigned = 0;
        };
        let statement = first.first.checked_add_unsigned(self.assigned)?;
        self.assigned += 1;
        let RetryableStatements { session, number, previous, .. } = *self;
        Some(StatementInfo { session, number, statement, previous })
    }
}

struct OperationTime {
    time: Timestamp,
    term: Term,
    wall: i64,
}

impl OperationTime {
    fn op_time(&self) -> OpTime {
        let term = i64::try_from(self.term.0).unwrap_or(i64::MAX);
        OpTime::new(self.time.seconds(), self.time.increment(), term)
    }

    fn document(
        &self,
        operation: &Operation<'_>,
        statement_info: Option<&StatementInfo<'_>>,
    ) -> DocBuf {
        let mut b = DocBuilder::new();
        if let Some(statement_info) = statement_info {
            b.append_with("lsid", |lsid| append_session(lsid, statement_info.session));
            b.append_i64("txnNumber", statement_info.number);
        }
        append_operation(&mut b, operation);
        if let Some(statement_info) = statement_info {
            b.append_i32("stmtId", statement_info.statement);
        }
        let at = self.op_time();
        append_time(&mut b, at);
        b.append_i64("v", 2);
        b.append("wall", RawValue::DateTime(self.wall));
        if let Some(statement_info) = statement_info {
            b.append_with("prevOpTime", |b| append_time(b, statement_info.previous));
        }
        b.finish()
    }
}

fn append_operation(b: &mut DocBuilder, operation: &Operation<'_>) {
    match operation {
        Operation::Row { op, target, o, id } => {
            append_row(b, (op, target, *id), |b| _ = b.append_doc("o", *o));
        }
        Operation::Update { target, difference, id } => append_row(b, ("u", target, *id), |b| {
            b.append_with("o", |o| _ = o.append_i32("$v", 2).append_doc("diff", *difference));
        }),
        Operation::Command { target, o, o2 } => {
            b.append_str("op", "c");
            b.append_str("ns", &format!("{}.$cmd", target.namespace.database()));
            append_uuid(b, target);
            b.append_doc("o", o.as_raw());

            // The previous state is not needed for replay, and must not make the entry unreadable.
            let fits = |o2: &&DocBuf| o.as_bytes().len() + o2.as_bytes().len() <= USER_BYTES_MAX;
            if let Some(o2) = o2.as_ref().filter(fits) {
                b.append_doc("o2", o2.as_raw());
            }
        }
        Operation::Bucket(fields) => {
            fields.as_raw().iter().for_each(|field| _ = b.append_element(field));
        }
        Operation::Group(operations) => {
            b.append_str("op", "c").append_str("ns", "admin.$cmd");
            b.append_with("o", |o| {
                o.append_array("applyOps", |list| {
                    operations.iter().for_each(|operation| _ = list.push_doc(operation.as_raw()));
                });
            });
        }
        Operation::DropDatabase(name) => {
            b.append_str("op", "c").append_str("ns", &format!("{name}.$cmd"));
            b.append_with("o", |o| _ = o.append_i32("dropDatabase", 1));
        }
        Operation::SessionRemoved(session) => {
            b.append_str("op", "d").append_str("ns", "config.transactions");
            b.append_with("o", |o| {
                o.append_with("_id", |id| append_session(id, session));
            });
        }
        Operation::Note(note) => {
            b.append_str("op", "n").append_str("ns", "");
            b.append_doc("o", note.as_raw());
        }
    }
}

fn append_row(
    b: &mut DocBuilder,
    (op, target, id): (&str, &Target<'_>, Option<RawValue<'_>>),
    append_o: impl FnOnce(&mut DocBuilder),
) {
    b.append_str("op", op);
    b.append_str("ns", &target.namespace.to_string());
    append_uuid(b, target);
    append_o(b);
    if let Some(id) = id {
        b.append_with("o2", |o2| _ = o2.append("_id", id));
    }
}

fn append_uuid(b: &mut DocBuilder, target: &Target<'_>) {
    if let Some(bytes) = target.uuid {
        b.append("ui", RawValue::Binary { subtype: 4, bytes });
    }
}

fn append_session(b: &mut DocBuilder, session: &SessionKey) {
    b.append("id", RawValue::Binary { subtype: 4, bytes: &session.id });
    b.append("uid", RawValue::Binary { subtype: 0, bytes: &session.user });
}

fn append_time(b: &mut DocBuilder, at: OpTime) {
    b.append("ts", RawValue::Timestamp { time: at.ts.time, increment: at.ts.increment });
    b.append_i64("t", at.t);
}

/// Builds the no-op message for a replica set configuration entry.
fn reconfiguration(payload: &[u8]) -> DocBuf {
    let membership = Membership::decode(payload).unwrap_or_default();
    let detail = BoundConfig::decode(&membership.detail).ok();
    // Only the first, single-voter configuration counts as initiating the replica set.
    let is_first = membership.voters.len() == 1 && !membership.is_joint();
    DocBuf::from(&match detail.map(|detail| detail.config.version) {
        Some(1) if is_first => doc! { "msg": "initiating set" },
        Some(version) => doc! { "msg": "Reconfig set", "version": version },
        None => doc! { "msg": "Reconfig set" },
    })
}
