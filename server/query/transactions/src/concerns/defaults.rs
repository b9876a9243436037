//! Default read and write concerns (`setDefaultRWConcern`).
//!
//! The cluster-wide defaults are stored in a replicated document. Implicit defaults apply until
//! they are set.

use crate::TransactionManager;
use quire_bson::{DocBuf, Document, RawDoc, RawValue};
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_errors::Result;
use quire_groups::GroupRouter;
use quire_groups::shared_settings::SharedSetting;
use quire_replset::ReplicaSetConfig;
use quire_replset::write_concern::{W, WriteConcern};
use quire_request::command::ReadConcernLevel;

pub const SETTING: SharedSetting<'static> =
    SharedSetting { collection: "settings", id: "ReadWriteConcernDefaults" };

/// The origin of a read or write concern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provenance {
    Client,
    /// Set by `setDefaultRWConcern`.
    Global,
    Implicit,
}

impl Provenance {
    pub fn provenance(self) -> &'static str {
        match self {
            Provenance::Client => "clientSupplied",
            Provenance::Global => "customDefault",
            Provenance::Implicit => "implicitDefault",
        }
    }

    /// Returns the source name that `getDefaultRWConcern` reports.
    pub fn source(self) -> &'static str {
        match self {
            Provenance::Client | Provenance::Global => "global",
            Provenance::Implicit => "implicit",
        }
    }
}

/// The cluster-wide defaults set by `setDefaultRWConcern`.
#[derive(Clone, Debug, Default)]
pub struct Defaults {
    pub write: Option<WriteConcern>,
    pub read: Option<ReadConcernLevel>,
    pub updated: Option<Document>,
}

impl Defaults {
    /// Loads the stored defaults, which are empty unless an operator has set them.
    pub fn stored(groups: &GroupRouter) -> Result<Defaults> {
        SETTING.read_with(groups, Defaults::parse)?.unwrap_or_else(|| Ok(Defaults::default()))
    }

    fn parse(doc: RawDoc<'_>) -> Result<Defaults> {
        let concern = |name: &str| doc.get(name).and_then(RawValue::as_document);
        let read = concern("defaultReadConcern").and_then(|concern| concern.get("level"));
        let mut updated = Document::new();
        for name in ["updateOpTime", "updateWallClockTime"] {
            if let Some(value) = doc.get(name) {
                updated.insert(name, value.to_bson());
            }
        }
        Ok(Defaults {
            write: concern("defaultWriteConcern").map(WriteConcern::parse).transpose()?,
            read: read.map(ReadConcernLevel::parse).transpose()?,
            updated: Some(updated),
        })
    }

    /// Returns the document to store, without its `_id`.
    pub fn to_bson(&self) -> DocBuf {
        let mut doc = self.updated.clone().unwrap_or_default();
        if let Some(write) = &self.write {
            doc.insert("defaultWriteConcern", write.to_document());
        }
        if let Some(read) = self.read {
            doc.insert("defaultReadConcern", quire_bson::doc! { "level": read.name() });
        }
        DocBuf::from(&doc)
    }
}

/// Returns the default write concern and its provenance.
pub fn write_concern(
    manager: &TransactionManager,
    config: &ReplicaSetConfig,
) -> Result<(WriteConcern, Provenance)> {
    let stored = Defaults::stored(&manager.groups)?;
    Ok(match stored.write {
        Some(concern) => (concern, Provenance::Global),
        None => (
            implicit_write_concern(manager.parameters.emulated_version(), config),
            Provenance::Implicit,
        ),
    })
}

pub fn implicit_write_concern(
    emulated_version: EmulatedVersion,
    config: &ReplicaSetConfig,
) -> WriteConcern {
    let is_majority =
        config.implicit_default_is_majority() && emulated_version.has(Behaviour::MajorityByDefault);
    let w = if is_majority { W::Majority } else { W::Count(1) };
    WriteConcern { w: Some(w), ..WriteConcern::default() }
}

/// Returns the default read concern level, if an operator has set one.
pub fn read_level(manager: &TransactionManager) -> Result<Option<ReadConcernLevel>> {
    Ok(Defaults::stored(&manager.groups)?.read)
}
