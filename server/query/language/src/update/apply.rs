//! Applies an operator update plan to one document.
//!
//! The traversal finds or creates fields, rejects paths that cannot be created, and protects `_id`.
//! Each operator decides how to change the value that it reaches.

use super::array_filters::ArrayFilters;
use super::limits::check_min_size;
use super::operator::{Blocked, OperatorChange, OperatorContext};
use super::path::compare_names;
use super::plan::{ElementsPlan, FieldsPlan, PlannedName, UpdateLeaf, UpdatePlan, merged};
use super::tree::{Tree, TreeField};
use crate::Constants;
use crate::document::field_path::array_index;
use crate::limits::interruption::{checkpoint, checkpoint_before_long_step};
use quire_bson::RawDoc;
use quire_bson::difference::ReplacedPaths;
use quire_errors::{Code, CommandError, Result};
use std::borrow::Cow;

/// Maximum number of nulls that one update may add as array padding, across all arrays. A single
/// path can otherwise request millions.
const PADDING_MAX: usize = 1_500_000;

/// More padding takes too long to encode on a thread that serves other clients.
const SHORT_PADDING_MAX: usize = 30_000;

/// The state of applying an update plan to one document.
pub(super) struct UpdateRun<'r> {
    /// The document before the update.
    pub(super) document: RawDoc<'r>,
    pub(super) constants: &'r Constants,
    pub(super) filters: &'r ArrayFilters,
    /// The array position that the query filter matched.
    pub(super) matched: Option<usize>,
    /// True if an upsert is creating the document.
    pub(super) insert: bool,
    pub(super) path: String,
    /// Number of nulls added as array padding so far.
    pub(super) padding: usize,
    /// A lower bound on the bytes written under `$[]` or `$[identifier]`, which can repeat one
    /// value many times. `None` until either is reached.
    pub(super) repeated: Option<usize>,
    /// The paths of the subdocuments and arrays that update operators overwrote entirely.
    pub(super) replaced_paths: ReplacedPaths,
}

impl UpdateRun<'_> {
    pub(super) fn document<'a>(&mut self, plan: &FieldsPlan, tree: &mut Tree<'a>) -> Result<bool> {
        let keeps_id = self.document.get("_id").is_some();
        let mut changed = false;
        for (PlannedName(name), child) in &plan.children {
            let change = self.at(name, |run| run.field(name, child, tree))?;
            if change == OperatorChange::None {
                continue;
            }
            changed = true;
            if name == "_id" && keeps_id {
                let path = child.first_leaf().map_or("_id", |leaf| &leaf.path);
                return Err(CommandError::new(
                    Code::ImmutableField,
                    format!(
                        "Performing an update on the path '{path}' would modify the immutable \
                         field '_id'"
                    ),
                ));
            }
            let sets_dollar_field = name.starts_with('$') && matches!(child, UpdatePlan::Leaf(_));
            if sets_dollar_field && change == OperatorChange::Changed && !self.insert {
                return Err(super::replacement::dollar_error(name));
            }
        }
        Ok(changed)
    }

    fn at<R>(&mut self, name: &str, step: impl FnOnce(&mut Self) -> R) -> R {
        let len = self.path.len();
        if len > 0 {
            self.path.push('.');
        }
        self.path.push_str(name);
        let result = step(self);
        self.path.truncate(len);
        result
    }

    fn context(&self) -> OperatorContext<'_> {
        OperatorContext {
            document: self.document,
            constants: self.constants,
            insert: self.insert,
            path: &self.path,
        }
    }

    fn plan(&mut self, plan: &UpdatePlan, tree: &mut Tree<'_>) -> Result<OperatorChange> {
        checkpoint()?;
        match plan {
            UpdatePlan::Leaf(UpdateLeaf { operator, .. }) => {
                let context = self.context();
                if !operator.applies(&context)? {
                    return Ok(OperatorChange::None);
                }
                let change = operator.change(tree, &context)?;
                if matches!(change, OperatorChange::Changed | OperatorChange::Appended) {
                    self.count_written(|| tree.min_bytes())?;
                }
                if change == OperatorChange::Appended {
                    return Ok(OperatorChange::Changed);
                }
                if change == OperatorChange::Changed && tree.is_nested() {
                    self.replaced_paths.add(&self.path);
                }
                Ok(change)
            }
            UpdatePlan::Fields(fields) => self.fields(fields, tree),
            UpdatePlan::Elements(elements) => self.elements(elements, tree),
        }
    }

    fn fields(&mut self, plan: &FieldsPlan, tree: &mut Tree<'_>) -> Result<OperatorChange> {
        let mut changed = OperatorChange::None;
        for (name, child) in self.children(plan)? {
            let change = self.at(&name, |run| run.field(&name, &child, tree))?;
            if change != OperatorChange::None {
                changed = OperatorChange::Changed;
            }
        }
        Ok(changed)
    }

    /// Returns the update plan of each field, resolving the positional `$` to the matched array
    /// index.
    fn children<'p>(
        &self,
        plan: &'p FieldsPlan,
    ) -> Result<Vec<(Cow<'p, str>, Cow<'p, UpdatePlan>)>> {
        let mut children: Vec<_> = plan
            .children
            .iter()
            .map(|(name, child)| (Cow::Borrowed(name.0.as_str()), Cow::Borrowed(child)))
            .collect();
        let Some(below) = &plan.matched else {
            return Ok(children);
        };
        let Some(position) = self.matched else {
            return Err(CommandError::bad_value(
                "The positional operator did not find the match needed from the query.",
            ));
        };
        let name = position.to_string();
        match children.binary_search_by(|(known, _)| compare_names(known, &name)) {
            Ok(at) => {
                let context = format!("{}.{name}", self.path);
                if let Some((_, child)) = children.get_mut(at) {
                    *child = Cow::Owned(merged(child, below, &context)?);
                }
            }
            Err(at) => children.insert(at, (Cow::Owned(name), Cow::Borrowed(below.as_ref()))),
        }
        Ok(children)
    }

    /// Modifies, creates or removes the field `name` of `parent`.
    fn field(
        &mut self,
        name: &str,
        plan: &UpdatePlan,
        parent: &mut Tree<'_>,
    ) -> Result<OperatorChange> {
        checkpoint()?;
        if parent.is_array() {
            return self.array_element(name, plan, parent);
        }
        let Some(fields) = parent.fields_mut() else {
            self.check_blocked_path(name, plan, parent)?;
            return Ok(OperatorChange::None);
        };
        let Some(at) = fields.position(name) else {
            return Ok(match self.created(plan)? {
                Some(value) => {
                    self.count_written(|| name.len())?;
                    fields.push(TreeField { name: Cow::Owned(name.to_owned()), value });
                    OperatorChange::Changed
                }
                None => OperatorChange::None,
            });
        };
        let Some(value) = fields.value_mut(at) else {
            return Ok(OperatorChange::None);
        };
        let change = self.plan(plan, value)?;
        if change == OperatorChange::Removed {
            fields.remove(at);
        }
        Ok(change)
    }

    /// Modifies or creates an array element. A removed element becomes null.
    fn array_element(
        &mut self,
        name: &str,
        plan: &UpdatePlan,
        parent: &mut Tree<'_>,
    ) -> Result<OperatorChange> {
        let Some(at) = array_index(name) else {
            self.check_blocked_path(name, plan, parent)?;
            return Ok(OperatorChange::None);
        };
        let Some(items) = parent.items_mut() else {
            return Ok(OperatorChange::None);
        };
        if let Some(item) = items.get_mut(at) {
            let change = self.plan(plan, item)?;
            if change == OperatorChange::Removed {
                *item = Tree::NULL;
                return Ok(OperatorChange::Changed);
            }
            return Ok(change);
        }
        let Some(value) = self.created(plan)? else {
            return Ok(OperatorChange::None);
        };
        self.padding = self.padding.saturating_add(at - items.len());
        if self.padding > PADDING_MAX {
            return Err(CommandError::new(
                Code::CannotBackfillArray,
                format!("can't backfill more than {PADDING_MAX} elements"),
            ));
        }
        if self.padding > SHORT_PADDING_MAX {
            checkpoint_before_long_step()?;
        }
        items.resize(at, Tree::NULL);
        items.push(value);
        Ok(OperatorChange::Changed)
    }

    /// Returns the value, if any, that the plan creates at a missing path.
    fn created<'a>(&mut self, plan: &UpdatePlan) -> Result<Option<Tree<'a>>> {
        match plan {
            UpdatePlan::Leaf(UpdateLeaf { operator, .. }) => {
                let context = self.context();
                if !operator.applies(&context)? {
                    return Ok(None);
                }
                let created = operator.create(&context)?;
                if let Some(value) = &created {
                    self.count_written(|| value.min_bytes())?;
                }
                Ok(created.map(Tree::Shared))
            }
            UpdatePlan::Fields(fields) => {
                let mut created = Vec::new();
                for (name, child) in self.children(fields)? {
                    if let Some(value) = self.at(&name, |run| run.created(&child))? {
                        self.count_written(|| name.len())?;
                        created.push(TreeField { name: Cow::Owned(name.into_owned()), value });
                    }
                }
                Ok((!created.is_empty()).then(|| Tree::of_fields(created)))
            }
            UpdatePlan::Elements(_) => Err(must_exist(&self.path)),
        }
    }

    /// Counts bytes written by an operator, so that a large value repeated over many elements fails
    /// before it exhausts memory.
    fn count_written(&mut self, bytes: impl FnOnce() -> usize) -> Result<()> {
        let Some(repeated) = &mut self.repeated else { return Ok(()) };
        *repeated = repeated.saturating_add(bytes());
        check_min_size(*repeated)
    }

    /// Fails if an update path continues through a scalar value, unless all operators on that path
    /// ignore this case, as `$unset` does.
    fn check_blocked_path(
        &mut self,
        name: &str,
        plan: &UpdatePlan,
        parent: &Tree<'_>,
    ) -> Result<()> {
        match plan {
            UpdatePlan::Leaf(leaf) => {
                if !leaf.operator.applies(&self.context())? {
                    return Ok(());
                }
                let holder = self.path.strip_suffix(name).unwrap_or(&self.path);
                let holder = holder.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
                let element =
                    parent.with_value(|value| crate::document::render::element(holder, value));
                match leaf.operator.when_blocked() {
                    Blocked::Ignored => Ok(()),
                    Blocked::CannotCreate => Err(CommandError::new(
                        Code::PathNotViable,
                        format!("Cannot create field '{name}' in element {{{element}}}"),
                    )),
                    Blocked::CannotTraverse => Err(CommandError::new(
                        Code::PathNotViable,
                        format!(
                            "Cannot use the part ({name}) of ({}) to traverse the element \
                             ({{{element}}})",
                            leaf.path
                        ),
                    )),
                }
            }
            UpdatePlan::Fields(fields) => {
                for (_, child) in self.children(fields)? {
                    self.check_blocked_path(name, &child, parent)?;
                }
                Ok(())
            }
            UpdatePlan::Elements(_) => Err(must_exist(&self.path)),
        }
    }

    /// Applies the plan to the array elements selected by `$[]` or `$[identifier]`.
    fn elements(&mut self, plan: &ElementsPlan, tree: &mut Tree<'_>) -> Result<OperatorChange> {
        if !tree.is_array() {
            let name = self.path.rsplit('.').next().unwrap_or_default();
            let element = tree.with_value(|value| crate::document::render::element(name, value));
            return Err(CommandError::bad_value(format!(
                "Cannot apply array updates to non-array element {element}"
            )));
        }
        self.repeated = self.repeated.or(Some(0));
        let mut changed = OperatorChange::None;
        for (at, item) in tree.items_mut().into_iter().flatten().enumerate() {
            let name = at.to_string();
            let Some(child) = self.at(&name, |run| run.child_for(plan, item))? else {
                continue;
            };
            match self.at(&name, |run| run.plan(&child, item))? {
                OperatorChange::None => continue,
                OperatorChange::Changed | OperatorChange::Appended => {}
                OperatorChange::Removed => *item = Tree::NULL,
            }
            changed = OperatorChange::Changed;
        }
        Ok(changed)
    }

    /// Returns the update plan for an array element, merged from all array filters that match it.
    fn child_for<'p>(
        &self,
        plan: &'p ElementsPlan,
        item: &Tree<'_>,
    ) -> Result<Option<Cow<'p, UpdatePlan>>> {
        let mut chosen: Option<Cow<'p, UpdatePlan>> = None;
        for (identifier, child) in &plan.children {
            checkpoint()?;
            if !item.with_value(|value| self.filters.matches(identifier, value))? {
                continue;
            }
            chosen = Some(match chosen {
                None => Cow::Borrowed(child),
                Some(before) => Cow::Owned(merged(&before, child, &self.path)?),
            });
        }
        Ok(chosen)
    }
}

fn must_exist(path: &str) -> CommandError {
    CommandError::bad_value(format!(
        "The path '{path}' must exist in the document in order to apply array updates."
    ))
}
