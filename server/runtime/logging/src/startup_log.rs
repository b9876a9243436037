//! Logging at startup: opens the server log, installs the panic hook and writes the startup
//! messages.
//!
//! Each message has the same numeric `id` as in mongod, because tools and operators search for it.

use crate::{Component, Destination, FileOptions, Logging, Rotation, terminal};
use quire_compat::emulated_version::EmulatedVersion;
use quire_config::exit::BAD_OPTIONS;
use quire_config::{
    AccessMode, LogDestination, LogRotation, Settings, StorageEngine, SystemLog, Warning,
};
use quire_process::exit::FatalError;
use quire_process::machine;
use std::backtrace::Backtrace;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Starts logging according to the `systemLog` settings.
pub fn open(log: &SystemLog) -> Result<Arc<Logging>, FatalError> {
    let destination = match &log.destination {
        LogDestination::Stdout if terminal::is_plain(log) => Destination::Terminal,
        // With `--fork`, the parent process reads standard output only for the readiness signal.
        LogDestination::Stdout => Destination::Stdout,
        LogDestination::File { path, append, rotation } => Destination::File(FileOptions {
            path: path.clone(),
            append: *append,
            rotation: match rotation {
                LogRotation::Rename => Rotation::Rename,
                LogRotation::Reopen => Rotation::Reopen,
            },
        }),
    };
    let destination_name = match &log.destination {
        LogDestination::Stdout => "standard output".to_owned(),
        LogDestination::File { path, .. } => path.display().to_string(),
    };
    let failed = |error: &dyn std::fmt::Display| {
        FatalError::new(
            BAD_OPTIONS,
            format!("Can't initialize the log at {destination_name}: {error}"),
        )
    };
    let logging = Logging::start(destination, log.verbosity).map_err(|e| failed(&e))?;
    logging.install().map_err(|e| failed(&e))?;
    for (path, level) in &log.components {
        if let Some(component) = Component::of_path(path) {
            logging.set_verbosity(component, Some(*level));
        }
    }
    log_panics(logging.clone());
    Ok(logging)
}

const PANIC_FLUSH_TIMEOUT: Duration = Duration::from_millis(100);

/// After this many panics, backtraces are logged exponentially less often.
const PANICS_WITH_BACKTRACE: u64 = 16;

static PANICS: AtomicU64 = AtomicU64::new(0);

/// Returns the number of panics since startup.
pub fn panic_count() -> u64 {
    PANICS.load(Ordering::Relaxed)
}

/// Installs a hook that writes panics to the server log. A panic ends only one task and could
/// otherwise go unnoticed, since standard error may be closed.
fn log_panics(logging: Arc<Logging>) {
    std::panic::set_hook(Box::new(move |panic| {
        let count = PANICS.fetch_add(1, Ordering::Relaxed) + 1;
        let location = panic.location().map(ToString::to_string).unwrap_or_default();

        // A backtrace is slow and long, and a client that has found a panic can repeat it.
        let backtrace = match count <= PANICS_WITH_BACKTRACE || count.is_power_of_two() {
            true => Backtrace::force_capture(),
            false => Backtrace::disabled(),
        };
        tracing::error!(
            target: "CONTROL",
            id = 7_100_050,
            panic = panic.payload_as_str().unwrap_or("unknown"),
            location,
            backtrace = %backtrace,
            "Internal error: a task panicked"
        );
        // The process may abort next.
        logging.flush(PANIC_FLUSH_TIMEOUT);
    }));
}

/// Logs the process information, build information, options and startup warnings.
pub fn log_startup(settings: &Settings, emulated_version: EmulatedVersion) {
    let ctx = "initandlisten";
    tracing::info!(
        target: "CONTROL",
        id = 4615611,
        ctx,
        pid = std::process::id(),
        port = settings.net.port,
        dbPath = %settings.storage.db_path.display(),
        architecture = "64-bit",
        host = machine::host_name(),
        "MongoDB starting"
    );
    let build_info = serde_json::json!({
        "version": emulated_version.version(),
        "gitVersion": quire_process::GIT_REVISION,
        "modules": [],
        "allocator": "system",
        "environment": { "distarch": std::env::consts::ARCH, "target_arch": std::env::consts::ARCH },
        "quire": env!("CARGO_PKG_VERSION"),
    });
    tracing::info!(target: "CONTROL", id = 23403, ctx, json.buildInfo = %build_info, "Build Info");
    tracing::info!(
        target: "CONTROL",
        id = 21951,
        ctx,
        json.options = %settings.parsed,
        "Options set by command line"
    );
    for warning in &settings.warnings {
        log_warning(warning);
    }
    if settings.security.access != AccessMode::Enforced {
        tracing::warn!(
            target: "CONTROL",
            id = 22120,
            ctx,
            tag = "startupWarnings",
            "Access control is not enabled for the database. Read and write access to data and \
             configuration is unrestricted"
        );
    }
    if settings.storage.engine != StorageEngine::WiredTiger {
        tracing::warn!(
            target: "STORAGE",
            id = 7_100_031,
            ctx,
            tag = "startupWarnings",
            "Using in-memory storage: all data is lost when the server stops"
        );
    }
}

/// Logs a warning about an ignored setting, without the `startupWarnings` tag so that shells do not
/// display it.
fn log_warning(warning: &Warning) {
    tracing::warn!(
        target: "CONTROL",
        id = 7_100_030,
        ctx = "initandlisten",
        warning = warning.text,
        "A setting is accepted for compatibility but has no effect"
    );
}

pub fn log_listening(port: u16, encrypts: bool) {
    tracing::info!(
        target: "NETWORK",
        id = 23016,
        ctx = "listener",
        port,
        ssl = if encrypts { "on" } else { "off" },
        "Waiting for connections"
    );
}
