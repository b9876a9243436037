//! Fuzz target for updates. An update is rejected or deterministically produces a valid document
//! with the same `_id`.

use crate::inputs::{Choices, array_filters, filter, stored, update};
use crate::limits::{constants, limited};
use quire_bson::validate::{DocumentLimits, validate};
use quire_bson::{DocBuf, RawValue, compare};
use quire_query::filter::Filter;
use quire_query::update::{Update, UpdateOptions, UpdateOutcome};

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let constants = constants(&mut choices);
    let written = update(&mut choices);
    let before = DocBuf::from(&stored(&mut choices, 1));
    let filters = choices.one_in(2).then(|| DocBuf::from(&array_filters(&mut choices)));
    let options = UpdateOptions {
        array_filters: filters.as_ref().map(DocBuf::as_raw),
        multi: choices.one_in(4),
    };
    let position = choices.one_in(2).then(|| choices.below(3));
    let filter = DocBuf::from(&filter(&mut choices, 1));
    limited(&mut choices, || {
        let wrapped = DocBuf::of_value(&written);
        let operand = wrapped.as_raw().nth(0).map_or(RawValue::Null, |element| element.value());
        let Ok(update) = Update::parse(operand, &constants, options) else { return };
        let outcome = update.apply(before.as_raw(), position);
        if let Ok(UpdateOutcome::Changed { doc: after, .. }) = &outcome {
            assert_valid(after, &written);
            // Compare `_id`s by value, since an update may change the numeric type of an equal
            // `_id`.
            let id = after.as_raw().get("_id").unwrap_or(RawValue::Null);
            assert!(compare(id, RawValue::Int32(1)).is_eq(), "{written}");
            let again = update.apply(before.as_raw(), position);
            assert!(again == outcome || written.to_string().contains("$rand"), "{written}");
        }
        let Ok(filter) = Filter::parse_query(filter.as_raw(), &constants) else { return };
        if let Ok(made) = update.upsert(&filter) {
            assert_valid(&made, &written);
        }
    });
}

fn assert_valid(after: &DocBuf, written: &quire_bson::Bson) {
    let valid = validate(after.as_bytes(), DocumentLimits::default());
    assert!(valid.is_ok(), "{written} produced an invalid document: {valid:?}");
}
