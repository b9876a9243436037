//! Everything a command may reach.
//!
//! Owns nothing of its own: it is the one place where the parts stand together, so that a handler
//! takes one argument.

use crate::access::AccessControl;
use crate::arguments::read_arguments;
use crate::audit::AuditLog;
use crate::chance::QueryChance;
use crate::change_streams::ChangeFeed;
use crate::checkouts::{Checkouts, SessionTransaction, TransactionStatement};
use crate::client::Client;
use crate::clock_dial::ClockSetting;
use crate::command::CommandRegistry;
use crate::commit_quorums::CommitQuorums;
use crate::computing::{CallersThread, ComputePool};
use crate::concerns::Concerns;
use crate::counters::Counters;
use crate::cursors::Cursors;
use crate::facts::Facts;
use crate::generic::GenericArguments;
use crate::host::Host;
use crate::ingress::{ConnectionVerdict, Ingress};
use crate::operations::{Operation, Operations};
use crate::own_group::{LOCAL, OwnGroup};
use crate::parameters::Parameters;
use crate::persona::Behaviour;
use crate::profiling::Profiling;
use crate::query_stats::QueryStats;
use crate::raft_group::RaftGroup;
use crate::sessions::{Changes, SessionKey, Sessions};
use crate::topology::Topology;
use quire_bson::{FieldReader, ObjectId, RawDoc, RawValue};
use quire_documents::{Catalog, Namespace, NamespaceError, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::Builders;
use quire_execution::writes::WriteContext;
use quire_execution::{IdentitySource, ReadSnapshot, TemporaryCollections};
use quire_failpoints::{AppNameFilter, FailCommand, FailPoints};
use quire_protocol::Request;
use quire_query::VariableScope;
use quire_query::expression::bind_command_variables;
use quire_query::scripts::{ScriptEngine, Scripts};
use quire_query::{
    AskedDetails, Constants, DiskUse, StageOrigin, TickingClock, ValueOrder, Vocabulary, Workspace,
};
use quire_replset::set::Notice;
use quire_replset::{MemberState, ReplicaSet, status};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

/// What takes longer is slow, unless an operator says otherwise.
const SLOW_MILLIS: u64 = 100;

/// A running server, shared by all connections.
pub struct Server {
    pub commands: &'static CommandRegistry,
    pub group: RaftGroup,
    /// What a member of a set has for itself; `None` where `local` is a database like all others.
    pub own_group: Option<OwnGroup>,
    /// The log of the group, as change streams read it.
    pub changes: Arc<ChangeFeed>,
    pub host: Arc<dyn Host>,
    /// Where requests compute that take long.
    pub compute_pool: Arc<dyn ComputePool>,
    pub facts: Facts,
    pub operations: Arc<Operations>,
    pub cursors: Cursors,
    pub sessions: Sessions,
    pub checkouts: Checkouts,
    pub parameters: Parameters,
    pub failpoints: Arc<FailPoints>,
    pub chance: QueryChance,
    pub counters: Counters,
    pub profiling: Profiling,
    pub query_stats: Arc<QueryStats>,
    pub topology: Topology,
    pub index_builds: Builders,
    pub commit_quorums: CommitQuorums,
    /// Collections that operations are filling.
    pub temporaries: TemporaryCollections,
    pub ingress: Ingress,
    /// Who did what; `None` where nobody keeps an account of it.
    pub audit_log: Option<AuditLog>,
    /// Who may do what; nobody is refused anything unless a daemon says so.
    pub access: AccessControl,
    /// What all requests may take together: memory, and files where there is a disk.
    pub workspace: Workspace,
    /// What runs scripts; `None` where they are switched off.
    pub script_engine: Option<Arc<dyn ScriptEngine>>,
    /// The set this server is a member of, or is by itself; `None` on a standalone.
    pub replica_set: Option<Arc<ReplicaSet>>,
}

impl Server {
    /// A server to which nobody came yet: a standalone that computes on its callers' threads, without
    /// disk and scripts. A daemon puts its own in their place.
    pub fn new(
        commands: &'static CommandRegistry,
        group: RaftGroup,
        host: Arc<dyn Host>,
        facts: Facts,
        parameters: Parameters,
    ) -> Server {
        Server {
            commands,
            changes: Arc::new(ChangeFeed::new(group.replica().log().clone())),
            group,
            own_group: None,
            host,
            compute_pool: Arc::new(CallersThread),
            topology: Topology::new(facts.process),
            facts,
            operations: Arc::default(),
            cursors: Cursors::default(),
            sessions: Sessions::default(),
            checkouts: Checkouts::default(),
            failpoints: parameters.failpoints().clone(),
            parameters,
            chance: QueryChance::default(),
            counters: Counters::default(),
            profiling: Profiling::new(SLOW_MILLIS),
            query_stats: Arc::default(),
            index_builds: Builders::default(),
            commit_quorums: CommitQuorums::default(),
            temporaries: TemporaryCollections::default(),
            ingress: Ingress::default(),
            audit_log: None,
            access: AccessControl::default(),
            workspace: Workspace::default(),
            script_engine: None,
            replica_set: None,
        }
    }

    /// The wall clock in milliseconds since the epoch.
    pub fn now_millis(&self) -> i64 {
        millis_since_epoch(self.host.now())
    }

    /// The log and the documents of a database.
    pub fn group_of(&self, database: &str) -> &RaftGroup {
        self.own_group_of(database).and_then(OwnGroup::get).unwrap_or(&self.group)
    }

    /// The same for whoever is about to write there: what a member has for itself begins with that.
    pub fn group_to_write(&self, database: &str) -> Result<&RaftGroup> {
        let Some(own) = self.own_group_of(database) else { return Ok(&self.group) };
        own.opened(&|| match self.group.sequencer.holds() {
            0 if self.topology.is_shutting_down() => Err(CommandError::new(
                Code::InterruptedAtShutdown,
                "'local' cannot be begun while the server goes down",
            )),
            0 => Ok(()),
            // Whoever copies the data directory does not expect more files.
            _ => Err(CommandError::new(
                Code::LockTimeout,
                "'local' cannot be begun while writes are held by fsync",
            )),
        })
    }

    /// Holds writes to every log, as often as this is called. Gives how often those to the set's are held now.
    pub fn hold_writes(&self) -> u32 {
        let held = self.group.sequencer.hold_writes();
        // Whoever is about to begin another log is awaited, and nobody does from here on.
        if let Some(own) = self.own_group.as_ref().and_then(OwnGroup::settled) {
            own.sequencer.hold_writes();
        }
        held
    }

    /// Whether no other member has what is in a database.
    pub fn keeps_for_itself(&self, database: &str) -> bool {
        self.own_group_of(database).is_some()
    }

    /// Where all members have a `local`, from a time without a set, that is the one they go by: also a member that
    /// has begun one of its own before it got a copy of theirs.
    fn own_group_of(&self, database: &str) -> Option<&OwnGroup> {
        let own = self.own_group.as_ref().filter(|_| database == LOCAL)?;
        let is_shared = self.group.documents.look_in_catalog(|catalog| catalog.has_database(LOCAL));
        (!is_shared).then_some(own)
    }

    /// All logs that are open, the set's first.
    pub fn groups(&self) -> impl Iterator<Item = &RaftGroup> {
        std::iter::once(&self.group).chain(self.own_group.as_ref().and_then(OwnGroup::get))
    }

    /// Whether documents can be written here now: always, but on a member of a set that is not its
    /// primary, and on a member's data without its set.
    pub fn takes_writes(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.map_or(!self.facts.read_only, |set| set.local_status().is_writable)
    }

    /// Whether a new connection from there may be served.
    pub fn admit_connection(&self, remote: Option<SocketAddr>) -> ConnectionVerdict {
        self.ingress.connect(&self.parameters, remote.map(|remote| remote.ip()))
    }

    /// What `hello` shows of the set has changed.
    pub fn set_changed(&self) {
        self.topology.change();
        if !self.leads() {
            self.operations.stop_writes(false);
        }
    }

    /// This member takes no writes any more: those that run come to their end.
    pub fn stepped_down(&self) {
        self.operations.stop_writes(self.leads());
    }

    /// Ends those open transactions that `matches` picks, of which no command runs. Gives how many. Not for those
    /// who hear of the set's changes: the sequencer may be waiting for them.
    pub fn end_transactions(
        &self,
        matches: impl Fn(&SessionKey, &SessionTransaction) -> bool,
    ) -> usize {
        self.checkouts.take_transactions(matches).len()
    }

    /// Ends transactions whose time is up, for others may be waiting for what they have written; all of them
    /// where no writes are taken any more.
    pub fn expire_transactions(&self) {
        let (now, takes_writes) = (self.now_millis(), self.takes_writes());
        let ended =
            self.end_transactions(|_, transaction| !takes_writes || transaction.is_over(now));
        if ended > 0 {
            tracing::info!(
                target: "COMMAND",
                id = 7_100_110,
                ended,
                "Transactions were ended: this member is primary no more, or they took longer than \
                 transactionLifetimeLimitSeconds"
            );
        }
    }

    /// This member has lost its role to another. Who was told to step down sees to the rest itself.
    pub fn deposed(&self) {
        if self.facts.persona.has(Behaviour::CloseOnStepDown) {
            self.host.close_connections();
        }
    }

    /// Another member tells of its clients.
    pub fn told(&self, notice: Notice) {
        match notice {
            Notice::SnapshotReads | Notice::SnapshotPinned(_) => {
                let history = &self.group.history;
                history.set_window(self.parameters.snapshot_window_seconds());
                let retained = match notice {
                    Notice::SnapshotPinned(at) => {
                        history.pin_remote(quire_log::Timestamp::new(at.time, at.increment))
                    }
                    _ => history.is_read(),
                };
                if let Err(error) = retained {
                    tracing::warn!(
                        target: "STORAGE",
                        id = 7_100_070,
                        error = %error,
                        "The state of now could not be kept for reads of the past"
                    );
                }
            }
            // Should the primary have changed meanwhile, its successor hears at the next time.
            Notice::Sessions(uses) if self.takes_writes() => {
                self.sessions.hear(&Changes::from(uses), self.parameters.sessions_max());
            }
            Notice::Sessions(_) => {}
        }
    }

    /// Whether this member is primary, be it one that is about to hand over.
    fn leads(&self) -> bool {
        let set = self.replica_set.as_ref();
        set.is_none_or(|set| set.local_status().state == MemberState::Primary)
    }

    /// Limits an operation's time from now on, as far as fail points let it.
    pub fn limit(&self, operation: &Operation, limit: Duration) {
        let concerned = |whose: &AppNameFilter| whose.includes(operation.client.app_name());
        if self.failpoints.max_time_never_time_out.enter_if(concerned).is_some() {
            return;
        }
        let over = self.failpoints.max_time_always_time_out.enter_if(concerned).is_some();
        operation.limit_to(if over { Duration::ZERO } else { limit });
    }

    /// Forgets cursors and sessions that nobody came back for.
    pub fn expire_idle(&self) {
        self.group.history.set_window(self.parameters.snapshot_window_seconds());
        let those_of_sessions = self.parameters.cursors_of_sessions_time_out();
        self.cursors.expire(self.parameters.cursor_timeout(), those_of_sessions);
        self.expire_sessions();
    }
}

/// One command on its way.
pub struct Context<'a> {
    pub server: &'a Arc<Server>,
    pub client: &'a Arc<Client>,
    pub request: &'a Request,
    pub generic: &'a GenericArguments,
    pub concerns: &'a Concerns,
    pub operation: &'a Arc<Operation>,
    /// The transaction that the command is a statement of.
    pub transaction: Option<&'a TransactionStatement<'a>>,
    /// What a fail point has in mind for this command.
    pub injected: Option<&'a FailCommand>,
    /// The scripts of this command; empty until it has need of the query language.
    pub scripts: OnceLock<Arc<dyn Scripts>>,
}

impl<'a> Context<'a> {
    pub fn body(&self) -> RawDoc<'a> {
        self.request.body()
    }

    pub fn database(&self) -> &'a str {
        self.request.database()
    }

    /// The same operation at a command that is a part of its own.
    pub fn at_part<'p>(&'p self, part: &'p Request) -> Context<'p> {
        Context { request: part, scripts: self.scripts.clone(), ..*self }
    }

    /// The same command as a statement of its transaction.
    pub fn within<'p>(&'p self, transaction: &'p TransactionStatement<'p>) -> Context<'p> {
        Context { transaction: Some(transaction), scripts: self.scripts.clone(), ..*self }
    }

    /// The log and the documents that the command is about.
    pub fn group(&self) -> &'a RaftGroup {
        self.server.group_of(self.database())
    }

    /// The set this server is a member of.
    pub fn replica_set(&self) -> Result<&'a ReplicaSet> {
        self.server.replica_set.as_deref().ok_or_else(status::not_replicated)
    }

    /// The command's own fields.
    pub fn arguments(&self) -> Result<FieldReader<'a>> {
        read_arguments(self.operation.command.name, self.body())
    }

    /// The value of the command's first field.
    pub fn target(&self) -> RawValue<'a> {
        self.body().nth(0).map_or(RawValue::Null, |element| element.value())
    }

    /// The name in the command's first field.
    pub fn target_name(&self) -> Result<&'a str> {
        let target = self.target();
        target.as_str().ok_or_else(|| {
            let message = format!("collection name has invalid type {}", target.type_name());
            CommandError::new(Code::InvalidNamespace, message)
        })
    }

    /// The collection that the first field names.
    pub fn namespace(&self) -> Result<Namespace> {
        namespace(self.database(), self.target_name()?)
    }

    /// The collection that the first field names, for a command that makes none: a name that no collection
    /// can have is that of one that is not there.
    pub fn sought_namespace(&self) -> Result<Namespace> {
        Namespace::sought(self.database(), self.target_name()?).map_err(invalid_namespace)
    }

    /// The state to read for a while: that of now, or that of the moment or transaction which the command
    /// reads.
    pub fn view(&self) -> Result<ReadView> {
        if let Some(transaction) = self.transaction {
            return transaction.open().view();
        }
        match self.concerns.snapshot() {
            Some(snapshot) => view_at(snapshot),
            None => Ok(self.group().documents.view()),
        }
    }

    /// The catalogue of the state that is read.
    pub fn catalog(&self) -> Result<Arc<Catalog>> {
        match self.concerns.snapshot().filter(|_| self.transaction.is_none()) {
            Some(snapshot) => Ok(view_at(snapshot)?.catalog().clone()),
            None => Ok(self.newest_catalog()),
        }
    }

    /// The catalogue that writes are planned for.
    pub fn newest_catalog(&self) -> Arc<Catalog> {
        match self.transaction {
            Some(transaction) => transaction.open().catalog(),
            None => self.group().documents.catalog(),
        }
    }

    /// The set's time; a standalone has none.
    fn cluster_time(&self) -> Option<(u32, u32)> {
        let time = self.server.replica_set.as_ref()?.cluster_time();
        Some((time.time, time.increment))
    }

    /// As they were when the command was let in; nobody has none.
    fn user_roles(&self) -> Arc<[quire_bson::Bson]> {
        self.client.login.current().map(|user| user.role_documents()).unwrap_or_default()
    }

    /// What the query language may know of the world, with the command's `let` variables and the
    /// order in which it compares.
    pub fn constants(
        &self,
        variables: Option<RawDoc<'_>>,
        order: ValueOrder,
    ) -> Result<Arc<Constants>> {
        self.constants_with(variables, order, None)
    }

    /// The same for a command that may say itself whether its stages use the disk.
    pub fn constants_with(
        &self,
        variables: Option<RawDoc<'_>>,
        order: ValueOrder,
        allow_disk_use: Option<bool>,
    ) -> Result<Arc<Constants>> {
        let vocabulary = self.server.facts.persona.vocabulary();
        let constants = Constants {
            now_millis: self.operation.started_millis,
            cluster_time: self.cluster_time(),
            user_roles: Some(self.user_roles()),
            variables: VariableScope::default(),
            unbound: VariableScope::default(),
            nesting: 0,
            inner_stages: 0,
            origin: StageOrigin::default(),
            random: self.server.chance.of_command(&*self.server.host),
            uses_randomness: None,
            defers_constant_errors: false,
            order,
            vocabulary,
            clock: (vocabulary > Vocabulary::Of8_0).then(|| self.wall_clock()),
            details: AskedDetails::default(),
            scripting: self.scripting(),
            workspace: self.workspace(allow_disk_use),
        };
        let mut constants = Arc::new(constants);
        if let Some(variables) = variables {
            bind_command_variables(&mut constants, variables)?;
        }
        Ok(constants)
    }
}

impl Context<'_> {
    fn wall_clock(&self) -> TickingClock {
        let host = Arc::clone(&self.server.host);
        TickingClock::new(move || millis_since_epoch(host.now()))
    }

    fn workspace(&self, allow_disk_use: Option<bool>) -> Workspace {
        let Workspace { memory, disk } = &self.server.workspace;
        let by_default = || self.server.parameters.disk_use_by_default();
        let disk = match allow_disk_use.unwrap_or_else(by_default) {
            true => disk.clone(),
            false => DiskUse::NotAllowed,
        };
        Workspace { memory: memory.clone(), disk }
    }

    /// A writer without a privilege check, for collections that the server maintains itself. Commands use
    /// [`Context::writer`].
    pub(crate) fn internal_writer<'w>(
        &'w self,
        namespace: &'w Namespace,
        constants: &'w Arc<Constants>,
        bypass_validation: bool,
    ) -> WriteContext<'w> {
        WriteContext {
            sequencer: &self.server.group_of(namespace.database()).sequencer,
            transaction: self.transaction.map(TransactionStatement::open),
            watch: self.operation.as_ref(),
            identities: self.server.as_ref(),
            namespace,
            only: None,
            constants,
            bypass_validation,
            deadline: self.concerns.deadline(),
            backlog: None,
            more_follows: false,
            numbering: None,
        }
    }
}

fn millis_since_epoch(now: SystemTime) -> i64 {
    let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

impl IdentitySource for Server {
    fn object_id(&self) -> ObjectId {
        let id = ObjectId::new();
        match self.host.clock() {
            ClockSetting::Real => id,
            ClockSetting::Runs(now) | ClockSetting::Stands(now) => made_at(now, id),
        }
    }

    fn random(&self) -> u64 {
        self.host.random()
    }
}

/// The id as it would be, had it been made at another time.
fn made_at(millis: i64, id: ObjectId) -> ObjectId {
    // An id has the lowest four bytes of the seconds.
    let seconds = (millis.div_euclid(1000) & i64::from(u32::MAX)) as u32;
    let [a, b, c, d] = seconds.to_be_bytes();
    let [_, _, _, _, e, f, g, h, i, j, k, l] = id.bytes();
    ObjectId::from_bytes([a, b, c, d, e, f, g, h, i, j, k, l])
}

fn view_at(snapshot: &ReadSnapshot) -> Result<ReadView> {
    snapshot.view().ok_or_else(|| {
        let at = snapshot.at();
        let (time, increment) = (at.seconds(), at.increment());
        crate::concerns::too_old(quire_bson::Timestamp { time, increment })
    })
}

/// A namespace from a client's words.
pub fn namespace(database: &str, collection: &str) -> Result<Namespace> {
    Namespace::new(database, collection).map_err(invalid_namespace)
}

fn invalid_namespace(error: NamespaceError) -> CommandError {
    CommandError::new(Code::InvalidNamespace, error.to_string())
}
