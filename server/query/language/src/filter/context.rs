//! Parsing context for filters: nesting depth and the operators allowed.

use crate::Constants;
use quire_bson::{RawDoc, RawElement};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

const DEPTH_MAX: usize = 100;

/// The filter parser's context, which determines the operators allowed.
#[derive(Clone, Copy)]
pub(crate) struct FilterContext<'c> {
    pub(crate) constants: &'c Arc<Constants>,
    pub(crate) in_elem_match: bool,
    pub(crate) scripts_allowed: bool,
    /// Whether `$text` is allowed, which is true only in filters that search a collection directly.
    pub(crate) text_allowed: bool,
    /// Whether `$near` is allowed, which is true only where the filter may determine the result
    /// order.
    pub(crate) near_allowed: bool,
    /// True when filtering array elements, where `$expr` and `$jsonSchema` are not allowed.
    pub(crate) of_element: bool,
    /// True for a filter stored in the catalog, which may predate stricter validation.
    pub(crate) is_stored: bool,
    depth: usize,
}

impl<'c> FilterContext<'c> {
    pub(crate) fn new(constants: &'c Arc<Constants>) -> FilterContext<'c> {
        FilterContext {
            constants,
            in_elem_match: false,
            scripts_allowed: false,
            text_allowed: false,
            near_allowed: false,
            of_element: false,
            is_stored: false,
            depth: 0,
        }
    }

    pub(crate) fn of_stored(constants: &'c Arc<Constants>) -> FilterContext<'c> {
        FilterContext { is_stored: true, ..FilterContext::new(constants) }
    }

    pub(crate) fn of_element(constants: &'c Arc<Constants>) -> FilterContext<'c> {
        FilterContext { of_element: true, ..FilterContext::new(constants) }
    }

    pub(crate) fn of_query(constants: &'c Arc<Constants>) -> FilterContext<'c> {
        let of_match = FilterContext::of_match(constants);
        FilterContext { scripts_allowed: true, near_allowed: true, ..of_match }
    }

    pub(crate) fn of_match(constants: &'c Arc<Constants>) -> FilterContext<'c> {
        FilterContext { text_allowed: true, ..FilterContext::new(constants) }
    }

    /// Rejects an operator that needs the whole document, such as `$expr`, in a filter on array
    /// elements.
    pub(crate) fn require_top_level(&self, operator: &str) -> Result<()> {
        match self.of_element {
            true => Err(CommandError::new(
                Code::QueryFeatureNotAllowed,
                format!("{operator} is not allowed in this context"),
            )),
            false => Ok(()),
        }
    }

    pub(crate) fn deeper(&self) -> Result<Self> {
        if self.depth >= DEPTH_MAX {
            return Err(CommandError::bad_value(format!(
                "exceeded maximum query tree depth of {DEPTH_MAX}"
            )));
        }
        Ok(FilterContext { depth: self.depth + 1, ..*self })
    }
}

/// One operator on a field, such as `$gt: 3` in `{a: {$gt: 3, $lt: 5}}`.
#[derive(Clone, Copy)]
pub(crate) struct FieldOperator<'a> {
    pub(crate) path: &'a str,
    pub(crate) element: RawElement<'a>,
    /// The enclosing operator document.
    pub(crate) siblings: RawDoc<'a>,
    pub(crate) context: &'a FilterContext<'a>,
}
