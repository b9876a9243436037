//! The interface of update operators.
//!
//! An operator acts only on the value at the end of its path. Finding, creating and removing fields
//! is done by [`super::apply`].

use super::tree::{Tree, TreeValue};
use crate::Constants;
use quire_bson::{Number, RawDoc, RawElement, RawValue};
use quire_errors::Result;
use std::fmt::Debug;
use std::sync::Arc;

/// An update operator with its parsed argument.
pub(super) trait UpdateOperator: Debug + Send + Sync {
    /// Returns false if the operator does not apply at all, like `$setOnInsert` on an existing
    /// document.
    fn applies(&self, _context: &OperatorContext<'_>) -> Result<bool> {
        Ok(true)
    }

    /// Modifies an existing value.
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange>;

    /// Returns the value for a missing field, or `None` if the operator does not create one.
    fn create(&self, context: &OperatorContext<'_>) -> Result<Option<TreeValue>>;

    /// Returns how the operator handles a path that traverses a scalar.
    fn when_blocked(&self) -> Blocked {
        Blocked::CannotCreate
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperatorChange {
    None,
    Changed,
    /// Elements were appended to an array, and the existing ones are unchanged.
    Appended,
    /// The field is removed; an array element becomes null.
    Removed,
}

/// How an operator handles a path that cannot be traversed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    Ignored,
    CannotCreate,
    CannotTraverse,
}

pub(super) struct OperatorContext<'p> {
    /// The document before the update.
    pub(super) document: RawDoc<'p>,
    pub(super) constants: &'p Constants,
    pub(super) insert: bool,
    /// The path to the value, with positional operators resolved to indexes.
    pub(super) path: &'p str,
}

impl OperatorContext<'_> {
    pub(super) fn name(&self) -> &str {
        self.path.rsplit('.').next().unwrap_or_default()
    }

    /// Renders the document's `_id` for error messages: `{_id: 1}`.
    pub(super) fn document_id(&self) -> String {
        crate::document::render::id_of(self.document)
    }
}

/// One `path: argument` pair of an operator's document.
pub(super) struct Argument<'a> {
    pub(super) path: &'a str,
    pub(super) element: RawElement<'a>,
    pub(super) constants: &'a Arc<Constants>,
}

impl<'a> Argument<'a> {
    pub(super) fn value(&self) -> RawValue<'a> {
        self.element.value()
    }

    pub(super) fn quoted(&self) -> String {
        crate::document::render::element(self.path, self.value())
    }
}

/// The (path, operator) pairs parsed from one argument. Only `$rename` yields two.
pub(super) type ParsedOperator = Vec<(String, Arc<dyn UpdateOperator>)>;

pub(super) fn one(
    argument: &Argument<'_>,
    operator: impl UpdateOperator + 'static,
) -> Result<ParsedOperator> {
    Ok(vec![(argument.path.to_owned(), Arc::new(operator) as Arc<dyn UpdateOperator>)])
}

/// Replaces a value, unless the new one is byte-identical.
pub(super) fn replace(current: &mut Tree<'_>, value: &TreeValue) -> OperatorChange {
    if current.is_identical(value) {
        return OperatorChange::None;
    }
    *current = Tree::Shared(value.clone());
    OperatorChange::Changed
}

pub(super) fn exact_integer(value: RawValue<'_>) -> Option<i64> {
    /// 2^63, the smallest double too large for an int64.
    const BOUND: f64 = 9_223_372_036_854_775_808.0;
    match Number::from_raw(value)? {
        Number::Int32(n) => Some(i64::from(n)),
        Number::Int64(n) => Some(n),
        Number::Double(x) => (x.trunc() == x && (-BOUND..BOUND).contains(&x)).then_some(x as i64),
        Number::Decimal(decimal) => decimal.to_exact_i64(),
    }
}
