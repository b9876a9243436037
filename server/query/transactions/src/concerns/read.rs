//! Read concern on a replica set member.
//!
//! Only committed entries are applied and nothing is rolled back, so `local`, `available` and
//! `majority` read the same state. `linearizable` and `afterClusterTime` wait before reading.
//! `snapshot` reads at a fixed timestamp.

use super::defaults;
use crate::TransactionManager;
use quire_bson::fields::is_absent;
use quire_bson::{RawDoc, RawValue, Timestamp, fields};
use quire_compat::emulated_version::Behaviour;
use quire_errors::{Code, CommandError, Result};
use quire_replset::ReplicaSet;
use quire_replset::write_concern::check_provenance;
use quire_request::command::{CommandProperties, DataUse, ReadConcernLevel};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadConcern {
    /// `None` selects the default level.
    pub level: Option<ReadConcernLevel>,
    after: Option<Timestamp>,
    /// `atClusterTime`: the snapshot timestamp chosen by the client.
    at: Option<Timestamp>,
}

impl ReadConcern {
    /// Parses a request's read concern and checks that the command supports it.
    pub(super) fn read(
        command: &CommandProperties,
        body: RawDoc<'_>,
        concern: Option<RawDoc<'_>>,
    ) -> Result<ReadConcern> {
        let read = concern.map(ReadConcern::parse).transpose()?.unwrap_or_default();
        if let (Some(check), Some(level)) = (command.check_read_level, read.level) {
            check(body, level)?;
        }
        if !continues_cursor(command) {
            read.check(command)?;
        }
        Ok(read)
    }

    /// Applies the replica set's default level if the client specified none.
    pub(super) fn or_default(
        self,
        manager: &TransactionManager,
        command: &CommandProperties,
    ) -> Result<ReadConcern> {
        let mut read = self;
        if continues_cursor(command) && read.after.is_some() {
            return Err(CommandError::invalid_options(
                "afterClusterTime is not allowed for this command",
            ));
        }
        if read.is_snapshot()
            && !manager.parameters.emulated_version().has(Behaviour::SnapshotReads)
        {
            return Err(CommandError::invalid_options(
                "readConcern level snapshot is only valid in a transaction",
            ));
        }
        if continues_cursor(command) {
            // In a snapshot session, drivers send the read concern with every command. `getMore`
            // ignores it and uses the cursor's read concern.
            return Ok(ReadConcern::default());
        }
        if command.data_use.takes_read_concern() && read.level.is_none() && read.after.is_none() {
            read.level = defaults::read_level(manager)?;
        }
        Ok(read)
    }

    pub fn parse(concern: RawDoc<'_>) -> Result<ReadConcern> {
        let mut read = ReadConcern::default();
        let mut seen = Vec::new();
        for element in concern {
            let value = element.value();
            if !is_absent(value) {
                if seen.contains(&element.key()) {
                    return Err(fields::duplicate(&format!("readConcern.{}", element.key())));
                }
                seen.push(element.key());
            }

            match element.key() {
                "level" if is_absent(value) => {}
                "level" => read.level = Some(ReadConcernLevel::parse(value)?),
                "afterClusterTime" => read.after = Some(time("afterClusterTime", value)?),
                "atClusterTime" => read.at = Some(time("atClusterTime", value)?),
                "provenance" => check_provenance("readConcern", value)?,
                other => {
                    return Err(fields::unknown(&format!("readConcern.{other}")));
                }
            }
        }
        if read.at.is_some() && read.after.is_some() {
            return Err(CommandError::invalid_options(
                "Specifying a timestamp for readConcern snapshot in a causally consistent session \
                 is not allowed. See \
                 https://docs.mongodb.com/manual/core/read-isolation-consistency-recency/\
                 #causal-consistency",
            ));
        }
        if read.at.is_some() && read.level != Some(ReadConcernLevel::Snapshot) {
            return Err(CommandError::invalid_options(
                "readConcern.atClusterTime is only valid when the level is equal to 'snapshot'",
            ));
        }
        Ok(read)
    }

    fn check(self, command: &CommandProperties) -> Result<()> {
        let is_read = command.data_use.takes_read_concern();
        let level = self.level.unwrap_or_default();
        if self.after.is_some()
            && matches!(level, ReadConcernLevel::Available | ReadConcernLevel::Linearizable)
        {
            return Err(CommandError::invalid_options(
                "afterClusterTime field can be set only if level is equal to majority, local, or \
                 snapshot",
            ));
        }
        let is_supported = match level {
            ReadConcernLevel::Local => true,
            ReadConcernLevel::Available
            | ReadConcernLevel::Majority
            | ReadConcernLevel::Linearizable => is_read,
            ReadConcernLevel::Snapshot => command.data_use.reads_at_snapshot(),
        };
        if is_supported {
            return Ok(());
        }
        let why = match level {
            ReadConcernLevel::Snapshot if is_read => "read concern snapshot not supported",
            _ => "read concern not supported",
        };
        Err(CommandError::invalid_options(format!(
            "Command {} does not support {{ readConcern: {{ level: \"{}\", provenance: \
             \"clientSupplied\" }} }} :: caused by :: {why}",
            command.name,
            level.name()
        )))
    }

    pub fn needs_waiting(self) -> bool {
        self.after.is_some()
            || matches!(
                self.level,
                Some(ReadConcernLevel::Linearizable | ReadConcernLevel::Snapshot)
            )
    }

    /// Validates the read concern of a transaction. A transaction reads from a single snapshot
    /// whatever its read concern level.
    pub(super) fn of_transaction(self) -> Result<ReadConcern> {
        if matches!(self.level, Some(ReadConcernLevel::Available | ReadConcernLevel::Linearizable))
        {
            return Err(CommandError::invalid_options(
                "The readConcern level must be either 'local' (default), 'majority' or 'snapshot' in order \
                 to run in a transaction",
            ));
        }
        // The snapshot is taken when the transaction starts, unless `atClusterTime` is given.
        Ok(ReadConcern { level: self.at.and(self.level), ..self })
    }

    pub(super) fn is_snapshot(self) -> bool {
        self.level == Some(ReadConcernLevel::Snapshot)
    }

    pub(super) fn at(self) -> Option<Timestamp> {
        self.at
    }

    /// Returns the name of the cluster time field that is set, if any.
    pub(super) fn cluster_time_field(self) -> Option<&'static str> {
        let after = self.after.map(|_| "afterClusterTime");
        after.or(self.at.map(|_| "atClusterTime"))
    }

    /// Waits until this member can satisfy the read concern.
    pub(super) async fn wait(self, set: &ReplicaSet) -> Result<()> {
        if self.level == Some(ReadConcernLevel::Linearizable) {
            if !set.local_status().is_writable {
                return Err(CommandError::new(
                    Code::NotWritablePrimary,
                    "cannot satisfy linearizable read concern on non-primary node",
                ));
            }
            set.read_barrier().await?;
        }
        match self.after {
            Some(after) => set.await_time("afterClusterTime", after).await,
            None => Ok(()),
        }
    }
}

/// Returns whether the command continues a cursor, which has its own read concern.
fn continues_cursor(command: &CommandProperties) -> bool {
    matches!(command.data_use, DataUse::ContinuesCursor)
}

fn time(name: &str, value: RawValue<'_>) -> Result<Timestamp> {
    match value {
        RawValue::Timestamp { time: 0, increment: 0 } => {
            Err(CommandError::invalid_options(format!("{name} cannot be a null timestamp")))
        }
        RawValue::Timestamp { time, increment } => Ok(Timestamp { time, increment }),
        other => Err(wrong_type(name, other, "timestamp")),
    }
}

fn wrong_type(name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("readConcern.{name}"), value, expected)
}
