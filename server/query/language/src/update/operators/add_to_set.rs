//! The `$addToSet` update operator, which appends values that are not already in an array.

use crate::expression::value_key::append_key;
use crate::update::operator::{
    Argument, OperatorChange, OperatorContext, ParsedOperator, UpdateOperator, one,
};
use crate::update::tree::{Tree, TreeValue};
use quire_bson::{RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};
use std::collections::BTreeSet;

/// A set of encoded values, in which equal numbers of different types are identical.
type KeySet = BTreeSet<Vec<u8>>;

#[derive(Debug)]
struct AddToSet {
    values: Vec<TreeValue>,
    order: ValueOrder,
}

pub(super) fn parse(argument: &Argument<'_>) -> Result<ParsedOperator> {
    let values = match argument.value() {
        RawValue::Document(spec) if spec.nth(0).is_some_and(|first| first.key() == "$each") => {
            each(spec)?
        }
        _ => vec![TreeValue::of_element(argument.element)],
    };
    let mut known = KeySet::new();
    let mut distinct = values;
    let order = argument.constants.order.clone();
    distinct.retain(|value| known.insert(identity(&order, value.as_raw())));
    one(argument, AddToSet { values: distinct, order })
}

fn each(spec: RawDoc<'_>) -> Result<Vec<TreeValue>> {
    let value = spec.get("$each").unwrap_or(RawValue::Null);
    let RawValue::Array(items) = value else {
        return Err(CommandError::type_mismatch(format!(
            "The argument to $each in $addToSet must be an array but it was of type {}",
            value.type_name()
        )));
    };
    if spec.count() > 1 {
        return Err(CommandError::bad_value(format!(
            "Found unexpected fields after $each in $addToSet: {}",
            crate::document::render::document(spec)
        )));
    }
    Ok(items.iter().map(TreeValue::of_element).collect())
}

fn identity(order: &ValueOrder, value: RawValue<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    append_key(&mut bytes, value, order);
    bytes
}

impl UpdateOperator for AddToSet {
    fn change(
        &self,
        current: &mut Tree<'_>,
        context: &OperatorContext<'_>,
    ) -> Result<OperatorChange> {
        let found = current.type_name();
        let Some(items) = current.items_mut() else {
            return Err(CommandError::bad_value(format!(
                "Cannot apply $addToSet to non-array field. Field named '{}' has non-array type \
                 {found}",
                context.name()
            )));
        };
        let order = &self.order;
        let mut missing: Vec<(Vec<u8>, &TreeValue)> =
            self.values.iter().map(|value| (identity(order, value.as_raw()), value)).collect();
        if let [(_, only)] = missing.as_slice() {
            // Fast path: compare a single value directly instead of encoding the whole array.
            let equal = |item: &Tree<'_>| {
                item.with_value(|value| order.compare(only.as_raw(), value).is_eq())
            };
            if items.iter().any(equal) {
                return Ok(OperatorChange::None);
            }
        } else {
            let identities = items.iter().map(|item| item.with_value(|v| identity(order, v)));
            let known: KeySet = identities.collect();
            missing.retain(|(identity, _)| !known.contains(identity));
        }
        if missing.is_empty() {
            return Ok(OperatorChange::None);
        }
        items.extend(missing.into_iter().map(|(_, value)| Tree::Shared(value.clone())));
        Ok(OperatorChange::Appended)
    }

    fn create(&self, _context: &OperatorContext<'_>) -> Result<Option<TreeValue>> {
        Ok(Some(TreeValue::array(&self.values)))
    }
}
