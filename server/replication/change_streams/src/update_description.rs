//! Builds the `updateDescription` of a change event from the diff stored in the log.
//!
//! A path such as `a.1` can mean an array index or a field name. Paths with numeric or dotted field
//! names are also listed by component in `disambiguatedPaths`.

use quire_bson::{ArrayBuilder, DocBuilder, RawDoc, RawElement, RawValue};
use quire_query::interruption::yield_point;

pub(crate) const FIELD: &str = "updateDescription";

/// The maximum size of a description, just above the reply size limit. Each dotted path repeats its
/// parents' names, so a small diff could otherwise expand to gigabytes.
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 17 << 20;

#[derive(Clone, Copy)]
enum PathPart<'a> {
    Field(&'a str),
    Item(&'a str),
}

struct DescriptionBuilder<'a> {
    path: Vec<PathPart<'a>>,
    updated: DocBuilder,
    removed: ArrayBuilder,
    truncated: ArrayBuilder,
    /// `None` unless `disambiguatedPaths` is requested.
    ambiguous: Option<DocBuilder>,
}

/// Appends the `updateDescription` field, unless it would exceed [`DESCRIPTION_BYTES_MAX`].
pub(crate) fn append(event: &mut DocBuilder, difference: RawDoc<'_>, disambiguate: bool) {
    let mut found = DescriptionBuilder {
        path: Vec::new(),
        updated: DocBuilder::new(),
        removed: ArrayBuilder::detached(),
        truncated: ArrayBuilder::detached(),
        ambiguous: disambiguate.then(DocBuilder::new),
    };
    found.visit_document(difference);
    if found.is_full() {
        return;
    }

    event.append_with(FIELD, |b| {
        b.append_doc("updatedFields", found.updated.finish().as_raw());
        b.append("removedFields", RawValue::Array(found.removed.finish().as_raw()));
        b.append("truncatedArrays", RawValue::Array(found.truncated.finish().as_raw()));
        if let Some(ambiguous) = found.ambiguous {
            b.append_doc("disambiguatedPaths", ambiguous.finish().as_raw());
        }
    });
}

impl<'a> DescriptionBuilder<'a> {
    fn visit_document(&mut self, difference: RawDoc<'a>) {
        for section in difference {
            let fields = section.value().as_document().unwrap_or(RawDoc::EMPTY);
            match section.key() {
                "d" => fields.iter().for_each(|field| self.remove(field.key())),
                "u" | "i" => {
                    fields.iter().for_each(|new| self.update(PathPart::Field(new.key()), new));
                }
                name => {
                    let name = name.strip_prefix('s').unwrap_or_default();
                    self.visit_nested(PathPart::Field(name), fields);
                }
            }
        }
    }

    fn visit_array(&mut self, difference: RawDoc<'a>) {
        for change in difference {
            let name = change.key();
            if name == "l" {
                self.truncate(change.value());
            } else if let Some(index) = name.strip_prefix('u') {
                self.update(PathPart::Item(index), change);
            } else if let Some(index) = name.strip_prefix('s') {
                let fields = change.value().as_document().unwrap_or(RawDoc::EMPTY);
                self.visit_nested(PathPart::Item(index), fields);
            }
        }
    }

    fn visit_nested(&mut self, part: PathPart<'a>, difference: RawDoc<'a>) {
        self.path.push(part);
        match difference.get("a").and_then(RawValue::as_bool) {
            Some(true) => self.visit_array(difference),
            _ => self.visit_document(difference),
        }
        self.path.pop();
    }

    fn is_full(&self) -> bool {
        let changes = self.updated.len() + self.removed.len() + self.truncated.len();
        changes + self.ambiguous.as_ref().map_or(0, DocBuilder::len) > DESCRIPTION_BYTES_MAX
    }

    fn update(&mut self, last: PathPart<'a>, new: RawElement<'a>) {
        if self.is_full() {
            return;
        }
        self.path.push(last);
        let path = self.record_path();
        self.updated.append_raw(path.as_bytes(), new.tag(), new.value_bytes());
        self.path.pop();
    }

    fn remove(&mut self, last: &'a str) {
        if self.is_full() {
            return;
        }
        self.path.push(PathPart::Field(last));
        let path = self.record_path();
        self.removed.push(RawValue::String(&path));
        self.path.pop();
    }

    fn truncate(&mut self, length: RawValue<'_>) {
        if self.is_full() {
            return;
        }
        let path = self.record_path();
        self.truncated.push_with(|b| _ = b.append_str("field", &path).append("newSize", length));
    }

    /// Returns the current dotted path, and adds it to `disambiguatedPaths` if it is ambiguous.
    fn record_path(&mut self) -> String {
        yield_point();

        let names: Vec<&str> = self.path.iter().map(|part| part.name()).collect();
        let path = names.join(".");
        let is_ambiguous = |(depth, part): (usize, &PathPart<'_>)| match part {
            PathPart::Field(name) => name.contains('.') || depth > 0 && is_array_index(name),
            PathPart::Item(_) => false,
        };
        if let Some(ambiguous) = &mut self.ambiguous
            && self.path.iter().enumerate().any(is_ambiguous)
        {
            let parts = &self.path;
            ambiguous.append_array(&path, |list| {
                for part in parts {
                    list.push(part.value());
                }
            });
        }
        path
    }
}

impl<'a> PathPart<'a> {
    fn name(self) -> &'a str {
        match self {
            PathPart::Field(name) | PathPart::Item(name) => name,
        }
    }

    fn value(self) -> RawValue<'a> {
        match self {
            PathPart::Field(name) => RawValue::String(name),
            PathPart::Item(index) => RawValue::Int32(index.parse().unwrap_or(i32::MAX)),
        }
    }
}

/// Returns whether a field name looks like an array index.
fn is_array_index(name: &str) -> bool {
    let has_digits = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit());
    has_digits && (name == "0" || !name.starts_with('0'))
}

#[cfg(test)]
mod tests {
    use super::{FIELD, append};
    use quire_bson::{Bson, DocBuf, DocBuilder, Document, difference, doc};

    fn described(before: Document, after: Document) -> Document {
        let (before, after) = (DocBuf::from(&before), DocBuf::from(&after));
        let difference = difference::between(before.as_raw(), after.as_raw());
        let mut description = DocBuilder::new();
        append(&mut description, difference.as_raw(), true);
        description.finish().as_raw().to_document().get_document(FIELD).unwrap().clone()
    }

    #[test]
    fn changes_are_reported_by_path() {
        let before = doc! {
            "_id": 1, "a": 1, "b": {"c": 1, "d": 2}, "gone": 0,
            "list": ["x", {"y": 1, "z": 1}, 3, 4],
        };
        let after = doc! {
            "_id": 1, "a": 2, "b": {"c": 1}, "list": ["x", {"y": 2, "z": 1}], "new": [1],
        };
        let expected = doc! {
            "updatedFields": {"a": 2, "new": [1], "list.1.y": 2},
            "removedFields": ["gone", "b.d"],
            "truncatedArrays": [{"field": "list", "newSize": 2}],
            "disambiguatedPaths": {},
        };
        assert_eq!(described(before, after), expected);
    }

    #[test]
    fn oversized_description_is_omitted() {
        let is_present = |section: &str, name_bytes: usize, disambiguate: bool| {
            let fields: Document = (0..1000).map(|n| (n.to_string(), Bson::from(n))).collect();
            let within = format!("s{}", "x".repeat(name_bytes));
            let difference = DocBuf::from(&doc! {within: {section: fields}});
            let mut event = DocBuilder::new();
            append(&mut event, difference.as_raw(), disambiguate);
            event.finish().as_raw().get(FIELD).is_some()
        };

        for section in ["u", "d"] {
            assert!(is_present(section, 15_000, false));
            assert!(!is_present(section, 15_000, true));
            assert!(!is_present(section, 100_000, false));
        }
    }

    #[test]
    fn ambiguous_paths_are_disambiguated() {
        for (before, after, paths) in [
            (doc! {"a": {"1": 1, "b": 0}}, doc! {"a": {"1": 2, "b": 0}}, doc! {"a.1": ["a", "1"]}),
            (
                doc! {"a": [{"1": 1, "b": 0}]},
                doc! {"a": [{"1": 2, "b": 0}]},
                doc! {"a.0.1": ["a", 0, "1"]},
            ),
            (doc! {"x": 0, "a.b": 1}, doc! {"x": 0, "a.b": 2}, doc! {"a.b": ["a.b"]}),
            (doc! {"x": 0, "1": 1}, doc! {"x": 0, "1": 2}, doc! {}),
            (doc! {"a": [1, 2]}, doc! {"a": [1, 3]}, doc! {}),
        ] {
            let described = described(before.clone(), after);
            assert_eq!(described.get_document("disambiguatedPaths").unwrap(), &paths, "{before}");
        }
    }
}
