//! Summaries (zone maps) of the documents in a column block, which let a query skip the block.
//!
//! A summary consists of three documents. `constants` holds the top-level fields that are identical
//! in all documents. `min` and `max` hold the bounds of every other field, nested like the
//! documents themselves. Bounds ignore null and missing values. A field with strings, arrays or
//! mixed types has the bounds MinKey and MaxKey, so a summary does not depend on a collation.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use quire_bson::{canonical_type_of_tag, compare};

/// Maximum number of distinct field names in a summarised document or subdocument.
const FIELDS_MAX: usize = 128;

/// Maximum nesting depth of the subdocuments whose fields are summarised.
const DEPTH_MAX: usize = 4;

#[derive(Clone, Copy, Debug)]
pub struct BlockSummary<'a> {
    pub constants: RawDoc<'a>,
    pub min: RawDoc<'a>,
    pub max: RawDoc<'a>,
}

/// What a summary records about a field path.
#[derive(Clone, Copy, Debug)]
pub enum PathSummary<'a> {
    /// Every document has the same value as `constants`, or lacks the path as `constants` does.
    Constant,
    /// Every value is null, missing, or between these two values, which both occur.
    Between(RawValue<'a>, RawValue<'a>),
    Unknown,
}

impl<'a> BlockSummary<'a> {
    /// Returns `constants`, `min` and `max` for the documents, or `None` if they have too many
    /// distinct fields.
    pub fn build(documents: &[RawDoc<'_>]) -> Option<[DocBuf; 3]> {
        let mut fields = Vec::new();
        for (row, doc) in documents.iter().enumerate() {
            add_fields(&mut fields, *doc, row, 0)?;
        }
        let (constant, varying): (Vec<_>, Vec<_>) =
            fields.into_iter().partition(|field| field.identical == documents.len());
        let [mut constants, mut min, mut max] = [(); 3].map(|()| DocBuilder::new());
        constant.iter().for_each(|field| _ = constants.append_element(field.first));
        append_bounds(&varying, false, &mut min);
        append_bounds(&varying, true, &mut max);
        Some([constants.finish(), min.finish(), max.finish()])
    }

    /// Returns whether a top-level field is identical in all documents, or missing from all.
    pub fn is_constant(&self, name: &str) -> bool {
        self.min.find(name).is_none()
    }

    /// Looks up a dotted path.
    pub fn path(&self, path: &str) -> PathSummary<'a> {
        if self.is_constant(path.split_once('.').map_or(path, |(first, _)| first)) {
            return PathSummary::Constant;
        }
        let bound = |doc| {
            let mut names = path.split('.');
            names.try_fold(RawValue::Document(doc), |value, name| value.as_document()?.get(name))
        };
        match (bound(self.min), bound(self.max)) {
            (Some(min), Some(max)) if has_bounds(min) => PathSummary::Between(min, max),
            _ => PathSummary::Unknown,
        }
    }
}

fn has_bounds(value: RawValue<'_>) -> bool {
    value.is_number()
        || matches!(value, RawValue::DateTime(_) | RawValue::Boolean(_) | RawValue::ObjectId(_))
}

struct Field<'a> {
    first: RawElement<'a>,
    /// The number of documents in which the field is identical to `first`.
    identical: usize,
    /// The last document that had the field, to detect a duplicated name.
    last_row: usize,
    bounds: Bounds<'a>,
}

enum Bounds<'a> {
    OnlyNull,
    Between(RawValue<'a>, RawValue<'a>),
    Nested(Vec<Field<'a>>),
    Unknown,
}

/// Adds the fields of document number `row`. Returns `None` if there are too many.
fn add_fields<'a>(
    fields: &mut Vec<Field<'a>>,
    doc: RawDoc<'a>,
    row: usize,
    depth: usize,
) -> Option<()> {
    for (position, element) in doc.iter().enumerate() {
        let is_same = |field: &Field<'_>| field.first.key_bytes() == element.key_bytes();
        // The documents of a series usually list their fields in the same order.
        let found = match fields.get(position).is_some_and(is_same) {
            true => Some(position),
            false => fields.iter().position(is_same),
        };
        match found.and_then(|position| fields.get_mut(position)) {
            Some(field) => field.add(element, row, depth),
            None => {
                let mut bounds = Bounds::OnlyNull;
                bounds.add(element.value(), row, depth);
                fields.push(Field { first: element, identical: 1, last_row: row, bounds });
            }
        }
        if fields.len() > FIELDS_MAX {
            return None;
        }
    }
    Some(())
}

impl<'a> Field<'a> {
    fn add(&mut self, element: RawElement<'a>, row: usize, depth: usize) {
        let first = self.first;
        if std::mem::replace(&mut self.last_row, row) == row {
            (self.identical, self.bounds) = (0, Bounds::Unknown);
        } else if (first.tag(), first.value_bytes()) == (element.tag(), element.value_bytes()) {
            self.identical = self.identical.saturating_add(1);
        } else {
            self.bounds.add(element.value(), row, depth);
        }
    }
}

impl<'a> Bounds<'a> {
    fn add(&mut self, value: RawValue<'a>, row: usize, depth: usize) {
        let class = |value: RawValue<'_>| canonical_type_of_tag(value.tag());
        match (&mut *self, value) {
            (Bounds::Unknown, _) | (_, RawValue::Null) => {}
            (Bounds::Between(min, max), _) if class(*min) == class(value) => {
                if compare(value, *max).is_gt() {
                    *max = value;
                } else if compare(value, *min).is_lt() {
                    *min = value;
                }
            }
            (Bounds::Nested(fields), RawValue::Document(doc)) => {
                if add_fields(fields, doc, row, depth.saturating_add(1)).is_none() {
                    *self = Bounds::Unknown;
                }
            }
            (Bounds::OnlyNull, RawValue::Document(_)) if depth < DEPTH_MAX => {
                *self = Bounds::Nested(Vec::new());
                self.add(value, row, depth);
            }
            (Bounds::OnlyNull, _) if has_bounds(value) => *self = Bounds::Between(value, value),
            _ => *self = Bounds::Unknown,
        }
    }
}

fn append_bounds(fields: &[Field<'_>], is_max: bool, out: &mut DocBuilder) {
    for field in fields {
        let name = field.first.key();
        match &field.bounds {
            Bounds::Between(min, max) => out.append(name, if is_max { *max } else { *min }),
            Bounds::Nested(inner) => out.append_with(name, |out| append_bounds(inner, is_max, out)),
            Bounds::OnlyNull | Bounds::Unknown => {
                out.append(name, if is_max { RawValue::MaxKey } else { RawValue::MinKey })
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::BlockSummary;
    use quire_bson::{Bson, DocBuf, doc};

    #[test]
    fn summary_has_constants_and_nested_bounds() {
        let documents = [
            doc! {"m": {"h": "a"}, "x": 2, "n": {"y": 1.5, "z": [1]}, "s": "a", "o": 1},
            doc! {"m": {"h": "a"}, "x": null, "n": {"y": -1}, "s": "b", "o": true},
            doc! {"x": 7_i64, "m": {"h": "a"}, "late": 3},
        ]
        .map(|doc| DocBuf::from(&doc));
        let built = BlockSummary::build(&documents.each_ref().map(DocBuf::as_raw)).unwrap();
        let bounds = |x: Bson, y: Bson, open: Bson| {
            doc! {"x": x, "n": {"y": y, "z": &open}, "s": &open, "o": &open, "late": 3}
        };
        let expected = [
            doc! {"m": {"h": "a"}},
            bounds(2.into(), (-1).into(), Bson::MinKey),
            bounds(7_i64.into(), 1.5.into(), Bson::MaxKey),
        ];
        assert_eq!(built, expected.map(|doc| DocBuf::from(&doc)));
    }
}
