//! Tracks which objects in the bucket are in use, so that the leader can delete the others.
//!
//! A *holder* is one RocksDB store in one server process. It holds references to table objects,
//! which it has either uploaded or *adopted*: taken over from the previous process after a restart,
//! or from the leader when the member is seeded. It lists its references in immutable *reports*.
//!
//! ```text
//! holders/<holder>-0                the holder's registration
//! reports/<holder>-<number>         a report
//! tables/<holder>-<number>.<part>   one part of a table file that the holder has uploaded
//! ```
//!
//! A holder numbers its uploads and reports from one counter, so names are never reused.
//!
//! # States of a holder
//!
//! 1. **Registered:** it has no report yet, and may adopt objects.
//! 2. **Reporting:** it has published a report, and gains references only to its own uploads.
//! 3. **Expired:** it has not reported for a grace period, and either a newer holder has replaced
//!    it or its member has left the replica set. Its references no longer count.
//!
//! # Invariant
//!
//! An object is never deleted while a holder that has not expired needs it.
//!
//! - *Adopting* is safe because nothing is collected while any holder is in state 1.
//! - *Uploading* is safe because a report also protects all later uploads of its holder. An
//!   outdated report therefore protects too many objects, but never too few.
//! - *Deleting* is safe after any delay, even by a deposed leader, because an unprotected object
//!   can never gain a new reference.
//! - *Expiry* cannot remove a member's newest holder, so a wrong clock or a long downtime does not
//!   cost a member its data.
//!
//! The protocol needs strongly consistent listings, but no conditional writes. This module uses no
//! threads, clock or files, so that the deterministic simulator can run it.

mod garbage_collection;

pub use garbage_collection::collect_garbage;

use crate::records::{decode, encode};
use quire_object_store::Bucket;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::{fmt, io};

const HOLDERS: &str = "holders";
const REPORTS: &str = "reports";
pub(crate) const TABLES: &str = "tables";

/// Identifies a holder: one store in one server process that references objects in the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HolderId {
    /// The member's Raft id.
    pub node: u64,
    /// A counter that increases each time the member registers in the bucket, as after a restart.
    pub generation: u64,
    /// A random number that keeps the id unique if two processes choose the same generation.
    pub nonce: u64,
}

impl HolderId {
    fn object_name(self, directory: &str, number: u64) -> String {
        format!("{directory}/{self}-{number:010x}")
    }

    fn registration_name(self) -> String {
        self.object_name(HOLDERS, 0)
    }
}

impl fmt::Display for HolderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:06x}-{:016x}", self.node, self.generation, self.nonce)
    }
}

/// Identifies an uploaded table file. The upload is immutable, and its id is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableObject {
    pub uploader: HolderId,
    pub number: u64,
}

impl TableObject {
    /// Returns the name of the object that stores the given part of the table file.
    pub fn part(self, part: usize) -> String {
        format!("{}.{part}", self.uploader.object_name(TABLES, self.number))
    }
}

/// The list of table objects that a store needs, published to protect them from garbage collection.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderReport {
    /// The Unix time at which the report was published, in milliseconds.
    pub millis: i64,
    /// The sequence number of the store's next upload. Garbage collection keeps all of the store's
    /// uploads from this number on, because they are too recent to be listed in this report.
    pub next_number: u64,
    pub tables: Vec<ReportedTable>,
    /// The Raft ids of the replica set's members at the time of the report.
    pub members: BTreeSet<u64>,
    /// The number of forced reconfigurations that the replica set has had.
    pub incarnation: u64,
    /// The contents of RocksDB's MANIFEST file, or empty until all table files are uploaded. With
    /// those files, it forms a checkpoint, from which a new member can open a copy of the store.
    #[serde(skip)]
    pub manifest: Vec<u8>,
}

/// An entry of a report: the name and size of a table file, and the object that stores it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedTable {
    pub file: String,
    pub bytes: usize,
    pub object: TableObject,
}

/// A store's handle for naming its uploads and for protecting its objects from garbage collection.
pub struct Holder {
    id: HolderId,
    next_number: u64,
}

impl Holder {
    /// Announces in the bucket that a store of the member `node` starts using it at the Unix time
    /// `millis`. This suspends garbage collection until the store reports which objects it needs,
    /// or withdraws.
    pub fn register(bucket: &dyn Bucket, node: u64, nonce: u64, millis: i64) -> io::Result<Holder> {
        // Give this registration a higher generation number than all earlier ones of the member. An
        // earlier registration may be deleted while its reports remain, so check both.
        let registered = holders_in(bucket, HOLDERS, node)?;
        let reporting = holders_in(bucket, REPORTS, node)?;
        let previous = registered.union(&reporting).max();
        let generation = previous.map_or(0, |holder| holder.generation.saturating_add(1));

        // The registration object holds only a timestamp, so that it can expire if the process
        // crashes before it publishes a report.
        let id = HolderId { node, generation, nonce };
        let registration = HolderReport { millis, ..HolderReport::default() };
        bucket.put(&id.registration_name(), encode(&registration, &[])?.into())?;
        Ok(Holder { id, next_number: 0 })
    }

    /// Cancels a registration that was never used, so that garbage collection can resume.
    pub fn withdraw(self, bucket: &dyn Bucket) -> io::Result<()> {
        Ok(bucket.delete(&[self.id.registration_name()])?)
    }

    /// Returns whether this holder's registration still exists and is the newest of its member. If
    /// not, the store must register again to keep its objects from being garbage collected.
    pub fn is_current(&self, bucket: &dyn Bucket) -> io::Result<bool> {
        let registered = holders_in(bucket, HOLDERS, self.id.node)?;
        let reporting = holders_in(bucket, REPORTS, self.id.node)?;

        let is_newest = registered
            .union(&reporting)
            .all(|holder| *holder == self.id || holder.generation < self.id.generation);
        Ok(registered.contains(&self.id) && is_newest)
    }

    /// Allocates the id for a new upload. The caller must finish or abandon the upload before it
    /// publishes the next report, because the object becomes garbage unless that report lists it.
    pub fn new_object(&mut self) -> TableObject {
        let object = TableObject { uploader: self.id, number: self.next_number };
        self.next_number += 1;
        object
    }

    /// Publishes the list of objects that the store needs, which allows garbage collection of those
    /// that it no longer lists. The report may have been stored even if this call fails.
    pub fn publish(&mut self, bucket: &dyn Bucket, mut report: HolderReport) -> io::Result<()> {
        self.next_number += 1;
        report.next_number = self.next_number;

        let name = self.id.object_name(REPORTS, self.next_number);
        Ok(bucket.put(&name, encode(&report, &report.manifest)?.into())?)
    }
}

/// Returns a member's newest report, or `None` if it has none or the report has expired.
///
/// To use the reported tables in its own store, the caller must already have registered a
/// [`Holder`], and must not yet have tried to publish a report with it. That suspends garbage
/// collection, which could otherwise delete the tables.
pub fn latest_report(bucket: &dyn Bucket, node: u64) -> io::Result<Option<HolderReport>> {
    let reports = list(bucket, REPORTS)?;
    let registered = holders_in(bucket, HOLDERS, node)?;

    // Ignore a report whose registration was garbage collected, since its tables may be gone too.
    match reports.iter().rfind(|report| report.holder.node == node) {
        Some(newest) if registered.contains(&newest.holder) => read_report(bucket, &newest.name),
        _ => Ok(None),
    }
}

/// Returns the Raft ids of the members that have a report in the bucket.
pub(crate) fn reporting_nodes(bucket: &dyn Bucket) -> io::Result<BTreeSet<u64>> {
    Ok(list(bucket, REPORTS)?.iter().map(|report| report.holder.node).collect())
}

/// Downloads and decodes a report or a registration. Returns `None` if it does not exist.
fn read_report(bucket: &dyn Bucket, name: &str) -> io::Result<Option<HolderReport>> {
    let Some(bytes) = bucket.get(name)? else { return Ok(None) };
    let record = decode(name, &bytes)?;
    Ok(Some(HolderReport { manifest: record.payload.to_vec(), ..record.value }))
}

/// An object name from a bucket listing, with the creator and sequence number parsed from it. The
/// field order makes each member's objects sort from oldest to newest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListedObject {
    holder: HolderId,
    number: u64,
    name: String,
}

impl ListedObject {
    /// Parses `<directory>/<node>-<generation>-<nonce>-<number>`, ignoring a `.<part>` suffix.
    fn parse(name: String) -> Option<ListedObject> {
        let fields: Vec<&str> = name.split(['/', '-', '.']).collect();
        let [_directory, node, generation, nonce, number, ..] = fields[..] else { return None };

        let hex = |field: &str| u64::from_str_radix(field, 16).ok();
        let holder =
            HolderId { node: hex(node)?, generation: hex(generation)?, nonce: hex(nonce)? };
        Some(ListedObject { holder, number: hex(number)?, name })
    }
}

/// Lists a directory of the bucket, skipping objects whose names are not in Quire's format.
fn list(bucket: &dyn Bucket, directory: &str) -> io::Result<BTreeSet<ListedObject>> {
    Ok(bucket.list(directory)?.into_iter().filter_map(ListedObject::parse).collect())
}

/// Returns the ids of the member's past and present stores that have objects in a directory of the
/// bucket.
fn holders_in(bucket: &dyn Bucket, directory: &str, node: u64) -> io::Result<BTreeSet<HolderId>> {
    let objects = list(bucket, directory)?;
    Ok(objects.iter().map(|object| object.holder).filter(|holder| holder.node == node).collect())
}
