//! Operations for logins that have no command of their own: those of the metrics endpoint and of
//! forwarded requests.
//!
//! A user's roles can be of any size, so they must be resolved under the limits on memory and CPU use.

use quire_bson::{DocBuf, doc};
use quire_errors::Result;
use quire_memory::{MemoryBudget, Tenant};
use quire_privileges::UserName;
use quire_request::client::Client;
use quire_request::command::{Audit, Authorization, CommandProperties, DataUse};
use quire_request::compute_pool::ComputePool;
use quire_request::host::Host;
use quire_request::operations::{Operation, Operations};
use std::sync::Arc;

/// Describes these operations in `currentOp` and in the log.
static LOGIN: CommandProperties =
    CommandProperties::new("authenticate", "", Authorization::Anyone, Audit::None, DataUse::None);

pub struct LoginOperations {
    pub registry: Arc<Operations>,
    pub pool: Arc<dyn ComputePool>,
    pub memory: Arc<MemoryBudget>,
    pub host: Arc<dyn Host>,
}

impl LoginOperations {
    /// Runs `work` as an operation of the database that defines `user`.
    pub(super) fn run<T>(
        &self,
        client: &Arc<Client>,
        user: &UserName,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let body = DocBuf::from(&doc! { LOGIN.name: 1, "$db": &user.database });
        let mut operation = Operation::new(self.pool.clone(), client.clone(), &LOGIN, body);
        operation.namespace = format!("{}.$cmd", user.database);
        operation.tenant = Tenant::of_database(&user.database);
        operation.memory = Some(self.memory.clone());
        operation.started_millis = self.host.now_millis();

        self.registry.begin(operation).operation.compute(work)
    }
}
