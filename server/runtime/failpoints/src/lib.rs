//! Fail points: faults that tests enable by name with `configureFailPoint`.
//!
//! Defines the mechanism ([`FailPoint`]), the set of fail points of one node ([`FailPoints`]) and
//! the parsing of their `data`. A fail point only decides whether it triggers; the calling code
//! performs the fault.
//!
//! Fail points belong to one node rather than to the process, and do not survive a restart. Clients
//! can use them only if test commands are enabled. A disabled fail point costs one relaxed atomic
//! load.

mod definitions;
mod direction;
mod fields;
mod mode;
mod point;
mod registry;
mod requests;

pub use definitions::fail_command::{CommandOutcome, FailCommand};
pub use definitions::fail_get_more_after_cursor_checkout::FailGetMore;
pub use definitions::on_primary_transactional_write::OnTransactionalWrite;
pub use definitions::quire_block_client_threads::BlockClientThreads;
pub use definitions::quire_client_bytes::{ClientBytes, ClientMessage};
pub use definitions::quire_disk::{Disk, DiskFault, DiskTarget};
pub use definitions::quire_election::Election;
pub use definitions::quire_peer_traffic::{PeerFault, PeerMessage, PeerTraffic};
pub use definitions::quire_refuse_allocation::RefuseAllocation;
pub use definitions::quire_task::{TaskAction, TaskFault};
pub use direction::TrafficDirection;
pub use mode::FailPointMode;
pub use point::{FailPoint, FailPointControl, FailPointData};
pub use registry::{FailPoints, RegisteredFailPoint, registered};
pub use requests::{AppNameFilter, FailPointRequest};
