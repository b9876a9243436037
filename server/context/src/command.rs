//! A command: its properties and its handler. [`CommandRegistry`] finds commands by name.

use crate::context::Context;
use hashbrown::HashMap;
use quire_compat::persona::Behaviour;
use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_request::command::{
    Admission, Audience, Authorization, CheckReadLevel, CommandProperties, DataUse, DatabaseScope,
    OperationClass,
};
use quire_request::reply::Reply;
use std::fmt;

/// How a command runs.
#[derive(Clone, Copy)]
pub enum Handler {
    /// Answers at once.
    Now(for<'a> fn(&'a Context<'a>) -> Result<Reply>),
    /// Waits for something: a commit, a timer, or its turn on the thread.
    Later(for<'a> fn(&'a Context<'a>) -> BoxedFuture<'a, Result<Reply>>),
}

/// A command: what is to be known of it, and its work.
pub struct Command {
    pub properties: CommandProperties,
    pub run: Handler,
}

impl Command {
    /// A command, and what has to be said of each. The rest is said behind it where it applies:
    /// `Command::new(…).on_collection().in_api(Api::V1)`.
    pub const fn new(
        name: &'static str,
        help: &'static str,
        authorization: Authorization,
        data_use: DataUse,
        run: Handler,
    ) -> Command {
        let properties = CommandProperties::new(name, help, authorization, data_use);
        Command { properties, run }
    }

    /// Other names of it.
    pub const fn also_called(mut self, aliases: &'static [&'static str]) -> Command {
        self.properties.aliases = aliases;
        self
    }

    /// It is only sent to the database `admin`.
    pub const fn in_admin(mut self) -> Command {
        self.properties.scope = DatabaseScope::Admin;
        self
    }

    /// Its first field names a collection.
    pub const fn on_collection(mut self) -> Command {
        self.properties.scope = DatabaseScope::Collection;
        self
    }

    pub const fn counted_as(mut self, class: OperationClass) -> Command {
        self.properties.class = class;
        self
    }

    /// It refuses a read concern for what a request does with it.
    pub const fn checking_read_level(mut self, check: CheckReadLevel) -> Command {
        self.properties.check_read_level = Some(check);
        self
    }

    /// It may be a statement of a transaction.
    pub const fn in_transactions(mut self) -> Command {
        self.properties.in_transactions = true;
        self
    }

    pub const fn in_api(mut self, api: Api) -> Command {
        self.properties.api = api;
        self
    }

    pub const fn always_admitted(mut self) -> Command {
        self.properties.admission = Admission::Always;
        self
    }

    pub const fn admitted_ahead(mut self) -> Command {
        self.properties.admission = Admission::Ahead;
        self
    }

    pub const fn for_tests(mut self) -> Command {
        self.properties.audience = Audience::Tests;
        self
    }

    /// Only versions that do this have it.
    pub const fn known_with(mut self, behaviour: Behaviour) -> Command {
        self.properties.known = Some(behaviour);
        self
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.properties.fmt(f)
    }
}

/// All commands by their names and aliases.
pub struct CommandRegistry {
    by_name: HashMap<&'static str, &'static Command>,
}

impl CommandRegistry {
    pub fn new(families: &[&[&'static Command]]) -> CommandRegistry {
        let all = families.iter().flat_map(|family| family.iter().copied());
        let by_name = all.flat_map(|command| {
            let CommandProperties { name, aliases, .. } = &command.properties;
            std::iter::once(*name).chain(aliases.iter().copied()).map(move |name| (name, command))
        });
        CommandRegistry { by_name: by_name.collect() }
    }

    /// The command of this name or alias.
    pub fn find(&self, name: &str) -> Option<&'static Command> {
        self.by_name.get(name).copied()
    }

    /// What is to be known of all commands, in the order of their names.
    pub fn all(&self) -> Vec<&'static CommandProperties> {
        let named = self.by_name.iter().map(|(name, command)| (*name, &command.properties));
        let mut all: Vec<_> =
            named.filter(|(name, command)| *name == command.name).map(|(_, one)| one).collect();
        all.sort_by_key(|command| command.name);
        all
    }
}
