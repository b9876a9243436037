//! Converts time series changes to oplog operations.
//!
//! MongoDB stores a time series as a bucket collection and a view, so `applyOps` needs operations
//! on both.

use super::Operation;
use crate::oplog_view::Modification;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, difference};
use quire_documents::{Effect, Effects, Namespace, UpdatedRow};
use quire_errors::{Code, CommandError, Result};
use quire_query::interruption::yield_point;
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use quire_time_series::system_buckets::{SingleBucket, view_definition};

/// Converts a time series change to an oplog operation on its buckets. Returns `None` if no
/// conversion is needed.
pub(super) fn operation(
    content: &Effects,
    effect: &Effect,
    image: Option<RawDoc<'_>>,
) -> Result<Option<Operation<'static>>> {
    let Some(name) = effect.collection().and_then(|id| content.names.collection(id)) else {
        return Ok(None);
    };
    let Some(series) = name.time_series() else { return Ok(None) };
    let namespace = &name.namespace;
    let damaged = || {
        let message =
            format!("the log entry of a write to {namespace} lacks the previous measurement");
        CommandError::new(Code::DataCorruptionDetected, message)
    };
    let write = |op: &str, row_key: &[u8], measurement: RawDoc<'_>| -> Result<Operation<'static>> {
        let bucket = SingleBucket::new(series, row_key, measurement)?;
        Ok(Operation::Bucket(bucket_write(op, namespace, &bucket)))
    };
    Ok(match effect {
        Effect::InsertRow { revision, doc, .. } => {
            Some(write("i", &revision.0.to_be_bytes(), doc.as_raw())?)
        }
        Effect::ReplaceRow { row_key, doc, .. } => Some(write("u", row_key, doc.as_raw())?),
        Effect::UpdateRow { row_key, row: UpdatedRow::Full { doc, .. }, .. } => {
            Some(write("u", row_key, doc.as_raw())?)
        }
        Effect::UpdateRow { row_key, difference, .. } => {
            let after =
                image.and_then(|before| difference::apply(before, difference.as_raw()).ok());
            Some(write("u", row_key, after.ok_or_else(damaged)?.as_raw())?)
        }
        Effect::DeleteRow { row_key, .. } => Some(write("d", row_key, image.ok_or_else(damaged)?)?),
        Effect::DropCollection { .. } => {
            let names = [namespace.collection().to_owned(), buckets_of(namespace)];
            Some(Operation::Group(
                names.iter().map(|name| command(namespace, ("drop", name), |_| {})).collect(),
            ))
        }
        Effect::ModifyCollection { options, .. } => image
            .and_then(Modification::read)
            .map(|modification| modify(namespace, modification.request, Some(options.as_raw()))),
        Effect::ModifyIndex { .. } => image
            .and_then(Modification::read)
            .map(|modification| modify(namespace, modification.request, None)),
        _ => None,
    })
}

fn buckets_of(namespace: &Namespace) -> String {
    format!("{SYSTEM_BUCKETS}{}", namespace.collection())
}

/// Builds the oplog operation for a write to a time series bucket. An update replaces the whole
/// bucket, so that it can be replayed even on a restored dump that lacks the bucket.
fn bucket_write(op: &str, namespace: &Namespace, bucket: &SingleBucket<'_>) -> DocBuf {
    let append_id = |b: &mut DocBuilder| _ = b.append("_id", RawValue::ObjectId(bucket.id()));
    let mut b = DocBuilder::new();
    b.append_str("op", op);
    b.append_str("ns", &format!("{}.{}", namespace.database(), buckets_of(namespace)));
    if op == "d" {
        b.append_with("o", append_id);
    } else {
        b.append_doc("o", bucket.document(yield_point).as_raw());
        b.append_with("o2", append_id);
    }
    b.finish()
}

fn command(
    namespace: &Namespace,
    (name, collection): (&str, &str),
    append_options: impl FnOnce(&mut DocBuilder),
) -> DocBuf {
    let mut b = DocBuilder::new();
    b.append_str("op", "c").append_str("ns", &format!("{}.$cmd", namespace.database()));
    b.append_with("o", |o| {
        o.append_str(name, collection);
        append_options(o);
    });
    b.finish()
}

/// Converts a `collMod` on a time series. `options` are the new collection options, if they
/// changed.
fn modify(
    namespace: &Namespace,
    request: RawDoc<'_>,
    options: Option<RawDoc<'_>>,
) -> Operation<'static> {
    let mut operations = Vec::new();
    // Log an index change under the name of the time series, not of its buckets collection, because
    // mongorestore tracks indexes by that name.
    if let Some(index) = request.find("index") {
        operations.push(command(namespace, ("collMod", namespace.collection()), |o| {
            _ = o.append_element(index)
        }));
    }
    let resized = options.filter(|_| request.get("timeseries").is_some());
    if let Some(definition) = resized.and_then(|options| view_definition(namespace, options)) {
        let append_id = |b: &mut DocBuilder| _ = b.append_str("_id", &namespace.to_string());
        let mut b = DocBuilder::new();
        b.append_str("op", "u").append_str("ns", &format!("{}.system.views", namespace.database()));
        b.append_with("o", |o| {
            append_id(o);
            definition.as_raw().iter().for_each(|field| _ = o.append_element(field));
        });
        b.append_with("o2", append_id);
        operations.push(b.finish());
    }
    operations.push(command(namespace, ("collMod", &buckets_of(namespace)), |o| {
        let others = request.iter().filter(|option| option.key() != "index");
        others.for_each(|option| _ = o.append_element(option));
    }));
    Operation::Group(operations)
}
