//! Ties a bucket to one replica set, and a data directory to its bucket.

use crate::liveness::{latest_report, reporting_nodes};
use crate::records::{decode, encode, if_exists, random, write_file};
use quire_object_store::Bucket;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

const IDENTITY: &str = "identity";
const FORMAT: u32 = 1;

/// Exists in a data directory for as long as it depends on a bucket.
pub(crate) const BINDING_FILE: &str = "bucket.id";

#[derive(Serialize, Deserialize)]
pub(crate) struct BucketIdentity {
    format: u32,
    pub id: u64,
    set_name: Option<String>,
    /// Raft ids are random, so any one of them identifies the replica set.
    first_members: BTreeSet<u64>,
}

impl BucketIdentity {
    pub fn read(bucket: &dyn Bucket) -> io::Result<Option<BucketIdentity>> {
        let Some(bytes) = bucket.get_range(IDENTITY, 0..1 << 16)? else { return Ok(None) };
        match decode::<BucketIdentity>(IDENTITY, &bytes)?.0 {
            identity @ BucketIdentity { format: FORMAT, .. } => Ok(Some(identity)),
            _ => Err(io::Error::other("the bucket was written by a newer version of Quire")),
        }
    }

    /// The only check that is possible before a server has joined its replica set.
    pub fn check_name(&self, name: Option<&str>) -> io::Result<()> {
        if self.set_name.as_deref().zip(name).is_some_and(|(a, b)| a != b) {
            Err(foreign())
        } else {
            Ok(())
        }
    }

    /// Returns the bucket's id if the bucket is new, or belongs to the replica set of `members`.
    pub fn claim(
        bucket: &dyn Bucket,
        set_name: Option<String>,
        members: &BTreeSet<u64>,
    ) -> io::Result<u64> {
        let new = BucketIdentity {
            format: FORMAT,
            id: random()?,
            set_name,
            first_members: members.clone(),
        };
        let nodes = reporting_nodes(bucket)?;
        if nodes.is_empty() {
            bucket.replace(IDENTITY, None, encode(&new, &[])?.into())?;
        }
        let BucketIdentity { id, first_members: mut known, .. } =
            BucketIdentity::read(bucket)?.ok_or_else(foreign)?;
        for node in nodes {
            known.extend(latest_report(bucket, node)?.into_iter().flat_map(|it| it.members));
        }
        if known.is_disjoint(members) { Err(foreign()) } else { Ok(id) }
    }
}

fn foreign() -> io::Error {
    io::Error::other("the bucket belongs to another replica set; choose an empty prefix")
}

#[derive(Serialize, Deserialize)]
pub(crate) struct BucketBinding {
    pub url: String,
    pub id: u64,
}

impl BucketBinding {
    pub fn read(directory: &Path) -> io::Result<Option<BucketBinding>> {
        if_exists(fs::read(directory.join(BINDING_FILE)))?
            .map(|it| Ok(decode(BINDING_FILE, &it)?.0))
            .transpose()
    }

    pub fn write(&self, directory: &Path) -> io::Result<()> {
        write_file(&directory.join(BINDING_FILE), &encode(self, &[])?)
    }
}

/// Returns the URL of the bucket that a data directory depends on.
pub fn bound_url(directory: &Path) -> io::Result<Option<String>> {
    Ok(BucketBinding::read(directory)?.map(|it| it.url))
}
