//! Assembles a running server from its settings, and shuts it down in order.

pub(crate) mod first_start;
pub(crate) mod host;
pub(crate) mod repair;
pub(crate) mod serve;
