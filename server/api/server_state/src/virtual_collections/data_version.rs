//! The `admin.system.version` virtual collection: the feature compatibility version and the auth
//! schema version.

use super::VirtualCollection;
use crate::context::Context;
use quire_bson::{DocBuf, doc};
use quire_compat::emulated_version::EmulatedVersion;
use quire_documents::{Namespace, ReadView};
use quire_errors::Result;
use quire_execution::DocumentGenerator;

pub fn open(context: &Context<'_>, _: &Namespace) -> Option<VirtualCollection> {
    let emulated = context.server.info().emulated_version;
    Some(VirtualCollection::from_makers(move || DataVersion { emulated, is_read: false }))
}

pub(super) const DATABASE: &str = "admin";
pub(super) const NAME: &str = "system.version";

/// Returns the `listCollections` entry for `admin.system.version`. Without this entry, `mongodump`
/// omits the collection and `mongorestore` rejects the dumped users.
pub(super) fn listed(context: &Context<'_>, name_only: bool) -> Option<DocBuf> {
    if context.database() != DATABASE {
        return None;
    }
    let mut listed = doc! { "name": NAME, "type": "collection" };
    if !name_only {
        listed.extend(doc! { "options": {}, "info": { "readOnly": false } });
    }
    Some(DocBuf::from(&listed))
}

/// The auth schema version for SCRAM credentials.
const AUTH_SCHEMA_VERSION: i32 = 5;

struct DataVersion {
    emulated: EmulatedVersion,
    is_read: bool,
}

impl DocumentGenerator for DataVersion {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        if std::mem::replace(&mut self.is_read, true) {
            return Ok(Vec::new());
        }
        let version = self.emulated.feature_compatibility_version();
        let version = doc! { "_id": "featureCompatibilityVersion", "version": version };
        let mut documents = vec![DocBuf::from(&version)];
        let exists = |name: &&str| view.catalog().find_by_name(DATABASE, name).is_some();
        if ["system.users", "system.roles"].iter().any(exists) {
            // `mongodump` and `mongorestore` need this document to copy users.
            let schema = doc! { "_id": "authSchema", "currentVersion": AUTH_SCHEMA_VERSION };
            documents.push(DocBuf::from(&schema));
        }
        Ok(documents)
    }
}
