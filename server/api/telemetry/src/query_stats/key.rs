//! The query statistics key: query shape, client metadata and collection type.

use super::IdentifierHasher;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{Bson, DocBuf, Document, RawDoc, doc};
use quire_query::QueryShape;
use sha2::{Digest, Sha256};

/// The client metadata fields included in the key.
const CLIENT_FIELDS: [&str; 4] = ["application", "driver", "os", "platform"];

/// Queries whose `$queryStats` key is larger than this are not recorded.
const BYTES_MAX: usize = 16 << 10;

#[derive(Debug)]
pub struct QueryKey {
    shape: QueryShape,
    client: DocBuf,
    collection_type: &'static str,
    hash: String,
}

impl QueryKey {
    /// Builds the key for a command, or returns `None` if the command is not recorded.
    pub fn of(
        command: RawDoc<'_>,
        database: &str,
        client: Option<RawDoc<'_>>,
        collection_type: &'static str,
    ) -> Option<QueryKey> {
        let shape = QueryShape::of(command, database)?;
        let client = client.unwrap_or(RawDoc::EMPTY);
        let field = |name: &str| Some((name.to_owned(), client.get(name)?.to_bson()));
        let fields: Document = CLIENT_FIELDS.into_iter().filter_map(field).collect();
        let client = DocBuf::from(&fields);
        let mut key = QueryKey { shape, client, collection_type, hash: String::new() };
        let document = DocBuf::from(&key.document(None));
        if document.as_bytes().len() > BYTES_MAX {
            return None;
        }
        key.hash = STANDARD.encode(Sha256::digest(document.as_bytes()));
        Some(key)
    }

    pub fn hash(&self) -> &str {
        &self.hash
    }

    pub fn shape(&self) -> &QueryShape {
        &self.shape
    }

    pub(super) fn document(&self, hasher: Option<&IdentifierHasher>) -> Document {
        let mut client = self.client.as_raw().to_document();
        let shape = match hasher {
            None => self.shape.document(),
            Some(hasher) => {
                if let Ok(application) = client.get_document_mut("application")
                    && let Some(Bson::String(name)) = application.get_mut("name")
                {
                    *name = hasher.hash_name(name);
                }
                self.shape.renamed(&|name: &str| hasher.hash_name(name))
            }
        };
        let mut document = doc! { "queryShape": shape };
        if !client.is_empty() {
            document.insert("client", client);
        }
        document.insert("collectionType", self.collection_type);
        document
    }
}
