//! Actions on resources, and whether some suffice for what is asked.

use crate::action::{ActionSet, PrivilegeAction};
use crate::pattern::{AccessTarget, ResourcePattern};
use quire_bson::{ArrayBuilder, FieldReader, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::collections::HashMap;

/// Actions that are allowed on a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Privilege {
    pub resource: ResourcePattern,
    pub actions: ActionSet,
}

/// What somebody may do, one entry for each resource. Users make roles, with as many privileges as a message holds:
/// so none is held against all others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Privileges {
    list: Vec<Privilege>,
    /// Where each resource stands there.
    places: HashMap<ResourcePattern, usize>,
}

impl Privileges {
    /// Everything, as other members of the set may.
    pub fn all() -> Privileges {
        let mut all = Privileges::default();
        all.grant(ResourcePattern::Anything, ActionSet::ANY);
        all
    }

    pub fn grant(&mut self, resource: ResourcePattern, actions: ActionSet) {
        let place = self.places.get(&resource).copied();
        match place.and_then(|place| self.list.get_mut(place)) {
            Some(known) => known.actions = known.actions.and(actions),
            None => {
                self.places.insert(resource.clone(), self.list.len());
                self.list.push(Privilege { resource, actions });
            }
        }
    }

    pub fn revoke_all(&mut self, others: &Privileges) {
        let mut left = Privileges::default();
        for Privilege { resource, actions } in std::mem::take(&mut self.list) {
            let taken = others.places.get(&resource).and_then(|place| others.list.get(*place));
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

    /// Whether all these actions may be done to the target.
    pub fn allow(&self, target: &AccessTarget, actions: ActionSet) -> bool {
        let mut left = actions;
        for known in &self.list {
            if known.resource.covers(target) {
                left = left.without(known.actions);
            }
            if left.is_empty() {
                return true;
            }
        }
        left.is_empty()
    }

    /// Whether anything may be done to the target.
    pub fn reach(&self, target: &AccessTarget) -> bool {
        self.list.iter().any(|known| known.resource.covers(target))
    }

    /// Whether anything may be done to anything in a database.
    pub fn reach_into(&self, database: &str) -> bool {
        self.list.iter().any(|known| known.resource.reaches_into(database))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Privilege> {
        self.list.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Reads an array of privileges, as roles have them.
    pub fn read(array: RawDoc<'_>) -> Result<Privileges> {
        let mut privileges = Privileges::default();
        for element in array {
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
    for element in names {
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

/// Appends privileges as documents and replies have them.
pub fn append_privileges(list: &mut ArrayBuilder, privileges: &Privileges) {
    for privilege in privileges.iter() {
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
