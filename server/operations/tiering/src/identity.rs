//! Prevents a server from using the wrong bucket.
//!
//! - The bucket's `identity` object says which replica set owns the bucket. It keeps out other
//!   replica sets, whose garbage collection would delete the owner's data.
//! - The data directory's `bucket.id` file says which bucket holds its table files. It lets the
//!   server distinguish a wrong or emptied bucket from the loss of single objects.

use crate::liveness::{latest_report, reporting_nodes};
use crate::records::{decode, encode, if_exists, random_id, write_file};
use quire_object_store::Bucket;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

const IDENTITY: &str = "identity";
const IDENTITY_BYTES_MAX: u64 = 1 << 16;

/// The version of the bucket's layout and object formats.
const FORMAT: u32 = 1;

/// The file that records which bucket a data directory uses. It exists for as long as the
/// directory depends on that bucket.
pub(crate) const BINDING_FILE: &str = "bucket.id";

/// The content of the `identity` object, which identifies a bucket and the replica set that owns
/// it.
#[derive(Serialize, Deserialize)]
pub(crate) struct BucketIdentity {
    format: u32,
    /// A random number that identifies the bucket independently of its URL.
    pub id: u64,
    set_name: Option<String>,
    /// The Raft ids of the members when the replica set first used the bucket. Raft ids are random,
    /// so any one of them identifies the replica set.
    first_members: BTreeSet<u64>,
}

impl BucketIdentity {
    /// Reads the bucket's identity. Returns `None` if no replica set has claimed the bucket.
    pub fn read(bucket: &dyn Bucket) -> io::Result<Option<BucketIdentity>> {
        // Use a range read for its short timeout, since this request also serves as a health check.
        let Some(bytes) = bucket.get_range(IDENTITY, 0..IDENTITY_BYTES_MAX)? else {
            return Ok(None);
        };

        let identity: BucketIdentity = decode(IDENTITY, &bytes)?.value;
        if identity.format != FORMAT {
            return Err(io::Error::other("the bucket was written by a newer version of Quire"));
        }
        Ok(Some(identity))
    }

    /// Fails if the bucket belongs to a replica set with a different name. A server that has not
    /// joined its replica set yet knows no member ids, so it can compare only the names.
    pub fn check_set_name(&self, set_name: Option<&str>) -> io::Result<()> {
        match (self.set_name.as_deref(), set_name) {
            (Some(owner), Some(own)) if owner != own => Err(owned_by_another_set()),
            _ => Ok(()),
        }
    }

    /// Claims the bucket for the replica set that consists of `members`, and returns the bucket's
    /// id. Fails if the bucket already belongs to another replica set.
    pub fn claim(
        bucket: &dyn Bucket,
        set_name: Option<String>,
        members: &BTreeSet<u64>,
    ) -> io::Result<u64> {
        let proposed = BucketIdentity {
            format: FORMAT,
            id: random_id()?,
            set_name,
            first_members: members.clone(),
        };

        // Create the identity if the bucket is unused. Several members may race to create it, so
        // read back the one that won.
        let nodes = reporting_nodes(bucket)?;
        if nodes.is_empty() {
            bucket.replace(IDENTITY, None, encode(&proposed, &[])?.into())?;
        }
        let identity = BucketIdentity::read(bucket)?.ok_or_else(owned_by_another_set)?;

        // Accept the bucket if its owner has a member in common with this replica set. All original
        // members may have been replaced, so also count the members that servers have reported
        // since.
        let mut owners = identity.first_members;
        for node in nodes {
            if let Some(report) = latest_report(bucket, node)? {
                owners.extend(report.members);
            }
        }
        if owners.is_disjoint(members) {
            return Err(owned_by_another_set());
        }
        Ok(identity.id)
    }
}

fn owned_by_another_set() -> io::Error {
    io::Error::other("the bucket belongs to another replica set; choose an empty prefix")
}

/// The URL and id of the bucket that a data directory depends on, as stored in [`BINDING_FILE`].
#[derive(Serialize, Deserialize)]
pub(crate) struct BucketBinding {
    pub url: String,
    pub id: u64,
}

impl BucketBinding {
    pub fn read(directory: &Path) -> io::Result<Option<BucketBinding>> {
        let Some(bytes) = if_exists(fs::read(directory.join(BINDING_FILE)))? else {
            return Ok(None);
        };
        Ok(Some(decode(BINDING_FILE, &bytes)?.value))
    }

    pub fn write(&self, directory: &Path) -> io::Result<()> {
        write_file(&directory.join(BINDING_FILE), &encode(self, &[])?)
    }
}

/// Returns the URL of the bucket that a data directory depends on, or `None` if it uses no bucket.
pub fn bound_url(directory: &Path) -> io::Result<Option<String>> {
    Ok(BucketBinding::read(directory)?.map(|binding| binding.url))
}
