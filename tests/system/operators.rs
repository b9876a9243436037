//! Replica set operations, tested with real processes on one machine.

mod copied_set;
mod forced_reconfig;
mod forged_messages;
mod initial_sync;
mod initiation;
pub(crate) mod key_file_auth;
mod log_damage;
mod majority_loss;
mod member_types;
mod membership;
mod non_electable;
mod reconfig;
mod restored_member;
mod step_down;
mod write_concerns;
pub(crate) mod write_load;
