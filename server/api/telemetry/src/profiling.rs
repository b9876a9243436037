//! Profiler settings: the slow operation threshold, the sample rate and the profiling level of each
//! database.

use parking_lot::RwLock;
use quire_bson::{DocBuf, RawDoc};
use quire_errors::Result;
use quire_memory::{MemoryAccount, MemoryCharge, MemoryUser};
use quire_query::Constants;
use quire_query::filter::Filter;
use quire_query::interruption::current_budget;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

/// The profiling level: which operations of a database are recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProfilingLevel {
    #[default]
    Off = 0,
    Slow = 1,
    All = 2,
}

impl ProfilingLevel {
    /// Returns `None` unless `level` is 0, 1 or 2. The `profile` command then only reads the
    /// settings.
    pub fn of_number(level: i64) -> Option<ProfilingLevel> {
        match level {
            0 => Some(ProfilingLevel::Off),
            1 => Some(ProfilingLevel::Slow),
            2 => Some(ProfilingLevel::All),
            _ => None,
        }
    }
}

/// A query filter over profiler or audit records.
#[derive(Debug)]
pub struct ProfileFilter {
    /// Dropped under memory pressure, because the caches of its regular expressions grow with use.
    parsed: RwLock<Option<Arc<Filter>>>,
    source: DocBuf,
    constants: Arc<Constants>,
    /// A filter that a client has set counts against its tenant's share.
    _memory: Option<MemoryCharge>,
}

impl ProfileFilter {
    pub fn parse(source: RawDoc<'_>, constants: &Arc<Constants>) -> Result<ProfileFilter> {
        let parsed = RwLock::new(Some(Arc::new(Filter::parse(source, constants)?)));
        let source = source.into();

        let mut memory =
            current_budget().map(|budget| MemoryCharge::new(&budget, MemoryUser::Connections));
        if let (Some(memory), Some(account)) = (&mut memory, MemoryAccount::current()) {
            memory.hold(account.bytes())?;
        }
        Ok(ProfileFilter { parsed, source, constants: constants.clone(), _memory: memory })
    }

    pub fn source(&self) -> RawDoc<'_> {
        self.source.as_raw()
    }

    /// Returns whether a record matches. Fails if the evaluation fails or is interrupted.
    pub fn matches(&self, record: RawDoc<'_>) -> Result<bool> {
        self.parsed()?.matches(record)
    }

    /// Returns whether the filter may read this top-level field.
    pub fn may_read(&self, field: &str) -> Result<bool> {
        Ok(self.parsed()?.may_read(field))
    }

    fn parsed(&self) -> Result<Arc<Filter>> {
        if let Some(filter) = self.parsed.read().clone() {
            return Ok(filter);
        }

        let filter = Arc::new(Filter::parse(self.source(), &self.constants)?);
        *self.parsed.write() = Some(filter.clone());
        Ok(filter)
    }
}

/// The profiler settings of one database.
#[derive(Clone, Debug, Default)]
pub struct DatabaseSettings {
    pub level: ProfilingLevel,
    pub filter: Option<Arc<ProfileFilter>>,
}

/// Settings for the profiler and the slow query log.
#[derive(Debug)]
pub struct Profiling {
    slow_millis: AtomicI64,
    sample_rate_bits: AtomicU64,
    /// False until profiling is first configured, so that commands can skip looking up their
    /// database's settings.
    any: AtomicBool,
    /// Settings for databases without their own.
    default: DatabaseSettings,
    databases: RwLock<HashMap<String, DatabaseSettings>>,
}

impl Profiling {
    pub fn new(slow_millis: u64) -> Profiling {
        Profiling::starting(
            i64::try_from(slow_millis).unwrap_or(i64::MAX),
            ProfilingLevel::Off,
            1.0,
        )
    }

    /// Creates the settings with a default profiling level for all databases.
    pub fn starting(slow_millis: i64, level: ProfilingLevel, sample_rate: f64) -> Profiling {
        Profiling {
            slow_millis: AtomicI64::new(slow_millis),
            sample_rate_bits: AtomicU64::new(sample_rate.to_bits()),
            any: AtomicBool::new(level != ProfilingLevel::Off),
            default: DatabaseSettings { level, filter: None },
            databases: RwLock::default(),
        }
    }

    /// Returns the slow operation threshold (`slowms`).
    pub fn slow_after(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.slow_millis()).unwrap_or(0))
    }

    pub fn slow_millis(&self) -> i64 {
        self.slow_millis.load(Ordering::Relaxed)
    }

    pub fn set_slow_millis(&self, millis: i64) {
        self.slow_millis.store(millis, Ordering::Relaxed);
    }

    /// Returns the fraction of slow operations that are reported.
    pub fn sample_rate(&self) -> f64 {
        f64::from_bits(self.sample_rate_bits.load(Ordering::Relaxed))
    }

    pub fn set_sample_rate(&self, rate: f64) {
        self.sample_rate_bits.store(rate.to_bits(), Ordering::Relaxed);
    }

    /// Returns the effective settings of a database.
    pub fn settings(&self, database: &str) -> DatabaseSettings {
        if !self.any.load(Ordering::Relaxed) {
            return DatabaseSettings::default();
        }
        self.databases.read().get(database).unwrap_or(&self.default).clone()
    }

    /// Frees the parsed filters. Each is parsed again at its next use.
    pub fn clear_parsed_filters(&self) {
        let databases = self.databases.read();
        let filters = databases.values().filter_map(|settings| settings.filter.as_ref());
        let parsed: Vec<_> = filters.map(|filter| filter.parsed.write().take()).collect();

        // Every command takes this lock, and freeing can be slow.
        drop(databases);
        drop(parsed);
    }

    /// Updates a database's level and filter; `None` leaves a setting unchanged.
    pub fn set(
        &self,
        database: &str,
        level: Option<ProfilingLevel>,
        filter: Option<Option<Arc<ProfileFilter>>>,
    ) {
        if level.is_none() && filter.is_none() {
            return;
        }
        let mut databases = self.databases.write();
        let settings = databases.entry(database.to_owned()).or_insert_with(|| self.default.clone());
        settings.level = level.unwrap_or(settings.level);
        let replaced = filter.map(|filter| std::mem::replace(&mut settings.filter, filter));
        self.any.store(true, Ordering::Relaxed);

        // A large filter takes long to free.
        drop(databases);
        drop(replaced);
    }
}
