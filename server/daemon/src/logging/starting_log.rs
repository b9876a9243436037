//! The log at the start: opening it, and the lines that every start has.
//!
//! Owns those lines; harnesses and operators look for them, so their numbers are mongod's.

use crate::logging::{Component, Destination, FileOptions, Logging, Rotation};
use crate::process::exit::FatalError;
use crate::process::machine;
use quire_compat::persona::Persona;
use quire_config::exit::BAD_OPTIONS;
use quire_config::{
    AccessMode, LogDestination, LogRotation, Settings, StorageEngine, SystemLog, Warning,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Starts the log as the settings ask for it.
pub(crate) fn open(log: &SystemLog) -> Result<Arc<Logging>, FatalError> {
    let destination = match &log.destination {
        // The first process of --fork reads our standard output for one word only.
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
    let place = match &log.destination {
        LogDestination::Stdout => "standard output".to_owned(),
        LogDestination::File { path, .. } => path.display().to_string(),
    };
    let failed = |error: &dyn std::fmt::Display| {
        FatalError::new(BAD_OPTIONS, format!("Can't initialize the log at {place}: {error}"))
    };
    let logging = Logging::start(destination, log.verbosity).map_err(|e| failed(&e))?;
    logging.install().map_err(|e| failed(&e))?;
    for (path, level) in &log.components {
        if let Some(component) = Component::of_path(path) {
            logging.set_verbosity(component, Some(*level));
        }
    }
    log_panics();
    Ok(logging)
}

/// Panics since the start.
static DEFECTS: AtomicU64 = AtomicU64::new(0);

/// How often a defect of the server ended a task.
pub(crate) fn defects() -> u64 {
    DEFECTS.load(Ordering::Relaxed)
}

/// A panic ends one connection's task; its line must not be lost on a closed standard error.
fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        DEFECTS.fetch_add(1, Ordering::Relaxed);
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let backtrace = std::backtrace::Backtrace::force_capture();
        tracing::error!(
            target: "CONTROL",
            id = 7_100_050,
            panic = panic.payload_as_str().unwrap_or("unknown"),
            place,
            backtrace = %backtrace,
            "A defect of the server: a task ended by a panic"
        );
    }));
}

/// Tells what starts, how, and what of it the operator should know.
pub(crate) fn tell(settings: &Settings, persona: Persona) {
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
        "version": persona.version(),
        "gitVersion": crate::process::GIT_REVISION,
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
            "All data is kept in memory and is gone when the server stops"
        );
    }
}

/// Tuning that changes nothing is for whoever reads the log, and bothers no shell.
fn log_warning(warning: &Warning) {
    tracing::warn!(
        target: "CONTROL",
        id = 7_100_030,
        ctx = "initandlisten",
        warning = warning.text,
        "A setting has no effect here"
    );
}

/// Clients get in from now on.
pub(crate) fn tell_of_port(port: u16, encrypts: bool) {
    tracing::info!(
        target: "NETWORK",
        id = 23016,
        ctx = "listener",
        port,
        ssl = if encrypts { "on" } else { "off" },
        "Waiting for connections"
    );
}
