//! Mark-and-sweep garbage collection of the bucket.
//!
//! Each store that uses the bucket (a *holder*) publishes reports of the objects that it needs. The
//! collector lists the bucket, marks the objects in the latest report of every live holder, and
//! deletes the other listed objects. The parent module explains why this is safe.

use super::{HOLDERS, HolderId, ListedObject, REPORTS, TABLES, TableObject, list, read_report};
use quire_object_store::Bucket;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Deletes the objects that no live holder (a store that uses the bucket) needs. Returns false,
/// without deleting anything, if the needed objects cannot be determined at the moment.
///
/// `confirm_members` returns the replica set's members after a Raft read barrier, or `None` if this
/// server is not the leader. The newest holder of each member is always live. Any other holder is
/// live only if it has registered or reported at or after the Unix time `expiry_millis`.
pub fn collect_garbage(
    bucket: &dyn Bucket,
    expiry_millis: i64,
    confirm_members: impl FnOnce() -> Option<BTreeSet<u64>>,
) -> io::Result<bool> {
    // List before confirming the membership: a member that joins later cannot own a listed object.
    let listing = Listing::read(bucket)?;
    let Some(members) = confirm_members() else { return Ok(false) };

    let Some(live) = LiveHolders::read(bucket, &listing, &members, expiry_millis)? else {
        return Ok(false);
    };

    bucket.delete(&listing.garbage(&live))?;
    Ok(true)
}

/// The bucket's objects at the start of a garbage collection. Only these objects can be deleted.
struct Listing {
    tables: BTreeSet<ListedObject>,
    reports: BTreeSet<ListedObject>,
    registrations: BTreeSet<ListedObject>,
}

impl Listing {
    fn read(bucket: &dyn Bucket) -> io::Result<Listing> {
        // List the stores' registrations last. A store that registers even later is safe although
        // the collector does not see it: its uploads are not in the listing, and any checkpoint
        // that it copies is still protected by the checkpoint's owner.
        let tables = list(bucket, TABLES)?;
        let reports = list(bucket, REPORTS)?;
        let registrations = list(bucket, HOLDERS)?;
        Ok(Listing { tables, reports, registrations })
    }

    fn is_registered(&self, holder: HolderId) -> bool {
        self.registrations.contains(&ListedObject {
            holder,
            number: 0,
            name: holder.registration_name(),
        })
    }

    /// Returns the names of the objects to delete: table files that no live store uses, the
    /// registrations of expired stores, and outdated reports of which files a store uses.
    fn garbage(&self, live: &LiveHolders) -> Vec<String> {
        let tables = self.tables.iter().filter(|table| !live.needs_table(table));
        let registrations =
            self.registrations.iter().filter(|registration| !live.contains(registration.holder));
        let reports = self.reports.iter().filter(|report| !live.is_recent(report));

        tables.chain(registrations).chain(reports).map(|object| object.name.clone()).collect()
    }
}

/// An index over the bucket listing, for finding each store's latest report and each member's
/// current store.
struct ReportIndex<'a> {
    /// The object name of the latest report that each store has published.
    latest_reports: BTreeMap<HolderId, &'a String>,
    /// Maps each member's Raft id to its latest generation, a counter that increases on restart.
    /// A generation counts only if it is registered and has reported which files it uses.
    newest_generations: BTreeMap<u64, u64>,
}

impl<'a> ReportIndex<'a> {
    fn new(listing: &'a Listing) -> ReportIndex<'a> {
        // The listing is sorted from oldest to newest, so newer map entries overwrite older ones.
        let latest_reports: BTreeMap<_, _> =
            listing.reports.iter().map(|report| (report.holder, &report.name)).collect();

        // Consider only stores that are still registered. Generation numbers restart at 0 if a
        // member is removed and added again, so a leftover report from before could appear to be
        // the newest.
        let newest_generations = listing
            .registrations
            .iter()
            .map(|registration| registration.holder)
            .filter(|holder| latest_reports.contains_key(holder))
            .map(|holder| (holder.node, holder.generation))
            .collect();

        ReportIndex { latest_reports, newest_generations }
    }

    /// Returns whether a newer store of the same member has replaced `holder`, as after a restart.
    /// The newer store counts only once it has reported which objects it needs.
    fn is_superseded(&self, holder: HolderId) -> bool {
        let Some(&newest) = self.newest_generations.get(&holder.node) else { return false };
        let has_reported = self.latest_reports.contains_key(&holder);
        holder.generation < newest || (holder.generation == newest && !has_reported)
    }

    /// Returns all stores that might still need objects: those with a registration or a report in
    /// the bucket. If a member has lost this metadata, the stores that uploaded its tables are
    /// included, so that its data is not deleted.
    fn candidates(&self, listing: &Listing) -> BTreeSet<HolderId> {
        let unreported_tables = listing
            .tables
            .iter()
            .filter(|table| !self.newest_generations.contains_key(&table.holder.node));
        let objects = listing.registrations.iter().chain(&listing.reports).chain(unreported_tables);
        objects.map(|object| object.holder).collect()
    }
}

/// The result of the mark phase: the stores that still use the bucket, and the tables that they
/// need.
#[derive(Default)]
struct LiveHolders {
    /// The sequence number of each live store's latest report. The store's uploads from that number
    /// on are too recent to be listed in the report, and must be kept.
    next_numbers: BTreeMap<HolderId, u64>,
    reported_tables: BTreeSet<TableObject>,
}

impl LiveHolders {
    /// Reads the latest report of every store that still uses the bucket. Returns `None` if such a
    /// report is missing, because any object might then be needed.
    fn read(
        bucket: &dyn Bucket,
        listing: &Listing,
        members: &BTreeSet<u64>,
        expiry_millis: i64,
    ) -> io::Result<Option<LiveHolders>> {
        let index = ReportIndex::new(listing);
        let mut live = LiveHolders::default();

        for holder in index.candidates(listing) {
            let can_expire = !members.contains(&holder.node) || index.is_superseded(holder);
            if can_expire && !listing.is_registered(holder) {
                // Skip a store whose registration an earlier garbage collection has already
                // deleted.
                continue;
            }

            // A replaced or removed store expires when its last sign of life is too old. That is
            // its latest report, or its registration if it has never reported.
            let report_name = index.latest_reports.get(&holder).copied();
            let registration_name = holder.registration_name();
            let Some(report) = read_report(bucket, report_name.unwrap_or(&registration_name))?
            else {
                return Ok(None);
            };
            if can_expire && report.millis < expiry_millis {
                continue;
            }

            // Abort the collection if a live store has not yet reported which objects it needs.
            if report_name.is_none() {
                return Ok(None);
            }

            live.reported_tables.extend(report.tables.iter().map(|table| table.object));
            live.next_numbers.insert(holder, report.next_number);
        }
        Ok(Some(live))
    }

    fn contains(&self, holder: HolderId) -> bool {
        self.next_numbers.contains_key(&holder)
    }

    /// Returns whether an object is a live store's latest report, or was uploaded after that
    /// report.
    fn is_recent(&self, object: &ListedObject) -> bool {
        self.next_numbers.get(&object.holder).is_some_and(|next| object.number >= *next)
    }

    fn needs_table(&self, table: &ListedObject) -> bool {
        let object = TableObject { uploader: table.holder, number: table.number };
        self.is_recent(table) || self.reported_tables.contains(&object)
    }
}
