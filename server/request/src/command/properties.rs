//! Static properties of a command.

use super::authorization::Authorization;
use super::classes::OperationClass;
use super::data_use::DataUse;
use crate::command::ReadConcernLevel;
use quire_bson::RawDoc;
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_compat::parameters::Parameters;
use quire_compat::stable_api::Api;
use quire_errors::Result;
use std::fmt;

/// Checks whether a request supports a read concern level.
pub type CheckReadLevel = fn(RawDoc<'_>, ReadConcernLevel) -> Result<()>;

/// The target of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseScope {
    /// Any database.
    Anywhere,
    /// The `admin` database alone.
    Admin,
    /// A collection named by the first field, which logs and the profiler report.
    Collection,
}

/// How admission control treats a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Ordinary,
    /// Admitted even under overload, because it releases resources that other operations wait for.
    Ahead,
    /// Handshake and monitoring commands: always admitted and not counted as load, since they
    /// mostly wait.
    Always,
}

/// Who a command is available to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Public,
    /// Available only with `enableTestCommands`.
    Tests,
}

/// The declared properties of a command.
pub struct CommandProperties {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// One line for `listCommands`.
    pub help: &'static str,
    pub authorization: Authorization,
    pub data_use: DataUse,
    pub scope: DatabaseScope,
    /// The operation counter that the command increments.
    pub class: OperationClass,
    /// Optional check that rejects a read concern level depending on the request.
    pub check_read_level: Option<CheckReadLevel>,
    /// The Stable API versions that include the command.
    pub api: Api,
    pub admission: Admission,
    pub audience: Audience,
    /// If set, the command exists only in emulated versions with this behaviour.
    pub required_behaviour: Option<Behaviour>,
    /// Whether the command is allowed in multi-document transactions.
    pub in_transactions: bool,
}

impl CommandProperties {
    /// The properties of an ordinary command that may run in any database.
    pub const fn new(
        name: &'static str,
        help: &'static str,
        authorization: Authorization,
        data_use: DataUse,
    ) -> CommandProperties {
        CommandProperties {
            name,
            aliases: &[],
            help,
            authorization,
            data_use,
            scope: DatabaseScope::Anywhere,
            class: OperationClass::Command,
            check_read_level: None,
            api: Api::NONE,
            admission: Admission::Ordinary,
            audience: Audience::Public,
            required_behaviour: None,
            in_transactions: false,
        }
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.name == name || self.aliases.contains(&name)
    }

    /// Returns whether the command is available with this emulated version and these server
    /// parameters.
    pub fn is_offered(&self, version: EmulatedVersion, parameters: &Parameters) -> bool {
        (self.audience == Audience::Public || parameters.test_commands_enabled())
            && self.required_behaviour.is_none_or(|behaviour| version.has(behaviour))
    }
}

impl fmt::Debug for CommandProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
