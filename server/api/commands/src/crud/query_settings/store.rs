//! Replicated storage for query settings: one document per query shape hash.

use quire_bson::{DocBuf, DocBuilder, DocumentLimits, RawDoc, RawValue, validate};
use quire_errors::{Code, CommandError, Result};
use quire_groups::shared_settings::{SharedSetting, for_each_setting, is_any_set};
use quire_query::QueryShape;
use quire_request::query_settings::QuerySettings;
use quire_server_state::{Context, Server};
use std::sync::Arc;

const COLLECTION: &str = "querySettings";

/// Maximum number of query shapes with settings, so that all fit in one reply.
const SHAPES_MAX: usize = 200;

/// Maximum size of a representative query plus its settings.
const BYTES_MAX: usize = 64 << 10;

// Both fields are stored as binary data, because they can contain `$`-prefixed names.
const QUERY: &str = "query";
const SETTINGS: &str = "settings";

#[derive(Clone, Debug)]
pub struct StoredQuerySettings {
    pub query: DocBuf,
    pub settings: QuerySettings,
}

impl StoredQuerySettings {
    fn read(stored: RawDoc<'_>) -> Option<StoredQuerySettings> {
        let part = |name: &str| match stored.get(name) {
            Some(RawValue::Binary { bytes, .. }) => {
                validate(bytes, DocumentLimits::default()).ok().map(DocBuf::from)
            }
            _ => None,
        };
        let settings = QuerySettings::stored(part(SETTINGS)?);
        Some(StoredQuerySettings { query: part(QUERY)?, settings })
    }

    /// Appends the fields that `$querySettings` reports.
    pub fn append_to(&self, hash: &str, output: &mut DocBuilder) {
        output.append_str("queryShapeHash", hash).append_doc("settings", self.settings.as_raw());
        output.append_doc("representativeQuery", self.query.as_raw());
    }

    fn shape(&self) -> Option<QueryShape> {
        let query = self.query.as_raw();
        QueryShape::of(query, query.get("$db")?.as_str()?)
    }
}

fn setting(hash: &str) -> SharedSetting<'_> {
    SharedSetting { collection: COLLECTION, id: hash }
}

pub fn find(server: &Server, hash: &str) -> Result<Option<StoredQuerySettings>> {
    Ok(setting(hash).read_with(server.groups(), StoredQuerySettings::read)?.flatten())
}

pub fn all(server: &Server) -> Result<Vec<(String, StoredQuerySettings)>> {
    let mut all = Vec::new();
    for_each_setting(server.groups(), COLLECTION, |setting| {
        let hash = setting.get("_id").and_then(RawValue::as_str);
        all.extend(hash.map(str::to_owned).zip(StoredQuerySettings::read(setting)));
    })?;
    Ok(all)
}

pub fn documents(server: &Server, with_shapes: bool) -> Result<Vec<DocBuf>> {
    let output = |(hash, stored): (String, StoredQuerySettings)| {
        let mut output = DocBuilder::new();
        stored.append_to(&hash, &mut output);
        if with_shapes && let Some(shape) = stored.shape() {
            output.append_doc("debugQueryShape", DocBuf::from(&shape.document()).as_raw());
        }
        output.finish()
    };
    Ok(all(server)?.into_iter().map(output).collect())
}

/// Stores the settings for a query shape, replacing any earlier ones.
pub async fn save(context: &Context<'_>, hash: &str, stored: &StoredQuerySettings) -> Result<()> {
    let too_large = |why: String| Err(CommandError::new(Code::BSONObjectTooLarge, why));
    let (query, settings) = (stored.query.as_bytes(), stored.settings.as_raw().as_bytes());
    if query.len().saturating_add(settings.len()) > BYTES_MAX {
        return too_large(format!(
            "A representative query and its settings must not exceed {BYTES_MAX} bytes"
        ));
    }
    let others = all(context.server)?;
    if others.len() >= SHAPES_MAX && !others.iter().any(|(other, _)| other == hash) {
        return too_large(format!(
            "At most {SHAPES_MAX} query shapes can have settings; remove some with \
             removeQuerySettings"
        ));
    }
    let mut document = DocBuilder::new();
    document.append(QUERY, RawValue::Binary { subtype: 0, bytes: query });
    document.append(SETTINGS, RawValue::Binary { subtype: 0, bytes: settings });
    context.store_setting(&setting(hash), document.finish().as_raw()).await
}

pub async fn remove(context: &Context<'_>, hash: &str) -> Result<()> {
    context.remove_setting(&setting(hash)).await
}

/// Applies the query settings stored for the query's shape. The `reject` setting fails the query,
/// but not its `explain`.
pub fn apply(context: &Context<'_>, command: RawDoc<'_>, is_explained: bool) -> Result<()> {
    let server = context.server;
    // Fast path: this runs for every query, and settings are rarely used.
    if !is_any_set(server.groups(), COLLECTION) {
        return Ok(());
    }
    let Some(shape) = QueryShape::of(command, context.database()) else { return Ok(()) };
    let Some(stored) = find(server, shape.hash())? else { return Ok(()) };
    if stored.settings.rejects() && !is_explained {
        return Err(CommandError::new(
            Code::QueryRejectedBySettings,
            "Query rejected by admin query settings",
        ));
    }
    let _ = context.operation.query_settings.set(Arc::new(stored.settings));
    Ok(())
}
