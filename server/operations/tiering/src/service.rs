//! Opens a store on a bucket, and seeds a new member from a checkpoint.

mod repair;
mod tasks;

use crate::cache::TableCache;
use crate::engine::{StoreFiles, StoreRegistration, TieredEngine, TieredStore};
use crate::identity::{BucketBinding, BucketIdentity};
use crate::liveness::{Holder, latest_report, reporting_nodes};
use crate::objects::TableObjects;
use crate::records::random;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_engine::{Engine, RocksOptions, TableFiles};
use quire_log::{Completeness, LogIndex, StateMachine};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

const RETRY_DELAY: Duration = Duration::from_secs(1);

pub struct TieringOptions {
    pub url: String,
    pub data_directory: PathBuf,
    /// `None` downloads all tables, and then stops using the bucket.
    pub cache_bytes: Option<u64>,
    /// How long the objects of a removed member or an earlier process are kept after its last report.
    pub grace: Duration,
    pub set_name: Option<String>,
    /// Flushes the memtables every second, so that tests with little data read from the bucket.
    pub is_stress_test: bool,
    /// Returns the Unix time in milliseconds.
    pub clock: fn() -> i64,
}

#[derive(Clone, Default)]
pub struct SetView {
    pub node: u64,
    pub members: BTreeSet<u64>,
    pub incarnation: u64,
    pub is_voter: bool,
}

pub trait SetControl: Send + Sync {
    /// Returns `None` until this server has joined a replica set.
    fn view(&self) -> Option<SetView>;

    /// On the leader, returns the members after a read barrier.
    fn confirm_members(&self) -> Option<BTreeSet<u64>>;

    /// Returns the members that a resynchronisation could copy from.
    fn repair_sources(&self) -> Vec<u64>;

    /// Asks for the store to be replaced with another member's data.
    fn report_corruption(&self, reason: &str);
}

pub struct Tiering {
    options: TieringOptions,
    objects: Arc<TableObjects>,
    /// Weak, so that a request to the bucket does not delay closing the store.
    engine: Weak<TieredEngine>,
    /// The members that had published a report before this server joined.
    donors: Mutex<BTreeSet<u64>>,
    /// Held while a holder registers, so that the newest holder is that of the current store.
    registering: Mutex<()>,
    has_left: AtomicBool,
}

impl Tiering {
    /// Fails if the credentials or the bucket are wrong. A store that already uses the bucket also
    /// opens during an outage, if it has cached what it needs.
    pub fn open(
        options: TieringOptions,
        store: RocksOptions,
    ) -> io::Result<(Arc<dyn Engine>, Arc<Tiering>)> {
        let binding = BucketBinding::read(&options.data_directory)?;
        let objects =
            Arc::new(TableObjects::new(quire_object_store::open(&options.url, binding.is_none())?));
        let mut donors = BTreeSet::new();
        if let Some(BucketBinding { id, url }) = binding {
            objects.id.get_or_init(|| id);
            match objects.probe() {
                Ok(()) if url != options.url => {
                    BucketBinding { id, url: options.url.clone() }.write(&options.data_directory)?
                }
                Err(error)
                    if error.kind() == io::ErrorKind::HostUnreachable && url == options.url => {}
                // Leaving needs no bucket if all data is cached.
                Err(_)
                    if options.cache_bytes.is_none()
                        && !TableCache::load(&store.path, objects.clone())?.has_remote_data() => {}
                checked => checked?,
            }
        } else {
            BucketIdentity::read(&*objects.bucket)?
                .map_or(Ok(()), |it| it.check_name(options.set_name.as_deref()))?;
            donors = reporting_nodes(&*objects.bucket)?;
        }
        let engine = Arc::new(TieredEngine::open(store, objects.clone(), options.cache_bytes)?);
        let evicted: usize =
            engine.files().cache.tables().iter().map(|it| it.bytes - it.local_bytes()).sum();
        let disk = rustix::fs::statvfs(&options.data_directory)?;
        if options.cache_bytes.is_none() && evicted as u64 > disk.f_bavail * disk.f_frsize {
            return Err(io::Error::other(format!(
                "its {} MB do not fit on the local disk; start with --bucketUrl",
                evicted >> 20
            )));
        }
        let (registering, has_left) = Default::default();
        let tiering = Tiering {
            options,
            objects,
            engine: Arc::downgrade(&engine),
            donors: Mutex::new(donors),
            registering,
            has_left,
        };
        Ok((engine, Arc::new(tiering)))
    }

    fn engine(&self) -> io::Result<Arc<TieredEngine>> {
        self.engine.upgrade().ok_or_else(|| io::Error::other("the store is closed"))
    }

    fn files(&self) -> io::Result<Arc<StoreFiles>> {
        Ok(self.engine()?.files())
    }

    /// Makes the data directory depend on the bucket, unless the bucket belongs to another replica set.
    fn bind(&self, view: &SetView) -> io::Result<()> {
        if self.objects.id.get().is_none() {
            let id = BucketIdentity::claim(
                &*self.objects.bucket,
                self.options.set_name.clone(),
                &view.members,
            )?;
            BucketBinding { id, url: self.options.url.clone() }
                .write(&self.options.data_directory)?;
            self.objects.id.get_or_init(|| id);
        }
        Ok(())
    }

    fn register(&self, view: &SetView) -> io::Result<StoreRegistration> {
        self.bind(view)?;
        self.objects.probe()?;
        let holder =
            Holder::register(&*self.objects.bucket, view.node, random()?, (self.options.clock)())?;
        Ok(StoreRegistration { holder, published: None })
    }

    /// Does not block.
    pub fn can_seed(&self, leader: u64) -> bool {
        self.options.cache_bytes.is_some() && self.donors.lock().contains(&leader)
    }

    /// Replaces an empty member's store with the leader's latest checkpoint, without downloading it.
    pub fn seed(&self, documents: &Documents, view: &SetView, leader: u64) -> io::Result<()> {
        let _registering = self.registering.lock();
        let registration = self.register(view)?;
        let store = match self.open_checkpoint(view, leader) {
            Ok(store) => store,
            Err(error) => {
                return registration.holder.withdraw(&*self.objects.bucket).and(Err(error));
            }
        };
        *store.files.registration.lock() = Some(registration);
        let engine = self.engine()?;
        documents.replace_store(|| engine.commit(store).map(|()| true)).map_err(io::Error::other)
    }

    fn open_checkpoint(&self, view: &SetView, leader: u64) -> io::Result<TieredStore> {
        let unusable = || io::Error::other("the primary has no complete checkpoint yet");
        let report = latest_report(&*self.objects.bucket, leader)?;
        // An older incarnation can contain entries that a forced reconfiguration has discarded.
        let report =
            report.filter(|it| !it.manifest.is_empty() && it.incarnation == view.incarnation);
        let store = self.engine()?.prepare(Some(&report.ok_or_else(unusable)?))?;
        let content = Documents::open(store.rocks.clone()).map_err(io::Error::other)?;
        let is_complete =
            content.completeness() == Completeness::Complete && !content.has_no_data();
        (is_complete && content.applied().index > LogIndex::ZERO)
            .then_some(store)
            .ok_or_else(unusable)
    }
}
