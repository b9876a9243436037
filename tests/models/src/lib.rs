//! Model checks of the replication protocol.
