//! A lazily decoded, mutable view of the document being updated.
//!
//! Only the values that an operator reaches are expanded into fields and elements. Everything else
//! stays a borrowed slice of the stored document and is copied once into the result; the fields
//! after the last one accessed are copied in bulk.

use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, Elements, RawDoc, RawElement, RawValue};
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

/// An immutable encoded value that is cheap to clone into many documents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TreeValue {
    tag: u8,
    bytes: Arc<[u8]>,
}

impl TreeValue {
    pub(super) fn of_element(element: RawElement<'_>) -> TreeValue {
        TreeValue { tag: element.tag(), bytes: element.value_bytes().into() }
    }

    pub(super) fn of(value: RawValue<'_>) -> TreeValue {
        let mut holder = DocBuilder::new();
        holder.append("", value);
        TreeValue::held_by(&holder.finish())
    }

    pub(super) fn array(items: &[TreeValue]) -> TreeValue {
        let mut holder = DocBuilder::new();
        holder.append_array("", |array| {
            for item in items {
                array.push_raw(item.tag, &item.bytes);
            }
        });
        TreeValue::held_by(&holder.finish())
    }

    fn held_by(holder: &DocBuf) -> TreeValue {
        holder.as_raw().nth(0).map_or_else(
            || TreeValue { tag: RawValue::Null.tag(), bytes: Arc::default() },
            TreeValue::of_element,
        )
    }

    pub(super) fn min_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn as_raw(&self) -> RawValue<'_> {
        RawValue::decode(self.tag, &self.bytes)
    }
}

/// A value in the document being updated: either encoded BSON, or a document or array decoded for
/// modification.
#[derive(Clone, Debug)]
pub(super) enum Tree<'a> {
    Raw { tag: u8, bytes: &'a [u8] },
    Shared(TreeValue),
    Document(TreeFields<'a>),
    Array(Vec<Tree<'a>>),
}

/// The fields of a document, decoded only as far as the update needs.
#[derive(Clone, Debug)]
pub(super) struct TreeFields<'a> {
    /// The fields decoded so far. A removed field leaves `None`, so that positions stay valid.
    opened: Vec<Option<TreeField<'a>>>,
    /// The remaining fields, not yet decoded.
    rest: Elements<'a>,
    /// Maps each field name to the position of its first occurrence. Built only after an update has
    /// looked up many fields.
    index: Option<Box<FieldIndex<'a>>>,
    lookups: usize,
}

#[derive(Clone, Debug, Default)]
struct FieldIndex<'a> {
    positions: HashMap<Cow<'a, str>, usize>,
    /// The number of decoded fields that have been added to `positions`.
    covered: usize,
}

/// After this many linear searches for a field in one document, a hash map of its fields is built.
const LINEAR_LOOKUPS_MAX: usize = 32;

impl<'a> TreeFields<'a> {
    fn new(opened: Vec<Option<TreeField<'a>>>, rest: Elements<'a>) -> TreeFields<'a> {
        TreeFields { opened, rest, index: None, lookups: 0 }
    }

    /// Returns the position of the first field with this name. Fields are decoded lazily up to that
    /// one, so all are decoded if the name is absent.
    pub(super) fn position(&mut self, name: &str) -> Option<usize> {
        if let Some(at) = self.position_in_opened(name) {
            return Some(at);
        }
        for element in self.rest.by_ref() {
            self.opened.push(Some(TreeField::borrowed(element)));
            if element.key_bytes() == name.as_bytes() {
                return Some(self.opened.len() - 1);
            }
        }
        None
    }

    fn position_in_opened(&mut self, name: &str) -> Option<usize> {
        self.lookups += 1;
        if self.lookups <= LINEAR_LOOKUPS_MAX {
            let is_named = |field: &TreeField<'_>| field.name == name;
            return self.opened.iter().position(|field| field.as_ref().is_some_and(is_named));
        }
        let index = self.index.get_or_insert_default();
        for (at, field) in self.opened.iter().enumerate().skip(index.covered) {
            if let Some(field) = field {
                index.positions.entry(field.name.clone()).or_insert(at);
            }
        }
        index.covered = self.opened.len();
        index.positions.get(name).copied()
    }

    pub(super) fn value_mut(&mut self, at: usize) -> Option<&mut Tree<'a>> {
        self.opened.get_mut(at)?.as_mut().map(|field| &mut field.value)
    }

    /// Appends a new field. [`TreeFields::position`] must have returned `None` for its name.
    pub(super) fn push(&mut self, field: TreeField<'a>) {
        self.opened.push(Some(field));
    }

    pub(super) fn remove(&mut self, at: usize) {
        let removed = self.opened.get_mut(at).and_then(Option::take);
        if let (Some(removed), Some(index)) = (removed, &mut self.index) {
            index.positions.remove(&removed.name);
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct TreeField<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: Tree<'a>,
}

/// Minimum overhead of a BSON element: its type tag and the name's terminator.
const ELEMENT_BYTES_MIN: usize = 2;

const DOCUMENT: u8 = 0x03;
const ARRAY: u8 = 0x04;

impl<'a> Tree<'a> {
    pub(super) const NULL: Tree<'static> = Tree::Raw { tag: 0x0A, bytes: &[] };

    pub(super) fn of_document(doc: RawDoc<'a>) -> Tree<'a> {
        Tree::Document(TreeFields::new(Vec::new(), doc.iter()))
    }

    pub(super) fn of_fields(opened: Vec<TreeField<'a>>) -> Tree<'a> {
        Tree::Document(TreeFields::new(
            opened.into_iter().map(Some).collect(),
            RawDoc::EMPTY.iter(),
        ))
    }

    fn of_element(element: RawElement<'a>) -> Tree<'a> {
        Tree::Raw { tag: element.tag(), bytes: element.value_bytes() }
    }

    pub(super) fn tag(&self) -> u8 {
        match self {
            Tree::Raw { tag, .. } => *tag,
            Tree::Shared(value) => value.tag,
            Tree::Document(_) => DOCUMENT,
            Tree::Array(_) => ARRAY,
        }
    }

    pub(super) fn is_array(&self) -> bool {
        self.tag() == ARRAY
    }

    pub(super) fn is_nested(&self) -> bool {
        matches!(self.tag(), DOCUMENT | ARRAY)
    }

    pub(super) fn type_name(&self) -> &'static str {
        self.with_value(|value| value.type_name())
    }

    /// Returns the value's bytes, re-encoding it if it has been expanded.
    fn bytes(&self) -> Cow<'_, [u8]> {
        match self {
            Tree::Raw { bytes, .. } => Cow::Borrowed(bytes),
            Tree::Shared(value) => Cow::Borrowed(&value.bytes),
            Tree::Document(fields) => Cow::Owned(document_bytes(fields, 0).into_bytes()),
            Tree::Array(items) => {
                let mut holder = DocBuilder::new();
                holder.append_array("", |out| write_items(items, out));
                Cow::Owned(TreeValue::held_by(&holder.finish()).bytes.to_vec())
            }
        }
    }

    /// Returns a lower bound on the encoded size, ignoring names and unexpanded fields.
    pub(super) fn min_bytes(&self) -> usize {
        let of_all = |sum: usize, value: &Tree<'_>| {
            sum.saturating_add(value.min_bytes()).saturating_add(ELEMENT_BYTES_MIN)
        };
        match self {
            Tree::Raw { bytes, .. } => bytes.len(),
            Tree::Shared(value) => value.min_bytes(),
            Tree::Document(fields) => {
                fields.opened.iter().flatten().map(|f| &f.value).fold(0, of_all)
            }
            Tree::Array(items) => items.iter().fold(0, of_all),
        }
    }

    pub(super) fn with_value<R>(&self, look: impl FnOnce(RawValue<'_>) -> R) -> R {
        look(RawValue::decode(self.tag(), &self.bytes()))
    }

    /// Returns whether this node has the same BSON type and bytes as `value`.
    pub(super) fn is_identical(&self, value: &TreeValue) -> bool {
        self.tag() == value.tag && *self.bytes() == *value.bytes
    }

    /// Returns the fields of a document, or `None` for other types.
    pub(super) fn fields_mut(&mut self) -> Option<&mut TreeFields<'a>> {
        let opened = match self {
            Tree::Raw { tag: DOCUMENT, bytes } => {
                Some(Tree::of_document(RawDoc::from_validated(bytes)))
            }
            Tree::Shared(value) if value.tag == DOCUMENT => {
                let fields = RawDoc::from_validated(&value.bytes).iter().map(TreeField::owned);
                Some(Tree::of_fields(fields.collect()))
            }
            _ => None,
        };
        if let Some(opened) = opened {
            *self = opened;
        }
        if let Tree::Document(fields) = self { Some(fields) } else { None }
    }

    /// Expands and returns the elements of an array, or `None` for other types.
    pub(super) fn items_mut(&mut self) -> Option<&mut Vec<Tree<'a>>> {
        let opened = match self {
            Tree::Raw { tag: ARRAY, bytes } => {
                Some(RawDoc::from_validated(bytes).iter().map(Tree::of_element).collect())
            }
            Tree::Shared(value) if value.tag == ARRAY => Some(
                RawDoc::from_validated(&value.bytes)
                    .iter()
                    .map(|element| Tree::Shared(TreeValue::of_element(element)))
                    .collect(),
            ),
            _ => None,
        };
        if let Some(items) = opened {
            *self = Tree::Array(items);
        }
        if let Tree::Array(items) = self { Some(items) } else { None }
    }

    /// Encodes the tree into a buffer of the given capacity. A non-document yields an empty
    /// document.
    pub(super) fn into_document(self, bytes: usize) -> DocBuf {
        match self {
            Tree::Document(fields) => document_bytes(&fields, bytes),
            other => {
                other.with_value(|value| DocBuf::from(value.as_document().unwrap_or(RawDoc::EMPTY)))
            }
        }
    }
}

impl<'a> TreeField<'a> {
    fn borrowed(element: RawElement<'a>) -> TreeField<'a> {
        TreeField { name: Cow::Borrowed(element.key()), value: Tree::of_element(element) }
    }

    fn owned(element: RawElement<'_>) -> TreeField<'a> {
        TreeField {
            name: Cow::Owned(element.key().to_owned()),
            value: Tree::Shared(TreeValue::of_element(element)),
        }
    }
}

fn document_bytes(fields: &TreeFields<'_>, capacity: usize) -> DocBuf {
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(capacity));
    write_fields(fields, &mut out);
    out.finish()
}

fn write_fields(fields: &TreeFields<'_>, out: &mut DocBuilder) {
    for TreeField { name, value } in fields.opened.iter().flatten() {
        match value {
            Tree::Raw { tag, bytes } => out.append_raw(name.as_bytes(), *tag, bytes),
            Tree::Shared(value) => out.append_raw(name.as_bytes(), value.tag, &value.bytes),
            Tree::Document(fields) => out.append_with(name, |out| write_fields(fields, out)),
            Tree::Array(items) => out.append_array(name, |out| write_items(items, out)),
        };
    }
    out.append_rest(&fields.rest);
}

fn write_items(items: &[Tree<'_>], out: &mut ArrayBuilder) {
    for item in items {
        match item {
            Tree::Raw { tag, bytes } => out.push_raw(*tag, bytes),
            Tree::Shared(value) => out.push_raw(value.tag, &value.bytes),
            Tree::Document(fields) => out.push_with(|out| write_fields(fields, out)),
            Tree::Array(items) => out.push_array(|out| write_items(items, out)),
        };
    }
}
