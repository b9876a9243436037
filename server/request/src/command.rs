//! What a command is.
//!
//! Owns the description that each command gives of itself, from which everything around it follows:
//! who may run it and where, how it is counted, what a client may ask of it. What others need to know
//! of a command ([`CommandProperties`]) knows nothing of how it runs.

mod authorization;
mod classes;
mod data_use;
mod properties;
mod read_level;

pub use authorization::{
    AccessRequest, AccessTarget, Authorization, Demands, PrivilegeAction, RequestDemands, Resource,
    own_things,
};
pub use classes::{LatencyClass, OperationClass};
pub use data_use::{DataUse, ReadLevels};
pub use properties::{Admission, Audience, CheckReadLevel, CommandProperties, DatabaseScope};
pub use read_level::ReadConcernLevel;
