//! What an update operator is.
//!
//! Owns what an operator does to the value at the end of its path. An operator never sees the path
//! above it: finding, making and removing fields is the business of [`super::apply`].

use super::tree::{Tree, TreeValue};
use crate::Constants;
use quire_bson::{Number, RawDoc, RawElement, RawValue};
use quire_errors::Result;
use std::fmt::Debug;
use std::sync::Arc;

/// One operator with its argument.
pub(super) trait UpdateOperator: Debug + Send + Sync {
    /// False when the operator does nothing at all in this application.
    fn runs(&self, _place: &OperatorPlace<'_>) -> Result<bool> {
        Ok(true)
    }

    /// Changes a value that is there.
    fn change(&self, current: &mut Tree<'_>, place: &OperatorPlace<'_>) -> Result<OperatorChange>;

    /// The value where none is; `None` when the operator makes none.
    fn create(&self, place: &OperatorPlace<'_>) -> Result<Option<TreeValue>>;

    /// What it means that the path leads through a value without fields.
    fn when_blocked(&self) -> Blocked {
        Blocked::CannotCreate
    }
}

/// What an operator did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperatorChange {
    None,
    Changed,
    /// New items stand behind those of an array, which are as they were.
    Appended,
    /// The field goes; in an array a null stays in its place.
    Removed,
}

/// How an operator takes a path that cannot be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    Ignored,
    CannotCreate,
    CannotTraverse,
}

/// Where an operator is applied.
pub(super) struct OperatorPlace<'p> {
    /// The document before the update.
    pub(super) document: RawDoc<'p>,
    pub(super) constants: &'p Constants,
    pub(super) insert: bool,
    /// The path to the value, with positions in the place of `$`.
    pub(super) path: &'p str,
}

impl OperatorPlace<'_> {
    /// The last component of the path.
    pub(super) fn name(&self) -> &str {
        self.path.rsplit('.').next().unwrap_or_default()
    }

    /// The document as messages name it: `{_id: 1}`.
    pub(super) fn document_id(&self) -> String {
        crate::document::render::id_of(self.document)
    }
}

/// One `path: argument` of an operator's document.
pub(super) struct Argument<'a> {
    pub(super) path: &'a str,
    pub(super) element: RawElement<'a>,
    pub(super) constants: &'a Arc<Constants>,
}

impl<'a> Argument<'a> {
    pub(super) fn value(&self) -> RawValue<'a> {
        self.element.value()
    }

    /// The argument as messages quote it: `a: 1`.
    pub(super) fn quoted(&self) -> String {
        crate::document::render::element(self.path, self.value())
    }
}

/// The operators that one argument stands for, each with its path; only `$rename` stands for two.
pub(super) type ParsedOperator = Vec<(String, Arc<dyn UpdateOperator>)>;

/// The usual case of one operator at the argument's own path.
pub(super) fn one(
    argument: &Argument<'_>,
    operator: impl UpdateOperator + 'static,
) -> Result<ParsedOperator> {
    Ok(vec![(argument.path.to_owned(), Arc::new(operator) as Arc<dyn UpdateOperator>)])
}

/// Puts a value in the place of another, unless they are the same to the byte.
pub(super) fn replace(current: &mut Tree<'_>, value: &TreeValue) -> OperatorChange {
    if current.is_identical(value) {
        return OperatorChange::None;
    }
    *current = Tree::Shared(value.clone());
    OperatorChange::Changed
}

/// A number without a fraction that fits 64 bits.
pub(super) fn whole(value: RawValue<'_>) -> Option<i64> {
    /// 2^63, which is the first double that does not fit.
    const BOUND: f64 = 9_223_372_036_854_775_808.0;
    match Number::from_raw(value)? {
        Number::Int32(n) => Some(i64::from(n)),
        Number::Int64(n) => Some(n),
        Number::Double(x) => (x.trunc() == x && (-BOUND..BOUND).contains(&x)).then_some(x as i64),
        Number::Decimal(decimal) => decimal.to_exact_i64(),
    }
}
