//! Parsed index specifications: key pattern, type and options.
//!
//! Key generation and the query planner share one `IndexSpec`, parsed when the index enters the
//! catalog. Client-supplied options are validated by the command, not here.

use crate::{IndexKind, encode_value, encode_value_descending};
use quire_bson::{DocBuf, DocBuilder, Number, RawDoc, RawValue};
use quire_collation::{Collation, CollationError, ValueOrder};
use quire_text_index::TextRules;
use std::cmp::Ordering;
use std::sync::Arc;

/// Maximum number of fields in an index. Each uses one bit of the multikey mask.
pub const FIELDS_MAX: usize = 32;

/// Name of the virtual field that holds the path in a wildcard index entry.
pub const PATH_FIELD: &str = "$_path";

const ID_INDEX_NAME: &str = "_id_";

/// How one field of an index key is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldOrder {
    Ascending,
    Descending,
    /// A hashed index field, which supports only equality and rejects arrays. The index stores the
    /// value itself, since hashing it has no benefit here.
    Hashed,
    /// The field of a text index key that holds the search term. The key has one such field,
    /// however many document fields are indexed.
    Terms,
    /// The field of a wildcard index key that holds the path. The next field holds the value.
    Paths,
    /// A `2dsphere` cell id.
    Sphere,
    /// A `2d` cell id.
    Plane,
    /// An unrecognised index type. The index has no entries.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexField {
    pub path: Box<str>,
    pub order: FieldOrder,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexSpec {
    /// The specification as returned by `listIndexes`.
    pub document: DocBuf,
    pub name: String,
    /// The key pattern's fields. Each wildcard adds a preceding field that holds the matched path.
    pub fields: Vec<IndexField>,
    pub kind: IndexKind,
    pub unique: bool,
    /// `prepareUnique`: new duplicates are rejected although the index is not yet unique.
    pub prepare_unique: bool,
    /// If true, documents that lack all indexed fields have no entry.
    pub sparse: bool,
    /// If true, the index is maintained but never used by queries, even with a hint.
    pub hidden: bool,
    /// `partialFilterExpression`: only matching documents are indexed.
    pub partial_filter: Option<DocBuf>,
    pub expire_after_seconds: Option<i64>,
    /// How strings are compared: bytewise or by a collation.
    pub order: ValueOrder,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    #[error("the index specification has no name")]
    Name,
    #[error("the index specification has no key pattern")]
    Key,
    #[error("the key pattern has more than {FIELDS_MAX} fields")]
    Fields,
    #[error("invalid index collation: {0}")]
    Collation(#[from] CollationError),
}

impl IndexSpec {
    pub fn parse(document: DocBuf) -> Result<IndexSpec, SpecError> {
        let raw = document.as_raw();
        let flag = |name: &str| raw.get(name).is_some_and(is_true);
        let nested = |name: &str| raw.get(name).and_then(RawValue::as_document);
        let name = raw.get("name").and_then(RawValue::as_str).ok_or(SpecError::Name)?;
        let pattern = nested("key").ok_or(SpecError::Key)?;
        let seconds = raw.get("expireAfterSeconds").and_then(Number::from_raw);
        let fields = parse_fields(pattern)?;
        Ok(IndexSpec {
            name: name.to_owned(),
            kind: IndexKind::of(raw, &fields),
            fields,
            // The `_id` index is implicitly unique.
            unique: flag("unique") || name == ID_INDEX_NAME,
            prepare_unique: flag("prepareUnique"),
            sparse: flag("sparse"),
            hidden: flag("hidden"),
            partial_filter: nested("partialFilterExpression").map(DocBuf::from),
            expire_after_seconds: seconds.and_then(Number::to_i64_truncating),
            order: match nested("collation") {
                Some(collation) => ValueOrder::new(Collation::from_document(collation)?),
                None => ValueOrder::BYTES,
            },
            document,
        })
    }

    pub fn on_id() -> IndexSpec {
        let mut builder = DocBuilder::new();
        builder.append_i32("v", 2);
        builder.append_with("key", |key| {
            key.append_i32("_id", 1);
        });
        builder.append_str("name", ID_INDEX_NAME);
        let fields = vec![IndexField { path: "_id".into(), order: FieldOrder::Ascending }];
        IndexSpec {
            document: builder.finish(),
            name: ID_INDEX_NAME.to_owned(),
            fields,
            kind: IndexKind::Plain,
            unique: true,
            prepare_unique: false,
            sparse: false,
            hidden: false,
            partial_filter: None,
            expire_after_seconds: None,
            order: ValueOrder::BYTES,
        }
    }

    /// Returns the `_id` index specification for a collection with a default collation.
    pub fn on_id_with_collation(collation: RawDoc<'_>) -> Result<IndexSpec, SpecError> {
        let mut builder = DocBuilder::new();
        for element in IndexSpec::on_id().document.as_raw() {
            builder.append_element(element);
        }
        builder.append_doc("collation", collation);
        IndexSpec::parse(builder.finish())
    }

    pub fn key(&self) -> RawDoc<'_> {
        let key = self.document.as_raw().get("key").and_then(RawValue::as_document);
        key.unwrap_or(RawDoc::EMPTY)
    }

    pub fn is_on_id(&self) -> bool {
        self.name == ID_INDEX_NAME
    }

    pub fn text_rules(&self) -> Option<&Arc<TextRules>> {
        match &self.kind {
            IndexKind::Text(rules) => Some(rules),
            _ => None,
        }
    }
}

impl IndexField {
    pub fn is_geospatial(&self) -> bool {
        matches!(self.order, FieldOrder::Sphere | FieldOrder::Plane)
    }

    pub fn is_dotted(&self) -> bool {
        self.path.contains('.')
    }

    /// Returns whether a path component after the first could be an array index.
    pub fn has_position(&self) -> bool {
        self.path.split('.').skip(1).any(|name| array_position(name).is_some())
    }
}

/// Parses a path component as an array index: digits without leading zeros.
pub fn array_position(name: &str) -> Option<usize> {
    let canonical = name == "0" || !name.starts_with('0');
    if canonical && !name.is_empty() && name.bytes().all(|b| b.is_ascii_digit()) {
        name.parse().ok()
    } else {
        None
    }
}

/// Appends one field of an index key or scan bound. For an index with a collation, `value` must
/// already be a collation key.
pub fn encode_field(out: &mut Vec<u8>, order: FieldOrder, value: RawValue<'_>) {
    match order {
        FieldOrder::Descending => encode_value_descending(out, value),
        FieldOrder::Ascending
        | FieldOrder::Hashed
        | FieldOrder::Terms
        | FieldOrder::Paths
        | FieldOrder::Sphere
        | FieldOrder::Plane
        | FieldOrder::Unknown => encode_value(out, value),
    }
}

fn parse_fields(pattern: RawDoc<'_>) -> Result<Vec<IndexField>, SpecError> {
    let mut fields = Vec::new();
    for element in pattern {
        if is_wildcard(element.key()) && element.value().as_str().is_none() {
            fields.push(IndexField { path: PATH_FIELD.into(), order: FieldOrder::Paths });
        }
        fields.push(IndexField { path: element.key().into(), order: order_of(element.value()) });
    }
    match fields.len() {
        0 => Err(SpecError::Key),
        1..=FIELDS_MAX => Ok(fields),
        _ => Err(SpecError::Fields),
    }
}

/// Returns whether a key pattern field is `$**` or ends in `.$**`.
pub fn is_wildcard(name: &str) -> bool {
    name == "$**" || name.ends_with(".$**")
}

fn order_of(value: RawValue<'_>) -> FieldOrder {
    match value {
        RawValue::String("hashed") => FieldOrder::Hashed,
        RawValue::String("text") => FieldOrder::Terms,
        RawValue::String("2dsphere") => FieldOrder::Sphere,
        RawValue::String("2d") => FieldOrder::Plane,
        RawValue::String(_) => FieldOrder::Unknown,
        RawValue::Double(x) if x < 0.0 => FieldOrder::Descending,
        RawValue::Int32(n) if n < 0 => FieldOrder::Descending,
        RawValue::Int64(n) if n < 0 => FieldOrder::Descending,
        // A decimal's sign is the top bit of its last byte.
        RawValue::Decimal128([.., last]) if last & 0x80 != 0 => FieldOrder::Descending,
        _ => FieldOrder::Ascending,
    }
}

fn is_true(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Boolean(flag) => flag,
        other => {
            let number = Number::from_raw(other);
            number.is_some_and(|number| number.compare(Number::Int32(0)) != Ordering::Equal)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Document, doc};

    fn parsed(spec: &Document) -> IndexSpec {
        IndexSpec::parse(DocBuf::from(spec)).unwrap()
    }

    #[test]
    fn spec_options_are_parsed() {
        let spec = parsed(&doc! {
            "v": 2, "name": "all", "unique": true, "sparse": 1.0, "expireAfterSeconds": 3600.0,
            "key": { "a": 1, "b": -1.0, "c": "hashed", "d.$**": -1 },
            "partialFilterExpression": { "a": 1 }, "collation": { "locale": "simple" },
        });
        let orders: Vec<_> = spec.fields.iter().map(|field| field.order).collect();
        assert_eq!(
            orders,
            [
                FieldOrder::Ascending,
                FieldOrder::Descending,
                FieldOrder::Hashed,
                FieldOrder::Paths,
                FieldOrder::Descending
            ]
        );
        assert!(spec.unique && spec.sparse && !spec.hidden && spec.order.collation().is_none());
        assert!(matches!(spec.kind, IndexKind::Wildcard(_)) && !spec.is_on_id());
        assert_eq!(spec.expire_after_seconds, Some(3600));
        assert_eq!(spec.partial_filter, Some(DocBuf::from(&doc! { "a": 1 })));
        assert!(IndexSpec::on_id().unique && IndexSpec::on_id().is_on_id());
    }

    #[test]
    fn spec_requires_name_and_valid_key() {
        let rejection = |spec: &Document| IndexSpec::parse(DocBuf::from(spec)).unwrap_err();
        assert_eq!(rejection(&doc! { "key": { "a": 1 } }), SpecError::Name);
        assert_eq!(rejection(&doc! { "name": "a" }), SpecError::Key);
        assert_eq!(rejection(&doc! { "name": "a", "key": {} }), SpecError::Key);
        let many: Document = (0..=FIELDS_MAX).map(|n| (format!("f{n}"), 1.into())).collect();
        assert_eq!(rejection(&doc! { "name": "a", "key": many }), SpecError::Fields);
    }

    #[test]
    fn only_canonical_numbers_are_array_positions() {
        for (name, position) in
            [("0", Some(0)), ("12", Some(12)), ("01", None), ("", None), ("-1", None), ("1a", None)]
        {
            assert_eq!(array_position(name), position, "{name}");
        }
        let field = |path: &str| IndexField { path: path.into(), order: FieldOrder::Ascending };
        assert!(field("a.0").has_position() && field("a.0").is_dotted());
        assert!(!field("0.a").has_position() && !field("0").is_dotted());
    }
}
