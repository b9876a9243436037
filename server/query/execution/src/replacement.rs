//! Atomic replacement of a collection, as used by `$out`.
//!
//! The new documents go into a temporary collection with the final options and indexes. One log
//! entry then drops the target and renames the temporary collection, so readers on every member see
//! either all old or all new documents.
//!
//! If a write fails or the target was altered, the temporary collection is dropped. If a client
//! drops it, it is not recreated. If the command is interrupted, the process stops or the member
//! steps down, a background task on the primary drops it later.

use crate::creation::{check_case, random_uuid};
use crate::wait::Signal;
use crate::writes::{self, InsertOptions, WriteContext};
use crate::{IdentitySource, Sequencer};
use parking_lot::Mutex;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, hex_text, shell_text};
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, IndexId, Layout, Namespace, NextIds,
};
use quire_errors::{Code, CommandError, Result};
use std::collections::HashSet;
use std::sync::Arc;

/// Name prefix of temporary collections. Clients may use such names too, but their collections lack
/// the `temp` option.
const PREFIX: &str = "tmp.agg_out.";

/// The collection option that marks a temporary collection.
const TEMPORARY: &str = "temp";

/// The temporary collections in use by this process.
#[derive(Debug, Default)]
pub struct TemporaryCollections {
    in_use: Mutex<HashSet<[u8; 16]>>,
    changed: Signal,
}

impl TemporaryCollections {
    /// Returns the signal that fires when a temporary collection is released.
    pub fn changed(&self) -> &Signal {
        &self.changed
    }

    fn register(&self, uuid: [u8; 16]) -> TemporaryCollection<'_> {
        self.in_use.lock().insert(uuid);
        TemporaryCollection { temporaries: self, uuid }
    }

    fn is_in_use(&self, uuid: &[u8; 16]) -> bool {
        self.in_use.lock().contains(uuid)
    }
}

/// Marks a temporary collection as in use. Once this guard is dropped, background cleanup may drop
/// the collection.
#[derive(Debug)]
pub struct TemporaryCollection<'a> {
    temporaries: &'a TemporaryCollections,
    uuid: [u8; 16],
}

impl Drop for TemporaryCollection<'_> {
    fn drop(&mut self) {
        self.temporaries.in_use.lock().remove(&self.uuid);
        self.temporaries.changed.notify();
    }
}

/// The target collection's options and indexes, used to detect concurrent changes.
#[derive(Debug, PartialEq, Eq)]
struct TargetDefinition {
    options: DocBuf,
    /// Index specifications, starting with the `_id` index, and then the search indexes.
    indexes: Vec<DocBuf>,
}

impl TargetDefinition {
    fn of(collection: Option<&Arc<Collection>>) -> TargetDefinition {
        let Some(collection) = collection else {
            return TargetDefinition { options: DocBuf::new(), indexes: Vec::new() };
        };
        let specs = collection.indexes.iter().map(|index| index.spec.document.clone());
        let indexes = specs.chain([DocBuf::clone(&collection.search_indexes)]).collect();
        TargetDefinition { options: DocBuf::clone(&collection.options), indexes }
    }
}

/// A collection's definition: options, layout and indexes.
#[derive(Clone, Debug)]
pub struct CollectionShape {
    pub options: DocBuf,
    pub layout: Layout,
    /// The specifications of the secondary indexes.
    pub indexes: Vec<DocBuf>,
    pub search_indexes: DocBuf,
}

impl CollectionShape {
    pub fn like(existing: Option<&Collection>) -> CollectionShape {
        let Some(existing) = existing else {
            let (options, indexes) = (DocBuf::new(), Vec::new());
            return CollectionShape {
                options,
                layout: Layout::ByRecordId,
                indexes,
                search_indexes: DocBuf::new(),
            };
        };
        let indexes = existing.secondary_indexes().iter();
        CollectionShape {
            options: DocBuf::clone(&existing.options),
            layout: existing.layout,
            search_indexes: DocBuf::clone(&existing.search_indexes),
            indexes: indexes.map(|index| index.spec.document.clone()).collect(),
        }
    }
}

#[derive(Debug)]
pub struct Replacement<'a> {
    namespace: Namespace,
    target: Namespace,
    before: TargetDefinition,
    /// The collection options to apply when replacing the target.
    options: DocBuf,
    temporary: TemporaryCollection<'a>,
}

impl<'a> Replacement<'a> {
    /// Creates the empty temporary collection. The callback `shape` receives the existing target
    /// collection, if any, and returns the new collection's definition or an error.
    pub async fn begin(
        sequencer: &Sequencer,
        identities: &dyn IdentitySource,
        temporaries: &'a TemporaryCollections,
        target: &Namespace,
        shape: impl Fn(Option<&Collection>) -> Result<CollectionShape>,
    ) -> Result<Replacement<'a>> {
        let uuid = random_uuid(identities);
        let namespace = Namespace::new(target.database(), &temporary_name(uuid))
            .map_err(|error| CommandError::invalid_namespace(error.to_string()))?;
        // Register the collection before creating it, so that it is never mistaken for an orphan.
        let temporary = temporaries.register(uuid);
        let (before, options) = sequencer
            .change_catalog(|catalog| {
                let existing = catalog.find(target);
                let shape = shape(existing.map(|existing| existing.as_ref()))?;
                check_case(catalog, target.database())?;
                let effects = creation(catalog.next_ids(), &namespace, uuid, &shape);
                Ok((effects, (TargetDefinition::of(existing), shape.options)))
            })
            .await?;
        Ok(Replacement { namespace, target: target.clone(), before, options, temporary })
    }

    pub fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Inserts documents into the temporary collection. If `were_stored` is true, `Timestamp(0, 0)`
    /// is not replaced with the current time.
    pub async fn insert(
        &self,
        writer: WriteContext<'_>,
        documents: &[RawDoc<'_>],
        were_stored: bool,
    ) -> Result<()> {
        // Require the collection's UUID. Otherwise, if the temporary collection was dropped, the
        // insert would recreate it as an ordinary collection that is never cleaned up.
        let required_uuid = Some(self.temporary.uuid);
        let writer = WriteContext { namespace: &self.namespace, required_uuid, ..writer };
        let options =
            InsertOptions { ordered: true, keep_empty_timestamps: were_stored, validate: None };
        let inserted = writes::insert(&writer, documents, options).await?;
        inserted.errors.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// Replaces the target collection. Fails if its options or indexes changed in the meantime.
    pub async fn complete(&self, sequencer: &Sequencer) -> Result<()> {
        sequencer.change_catalog(|catalog| Ok((self.completion(catalog)?.into(), ()))).await
    }

    /// Completes several replacements and creates views, given by name and options, in one log entry.
    /// Fails if any of the names is in use.
    pub async fn complete_all(
        sequencer: &Sequencer,
        identities: &dyn IdentitySource,
        replacements: &[Replacement<'_>],
        views: &[(Namespace, DocBuf)],
    ) -> Result<()> {
        let plan = |catalog: &Catalog| {
            let targets = replacements.iter().map(|replacement| &replacement.target);
            for name in targets.chain(views.iter().map(|(name, _)| name)) {
                check_case(catalog, name.database())?;
                if catalog.find(name).is_some() {
                    let message = format!("{name} was created during the operation");
                    return Err(CommandError::new(Code::NamespaceExists, message));
                }
            }
            let (mut effects, ids) = (Vec::new(), catalog.next_ids());
            for replacement in replacements {
                effects.extend(replacement.completion(catalog)?);
            }
            effects.extend((0..).zip(views).map(|(n, (name, options))| Effect::CreateCollection {
                id: CollectionId(ids.collection.0.saturating_add(n)),
                namespace: name.clone(),
                uuid: random_uuid(identities),
                options: options.clone(),
                layout: Layout::View,
                id_index: ids.index,
            }));
            Ok((effects, ()))
        };
        sequencer.change_catalog(plan).await
    }

    fn completion(&self, catalog: &Catalog) -> Result<[Effect; 2]> {
        let id = self.find(catalog).ok_or_else(|| self.dropped())?.id;
        let existing = catalog.find(&self.target);
        self.check_unchanged(&TargetDefinition::of(existing))?;
        let (to, drop_target) = (self.target.clone(), existing.map(|existing| existing.id));
        let rename = Effect::RenameCollection { id, to, drop_target };
        Ok([rename, Effect::ModifyCollection { id, options: self.options.clone() }])
    }

    pub async fn abandon(self, sequencer: &Sequencer) -> Result<()> {
        sequencer
            .change_catalog(|catalog| {
                let own = self.find(catalog);
                Ok((own.map(|own| Effect::DropCollection { id: own.id }).into_iter().collect(), ()))
            })
            .await
    }

    fn find<'c>(&self, catalog: &'c Catalog) -> Option<&'c Arc<Collection>> {
        catalog.find(&self.namespace).filter(|found| found.uuid == self.temporary.uuid)
    }

    fn dropped(&self) -> CommandError {
        CommandError::new(
            Code::NamespaceNotFound,
            format!("temporary collection {} was dropped during the operation", self.namespace),
        )
    }

    fn check_unchanged(&self, now: &TargetDefinition) -> Result<()> {
        let target = &self.target;
        let message = if now.options != self.before.options {
            format!(
                "collection options of target collection {target} changed during processing. \
                 Original options: {}, new options: {}",
                shell_text(self.before.options.as_raw()),
                shell_text(now.options.as_raw())
            )
        } else if now.indexes != self.before.indexes {
            format!("indexes of target collection {target} changed during processing.")
        } else {
            return Ok(());
        };
        Err(CommandError::new(Code::CommandFailed, message))
    }
}

fn temporary_name(uuid: [u8; 16]) -> String {
    format!("{PREFIX}{}", hex_text(&uuid))
}

/// Returns the catalog changes that create the temporary collection. Its indexes need no build
/// because it is empty.
fn creation(
    ids: NextIds,
    namespace: &Namespace,
    uuid: [u8; 16],
    shape: &CollectionShape,
) -> Vec<Effect> {
    let mut options = DocBuilder::new();
    options.append_bool(TEMPORARY, true);
    for element in shape.options.as_raw() {
        options.append_element(element);
    }
    let mut effects = vec![Effect::CreateCollection {
        id: ids.collection,
        namespace: namespace.clone(),
        uuid,
        options: options.finish(),
        layout: shape.layout,
        id_index: ids.index,
    }];
    for (n, spec) in (1u32..).zip(&shape.indexes) {
        let (collection, id) = (ids.collection, IndexId(ids.index.0.saturating_add(n)));
        effects.push(Effect::CreateIndex { collection, id, spec: spec.clone() });
        effects.push(Effect::IndexReady { collection, index: id });
    }
    if !shape.search_indexes.as_raw().is_empty() {
        effects.push(Effect::SetSearchIndexes {
            id: ids.collection,
            indexes: shape.search_indexes.clone(),
        });
    }
    effects
}

/// Drops temporary collections left by a crash or an interrupted operation, and returns their
/// namespaces.
pub async fn drop_orphans(
    sequencer: &Sequencer,
    temporaries: &TemporaryCollections,
) -> Result<Vec<Namespace>> {
    let orphans = |catalog: &Catalog| -> Vec<Arc<Collection>> {
        let all = catalog.collections().filter(|collection| is_temporary(collection));
        all.filter(|collection| !temporaries.is_in_use(&collection.uuid)).cloned().collect()
    };
    // An operation that has ended may have left the creation of its temporary collection in the
    // log. Wait until that is applied.
    sequencer.caught_up().await;
    // Skip the catalog change in the usual case, where no temporary collection is orphaned.
    if orphans(&sequencer.documents().catalog()).is_empty() {
        return Ok(Vec::new());
    }
    sequencer
        .change_catalog(|catalog| {
            let found = orphans(catalog);
            let drops = found.iter().map(|found| Effect::DropCollection { id: found.id }).collect();
            Ok((drops, found.iter().map(|found| found.namespace.clone()).collect()))
        })
        .await
}

fn is_temporary(collection: &Collection) -> bool {
    collection.namespace.collection().starts_with(PREFIX)
        && collection.option(TEMPORARY).and_then(RawValue::as_bool) == Some(true)
}
