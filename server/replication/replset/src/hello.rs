//! The replica set fields of the `hello` and `isMaster` replies, which drivers use for server
//! discovery.
//!
//! Fields common to all servers (limits, wire versions, local time) are added by the command
//! itself.

use crate::config::{MemberConfig, ReplicaSetConfig};
use crate::optime::OpTime;
use crate::state::MemberState;
use quire_bson::{Bson, DateTime, DocBuilder, ObjectId, RawValue};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelloVariant {
    Hello,
    IsMaster,
}

/// A node's replica set state, as reported by `hello`.
#[derive(Clone, Debug)]
pub enum Hello<'a> {
    /// The node was started with `--replSet` but has no configuration yet, or has been removed from
    /// it.
    NoConfig,
    Member(HelloMember<'a>),
}

#[derive(Clone, Debug)]
pub struct HelloMember<'a> {
    pub config: &'a ReplicaSetConfig,
    /// This node's index in `config.members`.
    pub own: usize,
    pub state: MemberState,
    /// Whether the node accepts writes. A new primary does so only after applying all earlier
    /// entries.
    pub is_writable: bool,
    /// The primary's index in `config.members`, if known.
    pub primary: Option<usize>,
    /// The term from which `electionId` is derived. `None` for a standalone server: its term
    /// restarts with each new data directory, which would make drivers treat it as a stale primary.
    pub term: Option<i64>,
    pub last_write: LastWrite,
    /// The TLS server name (SNI) that the client used, which selects the split horizon.
    pub tls_server_name: Option<&'a str>,
}

/// The `lastWrite` field: the last applied and the last majority-committed operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastWrite {
    pub applied: OpTime,
    /// Milliseconds since the Unix epoch.
    pub applied_millis: i64,
    pub majority: OpTime,
    pub majority_millis: i64,
}

/// Returns the `electionId` of a term. It increases with the term, which lets drivers detect a
/// stale primary.
pub fn election_id(term: i64) -> ObjectId {
    let mut bytes = [0; 12];
    let (head, tail) = bytes.split_at_mut(4);
    head.copy_from_slice(&[0x7f, 0xff, 0xff, 0xff]);
    tail.copy_from_slice(&term.to_be_bytes());
    ObjectId::from_bytes(bytes)
}

/// Appends the replica set fields to a `hello` reply.
pub fn append(b: &mut DocBuilder, hello: &Hello<'_>, variant: HelloVariant) {
    match hello {
        Hello::NoConfig => {
            append_role(b, variant, false, false);
            b.append_str("info", "Does not have a valid replica set config");
            b.append_bool("isreplicaset", true);
        }
        Hello::Member(member) => member.append(b, variant),
    }
}

fn append_role(b: &mut DocBuilder, variant: HelloVariant, is_writable: bool, is_secondary: bool) {
    let name = match variant {
        HelloVariant::Hello => "isWritablePrimary",
        HelloVariant::IsMaster => "ismaster",
    };
    b.append_bool(name, is_writable);
    b.append_bool("secondary", is_secondary);
}

impl HelloMember<'_> {
    fn append(&self, b: &mut DocBuilder, variant: HelloVariant) {
        self.append_members(b);
        b.append_str("setName", &self.config.name);
        if self.term.is_some() {
            b.append_i32("setVersion", i32::try_from(self.config.version).unwrap_or(i32::MAX));
        }
        let is_primary = self.state == MemberState::Primary;
        let is_writable = is_primary && self.is_writable;
        // A leader that is not yet writable reports itself as a secondary, so that drivers wait.
        let is_secondary = self.state == MemberState::Secondary || is_primary && !self.is_writable;
        append_role(b, variant, is_writable, is_secondary);
        let primary = self.primary.and_then(|position| self.config.members.get(position));
        if let Some(primary) = primary {
            b.append_str("primary", &self.address_of(primary));
        }
        if let Some(own) = self.config.members.get(self.own) {
            append_own(b, own, variant);
            b.append_str("me", &self.address_of(own));
        }
        if let Some(term) = self.term.filter(|_| is_writable) {
            b.append("electionId", RawValue::ObjectId(election_id(term)));
        }
        b.append_with("lastWrite", |b| self.last_write.append(b));
    }

    /// Appends the `hosts`, `passives` and `arbiters` lists, omitting hidden and delayed members.
    fn append_members(&self, b: &mut DocBuilder) {
        let visible = self.config.members.iter().filter(|m| !m.hidden && m.delay_secs == 0);
        let of = |kind: Kind| visible.clone().filter(move |m| Kind::of(m) == kind);
        for (name, kind) in
            [("hosts", Kind::Host), ("passives", Kind::Passive), ("arbiters", Kind::Arbiter)]
        {
            if of(kind).next().is_some() {
                b.append_array(name, |list| {
                    of(kind).for_each(|m| _ = list.push(RawValue::String(&self.address_of(m))));
                });
            }
        }
    }

    /// Returns the name of the split horizon that matches the client's TLS server name.
    fn horizon(&self) -> Option<&str> {
        let tls_server_name = self.tls_server_name?;
        let own = self.config.members.get(self.own)?;
        let seen =
            own.horizons.iter().find(|h| h.address.host().eq_ignore_ascii_case(tls_server_name))?;
        Some(&seen.name)
    }

    /// Returns a member's address in the client's split horizon.
    fn address_of(&self, member: &MemberConfig) -> String {
        let horizon = self.horizon();
        let seen = member.horizons.iter().find(|seen| horizon == Some(seen.name.as_str()));
        seen.map_or(&member.host, |seen| &seen.address).to_string()
    }
}

/// Whether `hello` lists a member under `hosts`, `passives` or `arbiters`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Host,
    Passive,
    Arbiter,
}

impl Kind {
    fn of(member: &MemberConfig) -> Kind {
        if member.arbiter_only {
            Kind::Arbiter
        } else if member.is_electable() {
            Kind::Host
        } else {
            Kind::Passive
        }
    }
}

fn append_own(b: &mut DocBuilder, own: &MemberConfig, variant: HelloVariant) {
    if own.arbiter_only {
        b.append_bool("arbiterOnly", true);
    } else if !own.is_electable() {
        b.append_bool("passive", true);
    }
    if own.hidden {
        b.append_bool("hidden", true);
    }
    if !own.build_indexes {
        b.append_bool("buildIndexes", false);
    }
    if own.delay_secs > 0 {
        let name = match variant {
            HelloVariant::Hello => "secondaryDelaySecs",
            HelloVariant::IsMaster => "slaveDelay",
        };
        b.append_i64(name, own.delay_secs);
    }
    if !own.tags.is_empty() {
        b.append_with("tags", |b| {
            for tag in &own.tags {
                b.append_str(&tag.key, &tag.value);
            }
        });
    }
}

impl LastWrite {
    fn append(self, b: &mut DocBuilder) {
        let millis = |n| Bson::DateTime(DateTime::from_millis(n));
        b.append_bson("opTime", &self.applied.into());
        b.append_bson("lastWriteDate", &millis(self.applied_millis));
        b.append_bson("majorityOpTime", &self.majority.into());
        b.append_bson("majorityWriteDate", &millis(self.majority_millis));
    }
}

#[cfg(test)]
mod tests;
