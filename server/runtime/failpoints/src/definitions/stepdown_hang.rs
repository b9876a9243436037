//! The `stepdownHangBeforePerformingPostMemberStateUpdateActions` fail point: `replSetStepDown`
//! hangs until the fail point is disabled.
//!
//! While it hangs, the member has already stepped down and rejects writes, but connections stay
//! open. When the fail point is disabled, all client connections are closed, including the one that
//! sent the command.

pub const NAME: &str = "stepdownHangBeforePerformingPostMemberStateUpdateActions";
