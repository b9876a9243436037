//! Decides which servers belong to a remote deployment, from their replies to `hello`.
//!
//! A host that has left the replica set can become the primary of another one, even of the same name.
//! The first reply therefore fixes the set's name, and only a current member can change the list of members.

use quire_bson::{RawDoc, RawValue};
use quire_request::arguments::integer;
use std::collections::BTreeSet;

/// Limits on the hosts that a reply can list.
const MEMBERS_MAX: usize = 50;
const ADDRESS_BYTES_MAX: usize = 300;

pub(super) struct KnownMembership {
    set_name: Option<String>,
    /// Among several seeds, a standalone is a member that is down for maintenance.
    may_be_standalone: bool,
    /// The newest configuration that a member has reported.
    version: i64,
    members: BTreeSet<String>,
}

impl KnownMembership {
    pub(super) fn new(set_name: Option<String>, seeds: usize) -> KnownMembership {
        KnownMembership {
            set_name,
            may_be_standalone: seeds == 1,
            version: 0,
            members: BTreeSet::new(),
        }
    }

    pub(super) fn members(&self) -> &BTreeSet<String> {
        &self.members
    }

    pub(super) fn includes(&self, hello: RawDoc<'_>) -> bool {
        let text = |name| hello.get(name).and_then(RawValue::as_str);
        let Some(set_name) = &self.set_name else {
            return self.may_be_standalone
                || text("setName").is_some()
                || text("msg") == Some("isdbgrid");
        };

        let is_listed = text("me").is_some_and(|address| self.members.contains(address));
        text("setName") == Some(set_name) && (is_listed || self.members.is_empty())
    }

    pub(super) fn learn(&mut self, hello: RawDoc<'_>) {
        let Some(set_name) = hello.get("setName").and_then(RawValue::as_str) else { return };
        let Some(version) = hello.get("setVersion").and_then(integer) else { return };
        if !self.includes(hello) || version < self.version {
            return;
        }

        // Only accept TCP addresses, so that a server cannot redirect Quire to a local socket.
        let is_valid =
            |address: &&str| address.len() <= ADDRESS_BYTES_MAX && !address.ends_with(".sock");
        let listed = strings(hello, "hosts").chain(strings(hello, "passives"));
        self.members = listed.filter(is_valid).take(MEMBERS_MAX).map(str::to_owned).collect();
        self.set_name = Some(set_name.to_owned());
        self.version = version;
    }
}

pub(super) fn strings<'a>(reply: RawDoc<'a>, name: &str) -> impl Iterator<Item = &'a str> {
    let array = reply.get(name).and_then(RawValue::as_array);
    array.into_iter().flatten().filter_map(|item| item.value().as_str())
}

#[cfg(test)]
mod tests {
    use super::KnownMembership;
    use quire_bson::{DocBuf, RawDoc, doc};

    #[test]
    fn former_member_is_rejected() {
        let mut known = KnownMembership::new(None, 1);
        let mut accepts = |me: &str, set: &str, version: i32, hosts: &[&str]| {
            let hello = DocBuf::from(
                &doc! {"me": me, "setName": set, "setVersion": version, "hosts": hosts},
            );
            known.learn(hello.as_raw());
            known.includes(hello.as_raw())
        };

        assert!(accepts("a", "rs", 1, &["a", "b", "c"]));
        assert!(!accepts("b", "other", 9, &["b"]), "another replica set");
        assert!(accepts("a", "rs", 2, &["a", "c", "d"]));
        assert!(accepts("c", "rs", 1, &["a", "b", "c"]), "a member that lags");
        assert!(!accepts("b", "rs", 9000, &["b"]), "a forced reconfiguration after the removal");
        assert!(accepts("d", "rs", 2, &["a", "c", "d"]));
        assert!(!known.includes(RawDoc::EMPTY), "a standalone");
    }
}
