//! Process exit codes, matching mongod's for supervisors and test harnesses.

/// Exit code when a file named by a setting cannot be used.
pub const FAILURE: i32 = 1;
/// Exit code for an unknown, malformed or unsupported option.
pub const BAD_OPTIONS: i32 = 2;
/// Exit code for a fatal error at run time.
pub const ABRUPT: i32 = 14;
/// Exit code when a listening address cannot be bound.
pub const NET_ERROR: i32 = 48;
/// Exit code when the data files were written by a newer version.
pub const NEED_DOWNGRADE: i32 = 62;
/// Exit code when the data directory is missing, not writable, or in use by another process.
pub const UNCAUGHT: i32 = 100;
