use super::{Catalog, CatalogError, Collection, IndexState, IndexStorage, Layout};
use crate::{CollectionId, Effect, IndexId, Namespace};
use quire_allocator::TrackingAllocator;
use quire_bson::{DocBuf, doc};
use std::alloc::System;
use std::sync::{Arc, OnceLock};

fn namespace(full: &str) -> Namespace {
    Namespace::parse(full).unwrap()
}

fn create(id: u32, full: &str, layout: Layout) -> Effect {
    Effect::CreateCollection {
        id: CollectionId(id),
        namespace: namespace(full),
        uuid: [id as u8; 16],
        options: DocBuf::new(),
        layout,
        id_index: IndexId(id * 10),
    }
}

fn create_index(collection: u32, id: u32, name: &str) -> Effect {
    let spec = DocBuf::from(&doc! { "v": 2, "key": { "a": 1 }, "name": name });
    Effect::CreateIndex { collection: CollectionId(collection), id: IndexId(id), spec }
}

fn catalog(effects: &[Effect]) -> Catalog {
    let mut catalog = Catalog::default();
    for effect in effects {
        catalog.change(effect).unwrap_or_else(|e| panic!("{effect:?}: {e}"));
    }
    catalog
}

#[test]
fn database_exists_while_it_has_collections() {
    let mut catalog = catalog(&[create(1, "b.x", Layout::ById), create(2, "a.y", Layout::View)]);
    assert_eq!(catalog.databases().collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(catalog.database_in_other_case("A"), Some("a"));
    assert_eq!(catalog.database_in_other_case("a"), None);
    catalog.change(&Effect::DropCollection { id: CollectionId(2) }).unwrap();
    assert_eq!(catalog.databases().collect::<Vec<_>>(), ["b"]);
}

#[test]
fn collections_have_id_index_views_do_not() {
    let catalog = catalog(&[
        create(1, "a.rows", Layout::ById),
        create(2, "a.capped", Layout::ByRecordId),
        create(3, "a.view", Layout::View),
    ]);
    let probe = |name: &str| {
        let collection = catalog.find(&namespace(name)).unwrap();
        collection.id_index().map(|index| (index.storage, index.state, index.spec.unique))
    };
    assert_eq!(probe("a.rows"), Some((IndexStorage::Rows, IndexState::Ready, true)));
    assert_eq!(probe("a.capped"), Some((IndexStorage::Entries, IndexState::Ready, true)));
    assert_eq!(probe("a.view"), None);
}

#[test]
fn ids_are_never_reused() {
    let mut catalog = catalog(&[create(4, "a.b", Layout::ById), create_index(4, 50, "i")]);
    assert_eq!(catalog.next_ids().collection, CollectionId(5));
    assert_eq!(catalog.next_ids().index, IndexId(51));
    catalog.change(&Effect::DropCollection { id: CollectionId(4) }).unwrap();
    assert_eq!(catalog.next_ids().collection, CollectionId(5));
    assert_eq!(catalog.next_ids().index, IndexId(51));
}

#[test]
fn rename_moves_collection_to_new_name() {
    let mut catalog = catalog(&[create(1, "a.b", Layout::ById), create(2, "c.d", Layout::ById)]);
    let rename = |to, drop_target| Effect::RenameCollection {
        id: CollectionId(1),
        to: namespace(to),
        drop_target,
    };
    assert_eq!(catalog.change(&rename("c.d", None)), Err(CatalogError::Taken));
    catalog.change(&rename("c.d", Some(CollectionId(2)))).unwrap();
    assert!(!catalog.has_database("a"));
    assert_eq!(catalog.find(&namespace("c.d")).unwrap().id, CollectionId(1));
    assert!(catalog.collection(CollectionId(2)).is_none());
    assert_eq!(catalog.collection(CollectionId(1)).unwrap().namespace, namespace("c.d"));
}

#[test]
fn invalid_effects_leave_catalog_unchanged() {
    let before = catalog(&[create(1, "a.b", Layout::ById), create_index(1, 20, "i")]);
    let on_id = before.collection(CollectionId(1)).unwrap().id_index().unwrap().id;
    let collection = CollectionId(1);
    let other_key = DocBuf::from(&doc! { "key": { "z": 1 }, "name": "i" });
    for (effect, why) in [
        (create(1, "a.c", Layout::ById), CatalogError::Taken),
        (create(2, "a.b", Layout::ById), CatalogError::Taken),
        (create_index(1, u32::MAX, "j"), CatalogError::Taken),
        (create_index(9, 21, "j"), CatalogError::NoCollection),
        (create_index(1, 21, "i"), CatalogError::Taken),
        (create_index(1, 20, "j"), CatalogError::Taken),
        (Effect::IndexReady { collection, index: IndexId(99) }, CatalogError::NoIndex),
        (Effect::DropIndex { collection, index: on_id }, CatalogError::NoIndex),
        (
            Effect::ModifyIndex { collection, index: IndexId(20), spec: other_key },
            CatalogError::Spec,
        ),
        (Effect::DropCollection { id: CollectionId(9) }, CatalogError::NoCollection),
    ] {
        let mut changed = before.clone();
        assert_eq!(changed.change(&effect), Err(why), "{effect:?}");
        assert_eq!(changed, before);
    }
}

#[test]
fn every_change_increments_collection_version() {
    let mut catalog = catalog(&[create(1, "a.b", Layout::ById)]);
    let collection = CollectionId(1);
    let hidden = DocBuf::from(&doc! { "key": { "a": 1 }, "name": "i", "hidden": true });
    let mut last = catalog.collection(collection).unwrap().version;
    for effect in [
        create_index(1, 20, "i"),
        Effect::IndexReady { collection, index: IndexId(20) },
        Effect::ModifyIndex { collection, index: IndexId(20), spec: hidden },
        Effect::ModifyCollection { id: collection, options: DocBuf::from(&doc! { "a": 1 }) },
        Effect::RenameCollection { id: collection, to: namespace("a.c"), drop_target: None },
        Effect::DropIndex { collection, index: IndexId(20) },
    ] {
        catalog.change(&effect).unwrap();
        let version = catalog.collection(collection).unwrap().version;
        assert!(version > last, "{effect:?}");
        last = version;
    }
}

#[test]
fn cloned_catalog_is_isolated_from_changes() {
    let before = catalog(&[create(1, "a.b", Layout::ById)]);
    let mut after = before.clone();
    after.change(&create_index(1, 20, "i")).unwrap();
    after.add_multikey(CollectionId(1), IndexId(20), 0b10);
    assert_eq!(before.collection(CollectionId(1)).unwrap().indexes.len(), 1);
    let index = after.collection(CollectionId(1)).unwrap().index(IndexId(20)).unwrap();
    assert!(index.is_field_multikey(1) && !index.is_field_multikey(0));
    assert!(!index.is_usable());
}

#[test]
fn catalog_record_round_trips() {
    let mut catalog = catalog(&[
        create(1, "a.b", Layout::ByRecordId),
        create_index(1, 20, "i"),
        Effect::IndexReady { collection: CollectionId(1), index: IndexId(20) },
        create_index(1, 21, "j"),
    ]);
    catalog.add_multikey(CollectionId(1), IndexId(20), 1);
    let collection = catalog.collection(CollectionId(1)).unwrap();
    let bytes = collection.encode();
    assert_eq!(Collection::decode(&bytes).as_ref(), Ok(collection.as_ref()));
    for cut in 0..bytes.len() {
        assert!(Collection::decode(&bytes[..cut]).is_err(), "cut at {cut}");
    }
}

#[test]
fn derived_cache_is_cleared_on_new_version() {
    let mut catalog = Catalog::default();
    catalog.change(&create(1, "db.c", Layout::ById)).unwrap();
    let made = |catalog: &Catalog| {
        catalog.collection(CollectionId(1)).unwrap().derived.value::<OnceLock<u32>>()
    };
    let rename =
        Effect::RenameCollection { id: CollectionId(1), to: namespace("db.d"), drop_target: None };
    for change in [create_index(1, 20, "a"), rename] {
        made(&catalog).set(7).unwrap();
        assert_eq!(made(&catalog).get(), Some(&7));
        catalog.change(&change).unwrap();
        assert_eq!(made(&catalog).get(), None, "{change:?}");
    }
    let collection = catalog.collection(CollectionId(1)).unwrap();
    assert_eq!(*collection.derived.value::<u32>(), 0, "another type must get a default value");
}

#[test]
fn old_versions_retain_only_the_definitions_that_they_had() {
    const MIB: usize = 1 << 20;
    let options = DocBuf::from(&doc! { "text": "x".repeat(MIB) });
    let mut current = catalog(&[create(1, "a.b", Layout::View)]);
    let mut versions = Vec::new();
    for _ in 0..10 {
        versions.push(Arc::new(current.clone()));
        current
            .change(&Effect::ModifyCollection { id: CollectionId(1), options: options.clone() })
            .unwrap();
    }

    let retained_mib = |held: &[usize]| {
        current.bytes_retained_by(held.iter().map(|n| versions[*n].clone()).collect()) / MIB
    };
    assert_eq!(retained_mib(&[0]), 0);
    assert_eq!(retained_mib(&[1]), 1);
    assert_eq!(retained_mib(&[7, 2, 7, 9, 2]), 3);
}

#[test]
fn old_version_retains_the_tombstones_of_later_collections() {
    let mut current = catalog(&[]);
    let old = Arc::new(current.clone());
    for id in 1..=2000 {
        current.change(&create(id, "a.b", Layout::ById)).unwrap();
        current.change(&Effect::DropCollection { id: CollectionId(id) }).unwrap();
    }
    assert_eq!(current.bytes_retained_by(vec![old.clone()]), 0, "ids alone retain nothing");

    current.record_tombstones(4000);
    assert!(current.bytes_retained_by(vec![old]) > 1 << 20);
    assert_eq!(current.bytes_retained_by(Vec::new()), 0);
}

#[test]
fn bound_on_document_size_is_stored() {
    let mut catalog = catalog(&[create(1, "a.b", Layout::ById)]);
    catalog.raise_document_bound(CollectionId(1), 3_000_000);
    let record = catalog.collection(CollectionId(1)).unwrap().encode();
    assert_eq!(Collection::decode(&record).unwrap().rows_per_fetch(), 4);
}

#[test]
fn loaded_definitions_count_for_their_database() {
    #[global_allocator]
    static ALLOCATOR: TrackingAllocator<System> = TrackingAllocator(System);

    let stored = catalog(&[create(1, "a.large", Layout::ById), create(2, "b.x", Layout::ById)]);
    let mut collections: Vec<_> = stored.collections().map(|one| Collection::clone(one)).collect();
    collections[0].options = Arc::new(DocBuf::from(&doc! { "comment": "x".repeat(4 << 20) }));

    let mut loaded = Catalog::default();
    for collection in &collections {
        assert_eq!(loaded.load_collection(&collection.encode()).unwrap(), collection.id);
    }
    assert!(loaded.account_of("a").bytes() >= 4 << 20);
    assert!(loaded.account_of("b").bytes() < 1 << 20);
}
