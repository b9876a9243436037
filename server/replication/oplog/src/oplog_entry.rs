//! Parses entries in MongoDB's oplog format, for `applyOps` and for live migration.

use quire_bson::{RawDoc, RawValue, fields};
use quire_errors::{CommandError, Result};

/// The type of operation in an oplog entry, from its `op` field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OplogEntryKind<'a> {
    Insert,
    Update,
    Delete,
    Command,
    NoOp,
    /// An operation type that Quire does not know, with the value of its `op` field.
    Unknown(&'a str),
}

/// An oplog entry, or one of the operations inside an `applyOps` entry.
///
/// A field is validated when it is accessed, because each type of operation needs different fields.
/// The errors are those that MongoDB's `applyOps` reports.
#[derive(Clone, Copy)]
pub struct OplogEntry<'a> {
    doc: RawDoc<'a>,
}

impl<'a> OplogEntry<'a> {
    pub fn new(doc: RawDoc<'a>) -> OplogEntry<'a> {
        OplogEntry { doc }
    }

    pub fn kind(self) -> Result<OplogEntryKind<'a>> {
        Ok(match self.string("op")? {
            "i" => OplogEntryKind::Insert,
            "u" => OplogEntryKind::Update,
            "d" => OplogEntryKind::Delete,
            "c" => OplogEntryKind::Command,
            "n" => OplogEntryKind::NoOp,
            other => OplogEntryKind::Unknown(other),
        })
    }

    /// Returns the `ns` field: `database.collection`, or `database.$cmd` for a command.
    pub fn namespace(self) -> Result<&'a str> {
        self.string("ns")
    }

    /// Returns the `o` field: the inserted document, the update, the deleted key or the command.
    pub fn object(self) -> Result<RawDoc<'a>> {
        self.document("o")
    }

    /// Returns the `o2` field of an update, which contains the `_id` of the updated document.
    pub fn update_key(self) -> Result<RawDoc<'a>> {
        self.document("o2")
    }

    /// Returns the UUID of the affected collection, from the optional `ui` field.
    pub fn collection_uuid(self) -> Result<Option<[u8; 16]>> {
        match self.get("ui") {
            None | Some(RawValue::Null) => Ok(None),
            Some(RawValue::Binary { subtype: 4, bytes }) if bytes.len() == 16 => {
                Ok(bytes.try_into().ok())
            }
            Some(other) => Err(wrong_type("ui", other, "binData")),
        }
    }

    /// Returns any field of the entry, without validating it.
    pub fn get(self, name: &str) -> Option<RawValue<'a>> {
        self.doc.get(name)
    }

    fn string(self, name: &str) -> Result<&'a str> {
        let value = self.required(name)?;
        value.as_str().ok_or_else(|| wrong_type(name, value, "string"))
    }

    fn document(self, name: &str) -> Result<RawDoc<'a>> {
        let value = self.required(name)?;
        value.as_document().ok_or_else(|| wrong_type(name, value, "object"))
    }

    fn required(self, name: &str) -> Result<RawValue<'a>> {
        self.get(name).ok_or_else(|| fields::missing(&format!("OplogEntry.{name}")))
    }
}

fn wrong_type(name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    fields::wrong_type(&format!("OplogEntry.{name}"), value, expected)
}
