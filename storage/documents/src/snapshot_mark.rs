//! The on-disk marker of a Raft snapshot that is being installed or is not yet active.

use crate::engine_keys::space;
use quire_engine::{Batch, EngineError, Read};
use quire_keys::{Key, KeySpace};
use quire_log::Completeness;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};

const INSTALLING: u8 = 1;
const INSTALLED: u8 = 2;

/// Writes the snapshot installation progress marker to `batch`, or deletes it if installation is
/// complete.
pub(crate) fn put_mark(batch: &mut Batch, completeness: Completeness) {
    let (meta, key) = (space(KeySpace::Meta), Key::InstallProgress.encode());
    let mark = match completeness {
        Completeness::Complete => return batch.delete(meta, &key),
        Completeness::Installed => INSTALLED,
        Completeness::Partial => INSTALLING,
    };
    let mut out = BinaryWriter::default();
    out.u8(mark);
    batch.put(meta, &key, &out.finish());
}

pub(crate) fn read_mark(reader: &dyn Read) -> Result<Completeness, EngineError> {
    let Some(bytes) = reader.get(space(KeySpace::Meta), &Key::InstallProgress.encode())? else {
        return Ok(Completeness::Complete);
    };
    let read = || {
        let mut input = BinaryReader::new(&bytes);
        let mark = match input.u8()? {
            INSTALLING => Completeness::Partial,
            INSTALLED => Completeness::Installed,
            other => return Err(MalformedRecord::Tag(other)),
        };
        input.end().map(|()| mark)
    };
    read().map_err(|why| {
        EngineError::Corruption(format!("corrupt snapshot installation marker: {why}"))
    })
}
