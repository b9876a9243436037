//! Constructs the server's components and connects them.

use crate::command::CommandRegistry;
use quire_backup::BackupService;
use quire_bson::ObjectId;
use quire_change_streams::ChangeFeed;
use quire_compat::emulated_version::Behaviour;
use quire_compat::parameters::Parameters;
use quire_compat::server_info::ServerInfo;
use quire_execution::index_build::IndexBuildRegistry;
use quire_execution::{IdentitySource, TemporaryCollections};
use quire_failpoints::{AppNameFilter, FailPoints};
use quire_groups::commit_quorums::CommitQuorums;
use quire_groups::{GroupRouter, LocalGroup, RaftGroup, Topology};
use quire_query::Workspace;
use quire_query::scripts::ScriptEngine;
use quire_replset::ReplicaSet;
use quire_replset::set::PeerNotice;
use quire_request::adjustable_clock::ClockSetting;
use quire_request::compute_pool::{ComputePool, InlineComputePool};
use quire_request::host::Host;
use quire_request::ingress::{ConnectionVerdict, Ingress};
use quire_request::operations::{Operation, Operations};
use quire_request::query_randomness::QueryRandomness;
use quire_search::{SearchDirectory, SearchService};
use quire_security::SecurityState;
use quire_security::access_control::{AccessControl, LoginOperations};
use quire_security::audit::AuditLog;
use quire_security::secrets::{Keyring, Secrets};
use quire_tasks::TaskSupervisor;
use quire_telemetry::counters::Counters;
use quire_telemetry::profiling::Profiling;
use quire_telemetry::query_stats::QueryStats;
use quire_transactions::TransactionManager;
use quire_transactions::cursors::Cursors;
use quire_transactions::sessions::{SessionChanges, Sessions};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const SLOW_MILLIS: u64 = 100;

/// The components and settings from which a [`Server`] is built, supplied by the daemon or by a
/// test.
pub struct ServerParts {
    pub commands: &'static CommandRegistry,
    pub group: RaftGroup,
    /// The unreplicated store for a replica set member's `local` database; `None` if `local` is
    /// stored like any other database.
    pub own_group: Option<LocalGroup>,
    /// The replica set, possibly single-node; `None` on a standalone.
    pub replica_set: Option<Arc<ReplicaSet>>,
    pub host: Arc<dyn Host>,
    pub info: ServerInfo,
    pub tasks: Arc<TaskSupervisor>,
    pub parameters: Parameters,
    pub compute_pool: Arc<dyn ComputePool>,
    pub workspace: Workspace,
    pub script_engine: Option<Arc<dyn ScriptEngine>>,
    pub access: AccessControl,
    pub audit_log: Option<AuditLog>,
    pub keyring: Keyring,
    pub profiling: Profiling,
    pub backup: Option<Arc<BackupService>>,
    /// `None` keeps search indexes in memory.
    pub search_directory: Option<std::path::PathBuf>,
}

impl ServerParts {
    /// Returns the defaults for a standalone server: no compute thread pool, access control,
    /// auditing, scripts or temporary files.
    pub fn new(
        commands: &'static CommandRegistry,
        group: RaftGroup,
        host: Arc<dyn Host>,
        info: ServerInfo,
        parameters: Parameters,
    ) -> ServerParts {
        ServerParts {
            commands,
            group,
            own_group: None,
            replica_set: None,
            host,
            info,
            tasks: Arc::new(TaskSupervisor::new(parameters.failpoints().clone())),
            parameters,
            compute_pool: Arc::new(InlineComputePool),
            workspace: Workspace::default(),
            script_engine: None,
            access: AccessControl::default(),
            audit_log: None,
            keyring: Keyring::default(),
            profiling: Profiling::new(SLOW_MILLIS),
            backup: None,
            search_directory: None,
        }
    }
}

/// A running server, shared by all connections.
pub struct Server {
    commands: &'static CommandRegistry,
    groups: Arc<GroupRouter>,
    host: Arc<dyn Host>,
    info: ServerInfo,
    tasks: Arc<TaskSupervisor>,
    parameters: Arc<Parameters>,
    compute_pool: Arc<dyn ComputePool>,
    workspace: Workspace,
    script_engine: Option<Arc<dyn ScriptEngine>>,
    security: Arc<SecurityState>,
    secrets: Secrets,
    ingress: Ingress,
    operations: Arc<Operations>,
    cursors: Cursors,
    sessions: Sessions,
    transactions: TransactionManager,
    changes: Arc<ChangeFeed>,
    counters: Arc<Counters>,
    profiling: Profiling,
    query_stats: Arc<QueryStats>,
    query_randomness: QueryRandomness,
    index_builds: IndexBuildRegistry,
    commit_quorums: CommitQuorums,
    temporaries: TemporaryCollections,
    backup: Option<Arc<BackupService>>,
    search: Arc<SearchService>,
}

impl Server {
    pub fn new(parts: ServerParts) -> Server {
        let ServerParts { host, info, workspace, .. } = parts;
        let topology = Topology::new(info.process);
        let groups = Arc::new(GroupRouter::new(
            parts.group,
            parts.own_group,
            parts.replica_set,
            info.read_only,
            topology,
        ));
        let parameters = Arc::new(parts.parameters);
        let counters = Arc::new(Counters::default());
        let operations = Arc::new(Operations::default());
        let login_operations = LoginOperations {
            registry: operations.clone(),
            pool: parts.compute_pool.clone(),
            memory: workspace.memory.clone(),
            host: host.clone(),
        };
        let security = SecurityState::new(
            parts.access,
            parts.audit_log,
            groups.clone(),
            parameters.clone(),
            host.clone(),
            login_operations,
            info.process,
        );
        let secrets = Secrets::new(parts.keyring, groups.clone(), host.clone());
        let transactions = TransactionManager::new(
            groups.clone(),
            parameters.clone(),
            host.clone(),
            counters.clone(),
            workspace.memory.clone(),
        );
        let documents = groups.replicated().documents.clone();
        let memory_limit = workspace.memory.process.limit_bytes();
        let sessions = Sessions::new(parameters.sessions_max(), memory_limit);
        let search_directory = parts.search_directory.map(|path| {
            let host = host.clone();
            let spare_bytes = move || host.disk().map_or(u64::MAX, |disk| disk.spare_bytes());
            SearchDirectory { path, spare_bytes: Arc::new(spare_bytes) }
        });
        let search = SearchService::new(documents, search_directory, memory_limit, {
            let parameters = parameters.clone();
            move || parameters.search_enabled()
        });
        Server {
            search: Arc::new(search),
            commands: parts.commands,
            changes: Arc::new(ChangeFeed::new(groups.replicated().replica().log().clone())),
            groups,
            host,
            info,
            tasks: parts.tasks,
            parameters,
            compute_pool: parts.compute_pool,
            workspace,
            script_engine: parts.script_engine,
            security: Arc::new(security),
            secrets,
            ingress: Ingress::default(),
            operations,
            cursors: Cursors::default(),
            sessions,
            transactions,
            counters,
            profiling: parts.profiling,
            query_stats: Arc::default(),
            query_randomness: QueryRandomness::default(),
            index_builds: IndexBuildRegistry::default(),
            commit_quorums: CommitQuorums::default(),
            temporaries: TemporaryCollections::default(),
            backup: parts.backup,
        }
    }

    pub fn commands(&self) -> &'static CommandRegistry {
        self.commands
    }

    pub fn groups(&self) -> &GroupRouter {
        &self.groups
    }

    pub fn host(&self) -> &Arc<dyn Host> {
        &self.host
    }

    pub fn info(&self) -> &ServerInfo {
        &self.info
    }

    /// The supervisor of the background tasks.
    pub fn tasks(&self) -> &Arc<TaskSupervisor> {
        &self.tasks
    }

    pub fn parameters(&self) -> &Parameters {
        &self.parameters
    }

    /// The thread pool for CPU-intensive requests.
    pub fn compute_pool(&self) -> &Arc<dyn ComputePool> {
        &self.compute_pool
    }

    /// The memory budget and spill storage shared by all requests.
    pub fn workspace(&self) -> &Workspace {
        &self.workspace
    }

    /// The JavaScript engine; `None` if scripting is disabled.
    pub fn script_engine(&self) -> Option<&Arc<dyn ScriptEngine>> {
        self.script_engine.as_ref()
    }

    pub fn security(&self) -> &Arc<SecurityState> {
        &self.security
    }

    pub fn secrets(&self) -> &Secrets {
        &self.secrets
    }

    pub fn ingress(&self) -> &Ingress {
        &self.ingress
    }

    pub fn operations(&self) -> &Arc<Operations> {
        &self.operations
    }

    pub fn cursors(&self) -> &Cursors {
        &self.cursors
    }

    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    pub fn transactions(&self) -> &TransactionManager {
        &self.transactions
    }

    pub fn changes(&self) -> &Arc<ChangeFeed> {
        &self.changes
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    pub fn profiling(&self) -> &Profiling {
        &self.profiling
    }

    pub fn query_stats(&self) -> &Arc<QueryStats> {
        &self.query_stats
    }

    pub fn query_randomness(&self) -> &QueryRandomness {
        &self.query_randomness
    }

    pub fn index_builds(&self) -> &IndexBuildRegistry {
        &self.index_builds
    }

    pub fn commit_quorums(&self) -> &CommitQuorums {
        &self.commit_quorums
    }

    /// Returns the registry of temporary collections that running operations are still writing to.
    pub fn temporaries(&self) -> &TemporaryCollections {
        &self.temporaries
    }

    pub fn search(&self) -> &Arc<SearchService> {
        &self.search
    }

    /// The continuous backup; `None` without `--backupUrl`.
    pub fn backup(&self) -> Option<&Arc<BackupService>> {
        self.backup.as_ref()
    }

    /// The replica set of this server, which may have a single node; `None` on a standalone.
    pub fn replica_set(&self) -> Option<&Arc<ReplicaSet>> {
        self.groups.replica_set()
    }

    pub fn topology(&self) -> &Topology {
        self.groups.topology()
    }

    pub fn failpoints(&self) -> &Arc<FailPoints> {
        self.parameters.failpoints()
    }

    pub fn now_millis(&self) -> i64 {
        self.host.now_millis()
    }

    pub fn admit_connection(&self, remote: Option<SocketAddr>) -> ConnectionVerdict {
        self.ingress.connect(&self.parameters, remote.map(|remote| remote.ip()))
    }

    /// Handles a replica set topology change: wakes `hello` waiters, and interrupts writes unless
    /// this member is primary.
    pub fn on_topology_change(&self) {
        self.topology().change();
        if !self.groups.leads() {
            self.operations.stop_writes(false);
        }
    }

    /// Interrupts running writes because this member has stopped accepting them.
    pub fn stepped_down(&self) {
        self.operations.stop_writes(self.groups.leads());
    }

    /// Handles losing leadership to another member. An explicit step-down does its own cleanup.
    pub fn deposed(&self) {
        if self.info.emulated_version.has(Behaviour::CloseOnStepDown) {
            self.host.close_connections(&|client| !client.is_internal());
        }
    }

    /// Handles another member's report of snapshot reads or active sessions.
    pub fn on_peer_notice(&self, notice: PeerNotice) {
        match notice {
            PeerNotice::SnapshotReads | PeerNotice::SnapshotPinned(_) => {
                let history = &self.groups.replicated().history;
                history.set_window(self.parameters.snapshot_window_seconds());
                let retained = match notice {
                    PeerNotice::SnapshotPinned(at) => {
                        history.pin_remote(quire_log::Timestamp::new(at.time, at.increment))
                    }
                    _ => history.note_read(),
                };
                if let Err(error) = retained {
                    tracing::warn!(
                        target: "STORAGE",
                        id = 7_100_070,
                        error = %error,
                        "Failed to retain a storage snapshot for reads with read concern \
                         'snapshot'"
                    );
                }
            }
            // Only the primary records sessions. After a step-down, the peer reports them again to
            // the new primary.
            PeerNotice::Sessions(uses) if self.groups.accepts_writes() => {
                self.sessions.merge_remote(&SessionChanges::from(uses));
            }
            PeerNotice::Sessions(_) => {}
            PeerNotice::SecretKey(key) => self.secrets.on_key_received(key),
            PeerNotice::SecretKeyRequest(id) => self.secrets.on_key_requested(&id),
        }
    }

    /// Applies `maxTimeMS` to an operation, subject to the `maxTimeNeverTimeOut` and
    /// `maxTimeAlwaysTimeOut` fail points.
    pub fn limit(&self, operation: &Operation, limit: Duration) {
        let concerned = |whose: &AppNameFilter| whose.includes(operation.client.app_name());
        if self.failpoints().max_time_never_time_out.enter_if(concerned).is_some() {
            return;
        }
        let over = self.failpoints().max_time_always_time_out.enter_if(concerned).is_some();
        operation.limit_to(if over { Duration::ZERO } else { limit });
    }

    /// Applies the `quireRefuseAllocation` fail point to a new operation.
    pub fn inject_refused_allocation(&self, operation: &Operation) {
        let point = &self.failpoints().quire_refuse_allocation;
        let app_name = || operation.client.app_name();
        if let Some(fault) = point.enter_if(|fault| fault.clients.includes(app_name())) {
            operation.refuse_allocations_after(fault.after_checks);
        }
    }

    /// Expires idle cursors and sessions.
    pub fn expire_idle(&self) {
        self.groups.replicated().history.set_window(self.parameters.snapshot_window_seconds());
        let those_of_sessions = self.parameters.session_cursors_time_out();
        self.cursors.expire(self.parameters.cursor_timeout(), those_of_sessions);
        self.session_upkeep().expire_sessions();
    }
}

impl IdentitySource for Server {
    fn object_id(&self) -> ObjectId {
        let id = ObjectId::new();
        match self.host.clock() {
            ClockSetting::Real => id,
            ClockSetting::Running(now) | ClockSetting::Frozen(now) => with_timestamp(now, id),
        }
    }

    fn random(&self) -> u64 {
        self.host.random()
    }
}

fn with_timestamp(millis: i64, id: ObjectId) -> ObjectId {
    // An ObjectId's timestamp holds the low 32 bits of the Unix time in seconds.
    let seconds = (millis.div_euclid(1000) & i64::from(u32::MAX)) as u32;
    let [a, b, c, d] = seconds.to_be_bytes();
    let [_, _, _, _, e, f, g, h, i, j, k, l] = id.bytes();
    ObjectId::from_bytes([a, b, c, d, e, f, g, h, i, j, k, l])
}
