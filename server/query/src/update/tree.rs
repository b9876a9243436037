//! A document that is being changed: decoded only where an operator reaches.
//!
//! Owns the opening of raw values into fields and items and their writing back. What no operator
//! touched stays a borrowed slice of the stored document and is copied once, into the result: the
//! fields behind the last one that was asked for all together.

use quire_bson::{ArrayBuilder, DocBuf, DocBuilder, Elements, RawDoc, RawElement, RawValue};
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

/// An immutable value as bytes, cheap to put into many documents.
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

    /// An array of values.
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

    pub(super) fn least_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn as_raw(&self) -> RawValue<'_> {
        RawValue::decode(self.tag, &self.bytes)
    }
}

/// One value of the document.
#[derive(Clone, Debug)]
pub(super) enum Tree<'a> {
    Raw { tag: u8, bytes: &'a [u8] },
    Shared(TreeValue),
    Document(TreeFields<'a>),
    Array(Vec<Tree<'a>>),
}

/// The fields of a document.
#[derive(Clone, Debug)]
pub(super) struct TreeFields<'a> {
    /// A removed field leaves `None`, so that positions stay valid.
    opened: Vec<Option<TreeField<'a>>>,
    /// Those behind them.
    rest: Elements<'a>,
    /// The first position of each name, built once an update has looked up many fields.
    index: Option<Box<FieldIndex<'a>>>,
    lookups: usize,
}

#[derive(Clone, Debug, Default)]
struct FieldIndex<'a> {
    positions: HashMap<Cow<'a, str>, usize>,
    /// The number of opened fields that are in `positions`.
    covered: usize,
}

/// After this many linear searches in one document, its fields are indexed.
const LINEAR_LOOKUPS_MAX: usize = 32;

impl<'a> TreeFields<'a> {
    fn new(opened: Vec<Option<TreeField<'a>>>, rest: Elements<'a>) -> TreeFields<'a> {
        TreeFields { opened, rest, index: None, lookups: 0 }
    }

    /// The position of the first field of this name. Opens fields up to it, or all if there is none.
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

    /// Appends a field for which [`TreeFields::position`] returned `None`.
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

/// One named value.
#[derive(Clone, Debug)]
pub(super) struct TreeField<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: Tree<'a>,
}

/// An element has a type and the end of its name besides its value.
const ELEMENT_BYTES_MIN: usize = 2;

const DOCUMENT: u8 = 0x03;
const ARRAY: u8 = 0x04;

impl<'a> Tree<'a> {
    pub(super) const NULL: Tree<'static> = Tree::Raw { tag: 0x0A, bytes: &[] };

    /// A whole document, of which no field is opened yet.
    pub(super) fn of_document(doc: RawDoc<'a>) -> Tree<'a> {
        Tree::Document(TreeFields::new(Vec::new(), doc.iter()))
    }

    /// A document of new fields.
    pub(super) fn of_fields(opened: Vec<TreeField<'a>>) -> Tree<'a> {
        Tree::Document(TreeFields::new(
            opened.into_iter().map(Some).collect(),
            RawDoc::EMPTY.iter(),
        ))
    }

    fn of_element(element: RawElement<'a>) -> Tree<'a> {
        Tree::Raw { tag: element.tag(), bytes: element.value_bytes() }
    }

    /// The BSON type.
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

    /// A document or an array.
    pub(super) fn is_nested(&self) -> bool {
        matches!(self.tag(), DOCUMENT | ARRAY)
    }

    /// MongoDB's name of the type.
    pub(super) fn type_name(&self) -> &'static str {
        self.with_value(|value| value.type_name())
    }

    /// The value's bytes; those of an opened value are written anew.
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

    /// How many bytes it takes at least. Names are left aside, and the fields that nobody asked for.
    pub(super) fn least_bytes(&self) -> usize {
        let of_all = |sum: usize, value: &Tree<'_>| {
            sum.saturating_add(value.least_bytes()).saturating_add(ELEMENT_BYTES_MIN)
        };
        match self {
            Tree::Raw { bytes, .. } => bytes.len(),
            Tree::Shared(value) => value.least_bytes(),
            Tree::Document(fields) => {
                fields.opened.iter().flatten().map(|f| &f.value).fold(0, of_all)
            }
            Tree::Array(items) => items.iter().fold(0, of_all),
        }
    }

    /// Looks at the value as a borrowed one.
    pub(super) fn with_value<R>(&self, look: impl FnOnce(RawValue<'_>) -> R) -> R {
        look(RawValue::decode(self.tag(), &self.bytes()))
    }

    /// True when the value has the same type and bytes.
    pub(super) fn is_identical(&self, value: &TreeValue) -> bool {
        self.tag() == value.tag && *self.bytes() == *value.bytes
    }

    /// The fields of a document; `None` for every other type.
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

    /// The items of an array, opened; `None` for every other type.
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

    /// The whole as a document of its own, for which about `bytes` are reserved; anything but a
    /// document gives an empty one.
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
