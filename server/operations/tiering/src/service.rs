//! The entry point of tiered storage: opens a store that is backed by a bucket, and seeds a new
//! member from the leader's checkpoint in that bucket.

mod repair;
mod tasks;

use crate::cache::TableCache;
use crate::engine::{StoreFiles, StoreRegistration, TieredEngine, TieredStore};
use crate::identity::{BucketBinding, BucketIdentity};
use crate::liveness::{Holder, latest_report, reporting_nodes};
use crate::objects::{TableObjects, is_outage};
use crate::records::random_id;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_engine::{Engine, RocksOptions, TableFiles};
use quire_log::{Completeness, StateMachine};
use quire_object_store::Bucket;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

/// How long a background task waits if it has nothing to do or cannot run yet.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of tiered storage.
pub struct TieringOptions {
    /// The bucket's location: `s3://bucket/prefix` or a directory.
    pub url: String,
    pub data_directory: PathBuf,
    /// The local disk space for table files. `None` turns tiered storage off: the server downloads
    /// all tables, and then stops using the bucket.
    pub cache_bytes: Option<u64>,
    /// The grace period for which garbage collection keeps the objects of a removed member or an
    /// earlier server process, counted from the last time that it reported using them.
    pub grace: Duration,
    pub set_name: Option<String>,
    /// Whether to flush the memtables every second, so that tests with little data use the bucket.
    pub is_stress_test: bool,
    /// Returns the Unix time in milliseconds.
    pub clock: fn() -> i64,
}

impl TieringOptions {
    /// Returns whether the server is to download all its tables and stop using the bucket.
    fn is_leaving_bucket(&self) -> bool {
        self.cache_bytes.is_none()
    }
}

/// The replica set's configuration as this member knows it, which may be outdated.
#[derive(Clone, Default)]
pub struct SetView {
    /// This member's Raft id.
    pub node: u64,
    /// The Raft ids of the replica set's members.
    pub members: BTreeSet<u64>,
    /// The number of forced reconfigurations that the replica set has had.
    pub incarnation: u64,
    pub is_voter: bool,
}

/// The operations that tiered storage needs from the replica set.
pub trait SetControl: Send + Sync {
    /// Returns the replica set's configuration, or `None` until this server has joined a set.
    fn view(&self) -> Option<SetView>;

    /// Returns the members' Raft ids after a read barrier, which guarantees that they are current.
    /// Returns `None` if this member cannot confirm that it is the leader.
    fn confirm_members(&self) -> Option<BTreeSet<u64>>;

    /// Returns the Raft ids of the members from which a resynchronisation might copy the data.
    fn repair_sources(&self) -> Vec<u64>;

    /// Requests a resynchronisation, which discards this member's data and copies another member's.
    fn report_corruption(&self, reason: &str);

    /// Returns whether an offline restore is writing the store. Unlike a member, it may wait for the bucket.
    fn is_restoring(&self) -> bool;
}

/// A member's tiered storage service, which uploads, evicts, repairs and garbage collects table
/// files.
pub struct Tiering {
    options: TieringOptions,
    objects: Arc<TableObjects>,
    /// The storage engine. The reference is weak, so that a background task that waits for the
    /// bucket does not keep RocksDB open at shutdown.
    engine: Weak<TieredEngine>,
    /// The members from which this server could be seeded: those that were already using the bucket
    /// before this server joined the replica set.
    seed_sources: Mutex<BTreeSet<u64>>,
    /// The lock that serialises registrations in the bucket. Garbage collection treats a member's
    /// last registration as its current store, so the old store must not register while seeding
    /// replaces it.
    registration_lock: Mutex<()>,
    /// Whether the server has downloaded all tables and stopped using the bucket.
    has_left_bucket: AtomicBool,
    eviction_warning: Once,
}

/// A newly opened storage engine, with the service that moves its table files to the bucket.
pub struct TieredStorage {
    pub engine: Arc<dyn Engine>,
    pub service: Arc<Tiering>,
}

impl Tiering {
    /// Opens a RocksDB store whose table files are kept in a bucket. Returns its storage engine,
    /// and the service whose background tasks the caller must start.
    ///
    /// Fails if the credentials or the bucket are wrong. A store that already uses the bucket also
    /// opens during an outage, provided that the data which RocksDB reads at startup is cached.
    pub fn open(options: TieringOptions, store: RocksOptions) -> io::Result<TieredStorage> {
        let binding = BucketBinding::read(&options.data_directory)?;
        let bucket = quire_object_store::open(&options.url, binding.is_none())?;
        let objects = Arc::new(TableObjects::new(bucket, store.reader_bytes));

        let seed_sources = match binding {
            Some(binding) => {
                reconnect(&binding, &options, &objects, &store.path)?;
                BTreeSet::new()
            }
            None => {
                if let Some(identity) = BucketIdentity::read(&*objects.bucket)? {
                    identity.check_set_name(options.set_name.as_deref())?;
                }
                reporting_nodes(&*objects.bucket)?
            }
        };

        let engine = Arc::new(TieredEngine::open(store, objects.clone(), options.cache_bytes)?);
        check_disk_space(&options, &engine.files().cache)?;

        let tiering = Tiering {
            options,
            objects,
            engine: Arc::downgrade(&engine),
            seed_sources: Mutex::new(seed_sources),
            registration_lock: Mutex::new(()),
            has_left_bucket: AtomicBool::new(false),
            eviction_warning: Once::new(),
        };
        Ok(TieredStorage { engine, service: Arc::new(tiering) })
    }

    fn bucket(&self) -> &dyn Bucket {
        &*self.objects.bucket
    }

    fn engine(&self) -> io::Result<Arc<TieredEngine>> {
        self.engine.upgrade().ok_or_else(|| io::Error::other("the store is closed"))
    }

    fn files(&self) -> io::Result<Arc<StoreFiles>> {
        Ok(self.engine()?.files())
    }

    fn now_millis(&self) -> i64 {
        (self.options.clock)()
    }

    /// Returns whether the data directory is marked as requiring the bucket.
    fn is_bound(&self) -> bool {
        self.objects.expected_id.get().is_some()
    }

    /// Claims the bucket for this replica set, and records it in the data directory, unless that is
    /// already done. Fails if the bucket belongs to another replica set.
    fn bind(&self, view: &SetView) -> io::Result<()> {
        if self.is_bound() {
            return Ok(());
        }

        let set_name = self.options.set_name.clone();
        let id = BucketIdentity::claim(self.bucket(), set_name, &view.members)?;
        BucketBinding { id, url: self.options.url.clone() }.write(&self.options.data_directory)?;
        self.objects.expected_id.get_or_init(|| id);
        Ok(())
    }

    /// Registers a store in the bucket, which it must do before it uploads or references objects.
    fn register(&self, view: &SetView) -> io::Result<StoreRegistration> {
        self.bind(view)?;
        self.objects.probe()?;

        let holder = Holder::register(self.bucket(), view.node, random_id()?, self.now_millis())?;
        Ok(StoreRegistration { holder, last_report: None })
    }

    /// Returns whether the leader is known to use this bucket, so that a new member can try to
    /// start from the leader's checkpoint. Sends no request to the bucket.
    pub fn can_seed(&self, leader: u64) -> bool {
        !self.options.is_leaving_bucket() && self.seed_sources.lock().contains(&leader)
    }

    /// Replaces an empty member's store with the leader's latest checkpoint. Except for the resident key spaces,
    /// the table files stay in the bucket, and are downloaded on demand.
    pub fn seed(&self, documents: &Documents, view: &SetView, leader: u64) -> io::Result<()> {
        // Register before reading the checkpoint. Registering suspends garbage collection, which
        // could otherwise delete the checkpoint's tables.
        let _registration_guard = self.registration_lock.lock();
        let registration = self.register(view)?;

        let store = match self.open_checkpoint(view, leader) {
            Ok(store) => store,
            Err(error) => {
                registration.holder.withdraw(self.bucket())?;
                return Err(error);
            }
        };
        *store.files.registration.lock() = Some(registration);

        let engine = self.engine()?;
        let commit = || engine.commit_replacement(store).map(|()| true);
        documents.replace_store(commit).map_err(io::Error::other)
    }

    /// Opens the leader's latest checkpoint as a new store, which is not yet the current one.
    fn open_checkpoint(&self, view: &SetView, leader: u64) -> io::Result<TieredStore> {
        let unusable = || io::Error::other("the primary has no complete checkpoint yet");

        // A checkpoint from before a forced reconfiguration can contain writes that were discarded.
        let report = latest_report(self.bucket(), leader)?.ok_or_else(unusable)?;
        if report.manifest.is_empty() || report.incarnation != view.incarnation {
            return Err(unusable());
        }

        let store = self.engine()?.prepare_replacement(Some(&report))?;
        store.files.cache.download_resident()?;

        // Reject a checkpoint that was taken before eviction was allowed, or while the leader
        // itself was still receiving a snapshot.
        let content = Documents::open(store.rocks.clone()).map_err(io::Error::other)?;
        let is_usable = content.completeness() == Completeness::Complete
            && !content.has_no_data()
            && content.requires_self_contained_entries();
        is_usable.then_some(store).ok_or_else(unusable)
    }
}

/// Checks at startup that the configured bucket is the one that the data directory depends on. If
/// the bucket has moved, records its new URL.
fn reconnect(
    binding: &BucketBinding,
    options: &TieringOptions,
    objects: &Arc<TableObjects>,
    store_path: &Path,
) -> io::Result<()> {
    objects.expected_id.get_or_init(|| binding.id);
    let has_moved = binding.url != options.url;

    match objects.probe() {
        Ok(()) if has_moved => {
            let moved = BucketBinding { id: binding.id, url: options.url.clone() };
            moved.write(&options.data_directory)
        }
        Ok(()) => Ok(()),
        // Start despite an outage, since an earlier run has already validated this URL.
        Err(error) if is_outage(&error) && !has_moved => Ok(()),
        // A server that is turning tiered storage off needs the bucket only for evicted data.
        Err(error) if options.is_leaving_bucket() => {
            let cache = TableCache::load(store_path, objects.clone())?;
            if cache.has_remote_data() { Err(error) } else { Ok(()) }
        }
        Err(error) => Err(error),
    }
}

/// Fails if tiered storage is being turned off, but the evicted data does not fit on the local
/// disk.
fn check_disk_space(options: &TieringOptions, cache: &TableCache) -> io::Result<()> {
    let evicted_bytes: usize = cache.tables().iter().map(|table| table.evicted_bytes()).sum();
    let disk = rustix::fs::statvfs(&options.data_directory)?;

    if options.is_leaving_bucket() && evicted_bytes as u64 > disk.f_bavail * disk.f_frsize {
        return Err(io::Error::other(format!(
            "its {} MB do not fit on the local disk; start with --bucketUrl",
            evicted_bytes >> 20
        )));
    }
    Ok(())
}
