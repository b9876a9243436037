//! The privileges that a request requires.

use crate::action::{ActionSet, PrivilegeAction};
use crate::pattern::AccessTarget;
use crate::privileges::Privileges;
use std::collections::BTreeMap;

/// The actions that a request requires, by target. Duplicates are merged, so each target is checked
/// once even in a large batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequiredPrivileges {
    all: BTreeMap<AccessTarget, ActionSet>,
}

impl RequiredPrivileges {
    pub fn add(&mut self, target: AccessTarget, actions: &[PrivilegeAction]) {
        let known = self.all.entry(target).or_default();
        *known = known.union(ActionSet::of(actions));
    }

    /// Returns whether `privileges` allow every required action.
    pub fn are_met_by(&self, privileges: &Privileges) -> bool {
        self.all.iter().all(|(target, actions)| privileges.allow(target, *actions))
    }
}
