//! Applies a `$v: 2` diff to a document.
//!
//! Parts of the diff that do not match the document are skipped, since a later oplog entry makes up
//! for them. Runs of unchanged fields are copied in bulk.

use crate::{DocBuf, DocBuilder, Elements, RawDoc, RawElement, RawValue, as_exact_i64};
use std::collections::BTreeMap;

/// Maximum array length that a diff may produce, assuming about ten bytes per element. Also limits
/// the total null padding across all arrays, which a tiny diff could otherwise make huge.
const ITEMS_MAX: usize = 1_500_000;

/// A diff has an unknown or malformed section.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Unrecognized section in document diff: {0}")]
pub struct UnknownSection(pub String);

type Result<T> = std::result::Result<T, UnknownSection>;

pub fn apply(before: RawDoc<'_>, difference: RawDoc<'_>) -> Result<DocBuf> {
    let capacity = before.as_bytes().len().saturating_add(difference.as_bytes().len());
    let mut after = DocBuilder::in_buffer(Vec::with_capacity(capacity));
    let mut gaps_left = ITEMS_MAX;
    apply_to_document(&mut after, before, difference, &mut gaps_left)?;
    Ok(after.finish())
}

/// The change to an existing field.
enum Change<'a> {
    Deleted,
    Updated(RawElement<'a>),
    Nested(RawDoc<'a>),
    /// Replaces the end of a binary value, starting at `offset`.
    BinaryTail {
        offset: usize,
        tail: &'a [u8],
    },
}

fn apply_to_document(
    after: &mut DocBuilder,
    before: RawDoc<'_>,
    difference: RawDoc<'_>,
    gaps_left: &mut usize,
) -> Result<()> {
    let mut sections = Sections::read(difference)?;
    let mut run = Run::new(before);
    while let Some(old) = run.next() {
        let Some((change, is_found)) = sections.changes.get_mut(old.key_bytes()) else { continue };
        *is_found = true;
        run.end_before_last(after);
        match change {
            Change::Deleted => {}
            Change::Updated(new) => _ = after.append_element(*new),
            Change::Nested(difference) => {
                apply_nested(after, old.key(), old, *difference, gaps_left)?;
            }
            Change::BinaryTail { offset, tail } => replace_tail(after, old, *offset, tail),
        }
    }
    run.end(after);
    for new in sections.updated {
        if matches!(sections.changes.get(new.key_bytes()), Some((Change::Updated(_), false))) {
            after.append_element(new);
        }
    }
    for new in sections.inserted {
        after.append_element(new);
    }
    Ok(())
}

struct Sections<'a> {
    /// Maps each field name to its change and whether the document has that field.
    changes: BTreeMap<&'a [u8], (Change<'a>, bool)>,
    updated: RawDoc<'a>,
    inserted: RawDoc<'a>,
}

impl<'a> Sections<'a> {
    fn read(difference: RawDoc<'a>) -> Result<Sections<'a>> {
        let (mut deleted, mut updated, mut inserted) =
            (RawDoc::EMPTY, RawDoc::EMPTY, RawDoc::EMPTY);
        let mut changes = BTreeMap::new();
        for element in difference {
            let fields = element.value().as_document().ok_or_else(|| unknown(element))?;
            match element.key_bytes() {
                b"d" => deleted = fields,
                b"u" => updated = fields,
                b"i" => inserted = fields,
                b"b" => {
                    for field in fields {
                        let change = read_tail(field).ok_or_else(|| unknown(element))?;
                        changes.insert(field.key_bytes(), (change, false));
                    }
                }
                [b's', name @ ..] => _ = changes.insert(name, (Change::Nested(fields), false)),
                _ => return Err(unknown(element)),
            }
        }
        changes.extend(updated.iter().map(|new| (new.key_bytes(), (Change::Updated(new), false))));
        let leaving = deleted.iter().chain(inserted);
        changes.extend(leaving.map(|field| (field.key_bytes(), (Change::Deleted, false))));
        Ok(Sections { changes, updated, inserted })
    }
}

fn read_tail(field: RawElement<'_>) -> Option<Change<'_>> {
    let change = field.value().as_document()?;
    let offset = usize::try_from(as_exact_i64(change.get("o")?)?).ok()?;
    let RawValue::Binary { bytes: tail, .. } = change.get("d")? else { return None };
    Some(Change::BinaryTail { offset, tail })
}

/// Replaces the tail of a binary value. A value of another type, or shorter than `offset`, is
/// unchanged.
fn replace_tail(after: &mut DocBuilder, old: RawElement<'_>, offset: usize, tail: &[u8]) {
    if let RawValue::Binary { subtype, bytes } = old.value()
        && let Some(head) = bytes.get(..offset)
    {
        after.append(old.key(), RawValue::Binary { subtype, bytes: &[head, tail].concat() });
    } else {
        after.append_element(old);
    }
}

fn unknown(section: RawElement<'_>) -> UnknownSection {
    UnknownSection(section.key().to_owned())
}

/// Applies a nested diff to a field. A value whose type does not match the diff is copied
/// unchanged.
fn apply_nested(
    after: &mut DocBuilder,
    name: &str,
    old: RawElement<'_>,
    difference: RawDoc<'_>,
    gaps_left: &mut usize,
) -> Result<()> {
    let of_array = difference.get("a").and_then(RawValue::as_bool) == Some(true);
    let apply = match old.value() {
        RawValue::Document(_) if !of_array => apply_to_document,
        RawValue::Array(_) if of_array => apply_to_array,
        _ => {
            after.append_raw(name.as_bytes(), old.tag(), old.value_bytes());
            return Ok(());
        }
    };
    let before = RawDoc::from_validated(old.value_bytes());
    let mut applied = Ok(());
    after.nested(old.tag(), name, |after| applied = apply(after, before, difference, gaps_left));
    applied
}

fn apply_to_array(
    after: &mut DocBuilder,
    before: RawDoc<'_>,
    difference: RawDoc<'_>,
    gaps_left: &mut usize,
) -> Result<()> {
    let (length, mut changes) = parse_array_diff(difference)?;
    let last = changes.last_key_value().map_or(0, |(index, _)| index + 1);
    let mut run = Run::new(before);
    let mut index = 0;
    while length.is_none_or(|length| index < length)
        && let Some(old) = run.next()
    {
        if let Some(change) = changes.remove(&index) {
            run.end_before_last(after);
            match change {
                Change::Nested(difference) => {
                    apply_nested(after, &index.to_string(), old, difference, gaps_left)?;
                }
                change => append_item(after, index, &change),
            }
        }
        index += 1;
    }
    run.end(after);
    for index in index..length.unwrap_or(0).max(last) {
        let change = changes.get(&index);
        if change.is_none() {
            let left = gaps_left.checked_sub(1);
            *gaps_left = left.ok_or_else(|| UnknownSection(format!("u{last}")))?;
        }
        append_item(after, index, change.unwrap_or(&Change::Deleted));
    }
    Ok(())
}

/// Appends an element past the old end of an array: the new value if the diff has one, otherwise
/// null.
fn append_item(after: &mut DocBuilder, index: usize, change: &Change<'_>) {
    let name = index.to_string();
    match change {
        Change::Updated(new) => after.append_raw(name.as_bytes(), new.tag(), new.value_bytes()),
        Change::Deleted | Change::Nested(_) | Change::BinaryTail { .. } => {
            after.append(&name, RawValue::Null)
        }
    };
}

/// Parses an array diff into the new length, if any, and the changes by index.
fn parse_array_diff(
    difference: RawDoc<'_>,
) -> Result<(Option<usize>, BTreeMap<usize, Change<'_>>)> {
    let mut length = None;
    let mut changes = BTreeMap::new();
    for element in difference.iter().filter(|element| element.key_bytes() != b"a") {
        let index = |at: &str| at.parse().ok().filter(|at| *at < ITEMS_MAX);
        let index = |at: &str| index(at).ok_or_else(|| unknown(element));
        let name = element.key();
        if name == "l" {
            let new_length = as_exact_i64(element.value()).and_then(|n| usize::try_from(n).ok());
            let new_length = new_length
                .filter(|new_length| *new_length < ITEMS_MAX)
                .ok_or_else(|| unknown(element))?;
            length = Some(new_length);
        } else if let Some(at) = name.strip_prefix('u') {
            changes.insert(index(at)?, Change::Updated(element));
        } else if let Some(at) = name.strip_prefix('s') {
            let within = element.value().as_document().ok_or_else(|| unknown(element))?;
            changes.entry(index(at)?).or_insert(Change::Nested(within));
        } else {
            return Err(unknown(element));
        }
    }
    Ok((length, changes))
}

/// A run of consecutive unchanged elements, copied in bulk.
struct Run<'a> {
    /// The rest of the document, from the first element not yet copied.
    bytes: &'a [u8],
    /// The remaining bytes of the document, starting at the most recently read element.
    last: &'a [u8],
    elements: Elements<'a>,
}

impl<'a> Run<'a> {
    fn new(doc: RawDoc<'a>) -> Run<'a> {
        let elements = doc.iter();
        Run { bytes: elements.rest(), last: elements.rest(), elements }
    }

    fn next(&mut self) -> Option<RawElement<'a>> {
        self.last = self.elements.rest();
        self.elements.next()
    }

    /// Copies the pending unchanged elements, except the one read last.
    fn end_before_last(&mut self, after: &mut DocBuilder) {
        self.copy_until(self.last, after);
        self.bytes = self.elements.rest();
    }

    /// Copies the pending unchanged elements, including the most recently read one.
    fn end(&self, after: &mut DocBuilder) {
        self.copy_until(self.elements.rest(), after);
    }

    fn copy_until(&self, rest: &[u8], after: &mut DocBuilder) {
        let bytes = self.bytes.len().saturating_sub(rest.len());
        after.append_elements(self.bytes.get(..bytes).unwrap_or_default());
    }
}
