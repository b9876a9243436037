use super::*;
use crate::{Bson, DocBuf, Document, ObjectId, RawValue, doc};
use proptest::collection::vec;
use proptest::prelude::*;

fn check(bytes: &[u8]) -> Result<(), InvalidReason> {
    validate(bytes, DocumentLimits::default()).map(|_| ()).map_err(|invalid| invalid.reason)
}

fn wrap_elements(elements: &[u8]) -> Vec<u8> {
    let mut bytes = i32::try_from(elements.len() + 5).unwrap().to_le_bytes().to_vec();
    bytes.extend_from_slice(elements);
    bytes.push(0);
    bytes
}

fn nested(levels: usize, tag: u8) -> Vec<u8> {
    (1..levels).fold(wrap_elements(&[]), |inner, _| {
        let mut element = vec![tag, b'a', 0];
        element.extend_from_slice(&inner);
        wrap_elements(&element)
    })
}

fn every_type() -> DocBuf {
    let id = ObjectId::from_bytes([1; 12]);
    let scope = DocBuf::from(&doc! { "x": [1, { "y": "z" }] });
    let mut builder = crate::DocBuilder::new();
    for value in [
        RawValue::Double(1.5),
        RawValue::String("é\0"),
        RawValue::Document(scope.as_raw()),
        RawValue::Binary { subtype: 0, bytes: b"abc" },
        RawValue::Binary { subtype: 2, bytes: b"\x03\0\0\0abc" },
        RawValue::Undefined,
        RawValue::ObjectId(id),
        RawValue::Boolean(true),
        RawValue::DateTime(-1),
        RawValue::Null,
        RawValue::Regex { pattern: "a", options: "i" },
        RawValue::DbPointer { namespace: "n", id },
        RawValue::Code("c"),
        RawValue::Symbol("s"),
        RawValue::CodeWithScope { code: "c", scope: scope.as_raw() },
        RawValue::Int32(1),
        RawValue::Timestamp { time: 1, increment: 2 },
        RawValue::Int64(1),
        RawValue::Decimal128([0; 16]),
        RawValue::MinKey,
        RawValue::MaxKey,
    ] {
        builder.append(value.type_name(), value);
    }
    builder.finish()
}

#[test]
fn every_type_is_accepted_and_readable() {
    let doc = every_type();
    let raw = validate(doc.as_bytes(), DocumentLimits::default()).unwrap();
    assert_eq!(raw.count(), 21);
    for element in raw {
        assert_eq!(element.value().type_name(), element.key());
    }
}

#[test]
fn malformed_input_reports_reason() {
    use InvalidReason::*;
    let length = |n: i32| n.to_le_bytes();
    let cases: Vec<(&str, Vec<u8>, InvalidReason)> = vec![
        ("no bytes", vec![], Truncated),
        ("three bytes", vec![5, 0, 0], Truncated),
        ("length below five", vec![4, 0, 0, 0], Size { bytes: 4, bytes_max: BYTES_MAX }),
        ("negative length", length(-1).to_vec(), Size { bytes: -1, bytes_max: BYTES_MAX }),
        ("length beyond the bytes", vec![6, 0, 0, 0, 0], Truncated),
        ("bytes beyond the length", vec![5, 0, 0, 0, 0, 0], Length),
        ("no final NUL", vec![5, 0, 0, 0, 1], Unterminated),
        ("a NUL too early", vec![6, 0, 0, 0, 0, 0], Length),
        ("key without end", wrap_elements(b"\x0Aabc"), Unterminated),
        ("key not UTF-8", wrap_elements(b"\x0A\xFF\0"), Utf8),
        ("unknown type", wrap_elements(b"\x14a\0"), UnknownType(0x14)),
        ("int32 cut", wrap_elements(b"\x10a\0\x01\0\0"), Truncated),
        ("double cut", wrap_elements(b"\x01a\0\x01\0\0"), Truncated),
        ("object id cut", wrap_elements(b"\x07a\0\x01\0\0"), Truncated),
        ("decimal cut", wrap_elements(b"\x13a\0\x01\0\0"), Truncated),
        ("boolean 2", wrap_elements(b"\x08a\0\x02"), Boolean(2)),
        ("boolean missing", wrap_elements(b"\x08a\0"), Truncated),
        ("text of length zero", wrap_elements(b"\x02a\0\0\0\0\0"), Unterminated),
        ("text of negative length", wrap_elements(b"\x02a\0\xFF\xFF\xFF\xFF"), Truncated),
        ("text beyond the document", wrap_elements(b"\x02a\0\x09\0\0\0ab\0"), Truncated),
        ("text without NUL", wrap_elements(b"\x02a\0\x02\0\0\0ab"), Unterminated),
        ("text not UTF-8", wrap_elements(b"\x02a\0\x02\0\0\0\xC0\0"), Utf8),
        ("text with a surrogate", wrap_elements(b"\x02a\0\x04\0\0\0\xED\xA0\x80\0"), Utf8),
        ("binary beyond", wrap_elements(b"\x05a\0\x09\0\0\0\0ab"), Truncated),
        ("binary 2 too short", wrap_elements(b"\x05a\0\x02\0\0\0\x02ab"), BinaryLength),
        ("binary 2 wrong", wrap_elements(b"\x05a\0\x05\0\0\0\x02\x02\0\0\0a"), BinaryLength),
        ("document too short", wrap_elements(b"\x03a\0\x04\0\0\0"), Length),
        ("document beyond", wrap_elements(b"\x03a\0\x20\0\0\0\0"), Truncated),
        ("document without NUL", wrap_elements(b"\x03a\0\x05\0\0\0\x01"), Unterminated),
        ("regex without options", wrap_elements(b"\x0Ba\0x\0"), Unterminated),
        ("regex without end", wrap_elements(b"\x0Ba\0xyz"), Unterminated),
        ("scope too long", wrap_elements(b"\x0Fa\0\x0E\0\0\0\x01\0\0\0\0\x06\0\0\0\0\0"), Length),
        ("scope missing", wrap_elements(b"\x0Fa\0\x09\0\0\0\x01\0\0\0\0"), Truncated),
    ];
    for (name, bytes, reason) in cases {
        assert_eq!(check(&bytes), Err(reason), "{name}");
    }
}

#[test]
fn keys_are_validated_to_their_end() {
    for length in 0..20 {
        let null = |end: &[u8]| wrap_elements(&[&[0x0A][..], &vec![b'a'; length], end].concat());
        assert_eq!(check(&null("é\0".as_bytes())), Ok(()), "{length}");
        assert_eq!(check(&null(b"\xFF\0")), Err(InvalidReason::Utf8), "{length}");
        assert_eq!(check(&null(b"a")), Err(InvalidReason::Unterminated), "{length}");
    }
}

#[test]
fn depth_limit_is_enforced() {
    for tag in [0x03, 0x04] {
        assert_eq!(check(&nested(DEPTH_MAX + 1, tag)), Ok(()));
        let deeper = nested(DEPTH_MAX + 2, tag);
        assert_eq!(check(&deeper), Err(InvalidReason::Depth { depth_max: DEPTH_MAX }));
        let error = validate(&deeper, DocumentLimits::default()).unwrap_err();
        assert_eq!(error.code(), 15);
        assert_eq!(error.to_string(), "BSONObj exceeded maximum nested object depth: 200");
        let strict = DocumentLimits { depth_max: 1, ..DocumentLimits::default() };
        assert!(validate(&nested(2, tag), strict).is_ok());
        assert!(validate(&nested(3, tag), strict).is_err());
    }
}

#[test]
fn empty_documents_do_not_count_as_levels() {
    for (levels, deeper) in [(180, false), (181, false), (182, true)] {
        // The innermost document that `nested` builds is empty.
        let bytes = nested(levels, 0x03);
        let doc = RawDoc::from_validated(&bytes);
        assert_eq!(is_nested_deeper_than(doc, STORED_LEVELS_MAX), deeper, "{levels}");
    }
}

#[test]
fn minimal_size_levels_are_counted() {
    let deep = |levels: usize| {
        let innermost = wrap_elements(&[0x0A, 0]);
        (1..levels).fold(innermost, |inner, _| wrap_elements(&[&[0x03, 0][..], &inner].concat()))
    };
    for levels_max in [1, 2, 30] {
        for (levels, deeper) in [(levels_max, false), (levels_max + 1, true)] {
            let bytes = deep(levels);
            let doc = RawDoc::from_validated(&bytes);
            assert_eq!(is_nested_deeper_than(doc, levels_max), deeper, "{levels}");
        }
    }
}

#[test]
fn oversized_document_is_rejected_by_prefix() {
    let limits = DocumentLimits { bytes_max: 100, ..DocumentLimits::default() };
    let error = validate(&101i32.to_le_bytes(), limits).unwrap_err();
    assert_eq!(
        (error.code(), error.reason),
        (10334, InvalidReason::Size { bytes: 101, bytes_max: 100 })
    );
}

#[test]
fn validate_first_returns_remainder() {
    let mut bytes = every_type().into_bytes();
    let length = bytes.len();
    bytes.extend_from_slice(b"more");
    let (doc, rest) = validate_first(&bytes, DocumentLimits::default()).unwrap();
    assert_eq!((doc.as_bytes().len(), rest), (length, &b"more"[..]));
}

/// Decodes every value, to check that nothing panics.
fn read_all(doc: RawDoc<'_>) -> usize {
    doc.iter()
        .map(|element| match element.value() {
            RawValue::Document(doc) | RawValue::Array(doc) => element.key().len() + read_all(doc),
            other => element.key().len() + other.type_name().len(),
        })
        .sum()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn accepted_input_decodes_with_bson_crate(
        at in 0usize..400, byte in any::<u8>(), cut in 0usize..400,
    ) {
        let mut bytes = every_type().into_bytes();
        let at = at % bytes.len();
        bytes[at] = byte;
        bytes.truncate(bytes.len().min(cut.max(200)));
        if let Ok(doc) = validate(&bytes, DocumentLimits::default()) {
            read_all(doc);
            let decoded = Document::from_reader(bytes.as_slice());
            prop_assert!(decoded.is_ok(), "{:?}", decoded);
            let rebuilt = DocBuf::from(&doc.to_document());
            prop_assert_eq!(rebuilt.as_raw().count(), doc.to_document().len());
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in vec(prop_oneof![0u8..0x20, any::<u8>()], 0..64)) {
        let _ = validate(&wrap_elements(&bytes), DocumentLimits::default());
        let _ = validate(&bytes, DocumentLimits::default());
        read_all(RawDoc::from_validated(&wrap_elements(&bytes)));
    }
}

#[test]
fn every_type_round_trips() {
    let (document, mut again) = (every_type(), crate::DocBuilder::new());
    document.as_raw().iter().for_each(|element| _ = again.append(element.key(), element.value()));
    assert_eq!(again.finish().as_bytes(), document.as_bytes());
}

#[test]
fn encoded_values_pass_validation() {
    let id = RawValue::DbPointer { namespace: "a.b", id: ObjectId::from_bytes([7; 12]) };
    for value in [id.to_bson(), Bson::Int32(1), Bson::Array(vec![Bson::Null])] {
        assert_eq!(check(DocBuf::of_value(&value).as_bytes()), Ok(()), "{value:?}");
    }
}
