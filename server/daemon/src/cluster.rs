//! Runs this process as a replica set member or a single node, and connects it to its peers.

pub(crate) mod backup;
pub(crate) mod key_file;
pub(crate) mod local_group;
pub(crate) mod member_client;
pub(crate) mod migration;
pub(crate) mod peers;
pub(crate) mod replication;
pub(crate) mod single_node;
pub(crate) mod standalone;
