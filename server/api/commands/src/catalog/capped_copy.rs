//! Copies a collection into a capped collection.
//!
//! The newest documents that fit are copied in order from one snapshot into a temporary collection,
//! which then replaces the target.

use super::create::{append_integer, capped_size};
use crate::crud::PipelineDocuments;
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc};
use quire_documents::{Collection, Namespace};
use quire_errors::{CommandError, Result};
use quire_execution::writes::WriteContext;
use quire_execution::{CollectionShape, Replacement, Watch, local_failure};
use quire_request::arguments::integer;
use quire_request::command::PrivilegeAction;
use quire_server_state::Context;
use quire_server_state::views::{self, ResolvedNamespace};

/// Options of the source collection that the capped copy does not inherit.
const DROPPED: [&str; 5] = ["capped", "size", "max", "clusteredIndex", "expireAfterSeconds"];

pub(super) fn take_size(arguments: &mut FieldReader<'_>) -> Result<i64> {
    let size = arguments.take("size").and_then(integer).filter(|size| *size > 0);
    capped_size(size.ok_or_else(|| {
        CommandError::invalid_options("invalid command spec: 'size' has to be positive")
    })?)
}

/// Returns the definition of the capped copy. As in MongoDB, secondary indexes are not copied.
pub(super) fn shape(from: &Collection, size: i64) -> CollectionShape {
    let mut options = DocBuilder::new();
    options.append_bool("capped", true);
    append_integer(&mut options, "size", size);
    for option in from.options.as_raw().iter().filter(|option| !DROPPED.contains(&option.key())) {
        options.append_element(option);
    }
    CollectionShape { options: options.finish(), ..CollectionShape::like(None) }
}

/// Replaces the collection `to` with a copy of the newest documents that fit in `size` bytes.
pub(super) async fn copy(
    context: &Context<'_>,
    (from, reading): (&Collection, PrivilegeAction),
    size: i64,
    to: &Namespace,
    check: impl Fn(Option<&Collection>) -> Result<()>,
) -> Result<()> {
    let server = context.server.as_ref();
    let constants = context.constants(None, from.order())?;
    let source = views::resolve_for(context, from.namespace.clone(), reading)?;
    let writer = context.writer(to, &[PrivilegeAction::ConvertToCapped], &constants, false)?;
    // Skip document validation, because the copied documents were validated when they were first
    // written.
    let writer = WriteContext { bypass_validation: true, ..writer };
    let sequencer = writer.sequencer;
    let shape = |existing: Option<&Collection>| check(existing).map(|()| shape(from, size));
    let replacement =
        Replacement::begin(sequencer, server, server.temporaries(), to, shape).await?;
    Watch::wrote(context.operation.as_ref());
    let copied = fill(context, (from, &source), size, writer, &replacement).await;
    let done = match copied {
        Ok(()) => replacement.complete(sequencer).await,
        failed => failed,
    };
    if done.is_err() {
        // If dropping the temporary collection fails here, it is dropped later as an orphan.
        let _ = replacement.abandon(sequencer).await;
    }
    done
}

async fn fill(
    context: &Context<'_>,
    (from, source): (&Collection, &ResolvedNamespace),
    size: i64,
    writer: WriteContext<'_>,
    to: &Replacement<'_>,
) -> Result<()> {
    let mut documents = PipelineDocuments::of_collection(context, source, writer.constants)?;
    let counts = context.group().documents.view().counts(from.id).map_err(local_failure)?;
    let mut excess = counts.bytes.saturating_sub(u64::try_from(size).unwrap_or(0));
    loop {
        let batch = documents.next_batch().await?;
        if batch.is_empty() {
            return Ok(());
        }
        let mut kept: Vec<RawDoc<'_>> = batch.iter().map(DocBuf::as_raw).collect();
        // Skip the oldest documents, which the cap would evict anyway.
        kept.retain(|doc| {
            let is_skipped = excess > 0;
            excess = excess.saturating_sub(doc.as_bytes().len() as u64);
            !is_skipped
        });
        to.insert(writer, &kept, true).await?;
    }
}
