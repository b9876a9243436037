//! Fuzz target for aggregation expressions. A result is valid BSON and is the same whether the
//! operands are constants or document fields.

use crate::inputs::{Choices, expression, stored};
use crate::limits::{constants, limited};
use quire_bson::validate::{DocumentLimits, validate};
use quire_bson::{Bson, DocBuf, Document, RawValue, compare_bson, doc};
use quire_query::Constants;
use quire_query::expression::{Env, Expression};
use std::sync::Arc;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let constants = constants(&mut choices);
    let mut document = stored(&mut choices, 1);
    let written = expression(&mut choices, 4);
    limited(&mut choices, || {
        let Some(value) = evaluate(&written, &document, &constants) else { return };
        if let Some(value) = &value {
            let kept = DocBuf::from(&doc! { "value": value });
            assert!(
                validate(kept.as_bytes(), DocumentLimits::default()).is_ok(),
                "{written} evaluates to invalid BSON {value}"
            );
        }
        let mut moved = written.clone();
        let mut operands = Document::new();
        move_operands(&mut moved, &mut operands);
        document.insert("operands", operands);
        if let Some(other) = evaluate(&moved, &document, &constants)
            && !sees_operands(&written)
        {
            let same = match (&value, &other) {
                (Some(value), Some(other)) => compare_bson(value, other).is_eq(),
                (value, other) => value.is_none() == other.is_none(),
            };
            assert!(
                same,
                "{written} evaluates to {value:?}, but to {other:?} with operands from {document}"
            );
        }
    });
}

/// Returns `None` if parsing or evaluation fails, and `Some(None)` for a missing value.
fn evaluate(
    written: &Bson,
    document: &Document,
    constants: &Arc<Constants>,
) -> Option<Option<Bson>> {
    let wrapped = DocBuf::of_value(written);
    let operand = wrapped.as_raw().nth(0).map_or(RawValue::Null, |element| element.value());
    let parsed = Expression::parse(operand, constants).ok()?;
    parsed.evaluate(Env::of(DocBuf::from(document).as_raw())).ok()
}

fn move_operands(written: &mut Bson, operands: &mut Document) {
    match written {
        Bson::Document(call) => {
            for (name, operand) in
                call.iter_mut().filter(|(name, _)| !matches!(name.as_str(), "$literal" | "$const"))
            {
                if name.starts_with('$') || operand.as_document().is_some() {
                    move_operands(operand, operands);
                }
            }
        }
        Bson::Array(list) => list.iter_mut().for_each(|operand| move_operands(operand, operands)),
        Bson::String(text) if text.starts_with('$') => {}
        Bson::String(_)
        | Bson::Int32(_)
        | Bson::Int64(_)
        | Bson::Double(_)
        | Bson::Decimal128(_) => {
            let name = format!("o{}", operands.len());
            let path = Bson::String(format!("$operands.{name}"));
            operands.insert(name, std::mem::replace(written, path));
        }
        _ => {}
    }
}

/// Returns whether the expression reads the whole document or is nondeterministic.
fn sees_operands(written: &Bson) -> bool {
    let text = written.to_string();
    ["$$ROOT", "$$CURRENT", "$rand"].iter().any(|word| text.contains(word))
}
