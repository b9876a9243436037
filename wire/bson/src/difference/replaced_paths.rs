//! The set of paths whose values an update replaced.

use std::collections::BTreeMap;

/// Limit on the total number of path components recorded, which bounds memory use. Values at paths
/// beyond the limit are diffed field by field instead of recorded whole.
const NAMES_MAX: usize = 30_000;

/// A trie of the paths whose values update operators replaced. Diffs record these values in full,
/// so that consumers of the change see the whole value given to `$set`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplacedPaths {
    /// Child nodes, by field name or array index. A node without children marks a replaced value.
    below: BTreeMap<String, ReplacedPaths>,
    /// The total number of components in the paths added to this node.
    names: usize,
}

static EMPTY: ReplacedPaths = ReplacedPaths { below: BTreeMap::new(), names: 0 };

impl ReplacedPaths {
    /// Adds a dotted path such as `a.0.b`. No other added path may be a prefix of it.
    pub fn add(&mut self, path: &str) {
        let names = self.names.saturating_add(path.split('.').count());
        if names > NAMES_MAX {
            return;
        }
        self.names = names;
        let mut node = self;
        for name in path.split('.') {
            node = node.below.entry(name.to_owned()).or_default();
        }
    }

    /// Returns the subtree of the field `name`, or `None` if that field itself was replaced.
    pub(super) fn below(&self, name: &str) -> Option<&ReplacedPaths> {
        match self.below.get(name) {
            Some(value) if value.below.is_empty() => None,
            Some(values) => Some(values),
            None => Some(&EMPTY),
        }
    }
}
