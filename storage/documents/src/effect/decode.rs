//! Decoding of effects. Input may come from a peer, so it is fully validated.

use super::encode::{VERSION, tag};
use super::{
    Effect, Effects, EntryNames, ForkedCollection, Malformed, PriorRow, SharedDoc, TransactionPart,
    UpdatedRow,
};
use crate::codec::ShapeReader;
use crate::session::{SessionKey, read_statements};
use crate::{IndexId, IndexSpec, Layout, NextIds, check_database};
use quire_bson::DocBuf;
use quire_log::{Bytes, Timestamp};
use std::sync::Arc;

impl Effects {
    /// Decodes the payload of a log entry.
    pub fn decode(bytes: &Bytes) -> Result<Effects, Malformed> {
        let version = *bytes.first().ok_or(Malformed::Short)?;
        if version != VERSION {
            return Err(Malformed::Format(version));
        }
        let mut input = ShapeReader::of_sealed(bytes)?;
        input.u8()?;
        let wall_millis = input.i64()?;
        let names = EntryNames::read(&mut input)?;
        // The smallest effect takes three bytes: dropping a database with a one-letter name.
        let count = input.count(3)?;
        let effects = (0..count).map(|_| read(&mut input, bytes)).collect::<Result<Vec<_>, _>>()?;
        input.end()?;
        Ok(Effects { wall_millis, names, effects })
    }
}

fn read(input: &mut ShapeReader<'_>, payload: &Bytes) -> Result<Effect, Malformed> {
    let tag = input.u8()?;
    match tag {
        tag::INSERT_ROW | tag::REPLACE_ROW | tag::UPDATE_ROW | tag::DELETE_ROW => {
            read_row_effect(tag, input, payload)
        }
        tag::KEEP_IMAGE => Ok(Effect::KeepImage {
            collection: input.collection()?,
            doc: read_shared(input, payload)?,
        }),
        tag::DROP_DATABASE => {
            let name = input.text()?;
            check_database(name).map_err(|_| Malformed::Namespace)?;
            Ok(Effect::DropDatabase { name: name.into() })
        }
        tag::NOTE_ARRIVALS => Ok(Effect::NoteArrivals {
            collection: input.collection()?,
            since: input.revision()?,
            earlier: read_rows(input)?,
            unnoted: match input.flag()? {
                true => Some((input.bytes()?.to_vec(), input.bytes()?.to_vec())),
                false => None,
            },
        }),
        tag::CREATE_COLLECTION
        | tag::DROP_COLLECTION
        | tag::RENAME_COLLECTION
        | tag::MODIFY_COLLECTION => read_collection_effect(tag, input),
        tag::CREATE_INDEX
        | tag::INDEX_ROWS
        | tag::INDEX_READY
        | tag::DROP_INDEX
        | tag::MODIFY_INDEX => read_index_effect(tag, input),
        tag::RECORD_STATEMENTS => Ok(Effect::RecordStatements {
            session: SessionKey::from_bytes(&input.array()?),
            number: input.i64()?,
            revision: input.revision()?,
            statements: read_statements(input)?,
        }),
        tag::STAGE_PART => Ok(Effect::StagePart(read_part(input)?)),
        tag::PUBLISH_PARTS => Ok(Effect::PublishParts { parts: input.u32()? }),
        tag::FORGET_SESSION => Ok(Effect::ForgetSession {
            session: SessionKey::from_bytes(&input.array()?),
            revision: input.revision()?,
        }),
        tag::SAVE_STATE | tag::FORK_COLLECTION | tag::FORGET_STATE => read_state_effect(tag, input),
        tag::NOOP => Ok(Effect::Noop { note: input.doc()? }),
        unknown => Err(Malformed::Tag(unknown)),
    }
}

/// Reads a document without copying it out of the payload.
fn read_shared(input: &mut ShapeReader<'_>, payload: &Bytes) -> Result<SharedDoc, Malformed> {
    Ok(SharedDoc::Read(payload.slice_ref(input.doc_bytes()?)))
}

fn read_state_effect(tag: u8, input: &mut ShapeReader<'_>) -> Result<Effect, Malformed> {
    Ok(match tag {
        tag::SAVE_STATE => {
            let name = read_state(input)?;
            let count = input.count(4)?;
            let collections = (0..count).map(|_| input.collection()).collect::<Result<_, _>>()?;
            let free = NextIds { collection: input.collection()?, index: input.index()? };
            Effect::SaveState { name, collections, free }
        }
        tag::FORK_COLLECTION => {
            let id = input.collection()?;
            Effect::ForkCollection(ForkedCollection {
                state: read_state(input)?,
                from: input.collection()?,
                id,
                namespace: input.namespace()?,
                uuid: input.array()?,
                id_index: input.index()?,
            })
        }
        tag::FORGET_STATE => Effect::ForgetState { name: read_state(input)? },
        unknown => return Err(Malformed::Tag(unknown)),
    })
}

/// Reads the name of a named snapshot, which must not be empty.
fn read_state(input: &mut ShapeReader<'_>) -> Result<Arc<str>, Malformed> {
    let name = input.text()?;
    if name.is_empty() { Err(Malformed::Namespace) } else { Ok(name.into()) }
}

fn read_part(input: &mut ShapeReader<'_>) -> Result<TransactionPart, Malformed> {
    Ok(TransactionPart {
        session: SessionKey::from_bytes(&input.array()?),
        number: input.i64()?,
        commit: input.revision()?,
        effects_before: input.u64()?,
        operations_before: input.u64()?,
        time_before: input.revision()?,
    })
}

fn read_row_effect(
    tag: u8,
    input: &mut ShapeReader<'_>,
    payload: &Bytes,
) -> Result<Effect, Malformed> {
    let collection = input.collection()?;
    Ok(match tag {
        tag::INSERT_ROW => Effect::InsertRow {
            collection,
            revision: input.revision()?,
            doc: read_shared(input, payload)?,
            partial: read_indexes(input)?,
        },
        tag::REPLACE_ROW => Effect::ReplaceRow {
            collection,
            row_key: input.bytes()?.to_vec(),
            revision: input.revision()?,
            doc: read_shared(input, payload)?,
            partial: read_indexes(input)?,
            before: read_prior(input)?,
        },
        tag::UPDATE_ROW => Effect::UpdateRow {
            collection,
            row_key: input.bytes()?.to_vec(),
            revision: input.revision()?,
            difference: input.doc()?,
            partial: read_indexes(input)?,
            row: read_updated(input, payload)?,
        },
        tag::DELETE_ROW => Effect::DeleteRow {
            collection,
            row_key: input.bytes()?.to_vec(),
            revision: input.revision()?,
            id: match input.flag()? {
                true => Some(input.doc()?),
                false => None,
            },
            before: read_prior(input)?,
        },
        unknown => return Err(Malformed::Tag(unknown)),
    })
}

fn read_updated(input: &mut ShapeReader<'_>, payload: &Bytes) -> Result<UpdatedRow, Malformed> {
    if !input.flag()? {
        let (seen, bytes) = (input.revision()?, input.len()?);
        return Ok(UpdatedRow::Patched { seen, bytes, id: input.doc()?, made: None });
    }
    let doc = read_shared(input, payload)?;
    let before = PriorRow { bytes: input.len()?, arrival: input.revision()? };
    Ok(UpdatedRow::Whole { doc, before })
}

fn read_prior(input: &mut ShapeReader<'_>) -> Result<Option<PriorRow>, Malformed> {
    if !input.flag()? {
        return Ok(None);
    }
    let bytes = input.len()?;
    Ok(Some(PriorRow { bytes, arrival: input.revision()? }))
}

fn read_collection_effect(tag: u8, input: &mut ShapeReader<'_>) -> Result<Effect, Malformed> {
    let id = input.collection()?;
    Ok(match tag {
        tag::CREATE_COLLECTION => Effect::CreateCollection {
            id,
            namespace: input.namespace()?,
            uuid: input.array()?,
            options: input.doc()?,
            layout: Layout::from_tag(input.u8()?)?,
            id_index: input.index()?,
        },
        tag::DROP_COLLECTION => Effect::DropCollection { id },
        tag::RENAME_COLLECTION => Effect::RenameCollection {
            id,
            to: input.namespace()?,
            drop_target: match input.flag()? {
                true => Some(input.collection()?),
                false => None,
            },
        },
        tag::MODIFY_COLLECTION => Effect::ModifyCollection { id, options: input.doc()? },
        unknown => return Err(Malformed::Tag(unknown)),
    })
}

fn read_index_effect(tag: u8, input: &mut ShapeReader<'_>) -> Result<Effect, Malformed> {
    let collection = input.collection()?;
    let index = input.index()?;
    Ok(match tag {
        tag::CREATE_INDEX => Effect::CreateIndex { collection, id: index, spec: read_spec(input)? },
        tag::INDEX_ROWS => Effect::IndexRows { collection, index, rows: read_rows(input)? },
        tag::INDEX_READY => Effect::IndexReady { collection, index },
        tag::DROP_INDEX => Effect::DropIndex { collection, index },
        tag::MODIFY_INDEX => Effect::ModifyIndex { collection, index, spec: read_spec(input)? },
        unknown => return Err(Malformed::Tag(unknown)),
    })
}

/// Reads and validates an index specification, so that applying it cannot fail.
fn read_spec(input: &mut ShapeReader<'_>) -> Result<DocBuf, Malformed> {
    let spec = input.doc()?;
    IndexSpec::parse(spec.clone()).map_err(|_| Malformed::IndexSpec)?;
    Ok(spec)
}

fn read_rows(input: &mut ShapeReader<'_>) -> Result<Vec<(Vec<u8>, Timestamp)>, Malformed> {
    let count = input.count(9)?;
    (0..count).map(|_| Ok((input.bytes()?.to_vec(), input.revision()?))).collect()
}

fn read_indexes(input: &mut ShapeReader<'_>) -> Result<Vec<IndexId>, Malformed> {
    let count = input.count(4)?;
    (0..count).map(|_| input.index()).collect()
}
