//! Type placeholders that replace literal values in a query shape.

use crate::limits::interruption::yield_point;
use quire_bson::{Bson, RawDoc, RawValue};

/// Returns the placeholder for a value, such as `"?number"`.
pub(super) fn placeholder(value: RawValue<'_>) -> Bson {
    yield_point();
    Bson::String(match value {
        RawValue::Array(items) => of_array(items),
        other => type_text(other),
    })
}

/// Returns the placeholder for a value's type. All numeric types share one.
fn type_text(value: RawValue<'_>) -> String {
    match value.is_number() {
        true => "?number".to_owned(),
        false => format!("?{}", value.type_name()),
    }
}

/// Returns the placeholder for an array, with its element type if that is uniform.
fn of_array(items: RawDoc<'_>) -> String {
    let mut types = items.iter().map(|item| type_text(item.value()));
    match types.next() {
        None => "[]".to_owned(),
        Some(first) if types.all(|other| other == first) => format!("?array<{first}>"),
        Some(_) => "?array<>".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::placeholder;
    use quire_bson::{Bson, DocBuf, doc};

    #[test]
    fn placeholder_names_value_type() {
        for (value, expected) in [
            (Bson::from(1), "?number"),
            (Bson::from(1.5), "?number"),
            (Bson::from("x"), "?string"),
            (Bson::from(true), "?bool"),
            (Bson::Null, "?null"),
            (doc! {"a": 1}.into(), "?object"),
            (Bson::Array(vec![]), "[]"),
            (Bson::Array(vec![1.into(), 2_i64.into()]), "?array<?number>"),
            (Bson::Array(vec![1.into(), "x".into()]), "?array<>"),
        ] {
            let held = DocBuf::from(&doc! {"v": value});
            let actual = placeholder(held.as_raw().get("v").unwrap());
            assert_eq!(actual, Bson::from(expected));
        }
    }
}
