//! The server-wide state shared by transactions, retryable writes, and read and write concerns.

use crate::checkouts::{Checkouts, SessionTransaction};
use crate::concerns::Concerns;
use crate::transactions::OPEN_MAX;
use quire_compat::parameters::Parameters;
use quire_documents::SessionKey;
use quire_groups::{GroupRouter, RaftGroup};
use quire_memory::{FairQuota, MemoryBudget};
use quire_protocol::Request;
use quire_request::client::Client;
use quire_request::generic_arguments::GenericArguments;
use quire_request::host::Host;
use quire_request::operations::Operation;
use quire_telemetry::counters::Counters;
use std::sync::Arc;

pub struct TransactionManager {
    pub(crate) checkouts: Checkouts,
    /// Limits the number of open transactions.
    pub open_quota: FairQuota,
    pub(crate) groups: Arc<GroupRouter>,
    pub(crate) parameters: Arc<Parameters>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) counters: Arc<Counters>,
    /// The memory budget that open transactions count against.
    pub(crate) memory: Arc<MemoryBudget>,
}

impl TransactionManager {
    pub fn new(
        groups: Arc<GroupRouter>,
        parameters: Arc<Parameters>,
        host: Arc<dyn Host>,
        counters: Arc<Counters>,
        memory: Arc<MemoryBudget>,
    ) -> TransactionManager {
        TransactionManager {
            checkouts: Checkouts::default(),
            open_quota: FairQuota::new(OPEN_MAX).with_minimum_share(),
            groups,
            parameters,
            host,
            counters,
            memory,
        }
    }

    pub fn checkouts(&self) -> &Checkouts {
        &self.checkouts
    }

    /// Aborts the idle transactions that the predicate selects, and returns their number. Do not
    /// call this from a replica set event listener: the write path may be waiting for the listener,
    /// which would deadlock.
    pub fn end_transactions(
        &self,
        matches: impl Fn(&SessionKey, &SessionTransaction) -> bool,
    ) -> usize {
        self.checkouts.take_transactions(matches).len()
    }

    /// Aborts expired transactions to release their locks, or all transactions if this member no
    /// longer accepts writes.
    pub fn expire_transactions(&self) {
        let (now, takes_writes) = (self.host.now_millis(), self.groups.accepts_writes());
        let ended =
            self.end_transactions(|_, transaction| !takes_writes || transaction.is_over(now));
        if ended > 0 {
            tracing::info!(
                target: "COMMAND",
                id = 7_100_110,
                count = ended,
                "Aborted transactions that exceeded transactionLifetimeLimitSeconds or were open \
                 at step-down"
            );
        }
    }
}

/// The part of a command's context needed by transactions, retryable writes and read and write
/// concerns.
#[derive(Clone, Copy)]
pub struct SessionContext<'a> {
    pub manager: &'a TransactionManager,
    pub client: &'a Arc<Client>,
    pub request: &'a Request,
    pub generic: &'a GenericArguments,
    pub concerns: &'a Concerns,
    pub operation: &'a Operation,
}

impl<'a> SessionContext<'a> {
    pub(crate) fn group(&self) -> &'a RaftGroup {
        self.manager.groups.of(self.request.database())
    }
}
