//! Fail points: faults that tests enable by name with `configureFailPoint`.
//!
//! Defines the mechanism ([`FailPoint`]), the set of fail points of one node ([`FailPoints`]) and
//! the parsing of their `data`. A fail point only decides whether it triggers; the calling code
//! performs the fault.
//!
//! Fail points belong to one node rather than to the process, and do not survive a restart. Clients
//! can use them only if test commands are enabled. A disabled fail point costs one relaxed atomic
//! load.

mod direction;
mod fields;
mod mode;
mod point;
mod points;
mod registry;
mod requests;

pub use direction::TrafficDirection;
pub use mode::FailPointMode;
pub use point::{FailPoint, FailPointControl, FailPointData};
pub use points::fail_command::{CommandOutcome, FailCommand};
pub use points::fail_get_more_after_cursor_checkout::FailGetMore;
pub use points::on_primary_transactional_write::OnTransactionalWrite;
pub use points::quire_block_client_threads::BlockClientThreads;
pub use points::quire_client_bytes::{ClientBytes, ClientMessage};
pub use points::quire_disk::{Disk, DiskFault, DiskTarget};
pub use points::quire_election::Election;
pub use points::quire_peer_traffic::{PeerFault, PeerMessage, PeerTraffic};
pub use registry::{FailPoints, RegisteredFailPoint, registered};
pub use requests::{AppNameFilter, FailPointRequest};
