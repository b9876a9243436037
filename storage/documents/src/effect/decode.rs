//! Decoding of the document and catalog changes in a log entry. Input may come from a peer, so it
//! is fully validated.

use super::encode::tag;
use super::{
    Effect, Effects, EntryNames, ForkedCollection, IndexEntryBatch, LayerContents, MalformedRecord,
    PriorRow, PriorVersion, SharedDoc, TransactionPart, UpdatedRow,
};
use crate::session::{SessionKey, read_statements};
use crate::{FormatVersion, IndexId, IndexSpec, Layout, NextIds, check_database};
use quire_bson::DocBuf;
use quire_log::Bytes;
use quire_records::codec::BinaryReader;
use std::sync::Arc;

impl Effects {
    /// Returns [`Effects::wall_millis`] without decoding the rest or verifying the checksum.
    pub fn wall_millis_of(bytes: &[u8]) -> Result<i64, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        check_version(input.u8()?)?;
        input.i64()
    }

    /// Returns [`Effects::computation_cost`] without decoding the effects or verifying the checksum.
    pub(crate) fn computation_cost_of(bytes: &[u8]) -> Result<usize, MalformedRecord> {
        Ok(Header::read(&mut BinaryReader::new(bytes))?.computation_cost)
    }

    pub fn decode(bytes: &Bytes) -> Result<Effects, MalformedRecord> {
        check_version(*bytes.first().ok_or(MalformedRecord::Truncated)?)?;
        let mut input = BinaryReader::with_checksum(bytes)?;
        let Header { wall_millis, names, count, computation_cost } = Header::read(&mut input)?;
        let effects = (0..count).map(|_| read(&mut input, bytes)).collect::<Result<Vec<_>, _>>()?;
        input.end()?;
        Ok(Effects { wall_millis, computation_cost, names, effects })
    }
}

/// The part of a payload that precedes the effects.
struct Header {
    wall_millis: i64,
    names: EntryNames,
    count: usize,
    computation_cost: usize,
}

impl Header {
    fn read(input: &mut BinaryReader<'_>) -> Result<Header, MalformedRecord> {
        check_version(input.u8()?)?;
        let wall_millis = input.i64()?;
        let names = EntryNames::read(input)?;
        // The smallest encoded change is only its tag.
        let count = input.count(1)?;

        let mut computation_cost = 0;
        if matches!(input.clone().u8(), Ok(tag::COMPUTATION_COST)) {
            input.u8()?;
            computation_cost = input.len()?;
            // Every value has exactly one encoding.
            if computation_cost == 0 {
                return Err(MalformedRecord::Number);
            }
        }
        Ok(Header { wall_millis, names, count, computation_cost })
    }
}

fn check_version(byte: u8) -> Result<(), MalformedRecord> {
    match FormatVersion::from_byte(byte) {
        Some(version) if version <= FormatVersion::newest() => Ok(()),
        other => Err(MalformedRecord::Format(other.map_or(byte, |it| it.0))),
    }
}

fn read(input: &mut BinaryReader<'_>, payload: &Bytes) -> Result<Effect, MalformedRecord> {
    let tag = input.u8()?;
    match tag {
        tag::INSERT_ROW | tag::REPLACE_ROW | tag::UPDATE_ROW | tag::DELETE_ROW => {
            read_row_effect(tag, input, payload)
        }
        tag::PRIOR_VERSION => Ok(Effect::PriorVersion(PriorVersion {
            row: PriorRow { bytes: input.len()?, inserted_at: input.revision()? },
            indexed: read_shared(input, payload)?,
        })),
        tag::LAYER_CONTENTS => LayerContents::read(input).map(Effect::LayerContents),
        tag::PRE_IMAGE => Ok(Effect::PreImage {
            collection: input.collection()?,
            doc: read_shared(input, payload)?,
        }),
        tag::DROP_DATABASE => {
            let name = input.text()?;
            check_database(name).map_err(|_| MalformedRecord::Namespace)?;
            Ok(Effect::DropDatabase { name: name.into() })
        }
        tag::CREATE_COLLECTION
        | tag::DROP_COLLECTION
        | tag::RENAME_COLLECTION
        | tag::SET_SEARCH_INDEXES
        | tag::MODIFY_COLLECTION => read_collection_effect(tag, input),
        tag::CREATE_INDEX
        | tag::INDEX_ENTRIES
        | tag::INDEX_READY
        | tag::DROP_INDEX
        | tag::MODIFY_INDEX => read_index_effect(tag, input),
        tag::RECORD_STATEMENTS => Ok(Effect::RecordStatements {
            session: SessionKey::from_bytes(&input.array()?),
            txn_number: input.i64()?,
            revision: input.revision()?,
            statements: read_statements(input)?,
        }),
        tag::STAGE_PART => Ok(Effect::StagePart(read_part(input)?)),
        tag::PUBLISH_PARTS => Ok(Effect::PublishParts { parts: input.u32()? }),
        tag::REMOVE_SESSION => Ok(Effect::RemoveSession {
            session: SessionKey::from_bytes(&input.array()?),
            revision: input.revision()?,
        }),
        tag::CREATE_SNAPSHOT | tag::FORK_COLLECTION | tag::DROP_SNAPSHOT => {
            read_snapshot_effect(tag, input)
        }
        tag::RAISE_FORMAT => {
            let (wanted, own) =
                (input.u32()?, payload.first().and_then(|it| FormatVersion::from_byte(*it)));
            own.filter(|it| u32::from(it.0) == wanted)
                .map(Effect::RaiseFormat)
                .ok_or(MalformedRecord::Number)
        }
        tag::REQUIRE_SELF_CONTAINED_ENTRIES => Ok(Effect::RequireSelfContainedEntries),
        tag::NOOP => Ok(Effect::Noop { note: input.doc()? }),
        unknown => Err(MalformedRecord::Tag(unknown)),
    }
}

/// Reads a document without copying it out of the payload.
fn read_shared(
    input: &mut BinaryReader<'_>,
    payload: &Bytes,
) -> Result<SharedDoc, MalformedRecord> {
    Ok(SharedDoc::Read(payload.slice_ref(input.doc_bytes()?)))
}

fn read_snapshot_effect(tag: u8, input: &mut BinaryReader<'_>) -> Result<Effect, MalformedRecord> {
    Ok(match tag {
        tag::CREATE_SNAPSHOT => {
            let name = read_snapshot_name(input)?;
            let count = input.count(4)?;
            let collections = (0..count).map(|_| input.collection()).collect::<Result<_, _>>()?;
            let free = NextIds { collection: input.collection()?, index: input.index()? };
            Effect::CreateSnapshot { name, collections, free }
        }
        tag::FORK_COLLECTION => {
            let id = input.collection()?;
            Effect::ForkCollection(ForkedCollection {
                snapshot: read_snapshot_name(input)?,
                from: input.collection()?,
                id,
                namespace: input.namespace()?,
                uuid: input.array()?,
                id_index: input.index()?,
            })
        }
        tag::DROP_SNAPSHOT => Effect::DropSnapshot { name: read_snapshot_name(input)? },
        unknown => return Err(MalformedRecord::Tag(unknown)),
    })
}

/// Reads the name of a named snapshot, which must not be empty.
fn read_snapshot_name(input: &mut BinaryReader<'_>) -> Result<Arc<str>, MalformedRecord> {
    let name = input.text()?;
    if name.is_empty() { Err(MalformedRecord::Namespace) } else { Ok(name.into()) }
}

fn read_part(input: &mut BinaryReader<'_>) -> Result<TransactionPart, MalformedRecord> {
    Ok(TransactionPart {
        session: SessionKey::from_bytes(&input.array()?),
        txn_number: input.i64()?,
        commit: input.revision()?,
        effects_before: input.u64()?,
        operations_before: input.u64()?,
        time_before: input.revision()?,
    })
}

fn read_row_effect(
    tag: u8,
    input: &mut BinaryReader<'_>,
    payload: &Bytes,
) -> Result<Effect, MalformedRecord> {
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
        unknown => return Err(MalformedRecord::Tag(unknown)),
    })
}

fn read_updated(
    input: &mut BinaryReader<'_>,
    payload: &Bytes,
) -> Result<UpdatedRow, MalformedRecord> {
    if !input.flag()? {
        let (seen, bytes) = (input.revision()?, input.len()?);
        return Ok(UpdatedRow::Patched { seen, bytes, id: input.doc()?, result: None });
    }
    let doc = read_shared(input, payload)?;
    let before = PriorRow { bytes: input.len()?, inserted_at: input.revision()? };
    Ok(UpdatedRow::Full { doc, before })
}

fn read_prior(input: &mut BinaryReader<'_>) -> Result<Option<PriorRow>, MalformedRecord> {
    if !input.flag()? {
        return Ok(None);
    }
    let bytes = input.len()?;
    Ok(Some(PriorRow { bytes, inserted_at: input.revision()? }))
}

fn read_collection_effect(
    tag: u8,
    input: &mut BinaryReader<'_>,
) -> Result<Effect, MalformedRecord> {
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
        tag::SET_SEARCH_INDEXES => Effect::SetSearchIndexes { id, indexes: input.doc()? },
        tag::MODIFY_COLLECTION => Effect::ModifyCollection { id, options: input.doc()? },
        unknown => return Err(MalformedRecord::Tag(unknown)),
    })
}

fn read_index_effect(tag: u8, input: &mut BinaryReader<'_>) -> Result<Effect, MalformedRecord> {
    let collection = input.collection()?;
    let index = input.index()?;
    Ok(match tag {
        tag::CREATE_INDEX => Effect::CreateIndex { collection, id: index, spec: read_spec(input)? },
        tag::INDEX_ENTRIES => {
            Effect::IndexEntries { collection, index, entries: IndexEntryBatch::read(input)? }
        }
        tag::INDEX_READY => Effect::IndexReady { collection, index },
        tag::DROP_INDEX => Effect::DropIndex { collection, index },
        tag::MODIFY_INDEX => Effect::ModifyIndex { collection, index, spec: read_spec(input)? },
        unknown => return Err(MalformedRecord::Tag(unknown)),
    })
}

/// Reads and validates an index specification, so that applying it cannot fail.
fn read_spec(input: &mut BinaryReader<'_>) -> Result<DocBuf, MalformedRecord> {
    let spec = input.doc()?;
    IndexSpec::parse(spec.clone()).map_err(|_| MalformedRecord::IndexSpec)?;
    Ok(spec)
}

fn read_indexes(input: &mut BinaryReader<'_>) -> Result<Vec<IndexId>, MalformedRecord> {
    let count = input.count(4)?;
    (0..count).map(|_| input.index()).collect()
}
