//! Decides which objects are live. This module has no threads, clock or files, so the simulator runs it.
//!
//! A *holder* is one store in one server process. It registers before it uploads or adopts anything,
//! and then publishes *reports* of the objects that it needs. After its first report it acquires only
//! its own uploads, so an outdated report still covers all its needs, and garbage stays garbage.
//! Raft's membership decides whose reports count.

use crate::records::{decode, encode};
use quire_object_store::Bucket;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, io};

const HOLDERS: &str = "holders";
const REPORTS: &str = "reports";
pub(crate) const TABLES: &str = "tables";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HolderId {
    /// The member's Raft id.
    pub node: u64,
    /// Orders the holders of one member.
    pub generation: u64,
    pub nonce: u64,
}

impl fmt::Display for HolderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:06x}-{:016x}", self.node, self.generation, self.nonce)
    }
}

/// An uploaded table file. It is immutable, and its name is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableObject {
    pub uploader: HolderId,
    pub number: u64,
}

impl TableObject {
    pub fn part(self, part: usize) -> String {
        format!("{}.{part}", name(TABLES, self.uploader, self.number))
    }
}

fn name(directory: &str, holder: HolderId, number: u64) -> String {
    format!("{directory}/{holder}-{number:010x}")
}

/// Returns the holder, number and name of each object, in this order. Ignores foreign objects.
fn list(bucket: &dyn Bucket, directory: &str) -> io::Result<BTreeSet<(HolderId, u64, String)>> {
    let parse = |name: String| {
        let mut fields = name.split(['/', '-', '.']).skip(1);
        let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
        Some((HolderId { node: next()?, generation: next()?, nonce: next()? }, next()?, name))
    };
    Ok(bucket.list(directory)?.into_iter().filter_map(parse).collect())
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderReport {
    pub millis: i64,
    /// The holder's uploads from this number on are needed too.
    pub next_number: u64,
    pub tables: Vec<ReportedTable>,
    pub members: BTreeSet<u64>,
    /// Counts the replica set's forced reconfigurations.
    pub incarnation: u64,
    /// RocksDB's manifest, if `tables` includes all its files. The report is then a checkpoint.
    #[serde(skip)]
    pub manifest: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedTable {
    pub file: String,
    pub bytes: usize,
    pub object: TableObject,
}

/// Returns `None` if the report has been collected.
fn read_report(bucket: &dyn Bucket, name: &str) -> io::Result<Option<HolderReport>> {
    let Some(bytes) = bucket.get(name)? else { return Ok(None) };
    let (report, manifest) = decode(name, &bytes)?;
    Ok(Some(HolderReport { manifest: manifest.to_vec(), ..report }))
}

/// Returns a member's newest report. A holder may adopt its tables if it registered before this call,
/// and has not yet tried to publish a report.
pub fn latest_report(bucket: &dyn Bucket, node: u64) -> io::Result<Option<HolderReport>> {
    // The tables of an expired holder may be gone, even if its report is not.
    let (reports, registered) = (list(bucket, REPORTS)?, holders_in(bucket, HOLDERS, node)?);
    let newest =
        reports.into_iter().rfind(|it| it.0.node == node).filter(|it| registered.contains(&it.0));
    newest.map_or(Ok(None), |(.., name)| read_report(bucket, &name))
}

pub(crate) fn reporting_nodes(bucket: &dyn Bucket) -> io::Result<BTreeSet<u64>> {
    Ok(list(bucket, REPORTS)?.into_iter().map(|it| it.0.node).collect())
}

/// Returns a member's holders that have objects in a directory.
fn holders_in(bucket: &dyn Bucket, directory: &str, node: u64) -> io::Result<BTreeSet<HolderId>> {
    Ok(list(bucket, directory)?.into_iter().map(|it| it.0).filter(|it| it.node == node).collect())
}

pub struct Holder {
    id: HolderId,
    next_number: u64,
}

impl Holder {
    /// Suspends garbage collection until the new holder publishes a report or withdraws.
    pub fn register(bucket: &dyn Bucket, node: u64, nonce: u64, millis: i64) -> io::Result<Holder> {
        // A report can outlive its registration, through a delayed put or an incomplete deletion.
        let previous = &holders_in(bucket, HOLDERS, node)? | &holders_in(bucket, REPORTS, node)?;
        let id = HolderId {
            node,
            generation: previous.last().map_or(0, |it| it.generation.saturating_add(1)),
            nonce,
        };
        bucket.put(
            &name(HOLDERS, id, 0),
            encode(&HolderReport { millis, ..HolderReport::default() }, &[])?.into(),
        )?;
        Ok(Holder { id, next_number: 0 })
    }

    /// Cancels a registration that was never used.
    pub fn withdraw(self, bucket: &dyn Bucket) -> io::Result<()> {
        Ok(bucket.delete(&[name(HOLDERS, self.id, 0)])?)
    }

    /// Returns false if the holder has expired or is not its member's newest. It must then register again.
    pub fn is_current(&self, bucket: &dyn Bucket) -> io::Result<bool> {
        let registered = holders_in(bucket, HOLDERS, self.id.node)?;
        let known = &registered | &holders_in(bucket, REPORTS, self.id.node)?;
        Ok(registered.contains(&self.id)
            && known.iter().all(|it| *it == self.id || it.generation < self.id.generation))
    }

    /// Names an upload. It must be finished or abandoned before the next report.
    pub fn new_object(&mut self) -> TableObject {
        self.next_number += 1;
        TableObject { uploader: self.id, number: self.next_number - 1 }
    }

    /// Releases every object that `report` does not name, possibly also if the call fails.
    pub fn publish(&mut self, bucket: &dyn Bucket, mut report: HolderReport) -> io::Result<()> {
        self.next_number += 1;
        report.next_number = self.next_number;
        Ok(bucket.put(
            &name(REPORTS, self.id, self.next_number),
            encode(&report, &report.manifest)?.into(),
        )?)
    }
}

/// Deletes the objects that no holder needs. Returns false if it has to be repeated later.
///
/// `confirm_members` returns the membership after a Raft read barrier. The newest holder of a member
/// never expires. Any other holder expires if its last report is older than `expiry_millis`.
pub fn collect_garbage(
    bucket: &dyn Bucket,
    expiry_millis: i64,
    confirm_members: impl FnOnce() -> Option<BTreeSet<u64>>,
) -> io::Result<bool> {
    // Holders are listed last. One that registers later can adopt only from these reports or newer
    // ones, and its uploads are not among these tables.
    let (tables, reports, holders) =
        (list(bucket, TABLES)?, list(bucket, REPORTS)?, list(bucket, HOLDERS)?);
    let Some(members) = confirm_members() else { return Ok(false) };
    let newest: BTreeMap<_, _> = reports.iter().map(|(holder, _, name)| (*holder, name)).collect();
    // Only a registered holder supersedes others. Generations restart after all holders of a removed
    // member have expired, so a leftover object can have a higher one than the current holder.
    let reported = holders.iter().filter(|it| newest.contains_key(&it.0));
    let reported: BTreeMap<_, _> = reported.map(|it| (it.0.node, it.0.generation)).collect();
    let is_newest = |holder: &HolderId| {
        reported.get(&holder.node).is_none_or(|last| {
            holder.generation > *last || holder.generation == *last && newest.contains_key(holder)
        })
    };
    // A member keeps its objects even if its registration was lost.
    let unreported = tables.iter().filter(|it| !reported.contains_key(&it.0.node));
    let known: BTreeSet<_> =
        holders.iter().chain(&reports).chain(unreported).map(|it| it.0).collect();
    let (mut needed, mut live) = (BTreeSet::new(), BTreeMap::new());
    for holder in known {
        let (registration, report) = (name(HOLDERS, holder, 0), newest.get(&holder));
        let is_permanent = members.contains(&holder.node) && is_newest(&holder);
        if !is_permanent && !holders.contains(&(holder, 0, registration.clone())) {
            continue;
        }
        let Some(last) = read_report(bucket, report.unwrap_or(&&registration))? else {
            return Ok(false);
        };
        if is_permanent || last.millis >= expiry_millis {
            if report.is_none() {
                return Ok(false);
            }
            needed.extend(last.tables.iter().map(|it| (it.object.uploader, it.object.number)));
            live.insert(holder, last.next_number);
        }
    }
    let is_released = |holder, number| live.get(holder).is_none_or(|next| number < next);
    let tables = tables.iter().filter(|(holder, number, _)| {
        is_released(holder, number) && !needed.contains(&(*holder, *number))
    });
    let holders = holders.iter().filter(|it| !live.contains_key(&it.0));
    let reports = reports.iter().filter(|(holder, number, _)| is_released(holder, number));
    bucket.delete(&Vec::from_iter(tables.chain(holders).chain(reports).map(|it| it.2.clone())))?;
    Ok(true)
}
