//! Process exit codes, matching mongod's for supervisors and test harnesses.

/// A file named by a setting cannot be used.
pub const FAILURE: i32 = 1;
/// An unknown, malformed or unsupported option.
pub const BAD_OPTIONS: i32 = 2;
/// A fatal error at run time.
pub const ABRUPT: i32 = 14;
/// A listening address could not be bound.
pub const NET_ERROR: i32 = 48;
/// The data files were written by a newer version.
pub const NEED_DOWNGRADE: i32 = 62;
/// The data directory is missing, not writable, or in use by another process.
pub const UNCAUGHT: i32 = 100;
