//! Server startup and shutdown.
//!
//! Startup order: logging, sockets, stores, clients. Shutdown order: stop accepting clients, wait
//! for running commands, flush the log, close the stores.

use crate::backup;
use crate::first_start;
use crate::host::ProcessHost;
use crate::migration;
use crate::replication::Replication;
use crate::single_node;
use quire_bson::{Bson, Document, ObjectId};
use quire_cli::repair;
use quire_clients::listener::{Acceptor, Listeners};
use quire_clients::registry::ConnectionRegistry;
use quire_clients::script_threads::ScriptThreads;
use quire_clients::traffic::Traffic;
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_config::exit::{ABRUPT, BAD_OPTIONS, NET_ERROR, UNCAUGHT};
use quire_config::{AccessMode, ClusterAuth, Net, ProfileMode, Settings, Tree};
use quire_consensus::{Retention, StartMode, establish_identity};
use quire_data_directory::directory::SEARCH_INDEXES;
use quire_data_directory::local_group;
use quire_data_directory::spill_files::SpillDirectory;
use quire_data_directory::standalone;
use quire_data_directory::stores::{self, Stores};
use quire_data_directory::{backup_repository, corruption, oplog_size};
use quire_execution::FailPointStateMachine;
use quire_http::console::ConsoleAccess;
use quire_http::history;
use quire_http::listener::{HttpLimits, HttpServer};
use quire_http::metrics::Metrics;
use quire_javascript::JavaScript;
use quire_logging::{Logging, audit_file, startup_log, terminal};
use quire_memory::MemoryBudget;
use quire_peers::Keys;
use quire_peers::key_file::KeyFile;
use quire_peers::member_client::{MemberCredential, MemberLogin};
use quire_privileges::MemberKeys;
use quire_process::exit::FatalError;
use quire_process::file_modes::{self, InheritedUmask};
use quire_process::shutdown::{Shutdown, Signals};
use quire_process::wall_clock::WallClock;
use quire_process::{fork, machine, request_memory};
use quire_query::scripts::ScriptEngine;
use quire_query::{DiskUse, Workspace};
use quire_replset::{HostPort, ReplicaSet};
use quire_request::operations::Stop;
use quire_security::access_control::AccessControl;
use quire_security::audit::{AuditEvent, AuditLog};
use quire_server_state::{Server, ServerParts};
use quire_telemetry::profiling::{Profiling, ProfilingLevel};
use quire_threads::background_tasks;
use quire_threads::client_probe::RuntimeProbe;
use quire_threads::compute_threads::ComputeThreads;
use quire_transport::tls::{TlsContext, keep_stapled, watch_expiry};
use std::fs::{File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};
use tokio::runtime::{Builder, Handle, Runtime};

/// How long a primary waits for another member to take over during shutdown.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a former primary keeps serving during shutdown. Drivers retry a write that a secondary
/// rejects, but not always one whose connection or handshake fails.
const HANDOVER_DRAIN: Duration = Duration::from_secs(1);

const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn serve(settings: Settings) -> Result<(), FatalError> {
    let started = Instant::now();
    // Restrict the umask before any thread can create a file that other users could read.
    let umask = file_modes::restrict_umask();
    let logging = startup_log::open(&settings.log)?;

    let runtime = start_runtime(
        Builder::new_multi_thread()
            .thread_name("worker")
            .max_blocking_threads(quire_threads::disk_waits::BLOCKING_THREADS_MAX),
    )?;
    let http_runtime =
        start_runtime(Builder::new_multi_thread().thread_name("http").worker_threads(1))?;

    let outcome =
        runtime.block_on(run(settings, logging.clone(), http_runtime.handle(), (started, umask)));
    if let Err(failure) = &outcome {
        tracing::error!(
            target: "CONTROL",
            id = 20557,
            ctx = "initandlisten",
            fatal = true,
            error = failure.message,
            "DBException in initAndListen, terminating"
        );
    }
    runtime.shutdown_timeout(LOG_FLUSH_TIMEOUT);
    http_runtime.shutdown_timeout(LOG_FLUSH_TIMEOUT);
    logging.flush(LOG_FLUSH_TIMEOUT);
    outcome
}

fn start_runtime(builder: &mut Builder) -> Result<Runtime, FatalError> {
    builder
        .enable_all()
        .thread_stack_size(quire_threads::compute_threads::STACK_BYTES)
        .build()
        .map_err(|error| FatalError::new(ABRUPT, format!("cannot start threads: {error}")))
}

async fn run(
    settings: Settings,
    logging: Arc<Logging>,
    http_runtime: &Handle,
    (started, umask): (Instant, InheritedUmask),
) -> Result<(), FatalError> {
    let emulated_version = emulated_version(&settings)?;
    terminal::print_version(&logging, &settings, emulated_version);
    startup_log::log_startup(&settings, emulated_version);
    if settings.storage.repair {
        // Run the repair before signal handlers are installed, so that a signal can abort it.
        return repair::run(&settings.storage);
    }
    let shutdown = Arc::new(Shutdown::default());
    let serving = Arc::new(OnceLock::new());
    install_signal_handlers(&shutdown, &logging, &serving)?;
    if settings.process.ends_with_input {
        let failed =
            |error| FatalError::new(ABRUPT, format!("cannot watch standard input: {error}"));
        shutdown.watch_stdin().map_err(failed)?;
    }
    let parameters = parameters(&settings, emulated_version)?;
    umask.change(parameters.umask());
    let keys = key_file(&settings)?;
    let audit_log = audit_file::open(&settings)?;
    let repository = settings.backup.as_ref().map(|it| backup_repository::open(&it.location, true));
    let backup = settings.backup.as_ref().zip(repository.transpose()?);
    let cluster_auth = settings.security.cluster_auth;
    let tls = TlsContext::open(settings.net.tls.as_ref(), &parameters, cluster_auth)?;
    let listeners = Listeners::bind(&settings.net).await?;
    let http_server = bind_http(&settings.net, tls.clone(), http_runtime).await?;
    let http_address = http_server.as_ref().and_then(|http_server| http_server.local_addr().ok());
    let mut server_info = server_info(&settings, emulated_version, listeners.port, started);
    let member = (keys.as_ref(), tls.clone());
    let (stores, replication) = open_stores(&settings, &parameters, &server_info, member)?;
    // A single-node server is writable from the start, unless its data belongs to a replica set.
    server_info.read_only = replication.is_none() && !stores.group.replica().is_writable();
    let host =
        process_host(&settings, &stores, (&logging, &shutdown), (keys.as_ref(), tls.clone()));
    let (traffic, connections) = (host.traffic.clone(), host.connections.clone());
    let connections_max = host.connections_max;
    let set = match &replication {
        Some(replication) => Some(replication.set.clone()),
        None => {
            single_node::set(&settings.single_node, &server_info, &stores, listeners.loopback())
        }
    };
    let workspace = workspace(&settings, &stores)?;
    let parts = server_parts(&settings, parameters, &stores, host, server_info, set, workspace)?;
    let access = access(&settings, keys.as_ref());
    let own_group = local_group::of_member(&settings.storage, replication.is_some())?;
    let backup_tasks = backup.map(|(settings, target)| backup::create(settings, target, &stores));
    let backup = backup_tasks.as_ref().map(|tasks| tasks.service.clone());
    let server = Arc::new(Server::new(ServerParts {
        access,
        audit_log,
        own_group,
        backup,
        search_directory: stores.directory.as_ref().map(|it| it.path().join(SEARCH_INDEXES)),
        ..parts
    }));
    let _ = serving.set(server.clone());
    single_node::initialise_cluster_time(&server).await;
    background_tasks::start(&server, &shutdown);
    if let Some(tasks) = &backup_tasks {
        backup::start(tasks, server.host().clone(), &shutdown).await;
    }
    if let Some(tls) = &tls {
        background_tasks::spawn(&shutdown, watch_expiry(tls.clone()));
        if server.parameters().ocsp_enabled() {
            background_tasks::spawn(
                &shutdown,
                keep_stapled(tls.clone(), server.failpoints().clone()),
            );
        }
    }
    if let Some(replication) = &replication {
        replication.serve(&server, &shutdown);
    }
    let console = ConsoleAccess::of(&settings.net, listeners.addresses(), tls.clone());
    if let Some(http_server) = http_server {
        serve_http(http_server, console.clone(), &server, &shutdown, &logging);
    }
    if settings.storage.queryable_backup.is_none() {
        let data = settings.storage.on_disk();
        first_start::initialise(&server, &shutdown, &settings.first_start, data).await?;
        migration::start(&server, &shutdown, data);
    }

    let probe = RuntimeProbe::new(Handle::current(), server.failpoints().clone());
    stores.group.replica().watch_clients(Box::new(probe));

    let port = listeners.port;
    let acceptor = Acceptor {
        server: server.clone(),
        traffic,
        connections,
        shutdown: shutdown.clone(),
        connections_max,
        quiet: settings.log.quiet,
        links: replication.as_ref().map(|replication| replication.links.clone()),
        script_threads: Arc::new(ScriptThreads::default()),
        tls: tls.clone(),
    };
    let acceptors = listeners.accept(&acceptor);
    if let Some(console) = &console {
        let _ = console.acceptor.set(acceptor);
    }
    startup_log::log_listening(port, tls.is_some());
    if let Some(replication) = &replication {
        replication.auto_initiate(&shutdown);
    }
    announce(&settings, &logging)?;
    let http = http_address.map(|bound| console.map_or(Ok(bound), |it| it.address(bound)));
    terminal::print_ready(&logging, &settings, port, http);
    tokio::select! {
        () = shutdown.started() => {}
        error = corruption::unrecoverable(&server, replication.is_some()) => return Err(error),
    }
    shut_down(&server, &shutdown, acceptors, replication.as_ref()).await?;
    if let Some(tasks) = backup_tasks {
        tasks.finish().await;
    }
    server.search().stop();
    drop(stores);
    Ok(())
}

async fn bind_http(
    net: &Net,
    tls: Option<Arc<TlsContext>>,
    http_runtime: &Handle,
) -> Result<Option<HttpServer>, FatalError> {
    let Some(address) = net.http_address else { return Ok(None) };
    let binding = http_runtime.spawn(HttpServer::bind(address, HttpLimits::default(), tls));
    let bound = binding.await.map_err(|error| FatalError::new(ABRUPT, error.to_string()))?;
    let failed = |error| {
        FatalError::new(NET_ERROR, format!("cannot listen on HTTP address {address}: {error}"))
    };
    bound.map(Some).map_err(failed)
}

fn open_stores(
    settings: &Settings,
    parameters: &Parameters,
    server_info: &ServerInfo,
    (keys, tls): (Option<&KeyFile>, Option<Arc<TlsContext>>),
) -> Result<(Stores, Option<Replication>), FatalError> {
    let mut replication = None;
    let keys = peer_link_keys(settings, keys);
    let points = parameters.test_commands_enabled().then(|| parameters.failpoints().clone());
    let clock = Arc::new(WallClock);
    let start_mode = if settings.replica_set.is_some() {
        StartMode::ReplicaSetMember
    } else {
        StartMode::Standalone
    };
    let storage = &settings.storage;
    if let Some(backup) = &storage.queryable_backup {
        return Ok((Stores::open_backup(storage, backup, clock)?, None));
    }
    let stores = Stores::open(storage, start_mode, clock, points.as_ref(), |log, machine| {
        let machine = match &points {
            Some(points) => Arc::new(FailPointStateMachine::new(machine, points.clone())),
            None => machine,
        };
        let Some(setting) = &settings.replica_set else {
            let retention = oplog_size::decide_single_node(&settings.oplog, storage.on_disk());
            return standalone::open(log, machine, retention);
        };
        let node = establish_identity(&*log, &*machine, start_mode, stores::new_node_id())?;
        let address = HostPort::new(server_info.host.clone(), server_info.port);
        let process = server_info.process;
        let member = Replication::new(setting, keys, tls, address, process, node, points.clone());
        let retention = match parameters.retained_entries() {
            Some(count) => Retention::Entries(count),
            None => oplog_size::decide(&settings.oplog, settings.storage.on_disk()),
        };
        replication.insert(member).join(log, machine, retention)
    })?;
    if let Some(directory) = &stores.directory {
        file_modes::restrict_data_files(directory.path(), parameters.umask());
    }
    if let Some(replication) = &replication {
        replication.attach_stores(&stores);
    }
    Ok((stores, replication))
}

/// Returns the keys for authenticating peer links, according to the cluster authentication mode.
fn peer_link_keys(settings: &Settings, keys: Option<&KeyFile>) -> Keys {
    let keys = keys.map_or(&[][..], KeyFile::keys);
    match (settings.security.cluster_auth, settings.security.access) {
        (ClusterAuth::X509, _) => Keys::new(&[]),
        (ClusterAuth::SendX509, _) | (_, AccessMode::Transition) => Keys::optional(keys),
        (_, AccessMode::Enforced | AccessMode::Open) => Keys::new(keys),
    }
}

fn process_host(
    settings: &Settings,
    stores: &Stores,
    (logging, shutdown): (&Arc<Logging>, &Arc<Shutdown>),
    (keys, tls): (Option<&KeyFile>, Option<Arc<TlsContext>>),
) -> ProcessHost {
    let wanted = u64::from(settings.net.max_incoming_connections);
    ProcessHost {
        logging: logging.clone(),
        shutdown: shutdown.clone(),
        traffic: Arc::new(Traffic::default()),
        connections: Arc::new(ConnectionRegistry::default()),
        connections_max: machine::connections_possible(wanted),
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
fn access(settings: &Settings, keys: Option<&KeyFile>) -> AccessControl {
    let is_enforced = settings.security.access == AccessMode::Enforced;
    let keys = keys.filter(|_| settings.security.cluster_auth != ClusterAuth::X509);
    AccessControl::new(is_enforced, MemberKeys::new(keys.map_or(&[], KeyFile::keys)))
}

fn workspace(settings: &Settings, stores: &Stores) -> Result<Workspace, FatalError> {
    let disk = match &stores.directory {
        None => DiskUse::NoDisk,
        Some(directory) => {
            let path = directory.path();
            let files = SpillDirectory::open(path, settings.spill_bytes).map_err(|error| {
                let path = path.display();
                FatalError::new(
                    UNCAUGHT,
                    format!("cannot create the directory for temporary files in {path}: {error}"),
                )
            })?;
            DiskUse::Allowed(Arc::new(files))
        }
    };
    Ok(Workspace { memory: Arc::new(request_memory::budget(settings)), disk })
}

/// Signals readiness: writes the PID file and, with `--fork`, notifies the parent process.
fn announce(settings: &Settings, logging: &Logging) -> Result<(), FatalError> {
    write_pid_file(settings)?;
    if fork::is_child() {
        // Flush the server log first: a script may read the file as soon as the parent process
        // exits.
        logging.flush(LOG_FLUSH_TIMEOUT);
        fork::announce_ready();
    }
    Ok(())
}

/// Shuts down: stops accepting clients, waits for running operations or interrupts them, and
/// flushes all data. In quiesce mode a replica set member keeps accepting connections while it
/// waits, and reports that it is shutting down.
async fn shut_down(
    server: &Arc<Server>,
    shutdown: &Shutdown,
    acceptors: Vec<tokio::task::JoinHandle<()>>,
    replication: Option<&Replication>,
) -> Result<(), FatalError> {
    if let Some(replication) = replication {
        let replica = server.groups().replicated().replica();
        let hands_over = replica.is_writable() && !replica.is_alone();
        // Step down while clients are still connected, so that they learn of the new primary
        // immediately.
        replication
            .set
            .step_down_for_shutdown(shutdown.grace_period().min(STEP_DOWN_TIMEOUT))
            .await;
        if hands_over {
            tokio::time::sleep(shutdown.grace_period().min(HANDOVER_DRAIN)).await;
        }
    }
    let since = Instant::now();
    server.topology().shut_down(shutdown.grace_period());
    if !(replication.is_some() && server.info().emulated_version.has(Behaviour::Quiesce)) {
        shutdown.stop_accepting();
    }
    while server.operations().count_active() > 0 && since.elapsed() < shutdown.grace_period() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    shutdown.stop_accepting();
    for acceptor in acceptors {
        let _ = acceptor.await;
    }
    server.operations().stop_all(Stop::ShuttingDown);
    let stopped = server.clone();
    let flush = move || {
        // Shut down all Raft groups. This waits for the group of the `local` database if it is
        // being opened, and prevents it from being opened later.
        stopped.groups().all_settled().try_for_each(|group| group.replica().shut_down())
    };
    match tokio::task::spawn_blocking(flush).await {
        Ok(Ok(())) => {}
        // A failed final flush loses no data: every acknowledged write is in the Raft log, which
        // the next startup replays.
        Ok(Err(fatal)) => tracing::error!(
            target: "STORAGE",
            id = 7_100_020,
            reason = fatal.reason,
            "The final flush of data to disk failed during shutdown; the next startup replays the \
             log"
        ),
        Err(error) => return Err(FatalError::new(ABRUPT, error.to_string())),
    }
    if let Some(replication) = replication {
        replication.links.close().await;
    }
    tracing::info!(
        target: "CONTROL",
        id = 23138,
        ctx = "SignalHandler",
        exitCode = 0,
        "Shutting down"
    );
    Ok(())
}

fn server_parts(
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

/// Server parameters that can also be set through dedicated settings.
const CONNECTIONS_OVERRIDE: &str = "maxIncomingConnectionsOverride";
const HIDE_CLIENT_DATA: &str = "redactClientLogData";

/// Parses the server parameters. Runs before anything is opened, so an invalid value has no side
/// effects.
fn parameters(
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
fn key_file(settings: &Settings) -> Result<Option<KeyFile>, FatalError> {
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

fn profiling(settings: &Settings) -> Profiling {
    let level = match settings.profiling.mode {
        ProfileMode::Off => ProfilingLevel::Off,
        ProfileMode::SlowOperations => ProfilingLevel::Slow,
        ProfileMode::All => ProfilingLevel::All,
    };
    let slow_millis = i64::from(settings.profiling.slow_operation_ms);
    Profiling::starting(slow_millis, level, settings.profiling.sample_rate)
}

fn emulated_version(settings: &Settings) -> Result<EmulatedVersion, FatalError> {
    let asked = &settings.emulate_version;
    EmulatedVersion::named(asked).ok_or_else(|| {
        let known = EmulatedVersion::names();
        FatalError::new(
            BAD_OPTIONS,
            format!("Bad value for compatibility.emulateVersion: {asked}; expected one of {known}"),
        )
    })
}

fn server_info(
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

/// Installs the signal handlers for shutdown and log rotation. Until then, a signal terminates the
/// process immediately.
fn install_signal_handlers(
    shutdown: &Arc<Shutdown>,
    logging: &Arc<Logging>,
    serving: &Arc<OnceLock<Arc<Server>>>,
) -> Result<(), FatalError> {
    use tokio::signal::unix::{SignalKind, signal};
    let failed = |error: std::io::Error| {
        FatalError::new(ABRUPT, format!("cannot install signal handlers: {error}"))
    };
    let ends = Signals::listen().map_err(failed)?;
    let watched = shutdown.clone();
    let (serving, audited) = (serving.clone(), serving.clone());
    // This closure runs when the first shutdown signal arrives. If the server has not started yet,
    // there are no operations to wait for.
    let grace_period = move || {
        let Some(server) = serving.get() else { return Duration::ZERO };
        server
            .security()
            .audit(None, AuditEvent { kind: "shutdown", param: Document::new(), result: 0 });
        server.parameters().signal_shutdown_timeout()
    };
    tokio::spawn(async move { watched.watch(ends, grace_period).await });
    let mut rotations = signal(SignalKind::user_defined1()).map_err(failed)?;
    let logging = logging.clone();
    tokio::spawn(async move {
        while rotations.recv().await.is_some() {
            let (logging, audited) = (logging.clone(), audited.clone());
            let rotate = move || {
                logging.rotate(LOG_FLUSH_TIMEOUT).map_err(|error| error.to_string())?;
                let audit_log = audited.get().and_then(|server| server.security().audit_log());
                audit_log.map_or(Ok(()), AuditLog::rotate)
            };
            let rotated = tokio::task::spawn_blocking(rotate).await;
            if let Ok(Err(error)) = rotated {
                tracing::error!(
                    target: "CONTROL",
                    id = 23168,
                    error,
                    "Log rotation failed"
                );
            }
        }
    });
    Ok(())
}

fn serve_http(
    http_server: HttpServer,
    console: Option<Arc<ConsoleAccess>>,
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    logging: &Arc<Logging>,
) {
    if let Ok(address) = http_server.local_addr() {
        tracing::info!(
            target: "NETWORK",
            id = 7_100_041,
            ctx = "listener",
            address = %address,
            "Serving health and metrics"
        );
    }
    if console.is_some() {
        background_tasks::spawn(shutdown, history::record_samples(server.clone()));
    }
    let metrics = Metrics {
        server: server.clone(),
        shutdown: shutdown.clone(),
        logging: logging.clone(),
        console,
        has_caught_up: false.into(),
    };
    let shutdown = shutdown.clone();
    let http_runtime = http_server.runtime.clone();
    http_runtime
        .spawn(http_server.serve(Arc::new(metrics), async move { shutdown.started().await }));
}

fn write_pid_file(settings: &Settings) -> Result<(), FatalError> {
    let Some(path) = &settings.process.pid_file else { return Ok(()) };
    let write = || {
        let mut file = File::create(path)?;
        // Make the PID file world-readable, because supervisors and monitoring run as other users.
        file.set_permissions(Permissions::from_mode(0o644))?;
        writeln!(file, "{}", std::process::id())
    };
    write().map_err(|error| {
        FatalError::new(ABRUPT, format!("cannot write {}: {error}", path.display()))
    })
}
