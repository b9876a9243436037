//! Decides how much work bulk writers may have in the log, proposed but not yet applied.
//!
//! Entries are applied in order, so this window is the delay that bulk writers cause for every other
//! write. It is narrow while short writes compete with them, and wide otherwise. Like a TCP window, it
//! grows with the commit latency, so that slow disks and distant members stay busy.
//!
//! This module has no lock or clock: the caller supplies each [`LogObservation`].

use crate::concurrency::ApplyCost;
use quire_log::Timestamp;
use quire_memory::Tenant;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The minimum window, in apply time, with and without competing short writes.
const CONTENDED_WINDOW: Duration = Duration::from_micros(500);
const UNCONTENDED_WINDOW: Duration = Duration::from_millis(10);

/// The log counts as contended while a short write is queued behind a bulk write, and for this long
/// after the short write is expected to finish.
const CONTENDED_FOR: Duration = Duration::from_millis(50);

/// The log counts as stalled if it has applied no entry for this much longer than all of them should take.
/// It is well above the commit latency of a busy replica set, in which all writers must keep their order.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// The memory limit. It applies separately to the turns, which one entry can exceed, and to the rest.
const QUEUED_COST_MAX: ApplyCost = ApplyCost::of_bytes(16 << 20);

/// The limit for the turns of writers that must not wait. It admits a batch of 100,000 small documents.
const OVERDUE_BYTES_MAX: usize = 128 << 20;
/// That limit is at most the requests' memory divided by this, because the log holds several copies of an entry.
const OVERDUE_MEMORY_DIVISOR: usize = 4;

/// The estimates are compared with the measured apply time after this much work.
const CALIBRATION_COST: ApplyCost = ApplyCost(4_000_000);
/// The range of measured time over estimated time. It limits the influence of outliers.
const SLOWDOWN_MIN: f64 = 0.5;
const SLOWDOWN_MAX: f64 = 8.0;

/// The state of the log at one moment.
#[derive(Clone, Copy)]
pub(super) struct LogObservation {
    pub(super) at: Instant,
    pub(super) epoch: u64,
    pub(super) applied: Timestamp,
    /// The total time that this member has spent applying entries.
    pub(super) apply_time: Duration,
}

/// Work that is finished once the log is applied up to `through`.
struct QueuedWork {
    through: Timestamp,
    cost: ApplyCost,
    queued: LogObservation,
}

#[derive(Default)]
struct WorkQueue {
    items: VecDeque<QueuedWork>,
    cost: ApplyCost,
}

impl WorkQueue {
    fn push(&mut self, work: QueuedWork) {
        self.cost = self.cost + work.cost;
        self.items.push_back(work);
    }

    fn pop_applied(&mut self, applied: Timestamp) -> Option<QueuedWork> {
        let work = self.items.pop_front_if(|work| work.through <= applied)?;
        self.cost = self.cost.saturating_sub(work.cost);
        Some(work)
    }
}

/// A turn that exceeded the window, because its work could not be cut.
struct OversizedTurn {
    tenant: Tenant,
    cost: ApplyCost,
    through: Timestamp,
    /// `None` until the turn is applied.
    expires: Option<Instant>,
}

pub(super) struct LogWindow {
    now: LogObservation,
    /// All unapplied entries.
    entries: WorkQueue,
    /// The work that bulk writers were granted, and that is not applied yet.
    turns: WorkQueue,
    /// The work of writers that did not wait, because the log was stalled. It is outside the window, so
    /// that they cannot keep the window full for the writers that wait.
    overdue: WorkQueue,
    /// The oversized turns that are unapplied, or were applied less than their own duration ago.
    oversized: Vec<OversizedTurn>,
    /// The last turn behind which a short write has queued.
    contended_through: Timestamp,
    contended_until: Instant,
    progressed_at: Instant,
    /// The lowest recent time from a proposal to its result, without the time spent applying.
    commit_latency: Duration,
    /// Moving average of the measured apply time over the estimated one.
    slowdown: f64,
    /// The total apply time at the last calibration, and the cost of the entries applied since.
    calibrated_at: Duration,
    uncalibrated: ApplyCost,
}

impl LogWindow {
    pub(super) fn new(now: LogObservation) -> LogWindow {
        LogWindow {
            now,
            entries: WorkQueue::default(),
            turns: WorkQueue::default(),
            overdue: WorkQueue::default(),
            oversized: Vec::new(),
            contended_through: Timestamp::ZERO,
            contended_until: now.at,
            progressed_at: now.at,
            commit_latency: Duration::ZERO,
            slowdown: 1.0,
            calibrated_at: now.apply_time,
            uncalibrated: ApplyCost::default(),
        }
    }

    /// Removes the work that has been applied or lost. Must be called before any other operation.
    pub(super) fn observe(&mut self, now: LogObservation) {
        if now.epoch != self.now.epoch {
            *self = LogWindow::new(now);
        }
        self.now = now;

        while let Some(entry) = self.entries.pop_applied(now.applied) {
            self.uncalibrated = self.uncalibrated + entry.cost;
            self.progressed_at = now.at;
        }
        if self.uncalibrated >= CALIBRATION_COST {
            self.calibrate();
        }

        while self.overdue.pop_applied(now.applied).is_some() {}
        while let Some(turn) = self.turns.pop_applied(now.applied) {
            self.sample_latency(turn.queued);
            if turn.through == self.contended_through {
                self.contended_until = now.at + self.commit_latency + CONTENDED_FOR;
            }
        }
        self.expire_oversized_turns();
    }

    fn expire_oversized_turns(&mut self) {
        let LogObservation { at, applied, .. } = self.now;
        self.oversized.retain_mut(|turn| {
            let duration = Duration::from_nanos(turn.cost.0);
            applied < turn.through || at < *turn.expires.get_or_insert(at + duration)
        });
    }

    fn calibrate(&mut self) {
        let measured = self.now.apply_time.saturating_sub(self.calibrated_at);
        let sample = measured.div_duration_f64(Duration::from_nanos(self.uncalibrated.0));
        self.slowdown += (sample.clamp(SLOWDOWN_MIN, SLOWDOWN_MAX) - self.slowdown) / 4.0;

        self.calibrated_at = self.now.apply_time;
        self.uncalibrated = ApplyCost::default();
    }

    fn sample_latency(&mut self, queued: LogObservation) {
        let applying = self.now.apply_time.saturating_sub(queued.apply_time);
        let sample = self.now.at.duration_since(queued.at).saturating_sub(applying);

        // A late observation overstates the latency, so the estimate rises only gradually.
        self.commit_latency = sample.min(self.commit_latency.max(CONTENDED_WINDOW) * 5 / 4);
    }

    /// Records an entry that was proposed in `epoch`.
    pub(super) fn add_entry(&mut self, epoch: u64, through: Timestamp, cost: ApplyCost) {
        if self.entries.items.is_empty() {
            self.progressed_at = self.now.at;
        }
        if epoch == self.now.epoch {
            self.entries.push(QueuedWork { through, cost, queued: self.now });
        }
    }

    /// Occupies part of the window until the entries proposed so far are applied.
    pub(super) fn add_turn(&mut self, tenant: Tenant, cost: ApplyCost) {
        let Some(turn) = self.turn_of(cost) else { return };
        if cost > self.size() {
            let through = turn.through;
            self.oversized.push(OversizedTurn { tenant, cost, through, expires: None });
        }
        self.turns.push(turn);
    }

    /// Like [`LogWindow::add_turn`], for a writer that has passed the queue.
    pub(super) fn add_overdue_turn(&mut self, cost: ApplyCost) {
        if let Some(turn) = self.turn_of(cost) {
            self.overdue.push(turn);
        }
    }

    /// Returns a turn that ends with the last proposed entry, unless that is already applied.
    fn turn_of(&self, cost: ApplyCost) -> Option<QueuedWork> {
        let last = self.entries.items.back()?;
        Some(QueuedWork { through: last.through, cost, queued: self.now })
    }

    pub(super) fn note_short_write(&mut self) {
        if let Some(turn) = self.turns.items.back() {
            self.contended_through = turn.through;
        }
    }

    fn is_contended(&self) -> bool {
        self.now.applied < self.contended_through || self.now.at < self.contended_until
    }

    pub(super) fn is_stalled(&self) -> bool {
        let expected = Duration::from_nanos(self.entries.cost.0).mul_f64(self.slowdown);
        !self.entries.items.is_empty()
            && self.now.at >= self.progressed_at + expected + STALLED_AFTER
    }

    /// Returns the size of the window.
    pub(super) fn size(&self) -> ApplyCost {
        let time = match self.is_contended() {
            true => CONTENDED_WINDOW.max(self.commit_latency / 2),
            false => UNCONTENDED_WINDOW.max(self.commit_latency * 2),
        };
        ApplyCost((time.as_nanos() as f64 / self.slowdown) as u64).min(QUEUED_COST_MAX)
    }

    /// Returns the target size of a tenant's next entry.
    pub(super) fn entry_size(&self, tenant: Tenant) -> ApplyCost {
        self.size().max(self.compensation(tenant))
    }

    /// Returns the least that a tenant's turn is worth, however small its entries are.
    pub(super) fn turn_size(&self, tenant: Tenant, quantum: ApplyCost) -> ApplyCost {
        self.size().min(quantum).max(self.compensation(tenant))
    }

    /// Returns how much a tenant may write at once between the oversized turns of others. With turns of the usual size,
    /// it would get a tiny part of the log.
    fn compensation(&self, tenant: Tenant) -> ApplyCost {
        let foreign = self.oversized.iter().filter(|turn| turn.tenant != tenant);
        let largest = foreign.map(|turn| turn.cost).fold(ApplyCost(0), ApplyCost::max);
        // With more than half, two writers could keep each other's turns large.
        ApplyCost(largest.0 / 2).min(QUEUED_COST_MAX)
    }

    pub(super) fn has_room_for_turn(&self) -> bool {
        if self.is_contended() {
            // The next entry can fill the window by itself.
            return self.turns.cost.0 < self.size().0 / 2;
        }

        // Double buffering: one entry is replicated while another is applied.
        self.turns.cost < QUEUED_COST_MAX
            && (self.turns.cost < self.size() || self.turns.items.len() < 2)
    }

    /// Returns whether a writer may pass the queue, in a server that has this much memory for requests.
    pub(super) fn has_memory_for_overdue_turn(&self, request_bytes_max: usize) -> bool {
        let bytes_max = OVERDUE_BYTES_MAX.min(request_bytes_max / OVERDUE_MEMORY_DIVISOR);
        self.overdue.cost < ApplyCost::of_bytes(bytes_max)
    }

    /// Returns whether an entry may be proposed without a turn.
    pub(super) fn has_memory_for(&self, cost: ApplyCost) -> bool {
        self.entries.cost.saturating_sub(self.turns.cost + self.overdue.cost) + cost
            <= QUEUED_COST_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);
    const TURN: ApplyCost = ApplyCost(1_000_000);
    const WRITER: Tenant = Tenant::WITHOUT_DATABASE;

    fn empty() -> LogWindow {
        let at = Instant::now();
        LogWindow::new(LogObservation {
            at,
            epoch: 0,
            applied: Timestamp::ZERO,
            apply_time: Duration::ZERO,
        })
    }

    /// Grants turns until the window is full, and returns their number.
    fn fill(window: &mut LogWindow) -> u32 {
        let mut turns = 0;
        while window.has_room_for_turn() {
            window.add_entry(window.now.epoch, window.now.applied.next(), TURN);
            window.add_turn(WRITER, TURN);
            turns += 1;
        }
        turns
    }

    fn apply_all(window: &mut LogWindow, latency: Duration, applying: Duration) {
        let now = window.now;
        window.observe(LogObservation {
            at: now.at + latency + applying,
            applied: now.applied.next(),
            apply_time: now.apply_time + applying,
            ..now
        });
    }

    fn steady_turns(latency: Duration, time_per_turn: Duration) -> u32 {
        let mut window = empty();
        for _ in 0..100 {
            let turns = fill(&mut window);
            apply_all(&mut window, latency, time_per_turn * turns);
        }
        fill(&mut window)
    }

    #[test]
    fn window_is_narrow_only_while_short_writes_compete() {
        let mut window = empty();
        window.note_short_write();
        assert_eq!(fill(&mut window), 10);

        window.note_short_write();
        apply_all(&mut window, Duration::ZERO, 10 * MILLISECOND);
        assert_eq!(fill(&mut window), 1);

        apply_all(&mut window, CONTENDED_FOR, MILLISECOND);
        assert_eq!(fill(&mut window), 10);
    }

    #[test]
    fn window_follows_the_measured_apply_time() {
        assert_eq!(steady_turns(Duration::ZERO, 4 * MILLISECOND), 3);
    }

    #[test]
    fn window_grows_with_latency_up_to_the_memory_limit() {
        assert_eq!(steady_turns(10 * MILLISECOND, MILLISECOND), 20);
        assert_eq!(steady_turns(1000 * MILLISECOND, MILLISECOND), 34);
    }

    #[test]
    fn large_turn_leaves_memory_for_short_writes() {
        let mut window = empty();
        let large = ApplyCost::of_bytes(100 << 20);
        window.add_entry(0, Timestamp(1), large);
        window.add_turn(WRITER, large);
        assert!(window.has_memory_for(TURN) && !window.has_room_for_turn());

        window.add_entry(0, Timestamp(2), QUEUED_COST_MAX);
        assert!(!window.has_memory_for(TURN));
    }

    /// Proposes one entry in a turn, with a short write behind it, and applies it.
    fn apply_contended_turn(window: &mut LogWindow, tenant: Tenant, cost: ApplyCost) {
        window.add_entry(0, window.now.applied.next(), cost);
        window.add_turn(tenant, cost);
        window.note_short_write();
        apply_all(window, Duration::ZERO, Duration::from_nanos(cost.0));
    }

    #[test]
    fn oversized_turn_enlarges_the_entries_of_other_tenants_for_a_while() {
        let mut window = empty();
        let [large, small] = ["large", "small"].map(Tenant::of_database);
        apply_contended_turn(&mut window, large, ApplyCost(40 * TURN.0));
        apply_contended_turn(&mut window, small, TURN);
        assert_eq!(window.entry_size(WRITER), ApplyCost(20 * TURN.0));
        assert_eq!(window.turn_size(WRITER, TURN), ApplyCost(20 * TURN.0));
        assert_eq!(window.entry_size(large), window.size());

        apply_all(&mut window, 40 * MILLISECOND, Duration::ZERO);
        assert_eq!(window.entry_size(WRITER), window.size());
    }

    #[test]
    fn enlarged_entries_are_bounded_and_shrink_again() {
        let mut window = empty();
        let tenants = Vec::from_iter((0..8).map(|number| Tenant::of_database(&number.to_string())));
        apply_contended_turn(&mut window, WRITER, ApplyCost(1000 * TURN.0));
        assert_eq!(window.entry_size(tenants[0]), QUEUED_COST_MAX);

        for &tenant in tenants.iter().cycle().take(100) {
            let cost = window.entry_size(tenant);
            apply_contended_turn(&mut window, tenant, cost);
        }
        assert_eq!(window.entry_size(WRITER), window.size());
        assert!(window.oversized.is_empty());
    }

    #[test]
    fn overdue_writers_do_not_fill_the_window() {
        let mut window = empty();
        let cost = ApplyCost::of_bytes(OVERDUE_BYTES_MAX);
        window.add_entry(0, Timestamp(1), cost);
        window.add_overdue_turn(cost);

        assert!(!window.has_memory_for_overdue_turn(usize::MAX));
        assert!(window.has_room_for_turn() && window.has_memory_for(TURN));
    }

    #[test]
    fn overdue_work_follows_the_memory_limit() {
        let mut window = empty();
        let cost = ApplyCost::of_bytes(40 << 20);
        window.add_entry(0, Timestamp(1), cost);
        window.add_overdue_turn(cost);

        assert!(window.has_memory_for_overdue_turn(1 << 30));
        assert!(!window.has_memory_for_overdue_turn(128 << 20));
    }

    #[test]
    fn applying_a_large_entry_is_not_a_stall() {
        let mut window = empty();
        window.add_entry(0, Timestamp(1), ApplyCost(1000 * TURN.0));

        for is_stalled in [false, true] {
            window.observe(LogObservation { at: window.now.at + 800 * MILLISECOND, ..window.now });
            assert_eq!(window.is_stalled(), is_stalled);
        }
    }

    #[test]
    fn lost_entries_leave_the_window() {
        let mut window = empty();
        fill(&mut window);

        window.observe(LogObservation { epoch: 1, ..window.now });
        window.add_entry(0, Timestamp(9), QUEUED_COST_MAX);
        window.add_turn(WRITER, QUEUED_COST_MAX);

        assert_eq!(fill(&mut window), 10);
    }
}
