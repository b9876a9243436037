//! Read concern and write concern.
//!
//! Parses both, and performs the waits that they require before a read and after a write. A
//! standalone server rejects concerns that it cannot satisfy.

mod defaults;
mod read;
mod snapshot;
mod standalone;
mod transaction;
mod write;

pub use defaults::{Defaults, Provenance, SETTING as DEFAULTS, implicit_write_concern};
pub use read::ReadConcern;

use crate::error_labels::TransactionRole;
use crate::{SessionContext, TransactionManager};
use quire_bson::RawDoc;
use quire_documents::ReadView;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{CommitDeadline, ReadSnapshot};
use quire_groups::{GroupRouter, RaftGroup};
use quire_replset::write_concern::WriteConcern;
use quire_request::command::CommandProperties;
use quire_request::generic_arguments::GenericArguments;
use std::sync::{Arc, OnceLock};

/// The read and write concern of one request. Empty on a standalone server.
#[derive(Default)]
pub struct Concerns {
    write: Option<write::EffectiveWriteConcern>,
    deadline: CommitDeadline,
    read: ReadConcern,
    /// The snapshot that the command reads; chosen before it runs, or inherited from its cursor.
    snapshot: OnceLock<Arc<ReadSnapshot>>,
}

impl Concerns {
    /// Parses a request's concerns and rejects those that the command or the deployment does not
    /// support.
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
            return Err(CommandError::invalid_options("Command does not support writeConcern"));
        }
        let write = generic.write_concern.as_ref().map(|concern| concern.as_raw());
        let read = generic.read_concern.as_ref().map(|concern| concern.as_raw());
        let requested = write.map(WriteConcern::parse).transpose()?;
        let read = ReadConcern::read(command, body, read)?;
        let Some(set) = manager.groups.replica_set() else {
            requested.map_or(Ok(()), |requested| standalone::check_write_concern(&requested))?;
            standalone::check_read_concern(read)?;
            return Ok(Concerns::default());
        };
        let write = match is_write && command.data_use.takes_write_concern() {
            true => write::choose(manager, set, requested)?,
            false => None,
        };
        let deadline = write.as_ref().map(|chosen| chosen.deadline(manager)).unwrap_or_default();
        let read = read.or_default(manager, command)?;
        Ok(Concerns { write, deadline, read, snapshot: OnceLock::new() })
    }

    /// Returns the deadline for the command's writes to commit.
    pub fn deadline(&self) -> &CommitDeadline {
        &self.deadline
    }

    /// Returns the snapshot being read, or `None` if the command reads the latest state.
    pub fn snapshot(&self) -> Option<&Arc<ReadSnapshot>> {
        self.snapshot.get()
    }

    /// Returns the read view for a command outside a transaction: the command's snapshot if it has
    /// one, otherwise the latest data of `group`.
    pub fn view(&self, group: &RaftGroup) -> Result<ReadView> {
        match self.snapshot() {
            Some(snapshot) => view_at(snapshot),
            None => Ok(group.documents.view()),
        }
    }

    /// Makes the command read from this snapshot, such as the one its cursor was opened with.
    pub fn set_snapshot(&self, snapshot: Option<Arc<ReadSnapshot>>) {
        if let Some(snapshot) = snapshot {
            let _ = self.snapshot.set(snapshot);
        }
    }

    /// Returns whether the command must wait for its read or write concern.
    pub fn needs_wait(&self, groups: &GroupRouter) -> bool {
        let set = groups.replica_set();
        let write = set.zip(self.write.as_ref());
        self.needs_wait_before()
            || write.is_some_and(|(set, chosen)| chosen.needs_more_than_commit(set))
    }

    /// Returns whether the read concern requires a wait before the command runs.
    pub fn needs_wait_before(&self) -> bool {
        self.read.needs_waiting()
    }
}

/// Waits until this member can satisfy the read concern, and selects the snapshot if one is needed.
pub async fn wait_for_read_concern(context: &SessionContext<'_>) -> Result<()> {
    let Some(set) = context.manager.groups.replica_set() else { return Ok(()) };
    let read = context.concerns.read;
    read.wait(set).await?;
    if read.is_snapshot() {
        if context.manager.groups.is_unreplicated(context.request.database()) {
            let message = "readConcern level snapshot is not supported on the 'local' database, which is \
                 not replicated";
            return Err(CommandError::invalid_options(message));
        }
        let snapshot = snapshot::choose(context.manager, set, read.at()).await?;
        context.concerns.set_snapshot(Some(snapshot));
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WriteActivity {
    /// The command changed documents.
    Writes,
    /// The command changed no document. It may have changed the catalogue, and its result may report
    /// an earlier write, as a duplicate key error does.
    NoChange,
    /// The command had invalid arguments, so there is nothing to replicate.
    InvalidRequest,
}

impl WriteActivity {
    /// Classifies a command that failed before writing.
    pub fn of_failure(error: &CommandError) -> WriteActivity {
        /// The codes for a duplicate, a missing and an unknown field.
        const FIELD_ERRORS: [i32; 3] = [40413, 40414, 40415];

        match error.code() {
            Code::BadValue
            | Code::FailedToParse
            | Code::TypeMismatch
            | Code::InvalidLength
            | Code::InvalidOptions
            | Code::InvalidNamespace => WriteActivity::InvalidRequest,
            code if FIELD_ERRORS.contains(&code.number()) => WriteActivity::InvalidRequest,
            _ => WriteActivity::NoChange,
        }
    }
}

/// Waits for the write concern. An error is reported as `writeConcernError` and does not undo the
/// write; if the deadline passed before the commit, the outcome is unknown.
pub async fn wait_for_write_concern(
    context: &SessionContext<'_>,
    activity: WriteActivity,
) -> Result<()> {
    let Concerns { write, deadline, .. } = context.concerns;
    match context.manager.groups.replica_set().zip(write.as_ref()) {
        Some((set, chosen)) => chosen.wait(set, deadline, activity).await,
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
