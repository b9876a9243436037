//! The `stopReplProducer` fail point: this node ignores log entries from the leader.
//!
//! It still receives heartbeats, so it starts no election. Triggers once per ignored append
//! message.

pub const NAME: &str = "stopReplProducer";
