//! The server-wide memory budget for client requests.
//!
//! Code that retains significant memory for a client holds a [`MemoryCharge`], grows it in coarse
//! steps to limit contention, and releases it by dropping it. When the budget is exhausted, new
//! charges are rejected so that clients cannot run the process out of memory. The storage engine's
//! caches are limited separately.

mod spills;

pub use spills::{SpillCounters, SpillCounts, SpillingStage};

use quire_errors::{Code, CommandError};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// A category of memory use, reported separately in statistics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryUser {
    /// Connection buffers and requests that have been received but not yet executed.
    Connections,
    /// Replies that clients have not read yet.
    Replies,
    /// Pipeline stages that buffer documents, such as `$sort`, `$group` and `$sample`.
    Stages,
    /// Cursor state between batches, excluding pipeline stages.
    Cursors,
    Scripts,
    /// Uncommitted transaction writes.
    Transactions,
}

impl MemoryUser {
    pub const ALL: [MemoryUser; 6] = [
        MemoryUser::Connections,
        MemoryUser::Replies,
        MemoryUser::Stages,
        MemoryUser::Cursors,
        MemoryUser::Scripts,
        MemoryUser::Transactions,
    ];

    pub fn name(self) -> &'static str {
        match self {
            MemoryUser::Connections => "connections",
            MemoryUser::Replies => "replies",
            MemoryUser::Stages => "stages",
            MemoryUser::Cursors => "cursors",
            MemoryUser::Scripts => "scripts",
            MemoryUser::Transactions => "transactions",
        }
    }
}

/// The request memory limit and its current use by category.
#[derive(Debug)]
pub struct MemoryBudget {
    bytes_max: usize,
    used: AtomicUsize,
    users: [Share; MemoryUser::ALL.len()],
    pub spilled: SpillCounters,
    /// True while one caller has permission to exceed the memory limit ([`Overdraft`]).
    overdrawn: AtomicBool,
}

/// The bytes in use and the number of rejected reservations for one category of memory use.
#[derive(Debug, Default)]
struct Share {
    used: AtomicUsize,
    rejected: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShare {
    pub user: MemoryUser,
    pub bytes: usize,
    pub rejected: u64,
}

impl Default for MemoryBudget {
    /// An unlimited budget, for use outside a server.
    fn default() -> MemoryBudget {
        MemoryBudget::new(usize::MAX)
    }
}

impl MemoryBudget {
    pub fn new(bytes_max: usize) -> MemoryBudget {
        MemoryBudget {
            bytes_max,
            used: AtomicUsize::new(0),
            users: Default::default(),
            spilled: SpillCounters::default(),
            overdrawn: AtomicBool::new(false),
        }
    }

    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns true if more than half of the budget is in use, so idle operations should free
    /// memory.
    pub fn is_tight(&self) -> bool {
        self.used() > self.bytes_max / 2
    }

    /// Returns true if less than an eighth of the budget remains.
    pub fn is_short(&self) -> bool {
        self.used() > self.bytes_max - self.bytes_max / 8
    }

    pub fn shares(&self) -> impl Iterator<Item = MemoryShare> {
        MemoryUser::ALL.into_iter().zip(&self.users).map(|(user, share)| MemoryShare {
            user,
            bytes: share.used.load(Ordering::Relaxed),
            rejected: share.rejected.load(Ordering::Relaxed),
        })
    }

    fn share(&self, user: MemoryUser) -> Option<&Share> {
        self.users.get(user as usize)
    }

    /// Reserves `bytes`. Returns false if that would exceed the limit.
    fn take(&self, user: MemoryUser, bytes: usize) -> bool {
        let used = self.used.fetch_add(bytes, Ordering::AcqRel);
        let fits = used.checked_add(bytes).is_some_and(|wanted| wanted <= self.bytes_max);
        if !fits {
            self.used.fetch_sub(bytes, Ordering::Relaxed);
            return false;
        }
        self.share(user).map(|share| share.used.fetch_add(bytes, Ordering::Relaxed));
        true
    }

    fn take_anyway(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.used.fetch_add(bytes, Ordering::Relaxed);
        self.share(user).map(|share| share.used.fetch_add(bytes, Ordering::Relaxed));
    }

    fn release(&self, user: MemoryUser, bytes: usize) {
        if bytes == 0 {
            return;
        }
        // Decrement the per-category usage first, so that its sum never exceeds the total.
        self.share(user).map(|share| share.used.fetch_sub(bytes, Ordering::AcqRel));
        self.used.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Returns a permit to exceed the memory limit, or `None` if another caller holds it. The
    /// single permit prevents a deadlock between requests that each hold part of the memory they
    /// need.
    pub fn overdraw(self: &Arc<Self>) -> Option<Overdraft> {
        (!self.overdrawn.swap(true, Ordering::AcqRel)).then(|| Overdraft(self.clone()))
    }
}

/// A permit to exceed the memory limit, released on drop.
#[derive(Debug)]
pub struct Overdraft(Arc<MemoryBudget>);

impl Drop for Overdraft {
    fn drop(&mut self) {
        self.0.overdrawn.store(false, Ordering::Release);
    }
}

/// A reservation from the memory budget, released on drop.
#[derive(Debug)]
pub struct MemoryCharge {
    budget: Arc<MemoryBudget>,
    user: MemoryUser,
    bytes: usize,
}

impl MemoryCharge {
    pub fn new(budget: &Arc<MemoryBudget>, user: MemoryUser) -> MemoryCharge {
        MemoryCharge { budget: budget.clone(), user, bytes: 0 }
    }

    pub fn budget(&self) -> &Arc<MemoryBudget> {
        &self.budget
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Resizes the memory reservation to `bytes`. If the budget is exhausted, returns false without
    /// changing it or counting a rejection, so the caller can fall back.
    #[must_use]
    pub fn try_hold(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        if more > 0 && !self.budget.take(self.user, more) {
            return false;
        }
        self.budget.release(self.user, self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
        true
    }

    /// Resizes the memory reservation to `bytes`, or fails and counts a rejection.
    pub fn hold(&mut self, bytes: usize) -> Result<(), MemoryExhausted> {
        if self.try_hold(bytes) { Ok(()) } else { Err(self.reject()) }
    }

    /// Resizes the memory reservation, allowing the budget to be exceeded by an eighth. Use this
    /// for memory that cannot be spilled. For example, a sort may fill the whole budget before it
    /// spills, and still needs memory to emit rows.
    pub fn hold_with_reserve(&mut self, bytes: usize) -> Result<(), MemoryExhausted> {
        let (before, limit) = (self.bytes, self.budget.bytes_max);
        self.hold_anyway(bytes);
        if bytes <= before || self.budget.used() <= limit.saturating_add(limit / 8) {
            return Ok(());
        }
        self.hold_anyway(before);
        Err(self.reject())
    }

    /// Counts a rejection and returns its error.
    pub fn reject(&self) -> MemoryExhausted {
        let budget = &self.budget;
        budget.share(self.user).map(|share| share.rejected.fetch_add(1, Ordering::Relaxed));
        MemoryExhausted { used: budget.used(), bytes_max: budget.bytes_max }
    }

    /// Resizes the reservation even beyond the limit. Use for memory that is already allocated, or
    /// for tiny amounts that administrative commands need.
    pub fn hold_anyway(&mut self, bytes: usize) {
        self.budget.take_anyway(self.user, bytes.saturating_sub(self.bytes));
        self.budget.release(self.user, self.bytes.saturating_sub(bytes));
        self.bytes = bytes;
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.budget.release(self.user, self.bytes);
    }
}

/// Error returned when the request memory budget is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryExhausted {
    used: usize,
    bytes_max: usize,
}

impl fmt::Display for MemoryExhausted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MemoryExhausted { used, bytes_max } = self;
        write!(
            out,
            "request memory limit reached: {used} of {bytes_max} bytes in use \
             (memory.requestsGB); try again later"
        )
    }
}

impl From<MemoryExhausted> for CommandError {
    /// Converts a memory rejection to a client error. The rejected request has had no effect, so
    /// the error is labelled retryable.
    fn from(rejected: MemoryExhausted) -> CommandError {
        CommandError::new(Code::IngressRequestRateLimitExceeded, rejected.to_string())
            .with_label("SystemOverloadedError")
            .with_label("RetryableError")
    }
}

#[cfg(test)]
mod tests {
    use super::{MemoryBudget, MemoryCharge, MemoryUser};
    use std::sync::Arc;

    fn bytes_of(budget: &MemoryBudget, user: MemoryUser) -> usize {
        budget.shares().find(|share| share.user == user).expect("the category should exist").bytes
    }

    #[test]
    fn charge_counts_until_dropped() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut sort = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut cursor = MemoryCharge::new(&budget, MemoryUser::Cursors);
        assert!(sort.try_hold(40) && cursor.try_hold(50));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (90, 40));
        assert!(sort.try_hold(10));
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Stages)), (60, 10));
        drop(cursor);
        assert_eq!((budget.used(), bytes_of(&budget, MemoryUser::Cursors)), (10, 0));
        drop(sort);
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn rejected_charge_keeps_its_size() {
        let budget = Arc::new(MemoryBudget::new(100));
        let mut old = MemoryCharge::new(&budget, MemoryUser::Stages);
        let mut new = MemoryCharge::new(&budget, MemoryUser::Replies);
        assert!(old.try_hold(90) && new.try_hold(10));
        assert!(!new.try_hold(11));
        let error = quire_errors::CommandError::from(new.hold(usize::MAX).unwrap_err());
        assert_eq!(error.labels(), ["SystemOverloadedError", "RetryableError"]);
        assert_eq!((new.bytes(), budget.used()), (10, 100));
        let rejected: Vec<u64> = budget.shares().map(|share| share.rejected).collect();
        assert_eq!(rejected, [0, 1, 0, 0, 0, 0]);
        new.hold_anyway(50);
        assert_eq!(budget.used(), 140, "a forced charge must count beyond the limit");
        assert!(!old.try_hold(91) && old.try_hold(80), "shrinking must always succeed");
    }

    #[test]
    fn only_one_overdraft_at_a_time() {
        let budget = Arc::new(MemoryBudget::new(100));
        let first = budget.overdraw();
        assert!(first.is_some() && budget.overdraw().is_none());
        drop(first);
        assert!(budget.overdraw().is_some());
    }

    #[test]
    fn concurrent_charges_respect_limit_and_release() {
        let budget = Arc::new(MemoryBudget::new(1000));
        std::thread::scope(|scope| {
            for thread in 1..=4 {
                let budget = &budget;
                scope.spawn(move || {
                    for round in 0..1000 {
                        let mut charge = MemoryCharge::new(budget, MemoryUser::Stages);
                        if charge.try_hold(thread * 100 + round % 100) {
                            assert!(bytes_of(budget, MemoryUser::Stages) <= 1000);
                        }
                    }
                });
            }
        });
        assert_eq!(budget.used(), 0);
    }
}
