//! Command definitions and the command registry.
//!
//! Each command declares its [`CommandProperties`]: required privileges, audit events, where it
//! may run, how it is counted and which options it accepts. The properties are independent of the
//! handler that executes it.

mod audit;
mod authorization;
mod classes;
mod data_use;
mod properties;
mod read_level;

pub use audit::Audit;
pub use authorization::{
    AccessRequest, AccessTarget, Authorization, PrivilegeAction, PrivilegeResolver,
    RequiredPrivileges, Resource, own_resources,
};
pub use classes::{LatencyClass, OperationClass};
pub use data_use::{DataUse, ReadLevels};
pub use properties::{Admission, Audience, CheckReadLevel, CommandProperties, DatabaseScope};
pub use read_level::ReadConcernLevel;
