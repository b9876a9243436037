//! Detects and repairs table objects that are missing or corrupt in the bucket.
//!
//! A table is flagged as damaged when a download fails verification, or when the periodic audit
//! does not find its objects. The repair task then tries two remedies in order:
//!
//! 1. If the damaged range is cached, the table becomes a local file and is uploaded again.
//! 2. Otherwise the member resynchronises from another member. That begins by discarding all local
//!    data, so it is requested only after every possible source has been verified. Until then, the
//!    member keeps serving the data that it can read.

use super::{POLL_INTERVAL, SetControl, Tiering};
use crate::cache::TableCache;
use crate::engine::StoreFiles;
use crate::liveness::{TABLES, latest_report};
use crate::objects::parts;
use crate::records::is_corruption;
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

impl Tiering {
    /// Checks that this store's objects and its registration still exist in the bucket, so that a
    /// loss is detected before a query needs the data. Returns the delay until the next run.
    pub(super) fn audit(&self, _: &dyn SetControl) -> io::Result<Duration> {
        let files = self.files()?;
        self.flag_missing_tables(&files.cache)?;

        // Discard a lost or superseded registration, so that the next upload registers again.
        let mut registration = files.registration.lock();
        if let Some(registered) = &*registration
            && !registered.holder.is_current(self.bucket())?
        {
            *registration = None;
        }
        Ok(self.listing_interval())
    }

    fn flag_missing_tables(&self, cache: &TableCache) -> io::Result<()> {
        // Collect the expected objects before listing, so that a concurrent upload is not mistaken
        // for a missing object.
        let tables = cache.tables();
        let expected: Vec<_> = tables.iter().map(|table| table.object()).collect();
        let listed: HashSet<String> = self.bucket().list(TABLES)?.into_iter().collect();

        // Check the bucket's id, because in a wrong bucket every object would appear to be missing.
        self.objects.probe()?;

        for (table, object) in tables.iter().zip(expected) {
            let Some(object) = object else { continue };
            let is_still_used = table.object() == Some(object);
            let is_listed = parts(table.bytes).all(|part| listed.contains(&object.part(part)));
            if is_still_used && !is_listed {
                table.mark_damaged();
            }
        }
        Ok(())
    }

    /// Repairs damaged objects from the local cache, or else requests a resynchronisation from an
    /// intact member. Returns the delay until the next run.
    pub(super) fn repair(&self, set: &dyn SetControl) -> io::Result<Duration> {
        let files = self.files()?;
        let Some(reason) = repair_from_cache(&files)? else { return Ok(POLL_INTERVAL) };
        tracing::error!(
            target: "STORAGE",
            id = 7_600_004,
            reason,
            "An object in the bucket is damaged, and its data is not cached"
        );

        let sources = set.repair_sources();
        for source in &sources {
            if !self.is_member_intact(*source)? {
                tracing::error!(
                    target: "STORAGE",
                    id = 7_600_008,
                    "Cannot repair this member, because another one is damaged too"
                );
                return Ok(self.listing_interval());
            }
        }

        // Verifying the other members takes a long time. Resynchronise only if they are still the
        // possible sources, and if the damaged store has not been replaced in the meantime.
        let are_sources_verified = !sources.is_empty() && sources == set.repair_sources();
        if are_sources_verified && Arc::ptr_eq(&files, &self.files()?) {
            set.report_corruption(&reason);
        }
        Ok(self.listing_interval() / 10)
    }

    /// Downloads all table objects of another member, and returns whether they are intact. A member
    /// that reports no objects counts as intact.
    fn is_member_intact(&self, node: u64) -> io::Result<bool> {
        let mut checked = BTreeSet::new();
        let mut failed = BTreeSet::new();
        loop {
            // An object can be missing merely because the member has compacted it away. A failure
            // therefore counts only if the member's latest report still lists the object
            // afterwards.
            let Some(report) = latest_report(self.bucket(), node)? else { return Ok(true) };
            if report.tables.iter().any(|table| failed.contains(&table.object)) {
                return Ok(false);
            }
            failed.clear();

            for table in &report.tables {
                let is_new = checked.insert(table.object);
                if !is_new {
                    continue;
                }
                match self.objects.verify(table.object, table.bytes) {
                    Ok(()) => {}
                    Err(error) if is_corruption(&error) => {
                        failed.insert(table.object);
                    }
                    Err(error) => return Err(error),
                }
            }

            if failed.is_empty() {
                return Ok(true);
            }
        }
    }
}

/// Repairs table files that are damaged in the bucket: turns the cached copy into an ordinary local
/// file, which is then uploaded again.
///
/// Returns a description of the damage if the data is not cached.
fn repair_from_cache(files: &StoreFiles) -> io::Result<Option<String>> {
    let mut unrepaired = None;
    for table in files.cache.tables().iter().filter(|table| table.is_damaged()) {
        // Block the upload task, which could otherwise give the table a new object concurrently.
        let _upload_guard = files.registration.lock();
        match table.detach() {
            Ok(()) => tracing::warn!(
                target: "STORAGE",
                id = 7_600_003,
                "An object in the bucket was damaged; uploading it again from the cache"
            ),
            Err(error) if is_corruption(&error) => unrepaired = Some(error.to_string()),
            Err(error) => return Err(error),
        }
    }
    Ok(unrepaired)
}
