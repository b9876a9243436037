//! The filter parser and its operator tables.
//!
//! One table lists top-level operators (`$and`, `$expr`, ...) and the other field operators (`$gt`,
//! ...). To add an operator, add a line here and a function in its family's file.

use super::comparison::{Compare, Op};
use super::context::{FieldOperator, FilterContext};
use super::db_ref::{is_db_ref_name, is_operators};
use super::node::{Conjunction, FieldPredicate, FilterNode};
use super::operand::Operand;
use super::predicate::Predicate;
use super::text::TextCondition;
use super::{
    array, bits, comparison, element, evaluation, geo, logical, modulo, near, pattern, script, text,
};
use crate::context::vocabulary::Vocabulary;
use crate::document::field_path::{COMPONENTS_MAX, depth_below};
use crate::document::path::FieldPath;
use crate::limits::interruption::checkpoint;
use crate::regex_pattern::RegexPattern;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};

/// A parsed field operator, or `None` if another operator consumes it (`$options`).
pub(super) type Parsed = Result<Option<Predicate>>;

type FieldParser = for<'a> fn(&FieldOperator<'a>) -> Parsed;
type TreeParser = fn(RawElement<'_>, &FilterContext<'_>) -> Result<Option<FilterNode>>;

const FIELD_OPERATORS: &[(&str, FieldParser)] = &[
    ("$all", array::all),
    ("$bitsAllClear", |operator| test(bits::all_clear(operator), Predicate::Bits)),
    ("$bitsAllSet", |operator| test(bits::all_set(operator), Predicate::Bits)),
    ("$bitsAnyClear", |operator| test(bits::any_clear(operator), Predicate::Bits)),
    ("$bitsAnySet", |operator| test(bits::any_set(operator), Predicate::Bits)),
    ("$elemMatch", array::elem_match),
    ("$eq", |operator| test(comparison::eq(operator), Predicate::Compare)),
    ("$exists", |operator| element::exists(operator).map(existence)),
    ("$geoIntersects", |operator| test(geo::intersects(operator), Predicate::Geo)),
    ("$geoNear", |operator| Err(near::not_allowed(operator))),
    ("$geoWithin", |operator| test(geo::within(operator), Predicate::Geo)),
    ("$gt", |operator| test(comparison::gt(operator), Predicate::Compare)),
    ("$gte", |operator| test(comparison::gte(operator), Predicate::Compare)),
    ("$in", |operator| test(comparison::is_in(operator), Predicate::In)),
    ("$lt", |operator| test(comparison::lt(operator), Predicate::Compare)),
    ("$lte", |operator| test(comparison::lte(operator), Predicate::Compare)),
    ("$maxDistance", |operator| Err(near::distance_without_near(operator))),
    ("$minDistance", |operator| Err(near::distance_without_near(operator))),
    ("$mod", |operator| test(modulo::modulo(operator), Predicate::Modulo)),
    ("$ne", |operator| negated(comparison::ne(operator), Predicate::Compare)),
    ("$near", |operator| Err(near::not_allowed(operator))),
    ("$nearSphere", |operator| Err(near::not_allowed(operator))),
    ("$nin", |operator| negated(comparison::is_in(operator), Predicate::In)),
    ("$not", logical::not),
    ("$options", |operator| pattern::options(operator).map(|()| None)),
    ("$regex", |operator| test(pattern::regex(operator), Predicate::Regex)),
    ("$size", array::size),
    ("$type", |operator| test(element::of_type(operator), Predicate::Type)),
    ("$within", |operator| test(geo::within(operator), Predicate::Geo)),
];

const TREE_OPERATORS: &[(&str, TreeParser)] = &[
    ("$alwaysFalse", evaluation::always_false),
    ("$alwaysTrue", evaluation::always_true),
    ("$and", logical::and),
    ("$comment", evaluation::comment),
    ("$expr", evaluation::expr),
    ("$jsonSchema", evaluation::json_schema),
    ("$nor", logical::nor),
    ("$or", logical::or),
    ("$sampleRate", evaluation::sample_rate),
    ("$text", |element, context| text::parse(element, context).map(text_search)),
    ("$where", script::parse),
];

fn test<T>(read: Result<T>, predicate: impl FnOnce(T) -> Predicate) -> Parsed {
    Ok(Some(predicate(read?)))
}

fn negated<T>(read: Result<T>, predicate: impl FnOnce(T) -> Predicate) -> Parsed {
    Ok(Some(predicate(read?).negated()))
}

fn text_search(text: TextCondition) -> Option<FilterNode> {
    Some(FilterNode::Text(Box::new(text)))
}

fn existence(wanted: bool) -> Option<Predicate> {
    Some(if wanted { Predicate::Exists } else { Predicate::Exists.negated() })
}

/// Returns the names of all field operators, for fuzzers and test generators.
pub fn field_operator_names() -> impl Iterator<Item = &'static str> {
    FIELD_OPERATORS.iter().map(|(name, _)| *name)
}

/// Returns the names of all top-level operators.
pub fn tree_operator_names() -> impl Iterator<Item = &'static str> {
    TREE_OPERATORS.iter().map(|(name, _)| *name)
}

pub(crate) fn is_tree_operator(name: &str) -> bool {
    TREE_OPERATORS.iter().any(|(known, _)| *known == name)
}

pub(super) fn is_field_operator(name: &str) -> bool {
    FIELD_OPERATORS.iter().any(|(known, _)| *known == name)
}

pub(crate) fn document(filter: RawDoc<'_>, context: &FilterContext<'_>) -> Result<FilterNode> {
    let mut nodes = Vec::new();
    for element in filter {
        checkpoint()?;
        let name = element.key();
        if !name.starts_with('$') || (context.in_elem_match && is_db_ref_name(name)) {
            field(element, context, &mut nodes)?;
            continue;
        }
        let Some((_, parser)) = TREE_OPERATORS.iter().find(|(known, _)| *known == name) else {
            return Err(CommandError::bad_value(format!(
                "unknown top level operator: {name}. If you have a field name that starts with a \
                 '$' symbol, consider using $getField or $setField."
            )));
        };
        nodes.extend(parser(element, context)?);
    }
    // Do not wrap a single non-field condition in a conjunction, since the planner looks for a root
    // `$or`.
    match nodes.as_slice() {
        [FilterNode::Field(_)] | [] => Ok(FilterNode::And(Conjunction::new(nodes)?)),
        [_] => Ok(nodes.remove(0)),
        _ => Ok(FilterNode::And(Conjunction::new(nodes)?)),
    }
}

/// Parses the condition on one field: operators, a regular expression, or an equality.
fn field(
    element: RawElement<'_>,
    context: &FilterContext<'_>,
    nodes: &mut Vec<FilterNode>,
) -> Result<()> {
    // In a filter, the limit on path components is one lower than elsewhere. The length check
    // avoids counting them for short paths.
    if element.key_bytes().len() >= COMPONENTS_MAX - 1 && depth_below(1, element.key()).is_err() {
        return Err(CommandError::location(5_729_100, "FieldPath is too long"));
    }
    let path = FieldPath::new(element.key());
    let missing_is_null = path.is_dotted() && context.constants.vocabulary >= Vocabulary::V9_0;
    let predicates = match element.value() {
        RawValue::Document(inner) if is_operators(inner) => {
            if let Some(near) = near::parse(path.as_str(), inner, context)? {
                nodes.push(FilterNode::Near(Box::new(near)));
                return Ok(());
            }
            let predicates = operators(path.as_str(), inner, context)?;
            check_repetition(path.as_str(), predicates.len(), inner)?;
            predicates
        }
        RawValue::Regex { pattern, options } => {
            vec![Predicate::Regex(RegexPattern::new(pattern, options)?)]
        }
        _ => vec![equal(element, context)?],
    };
    nodes.extend(predicates.into_iter().map(|predicate| {
        let predicate = match missing_is_null {
            true => predicate.with_no_values_as_null(),
            false => predicate,
        };
        FilterNode::Field(FieldPredicate { path: path.clone(), predicate })
    }));
    Ok(())
}

/// Rejects a long path combined with a long `$all` list. Each predicate stores and serialises its
/// own copy of the path, which would take far more memory than the request.
fn check_repetition(path: &str, predicates: usize, operators: RawDoc<'_>) -> Result<()> {
    const GROWTH_MAX: usize = 32;
    let written = path.len() + operators.as_bytes().len();
    if path.len().saturating_mul(predicates) <= written.saturating_mul(GROWTH_MAX) {
        return Ok(());
    }
    let message = format!(
        "the filter is too large: it applies a field path of {} bytes to {predicates} \
             conditions; shorten the path or use fewer conditions",
        path.len()
    );
    Err(CommandError::new(Code::BSONObjectTooLarge, message))
}

fn equal(element: RawElement<'_>, context: &FilterContext<'_>) -> Result<Predicate> {
    let operand: Operand = comparison::operand(element)?;
    Ok(Predicate::Compare(Compare::new(Op::Eq, operand, &context.constants.order)))
}

/// Parses an operator document into predicates that must all hold.
pub(crate) fn operators(
    path: &str,
    operators: RawDoc<'_>,
    context: &FilterContext<'_>,
) -> Result<Vec<Predicate>> {
    let context = context.deeper()?;
    let mut predicates = Vec::new();
    for element in operators {
        checkpoint()?;
        let name = element.key();
        let Some((_, parser)) = FIELD_OPERATORS.iter().find(|(known, _)| *known == name) else {
            return Err(unknown_operator(element));
        };
        let operator = FieldOperator { path, element, siblings: operators, context: &context };
        match parser(&operator)? {
            // Flatten the predicates of `$all` into the enclosing list, which is already a
            // conjunction.
            Some(Predicate::All(all)) => predicates.extend(all),
            Some(predicate) => predicates.push(predicate),
            None => {}
        }
    }
    Ok(predicates)
}

fn unknown_operator(element: RawElement<'_>) -> CommandError {
    let name = element.key();
    if name == "$expr" {
        return CommandError::bad_value("$expr can only be applied to the top-level document");
    }
    CommandError::bad_value(format!("unknown operator: {name}"))
}
