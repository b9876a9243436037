//! Authorisation at the point where a namespace is opened.
//!
//! [`authorize`](quire_security::access_control::authorize) checks a request's text before the command runs, so that a
//! rejected request has no effect. The command parses that text again and might interpret it differently. The checks
//! here are the authoritative ones: they apply to the namespace that is really opened.
//!
//! | to | a command calls |
//! |---|---|
//! | query a collection, view or virtual collection | [`crate::views::resolve`], which returns the only input of the planner |
//! | read its statistics | [`crate::views::describe`], whose result cannot be queried |
//! | write documents | [`Context::writer`] |
//! | change the catalogue | [`Context::catalog_writer`], [`Context::database_writer`] |
//! | read anything else, such as change events or other users' operations | [`Context::require`] |
//!
//! `tests/architecture/storage_access.rs` rejects commands that reach storage in another way.

use crate::context::Context;
use crate::write_block;
use quire_documents::Namespace;
use quire_errors::{CommandError, Result};
use quire_execution::Sequencer;
use quire_execution::writes::{WriteContext, ends_command};
use quire_privileges::{AccessTarget, ActionSet, PrivilegeAction};
use quire_query::Constants;
use quire_security::access_control::unauthorized_error;
use std::sync::Arc;

pub fn target_of(namespace: &Namespace) -> AccessTarget {
    AccessTarget::collection(namespace.database(), namespace.collection())
}

impl<'a> Context<'a> {
    /// Returns whether the user had privileges for all `actions` when the command started. A
    /// command that needs no login runs with no privileges.
    pub fn allows(&self, target: &AccessTarget, actions: &[PrivilegeAction]) -> bool {
        let rights = self.operation.rights.get();
        !self.server.security().is_enforced()
            || rights.is_some_and(|rights| rights.privileges.allow(target, ActionSet::of(actions)))
    }

    /// Fails with `Unauthorized` unless the user has privileges for all `actions`. Records them, so
    /// that each `getMore` on the command's cursor checks them again.
    pub fn require(&self, target: AccessTarget, actions: &[PrivilegeAction]) -> Result<()> {
        if !self.server.security().is_enforced() {
            return Ok(());
        }
        if actions.is_empty() || !self.allows(&target, actions) {
            return Err(unauthorized_error(self.request));
        }
        self.operation.used_privileges.lock().add(target, actions);
        Ok(())
    }

    /// Requires privileges on a collection or view. Does not allocate when access control is off.
    pub fn require_on(&self, namespace: &Namespace, actions: &[PrivilegeAction]) -> Result<()> {
        match self.server.security().is_enforced() {
            true => self.require(target_of(namespace), actions),
            false => Ok(()),
        }
    }

    /// Checks the given privileges and opens a collection for writing.
    pub fn writer<'w>(
        &'w self,
        namespace: &'w Namespace,
        actions: &[PrivilegeAction],
        constants: &'w Arc<Constants>,
        bypass_validation: bool,
    ) -> Result<WriteContext<'w>> {
        self.require_on(namespace, actions)?;
        if bypass_validation {
            self.require_on(namespace, &[PrivilegeAction::BypassDocumentValidation])?;
        }
        write_block::admit(self, namespace.database())?;
        Ok(self.internal_writer(namespace, constants, bypass_validation))
    }

    /// Opens `admin.system.users` or `admin.system.roles` for a user management command. Such
    /// commands are authorised against the database of the user or role that they change.
    pub fn principals_writer<'w>(
        &'w self,
        namespace: &'w Namespace,
        constants: &'w Arc<Constants>,
    ) -> Result<WriteContext<'w>> {
        match (namespace.database(), namespace.collection()) {
            ("admin", "system.users" | "system.roles") => {
                write_block::admit(self, "admin")?;
                Ok(self.internal_writer(namespace, constants, false))
            }
            _ => Err(CommandError::internal(format!("{namespace} does not hold users or roles"))),
        }
    }

    /// Checks privileges on a namespace, and returns the `Sequencer` to use for creating, changing
    /// or dropping its collection, view or indexes.
    pub fn catalog_writer(
        &self,
        namespace: &Namespace,
        actions: &[PrivilegeAction],
    ) -> Result<&'a Sequencer> {
        self.require_on(namespace, actions)?;
        self.sequencer_of(namespace.database())
    }

    /// Checks privileges on a database, and returns the sequencer that orders its catalog changes.
    pub fn database_writer(
        &self,
        database: &str,
        actions: &[PrivilegeAction],
    ) -> Result<&'a Sequencer> {
        self.require(AccessTarget::database(database), actions)?;
        self.sequencer_of(database)
    }

    fn sequencer_of(&self, database: &str) -> Result<&'a Sequencer> {
        write_block::admit(self, database)?;
        Ok(&self.server.groups().of(database).sequencer)
    }

    /// Removes an error's details unless the user may read the namespace. Errors can quote stored
    /// values, such as a duplicate key.
    pub fn redact_error(&self, namespace: &Namespace, error: CommandError) -> CommandError {
        if ends_command(&error) || self.allows(&target_of(namespace), &[PrivilegeAction::Find]) {
            return error;
        }
        let name = error.code().name();
        let message = format!(
            "{name}: the error details are hidden because the user lacks the 'find' privilege on \
             {namespace}"
        );
        error.with_message(message).with_extra(Vec::new())
    }
}
