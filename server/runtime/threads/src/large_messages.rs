//! Keeps the work on a large message from delaying the other connections of a Tokio worker.

use crate::compute_threads::cpu_count;
use crate::worker_admission::{exclude_from_step, hand_off_worker};
use quire_execution::wait::in_shared_queue;
use quire_memory::{FairSemaphore, PermitDuration, Tenant};
use std::sync::LazyLock;

/// Maximum number of bytes to decode, scan or compress directly on a runtime worker.
pub const BYTES_SERVING_MAX: usize = 512 << 10;

/// A codec cannot pause after a time slice, so it would keep a CPU of the compute pool for too long. There are
/// at least four threads, so that one tenant cannot take all of them.
static CODEC_THREADS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::new(cpu_count().max(4), PermitDuration::Unbounded));

/// Runs `work`, while another thread takes over the worker if its input is large.
pub fn work_on<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes <= BYTES_SERVING_MAX { work() } else { hand_off_worker(work) }
}

/// Runs `codec`, which encodes or decodes a message of this size. Tenants take turns with large messages, which
/// bounds the number of threads and of temporary copies.
pub async fn run_codec<T>(tenant: Tenant, bytes: usize, codec: impl FnOnce() -> T) -> T {
    if bytes <= BYTES_SERVING_MAX {
        return codec();
    }

    let _permit = Box::pin(in_shared_queue(CODEC_THREADS.acquire(tenant))).await;
    hand_off_worker(|| exclude_from_step(codec))
}
