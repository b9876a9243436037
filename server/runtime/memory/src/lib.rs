//! The memory limit of the server (design record 0022).
//!
//! | Module | Limits | Reaction |
//! |---|---|---|
//! | `process` | the resident memory of the process | shrinks the caches, and reports the pressure |
//! | `budget` | memory that is reserved ahead, or kept between requests | refuses the reservation |
//! | `consumers` | the measured memory of running operations | cancels the largest |
//! | `unchecked_growth` | steps that cannot be cancelled | runs one at a time |
//!
//! [`FairQuota`], [`FairSemaphore`] and [`VirtualTime`] share memory and other resources between [`Tenant`]s.

mod budget;
mod child_memory;
mod consumers;
mod fair_quota;
mod fair_semaphore;
mod process;
mod spills;
mod tenant;
pub mod unchecked_growth;
mod virtual_time;

pub use budget::{MemoryBudget, MemoryCharge, MemoryExhausted, MemoryShare, MemoryUser, Overdraft};
pub use child_memory::{ChildMemory, ChildProcesses};
pub use consumers::{MemoryConsumer, MemoryConsumers};
pub use fair_quota::{FairQuota, QuotaClaim};
pub use fair_semaphore::{FairPermit, FairSemaphore, PendingPermit, PermitDuration};
pub use process::{MemoryPressure, MemoryProbe, ProcessMemory};
pub use quire_allocator::{
    ExternalMemory, FragmentationScan, MemoryAccount, ScanScope, unattributed,
};
pub use spills::{SpillCounters, SpillCounts, SpillingStage};
pub use tenant::Tenant;
pub use virtual_time::VirtualTime;
