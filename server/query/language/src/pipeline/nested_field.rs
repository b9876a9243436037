//! Helpers that read a nested field or set it in a copy of a document.

use quire_bson::{DocBuilder, RawDoc, RawValue, ScratchBuffer};

/// Returns the value at `path`. Arrays are not traversed.
pub(super) fn find<'d>(doc: RawDoc<'d>, path: &[String]) -> Option<RawValue<'d>> {
    let (first, rest) = path.split_first()?;
    let value = doc.get(first)?;
    if rest.is_empty() { Some(value) } else { find(value.as_document()?, rest) }
}

/// Returns a copy of `doc` with the value at `path` set, or removed if `value` is `None`.
pub(super) fn set<'s>(
    scratch: &'s mut ScratchBuffer,
    doc: RawDoc<'_>,
    path: &[String],
    value: Option<(u8, &[u8])>,
) -> RawDoc<'s> {
    set_with(scratch, doc, path, &mut |name, out| {
        if let Some((tag, bytes)) = value {
            out.append_raw(name.as_bytes(), tag, bytes);
        }
    })
}

/// A callback that writes the field with the given name, or omits it.
pub(super) type PutField<'p> = dyn FnMut(&str, &mut DocBuilder) + 'p;

/// Returns a copy of `doc` in which the callback writes the field at `path`.
pub(super) fn set_with<'s>(
    scratch: &'s mut ScratchBuffer,
    doc: RawDoc<'_>,
    path: &[String],
    put: &mut PutField<'_>,
) -> RawDoc<'s> {
    scratch.make(|out| write(doc, path, put, out))
}

/// Appends the fields of `doc` to `out`, with the callback writing the field at `path`.
pub(super) fn write(
    doc: RawDoc<'_>,
    path: &[String],
    put: &mut PutField<'_>,
    out: &mut DocBuilder,
) {
    let Some((name, rest)) = path.split_first() else { return };
    let mut found = false;
    let mut write_here = |below: RawDoc<'_>, out: &mut DocBuilder| {
        if rest.is_empty() {
            put(name, out);
        } else {
            out.append_with(name, |out| write(below, rest, put, out));
        }
    };
    for element in doc {
        if element.key_bytes() == name.as_bytes() {
            found = true;
            write_here(element.value().as_document().unwrap_or(RawDoc::EMPTY), out);
        } else {
            out.append_element(element);
        }
    }
    if !found {
        write_here(RawDoc::EMPTY, out);
    }
}
