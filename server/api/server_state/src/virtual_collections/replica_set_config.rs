//! The `local.system.replset` virtual collection: the replica set configuration.

use super::VirtualCollection;
use crate::context::Context;
use quire_bson::DocBuf;
use quire_documents::{Namespace, ReadView};
use quire_errors::Result;
use quire_execution::DocumentGenerator;
use quire_replset::config::NewlyAdded;

pub fn open(context: &Context<'_>, _: &Namespace) -> Option<VirtualCollection> {
    let set = context.server.replica_set()?;
    let detail = set.local_status().bound_config;
    let config = detail.map(|detail| detail.config.to_document(NewlyAdded::Hidden));
    let config = config.as_ref().map(DocBuf::from);
    Some(VirtualCollection::from_makers(move || Configuration(config.clone())))
}

struct Configuration(Option<DocBuf>);

impl DocumentGenerator for Configuration {
    fn next_batch(&mut self, _view: &ReadView) -> Result<Vec<DocBuf>> {
        Ok(self.0.take().into_iter().collect())
    }
}
