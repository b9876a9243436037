//! The `authenticationRestrictions` of users and roles, which limit logins by client and server
//! address.

use crate::cidr::CidrRanges;
use quire_bson::{DocBuf, FieldReader, RawDoc, RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use std::net::IpAddr;

/// The client and server addresses of a connection. A Unix socket has neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerAddresses {
    pub client: Option<IpAddr>,
    pub server: Option<IpAddr>,
}

/// The authentication restrictions of one user or role. A connection must satisfy all conditions of
/// at least one alternative.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restrictions {
    alternatives: Vec<Alternative>,
    original: DocBuf,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Alternative {
    from: Option<CidrRanges>,
    to: Option<CidrRanges>,
}

impl Restrictions {
    pub fn read(array: RawDoc<'_>) -> Result<Restrictions> {
        const PATH: &str = "authenticationRestrictions";
        let mut alternatives = Vec::new();
        for element in array {
            let RawValue::Document(restriction) = element.value() else {
                let path = format!("{PATH}.{}", element.key());
                return Err(fields::wrong_type(&path, element.value(), "object"));
            };
            let mut fields = FieldReader::new(PATH, restriction)?;
            fields.only(&["clientSource", "serverAddress"])?;
            let mut read = |name: &str| fields.optional_array(name)?.map(ranges).transpose();
            let one = Alternative { from: read("clientSource")?, to: read("serverAddress")? };
            if one.from.is_none() && one.to.is_none() {
                return Err(CommandError::new(
                    Code::CollectionIsEmpty,
                    "At least one of 'clientSource' or 'serverAddress' must be set",
                ));
            }
            alternatives.push(one);
        }
        Ok(Restrictions { alternatives, original: array.into() })
    }

    pub fn to_raw(&self) -> RawValue<'_> {
        RawValue::Array(self.original.as_raw())
    }

    pub fn is_empty(&self) -> bool {
        self.alternatives.is_empty()
    }

    /// Returns whether a connection with these addresses may log in. A missing address never
    /// satisfies a range.
    pub fn allow(&self, addresses: PeerAddresses) -> bool {
        let fits = |ranges: &Option<CidrRanges>, address: Option<IpAddr>| {
            ranges.as_ref().is_none_or(|ranges| address.is_some_and(|one| ranges.contains(one)))
        };
        self.alternatives.is_empty()
            || self
                .alternatives
                .iter()
                .any(|one| fits(&one.from, addresses.client) && fits(&one.to, addresses.server))
    }
}

fn ranges(array: RawDoc<'_>) -> Result<CidrRanges> {
    let texts: Option<Vec<&str>> = array.iter().map(|element| element.value().as_str()).collect();
    let texts = texts.ok_or_else(|| {
        CommandError::type_mismatch("each address in authenticationRestrictions must be a string")
    })?;
    CidrRanges::of(&texts).map_err(CommandError::bad_value)
}
