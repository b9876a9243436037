//! Writes the cluster-wide settings that [`SharedSetting`] reads.

use crate::context::Context;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::Result;
use quire_execution::writes::{self, DeleteStatement, Selection, UpdateStatement};
use quire_groups::shared_settings::{DATABASE, SharedSetting};
use quire_query::update::{Update, UpdateOptions};
use quire_query::{Constants, ValueOrder};
use quire_request::namespaces::namespace;
use std::sync::Arc;

impl Context<'_> {
    /// Upserts the setting's document. `setting` must not contain `_id`.
    pub async fn store_setting(&self, key: &SharedSetting<'_>, setting: RawDoc<'_>) -> Result<()> {
        let namespace = namespace(DATABASE, key.collection)?;
        let constants = self.constants(None, ValueOrder::BYTES)?;
        let statement = UpdateStatement {
            selection: selection(key, &constants)?,
            update: Update::parse(
                RawValue::Document(setting),
                &constants,
                UpdateOptions::default(),
            )?,
            multi: false,
            upsert: true,
            validate: None,
        };
        let writer = self.internal_writer(&namespace, &constants, false);
        writes::update(&writer, &statement).await.map(drop)
    }

    pub async fn remove_setting(&self, key: &SharedSetting<'_>) -> Result<()> {
        let namespace = namespace(DATABASE, key.collection)?;
        let constants = self.constants(None, ValueOrder::BYTES)?;
        let statement = DeleteStatement { selection: selection(key, &constants)?, multi: false };
        let writer = self.internal_writer(&namespace, &constants, false);
        writes::delete(&writer, &statement).await.map(drop)
    }
}

fn selection(key: &SharedSetting<'_>, constants: &Arc<Constants>) -> Result<Selection> {
    let mut filter = DocBuilder::new();
    filter.append_str("_id", key.id);
    let filter: DocBuf = filter.finish();
    Selection::parse(filter.as_raw(), None, None, constants)
}
