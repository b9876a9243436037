//! Fuzz target for query filters. `$nor`, `$and` and `$or` obey Boolean logic, and serialising a
//! filter preserves its meaning.

use crate::inputs::{Choices, filter, stored};
use crate::limits::{constants, limited};
use quire_bson::{DocBuf, Document, doc};
use quire_query::Constants;
use quire_query::filter::Filter;
use std::sync::Arc;

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices::new(input);
    let constants = constants(&mut choices);
    let written = filter(&mut choices, 3);
    let documents: Vec<Document> = (0..3).map(|id| stored(&mut choices, id)).collect();
    limited(&mut choices, || {
        let Some(filter) = parse(&written, &constants) else { return };
        let is_random =
            written.to_string().contains("$sampleRate") || written.to_string().contains("$rand");
        let shown = filter.to_bson();
        let forms = [
            (doc! { "$nor": [&written] }, false),
            (doc! { "$and": [&written, &written] }, true),
            (doc! { "$or": [&written] }, true),
            (shown.as_raw().to_document(), true),
        ];
        let forms = forms.map(|(form, same)| (parse(&form, &constants), form, same));
        for document in &documents {
            let raw = DocBuf::from(document);
            let Ok(matches) = filter.matches(raw.as_raw()) else { continue };
            for (parsed, form, same) in &forms {
                let found = parsed.as_ref().and_then(|form| form.matches(raw.as_raw()).ok());
                let holds = found.is_none_or(|found| found == (matches == *same));
                assert!(
                    holds || is_random,
                    "{written} is {matches} but {form} is {found:?} for {document}"
                );
            }
            let _ = filter.matched_position(raw.as_raw());
            let _ = filter.failed_details(raw.as_raw());
        }
    });
}

fn parse(written: &Document, constants: &Arc<Constants>) -> Option<Filter> {
    Filter::parse_query(DocBuf::from(written).as_raw(), constants).ok()
}
