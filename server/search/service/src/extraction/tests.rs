use super::*;
use crate::definition::IndexType;
use quire_bson::{Bson, DocBuf, Document, doc};

fn extracted(mappings: &Document, row: &Document) -> Extracted {
    let definition = DocBuf::from(&doc! { "mappings": mappings });
    let definition = SearchDefinition::parse(IndexType::Search, definition.as_raw()).unwrap();
    extract(&definition, DocBuf::from(row).as_raw()).unwrap()
}

fn long_name(number: usize) -> String {
    format!("{number:p>4000}")
}

/// Returns the row's own terms that are not long.
fn short_terms(extracted: &Extracted) -> Vec<&(String, u32)> {
    let terms = &extracted.entries.last().unwrap().terms;
    terms.iter().filter(|(term, _)| term.len() <= LONG_TERM_BYTES).collect()
}

#[test]
fn omitted_long_terms_do_not_displace_short_ones() {
    let completed = doc! { "type": "autocomplete" };
    let nested = doc! { "type": "embeddedDocuments", "dynamic": true };
    let mappings =
        doc! { "dynamic": true, "fields": { long_name(1): completed, long_name(2): nested } };
    let short_fields = doc! { "n": 1, "t": "green tea" };
    let expected = extracted(&mappings, &short_fields);

    let long_fields: [(usize, Bson); 5] = [
        (0, vec![7; 500_000].into()),
        (0, "w ".repeat(1_300_000).into()),
        (0, vec!["w"; 200_000].into()),
        (1, vec!["word"; 200_000].into()),
        (2, vec![doc! { "n": 2 }; 200_000].into()),
    ];
    for (case, (name, value)) in long_fields.into_iter().enumerate() {
        let mut row = doc! { long_name(name): value };
        row.extend(short_fields.clone());

        let actual = extracted(&mappings, &row);
        assert!(actual.is_truncated, "case {case}");
        assert_eq!(short_terms(&actual), short_terms(&expected), "case {case}");
    }
}

#[test]
fn content_under_an_overlong_path_is_reported_as_omitted() {
    let dynamic = doc! { "dynamic": true };
    assert!(!extracted(&dynamic, &doc! { "p".repeat(4095): "tea" }).is_truncated);
    assert!(extracted(&dynamic, &doc! { "p".repeat(4096): "tea" }).is_truncated);

    let field = doc! { "type": "string", "multi": { "m".repeat(66_000): { "type": "string" } } };
    assert!(extracted(&doc! { "fields": { "t": field } }, &doc! { "t": "tea" }).is_truncated);
}

#[test]
fn every_kind_of_term_obeys_the_limit_on_long_terms() {
    let fields: [(&str, Bson); 5] = [
        ("string", "tea".into()),
        ("autocomplete", "te".into()),
        ("number", 1.into()),
        ("geo", doc! { "type": "Point", "coordinates": [1, 2] }.into()),
        ("embeddedDocuments", doc! {}.into()),
    ];
    for (kind, value) in fields {
        let mapping = match kind {
            "embeddedDocuments" => doc! { "type": kind, "dynamic": true },
            _ => doc! { "type": kind },
        };
        let names = (0..800).map(|number| format!("field{number}"));
        let listed: Document = names.clone().map(|name| (name, mapping.clone().into())).collect();
        let row: Document = names.map(|name| (name, value.clone())).collect();
        let parent = doc! { long_name(0): { "type": "document", "fields": listed } };
        let actual = extracted(&doc! { "fields": parent }, &doc! { long_name(0): row });

        // The limit does not count the few bytes of a term's encoding.
        let is_text = |term: &str| {
            [TermKind::Text, TermKind::Grams, TermKind::Length]
                .iter()
                .any(|kind| term.as_bytes()[0] == *kind as u8)
        };
        let mut excess_bytes = [0, 0];
        for (term, _) in actual.entries.iter().flat_map(|entry| &entry.terms) {
            excess_bytes[usize::from(is_text(term))] +=
                term.len().saturating_sub(LONG_TERM_BYTES + 16);
        }
        assert!(actual.is_truncated, "{kind}");
        assert!(excess_bytes.iter().all(|bytes| *bytes <= EXCESS_BYTES_MAX), "{kind}");
    }
}
