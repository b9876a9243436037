//! The life of the server process: starts logging, sockets, stores and clients, in that order, and
//! then waits for shutdown.

use crate::backup;
use crate::first_start;
use crate::http::{bind_http, serve_http};
use crate::migration;
use crate::parts;
use crate::replication::Replication;
use crate::shutdown::shut_down;
use crate::single_node;
use quire_bson::Document;
use quire_cli::repair;
use quire_clients::listener::{Acceptor, Listeners};
use quire_clients::script_threads::ScriptThreads;
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_config::exit::ABRUPT;
use quire_config::{AccessMode, ClusterAuth, Settings};
use quire_consensus::{Retention, StartMode, establish_identity};
use quire_data_directory::directory::SEARCH_INDEXES;
use quire_data_directory::local_group;
use quire_data_directory::standalone;
use quire_data_directory::stores::{self, Stores};
use quire_data_directory::{backup_repository, corruption, oplog_size};
use quire_execution::FailPointStateMachine;
use quire_http::console::ConsoleAccess;
use quire_logging::{Logging, audit_file, startup_log, terminal};
use quire_memory::MemoryBudget;
use quire_peers::Keys;
use quire_peers::key_file::KeyFile;
use quire_process::exit::FatalError;
use quire_process::file_modes::{self, InheritedUmask};
use quire_process::fork;
use quire_process::memory_limit;
use quire_process::shutdown::{Shutdown, Signals};
use quire_process::wall_clock::WallClock;
use quire_replset::HostPort;
use quire_security::audit::{AuditEvent, AuditLog};
use quire_server_state::{Server, ServerParts};
use quire_tasks::TaskSupervisor;
use quire_threads::background_tasks;
use quire_threads::client_probe::RuntimeProbe;
use quire_threads::resource_monitor;
use quire_threads::spare_workers::{self, SpareWorkers};
use quire_transport::tls::{TlsContext, keep_stapled, watch_expiry};
use std::fs::{File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};

const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a background task that is blocked, such as on an unreachable bucket, can delay the exit.
const TASK_STOP_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn serve(mut settings: Settings) -> Result<(), FatalError> {
    let started = Instant::now();
    // Restrict the umask before any thread can create a file that other users could read.
    let umask = file_modes::restrict_umask();
    let logging = startup_log::open(&settings.log)?;
    settings.storage.cache_bytes = memory_limit::cache_bytes(&settings);

    let runtime = start_runtime(
        spare_workers::runtime_builder()
            .thread_name("worker")
            .max_blocking_threads(quire_threads::disk_waits::BLOCKING_THREADS_MAX),
    )?;
    let http_runtime =
        start_runtime(Builder::new_multi_thread().thread_name("http").worker_threads(1))?;

    let spares = Arc::new(SpareWorkers::start(runtime.handle().clone()));
    let serving = run(settings, logging.clone(), http_runtime.handle(), &spares, started, umask);
    let outcome = runtime.block_on(serving);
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

    drop(spares);
    runtime.shutdown_timeout(LOG_FLUSH_TIMEOUT);
    http_runtime.shutdown_timeout(LOG_FLUSH_TIMEOUT);
    logging.finish(LOG_FLUSH_TIMEOUT);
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
    spares: &Arc<SpareWorkers>,
    started: Instant,
    umask: InheritedUmask,
) -> Result<(), FatalError> {
    let emulated_version = parts::emulated_version(&settings)?;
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

    // Check the settings and bind the ports first, so that a mistake leaves the data untouched.
    let parameters = parts::parameters(&settings, emulated_version)?;
    umask.change(parameters.umask());
    let keys = parts::key_file(&settings)?;
    let mut audit_log = audit_file::open(&settings)?;
    let repository =
        settings.backup.as_ref().map(|backup| backup_repository::open(&backup.location, true));
    let backup = settings.backup.as_ref().zip(repository.transpose()?);
    let cluster_auth = settings.security.cluster_auth;
    let tls = TlsContext::open(settings.net.tls.as_ref(), &parameters, cluster_auth)?;
    let listeners = Listeners::bind(&settings.net).await?;
    let http_server = bind_http(&settings.net, tls.clone(), http_runtime).await?;
    let http_address = http_server.as_ref().and_then(|http_server| http_server.local_addr().ok());

    // Open the data, and join the replica set.
    let tasks = Arc::new(TaskSupervisor::new(parameters.failpoints().clone()));
    let mut server_info = parts::server_info(&settings, emulated_version, listeners.port, started);
    let memory = parts::memory(&settings);
    let (stores, replication) = open_stores(
        &settings,
        &parameters,
        &server_info,
        &memory,
        &tasks,
        keys.as_ref(),
        tls.clone(),
    )?;
    // A single-node server is writable from the start, unless its data belongs to a replica set.
    server_info.read_only = replication.is_none() && !stores.group.replica().is_writable();

    // Assemble the state that commands use.
    let host =
        parts::process_host(&settings, &stores, &logging, &shutdown, keys.as_ref(), tls.clone());
    let traffic = host.traffic.clone();
    let connections = host.connections.clone();
    let connections_max = host.connections_max;
    let set = match &replication {
        Some(replication) => Some(replication.set.clone()),
        None => {
            single_node::set(&settings.single_node, &server_info, &stores, listeners.loopback())
        }
    };
    let workspace = parts::workspace(&settings, &stores, memory)?;
    if let Some(log) = &mut audit_log {
        parts::start_audit_queue(log, &settings, &stores, &logging)?;
    }
    let parts =
        parts::server_parts(&settings, parameters, &stores, host, server_info, set, workspace)?;
    let access = parts::access(&settings, keys.as_ref());
    let own_group = local_group::of_member(&settings.storage, replication.is_some())?;
    let backup_tasks = backup.map(|(settings, target)| backup::create(settings, target, &stores));
    let backup = backup_tasks.as_ref().map(|tasks| tasks.service.clone());
    let server = Arc::new(Server::new(ServerParts {
        tasks,
        access,
        audit_log,
        keyring: parts::keyring(&stores)?,
        own_group,
        backup,
        search_directory: stores.directory.as_ref().map(|data| data.path().join(SEARCH_INDEXES)),
        ..parts
    }));
    let _ = serving.set(server.clone());
    single_node::initialise_cluster_time(&server).await;

    // Start the background work.
    resource_monitor::start(&server, Arc::downgrade(spares))
        .map_err(|error| FatalError::new(ABRUPT, format!("cannot start threads: {error}")))?;
    background_tasks::start(&server);
    if let Some(tasks) = &backup_tasks {
        backup::start(tasks, &server).await;
    }
    if let Some(tls) = &tls {
        watch_expiry(server.tasks(), tls.clone());
        if server.parameters().ocsp_enabled() {
            keep_stapled(server.tasks(), tls.clone(), server.failpoints().clone());
        }
    }
    if let Some(replication) = &replication {
        replication.serve(&server);
    }

    let console = ConsoleAccess::of(&settings.net, listeners.addresses(), tls.clone());
    if let Some(http_server) = http_server {
        serve_http(http_server, console.clone(), &server, &shutdown, &logging)?;
    }

    // The first user and the init scripts precede the first client.
    if settings.storage.queryable_backup.is_none() {
        let data = settings.storage.on_disk();
        first_start::initialise(&server, &shutdown, &settings.first_start, data).await?;
        migration::start(&server, data);
    }

    let probe = RuntimeProbe::new(Handle::current(), server.failpoints().clone());
    stores.group.replica().watch_clients(Box::new(probe));

    // Accept clients, and report readiness.
    let port = listeners.port;
    let acceptor = Acceptor {
        server: server.clone(),
        traffic,
        connections,
        shutdown: shutdown.clone(),
        connections_max,
        lingering: Acceptor::lingering_quota(connections_max),
        quiet: settings.log.quiet,
        links: replication.as_ref().map(|replication| replication.links.clone()),
        script_threads: Arc::new(ScriptThreads::default()),
        tls: tls.clone(),
        pending_handshakes: Arc::default(),
        operator_places: Acceptor::operator_places(),
    };
    let acceptors = listeners.accept(&acceptor);
    if let Some(console) = &console {
        let _ = console.acceptor.set(acceptor);
    }
    startup_log::log_listening(port, tls.is_some());
    if let Some(replication) = &replication {
        replication.auto_initiate(server.tasks());
    }
    announce(&settings, &logging)?;
    let http =
        http_address.map(|bound| console.map_or(Ok(bound), |console| console.address(bound)));
    terminal::print_ready(&logging, &settings, port, http);

    tokio::select! {
        () = shutdown.started() => {}
        error = corruption::unrecoverable(&server, replication.is_some()) => return Err(error),
    }

    server.tasks().begin_shutdown();
    shut_down(&server, &shutdown, acceptors, replication.as_ref()).await?;
    if let Some(tasks) = backup_tasks {
        tasks.finish().await;
    }
    server.tasks().finish_shutdown(TASK_STOP_TIMEOUT);
    drop(stores);
    Ok(())
}

fn open_stores(
    settings: &Settings,
    parameters: &Parameters,
    server_info: &ServerInfo,
    memory: &Arc<MemoryBudget>,
    tasks: &TaskSupervisor,
    keys: Option<&KeyFile>,
    tls: Option<Arc<TlsContext>>,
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
        return Ok((Stores::open_backup(storage, backup, memory, clock)?, None));
    }

    let stores = Stores::open(
        storage,
        Some(memory),
        start_mode,
        clock,
        points.as_ref(),
        tasks,
        |log, machine| {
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
            let member =
                Replication::new(setting, keys, tls, address, process, node, points.clone());
            let retention = match parameters.retained_entries() {
                Some(count) => Retention::Entries(count),
                None => oplog_size::decide(&settings.oplog, settings.storage.on_disk()),
            };
            replication.insert(member).join(log, machine, retention)
        },
    )?;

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

/// Installs the signal handlers for shutdown and log rotation. Until then, a signal terminates the
/// process immediately.
fn install_signal_handlers(
    shutdown: &Arc<Shutdown>,
    logging: &Arc<Logging>,
    serving: &Arc<OnceLock<Arc<Server>>>,
) -> Result<(), FatalError> {
    let failed = |error: std::io::Error| {
        FatalError::new(ABRUPT, format!("cannot install signal handlers: {error}"))
    };

    let ends = Signals::listen().map_err(failed)?;
    let watched = shutdown.clone();
    let audited = serving.clone();
    let serving = serving.clone();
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
            let logging = logging.clone();
            let audited = audited.clone();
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
