//! What is to be known of a command without running it.

use super::authorization::Authorization;
use super::classes::OperationClass;
use super::data_use::DataUse;
use crate::command::ReadConcernLevel;
use quire_bson::RawDoc;
use quire_compat::parameters::Parameters;
use quire_compat::persona::{Behaviour, Persona};
use quire_compat::stable_api::Api;
use quire_errors::Result;
use std::fmt;

/// Whether a request may be read at a level.
pub type CheckReadLevel = fn(RawDoc<'_>, ReadConcernLevel) -> Result<()>;

/// What a command is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseScope {
    /// Any database.
    Anywhere,
    /// The `admin` database alone.
    Admin,
    /// A collection, which the first field names; logs and the profiler show it.
    Collection,
}

/// Whether a command has to wait for its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Ordinary,
    /// Others wait for what it ends, so it is let in however much comes in.
    Ahead,
    /// By it a connection begins and its client watches the server, waiting until something changes: it
    /// is let in however much comes in, and is no work.
    Always,
}

/// Whom a command is there for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Everybody,
    /// Only there when test commands are.
    Tests,
}

/// What a command says of itself.
pub struct CommandProperties {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// One line for `listCommands`.
    pub help: &'static str,
    pub authorization: Authorization,
    pub data_use: DataUse,
    pub scope: DatabaseScope,
    /// How it is counted.
    pub class: OperationClass,
    /// Refuses a read concern that a client gives for what a request does with it.
    pub check_read_level: Option<CheckReadLevel>,
    /// Which versions of the Stable API have it.
    pub api: Api,
    pub admission: Admission,
    pub audience: Audience,
    /// Only versions that do this have the command.
    pub known: Option<Behaviour>,
    /// Whether it may be a statement of a transaction.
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
            audience: Audience::Everybody,
            known: None,
            in_transactions: false,
        }
    }

    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.aliases.contains(&name)
    }

    /// Whether a server that shows this version, and has these parameters, has the command.
    pub fn is_offered(&self, persona: Persona, parameters: &Parameters) -> bool {
        (self.audience == Audience::Everybody || parameters.test_commands_enabled())
            && self.known.is_none_or(|behaviour| persona.has(behaviour))
    }
}

impl fmt::Debug for CommandProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
