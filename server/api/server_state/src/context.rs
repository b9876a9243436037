//! The context of one running command: its request, its client, and the state that it reads.

use crate::server::Server;
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_documents::{Catalog, Namespace, ReadView};
use quire_errors::{CommandError, Result};
use quire_execution::Watch;
use quire_execution::writes::WriteContext;
use quire_failpoints::FailCommand;
use quire_groups::RaftGroup;
use quire_protocol::Request;
use quire_query::expression::bind_command_variables;
use quire_query::scripts::Scripts;
use quire_query::{
    Constants, DiskUse, RequestedMetadata, StageOrigin, TickingClock, ValueOrder, VariableScope,
    Vocabulary, Workspace,
};
use quire_replset::{ReplicaSet, status};
use quire_request::arguments::read_arguments;
use quire_request::client::Client;
use quire_request::generic_arguments::GenericArguments;
use quire_request::namespaces::{invalid_namespace, namespace};
use quire_request::operations::Operation;
use quire_security::audit::AuditedCommand;
use quire_telemetry::query_stats::QueryRecord;
use quire_transactions::SessionContext;
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::concerns::Concerns;
use std::sync::{Arc, OnceLock};

pub struct Context<'a> {
    pub server: &'a Arc<Server>,
    pub client: &'a Arc<Client>,
    pub request: &'a Request,
    pub generic: &'a GenericArguments,
    pub concerns: &'a Concerns,
    pub operation: &'a Arc<Operation>,
    pub transaction: Option<&'a TransactionStatement<'a>>,
    /// The `failCommand` fault to inject into this command.
    pub injected: Option<&'a FailCommand>,
    /// `None` if auditing is disabled.
    pub audited: Option<&'a AuditedCommand<'a>>,
    /// Collects the metrics for `$queryStats`; unset if the query is not sampled.
    pub query_record: &'a OnceLock<Arc<QueryRecord>>,
    /// The command's JavaScript context, created on first use.
    pub scripts: OnceLock<Arc<dyn Scripts>>,
}

impl<'a> Context<'a> {
    pub fn body(&self) -> RawDoc<'a> {
        self.request.body()
    }

    pub fn database(&self) -> &'a str {
        self.request.database()
    }

    /// Returns a context for a nested command of the same operation.
    pub fn for_nested<'p>(&'p self, part: &'p Request) -> Context<'p> {
        Context { request: part, scripts: self.scripts.clone(), ..*self }
    }

    /// Returns a copy of this context that runs in the given transaction.
    pub fn within<'p>(&'p self, transaction: &'p TransactionStatement<'p>) -> Context<'p> {
        Context { transaction: Some(transaction), scripts: self.scripts.clone(), ..*self }
    }

    /// Returns the part of the command context needed by transactions, retryable writes and read
    /// and write concerns.
    pub fn session(&self) -> SessionContext<'a> {
        let Context { server, client, request, generic, concerns, operation, .. } = *self;
        SessionContext {
            manager: server.transactions(),
            client,
            request,
            generic,
            concerns,
            operation,
        }
    }

    /// Returns the Raft group that stores the command's database: the replicated one, or the
    /// member's own for `local`.
    pub fn group(&self) -> &'a RaftGroup {
        self.server.groups().of(self.database())
    }

    pub fn replica_set(&self) -> Result<&'a ReplicaSet> {
        self.server.replica_set().map(Arc::as_ref).ok_or_else(status::not_replicated)
    }

    /// Returns the command's non-generic arguments.
    pub fn arguments(&self) -> Result<FieldReader<'a>> {
        read_arguments(self.operation.command.name, self.body())
    }

    pub fn target(&self) -> RawValue<'a> {
        self.body().nth(0).map_or(RawValue::Null, |element| element.value())
    }

    /// Returns the collection name in the command's first field.
    pub fn target_name(&self) -> Result<&'a str> {
        let target = self.target();
        target.as_str().ok_or_else(|| {
            let message = format!("collection name has invalid type {}", target.type_name());
            CommandError::invalid_namespace(message)
        })
    }

    pub fn namespace(&self) -> Result<Namespace> {
        namespace(self.database(), self.target_name()?)
    }

    /// Returns the target namespace of a command that never creates a collection. An invalid
    /// collection name is accepted and simply matches nothing.
    pub fn lookup_namespace(&self) -> Result<Namespace> {
        Namespace::for_lookup(self.database(), self.target_name()?).map_err(invalid_namespace)
    }

    /// Returns the data that the command reads: its transaction's view if it has one, otherwise its
    /// read concern's snapshot or the latest state.
    pub fn view(&self) -> Result<ReadView> {
        let view = match self.transaction {
            Some(transaction) => transaction.open().view()?,
            None => self.concerns.view(self.group())?,
        };
        self.operation.reads(&view);
        Ok(view)
    }

    /// Returns the catalog that the command reads from.
    pub fn catalog(&self) -> Result<Arc<Catalog>> {
        match self.concerns.snapshot().filter(|_| self.transaction.is_none()) {
            Some(_) => Ok(self.concerns.view(self.group())?.catalog().clone()),
            None => Ok(self.newest_catalog()),
        }
    }

    /// Returns the latest catalog, or the transaction's own catalog inside a transaction. Writes
    /// are planned against it.
    pub fn newest_catalog(&self) -> Arc<Catalog> {
        match self.transaction {
            Some(transaction) => transaction.open().catalog(),
            None => self.group().documents.catalog(),
        }
    }

    /// Returns the cluster time, or `None` on a standalone.
    fn cluster_time(&self) -> Option<(u32, u32)> {
        let time = self.server.replica_set()?.cluster_time();
        Some((time.time, time.increment))
    }

    /// Returns `$$USER_ROLES` as of authorisation; empty for an unauthenticated client.
    fn user_roles(&self) -> Arc<[quire_bson::Bson]> {
        self.client.login.current().map(|user| user.role_documents()).unwrap_or_default()
    }

    /// Builds the values that stay constant while the command's queries are evaluated, including
    /// its `let` variables and collation.
    pub fn constants(
        &self,
        variables: Option<RawDoc<'_>>,
        order: ValueOrder,
    ) -> Result<Arc<Constants>> {
        self.constants_with(variables, order, None)
    }

    /// Like [`Context::constants`], for a command that accepts `allowDiskUse`.
    pub fn constants_with(
        &self,
        variables: Option<RawDoc<'_>>,
        order: ValueOrder,
        allow_disk_use: Option<bool>,
    ) -> Result<Arc<Constants>> {
        let vocabulary = self.server.info().emulated_version.vocabulary();
        let constants = Constants {
            now_millis: self.operation.started_millis,
            cluster_time: self.cluster_time(),
            user_roles: Some(self.user_roles()),
            variables: VariableScope::default(),
            unbound: VariableScope::default(),
            nesting: 0,
            inner_stages: 0,
            origin: StageOrigin::default(),
            random: self.server.query_randomness().for_command(self.server.host().as_ref()),
            is_seeded: self.server.query_randomness().is_seeded(),
            uses_randomness: Some(Arc::default()),
            defers_constant_errors: false,
            order,
            vocabulary,
            clock: (vocabulary > Vocabulary::V8_0).then(|| self.wall_clock()),
            metadata: RequestedMetadata::default(),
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
        let host = Arc::clone(self.server.host());
        TickingClock::new(move || host.now_millis())
    }

    fn workspace(&self, allow_disk_use: Option<bool>) -> Workspace {
        let Workspace { memory, disk } = self.server.workspace();
        let by_default = || self.server.parameters().disk_use_by_default();
        let disk = match allow_disk_use.unwrap_or_else(by_default) {
            true => disk.clone(),
            false => DiskUse::NotAllowed,
        };
        Workspace { memory: memory.clone(), disk }
    }

    /// Returns a writer without checking privileges, for collections that the server maintains
    /// itself. Commands use [`Context::writer`].
    pub(crate) fn internal_writer<'w>(
        &'w self,
        namespace: &'w Namespace,
        constants: &'w Arc<Constants>,
        bypass_validation: bool,
    ) -> WriteContext<'w> {
        WriteContext {
            sequencer: &self.server.groups().of(namespace.database()).sequencer,
            transaction: self.transaction.map(TransactionStatement::open),
            watch: self.operation.as_ref(),
            identities: self.server.as_ref(),
            namespace,
            required_uuid: None,
            constants,
            bypass_validation,
            deadline: self.concerns.deadline(),
            backlog: None,
            more_follows: false,
            retryable: None,
        }
    }
}
