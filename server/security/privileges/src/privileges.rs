//! Privileges (actions on resources) and the check of whether they allow an operation.

use crate::action::{ActionSet, PrivilegeAction};
use crate::pattern::{AccessTarget, ResourcePattern};
use quire_bson::{ArrayBuilder, FieldReader, RawDoc, RawValue, call_checkpoint_hook};
use quire_errors::{CommandError, Result};
use std::collections::HashMap;

/// Up to this many privileges are searched without the hash map, whose keys must be allocated.
const LINEAR_SEARCH_MAX: usize = 128;

/// A set of actions allowed on a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Privilege {
    pub resource: ResourcePattern,
    pub actions: ActionSet,
}

/// A set of privileges with one entry per resource. Entries are indexed by a hash map, because a
/// client can define a role with very many privileges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Privileges {
    list: Vec<Privilege>,
    positions: HashMap<ResourcePattern, usize>,
}

impl Privileges {
    /// Returns all privileges, as granted to replica set members.
    pub fn all() -> Privileges {
        let mut all = Privileges::default();
        all.grant(ResourcePattern::Anything, ActionSet::ANY);
        all
    }

    pub fn grant(&mut self, resource: ResourcePattern, actions: ActionSet) {
        self.checkpoint_if_large();

        let position = self.positions.get(&resource).copied();
        match position.and_then(|position| self.list.get_mut(position)) {
            Some(known) => known.actions = known.actions.union(actions),
            None => {
                self.positions.insert(resource.clone(), self.list.len());
                self.list.push(Privilege { resource, actions });
            }
        }
    }

    /// Makes a loop over a role with very many privileges interruptible.
    fn checkpoint_if_large(&self) {
        if self.list.len() > LINEAR_SEARCH_MAX {
            call_checkpoint_hook();
        }
    }

    pub fn revoke_all(&mut self, others: &Privileges) {
        let mut left = Privileges::default();
        for Privilege { resource, actions } in std::mem::take(&mut self.list) {
            let taken =
                others.positions.get(&resource).and_then(|position| others.list.get(*position));
            let actions = taken.map_or(actions, |taken| actions.without(taken.actions));
            if !actions.is_empty() {
                left.grant(resource, actions);
            }
        }
        *self = left;
    }

    pub fn grant_all(&mut self, others: &Privileges) {
        for other in &others.list {
            self.grant(other.resource.clone(), other.actions);
        }
    }

    /// Returns whether all `actions` are allowed on `target`.
    pub fn allow(&self, target: &AccessTarget, actions: ActionSet) -> bool {
        actions.without(self.actions_on(target).unwrap_or_default()).is_empty()
    }

    /// Returns whether any privilege applies to `target`.
    pub fn covers(&self, target: &AccessTarget) -> bool {
        self.actions_on(target).is_some()
    }

    /// Returns the actions of all privileges that apply to `target`, or `None` if there are no such privileges.
    fn actions_on(&self, target: &AccessTarget) -> Option<ActionSet> {
        let applicable = |known: &Privilege| known.resource.covers(target).then_some(known.actions);
        if self.list.len() <= LINEAR_SEARCH_MAX {
            return self.list.iter().filter_map(applicable).reduce(ActionSet::union);
        }

        let patterns = ResourcePattern::candidates_for(target);
        let found =
            patterns.iter().filter_map(|pattern| self.list.get(*self.positions.get(pattern)?));
        found.filter_map(applicable).reduce(ActionSet::union)
    }

    pub fn covers_any_in(&self, database: &str) -> bool {
        self.list.iter().any(|known| known.resource.matches_database(database))
    }

    /// Returns whether a privilege names `database`, allows inserting its application data, or allows reading that
    /// and the database `exists`. The privileges for monitoring and administering all databases do not count.
    pub fn is_user_of(&self, database: &str, exists: impl FnOnce() -> bool) -> bool {
        let mut may_read = false;
        for Privilege { resource, actions } in &self.list {
            if !resource.matches_database(database) {
                continue;
            }

            let allows = |action| !resource.is_system_collection() && actions.contains(action);
            if resource.database().is_some() || allows(PrivilegeAction::Insert) {
                return true;
            }
            may_read |= allows(PrivilegeAction::Find);
        }
        may_read && exists()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Privilege> {
        self.list.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Parses the `privileges` array of a role.
    pub fn read(array: RawDoc<'_>) -> Result<Privileges> {
        let mut privileges = Privileges::default();
        for element in array.iter_interruptibly() {
            let RawValue::Document(privilege) = element.value() else {
                return Err(CommandError::type_mismatch("A privilege must be an object"));
            };
            let mut fields = FieldReader::new("privileges", privilege)?;
            fields.only(&["resource", "actions"])?;
            let resource = ResourcePattern::read(fields.doc("resource")?)?;
            privileges.grant(resource, read_actions(fields.array("actions")?)?);
        }
        Ok(privileges)
    }
}

fn read_actions(names: RawDoc<'_>) -> Result<ActionSet> {
    let (mut actions, mut unknown) = (ActionSet::default(), Vec::new());
    for element in names.iter_interruptibly() {
        let name = element.value().as_str();
        let name = name.ok_or_else(|| CommandError::type_mismatch("An action must be a string"))?;
        match PrivilegeAction::named(name) {
            Some(action) => actions.add(action),
            None => unknown.push(name),
        }
    }
    match unknown.is_empty() {
        true => Ok(actions),
        false => Err(CommandError::failed_to_parse(format!(
            "Unrecognized action privilege strings: {}",
            unknown.join(",")
        ))),
    }
}

/// Appends privileges in the format of role documents and replies.
pub fn append_privileges(list: &mut ArrayBuilder, privileges: &Privileges) {
    for privilege in privileges.iter() {
        privileges.checkpoint_if_large();
        list.push_with(|b| {
            b.append_with("resource", |resource| privilege.resource.append(resource));
            b.append_array("actions", |names| {
                for action in privilege.actions.iter() {
                    names.push(RawValue::String(action.name()));
                }
            });
        });
    }
}
