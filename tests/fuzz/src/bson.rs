//! Fuzz target for BSON. Valid documents can be read, compared, key-encoded and rebuilt; invalid
//! bytes cause no panic.

use quire_bson::{
    DocBuf, DocBuilder, DocumentLimits, RawDoc, RawValue, compare, compare_docs, validate,
};
use std::cmp::Ordering;

pub(crate) fn check(input: &[u8]) {
    match validate(input, DocumentLimits::default()) {
        Ok(doc) => {
            assert_eq!(doc.as_bytes(), input, "a valid document spans the whole input");
            read(doc);
            assert_order(doc);
            assert_rebuilt(doc);
        }
        Err(invalid) => {
            assert!(!invalid.to_string().is_empty());
            // Reading unvalidated bytes may yield fewer elements but must not panic.
            read(RawDoc::from_validated(input));
        }
    }
}

fn read(doc: RawDoc<'_>) {
    let mut open = vec![doc.iter()];
    while let Some(elements) = open.last_mut() {
        let Some(element) = elements.next() else {
            open.pop();
            continue;
        };
        assert!(element.key().len() <= element.key_bytes().len());
        match element.value() {
            RawValue::Document(inner) | RawValue::Array(inner) => open.push(inner.iter()),
            RawValue::CodeWithScope { scope, .. } => open.push(scope.iter()),
            _ => {}
        }
    }
}

/// Asserts that comparison is reflexive and agrees with the order of encoded keys.
fn assert_order(doc: RawDoc<'_>) {
    assert_eq!(compare_docs(doc, doc), Ordering::Equal);
    let mut earlier: Option<(RawValue<'_>, Vec<u8>)> = None;
    for element in doc {
        assert_eq!(element.key().as_bytes(), element.key_bytes(), "a valid key is UTF-8");
        let value = element.value();
        assert_eq!(compare(value, value), Ordering::Equal);
        let mut key = Vec::new();
        quire_keys::encode_value(&mut key, value);
        assert_eq!(
            quire_keys::skip_value(&key),
            Some(key.len()),
            "an encoded key is self-delimiting"
        );
        let mut descending = Vec::new();
        quire_keys::encode_value_descending(&mut descending, value);
        assert_eq!(quire_keys::skip_value(&descending), Some(descending.len()));
        if let Some((before, before_key)) = earlier {
            assert_eq!(compare(before, value), before_key.cmp(&key), "{before:?} {value:?}");
        }
        earlier = Some((value, key));
    }
}

/// Asserts that rebuilding a document from its values produces the same bytes.
fn assert_rebuilt(doc: RawDoc<'_>) {
    let mut by_value = DocBuilder::new();
    let mut by_element = DocBuilder::new();
    for element in doc {
        by_value.append(element.key(), element.value());
        by_element.append_element(element);
    }
    assert_eq!(by_value.finish().as_bytes(), doc.as_bytes(), "by value");
    assert_eq!(by_element.finish().as_bytes(), doc.as_bytes(), "by element");
    // Decoding may drop duplicate keys, but the result must still be valid.
    let decoded = DocBuf::from(&doc.to_document());
    assert!(validate(decoded.as_bytes(), DocumentLimits::default()).is_ok());
}
