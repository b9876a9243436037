//! `config.system.restoredBuckets`: restored time series buckets that oplog replay may still
//! modify.
//!
//! It is a replicated TTL collection, keyed by collection UUID and bucket `_id`.

use super::VERBATIM;
use quire_bson::validate::{DEPTH_MAX, USER_BYTES_MAX, validate};
use quire_bson::{DocBuf, DocBuilder, DocumentLimits, RawDoc, RawValue, compare, doc};
use quire_documents::{Collection, Effect, Namespace, Range};
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_execution::writes::{
    self, DeleteStatement, InsertOptions, Selection, UpdateStatement, WriteContext,
};
use quire_query::update::Update;
use quire_request::namespaces::namespace;
use quire_server_state::Context;
use std::ops::{Bound, ControlFlow};

/// How long a bucket record is retained after its last write. The oplog must be replayed within
/// this time after the restore.
const RETENTION_SECONDS: i32 = 48 * 3600;

const LIMITS: DocumentLimits = DocumentLimits { bytes_max: USER_BYTES_MAX, depth_max: DEPTH_MAX };

pub(super) struct BucketRecord {
    /// The version of the bucket that was last unpacked into the time series collection.
    pub(super) applied: DocBuf,
    /// A newer, still incomplete version of the bucket from oplog replay.
    pub(super) pending: Option<DocBuf>,
}

/// Reads and writes the records in `config.system.restoredBuckets` for one time series collection.
pub(super) struct BucketRecords<'a, 'c> {
    context: &'a Context<'c>,
    series: [u8; 16],
    namespace: Namespace,
    /// Write access to `system.buckets`, which also authorises writing these records.
    authorized: WriteContext<'a>,
}

impl<'a, 'c> BucketRecords<'a, 'c> {
    /// Opens `config.system.restoredBuckets`, creating it and its TTL index if necessary.
    pub(super) async fn open(
        context: &'a Context<'c>,
        authorized: WriteContext<'a>,
        series: &Collection,
    ) -> Result<BucketRecords<'a, 'c>> {
        let namespace = namespace("config", "system.restoredBuckets")?;
        let group = context.server.groups().replicated();
        if group.documents.catalog().find(&namespace).is_none() {
            group.sequencer.change_catalog(|catalog| {
                if catalog.find(&namespace).is_some() {
                    return Ok((Vec::new(), ()));
                }
                let (create, planned) = quire_execution::plan_collection(catalog, context.server.as_ref(), &namespace)?;
                let (collection, index) = (catalog.next_ids().collection, planned.next_ids().index);
                let spec = DocBuf::from(&doc! {
                    "v": 2, "key": { "written": 1 }, "name": "written_1", "expireAfterSeconds": RETENTION_SECONDS,
                });
                let create_index = Effect::CreateIndex { collection, id: index, spec };
                Ok((vec![create, create_index, Effect::IndexReady { collection, index }], ()))
            }).await?;
        }
        Ok(BucketRecords { context, series: series.uuid, namespace, authorized })
    }

    fn writer(&self) -> WriteContext<'_> {
        let sequencer = &self.context.server.groups().replicated().sequencer;
        WriteContext {
            sequencer,
            namespace: &self.namespace,
            bypass_validation: true,
            ..self.authorized
        }
    }

    fn key(&self, bucket_id: RawValue<'_>) -> DocBuilder {
        let mut b = DocBuilder::new();
        b.append_with("_id", |id| {
            id.append("series", RawValue::Binary { subtype: 4, bytes: &self.series });
            id.append("bucket", bucket_id);
        });
        b
    }

    /// Builds the record for a time-series bucket that was restored from a dump. The bucket is
    /// embedded as binary data, because its field names and nesting may be invalid in a stored
    /// document.
    fn document(
        &self,
        bucket_id: RawValue<'_>,
        applied: RawDoc<'_>,
        pending: Option<&DocBuf>,
    ) -> DocBuf {
        let mut b = self.key(bucket_id);
        b.append("written", RawValue::DateTime(self.authorized.constants.now_millis));
        b.append("applied", RawValue::Binary { subtype: 0, bytes: applied.as_bytes() });
        if let Some(pending) = pending {
            b.append("pending", RawValue::Binary { subtype: 0, bytes: pending.as_bytes() });
        }
        b.finish()
    }

    /// Inserts a record for each bucket, ignoring records that exist from an earlier attempt.
    pub(super) async fn insert_all(&self, buckets: &[RawDoc<'_>]) -> Result<()> {
        let documents: Vec<DocBuf> = buckets
            .iter()
            .filter_map(|bucket| Some(self.document(bucket.get("_id")?, *bucket, None)))
            .collect();
        let documents: Vec<RawDoc<'_>> = documents.iter().map(DocBuf::as_raw).collect();
        let options = InsertOptions { ordered: false, ..VERBATIM };
        let inserted = writes::insert(&self.writer(), &documents, options).await?;
        let mut errors = inserted.errors.into_iter().map(|(_, error)| error);
        errors.find(|error| error.code() != Code::DuplicateKey).map_or(Ok(()), Err)
    }

    pub(super) fn find(&self, bucket_id: RawValue<'_>) -> Result<Option<BucketRecord>> {
        let group = self.context.server.groups().replicated();
        let catalog = group.documents.catalog();
        let key = self.key(bucket_id).finish();
        let (Some(collection), Some(id)) = (catalog.find(&self.namespace), key.as_raw().get("_id"))
        else {
            return Ok(None);
        };
        let Some((_, row)) = group.sequencer.current_by_id(collection, id)? else {
            return Ok(None);
        };
        let damaged = || {
            let message = format!("a record in {} is malformed", self.namespace);
            CommandError::new(Code::DataCorruptionDetected, message)
        };
        let bucket = |name: &str| match row.doc.as_raw().get(name) {
            None => Ok(None),
            Some(RawValue::Binary { bytes, .. }) => validate(bytes, LIMITS)
                .map(|bucket| Some(DocBuf::from(bucket)))
                .map_err(|_| damaged()),
            Some(_) => Err(damaged()),
        };
        Ok(Some(BucketRecord {
            applied: bucket("applied")?.ok_or_else(damaged)?,
            pending: bucket("pending")?,
        }))
    }

    /// Fails if the time series has measurements but no bucket records, because skipping an oplog
    /// entry for an unknown bucket would then be unsafe.
    pub(super) fn check_tracked(&self, series: &Collection) -> Result<()> {
        let view = self.context.server.groups().replicated().documents.view();
        let uuid = RawValue::Binary { subtype: 4, bytes: &self.series };
        let mut prefix = DocBuilder::new();
        prefix.append("series", uuid);
        let mut record = None;
        if let Some(records) = view.catalog().find(&self.namespace) {
            let first = records.id_key(RawValue::Document(prefix.finish().as_raw()));
            let range = Range { lower: Bound::Included(first), ..Range::ALL };
            view.scan_by_id(records, &range, &mut |_, row| {
                record = Some(DocBuf::from(row.doc));
                ControlFlow::Break(())
            })
            .map_err(local_failure)?;
        }
        let owner = record
            .as_ref()
            .and_then(|record| record.as_raw().get("_id")?.as_document()?.get("series"));
        if owner.is_some_and(|owner| compare(owner, uuid).is_eq())
            || view.counts(series.id).map_err(local_failure)?.documents == 0
        {
            return Ok(());
        }
        let (namespace, hours) = (&series.namespace, RETENTION_SECONDS / 3600);
        Err(CommandError::illegal_operation(format!(
            "cannot replay an operation on a bucket of {namespace}: the time series was not restored by \
                 mongorestore in the last {hours} hours. Restore the dump again, then replay the oplog"
        )))
    }

    pub(super) async fn replace(
        &self,
        bucket_id: RawValue<'_>,
        record: Option<&BucketRecord>,
    ) -> Result<()> {
        let key = self.key(bucket_id).finish();
        let selection = Selection::parse(key.as_raw(), None, None, self.authorized.constants)?;
        let Some(record) = record else {
            return writes::delete(&self.writer(), &DeleteStatement { selection, multi: false })
                .await
                .map(drop);
        };
        let document = self.document(bucket_id, record.applied.as_raw(), record.pending.as_ref());
        let update = Update::from_oplog(document.as_raw(), self.authorized.constants)?;
        let statement =
            UpdateStatement { selection, update, multi: false, upsert: true, validate: None };
        writes::update(&self.writer(), &statement).await.map(drop)
    }
}
