//! Runs this process as a replica set member or a single node, and connects it to its peers.

pub(crate) mod asking;
pub(crate) mod key_file;
pub(crate) mod lone;
pub(crate) mod own_group;
pub(crate) mod peers;
pub(crate) mod replication;
pub(crate) mod standalone;
