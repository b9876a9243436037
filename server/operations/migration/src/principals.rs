//! Copies users and roles, with their password hashes.
//!
//! They are polled, because the change streams of a sharded cluster do not report them.

use crate::error::malformed;
use crate::local_primary::{LocalPrimary, namespace, row_change};
use crate::remote::Remote;
use crate::state::MigrationState;
use quire_bson::{DocBuf, RawDoc, RawValue, doc};
use quire_documents::{Namespace, Range};
use quire_errors::Result;
use quire_execution::local_failure;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Role,
    User,
}

/// Documents by `_id`, which is `database.name`.
type Principals = BTreeMap<String, DocBuf>;

impl Kind {
    pub(crate) const ALL: [Kind; 2] = [Kind::Role, Kind::User];

    pub(crate) fn collection(self) -> &'static str {
        if self == Kind::Role { "system.roles" } else { "system.users" }
    }

    pub(crate) fn namespace(self) -> Result<Namespace> {
        namespace("admin", self.collection())
    }

    /// Returns a name such as `user admin.root`.
    pub(crate) fn label(self, id: &str) -> String {
        format!("{} {id}", if self == Kind::Role { "role" } else { "user" })
    }

    pub(crate) fn read_local(self, local: &LocalPrimary) -> Result<Principals> {
        let (view, mut found) = (local.sequencer().documents().view(), Principals::new());
        if let Some(collection) = view.catalog().find(&self.namespace()?) {
            view.scan_by_id(collection, &Range::ALL, &mut |_, row| {
                found.extend(entry(row.doc));
                ControlFlow::Continue(())
            })
            .map_err(local_failure)?;
        }
        Ok(found)
    }

    pub(crate) async fn read_remote(self, source: &Remote) -> Result<Principals> {
        let all = source.all("admin", doc! { "find": self.collection() }).await?;
        all.iter().map(|it| entry(it.as_raw()).ok_or_else(|| malformed("user or role"))).collect()
    }

    /// Returns the source's document, if any, for each principal that differs.
    pub(crate) async fn differences(
        self,
        local: &LocalPrimary,
        source: &Remote,
        state: &MigrationState,
    ) -> Result<Vec<(String, Option<DocBuf>)>> {
        if state.filter.excludes(&self.namespace()?) {
            return Ok(Vec::new());
        }
        let (theirs, ours) = (self.read_remote(source).await?, self.read_local(local)?);
        let mut ids: BTreeSet<_> = theirs.keys().chain(ours.keys()).collect();
        ids.retain(|id| {
            theirs.get(*id) != ours.get(*id) && !state.own_principals.contains(&self.label(id))
        });
        Ok(ids.into_iter().map(|id| (id.clone(), theirs.get(id).cloned())).collect())
    }
}

fn entry(doc: RawDoc<'_>) -> Option<(String, DocBuf)> {
    Some((doc.get("_id")?.as_str()?.to_owned(), doc.into()))
}

pub(crate) async fn synchronise(
    local: &LocalPrimary,
    source: &Remote,
    state: &MigrationState,
) -> Result<()> {
    let mut writes = Vec::new();
    for kind in Kind::ALL {
        for (id, doc) in kind.differences(local, source, state).await? {
            let collection = local.ensure(&kind.namespace()?).await?;
            let before = local.row(&collection, RawValue::String(&id))?;
            let change = row_change(&collection, before, doc.map(Arc::new))?;
            writes.push((collection, change.into_iter().collect()));
        }
    }
    local.commit(writes).await
}
