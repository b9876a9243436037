//! The update plan: all operators of an update, arranged as a tree of paths.
//!
//! Detects conflicts: no path may be updated twice, or together with one of its prefixes. Sibling
//! fields are kept in processing order, which is also the order in which new fields are added.

use super::operator::UpdateOperator;
use super::path::{PathComponent, compare_names};
use crate::limits::interruption::checkpoint;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// The changes to apply at one path.
#[derive(Clone, Debug)]
pub(super) enum UpdatePlan {
    Leaf(UpdateLeaf),
    Fields(FieldsPlan),
    Elements(ElementsPlan),
}

#[derive(Clone, Debug)]
pub(super) struct UpdateLeaf {
    /// The path as the client wrote it, for error messages.
    pub(super) path: Arc<str>,
    pub(super) operator: Arc<dyn UpdateOperator>,
}

/// A field name or array index, ordered by [`compare_names`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PlannedName(pub(super) String);

impl Ord for PlannedName {
    fn cmp(&self, other: &PlannedName) -> Ordering {
        compare_names(&self.0, &other.0)
    }
}

impl PartialOrd for PlannedName {
    fn partial_cmp(&self, other: &PlannedName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The part of an update plan that applies to the fields of a document, or to array elements
/// selected by index.
#[derive(Clone, Debug, Default)]
pub(super) struct FieldsPlan {
    pub(super) children: BTreeMap<PlannedName, UpdatePlan>,
    /// The changes under the positional `$`.
    pub(super) matched: Option<Box<UpdatePlan>>,
}

/// The changes under `$[]` and `$[identifier]`.
#[derive(Clone, Debug, Default)]
pub(super) struct ElementsPlan {
    pub(super) children: BTreeMap<String, UpdatePlan>,
}

impl UpdatePlan {
    /// Returns the first operator in this subtree.
    pub(super) fn first_leaf(&self) -> Option<&UpdateLeaf> {
        match self {
            UpdatePlan::Leaf(leaf) => Some(leaf),
            UpdatePlan::Fields(fields) => {
                let children = fields.children.values();
                children.chain(fields.matched.as_deref()).find_map(UpdatePlan::first_leaf)
            }
            UpdatePlan::Elements(elements) => {
                elements.children.values().find_map(UpdatePlan::first_leaf)
            }
        }
    }

    /// Creates an empty node that can hold the next path component, or a leaf at the end of the
    /// path.
    fn node_before(next: Option<&PathComponent<'_>>, leaf: &UpdateLeaf) -> UpdatePlan {
        match next {
            None => UpdatePlan::Leaf(leaf.clone()),
            Some(PathComponent::Elements(_)) => UpdatePlan::Elements(ElementsPlan::default()),
            Some(PathComponent::Name(_) | PathComponent::Matched) => {
                UpdatePlan::Fields(FieldsPlan::default())
            }
        }
    }

    /// Gets or inserts the child for a path component. The flag is true if the child was inserted.
    fn child(
        &mut self,
        part: &PathComponent<'_>,
        new: UpdatePlan,
    ) -> Option<(&mut UpdatePlan, bool)> {
        match (self, part) {
            (UpdatePlan::Fields(fields), PathComponent::Name(name)) => {
                Some(fields.child(name, new))
            }
            (UpdatePlan::Fields(fields), PathComponent::Matched) => {
                let inserted = fields.matched.is_none();
                Some((fields.matched.get_or_insert_with(|| Box::new(new)).as_mut(), inserted))
            }
            (UpdatePlan::Elements(elements), PathComponent::Elements(name)) => {
                Some(elements.child(name, new))
            }
            _ => None,
        }
    }

    /// Returns whether this node can have a child for the given path component.
    fn continues_with(&self, next: Option<&PathComponent<'_>>) -> bool {
        matches!(
            (self, next),
            (UpdatePlan::Fields(_), Some(PathComponent::Name(_) | PathComponent::Matched))
                | (UpdatePlan::Elements(_), Some(PathComponent::Elements(_)))
        )
    }
}

impl FieldsPlan {
    fn child(&mut self, name: &str, new: UpdatePlan) -> (&mut UpdatePlan, bool) {
        child_of(&mut self.children, PlannedName(name.to_owned()), new)
    }

    /// Adds an operator at a path. Fails if it conflicts with an existing path.
    pub(super) fn add(&mut self, parts: &[PathComponent<'_>], leaf: UpdateLeaf) -> Result<()> {
        let [first, rest @ ..] = parts else {
            return Ok(());
        };
        let PathComponent::Name(name) = first else {
            return Ok(());
        };
        let mut depth = 1;
        let (mut plan, mut inserted) =
            self.child(name, UpdatePlan::node_before(rest.first(), &leaf));
        loop {
            let next = parts.get(depth);
            // The path conflicts with an earlier one if it ends at an existing node, or if one path
            // treats a shared prefix as a document and the other as an array.
            let fits = if next.is_none() { inserted } else { plan.continues_with(next) };
            if !fits {
                return Err(conflict(&leaf.path, depth));
            }
            let Some(part) = next else {
                return Ok(());
            };
            depth += 1;
            let new = UpdatePlan::node_before(parts.get(depth), &leaf);
            let Some(below) = plan.child(part, new) else {
                return Err(conflict(&leaf.path, depth));
            };
            (plan, inserted) = below;
        }
    }
}

impl ElementsPlan {
    fn child(&mut self, identifier: &str, new: UpdatePlan) -> (&mut UpdatePlan, bool) {
        child_of(&mut self.children, identifier.to_owned(), new)
    }
}

fn child_of<K: Ord>(
    children: &mut BTreeMap<K, UpdatePlan>,
    name: K,
    new: UpdatePlan,
) -> (&mut UpdatePlan, bool) {
    match children.entry(name) {
        Entry::Vacant(entry) => (entry.insert(new), true),
        Entry::Occupied(entry) => (entry.into_mut(), false),
    }
}

fn conflict(path: &str, components: usize) -> CommandError {
    let prefix: Vec<_> = path.split('.').take(components).collect();
    CommandError::new(
        Code::ConflictingUpdateOperators,
        format!("Updating the path '{path}' would create a conflict at '{}'", prefix.join(".")),
    )
}

/// Merges two plans that apply to the same array element.
pub(super) fn merged(a: &UpdatePlan, b: &UpdatePlan, location: &str) -> Result<UpdatePlan> {
    // Each level of the recursion copies the names below it.
    checkpoint()?;

    match (a, b) {
        (UpdatePlan::Fields(a), UpdatePlan::Fields(b)) => {
            let mut both = a.clone();
            for (name, plan) in &b.children {
                merge_child(both.child(&name.0, plan.clone()), &name.0, plan, location)?;
            }
            both.matched = match (&a.matched, &b.matched) {
                (Some(a), Some(b)) => Some(Box::new(merged(a, b, &format!("{location}.$"))?)),
                (Some(one), None) | (None, Some(one)) => Some(one.clone()),
                (None, None) => None,
            };
            Ok(UpdatePlan::Fields(both))
        }
        (UpdatePlan::Elements(a), UpdatePlan::Elements(b)) => {
            let mut both = a.clone();
            for (name, plan) in &b.children {
                merge_child(both.child(name, plan.clone()), name, plan, location)?;
            }
            Ok(UpdatePlan::Elements(both))
        }
        _ => Err(CommandError::new(
            Code::ConflictingUpdateOperators,
            format!("Update created a conflict at '{location}'"),
        )),
    }
}

fn merge_child(
    (existing, inserted): (&mut UpdatePlan, bool),
    name: &str,
    plan: &UpdatePlan,
    location: &str,
) -> Result<()> {
    if !inserted {
        *existing = merged(existing, plan, &format!("{location}.{name}"))?;
    }
    Ok(())
}
