//! The format versions of the other members, from their gossip.

use super::ReplicaSet;
use quire_documents::FormatVersion;

impl ReplicaSet {
    /// Returns the hosts of the members that are unreachable or do not support `version`.
    pub fn members_without(&self, version: FormatVersion) -> Vec<String> {
        let inner = self.inner.lock();
        let Some(bound) = &inner.bound_config else { return Vec::new() };
        let supports = |id| {
            let is_upgraded = |node| {
                inner.peer_gossip.get(&node).is_some_and(|it| it.gossip.formats.1 >= version)
            };
            bound.node_of(id).is_some_and(|node| {
                node == self.startup.node || inner.is_up(id) && is_upgraded(node)
            })
        };
        bound
            .config
            .members
            .iter()
            .filter(|it| !supports(it.id))
            .map(|it| it.host.to_string())
            .collect()
    }

    /// Returns the replica set's format version if this release does not support it.
    pub fn unsupported_format(&self) -> Option<FormatVersion> {
        self.inner
            .lock()
            .peer_gossip
            .values()
            .map(|it| it.gossip.formats.0)
            .find(|it| *it > FormatVersion::newest())
    }
}
