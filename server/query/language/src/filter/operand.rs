//! Filter operands, stored as encoded BSON so that evaluation never allocates a decoded value.

use quire_bson::{DocBuf, DocBuilder, RawElement, RawValue, call_checkpoint_hook, compare};
use std::cmp::Ordering;

/// Decoding a string validates all of its UTF-8, even for a comparison that ends at the first byte. Above this size,
/// each use of an operand is therefore a checkpoint.
const CHEAP_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Operand {
    tag: u8,
    bytes: Box<[u8]>,
}

impl Operand {
    /// Decodes the operand. For a large one, this can wait for a CPU or abort the operation.
    pub(crate) fn value(&self) -> RawValue<'_> {
        if self.bytes.len() > CHEAP_BYTES_MAX {
            call_checkpoint_hook();
        }
        RawValue::decode(self.tag, &self.bytes)
    }

    pub(crate) fn tag(&self) -> u8 {
        self.tag
    }

    /// Returns the value's BSON encoding, without type tag or name.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn compare(&self, other: &Operand) -> Ordering {
        compare(self.value(), other.value())
    }
}

impl From<RawElement<'_>> for Operand {
    fn from(element: RawElement<'_>) -> Operand {
        Operand { tag: element.tag(), bytes: element.value_bytes().into() }
    }
}

impl From<RawValue<'_>> for Operand {
    fn from(value: RawValue<'_>) -> Operand {
        if let RawValue::MinKey | RawValue::MaxKey | RawValue::Null | RawValue::Undefined = value {
            // MinKey, MaxKey, null and undefined have no payload, so skip the allocation.
            return Operand { tag: value.tag(), bytes: Box::default() };
        }
        let mut builder = DocBuilder::new();
        builder.append("", value);
        let doc: DocBuf = builder.finish();
        let element = doc.as_raw().iter().next();
        element.map_or(Operand { tag: 0x0A, bytes: Box::default() }, Operand::from)
    }
}

impl std::fmt::Debug for Operand {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&crate::document::render::value(self.value()))
    }
}
