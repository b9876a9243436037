//! The on-disk marker of a Raft snapshot that is being installed or is not yet active.

use crate::codec::{Malformed, ShapeReader, ShapeWriter};
use crate::engine_keys::space;
use quire_engine::{Batch, EngineError, Read};
use quire_keys::{Key, KeySpace};
use quire_log::Completeness;

const ARRIVING: u8 = 1;
const ARRIVED: u8 = 2;

/// Writes the marker for `completeness` to a batch, or deletes it for a complete state.
pub(crate) fn put_mark(batch: &mut Batch, completeness: Completeness) {
    let (meta, key) = (space(KeySpace::Meta), Key::CopyMark.encode());
    let mark = match completeness {
        Completeness::Whole => return batch.delete(meta, &key),
        Completeness::Arrived => ARRIVED,
        Completeness::Partial => ARRIVING,
    };
    let mut out = ShapeWriter::default();
    out.u8(mark);
    batch.put(meta, &key, &out.finish());
}

/// Reads the snapshot installation marker.
pub(crate) fn read_mark(reader: &dyn Read) -> Result<Completeness, EngineError> {
    let Some(bytes) = reader.get(space(KeySpace::Meta), &Key::CopyMark.encode())? else {
        return Ok(Completeness::Whole);
    };
    let read = || {
        let mut input = ShapeReader::new(&bytes);
        let mark = match input.u8()? {
            ARRIVING => Completeness::Partial,
            ARRIVED => Completeness::Arrived,
            other => return Err(Malformed::Tag(other)),
        };
        input.end().map(|()| mark)
    };
    read().map_err(|why| EngineError::Corruption(format!("corrupt snapshot installation marker: {why}")))
}
