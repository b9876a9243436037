//! Static properties of a command.

use super::audit::Audit;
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseScope {
    /// The command runs on any database.
    Anywhere,
    /// The command runs only on the `admin` database.
    Admin,
    /// The command's first field names its target collection. Logs and the profiler report that
    /// collection.
    Collection,
}

/// How admission control treats a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Ordinary,
    /// The command runs even under overload, because it releases resources that other operations
    /// wait for.
    Ahead,
    /// Handshake, login and monitoring commands, which are never rejected for overload and do not
    /// count as load, since they mostly wait.
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Public,
    /// Available only with `enableTestCommands`.
    Tests,
}

pub struct CommandProperties {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// The one-line description that `listCommands` returns.
    pub help: &'static str,
    pub authorization: Authorization,
    pub audit: Audit,
    pub data_use: DataUse,
    pub scope: DatabaseScope,
    /// The operation counter that the command increments.
    pub class: OperationClass,
    /// An optional function that decides, for each request, whether its read concern level is
    /// allowed.
    pub check_read_level: Option<CheckReadLevel>,
    /// The Stable API versions that include the command.
    pub api: Api,
    pub admission: Admission,
    /// Whether the command frees the memory of definitions. No eviction can do that, so it runs even
    /// while its database is suspended.
    pub drops_definitions: bool,
    /// Whether a command in `admin` evaluates a client's filter. That can stall a thread, so the command is refused
    /// while `admin` is suspended for stalls.
    pub evaluates_filter: bool,
    pub audience: Audience,
    /// If set, the command exists only when the emulated MongoDB version has this behaviour.
    pub required_behaviour: Option<Behaviour>,
    /// Whether the command is allowed in multi-document transactions.
    pub in_transactions: bool,
}

impl CommandProperties {
    pub const fn new(
        name: &'static str,
        help: &'static str,
        authorization: Authorization,
        audit: Audit,
        data_use: DataUse,
    ) -> CommandProperties {
        // Commands are constants, so this is checked at compile time.
        assert!(
            !(data_use.may_write() && matches!(audit, Audit::None)),
            "a command that writes must declare an audit event"
        );

        CommandProperties {
            name,
            aliases: &[],
            help,
            authorization,
            audit,
            data_use,
            scope: DatabaseScope::Anywhere,
            class: OperationClass::Command,
            check_read_level: None,
            api: Api::NONE,
            admission: Admission::Ordinary,
            drops_definitions: false,
            evaluates_filter: false,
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
