//! Write and read concerns: what a client wants to be sure of.
//!
//! Owns reading them, and carrying them out around a command: what a read waits for before it looks,
//! and what a write waits for after it is done. What no standalone can give, it refuses
//! ([`standalone`]).

mod defaults;
mod read;
mod snapshot;
mod standalone;
mod transaction;
mod write;

pub use defaults::{Defaults, Provenance, SETTING as DEFAULTS, implicit_write_concern};
pub use read::ReadConcern;

use crate::labels::TransactionRole;
use crate::{SessionContext, TransactionManager};
use quire_bson::RawDoc;
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{CommitDeadline, ReadSnapshot};
use quire_groups::{GroupRouter, RaftGroup};
use quire_replset::write_concern::WriteConcern;
use quire_request::command::CommandProperties;
use quire_request::generic::GenericArguments;
use std::sync::{Arc, OnceLock};

/// What one request asks for; nothing on a standalone, where every concern is met by itself.
#[derive(Default)]
pub struct Concerns {
    write: Option<write::Chosen>,
    deadline: CommitDeadline,
    read: ReadConcern,
    /// The moment whose state the command reads; chosen before it runs, or by its cursor.
    snapshot: OnceLock<Arc<ReadSnapshot>>,
}

impl Concerns {
    /// Reads the concerns of a request, and refuses what makes no sense for its command or here.
    pub fn read(
        manager: &TransactionManager,
        command: &CommandProperties,
        body: RawDoc<'_>,
        generic: &GenericArguments,
        is_write: bool,
    ) -> Result<Concerns> {
        if TransactionRole::of(command, generic) == TransactionRole::InTransaction {
            return transaction::read(manager, generic);
        }
        if generic.write_concern.is_some() && !command.data_use.takes_write_concern() {
            return Err(CommandError::new(
                Code::InvalidOptions,
                "Command does not support writeConcern",
            ));
        }
        let write = generic.write_concern.as_ref().map(|concern| concern.as_raw());
        let read = generic.read_concern.as_ref().map(|concern| concern.as_raw());
        let given = write.map(WriteConcern::parse).transpose()?;
        let read = ReadConcern::read(command, body, read)?;
        let Some(set) = manager.groups.replica_set() else {
            given.map_or(Ok(()), |given| standalone::check_write_concern(&given))?;
            standalone::check_read_concern(read)?;
            return Ok(Concerns::default());
        };
        let write = match is_write && command.data_use.takes_write_concern() {
            true => write::choose(manager, set, given)?,
            false => None,
        };
        let deadline = write.as_ref().map(|chosen| chosen.deadline(manager)).unwrap_or_default();
        let read = read.or_default(manager, command)?;
        Ok(Concerns { write, deadline, read, snapshot: OnceLock::new() })
    }

    /// How long the command waits for what it writes.
    pub fn deadline(&self) -> &CommitDeadline {
        &self.deadline
    }

    /// The moment that is read; `None` where the state of now is.
    pub fn snapshot(&self) -> Option<&Arc<ReadSnapshot>> {
        self.snapshot.get()
    }

    /// The state of `group` that the command reads outside a transaction: its snapshot, or else the latest.
    pub fn view(&self, group: &RaftGroup) -> Result<ReadView> {
        match self.snapshot() {
            Some(snapshot) => view_at(snapshot),
            None => Ok(group.documents.view()),
        }
    }

    /// Goes on at the moment where a cursor was opened.
    pub fn stay_at(&self, snapshot: Option<Arc<ReadSnapshot>>) {
        if let Some(snapshot) = snapshot {
            let _ = self.snapshot.set(snapshot);
        }
    }

    /// Whether a command has to wait for something before it runs or after.
    pub fn need_waiting(&self, groups: &GroupRouter) -> bool {
        let set = groups.replica_set();
        let write = set.zip(self.write.as_ref());
        self.need_waiting_first()
            || write.is_some_and(|(set, chosen)| chosen.asks_for_more_than_commit(set))
    }

    /// Whether a command has to wait for something before it runs.
    pub fn need_waiting_first(&self) -> bool {
        self.read.needs_waiting()
    }
}

/// Waits until this member may answer a read.
pub async fn before(context: &SessionContext<'_>) -> Result<()> {
    let Some(set) = context.manager.groups.replica_set() else { return Ok(()) };
    let read = context.concerns.read;
    read.wait(set).await?;
    if read.is_of_snapshot() {
        if context.manager.groups.keeps_for_itself(context.request.database()) {
            let message = "readConcern level snapshot is not supported in 'local', which each member \
                           has for itself";
            return Err(CommandError::new(Code::InvalidOptions, message));
        }
        let snapshot = snapshot::choose(context.manager, set, read.at()).await?;
        context.concerns.stay_at(Some(snapshot));
    }
    Ok(())
}

/// What a command leaves to be waited for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Left {
    /// Something may be written.
    Writes,
    /// It failed before it wrote: its concern can only be told to be impossible.
    Nothing,
}

/// Waits until a write has reached all that its client asks for. The error goes beside the results:
/// the write is done and stays, unless its deadline passed before its commit.
pub async fn after(context: &SessionContext<'_>, left: Left) -> Result<()> {
    let Concerns { write, deadline, .. } = context.concerns;
    match context.manager.groups.replica_set().zip(write.as_ref()) {
        Some((set, chosen)) => chosen.wait(set, deadline, left).await,
        None => Ok(()),
    }
}

fn view_at(snapshot: &ReadSnapshot) -> Result<ReadView> {
    snapshot.view().ok_or_else(|| {
        let at = snapshot.at();
        let (time, increment) = (at.seconds(), at.increment());
        snapshot::too_old(quire_bson::Timestamp { time, increment })
    })
}
