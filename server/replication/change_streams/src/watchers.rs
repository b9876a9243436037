//! Registry of open change streams by what they watch (a collection, a database or the deployment),
//! with the log entries relevant to each.
//!
//! A stream is woken only for relevant entries and skips the others without reading them. A single
//! background task ([`super::ChangeFeed::follow`]) scans each log entry once, records it here and
//! wakes the affected streams at a limited rate.

use crate::scope::StreamScope;
use crate::wake_round::WakeRound;
use parking_lot::Mutex;
use quire_execution::wait::Signal;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

/// Maximum number of relevant log indexes remembered per watched namespace. A change stream that
/// lags further behind scans the log itself.
const TRACKED_ENTRIES_MAX: usize = 64;

pub(crate) struct Watchers {
    state: Mutex<WatchersState>,
    /// Notified when a stream is opened.
    opened: Signal,
    /// Number of CPUs, which sets the pace of wake-ups.
    processors: u32,
}

#[derive(Default)]
struct WatchersState {
    /// Whether a background task is tracking which log entries affect each watched namespace.
    /// Without that task, every applied entry wakes every change stream.
    is_followed: bool,
    next: u64,
    scopes: HashMap<StreamScope, WatchedScope>,
    /// Watched namespaces that have change streams waiting to be woken.
    waking: Vec<StreamScope>,
}

#[derive(Default)]
struct WatchedScope {
    signal: Arc<Signal>,
    streams: usize,
    /// The log index at which tracking started.
    since: u64,
    /// Indexes of the log entries that affect the watched namespace.
    relevant: VecDeque<u64>,
    /// One past the index of the last log entry that affects the watched namespace.
    touched: u64,
    /// The first log index for which the namespace's change streams have not been woken.
    woken: u64,
    round: Option<WakeRound>,
}

impl WatchedScope {
    /// Tracks this namespace's log entries only from index `next` on. Change streams must scan
    /// earlier entries themselves.
    fn begin_at(&mut self, next: u64) {
        (self.since, self.touched, self.woken) = (next, next, next);
        self.relevant = VecDeque::new();
    }

    fn is_waking(&self) -> bool {
        self.woken < self.touched || self.round.is_some()
    }

    /// Adds the wakers of the streams to wake now to `due`. Returns whether more must be woken
    /// later.
    fn wake_due(&mut self, (now, processors): (Instant, u32), due: &mut Vec<Waker>) -> bool {
        if let Some(round) = &mut self.round {
            due.extend(round.due(now));
        }
        self.round = self.round.take().filter(|round| !round.is_over(now));
        if self.round.is_none() && self.woken < self.touched {
            self.woken = self.touched;
            let mut round = WakeRound::begin(self.signal.advance(), processors, now);
            due.extend(round.due(now));
            self.round = Some(round).filter(|round| !round.is_over(now));
        }
        self.round.is_some()
    }

    fn note(&mut self, entry: u64) {
        self.touched = entry + 1;
        self.relevant.push_back(entry);
        if self.relevant.len() > TRACKED_ENTRIES_MAX
            && let Some(oldest) = self.relevant.pop_front()
        {
            self.since = oldest + 1;
        }
    }
}

impl Watchers {
    pub(crate) fn new(processors: u32) -> Watchers {
        Watchers { state: Mutex::default(), opened: Signal::default(), processors }
    }

    pub(crate) fn count(&self) -> usize {
        self.state.lock().scopes.values().map(|it| it.streams).sum()
    }

    pub(crate) async fn first(&self) {
        loop {
            let generation = self.opened.generation();
            if self.has_streams() {
                return;
            }
            self.opened.changed_since(generation).await;
        }
    }

    /// Returns whether any change stream is open. If not, marks the log scanner as idle.
    pub(crate) fn has_streams(&self) -> bool {
        let mut state = self.state.lock();
        let has_streams = !state.scopes.is_empty();
        state.is_followed &= has_streams;
        has_streams
    }

    /// Returns the index of the next log entry to scan, if any. Skips the backlog if no change
    /// stream was open.
    pub(crate) fn begin(&self, applied: u64) -> Option<u64> {
        let mut state = self.state.lock();
        if !state.is_followed || state.scopes.is_empty() {
            (state.is_followed, state.next) = (true, applied + 1);
            state.scopes.values_mut().for_each(|watched| watched.begin_at(applied + 1));
        }
        Some(state.next).filter(|next| *next <= applied)
    }

    /// Records which namespaces each scanned log entry affects. The scan resumes at index `next`.
    pub(crate) fn note(&self, next: u64, touched: &[(u64, StreamScope)]) {
        let mut state = self.state.lock();
        let WatchersState { scopes, waking, .. } = &mut *state;
        for (entry, scope) in touched {
            let Some(watched) = scopes.get_mut(scope) else { continue };
            if watched.touched > *entry {
                // One log entry can affect the same watched namespace more than once; record it
                // only once.
                continue;
            }
            if !watched.is_waking() {
                waking.push(scope.clone());
            }
            watched.note(*entry);
        }
        state.next = next;
    }

    /// Skips ahead to log index `next` because earlier entries are unavailable. All change streams
    /// are woken to check whether they have lost history.
    pub(crate) fn skip(&self, next: u64) {
        let mut state = self.state.lock();
        state.next = next;
        let WatchersState { scopes, waking, .. } = &mut *state;
        *waking = scopes.keys().cloned().collect();
        for watched in scopes.values_mut() {
            (watched.since, watched.touched, watched.relevant) = (next, next, VecDeque::new());
        }
    }

    /// Wakes the streams that are due. Returns whether more wake-ups are pending.
    pub(crate) fn wake_due(&self, now: Instant) -> bool {
        let mut due = Vec::new();
        let mut state = self.state.lock();
        let WatchersState { scopes, waking, .. } = &mut *state;
        waking.retain(|scope| {
            let watched = scopes.get_mut(scope);
            watched.is_some_and(|watched| watched.wake_due((now, self.processors), &mut due))
        });
        let are_left = !waking.is_empty();
        drop(state);
        due.into_iter().for_each(Waker::wake);
        are_left
    }
}

/// A change stream's registration as a watcher of its namespace, removed on drop.
pub(crate) struct WatchRegistration {
    watchers: Arc<Watchers>,
    scope: StreamScope,
}

impl WatchRegistration {
    pub(crate) fn begin(watchers: &Arc<Watchers>, scope: &StreamScope) -> WatchRegistration {
        let mut state = watchers.state.lock();
        let next = state.next;
        let watched = state.scopes.entry(scope.clone()).or_default();
        if watched.streams == 0 {
            watched.begin_at(next);
        }
        watched.streams += 1;
        drop(state);
        watchers.opened.notify();
        WatchRegistration { watchers: watchers.clone(), scope: scope.clone() }
    }

    /// Returns the signal that fires when the watched namespace changes. Returns `None` if the
    /// background task that scans the log for change streams is idle.
    pub(crate) fn signal(&self) -> Option<Arc<Signal>> {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope).filter(|_| state.is_followed)?;
        Some(watched.signal.clone())
    }

    /// Returns whether the namespace's change streams were woken for this log index or a later one.
    /// Always true while the background log scan is idle.
    pub(crate) fn was_woken(&self, next: u64) -> bool {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope).filter(|_| state.is_followed);
        watched.is_none_or(|watched| next < watched.woken)
    }

    /// Returns the first and last index of the next run of consecutive log entries, at or after
    /// `next`, that may affect the watched namespace.
    pub(crate) fn first_from(&self, next: u64) -> (u64, u64) {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope);
        let Some(watched) = watched.filter(|watched| watched.since <= next) else {
            return (next, u64::MAX);
        };
        let mut relevant = watched.relevant.iter().copied().skip_while(|entry| *entry < next);
        let Some(first) = relevant.next() else { return (state.next.max(next), u64::MAX) };
        (first, relevant.fold(first, |last, entry| if entry == last + 1 { entry } else { last }))
    }
}

impl Drop for WatchRegistration {
    fn drop(&mut self) {
        let mut state = self.watchers.state.lock();
        let Some(watched) = state.scopes.get_mut(&self.scope) else { return };
        watched.streams = watched.streams.saturating_sub(1);
        if watched.streams == 0 {
            state.scopes.remove(&self.scope);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{TRACKED_ENTRIES_MAX, WatchRegistration, Watchers};
    use crate::StreamScope;
    use quire_documents::Namespace;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Waker};
    use std::time::{Duration, Instant};

    fn watchers() -> Arc<Watchers> {
        Arc::new(Watchers::new(1))
    }

    fn collection(name: &str) -> StreamScope {
        StreamScope::Collection(Namespace::new("db", name).unwrap())
    }

    fn note(watchers: &Watchers, entries: &[(u64, &str)], next: u64) {
        let touched = entries.iter().map(|(entry, name)| (*entry, collection(name)));
        watchers.note(next, &touched.collect::<Vec<_>>());
        assert!(!watchers.wake_due(Instant::now()), "a few streams must be woken at once");
    }

    #[test]
    fn wakes_only_affected_streams() {
        let watchers = watchers();
        let early = WatchRegistration::begin(&watchers, &collection("a"));
        assert!(early.signal().is_none(), "the follower has not started");
        drop(early);
        assert_eq!(watchers.begin(9), None, "no stream is open");
        let (a, b) = (collection("a"), collection("b"));
        let (a, b) =
            (WatchRegistration::begin(&watchers, &a), WatchRegistration::begin(&watchers, &b));
        let generations = || [&a, &b].map(|watching| watching.signal().unwrap().generation());
        assert_eq!(watchers.begin(9), None);
        assert_eq!(watchers.begin(20), Some(10));
        note(&watchers, &[(11, "a"), (11, "a"), (13, "a"), (14, "c")], 15);
        assert_eq!(generations(), [1, 0], "one wake-up covers all entries");
        note(&watchers, &[(15, "a"), (16, "b")], 21);
        assert_eq!(generations(), [2, 1]);
        watchers.skip(30);
        assert!(!watchers.wake_due(Instant::now()));
        assert_eq!(generations(), [3, 2], "a skip wakes every stream");
        assert_eq!((a.first_from(25).0, a.first_from(30).0), (25, 30));
    }

    #[test]
    fn stream_skips_irrelevant_entries() {
        let watchers = watchers();
        assert_eq!(watchers.begin(9), None);
        let a = WatchRegistration::begin(&watchers, &collection("a"));
        let first = |next| a.first_from(next).0;
        assert_eq!((first(5), first(10)), (5, 10), "earlier entries are not tracked");
        note(&watchers, &[(12, "a"), (15, "b"), (17, "a")], 20);
        assert_eq!([9, 10, 12, 13, 18, 20, 25].map(first), [9, 12, 12, 17, 20, 20, 25]);
        assert_eq!(a.first_from(12), (12, 12), "the following entry is irrelevant");
        note(&watchers, &[(20, "a"), (21, "a"), (23, "a")], 24);
        assert_eq!(a.first_from(18), (20, 21), "consecutive entries form one run");
        assert_eq!(a.first_from(24), (24, u64::MAX), "not scanned yet");
        let many: Vec<_> = (0..TRACKED_ENTRIES_MAX as u64).map(|n| (24 + n, "a")).collect();
        note(&watchers, &many, 200);
        assert_eq!([12, 17].map(first), [12, 17], "evicted entries cannot be skipped");
        assert_eq!([24, 80, 150].map(first), [24, 80, 200]);
    }

    #[test]
    fn up_to_date_stream_needs_no_scan() {
        let watchers = watchers();
        let a = WatchRegistration::begin(&watchers, &collection("a"));
        assert!(a.was_woken(10), "the follower has not started");
        assert_eq!(watchers.begin(9), None);
        assert_eq!([9, 10].map(|next| a.was_woken(next)), [true, false]);
        note(&watchers, &[(12, "a"), (13, "b")], 15);
        assert_eq!([12, 13, 15].map(|next| a.was_woken(next)), [true, false, false]);
        let late = WatchRegistration::begin(&watchers, &collection("b"));
        assert!(late.was_woken(13), "the entry predates the stream");
        watchers.skip(30);
        assert!(!watchers.wake_due(Instant::now()));
        assert!(a.was_woken(20) && late.was_woken(20));
    }

    #[test]
    fn changes_during_round_wait_for_next_round() {
        const STREAMS: usize = 100;
        let watchers = watchers();
        let a = WatchRegistration::begin(&watchers, &collection("a"));
        assert_eq!(watchers.begin(9), None);
        let signal = a.signal().unwrap();
        let mut context = Context::from_waker(Waker::noop());
        let mut waiting: Vec<_> = (0..STREAMS).map(|_| Box::pin(signal.changed_since(0))).collect();
        for waiting in &mut waiting {
            assert!(waiting.as_mut().poll(&mut context).is_pending());
        }
        let now = Instant::now();
        watchers.note(13, &[(12, collection("a"))]);
        assert!(watchers.wake_due(now), "wake-ups must be paced");
        watchers.note(15, &[(14, collection("a"))]);
        assert!(watchers.wake_due(now));
        assert_eq!((a.was_woken(12), a.was_woken(14)), (true, false));
        assert!(!watchers.wake_due(now + Duration::from_secs(1)));
        assert!(a.was_woken(14));
        assert_eq!(signal.generation(), 2);
    }

    #[test]
    fn follower_idles_without_streams() {
        let watchers = watchers();
        let mut context = Context::from_waker(Waker::noop());
        let mut first = pin!(watchers.first());
        assert!(first.as_mut().poll(&mut context).is_pending());
        let watching = WatchRegistration::begin(&watchers, &collection("a"));
        assert!(first.as_mut().poll(&mut context).is_ready());
        assert_eq!(watchers.begin(50), None, "the follower starts with new entries");
        assert!(watching.signal().is_some());
        assert_eq!(watchers.begin(51), Some(51));
    }

    #[test]
    fn closed_streams_are_unregistered() {
        let watchers = watchers();
        let both = [(); 2].map(|()| WatchRegistration::begin(&watchers, &collection("a")));
        assert_eq!(watchers.begin(1), None, "existing streams scan earlier entries themselves");
        let [one, other] = both;
        drop(one);
        assert!(other.signal().is_some());
        drop(other);
        assert!(watchers.state.lock().scopes.is_empty());
    }
}
