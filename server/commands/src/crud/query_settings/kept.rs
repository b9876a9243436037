//! Settings of queries where all members have them: a document for each shape, by its hash.

use quire_bson::{DocBuf, DocBuilder, DocumentLimits, RawDoc, RawValue, validate};
use quire_context::{Context, Server};
use quire_errors::{Code, CommandError, Result};
use quire_groups::shared_settings::{SharedSetting, for_each_setting, is_any_set};
use quire_query::QueryShape;
use quire_request::query_settings::QuerySettings;
use std::sync::Arc;

const COLLECTION: &str = "querySettings";

/// So many shapes can have settings: all of them fit into one reply.
const SHAPES_MAX: usize = 200;

/// What a query may take that stands for those of its shape, with its settings.
const BYTES_MAX: usize = 64 << 10;

// Names of operators stand in both, which no field of a document may have: they are kept as bytes.
const QUERY: &str = "query";
const SETTINGS: &str = "settings";

/// What is kept for one shape.
#[derive(Clone, Debug)]
pub struct KeptSettings {
    /// A query of the shape.
    pub query: DocBuf,
    pub settings: QuerySettings,
}

impl KeptSettings {
    fn read(kept: RawDoc<'_>) -> Option<KeptSettings> {
        let part = |name: &str| match kept.get(name) {
            Some(RawValue::Binary { bytes, .. }) => {
                validate(bytes, DocumentLimits::default()).ok().map(DocBuf::from)
            }
            _ => None,
        };
        let settings = QuerySettings::stored(part(SETTINGS)?);
        Some(KeptSettings { query: part(QUERY)?, settings })
    }

    /// Appends what is told of it.
    pub fn show(&self, hash: &str, shown: &mut DocBuilder) {
        shown.append_str("queryShapeHash", hash).append_doc("settings", self.settings.as_raw());
        shown.append_doc("representativeQuery", self.query.as_raw());
    }

    /// Its shape. The query names its database itself.
    fn shape(&self) -> Option<QueryShape> {
        let query = self.query.as_raw();
        QueryShape::of(query, query.get("$db")?.as_str()?)
    }
}

fn setting(hash: &str) -> SharedSetting<'_> {
    SharedSetting { collection: COLLECTION, id: hash }
}

/// What is set for a shape.
pub fn find(server: &Server, hash: &str) -> Result<Option<KeptSettings>> {
    Ok(setting(hash).look(server.groups(), KeptSettings::read)?.flatten())
}

/// The settings of all shapes, by their hashes.
pub fn all(server: &Server) -> Result<Vec<(String, KeptSettings)>> {
    let mut all = Vec::new();
    for_each_setting(server.groups(), COLLECTION, |setting| {
        let hash = setting.get("_id").and_then(RawValue::as_str);
        all.extend(hash.map(str::to_owned).zip(KeptSettings::read(setting)));
    })?;
    Ok(all)
}

/// The same as `$querySettings` tells it.
pub fn documents(server: &Server, with_shapes: bool) -> Result<Vec<DocBuf>> {
    let shown = |(hash, kept): (String, KeptSettings)| {
        let mut shown = DocBuilder::new();
        kept.show(&hash, &mut shown);
        if with_shapes && let Some(shape) = kept.shape() {
            shown.append_doc("debugQueryShape", DocBuf::from(shape.document()).as_raw());
        }
        shown.finish()
    };
    Ok(all(server)?.into_iter().map(shown).collect())
}

/// Puts settings in the place of those before.
pub async fn keep(context: &Context<'_>, hash: &str, kept: &KeptSettings) -> Result<()> {
    let refuse = |why: String| Err(CommandError::new(Code::BSONObjectTooLarge, why));
    let (query, settings) = (kept.query.as_bytes(), kept.settings.as_raw().as_bytes());
    if query.len().saturating_add(settings.len()) > BYTES_MAX {
        return refuse(format!("A query and its settings take at most {BYTES_MAX} bytes"));
    }
    let others = all(context.server)?;
    if others.len() >= SHAPES_MAX && !others.iter().any(|(other, _)| other == hash) {
        return refuse(format!("At most {SHAPES_MAX} shapes of queries can have settings"));
    }
    let mut document = DocBuilder::new();
    document.append(QUERY, RawValue::Binary { subtype: 0, bytes: query });
    document.append(SETTINGS, RawValue::Binary { subtype: 0, bytes: settings });
    context.store_setting(&setting(hash), document.finish().as_raw()).await
}

/// Forgets what is set for a shape.
pub async fn forget(context: &Context<'_>, hash: &str) -> Result<()> {
    context.remove_setting(&setting(hash)).await
}

/// Has a query go by what is set for its shape, and refuses it where that is set; not so where it is only explained.
pub fn heed(context: &Context<'_>, command: RawDoc<'_>, is_explained: bool) -> Result<()> {
    let server = context.server;
    // Hardly anybody sets anything, and every query asks.
    if !is_any_set(server.groups(), COLLECTION) {
        return Ok(());
    }
    let Some(shape) = QueryShape::of(command, context.database()) else { return Ok(()) };
    let Some(kept) = find(server, shape.hash())? else { return Ok(()) };
    if kept.settings.rejects() && !is_explained {
        return Err(CommandError::new(
            Code::QueryRejectedBySettings,
            "Query rejected by admin query settings",
        ));
    }
    let _ = context.operation.query_settings.set(Arc::new(kept.settings));
    Ok(())
}
