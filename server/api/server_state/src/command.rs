//! A command: its properties and its handler. [`CommandRegistry`] finds commands by name.

use crate::context::Context;
use hashbrown::HashMap;
use quire_compat::emulated_version::Behaviour;
use quire_compat::stable_api::Api;
use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_request::command::{
    Admission, Audience, Audit, Authorization, CheckReadLevel, CommandProperties, DataUse,
    DatabaseScope, OperationClass,
};
use quire_request::reply::Reply;
use std::fmt;

/// The function that executes a command.
#[derive(Clone, Copy)]
pub enum Handler {
    Sync(for<'a> fn(&'a Context<'a>) -> Result<Reply>),
    /// An asynchronous command handler, which may wait (for example for a commit or a timer) or
    /// yield the thread.
    Async(for<'a> fn(&'a Context<'a>) -> BoxedFuture<'a, Result<Reply>>),
}

pub struct Command {
    pub properties: CommandProperties,
    pub run: Handler,
}

impl Command {
    /// Defines a command with its mandatory properties. Optional ones are chained:
    /// `Command::new(…).on_collection().in_api(Api::V1)`.
    pub const fn new(
        name: &'static str,
        help: &'static str,
        authorization: Authorization,
        audit: Audit,
        data_use: DataUse,
        run: Handler,
    ) -> Command {
        let properties = CommandProperties::new(name, help, authorization, audit, data_use);
        Command { properties, run }
    }

    pub const fn with_aliases(mut self, aliases: &'static [&'static str]) -> Command {
        self.properties.aliases = aliases;
        self
    }

    /// Restricts the command to the `admin` database.
    pub const fn in_admin(mut self) -> Command {
        self.properties.scope = DatabaseScope::Admin;
        self
    }

    /// Declares that the command's first field names a collection.
    pub const fn on_collection(mut self) -> Command {
        self.properties.scope = DatabaseScope::Collection;
        self
    }

    pub const fn counted_as(mut self, class: OperationClass) -> Command {
        self.properties.class = class;
        self
    }

    pub const fn checking_read_level(mut self, check: CheckReadLevel) -> Command {
        self.properties.check_read_level = Some(check);
        self
    }

    /// Allows the command in multi-document transactions.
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

    pub const fn dropping_definitions(mut self) -> Command {
        self.properties.drops_definitions = true;
        self
    }

    pub const fn evaluating_filter(mut self) -> Command {
        self.properties.evaluates_filter = true;
        self
    }

    pub const fn for_tests(mut self) -> Command {
        self.properties.audience = Audience::Tests;
        self
    }

    /// Offers the command only when the emulated MongoDB version has the given feature.
    pub const fn available_with(mut self, behaviour: Behaviour) -> Command {
        self.properties.required_behaviour = Some(behaviour);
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

    pub fn find(&self, name: &str) -> Option<&'static Command> {
        self.by_name.get(name).copied()
    }

    /// Returns the properties of all commands, sorted by name.
    pub fn all(&self) -> Vec<&'static CommandProperties> {
        let named = self.by_name.iter().map(|(name, command)| (*name, &command.properties));
        let mut all: Vec<_> =
            named.filter(|(name, command)| *name == command.name).map(|(_, one)| one).collect();
        all.sort_by_key(|command| command.name);
        all
    }
}
