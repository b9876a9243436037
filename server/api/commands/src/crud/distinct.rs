//! The `distinct` command.

#[cfg(test)]
mod tests;

use super::batch::{append_snapshot_time, each};
use super::collation;
use super::preparation::{PreparedQuery, ResultKind, hint, prepare_query};
use crate::crud::query_settings::store::apply;
use quire_bson::{ArrayBuilder, DocBuf, RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};
use quire_memory::MemoryBudget;
use quire_query::interruption::checkpoint;
use quire_query::path::array_position;
use quire_query::{Constants, ValueOrder};
use quire_request::arguments::read_arguments;
use quire_request::command::{
    Audit, Authorization, DataUse, PrivilegeAction, ReadLevels, Resource,
};
use quire_request::reply::Reply;
use quire_request::reply_memory::ReplyMemory;
use quire_server_state::views::{self, ResolvedNamespace};
use quire_server_state::{Command, Context, Handler};
use std::collections::BTreeMap;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "distinct",
    "Returns the distinct values of a field",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Find]),
    Audit::None,
    DataUse::Reads(ReadLevels::All),
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions();

/// Maximum total size of the values that `distinct` returns.
const VALUES_BYTES_MAX: usize = 16 << 20;

pub struct DistinctRequest<'a> {
    key: &'a str,
    filter: RawDoc<'a>,
    hint: Option<RawValue<'a>>,
    pub collation: Option<ValueOrder>,
}

impl<'a> DistinctRequest<'a> {
    pub fn read(body: RawDoc<'a>) -> Result<DistinctRequest<'a>> {
        let mut arguments = read_arguments("distinct", body)?;
        let request = DistinctRequest {
            key: arguments.str("key")?,
            filter: arguments.optional_doc("query")?.unwrap_or(RawDoc::EMPTY),
            hint: arguments.take("hint"),
            collation: collation::take(&mut arguments)?,
        };
        if request.key.contains('\0') {
            return Err(CommandError::location(
                31032,
                "Key field cannot contain an embedded null byte",
            ));
        }
        quire_query::depth_below(0, request.key)?;
        arguments.ignore("queryOptions");
        arguments.flag("mirrored")?;
        arguments.finish()?;
        Ok(request)
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let request = DistinctRequest::read(context.body())?;
    apply(context, context.body(), false)?;
    let resolved = views::resolve(context, namespace)?;
    let order = resolved.order(request.collation.clone())?;
    let constants = context.constants(None, order)?;
    let mut prepared = prepare(context, &resolved, &request, &constants)?;
    context.operation.stats.note_plan(prepared.summary);
    let path: Vec<&str> = request.key.split('.').collect();
    let budget = constants.workspace.memory.clone();
    let mut values = Values { order: constants.order.clone(), budget, ..Values::default() };
    let collect = |doc: RawDoc<'_>| walk_document(doc, &path, &mut values);
    each(context, &mut prepared.query, collect).await?;
    let list = values.finish();
    let mut reply = Reply::with(|reply| {
        reply.append_raw(b"values", 0x04, list.as_bytes());
        append_snapshot_time(reply, context);
    });
    reply.memory = values.memory;
    Ok(reply)
}

/// Plans the query for the documents whose values are collected.
pub fn prepare(
    context: &Context<'_>,
    resolved: &ResolvedNamespace,
    request: &DistinctRequest<'_>,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    let hint = hint(request.hint)?;
    let asked = ResultKind::Values(request.key);
    prepare_query(context, resolved, request.filter, RawDoc::EMPTY, asked, hint.as_ref(), constants)
}

/// The distinct values seen so far, ordered by their encoded sort keys.
#[derive(Default)]
struct Values {
    order: ValueOrder,
    seen: BTreeMap<Vec<u8>, ValueBytes>,
    key: Vec<u8>,
    /// The total size that the distinct values will take in the reply.
    bytes: usize,
    memory: ReplyMemory,
    budget: Arc<MemoryBudget>,
}

/// A distinct value, in the BSON encoding of its first occurrence.
struct ValueBytes {
    tag: u8,
    bytes: Box<[u8]>,
}

/// Estimated memory overhead of each entry in the map of distinct values.
const KEY_BYTES: usize = 48;

impl Values {
    fn add(&mut self, item: RawElement<'_>) -> Result<()> {
        checkpoint()?;
        // Equal values, such as 1 and 1.0, encode to the same key.
        self.key.clear();
        quire_keys::encode_value(&mut self.key, self.order.key(item.value()).value());
        if self.seen.contains_key(&self.key) {
            return Ok(());
        }
        let (tag, bytes) = (item.tag(), item.value_bytes());
        // Each array element also needs a type tag and its index as a field name.
        self.bytes += bytes.len() + 8;
        if self.bytes > VALUES_BYTES_MAX {
            return Err(CommandError::location(17217, "distinct too big, 16mb cap"));
        }
        let keys = self.seen.len().saturating_mul(KEY_BYTES.saturating_add(self.key.len()));
        // Count the values' size twice, because building the reply copies them.
        if !self.memory.allows(self.bytes.saturating_mul(2).saturating_add(keys), &self.budget) {
            return Err(ReplyMemory::limit_error(&self.budget).into());
        }
        self.seen.insert(self.key.clone(), ValueBytes { tag, bytes: bytes.into() });
        Ok(())
    }

    fn finish(&self) -> DocBuf {
        let mut list = ArrayBuilder::detached();
        for value in self.seen.values() {
            list.push_raw(value.tag, &value.bytes);
        }
        list.finish()
    }
}

/// Collects the values at `path`, descending through documents and arrays. An array at the end of
/// the path contributes its elements.
fn walk_document(doc: RawDoc<'_>, path: &[&str], values: &mut Values) -> Result<()> {
    let Some((name, rest)) = path.split_first() else { return Ok(()) };
    doc.find(name).map_or(Ok(()), |element| walk(element, rest, values))
}

fn walk(element: RawElement<'_>, path: &[&str], values: &mut Values) -> Result<()> {
    match (element.value(), path.split_first()) {
        (RawValue::Array(items), None) => items.iter().try_for_each(|item| values.add(item)),
        (_, None) => values.add(element),
        (RawValue::Document(doc), Some(_)) => walk_document(doc, path, values),
        (RawValue::Array(items), Some((name, rest))) => {
            if let Some(item) = array_position(name).and_then(|position| items.nth(position)) {
                return walk(item, rest, values);
            }
            let mut documents = items.iter().filter_map(|item| item.value().as_document());
            documents.try_for_each(|doc| walk_document(doc, path, values))
        }
        _ => Ok(()),
    }
}
