//! Lets a read give up its memory and its thread instead of waiting for a CPU with them.
//!
//! The dispatcher allows this only in the first step of a command that it can repeat, so little work is lost. A
//! request that finishes in that step is never delayed.

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub struct Deferral(Mutex<DeferralState>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DeferralState {
    #[default]
    Forbidden,
    Allowed,
    /// Every checkpoint fails, until the dispatcher repeats the command.
    Deferred,
}

impl Deferral {
    pub fn allow(&self) {
        *self.0.lock() = DeferralState::Allowed;
    }

    /// Ends the period in which the operation may be deferred. Does not undo a deferral.
    pub fn forbid(&self) {
        let mut state = self.0.lock();
        if *state == DeferralState::Allowed {
            *state = DeferralState::Forbidden;
        }
    }

    /// Returns whether the operation was deferred, and lets it run again, without another deferral.
    pub fn take(&self) -> bool {
        std::mem::take(&mut *self.0.lock()) == DeferralState::Deferred
    }

    /// Defers the operation if that is allowed and `is_needed`. Returns whether it is deferred.
    pub(super) fn defer_if(&self, is_needed: impl FnOnce() -> bool) -> bool {
        let mut state = self.0.lock();
        if *state == DeferralState::Allowed && is_needed() {
            *state = DeferralState::Deferred;
        }
        *state == DeferralState::Deferred
    }
}

#[cfg(test)]
mod tests {
    use super::Deferral;

    #[test]
    fn deferral_lasts_until_taken_and_happens_once() {
        let deferral = Deferral::default();
        assert!(!deferral.defer_if(|| true));

        deferral.allow();
        assert!(!deferral.defer_if(|| false));
        assert!(deferral.defer_if(|| true));
        deferral.forbid();
        assert!(deferral.defer_if(|| false));

        assert!(deferral.take());
        assert!(!deferral.defer_if(|| true));
        assert!(!deferral.take());
    }

    #[test]
    fn forbidden_operation_is_not_deferred() {
        let deferral = Deferral::default();
        deferral.allow();
        deferral.forbid();
        assert!(!deferral.defer_if(|| true));
    }
}
