//! The replica set configuration document.
//!
//! Parses it strictly, formats it for `replSetGetConfig`, and computes vote counts and majorities.
//! See [`validate`] for validity rules and [`reconfig`] for allowed changes.

pub mod initiate;
mod member;
mod modes;
pub mod reconfig;
mod self_lookup;
mod settings;
mod validate;

pub use member::{MemberConfig, MemberId, SplitHorizon, Tag};
pub use modes::{Constraint, WriteMode};
pub use self_lookup::{NO_LONGER_MEMBER, find_self, find_self_electable};
pub use settings::{ELECTION_TIMEOUT_MILLIS, ReplicaSetSettings};
pub use validate::{MEMBERS_MAX, VOTERS_MAX, validate};

use quire_bson::{Bson, Document, FieldReader, RawDoc, doc, fields};
use quire_errors::{Code, CommandError, Result};

/// The term of a configuration that was not installed by a primary.
pub const TERM_UNINITIALIZED: i64 = -1;

#[derive(Clone, Debug, PartialEq)]
pub struct ReplicaSetConfig {
    /// The replica set name (`_id`).
    pub name: String,
    pub version: i64,
    /// The term of the primary that installed this configuration.
    pub term: i64,
    pub members: Vec<MemberConfig>,
    pub protocol_version: i64,
    pub journal_majority: bool,
    pub settings: ReplicaSetSettings,
}

/// Whether to include the internal `newlyAdded` field when formatting members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewlyAdded {
    Hidden,
    Visible,
}

impl ReplicaSetConfig {
    /// Parses a configuration document. Rules that span several members are checked by
    /// [`validate`].
    pub fn parse(doc: RawDoc<'_>) -> Result<ReplicaSetConfig> {
        let mut fields = FieldReader::new("ReplSetConfig", doc)?;
        let name = fields.str("_id")?.to_owned();
        let version = fields.optional_i64_in("version", 1..=i64::from(i32::MAX))?.unwrap_or(1);
        let term = fields
            .optional_i64_in("term", TERM_UNINITIALIZED..=i64::MAX)?
            .unwrap_or(TERM_UNINITIALIZED);
        let members = parse_members(fields.array("members")?)?;
        let protocol_version =
            fields.optional_i64_in("protocolVersion", i64::MIN..=i64::MAX)?.unwrap_or(1);
        let journal_majority =
            fields.optional_flag("writeConcernMajorityJournalDefault")?.unwrap_or(true);
        let settings =
            fields.optional_doc("settings")?.map(ReplicaSetSettings::parse).transpose()?;
        if fields.optional_flag("configsvr")?.unwrap_or(false) {
            return Err(CommandError::bad_value(
                "Nodes being used for config servers must be started with the --configsvr flag",
            ));
        }
        fields.finish()?;
        let settings = settings.unwrap_or_default();
        Ok(ReplicaSetConfig {
            name,
            version,
            term,
            members,
            protocol_version,
            journal_majority,
            settings,
        })
    }

    /// Formats the configuration with all defaults, as `replSetGetConfig` returns it.
    pub fn to_document(&self, newly_added: NewlyAdded) -> Document {
        let members = self.members.iter().map(|member| member.to_document(newly_added));
        doc! {
            "_id": &self.name,
            "version": number(self.version),
            "term": number(self.term),
            "members": members.map(Bson::Document).collect::<Vec<Bson>>(),
            "protocolVersion": self.protocol_version,
            "writeConcernMajorityJournalDefault": self.journal_majority,
            "settings": self.settings.to_document(),
        }
    }

    pub fn member(&self, id: MemberId) -> Option<&MemberConfig> {
        self.members.iter().find(|member| member.id == id)
    }

    pub fn member_mut(&mut self, id: MemberId) -> Option<&mut MemberConfig> {
        self.members.iter_mut().find(|member| member.id == id)
    }

    /// Returns the voting members, excluding `newlyAdded` ones.
    pub fn voters(&self) -> impl Iterator<Item = &MemberConfig> {
        self.members.iter().filter(|member| member.is_voter())
    }

    pub fn voter_count(&self) -> usize {
        self.voters().count()
    }

    pub fn writable_voter_count(&self) -> usize {
        self.voters().filter(|member| member.is_data_bearing()).count()
    }

    /// Returns the number of votes needed to win an election.
    pub fn majority_vote_count(&self) -> usize {
        self.voter_count() / 2 + 1
    }

    /// Returns the number of data-bearing voters that `w: "majority"` requires.
    pub fn write_majority_count(&self) -> usize {
        self.majority_vote_count().min(self.writable_voter_count())
    }

    /// Returns whether the implicit default write concern is `majority`. Returns false if the set
    /// has arbiters and losing one data-bearing member would block majority writes.
    pub fn implicit_default_is_majority(&self) -> bool {
        let has_arbiter = self.members.iter().any(|member| member.arbiter_only);
        !has_arbiter || self.writable_voter_count() > self.majority_vote_count()
    }

    /// Formats the version and term for error and log messages.
    pub fn version_and_term(&self) -> String {
        format!("{{version: {}, term: {}}}", self.version, self.term)
    }

    /// Returns whether `other` is newer, comparing terms and then versions. Forced configurations
    /// have no term and are compared by version only.
    pub fn is_older_than(&self, other: &ReplicaSetConfig) -> bool {
        let by_term = self.term != TERM_UNINITIALIZED && other.term != TERM_UNINITIALIZED;
        if by_term && self.term != other.term {
            return self.term < other.term;
        }
        self.version < other.version
    }
}

fn parse_members(list: RawDoc<'_>) -> Result<Vec<MemberConfig>> {
    list.iter()
        .map(|element| match element.value().as_document() {
            Some(doc) => MemberConfig::parse(doc),
            None => Err(fields::wrong_type(
                &format!("ReplSetConfig.members.{}", element.key()),
                element.value(),
                "object",
            )),
        })
        .collect()
}

fn number(n: i64) -> Bson {
    i32::try_from(n).map_or(Bson::Int64(n), Bson::Int32)
}

fn invalid(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::InvalidReplicaSetConfig, message)
}

#[cfg(test)]
pub(crate) mod tests;
