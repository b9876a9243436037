//! Writes to `system.buckets.…`, by which `mongorestore` restores a time series and replays its
//! oplog.
//!
//! Quire stores individual measurements, but MongoDB's oplog identifies buckets by `_id` and
//! patches their compressed bytes. A copy of each restored bucket is therefore kept for a limited
//! time in `config.system.restoredBuckets`. To replay an operation, Quire applies it to that copy,
//! deletes the measurements that left the bucket, and inserts the new ones. Measurements are
//! matched by content, so equal ones are interchangeable.

mod records;

use super::insert::execute;
use super::write_batch::StatementBatch;
use super::write_reply;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, as_exact_i64, difference};
use quire_documents::{Collection, TimeSeries};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::unpack_bucket;
use quire_execution::writes::{self, DeleteStatement, InsertOptions, Selection, WriteContext};
use quire_query::interruption::checkpoint;
use quire_request::reply::Reply;
use quire_server_state::Context;
use records::{BucketRecord, BucketRecords};
use std::collections::HashMap;

/// Target size of one insert batch of unpacked measurements.
const CHUNK_BYTES: usize = 1 << 20;

const VERBATIM: InsertOptions =
    InsertOptions { ordered: true, keep_empty_timestamps: true, validate: None };

/// Executes `insert` on a `system.buckets` collection. For retryable writes, each measurement gets
/// its own statement id, because one bucket may be split over several Raft log entries.
pub(super) async fn insert(
    context: &Context<'_>,
    authorized: WriteContext<'_>,
    series: &Collection,
    buckets: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<Reply> {
    if context.body().get("stmtIds").is_some() {
        let message =
            "'stmtIds' is not supported when inserting into a time-series buckets collection";
        return Err(CommandError::invalid_options(message));
    }
    if context.transaction.is_some() {
        let message =
            "Cannot write to a time-series buckets collection in a multi-document transaction";
        return Err(CommandError::new(Code::OperationNotSupportedInTransaction, message));
    }
    let options = InsertOptions { keep_empty_timestamps: true, ..options };
    let records = BucketRecords::open(context, authorized, series).await?;
    let mut batch = StatementBatch::begin(context, buckets.len(), options.ordered).await?;
    let (mut n, mut measured, mut next) = (0_usize, 0, 0);
    while next < buckets.len() && !batch.is_over() {
        let (mut measurements, mut owners, mut bytes) = (Vec::new(), Vec::new(), 0);
        let (mut accepted, mut malformed) = (Vec::new(), None);
        while let Some(bucket) =
            buckets.get(next).filter(|_| bytes < CHUNK_BYTES && malformed.is_none())
        {
            checkpoint()?;
            match measurements_of(series, *bucket) {
                Ok(own) => {
                    bytes += own.iter().map(|one| one.as_bytes().len()).sum::<usize>();
                    measurements.extend(own);
                    owners.resize(measurements.len(), next);
                    accepted.push((next, *bucket));
                }
                Err(error) => malformed = Some((next, error)),
            }
            next += 1;
        }
        let measurements: Vec<RawDoc<'_>> = measurements.iter().map(DocBuf::as_raw).collect();
        let writer = measurement_writer(authorized, series);
        let writer = batch.writer(writer, measured, next < buckets.len());
        let inserted = execute(context, &writer, &measurements, options).await?;
        measured += measurements.len();
        let mut retried: Vec<usize> =
            inserted.retried.iter().filter_map(|at| owners.get(*at).copied()).collect();
        retried.dedup();
        batch.record_retried(retried);
        let mut failed = Vec::new();
        for (at, error) in inserted.errors {
            if let Some(owner) = owners.get(at).filter(|owner| failed.last() != Some(*owner)) {
                failed.push(*owner);
                batch.failed(*owner, error)?;
            }
        }
        accepted.retain(|(position, _)| match options.ordered {
            true => failed.first().is_none_or(|first| position < first),
            false => failed.binary_search(position).is_err(),
        });
        let accepted: Vec<RawDoc<'_>> = accepted.into_iter().map(|(_, bucket)| bucket).collect();
        records.insert_all(&accepted).await?;
        n += accepted.len();
        if let Some((position, error)) = malformed.filter(|_| !batch.is_over()) {
            batch.failed(position, error)?;
        }
    }
    let mut written = batch.finish().await?;
    Ok(write_reply::answer(context, |reply| {
        reply.append_i32("n", i32::try_from(n).unwrap_or(i32::MAX));
        written.append_errors(reply);
        written.append_retried(reply);
    }))
}

/// Replays an oplog operation on a bucket: a replacement, a `$v: 2` diff, or a delete (`None`).
pub(crate) async fn replay(
    context: &Context<'_>,
    authorized: WriteContext<'_>,
    series: &Collection,
    id: RawValue<'_>,
    change: Option<RawDoc<'_>>,
) -> Result<()> {
    let records = BucketRecords::open(context, authorized, series).await?;
    let before = records.find(id)?;
    let diff = change.filter(|change| change.get("_id").is_none());
    let after = match (change, diff, &before) {
        (_, Some(diff), Some(before)) => Some(patch(series, before, diff)?),
        (Some(bucket), None, _) => Some(BucketRecord { applied: bucket.into(), pending: None }),
        (None, _, Some(_)) => None,
        // The bucket is unknown: it was deleted before `mongodump` read the collection.
        (_, _, None) => return records.check_tracked(series),
    };
    let unpack = |record: &Option<BucketRecord>| match record {
        Some(record) => measurements_of(series, record.applied.as_raw()),
        None => Ok(Vec::new()),
    };
    replace_measurements(
        measurement_writer(authorized, series),
        series,
        &unpack(&before)?,
        &unpack(&after)?,
    )
    .await?;
    records.replace(id, after.as_ref()).await
}

/// Applies an oplog diff to the saved copy of a bucket. If the diff predates the dump, it can leave
/// the bucket inconsistent. The stored measurements then stay unchanged until later oplog entries
/// repair the bucket.
fn patch(series: &Collection, before: &BucketRecord, update: RawDoc<'_>) -> Result<BucketRecord> {
    let diff = update.get("diff").and_then(RawValue::as_document);
    let diff = diff.ok_or_else(|| {
        CommandError::bad_value("an update of a bucket must be a replacement or a $v: 2 diff")
    })?;
    let current = before.pending.as_ref().unwrap_or(&before.applied);
    let patched = difference::apply(current.as_raw(), diff)
        .map_err(|error| CommandError::bad_value(error.to_string()))?;
    let control = patched.as_raw().get("control").and_then(RawValue::as_document);
    let count = control.and_then(|control| as_exact_i64(control.get("count")?));
    let is_consistent = measurements_of(series, patched.as_raw())
        .is_ok_and(|found| count.is_none_or(|count| usize::try_from(count) == Ok(found.len())));
    // Do not mistake an interruption for an inconsistent bucket.
    checkpoint()?;
    Ok(match is_consistent {
        true => BucketRecord { applied: patched, pending: None },
        false => BucketRecord { applied: before.applied.clone(), pending: Some(patched) },
    })
}

/// Returns a write context for the time series collection itself. The caller's privilege on its
/// `system.buckets` collection authorises these writes too.
fn measurement_writer<'w>(
    authorized: WriteContext<'w>,
    series: &'w Collection,
) -> WriteContext<'w> {
    WriteContext {
        namespace: &series.namespace,
        required_uuid: Some(series.uuid),
        bypass_validation: true,
        ..authorized
    }
}

fn fields_of(series: &Collection) -> Result<TimeSeries<'_>> {
    series.time_series().ok_or_else(|| {
        CommandError::internal("the collection is not a time series: it has no time field")
    })
}

/// Unpacks a bucket into measurements in their stored form.
fn measurements_of(series: &Collection, bucket: RawDoc<'_>) -> Result<Vec<DocBuf>> {
    let sorted = |one: DocBuf| writes::with_sorted_meta(series, one.as_raw()).unwrap_or(one);
    Ok(unpack_bucket(bucket, fields_of(series)?)?.into_iter().map(sorted).collect())
}

/// Replaces a bucket's old measurements with its new ones, writing only those that differ.
async fn replace_measurements(
    writer: WriteContext<'_>,
    series: &Collection,
    before: &[DocBuf],
    after: &[DocBuf],
) -> Result<()> {
    let (removed, added) = (without(before, after), without(after, before));
    for measurement in removed {
        writer.watch.check()?;
        let filter = filter_for(fields_of(series)?, measurement);
        let selection = Selection::parse(filter.as_raw(), None, None, writer.constants)?;
        writes::delete(&writer, &DeleteStatement { selection, multi: false }).await?;
    }
    let inserted = writes::insert(&writer, &added, VERBATIM).await?;
    inserted.errors.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
}

fn without<'a>(all: &'a [DocBuf], others: &'a [DocBuf]) -> Vec<RawDoc<'a>> {
    let mut counts: HashMap<&[u8], usize> = HashMap::new();
    for other in others {
        *counts.entry(other.as_bytes()).or_default() += 1;
    }
    let mut rest = Vec::new();
    for one in all {
        match counts.get_mut(one.as_bytes()) {
            Some(count) if *count > 0 => *count -= 1,
            _ => rest.push(one.as_raw()),
        }
    }
    rest
}

/// Builds a filter that matches the documents equal to a time series measurement. The extra
/// conditions on the time and meta fields let the query use an index.
fn filter_for(series: TimeSeries<'_>, measurement: RawDoc<'_>) -> DocBuf {
    let mut filter = DocBuilder::new();
    for name in std::iter::once(series.time_field).chain(series.meta_field) {
        let is_plain = !name.contains('.') && !name.starts_with('$');
        let value =
            measurement.get(name).filter(|value| is_plain && !matches!(value, RawValue::Undefined));
        if let Some(value) = value {
            filter.append_with(name, |condition| _ = condition.append("$eq", value));
        }
    }
    filter.append_with("$expr", |expression| {
        expression.append_array("$eq", |operands| {
            operands.push(RawValue::String("$$ROOT"));
            operands.push_with(|literal| _ = literal.append_doc("$literal", measurement));
        });
    });
    filter.finish()
}
