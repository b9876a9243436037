//! The configuration of one replica set member, and the validation rules that involve only that
//! member.

use super::NewlyAdded;
use crate::host_port::HostPort;
use quire_bson::{Bson, Document, FieldReader, RawDoc, doc, fields};
use quire_errors::{CommandError, Result};
use std::collections::HashSet;

pub type MemberId = i32;

const ID_MAX: i64 = 255;
const PRIORITY_MAX: f64 = 1000.0;
/// Maximum `secondaryDelaySecs`: 366 days.
const DELAY_SECS_MAX: i64 = 3600 * 24 * 366;

/// A member tag, used by custom write concerns and read preferences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    pub key: String,
    pub value: String,
}

/// A split-horizon address: the member's address as seen from another network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitHorizon {
    pub name: String,
    pub address: HostPort,
}

#[derive(Clone, Debug, PartialEq)]
pub struct MemberConfig {
    pub id: MemberId,
    pub host: HostPort,
    /// Whether the member is an arbiter, which votes but holds no data.
    pub arbiter_only: bool,
    pub build_indexes: bool,
    pub hidden: bool,
    /// The configured priority. Elections use [`MemberConfig::effective_priority`].
    pub priority: f64,
    pub tags: Vec<Tag>,
    pub horizons: Vec<SplitHorizon>,
    /// `secondaryDelaySecs`: how long the member waits before applying replicated writes.
    pub delay_secs: i64,
    /// Whether `votes` is 1. See [`MemberConfig::is_voter`] for whether the vote counts yet.
    pub has_vote: bool,
    /// Set on a new member, which does not vote until it has caught up.
    pub newly_added: bool,
}

impl MemberConfig {
    pub fn new(id: MemberId, host: HostPort) -> MemberConfig {
        MemberConfig {
            id,
            host,
            arbiter_only: false,
            build_indexes: true,
            hidden: false,
            priority: 1.0,
            tags: Vec::new(),
            horizons: Vec::new(),
            delay_secs: 0,
            has_vote: true,
            newly_added: false,
        }
    }

    pub(super) fn parse(doc: RawDoc<'_>) -> Result<MemberConfig> {
        let mut fields = FieldReader::new("MemberConfig", doc)?;
        let id = fields.i64_in("_id", 0..=ID_MAX)?;
        let host = HostPort::parse(fields.str("host")?)?;
        let mut member = MemberConfig::new(i32::try_from(id).unwrap_or(i32::MAX), host);
        member.arbiter_only = fields.optional_flag("arbiterOnly")?.unwrap_or(false);
        member.build_indexes = fields.optional_flag("buildIndexes")?.unwrap_or(true);
        member.hidden = fields.optional_flag("hidden")?.unwrap_or(false);
        member.priority = fields.optional_f64("priority")?.unwrap_or(1.0);
        fields::bounded("priority", member.priority, 0.0, PRIORITY_MAX)?;
        member.tags = fields.optional_doc("tags")?.map(parse_tags).transpose()?.unwrap_or_default();
        let horizons = fields.optional_doc("horizons")?.map(parse_horizons).transpose()?;
        member.horizons = horizons.unwrap_or_default();
        member.delay_secs =
            fields.optional_i64_in("secondaryDelaySecs", 0..=DELAY_SECS_MAX)?.unwrap_or(0);
        member.has_vote = fields.optional_i64_in("votes", 0..=1)?.unwrap_or(1) == 1;
        member.newly_added = fields.optional_flag("newlyAdded")?.unwrap_or(false);
        fields.finish()?;
        member.normalise_and_check()?;
        Ok(member)
    }

    /// Checks that the member's options are consistent, and defaults an arbiter's priority to zero.
    fn normalise_and_check(&mut self) -> Result<()> {
        if self.arbiter_only {
            // Arbiters are never electable, so an arbiter's default priority of 1 is changed to
            // zero rather than rejected.
            if self.priority == 1.0 {
                self.priority = 0.0;
            }
            self.check_arbiter()?;
        }
        if self.priority == 0.0 {
            return Ok(());
        }
        let conflicts = [
            (!self.has_vote, "priority must be 0 when non-voting (votes:0)"),
            (self.delay_secs > 0, "priority must be 0 when secondaryDelaySecs is used"),
            (self.hidden, "priority must be 0 when hidden=true"),
            (!self.build_indexes, "priority must be 0 when buildIndexes=false"),
        ];
        match conflicts.iter().find(|(conflict, _)| *conflict) {
            Some((_, message)) => Err(CommandError::bad_value(*message)),
            None => Ok(()),
        }
    }

    fn check_arbiter(&self) -> Result<()> {
        let conflicts = [
            (!self.has_vote, "Arbiter must vote (cannot have 0 votes)"),
            (!self.tags.is_empty(), "Cannot set tags on arbiters."),
            (self.newly_added, "Arbiter cannot have newlyAdded field set"),
            (self.priority != 0.0, "priority must be 0 when arbiterOnly=true"),
            (self.delay_secs > 0, "secondaryDelaySecs must be 0 when arbiterOnly=true"),
        ];
        match conflicts.iter().find(|(conflict, _)| *conflict) {
            Some((_, message)) => Err(CommandError::bad_value(*message)),
            None => Ok(()),
        }
    }

    pub(super) fn to_document(&self, newly_added: NewlyAdded) -> Document {
        let tags = self.tags.iter().map(|tag| (tag.key.clone(), Bson::from(tag.value.as_str())));
        let mut doc = doc! {
            "_id": self.id,
            "host": self.host.to_string(),
            "arbiterOnly": self.arbiter_only,
            "buildIndexes": self.build_indexes,
            "hidden": self.hidden,
            "priority": self.priority,
            "tags": tags.collect::<Document>(),
        };
        if !self.horizons.is_empty() {
            let horizons =
                self.horizons.iter().map(|h| (h.name.clone(), Bson::from(h.address.to_string())));
            doc.insert("horizons", horizons.collect::<Document>());
        }
        doc.insert("secondaryDelaySecs", self.delay_secs);
        doc.insert("votes", i32::from(self.has_vote));
        if self.newly_added && newly_added == NewlyAdded::Visible {
            doc.insert("newlyAdded", true);
        }
        doc
    }

    /// Returns whether the member has a vote and is not `newlyAdded`.
    pub fn is_voter(&self) -> bool {
        self.has_vote && !self.newly_added
    }

    pub fn is_data_bearing(&self) -> bool {
        !self.arbiter_only
    }

    /// Returns the election priority, which is zero while the member is `newlyAdded`.
    pub fn effective_priority(&self) -> f64 {
        if self.newly_added { 0.0 } else { self.priority }
    }

    pub fn is_electable(&self) -> bool {
        !self.arbiter_only && self.is_voter() && self.effective_priority() > 0.0
    }
}

fn parse_tags(doc: RawDoc<'_>) -> Result<Vec<Tag>> {
    let mut keys = HashSet::new();
    let mut tags: Vec<Tag> = Vec::new();
    for element in doc {
        let (key, value) = (element.key(), element.value());
        let Some(value) = value.as_str() else {
            return Err(CommandError::type_mismatch(format!(
                "tags.{key} field has non-string value of type {}",
                value.type_name()
            )));
        };
        if !keys.insert(key) {
            return Err(CommandError::bad_value(format!("tags contains {key} more than once")));
        }
        tags.push(Tag { key: key.to_owned(), value: value.to_owned() });
    }
    Ok(tags)
}

fn parse_horizons(doc: RawDoc<'_>) -> Result<Vec<SplitHorizon>> {
    let (mut names, mut addresses) = (HashSet::new(), HashSet::new());
    let mut horizons: Vec<SplitHorizon> = Vec::new();
    if doc.is_empty() {
        return Err(CommandError::bad_value("horizons field cannot be empty, if present"));
    }
    for element in doc {
        let (name, value) = (element.key(), element.value());
        let Some(address) = value.as_str() else {
            return Err(CommandError::type_mismatch(format!(
                "horizons.{name} field has non-string value of type {}",
                value.type_name()
            )));
        };
        let address = HostPort::parse(address)?;
        let rejection = if name.is_empty() {
            Some("Horizons cannot have empty names".to_owned())
        } else if name == "__default" {
            Some("Horizon name \"__default\" is reserved for internal mongodb usage".to_owned())
        } else if !names.insert(name) {
            Some(format!("Duplicate horizon name found \"{name}\"."))
        } else if !addresses.insert(address.to_string()) {
            Some(format!("Duplicate horizon member found \"{address}\"."))
        } else {
            None
        };
        if let Some(message) = rejection {
            return Err(CommandError::bad_value(message));
        }
        horizons.push(SplitHorizon { name: name.to_owned(), address });
    }
    Ok(horizons)
}
