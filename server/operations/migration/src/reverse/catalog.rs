//! Applies Quire's catalog changes to MongoDB. Repeating one on its own result has no effect.

use super::{Reverse, name_of};
use crate::definition::{Definition, index_spec};
use crate::error::{except, fatal};
use quire_bson::{Document, doc};
use quire_documents::{Effect, Effects, Namespace};
use quire_errors::{Code, Result};
use quire_oplog::oplog_view::Modification;

const ALREADY_APPLIED: &[Code] =
    &[Code::NamespaceExists, Code::NamespaceNotFound, Code::IndexNotFound];

impl Reverse<'_> {
    pub(super) async fn change_catalog(&self, content: &Effects, position: usize) -> Result<()> {
        let effect = &content.effects[position];
        let namespace = match effect {
            Effect::SetSearchIndexes { .. }
            | Effect::RaiseFormat(_)
            | Effect::CreateSnapshot { .. }
            | Effect::DropSnapshot { .. } => return Ok(()),
            Effect::ForkCollection(fork) => &fork.namespace,
            _ => &name_of(content, effect)?.namespace,
        };
        let name = namespace.collection();
        let spec = |index| {
            let created = content.effects.iter().find_map(|effect| match effect {
                Effect::CreateIndex { id, spec, .. } if *id == index => Some(spec),
                _ => None,
            });
            let spec = content.names.index(index).or(created);
            spec.map(|it| it.as_raw().to_document())
                .ok_or_else(|| fatal("a log entry does not name its index"))
        };
        let command = match effect {
            Effect::RenameCollection { to, .. } if self.selects(to) => {
                return self.rename(namespace, to).await;
            }
            _ if !self.selects(namespace) => return Ok(()),
            Effect::CreateCollection { options, .. } => {
                Definition::new(namespace.clone(), options.as_raw().to_document(), None)
                    .create_command()
            }
            Effect::DropCollection { .. } | Effect::RenameCollection { .. } => {
                doc! { "drop": name }
            }
            // The build may still fail.
            Effect::CreateIndex { .. } => return Ok(()),
            Effect::IndexReady { index, .. } => {
                doc! { "createIndexes": name, "indexes": [index_spec(spec(*index)?)], "commitQuorum": "majority" }
            }
            Effect::DropIndex { index, .. } => {
                doc! { "dropIndexes": name, "index": spec(*index)?.get("name") }
            }
            Effect::ModifyCollection { .. } | Effect::ModifyIndex { .. } => {
                // Only the last change of a `collMod` carries its request.
                let Some(modification) =
                    content.image_before(position).and_then(Modification::read)
                else {
                    return Ok(());
                };
                let mut command = doc! { "collMod": name };
                command.extend(modification.request.to_document());
                command
            }
            _ => return Err(not_in_log(namespace)),
        };
        let outcome = except(ALREADY_APPLIED, self.run(namespace.database(), command).await);
        outcome
            .map(drop)
            .map_err(|error| error.context(&format!("cannot change {namespace} in MongoDB")))
    }

    async fn rename(&self, from: &Namespace, to: &Namespace) -> Result<()> {
        if !self.selects(from) {
            return Err(not_in_log(to));
        }
        let Some(options) = self.options_of(from).await? else { return Ok(()) };
        if let Some(series) = options.get("timeseries") {
            // MongoDB cannot rename a time series.
            let out = doc! { "$out": { "db": to.database(), "coll": to.collection(), "timeseries": series } };
            self.run(
                from.database(),
                doc! { "aggregate": from.collection(), "pipeline": [out], "cursor": {} },
            )
            .await?;
            return self.run(from.database(), doc! { "drop": from.collection() }).await.map(drop);
        }
        let rename =
            doc! { "renameCollection": from.to_string(), "to": to.to_string(), "dropTarget": true };
        self.run("admin", rename).await.map(drop)
    }

    /// Returns the options of a collection in MongoDB, or `None` if it does not exist.
    pub(super) async fn options_of(&self, namespace: &Namespace) -> Result<Option<Document>> {
        let list = doc! { "listCollections": 1, "filter": { "name": namespace.collection() } };
        let found = self.target.all(namespace.database(), list).await?;
        Ok(found
            .first()
            .and_then(|it| Some(it.as_raw().get("options")?.as_document()?.to_document())))
    }
}

fn not_in_log(namespace: &Namespace) -> quire_errors::CommandError {
    fatal(format!(
        "{namespace} was created from a snapshot or an excluded collection, so its documents are not \
         in the log; resume with --exclude {namespace}"
    ))
}
