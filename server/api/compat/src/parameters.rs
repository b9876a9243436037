//! Server parameters (`setParameter`, `getParameter`).
//!
//! A supported parameter is listed in the parameter table and has a typed getter. A known MongoDB
//! parameter that does not apply to Quire is stored, with a warning. Any other name is rejected, so
//! that no setting is silently ignored.

mod access;
mod fail_points;
mod ignored;
mod ingress;
mod startup_value;
mod table;
#[cfg(test)]
mod tests;
mod tls;
mod verbosity;

pub use ingress::TokenRate;
pub use table::{InvalidParameterValue, Settable};
pub use tls::tls_mode;
pub use verbosity::Levels;

use crate::emulated_version::EmulatedVersion;
use parking_lot::RwLock;
use quire_bson::{Bson, RawValue};
use quire_errors::{CommandError, Result};
use quire_execution::wait::Signal;
use quire_failpoints::FailPoints;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use table::Parameter;

#[derive(Debug)]
pub struct Parameters {
    /// The emulated version, which determines the available parameters.
    emulated_version: EmulatedVersion,
    values: RwLock<BTreeMap<String, Bson>>,
    warnings: Vec<String>,
    failpoints: Arc<FailPoints>,
    hot: HotParameters,
    changed: Signal,
}

/// Atomic copies of the parameters read on every request, which avoid taking the lock.
#[derive(Debug, Default)]
struct HotParameters {
    test_commands: AtomicBool,
    requires_api_version: AtomicBool,
    disk_use_by_default: AtomicBool,
    limits_requests: AtomicBool,
    requests_in_flight_max: AtomicU64,
    sessions_max: AtomicU64,
    transaction_lifetime_seconds: AtomicU64,
    transaction_lock_millis: AtomicI64,
    script_timeout_millis: AtomicU64,
    /// How many queries per second are recorded for `$queryStats`; `u32::MAX` means all.
    queries_recorded: AtomicU32,
}

impl HotParameters {
    /// Updates the lock-free copy of a server parameter, if it is one of those read on every
    /// request.
    fn note(&self, name: &str, value: &Bson) {
        let flags = [
            (&table::ENABLE_TEST_COMMANDS, &self.test_commands),
            (&table::REQUIRE_API_VERSION, &self.requires_api_version),
            (&table::DISK_USE_BY_DEFAULT, &self.disk_use_by_default),
            (&ingress::REQUESTS_LIMITED, &self.limits_requests),
        ];
        if let Some((_, flag)) = flags.iter().find(|(known, _)| known.name == name) {
            flag.store(value.as_bool() == Some(true), Ordering::Relaxed);
        }
        if name == table::QUERIES_RECORDED.name {
            let per_second = table::to_integer(value).unwrap_or(0);
            let per_second = u32::try_from(per_second).unwrap_or(u32::MAX);
            self.queries_recorded.store(per_second, Ordering::Relaxed);
        }
        if name == table::TRANSACTION_LOCK_TIMEOUT.name {
            let millis = table::to_integer(value).unwrap_or(0);
            self.transaction_lock_millis.store(millis, Ordering::Relaxed);
        }
        let counts = [
            (&ingress::IN_FLIGHT_MAX, &self.requests_in_flight_max),
            (&table::SESSIONS_MAX, &self.sessions_max),
            (&table::TRANSACTION_LIFETIME, &self.transaction_lifetime_seconds),
            (&table::SCRIPT_TIMEOUT, &self.script_timeout_millis),
        ];
        if let Some((_, count)) = counts.iter().find(|(known, _)| known.name == name) {
            let integer = table::to_integer(value).and_then(|integer| u64::try_from(integer).ok());
            count.store(integer.unwrap_or(0), Ordering::Relaxed);
        }
    }
}

/// A parameter as `getParameter` reports it.
pub struct ParameterReport {
    pub name: String,
    pub value: Bson,
    pub settable: Settable,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters::of(EmulatedVersion::default())
    }
}

impl Parameters {
    /// Returns the default parameters of an emulated version.
    pub fn of(emulated_version: EmulatedVersion) -> Parameters {
        let default = |known: &Parameter| (known.name.to_owned(), known.default_value());
        let mut values: BTreeMap<_, _> = table::all(emulated_version).map(default).collect();
        let version = table::FEATURE_VERSION.name.to_owned();
        values.insert(version, table::feature_version(emulated_version));
        let hot = HotParameters::default();
        values.iter().for_each(|(name, value)| hot.note(name, value));
        Parameters {
            emulated_version,
            values: RwLock::new(values),
            warnings: Vec::new(),
            failpoints: Arc::default(),
            hot,
            changed: Signal::default(),
        }
    }
}

impl Parameters {
    /// Returns the defaults with the values from the command line and configuration file applied.
    pub fn new(
        emulated_version: EmulatedVersion,
        settings: &BTreeMap<String, String>,
    ) -> Result<Parameters> {
        let mut parameters = Parameters::of(emulated_version);
        // Apply `enableTestCommands` first: it determines which other parameters exist.
        let first = settings.get_key_value(table::ENABLE_TEST_COMMANDS.name);
        if let Some((name, text)) = first {
            parameters.apply_at_startup(name, text)?;
        }
        let rest =
            settings.iter().filter(|(name, _)| first.is_none_or(|(first, _)| first != *name));
        for (name, text) in rest {
            parameters.apply_at_startup(name, text)?;
        }
        parameters.check_identity_providers()?;
        if parameters.umask().is_none() && settings.contains_key(table::PROCESS_UMASK.name) {
            return Err(CommandError::bad_value(
                "honorSystemUmask and processUmask may not be specified together",
            ));
        }
        Ok(parameters)
    }

    fn apply_at_startup(&mut self, name: &str, text: &str) -> Result<()> {
        let value = startup_value::read(text);
        if self.test_commands_enabled() && fail_points::is_fail_point(name) {
            return fail_points::configure(&self.failpoints, self.emulated_version, name, &value);
        }
        let Some(known) = self.find(name) else {
            if !ignored::is_known(name) {
                return Err(CommandError::bad_value(format!("Unknown --setParameter '{name}'")));
            }
            self.warnings.push(ignored::warning(name));
            self.values.write().insert(name.to_owned(), value);
            return Ok(());
        };
        if !known.settable.at_start() {
            let message = format!("Cannot use --setParameter to set '{name}' at startup");
            return Err(CommandError::bad_value(message));
        }
        let value = known.accept(&value).map_err(InvalidParameterValue::into_error)?;
        if let Some(warning) = known.warning {
            self.warnings.push(warning.to_owned());
        }
        self.hot.note(name, &value);
        self.values.write().insert(name.to_owned(), value);
        Ok(())
    }

    /// Returns the warnings to log about the startup parameters.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub fn emulated_version(&self) -> EmulatedVersion {
        self.emulated_version
    }

    /// Looks up a supported parameter of the emulated version.
    fn find(&self, name: &str) -> Option<&'static Parameter> {
        table::find(self.emulated_version, name)
    }

    pub fn get(&self, name: &str) -> Option<Bson> {
        self.values.read().get(name).cloned()
    }

    /// Returns the state of a fail point in the format of `getParameter`, if test commands are
    /// enabled.
    fn report_fail_point(&self, name: &str) -> Option<ParameterReport> {
        let value = fail_points::report(&self.failpoints, name)?;
        let settable = Settable::AtStart;
        self.test_commands_enabled().then(|| ParameterReport {
            name: name.to_owned(),
            value,
            settable,
        })
    }

    pub fn report(&self, name: &str) -> Option<ParameterReport> {
        let Some(value) = self.get(name) else { return self.report_fail_point(name) };
        let settable = self.find(name).map_or(Settable::Anytime, |known| known.settable);
        Some(ParameterReport { name: name.to_owned(), value, settable })
    }

    /// Returns all parameters, sorted by name.
    pub fn report_all(&self) -> Vec<ParameterReport> {
        let mut names: Vec<String> = self.values.read().keys().cloned().collect();
        names.extend(fail_points::names());
        names.sort_unstable();
        names.iter().filter_map(|name| self.report(name)).collect()
    }

    /// Validates a `setParameter` value without applying it.
    pub fn accept(&self, name: &str, value: RawValue<'_>) -> Result<Bson> {
        let Some(known) = self.find(name) else {
            if ignored::is_known(name) {
                return Ok(value.to_bson());
            }
            return Err(match self.report_fail_point(name) {
                Some(_) => only_at_start(name),
                None => unrecognized(name),
            });
        };
        if !known.settable.at_run_time() {
            return Err(only_at_start(name));
        }
        let accepted = known.accept(&value.to_bson()).map_err(InvalidParameterValue::into_error)?;
        Ok(match name {
            verbosity::COMPONENTS => verbosity::merged(self.get(name), accepted),
            _ => accepted,
        })
    }

    /// Sets a validated value. Returns the previous value and any warning to log.
    pub fn set(&self, name: &str, value: Bson) -> (Option<Bson>, Option<String>) {
        let mut values = self.values.write();
        verbosity::sync_aliases(&mut values, name, &value);
        tls::sync_aliases(&mut values, name, &value);
        self.hot.note(name, &value);
        let was = values.insert(name.to_owned(), value);
        drop(values);
        self.changed.notify();
        let warning = match self.find(name) {
            Some(known) => known.warning.map(str::to_owned),
            None => Some(ignored::warning(name)),
        };
        (was, warning)
    }

    /// Returns a signal that fires whenever a parameter is set, so that periodic tasks can reread
    /// their intervals.
    pub fn changed(&self) -> &Signal {
        &self.changed
    }

    fn integer(&self, parameter: &Parameter) -> i64 {
        let value = self.values.read().get(parameter.name).and_then(table::to_integer);
        value.or_else(|| table::to_integer(&parameter.default_value())).unwrap_or(0)
    }

    fn count(&self, parameter: &Parameter) -> u64 {
        u64::try_from(self.integer(parameter)).unwrap_or(0)
    }

    fn flag(&self, parameter: &Parameter) -> bool {
        self.values.read().get(parameter.name).and_then(Bson::as_bool).unwrap_or(false)
    }
}

impl Parameters {
    /// Returns the pause between TTL monitor passes.
    pub fn ttl_monitor_sleep(&self) -> Duration {
        Duration::from_secs(self.count(&table::TTL_MONITOR_SLEEP))
    }

    pub fn search_enabled(&self) -> bool {
        self.flag(&table::SEARCH_ENABLED)
    }

    pub fn failed_logins_per_second(&self) -> f64 {
        self.count(&table::FAILED_LOGIN_RATE) as f64
    }

    pub fn cpu_stall_threshold(&self) -> Duration {
        Duration::from_millis(self.count(&table::CPU_STALL_THRESHOLD))
    }

    pub fn ttl_monitor_enabled(&self) -> bool {
        self.flag(&table::TTL_MONITOR_ENABLED)
    }

    pub fn cursor_timeout(&self) -> Duration {
        Duration::from_millis(self.count(&table::CURSOR_TIMEOUT))
    }

    /// Returns whether the idle timeout also applies to cursors in a session.
    pub fn session_cursors_time_out(&self) -> bool {
        self.flag(&table::SESSION_CURSORS_TIME_OUT)
    }

    /// Returns the interval between checks for timed-out cursors.
    pub fn cursor_monitor_interval(&self) -> Duration {
        Duration::from_secs(self.count(&table::CURSOR_MONITOR_FREQUENCY))
    }

    /// Returns how long a transaction may stay open.
    pub fn transaction_lifetime(&self) -> Duration {
        let seconds = self.hot.transaction_lifetime_seconds.load(Ordering::Relaxed);
        Duration::from_secs(seconds)
    }

    /// Returns how long a transaction waits for a concurrent catalog change; `None` means
    /// indefinitely.
    pub fn transaction_lock_timeout(&self) -> Option<Duration> {
        let millis = self.hot.transaction_lock_millis.load(Ordering::Relaxed);
        u64::try_from(millis).ok().map(Duration::from_millis)
    }

    pub fn session_timeout(&self) -> Duration {
        Duration::from_secs(self.count(&table::SESSION_TIMEOUT_MINUTES).saturating_mul(60))
    }

    /// Returns the session timeout in minutes, as `hello` reports it.
    pub fn session_timeout_minutes(&self) -> i32 {
        i32::try_from(self.integer(&table::SESSION_TIMEOUT_MINUTES)).unwrap_or(i32::MAX)
    }

    /// Returns the interval between checks for expired sessions.
    pub fn session_refresh_interval(&self) -> Duration {
        Duration::from_millis(self.count(&table::SESSION_REFRESH))
    }

    pub fn sessions_max(&self) -> usize {
        let max = self.hot.sessions_max.load(Ordering::Relaxed);
        usize::try_from(max).unwrap_or(usize::MAX)
    }

    /// Returns how many queries per second are recorded for `$queryStats`.
    pub fn queries_recorded_per_second(&self) -> u32 {
        self.hot.queries_recorded.load(Ordering::Relaxed)
    }

    /// Returns the time limit for one JavaScript function call.
    pub fn script_timeout(&self) -> Duration {
        Duration::from_millis(self.hot.script_timeout_millis.load(Ordering::Relaxed))
    }

    /// Returns how many seconds of history are retained for snapshot reads.
    pub fn snapshot_window_seconds(&self) -> u32 {
        u32::try_from(self.count(&table::SNAPSHOT_WINDOW)).unwrap_or(u32::MAX)
    }

    /// Returns the umask for new files, or `None` to keep the system's.
    pub fn umask(&self) -> Option<u32> {
        let mask = u32::try_from(self.integer(&table::PROCESS_UMASK)).unwrap_or(0o077);
        (!self.flag(&table::HONOR_UMASK)).then_some(mask)
    }

    /// Returns whether successful authorisation checks are audited too.
    pub fn audits_successes(&self) -> bool {
        self.flag(&table::AUDIT_SUCCESSES)
    }

    /// Returns whether client data must be redacted from the log.
    pub fn redacts_client_data(&self) -> bool {
        self.flag(&table::REDACT_CLIENT_DATA)
    }

    /// Returns whether connection open and close messages are suppressed.
    pub fn quiet(&self) -> bool {
        self.flag(&table::QUIET)
    }

    /// Returns how often an idle primary writes a no-op entry, or `None` if that is disabled.
    pub fn noop_interval(&self) -> Option<Duration> {
        let interval = Duration::from_secs(self.count(&table::NOOP_INTERVAL));
        self.flag(&table::WRITE_NOOPS).then_some(interval)
    }

    /// Returns the number of Raft log entries to retain for lagging members, or `None` if the oplog
    /// size determines retention.
    pub fn retained_entries(&self) -> Option<u64> {
        Some(self.count(&table::RETAINED_ENTRIES)).filter(|count| *count > 0)
    }

    /// Returns the grace period for running operations when a signal shuts the server down.
    pub fn signal_shutdown_timeout(&self) -> Duration {
        Duration::from_millis(self.count(&table::SIGNAL_SHUTDOWN_TIMEOUT))
    }

    /// Returns the maximum size, in bytes, of a command's text in a log line.
    pub fn log_bytes_max(&self) -> usize {
        let bytes = self.count(&table::LOG_SIZE_MAX).saturating_mul(1024);
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    pub fn test_commands_enabled(&self) -> bool {
        self.hot.test_commands.load(Ordering::Relaxed)
    }

    /// Returns whether clients must declare a Stable API version.
    pub fn requires_api_version(&self) -> bool {
        self.hot.requires_api_version.load(Ordering::Relaxed)
    }

    /// Returns whether clients may declare Stable API version 2.
    pub fn accepts_api_version_2(&self) -> bool {
        self.flag(&table::ACCEPT_API_VERSION_2)
    }

    pub fn failpoints(&self) -> &Arc<FailPoints> {
        &self.failpoints
    }

    /// Returns the default for `allowDiskUse`.
    pub fn disk_use_by_default(&self) -> bool {
        self.hot.disk_use_by_default.load(Ordering::Relaxed)
    }

    /// Returns `automationServiceDescriptor` for `hello`, if it is set.
    pub fn automation_descriptor(&self) -> Option<String> {
        let text = self.get(table::AUTOMATION_DESCRIPTOR.name)?.as_str()?.to_owned();
        (!text.is_empty()).then_some(text)
    }
}

fn only_at_start(name: &str) -> CommandError {
    CommandError::illegal_operation(format!("not allowed to change [{name}] at runtime"))
}

fn unrecognized(name: &str) -> CommandError {
    CommandError::invalid_options(format!(
        "attempted to set unrecognized parameter [{name}], use help:true to see options "
    ))
}
