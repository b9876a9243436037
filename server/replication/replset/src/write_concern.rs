//! Write concern: parsing, satisfiability, and checking replication progress.
//!
//! Every acknowledged write is already durable on a quorum and applied on the primary; this module
//! counts the further copies that a write concern requires. `w: "majority"` counts data-bearing
//! voters that have the write on disk, which can lag the commit if the quorum included an arbiter
//! or a voter is still joining. `w: N` and tags count members that have applied the write, since
//! clients may read there next. `j` has no additional effect.

use crate::config::{Constraint, MemberConfig, MemberId, ReplicaSetConfig};
use quire_bson::{Bson, Document, Number, RawDoc, RawValue, doc, fields};
use quire_errors::{Code, CommandError, Result};

/// Maximum numeric `w`, equal to the maximum number of members.
const W_MAX: i64 = 50;
const TAGS_MAX: usize = 1000;
const TIMEOUT_MAX_MILLIS: i64 = i32::MAX as i64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum W {
    Count(u32),
    Majority,
    /// The name of a mode in the configuration's `getLastErrorModes`.
    Mode(String),
    Tags(Vec<Constraint>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteConcern {
    /// The `w` option. `None` selects the default write concern.
    pub w: Option<W>,
    pub journal: Option<bool>,
    /// `wtimeout`. Zero means no timeout.
    pub timeout_millis: u32,
}

/// One member's replication progress, as log indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicationProgress {
    pub member: MemberId,
    /// The last index synced to the member's disk.
    pub durable: u64,
    /// The last log index applied on the member.
    pub applied: u64,
}

pub fn timed_out() -> CommandError {
    CommandError::new(Code::WriteConcernFailed, "waiting for replication timed out")
}

impl WriteConcern {
    pub fn parse(doc: RawDoc<'_>) -> Result<WriteConcern> {
        let mut concern = WriteConcern::default();
        let mut fsync = None;
        for element in doc {
            let value = element.value();
            match element.key() {
                "w" => concern.w = Some(parse_w(value)?),
                "j" => concern.journal = Some(parse_flag("j", value)?),
                "fsync" => fsync = Some(parse_flag("fsync", value)?),
                "wtimeout" => concern.timeout_millis = parse_timeout(value)?,
                "provenance" => check_provenance("writeConcern", value)?,
                // These internal fields are added by sharded clusters and are ignored.
                "getLastError" | "wElectionId" | "wOpTime" => {}
                other => {
                    return Err(fields::unknown(&format!("writeConcern.{other}")));
                }
            }
        }
        if concern.journal == Some(true) && fsync == Some(true) {
            return Err(CommandError::failed_to_parse(
                "fsync and j options cannot be used together",
            ));
        }
        if fsync == Some(true) {
            concern.journal = Some(true);
        }
        Ok(concern)
    }

    /// Formats the write concern for `errInfo` and `getDefaultRWConcern`.
    pub fn to_document(&self) -> Document {
        let mut shown = Document::new();
        match &self.w {
            None => {}
            Some(W::Count(n)) => {
                shown.insert("w", i32::try_from(*n).unwrap_or(i32::MAX));
            }
            Some(W::Majority) => {
                shown.insert("w", "majority");
            }
            Some(W::Mode(name)) => {
                shown.insert("w", name.as_str());
            }
            Some(W::Tags(constraints)) => {
                let tags = constraints.iter();
                let tags: Document =
                    tags.map(|c| (c.key.clone(), Bson::Int32(c.values_min))).collect();
                shown.insert("w", tags);
            }
        }
        if let Some(journal) = self.journal {
            shown.insert("j", journal);
        }
        shown.insert("wtimeout", i32::try_from(self.timeout_millis).unwrap_or(i32::MAX));
        shown
    }

    /// Returns whether a commit alone satisfies the write concern, so that no further waiting is
    /// needed.
    pub fn is_met_by_commit(&self) -> bool {
        matches!(self.w, None | Some(W::Count(0 | 1)))
    }

    /// Rejects a write concern that the configuration could not satisfy even with all members up.
    pub fn check_satisfiable(&self, config: &ReplicaSetConfig) -> Result<()> {
        let data_bearing = || config.members.iter().filter(|member| member.is_data_bearing());
        match &self.w {
            None | Some(W::Majority) => Ok(()),
            Some(W::Count(n)) => {
                let copies = u32::try_from(data_bearing().count()).unwrap_or(u32::MAX);
                if *n <= copies { Ok(()) } else { unsatisfiable("Not enough data-bearing nodes") }
            }
            Some(W::Mode(name)) => {
                let constraints = mode(config, name)?;
                if are_met(constraints, data_bearing()) {
                    return Ok(());
                }
                unsatisfiable(format!("Not enough nodes match write concern mode \"{name}\""))
            }
            Some(W::Tags(constraints)) => {
                if are_met(constraints, data_bearing()) {
                    return Ok(());
                }
                let tags = quire_bson::DocBuf::from(&self.to_document());
                let tags = tags.as_raw().get("w").map(quire_bson::shell_value);
                unsatisfiable(format!(
                    "Not enough nodes match write concern mode \"{}\"",
                    tags.unwrap_or_default()
                ))
            }
        }
    }

    /// Returns whether the locally applied entry at `index` satisfies the write concern. Members
    /// missing from `progress` do not count.
    pub fn is_satisfied(
        &self,
        config: &ReplicaSetConfig,
        progress: &[ReplicationProgress],
        index: u64,
    ) -> bool {
        let applied = || {
            let have = |m: &&MemberConfig| of(progress, m.id).is_some_and(|p| p.applied >= index);
            config.members.iter().filter(|member| member.is_data_bearing()).filter(have)
        };
        match &self.w {
            None | Some(W::Count(0 | 1)) => true,
            Some(W::Count(n)) => u32::try_from(applied().count()).unwrap_or(u32::MAX) >= *n,
            Some(W::Majority) => majority_index(config, progress) >= index,
            Some(W::Mode(name)) => {
                mode(config, name).is_ok_and(|constraints| are_met(constraints, applied()))
            }
            Some(W::Tags(constraints)) => are_met(constraints, applied()),
        }
    }
}

/// Returns the highest log index that satisfies `w: "majority"`.
pub fn majority_index(config: &ReplicaSetConfig, progress: &[ReplicationProgress]) -> u64 {
    let voters = config.voters().filter(|member| member.is_data_bearing());
    let mut durable: Vec<u64> =
        voters.map(|member| of(progress, member.id).map_or(0, |p| p.durable)).collect();
    durable.sort_unstable_by(|a, b| b.cmp(a));
    let needed = config.write_majority_count();
    needed.checked_sub(1).and_then(|last| durable.get(last).copied()).unwrap_or(0)
}

fn of(progress: &[ReplicationProgress], member: MemberId) -> Option<&ReplicationProgress> {
    progress.iter().find(|p| p.member == member)
}

fn mode<'a>(config: &'a ReplicaSetConfig, name: &str) -> Result<&'a [Constraint]> {
    let found = config.settings.write_modes.iter().find(|mode| mode.name == name);
    found.map(|mode| mode.constraints.as_slice()).ok_or_else(|| {
        CommandError::new(
            Code::UnknownReplWriteConcern,
            format!("No write concern mode named '{name}' found in replica set configuration"),
        )
    })
}

fn are_met<'a>(
    constraints: &[Constraint],
    members: impl Iterator<Item = &'a MemberConfig> + Clone,
) -> bool {
    constraints.iter().all(|constraint| constraint.is_met_by(members.clone()))
}

fn unsatisfiable(message: impl Into<String>) -> Result<()> {
    Err(CommandError::new(Code::UnsatisfiableWriteConcern, message))
}

fn parse_w(value: RawValue<'_>) -> Result<W> {
    if let Some(number) = Number::from_raw(value) {
        let n = number.to_i64_clamped();
        return match u32::try_from(n) {
            Ok(count) if n <= W_MAX && !number.is_nan() => Ok(W::Count(count)),
            _ => Err(CommandError::failed_to_parse(format!(
                "w has to be a non-negative number and not greater than {W_MAX}; found: {n}"
            ))),
        };
    }
    match value {
        RawValue::String("majority") => Ok(W::Majority),
        RawValue::String(mode) => Ok(W::Mode(mode.to_owned())),
        RawValue::Document(tags) => parse_tags(tags).map(W::Tags),
        // MongoDB treats null as a mode with an empty name, which no configuration defines.
        RawValue::Null | RawValue::Undefined => Ok(W::Mode(String::new())),
        other => Err(CommandError::failed_to_parse(format!(
            "w has to be a number, string, or object; found: {}",
            other.type_name()
        ))),
    }
}

fn parse_tags(tags: RawDoc<'_>) -> Result<Vec<Constraint>> {
    if tags.is_empty() {
        return Err(CommandError::failed_to_parse("tagged write concern requires tags"));
    }
    if tags.nth(TAGS_MAX).is_some() {
        return Err(CommandError::failed_to_parse(format!(
            "a tagged write concern can have at most {TAGS_MAX} tags"
        )));
    }

    tags.iter()
        .map(|element| match Number::from_raw(element.value()) {
            Some(number) => Ok(Constraint {
                key: element.key().to_owned(),
                values_min: i32::try_from(number.to_i64_clamped()).unwrap_or(i32::MAX),
            }),
            None => Err(CommandError::failed_to_parse(
                "tags must be a single level document with only number values",
            )),
        })
        .collect()
}

fn parse_flag(name: &str, value: RawValue<'_>) -> Result<bool> {
    match value {
        RawValue::Boolean(flag) => Ok(flag),
        RawValue::Null | RawValue::Undefined => Ok(false),
        other => match Number::from_raw(other) {
            Some(number) => Ok(!number.is_zero()),
            None => Err(fields::wrong_type(
                &format!("writeConcern.{name}"),
                other,
                "[bool, long, int, decimal, double]",
            )),
        },
    }
}

/// Parses `wtimeout`. Non-numeric and negative values become zero, meaning no timeout.
fn parse_timeout(value: RawValue<'_>) -> Result<u32> {
    let millis = Number::from_raw(value).map_or(0, Number::to_i64_clamped).max(0);
    if millis > TIMEOUT_MAX_MILLIS {
        return Err(CommandError::failed_to_parse("wtimeout must be a 32-bit integer"));
    }
    Ok(u32::try_from(millis).unwrap_or(u32::MAX))
}

/// Validates the `provenance` field of a read or write concern. Sharded clusters send this field,
/// and `errInfo` reports it.
pub fn check_provenance(concern: &str, value: RawValue<'_>) -> Result<()> {
    const KNOWN: [&str; 6] = [
        "clientSupplied",
        "implicitDefault",
        "customDefault",
        "getLastErrorDefaults",
        "internalWriteDefault",
        "internalDefault",
    ];
    match value {
        RawValue::Null | RawValue::Undefined => Ok(()),
        RawValue::String(name) if KNOWN.contains(&name) => Ok(()),
        RawValue::String(other) => Err(CommandError::bad_value(format!(
            "Enumeration value '{other}' for field '{concern}.provenance' is not a valid value."
        ))),
        other => Err(fields::wrong_type(&format!("{concern}.provenance"), other, "string")),
    }
}

/// Returns the vote and majority counts for `replSetGetStatus`.
pub fn count_fields(config: &ReplicaSetConfig) -> Document {
    let shown = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    doc! {
        "majorityVoteCount": shown(config.majority_vote_count()),
        "writeMajorityCount": shown(config.write_majority_count()),
        "votingMembersCount": shown(config.voter_count()),
        "writableVotingMembersCount": shown(config.writable_voter_count()),
    }
}

#[cfg(test)]
mod tests;
