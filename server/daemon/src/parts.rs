//! Builds the server's parts from the settings.

use crate::host::ProcessHost;
use quire_allocator::jemalloc::release_free_pages;
use quire_bson::{Bson, Document, ObjectId};
use quire_clients::registry::ConnectionRegistry;
use quire_clients::traffic::Traffic;
use quire_compat::emulated_version::EmulatedVersion;
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_config::exit::{ABRUPT, BAD_OPTIONS, UNCAUGHT};
use quire_config::{AccessMode, AuditDestination, ClusterAuth, ProfileMode, Settings, Tree};
use quire_data_directory::spill_files::{AUDIT_DIRECTORY, QUERY_DIRECTORY, SpillDirectory};
use quire_data_directory::stores::Stores;
use quire_javascript::JavaScript;
use quire_logging::{Logging, audit_file};
use quire_memory::MemoryBudget;
use quire_peers::key_file::KeyFile;
use quire_peers::member_client::{MemberCredential, MemberLogin};
use quire_privileges::MemberKeys;
use quire_process::exit::FatalError;
use quire_process::shutdown::Shutdown;
use quire_process::{machine, memory_limit};
use quire_query::scripts::ScriptEngine;
use quire_query::spill::SpillStore;
use quire_query::{DiskUse, Workspace};
use quire_replset::ReplicaSet;
use quire_security::access_control::AccessControl;
use quire_security::audit::AuditLog;
use quire_security::secrets::Keyring;
use quire_server_state::ServerParts;
use quire_telemetry::profiling::{Profiling, ProfilingLevel};
use quire_threads::compute_threads::ComputeThreads;
use quire_transport::tls::TlsContext;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

/// Server parameters that can also be set through dedicated settings.
const CONNECTIONS_OVERRIDE: &str = "maxIncomingConnectionsOverride";
const HIDE_CLIENT_DATA: &str = "redactClientLogData";

pub(crate) fn emulated_version(settings: &Settings) -> Result<EmulatedVersion, FatalError> {
    let asked = &settings.emulate_version;
    EmulatedVersion::named(asked).ok_or_else(|| {
        let known = EmulatedVersion::names();
        FatalError::new(
            BAD_OPTIONS,
            format!("Bad value for compatibility.emulateVersion: {asked}; expected one of {known}"),
        )
    })
}

/// Parses the server parameters. Runs before anything is opened, so an invalid value has no side
/// effects.
pub(crate) fn parameters(
    settings: &Settings,
    emulated_version: EmulatedVersion,
) -> Result<Parameters, FatalError> {
    let mut values = settings.parameters.clone();
    if !settings.net.connections_override.is_empty() {
        let ranges = serde_json::json!({ "ranges": settings.net.connections_override });
        values.entry(CONNECTIONS_OVERRIDE.to_owned()).or_insert_with(|| ranges.to_string());
    }
    if settings.security.redacts_client_data {
        values.entry(HIDE_CLIENT_DATA.to_owned()).or_insert_with(|| true.to_string());
    }

    let parameters = Parameters::new(emulated_version, &values)
        .map_err(|error| FatalError::new(BAD_OPTIONS, error.message().to_owned()))?;
    for warning in parameters.warnings() {
        tracing::warn!(
            target: "CONTROL",
            id = 7_100_034,
            ctx = "initandlisten",
            tag = "startupWarnings",
            "{warning}"
        );
    }
    Ok(parameters)
}

/// Loads the keys for authentication between members from the key file or the inline key.
pub(crate) fn key_file(settings: &Settings) -> Result<Option<KeyFile>, FatalError> {
    let security = &settings.security;
    let read = match (&security.key_file, &security.key) {
        (Some(path), _) => KeyFile::read(path)?,
        (None, Some(key)) => KeyFile::of_text(key.reveal())?,
        (None, None) => return Ok(None),
    };
    let keys = read.keys().len();
    tracing::info!(target: "ACCESS", id = 7_100_039, ctx = "initandlisten", keys, "Loaded the key file");
    Ok(Some(read))
}

pub(crate) fn server_info(
    settings: &Settings,
    emulated_version: EmulatedVersion,
    port: u16,
    started: Instant,
) -> ServerInfo {
    let name = |compressor: &quire_config::CompressorName| match compressor {
        quire_config::CompressorName::Noop => "noop",
        quire_config::CompressorName::Snappy => "snappy",
        quire_config::CompressorName::Zlib => "zlib",
        quire_config::CompressorName::Zstd => "zstd",
    };
    ServerInfo {
        emulated_version,
        host: machine::host_name(),
        port,
        process: ObjectId::new(),
        process_id: std::process::id(),
        started,
        started_at: SystemTime::now(),
        argv: settings.argv.clone(),
        parsed: document(&settings.parsed),
        storage_engine: settings.storage.engine.name(),
        git_revision: quire_process::GIT_REVISION,
        compressors: settings.net.compressors.iter().map(name).collect(),
        read_only: false,
    }
}

fn document(tree: &Tree) -> Document {
    match value(tree) {
        Bson::Document(doc) => doc,
        _ => Document::new(),
    }
}

fn value(tree: &Tree) -> Bson {
    match tree {
        Tree::Null => Bson::Null,
        Tree::Bool(flag) => Bson::Boolean(*flag),
        Tree::Number(number) => match number.as_i64() {
            Some(n) => i32::try_from(n).map_or(Bson::Int64(n), Bson::Int32),
            None => Bson::Double(number.as_f64().unwrap_or(0.0)),
        },
        Tree::String(text) => Bson::String(text.clone()),
        Tree::Array(items) => Bson::Array(items.iter().map(value).collect()),
        Tree::Object(fields) => {
            Bson::Document(fields.iter().map(|(key, field)| (key.clone(), value(field))).collect())
        }
    }
}

pub(crate) fn process_host(
    settings: &Settings,
    stores: &Stores,
    logging: &Arc<Logging>,
    shutdown: &Arc<Shutdown>,
    keys: Option<&KeyFile>,
    tls: Option<Arc<TlsContext>>,
) -> ProcessHost {
    let wanted = u64::from(settings.net.max_incoming_connections);
    ProcessHost {
        logging: logging.clone(),
        shutdown: shutdown.clone(),
        traffic: Arc::new(Traffic::default()),
        connections: Arc::new(ConnectionRegistry::default()),
        connections_max: machine::connections_possible(
            wanted.min(memory_limit::connections_max(settings)),
        ),
        data: stores.directory.as_ref().map(|directory| directory.path().to_owned()),
        tls,
        login: login(settings, keys),
    }
}

/// Returns the credentials with which this member authenticates to other members.
fn login(settings: &Settings, keys: Option<&KeyFile>) -> Option<MemberLogin> {
    let proof = match settings.security.cluster_auth.needs_certificates() {
        true => MemberCredential::Certificate,
        false => MemberCredential::Key(keys?.keys().first()?.clone()),
    };
    let is_optional = settings.security.access == AccessMode::Transition;
    Some(MemberLogin { proof, is_optional })
}

/// Builds the access control state: whether clients must authenticate, and the member keys.
pub(crate) fn access(settings: &Settings, keys: Option<&KeyFile>) -> AccessControl {
    let is_enforced = settings.security.access == AccessMode::Enforced;
    let keys = keys.filter(|_| settings.security.cluster_auth != ClusterAuth::X509);
    AccessControl::new(is_enforced, MemberKeys::new(keys.map_or(&[], KeyFile::keys)))
}

pub(crate) fn keyring(stores: &Stores) -> Result<Keyring, FatalError> {
    let Some(directory) = &stores.directory else { return Ok(Keyring::default()) };
    Keyring::open(directory.path()).map_err(|error| {
        let path = directory.path().display();
        FatalError::new(UNCAUGHT, format!("cannot read the keyring in {path}: {error}"))
    })
}

pub(crate) fn workspace(
    settings: &Settings,
    stores: &Stores,
    memory: Arc<MemoryBudget>,
) -> Result<Workspace, FatalError> {
    let files = spill_store(settings, stores, QUERY_DIRECTORY)?;
    Ok(Workspace { memory, disk: files.map_or(DiskUse::NoDisk, DiskUse::Allowed) })
}

/// Starts the queue of the audit log, if its destination is the console.
pub(crate) fn start_audit_queue(
    log: &mut AuditLog,
    settings: &Settings,
    stores: &Stores,
    logging: &Logging,
) -> Result<(), FatalError> {
    let destination = settings.audit.as_ref().map(|audit| &audit.destination);
    if !matches!(destination, Some(AuditDestination::Console)) {
        return Ok(());
    }

    let queue = log.start_queue(spill_store(settings, stores, AUDIT_DIRECTORY)?);
    audit_file::start_console(queue, logging)
        .map_err(|error| FatalError::new(ABRUPT, format!("cannot start threads: {error}")))
}

/// Opens a subdirectory for spill files, unless the server has no data directory.
fn spill_store(
    settings: &Settings,
    stores: &Stores,
    subdirectory: &str,
) -> Result<Option<Arc<dyn SpillStore>>, FatalError> {
    let Some(directory) = &stores.directory else { return Ok(None) };
    let path = directory.path().join(subdirectory);
    let files = SpillDirectory::open(&path, settings.spill_bytes).map_err(|error| {
        let path = path.display();
        FatalError::new(UNCAUGHT, format!("cannot create {path} for temporary files: {error}"))
    })?;
    Ok(Some(Arc::new(files)))
}

pub(crate) fn memory(settings: &Settings) -> Arc<MemoryBudget> {
    memory_limit::warn_of_oversized_shares(settings);
    Arc::new(memory_limit::budget(settings, release_free_pages))
}

pub(crate) fn server_parts(
    settings: &Settings,
    parameters: Parameters,
    stores: &Stores,
    host: ProcessHost,
    server_info: ServerInfo,
    replica_set: Option<Arc<ReplicaSet>>,
    workspace: Workspace,
) -> Result<ServerParts, FatalError> {
    let compute_threads = ComputeThreads::start()
        .map_err(|error| FatalError::new(ABRUPT, format!("cannot start threads: {error}")))?;
    let script_engine = script_engine(settings, &workspace.memory);
    let commands = quire_dispatch::registry();
    Ok(ServerParts {
        compute_pool: Arc::new(compute_threads),
        profiling: profiling(settings),
        workspace,
        script_engine,
        replica_set,
        ..ServerParts::new(commands, stores.group.clone(), Arc::new(host), server_info, parameters)
    })
}

/// Returns the JavaScript engine, or `None` if server-side scripting is disabled.
fn script_engine(settings: &Settings, memory: &Arc<MemoryBudget>) -> Option<Arc<dyn ScriptEngine>> {
    let memory = memory.clone();
    settings
        .security
        .javascript
        .then(|| Arc::new(JavaScript::sandboxed(memory)) as Arc<dyn ScriptEngine>)
}

fn profiling(settings: &Settings) -> Profiling {
    let level = match settings.profiling.mode {
        ProfileMode::Off => ProfilingLevel::Off,
        ProfileMode::SlowOperations => ProfilingLevel::Slow,
        ProfileMode::All => ProfilingLevel::All,
    };
    let slow_millis = i64::from(settings.profiling.slow_operation_ms);
    Profiling::starting(slow_millis, level, settings.profiling.sample_rate)
}
