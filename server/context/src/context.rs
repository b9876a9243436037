//! The context of one running command: its request, its client, and the state that it reads.

use crate::server::Server;
use quire_bson::{FieldReader, RawDoc, RawValue};
use quire_documents::{Catalog, Namespace, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes::WriteContext;
use quire_failpoints::FailCommand;
use quire_groups::RaftGroup;
use quire_protocol::Request;
use quire_query::expression::bind_command_variables;
use quire_query::scripts::Scripts;
use quire_query::{
    AskedDetails, Constants, DiskUse, StageOrigin, TickingClock, ValueOrder, VariableScope,
    Vocabulary, Workspace,
};
use quire_replset::{ReplicaSet, status};
use quire_request::arguments::read_arguments;
use quire_request::client::Client;
use quire_request::generic::GenericArguments;
use quire_request::namespaces::{invalid_namespace, namespace};
use quire_request::operations::Operation;
use quire_telemetry::query_stats::QueryRecord;
use quire_transactions::SessionContext;
use quire_transactions::checkouts::TransactionStatement;
use quire_transactions::concerns::Concerns;
use std::sync::{Arc, OnceLock};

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
    /// Collects the figures for `$queryStats`; unset if the query is not sampled.
    pub query_record: &'a OnceLock<Arc<QueryRecord>>,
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

    /// The parts of this context that transactions, retryable writes and concerns need.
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

    /// The log and the documents that the command is about.
    pub fn group(&self) -> &'a RaftGroup {
        self.server.groups().of(self.database())
    }

    /// The set this server is a member of.
    pub fn replica_set(&self) -> Result<&'a ReplicaSet> {
        self.server.replica_set().map(Arc::as_ref).ok_or_else(status::not_replicated)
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
        self.concerns.view(self.group())
    }

    /// The catalogue of the state that is read.
    pub fn catalog(&self) -> Result<Arc<Catalog>> {
        match self.concerns.snapshot().filter(|_| self.transaction.is_none()) {
            Some(_) => Ok(self.concerns.view(self.group())?.catalog().clone()),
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
        let time = self.server.replica_set()?.cluster_time();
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
        let vocabulary = self.server.facts().persona.vocabulary();
        let constants = Constants {
            now_millis: self.operation.started_millis,
            cluster_time: self.cluster_time(),
            user_roles: Some(self.user_roles()),
            variables: VariableScope::default(),
            unbound: VariableScope::default(),
            nesting: 0,
            inner_stages: 0,
            origin: StageOrigin::default(),
            random: self.server.chance().of_command(self.server.host().as_ref()),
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

    /// A writer without a privilege check, for collections that the server maintains itself. Commands use
    /// [`Context::writer`].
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
