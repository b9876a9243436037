//! Finds damaged objects, and repairs them from the cache or from another member.

use super::{RETRY_DELAY, SetControl, Tiering};
use crate::engine::StoreFiles;
use crate::liveness::{TABLES, latest_report};
use crate::objects::parts;
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

fn is_damage(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

impl Tiering {
    /// Finds missing objects before a read needs them.
    pub(super) fn audit(&self, _: &dyn SetControl) -> io::Result<Duration> {
        let (files, bucket) = (self.files()?, &*self.objects.bucket);
        let expected = Vec::from_iter(
            files.cache.tables().into_iter().filter_map(|it| Some((it.object()?, it))),
        );
        let listed: HashSet<_> = bucket.list(TABLES)?.into_iter().collect();
        self.objects.probe()?;
        for (object, table) in expected {
            if table.object() == Some(object)
                && !parts(table.bytes).all(|it| listed.contains(&object.part(it)))
            {
                table.is_damaged.store(true, SeqCst);
            }
        }
        let mut registration = files.registration.lock();
        if !registration.as_ref().map_or(Ok(true), |it| it.holder.is_current(bucket))? {
            *registration = None;
        }
        Ok(self.listing_interval())
    }

    /// A resynchronisation first discards this member's data, so it needs a source that is intact.
    /// Without one, the member keeps serving what it has.
    pub(super) fn repair(&self, set: &dyn SetControl) -> io::Result<Duration> {
        let files = self.files()?;
        let Some(reason) = repair_from_cache(&files)? else { return Ok(RETRY_DELAY) };
        tracing::error!(target: "STORAGE", id = 7_600_004, reason, "An object in the bucket is damaged, and its data is not cached");
        let sources = set.repair_sources();
        for source in &sources {
            if !self.is_intact(*source)? {
                tracing::error!(target: "STORAGE", id = 7_600_008, "Cannot repair this member, because another one is damaged too");
                return Ok(self.listing_interval());
            }
        }
        if !sources.is_empty()
            && sources == set.repair_sources()
            && Arc::ptr_eq(&files, &self.files()?)
        {
            set.report_corruption(&reason);
        }
        Ok(self.listing_interval() / 10)
    }

    /// Reads all objects of another member.
    fn is_intact(&self, node: u64) -> io::Result<bool> {
        let (mut verified, mut failed) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let tables = latest_report(&*self.objects.bucket, node)?.unwrap_or_default().tables;
            // An object that the member has released in the meantime does not count.
            if tables.iter().any(|it| failed.contains(&it.object)) {
                return Ok(false);
            }
            failed.clear();
            for table in tables.iter().filter(|it| verified.insert(it.object)) {
                match self.objects.verify(table.object, table.bytes) {
                    Err(error) if is_damage(&error) => _ = failed.insert(table.object),
                    other => other?,
                }
            }
            if failed.is_empty() {
                return Ok(true);
            }
        }
    }
}

/// Detaches the tables whose objects are damaged, so that they are uploaded again. Returns the
/// reason if the cache lacks some of the damaged data.
fn repair_from_cache(files: &StoreFiles) -> io::Result<Option<String>> {
    let mut reason = None;
    for table in files.cache.tables().iter().filter(|it| it.is_damaged.load(SeqCst)) {
        let _no_transfers = files.registration.lock();
        match table.detach() {
            Ok(()) => {
                tracing::warn!(target: "STORAGE", id = 7_600_003, "An object in the bucket was damaged; uploading it again from the cache")
            }
            Err(error) if is_damage(&error) => reason = Some(error.to_string()),
            Err(error) => return Err(error),
        }
    }
    Ok(reason)
}
