use super::{
    CollectionName, Effect, Effects, EntryNames, ForkedCollection, IndexEntryBatch,
    MalformedRecord, PriorRow, SharedDoc, UpdatedRow,
};
use crate::{
    CollectionId, FindAndModifyChange, IndexId, Layout, Namespace, NextIds, SessionKey,
    StatementResult, Statements, TransactionPart,
};
use proptest::prelude::*;
use quire_bson::{DocBuf, doc};
use quire_log::{Bytes, Timestamp};
use std::sync::Arc;

fn document() -> impl Strategy<Value = DocBuf> {
    (any::<i64>(), ".{0,8}", proptest::collection::vec(any::<i32>(), 0..4)).prop_map(
        |(id, text, items)| DocBuf::from(&doc! { "_id": id, "text": text, "items": items }),
    )
}

fn shared() -> impl Strategy<Value = SharedDoc> {
    document().prop_map(SharedDoc::from)
}

fn spec() -> impl Strategy<Value = DocBuf> {
    ("[a-z]{1,6}", any::<bool>()).prop_map(|(field, unique)| {
        let name = format!("{field}_1");
        DocBuf::from(&doc! { "v": 2, "key": { field: 1 }, "name": name, "unique": unique })
    })
}

fn namespace() -> impl Strategy<Value = Namespace> {
    ("[a-z]{1,8}", "[a-z]{1,8}").prop_map(|(db, name)| Namespace::new(&db, &name).unwrap())
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..200)
}

fn index_entries() -> impl Strategy<Value = IndexEntryBatch> {
    let pairs = proptest::collection::vec((bytes(), bytes()), 0..4);
    (any::<u32>(), pairs).prop_map(|(multikey, pairs)| {
        let mut entries = IndexEntryBatch::default();
        entries.multikey = multikey;
        pairs.iter().for_each(|(key, types)| entries.push(key, types));
        entries
    })
}

fn collection() -> impl Strategy<Value = CollectionId> {
    any::<u32>().prop_map(CollectionId)
}

fn index() -> impl Strategy<Value = IndexId> {
    any::<u32>().prop_map(IndexId)
}

fn revision() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp)
}

fn partial() -> impl Strategy<Value = Vec<IndexId>> {
    proptest::collection::vec(index(), 0..3)
}

fn before() -> impl Strategy<Value = Option<PriorRow>> {
    let row = (0..20_000_usize, revision());
    proptest::option::of(row.prop_map(|(bytes, inserted_at)| PriorRow { bytes, inserted_at }))
}

fn updated_row() -> impl Strategy<Value = UpdatedRow> {
    let before = (0..20_000_usize, revision());
    prop_oneof![
        (shared(), before).prop_map(|(doc, (bytes, inserted_at))| {
            UpdatedRow::Full { doc, before: PriorRow { bytes, inserted_at } }
        }),
        (revision(), 0..20_000_usize, document())
            .prop_map(|(seen, bytes, id)| UpdatedRow::Patched { seen, bytes, id, result: None }),
    ]
}

fn row_effect() -> impl Strategy<Value = Effect> {
    prop_oneof![
        (collection(), revision(), shared(), partial()).prop_map(
            |(collection, revision, doc, partial)| {
                Effect::InsertRow { collection, revision, doc, partial }
            }
        ),
        (collection(), bytes(), revision(), shared(), partial(), before()).prop_map(
            |(collection, row_key, revision, doc, partial, before)| {
                Effect::ReplaceRow { collection, row_key, revision, doc, partial, before }
            }
        ),
        (collection(), bytes(), revision(), document(), partial(), updated_row()).prop_map(
            |(collection, row_key, revision, difference, partial, row)| {
                Effect::UpdateRow { collection, row_key, revision, difference, partial, row }
            }
        ),
        (collection(), bytes(), revision(), proptest::option::of(document()), before()).prop_map(
            |(collection, row_key, revision, id, before)| {
                Effect::DeleteRow { collection, row_key, revision, id, before }
            }
        ),
        (0..1_usize << 24, revision(), shared()).prop_map(|(bytes, inserted_at, indexed)| {
            Effect::PriorVersion(super::PriorVersion {
                row: PriorRow { bytes, inserted_at },
                indexed,
            })
        }),
        (collection(), shared()).prop_map(|(collection, doc)| Effect::PreImage { collection, doc }),
        (collection(), index(), index_entries()).prop_map(|(collection, index, entries)| {
            Effect::IndexEntries { collection, index, entries }
        }),
    ]
}

fn catalog_effect() -> impl Strategy<Value = Effect> {
    let layout = prop_oneof![Just(Layout::ById), Just(Layout::ByRecordId), Just(Layout::View)];
    prop_oneof![
        (collection(), namespace(), any::<[u8; 16]>(), document(), layout, index()).prop_map(
            |(id, namespace, uuid, options, layout, id_index)| Effect::CreateCollection {
                id,
                namespace,
                uuid,
                options,
                layout,
                id_index
            }
        ),
        collection().prop_map(|id| Effect::DropCollection { id }),
        "[a-z]{1,8}".prop_map(|name| Effect::DropDatabase { name: name.into() }),
        (collection(), namespace(), proptest::option::of(collection()))
            .prop_map(|(id, to, drop_target)| Effect::RenameCollection { id, to, drop_target }),
        (collection(), document())
            .prop_map(|(id, options)| Effect::ModifyCollection { id, options }),
        (collection(), index(), spec()).prop_map(|(collection, id, spec)| Effect::CreateIndex {
            collection,
            id,
            spec
        }),
        (collection(), index())
            .prop_map(|(collection, index)| Effect::IndexReady { collection, index }),
        (collection(), index())
            .prop_map(|(collection, index)| Effect::DropIndex { collection, index }),
        (collection(), index(), spec()).prop_map(|(collection, index, spec)| Effect::ModifyIndex {
            collection,
            index,
            spec
        }),
    ]
}

fn snapshot_effect() -> impl Strategy<Value = Effect> {
    let name = || "[a-z]{1,8}".prop_map(Arc::<str>::from);
    let free = (collection(), index());
    let free = free.prop_map(|(collection, index)| NextIds { collection, index });
    let collections = proptest::collection::vec(collection(), 0..4);
    prop_oneof![
        (name(), collections, free).prop_map(|(name, collections, free)| Effect::CreateSnapshot {
            name,
            collections,
            free
        }),
        (name(), (collection(), collection()), namespace(), any::<[u8; 16]>(), index()).prop_map(
            |(snapshot, (from, id), namespace, uuid, id_index)| {
                let forked = ForkedCollection { snapshot, from, id, namespace, uuid, id_index };
                Effect::ForkCollection(forked)
            }
        ),
        name().prop_map(|name| Effect::DropSnapshot { name }),
    ]
}

fn session() -> impl Strategy<Value = SessionKey> {
    (any::<[u8; 16]>(), any::<[u8; 32]>()).prop_map(|(id, user)| SessionKey { id, user })
}

fn result() -> impl Strategy<Value = StatementResult> {
    let change = prop_oneof![
        Just(FindAndModifyChange::Updated),
        Just(FindAndModifyChange::Upserted),
        Just(FindAndModifyChange::Deleted)
    ];
    prop_oneof![
        Just(StatementResult::Inserted),
        Just(StatementResult::Updated),
        document().prop_map(StatementResult::Upserted),
        Just(StatementResult::Deleted),
        (change, any::<bool>(), document()).prop_map(|(change, after, reply)| {
            StatementResult::FindAndModify { change, after, reply }
        }),
    ]
}

fn session_effect() -> impl Strategy<Value = Effect> {
    let one = (any::<i32>(), any::<u32>(), result())
        .prop_map(|(first, count, result)| Statements { first, count, result });
    let statements = proptest::collection::vec(one, 0..4);
    prop_oneof![
        (session(), any::<i64>(), revision(), statements).prop_map(
            |(session, txn_number, revision, statements)| {
                Effect::RecordStatements { session, txn_number, revision, statements }
            }
        ),
        (session(), revision())
            .prop_map(|(session, revision)| Effect::RemoveSession { session, revision }),
        (session(), any::<i64>(), any::<(u64, u64)>(), (revision(), revision())).prop_map(
            |(session, number, (effects_before, operations_before), (commit, time_before))| {
                Effect::StagePart(TransactionPart {
                    session,
                    txn_number: number,
                    commit,
                    effects_before,
                    operations_before,
                    time_before,
                })
            }
        ),
        any::<u32>().prop_map(|parts| Effect::PublishParts { parts }),
    ]
}

fn effect() -> impl Strategy<Value = Effect> {
    prop_oneof![
        row_effect(),
        catalog_effect(),
        snapshot_effect(),
        session_effect(),
        document().prop_map(|note| Effect::Noop { note }),
        Just(Effect::RequireSelfContainedEntries),
    ]
}

fn names() -> impl Strategy<Value = EntryNames> {
    let name = (collection(), any::<[u8; 16]>(), namespace()).prop_map(|(id, uuid, namespace)| {
        CollectionName { id, uuid, namespace, series_fields: None }
    });
    let collections = proptest::collection::vec(name, 0..3);
    let indexes = proptest::collection::vec((index(), document()), 0..2);
    (collections, indexes).prop_map(|(collections, indexes)| EntryNames::new(collections, indexes))
}

fn effects() -> impl Strategy<Value = Effects> {
    let list = proptest::collection::vec(effect(), 0..6);
    let fields = (any::<i64>(), prop_oneof![Just(0), 0..1_usize << 32], names(), list);
    fields.prop_map(|(wall_millis, computation_cost, names, effects)| Effects {
        wall_millis,
        computation_cost,
        names,
        effects,
    })
}

proptest! {
    #[test]
    fn effects_round_trip(effects in effects()) {
        prop_assert_eq!(Effects::decode(&effects.encode()), Ok(effects));
    }

    #[test]
    fn truncated_payload_is_rejected(effects in effects(), part in 0.0..1.0_f64) {
        let bytes = effects.encode();
        let cut = (bytes.len() as f64 * part) as usize;
        prop_assert!(Effects::decode(&bytes.slice(..cut)).is_err());
    }

    /// The encoding is canonical: a corrupted payload that still decodes must re-encode to the same
    /// bytes.
    #[test]
    fn bit_flips_never_decode_to_original(
        effects in effects(), at in any::<prop::sample::Index>(), bit in 0..8_u8,
    ) {
        let mut damaged = effects.encode().to_vec();
        let at = at.index(damaged.len());
        damaged[at] ^= 1 << bit;
        prop_assert!(Effects::decode(&Bytes::from(damaged.clone())).is_err());
        // Recompute the checksum, so that the corrupted bytes reach the decoder.
        let body = damaged.len() - 4;
        let damaged = sealed(&damaged[..body]);
        if let Ok(other) = Effects::decode(&damaged) && at < body {
            prop_assert_ne!(&other, &effects);
            prop_assert_eq!(other.encode(), damaged);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in bytes()) {
        let _ = Effects::decode(&Bytes::from(bytes.clone()));
        // Prepend a valid format version, so that the decoder goes on to read the random bytes.
        let _ = Effects::decode(&sealed(&[&[8], &bytes[..]].concat()));
    }
}

fn sealed(body: &[u8]) -> Bytes {
    [body, &crc32c::crc32c(body).to_le_bytes()].concat().into()
}

#[test]
fn unknown_version_is_reported() {
    let mut bytes = Effects::default().encode().to_vec();
    bytes[0] = 9;
    assert_eq!(Effects::decode(&bytes.into()), Err(MalformedRecord::Format(9)));
}

#[test]
fn oversized_count_is_rejected_before_allocating() {
    const MANY: &[u8] = &[0xFF, 0xFF, 0xFF, 0xFF, 0x0F];
    // Each payload has a valid version and wall clock time, and then claims to contain four billion
    // collections, indexes or changes.
    for before in [&[][..], &[0], &[0, 0]] {
        let bytes = [&[8][..], &[0; 8], before, MANY].concat();
        assert_eq!(Effects::decode(&sealed(&bytes)), Err(MalformedRecord::Truncated));
    }
}

fn deletion(id: Option<DocBuf>, before: Option<PriorRow>) -> Effect {
    let (row_key, revision) = (vec![0xAA], Timestamp::new(3, 4));
    Effect::DeleteRow { collection: CollectionId(2), row_key, revision, id, before }
}

#[test]
fn encoding_matches_documented_format() {
    let collection = CollectionName {
        series_fields: None,
        id: CollectionId(2),
        uuid: [7; 16],
        namespace: Namespace::new("d", "cc").unwrap(),
    };
    let id = DocBuf::from(&doc! { "_id": 5_i32 });
    let before = PriorRow { bytes: 300, inserted_at: Timestamp::new(2, 9) };
    let effects = Effects {
        wall_millis: 1,
        computation_cost: 40,
        names: EntryNames::new(vec![collection], Vec::new()),
        effects: vec![deletion(Some(id), Some(before))],
    };
    let written = [
        &[8][..],
        &[1, 0, 0, 0, 0, 0, 0, 0],
        &[1, 2, 0, 0, 0],
        &[7; 16],
        &[1, b'd', 2, b'c', b'c'],
        &[0],
        &[1],
        &[31, 40],
        &[3, 2, 0, 0, 0, 1, 0xAA, 4, 0, 0, 0, 3, 0, 0, 0],
        &[1, 14, 0, 0, 0, 0x10, b'_', b'i', b'd', 0, 5, 0, 0, 0, 0],
        &[1, 0xAC, 0x02, 9, 0, 0, 0, 2, 0, 0, 0],
    ]
    .concat();
    assert_eq!(effects.encode(), sealed(&written));
    assert_eq!(Effects::computation_cost_of(&effects.encode()).ok(), Some(40));
    assert!(effects.names.encoded_bytes() >= 26);
}

/// A linear search for each name would exceed the test runner's time limit.
#[test]
fn names_of_a_million_collections_are_found() {
    let ids = || (0..1_000_000).rev().map(CollectionId);
    let namespace = Namespace::new("d", "c").unwrap();
    let name = |id| CollectionName {
        id,
        uuid: [1; 16],
        namespace: namespace.clone(),
        series_fields: None,
    };
    let names = EntryNames::new(ids().map(name).collect(), Vec::new());

    let drops = Vec::from_iter(ids().map(|id| Effect::DropCollection { id }));
    assert_eq!(names.subset_for(&drops), names);
}

#[test]
fn effect_without_fields_round_trips() {
    let entry =
        Effects { effects: vec![Effect::RequireSelfContainedEntries], ..Effects::default() };
    assert_eq!(Effects::decode(&entry.encode()), Ok(entry));
}
