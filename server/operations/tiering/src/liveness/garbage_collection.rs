//! Mark-and-sweep garbage collection of the bucket.
//!
//! Each store that uses the bucket (a *holder*) publishes reports of the objects that it needs. The
//! collector lists the bucket, marks the objects in the latest report of every live holder, and
//! deletes the other listed objects. The parent module explains why this is safe.

use super::{HOLDERS, HolderId, ListedObject, REPORTS, TABLES, TableObject, list, read_report};
use quire_object_store::Bucket;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Deletes the objects that no live holder needs. Returns false, without deleting anything, if the
/// needed objects cannot be determined at the moment.
///
/// `confirm_members` returns the replica set's members after a Raft read barrier, or `None` if this
/// server is not the leader. The newest holder of each member is always live. Any other holder is
/// live only if it has reported at or after the Unix time `expiry_millis`.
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
        // List the registrations last, so that a store that registers too late to be listed loses
        // nothing. Its uploads are newer than the listed tables, and any report that it takes
        // tables from is at least as new as the listed reports.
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

    /// Returns the names of the objects to delete: unreferenced tables, expired registrations, and
    /// outdated reports.
    fn garbage(&self, live: &LiveHolders) -> Vec<String> {
        let tables = self.tables.iter().filter(|table| !live.needs_table(table));
        let registrations =
            self.registrations.iter().filter(|registration| !live.contains(registration.holder));
        let reports = self.reports.iter().filter(|report| !live.is_recent(report));

        tables.chain(registrations).chain(reports).map(|object| object.name.clone()).collect()
    }
}

/// An index of the listed reports, for finding each holder's latest report and each member's newest
/// holder.
struct ReportIndex<'a> {
    /// The object name of each holder's latest report.
    latest_reports: BTreeMap<HolderId, &'a String>,
    /// For each member's Raft id, the highest generation that has both a registration and a report.
    newest_generations: BTreeMap<u64, u64>,
}

impl<'a> ReportIndex<'a> {
    fn new(listing: &'a Listing) -> ReportIndex<'a> {
        // The listing is sorted from oldest to newest, so newer map entries overwrite older ones.
        let latest_reports: BTreeMap<_, _> =
            listing.reports.iter().map(|report| (report.holder, &report.name)).collect();

        // Ignore generations without a registration. A member that was removed and added again can
        // restart at generation 0, and a leftover report must not appear to be newer than that.
        let newest_generations = listing
            .registrations
            .iter()
            .map(|registration| registration.holder)
            .filter(|holder| latest_reports.contains_key(holder))
            .map(|holder| (holder.node, holder.generation))
            .collect();

        ReportIndex { latest_reports, newest_generations }
    }

    /// Returns whether another holder of the same member has replaced `holder`, by registering and
    /// publishing a report. Among holders of equal generation, those without a report are replaced.
    fn is_superseded(&self, holder: HolderId) -> bool {
        let Some(&newest) = self.newest_generations.get(&holder.node) else { return false };
        let has_reported = self.latest_reports.contains_key(&holder);
        holder.generation < newest || (holder.generation == newest && !has_reported)
    }

    /// Returns the holders that may be live: all that have a registration or a report. For a member
    /// whose registration or reports were lost, the holders are taken from its table objects'
    /// names.
    fn candidates(&self, listing: &Listing) -> BTreeSet<HolderId> {
        let unreported_tables = listing
            .tables
            .iter()
            .filter(|table| !self.newest_generations.contains_key(&table.holder.node));
        let objects = listing.registrations.iter().chain(&listing.reports).chain(unreported_tables);
        objects.map(|object| object.holder).collect()
    }
}

/// The result of the mark phase: the holders that have not expired, and the tables that they need.
#[derive(Default)]
struct LiveHolders {
    /// The sequence number of each live holder's latest report. The holder's objects from that
    /// number on are too recent to be listed in the report, and must be kept.
    next_numbers: BTreeMap<HolderId, u64>,
    reported_tables: BTreeSet<TableObject>,
}

impl LiveHolders {
    /// Reads the latest report of every live holder. Returns `None` if one of these reports is
    /// missing, in which case no object is known to be garbage.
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
                // An earlier garbage collection has expired this holder and deleted its
                // registration.
                continue;
            }

            // Check for expiry by the time of the latest report, or else of the registration.
            let report_name = index.latest_reports.get(&holder).copied();
            let registration_name = holder.registration_name();
            let Some(report) = read_report(bucket, report_name.unwrap_or(&registration_name))?
            else {
                return Ok(None);
            };
            if can_expire && report.millis < expiry_millis {
                continue;
            }

            // A live holder that has not published a report yet could need any object.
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

    /// Returns whether an object is a live holder's latest report, or was uploaded after that
    /// report.
    fn is_recent(&self, object: &ListedObject) -> bool {
        self.next_numbers.get(&object.holder).is_some_and(|next| object.number >= *next)
    }

    fn needs_table(&self, table: &ListedObject) -> bool {
        let object = TableObject { uploader: table.holder, number: table.number };
        self.is_recent(table) || self.reported_tables.contains(&object)
    }
}
