//! Who watches what, and which entries of the log are about it.
//!
//! Owns that a stream is called only for what concerns it, and passes by the rest without reading it. One
//! task looks through each entry once ([`super::ChangeFeed::follow`]) and notes it here for the scopes that
//! it touches; it does nothing while nobody watches. It calls the streams too, in rounds ([`CallRound`]).

use super::call_round::CallRound;
use super::scope::StreamScope;
use parking_lot::Mutex;
use quire_execution::wait::Signal;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

/// Entries that are noted for a scope. Who is further behind looks for himself.
const NOTED_MAX: usize = 64;

pub(super) struct Watchers {
    state: Mutex<WatchersState>,
    /// Rings when a stream is opened.
    opened: Signal,
    /// How many there are to serve those who are called.
    processors: u32,
}

#[derive(Default)]
struct WatchersState {
    /// Somebody looks through the log. Until then streams are woken by whatever is applied.
    is_followed: bool,
    /// The entry that is to be looked through next.
    next: u64,
    scopes: HashMap<StreamScope, WatchedScope>,
    /// Those whose streams are to be called.
    calling: Vec<StreamScope>,
}

#[derive(Default)]
struct WatchedScope {
    signal: Arc<Signal>,
    /// How many streams there are on it.
    streams: usize,
    /// From this entry on everything was looked through.
    since: u64,
    /// The entries since then that touch it.
    noted: VecDeque<u64>,
    /// Behind the last of them.
    touched: u64,
    /// Streams were called for those before this one.
    called: u64,
    round: Option<CallRound>,
}

impl WatchedScope {
    /// Everything before `next` is for the streams to find by themselves.
    fn begin_at(&mut self, next: u64) {
        (self.since, self.touched, self.called) = (next, next, next);
        self.noted = VecDeque::new();
    }

    fn is_calling(&self) -> bool {
        self.called < self.touched || self.round.is_some()
    }

    /// Adds those streams whose turn it is, of this round or of the next one. Tells whether others have to wait
    /// for theirs.
    fn call(&mut self, (now, processors): (Instant, u32), due: &mut Vec<Waker>) -> bool {
        if let Some(round) = &mut self.round {
            due.extend(round.due(now));
        }
        self.round = self.round.take().filter(|round| !round.is_over(now));
        if self.round.is_none() && self.called < self.touched {
            self.called = self.touched;
            let mut round = CallRound::begin(self.signal.happen(), processors, now);
            due.extend(round.due(now));
            self.round = Some(round).filter(|round| !round.is_over(now));
        }
        self.round.is_some()
    }

    fn note(&mut self, entry: u64) {
        self.touched = entry + 1;
        self.noted.push_back(entry);
        if self.noted.len() > NOTED_MAX
            && let Some(oldest) = self.noted.pop_front()
        {
            self.since = oldest + 1;
        }
    }
}

impl Watchers {
    pub(super) fn new(processors: u32) -> Watchers {
        Watchers { state: Mutex::default(), opened: Signal::default(), processors }
    }

    /// Waits until somebody watches.
    pub(super) async fn first(&self) {
        loop {
            let generation = self.opened.generation();
            if self.are_there() {
                return;
            }
            self.opened.changed_since(generation).await;
        }
    }

    /// Where there are none, nobody will look until one comes.
    pub(super) fn are_there(&self) -> bool {
        let mut state = self.state.lock();
        let are_there = !state.scopes.is_empty();
        state.is_followed &= are_there;
        are_there
    }

    /// The next entry to look through. None up to `applied` is, if nobody would hear of it, or if this is
    /// the first time.
    pub(super) fn begin(&self, applied: u64) -> Option<u64> {
        let mut state = self.state.lock();
        if !state.is_followed || state.scopes.is_empty() {
            (state.is_followed, state.next) = (true, applied + 1);
            state.scopes.values_mut().for_each(|watched| watched.begin_at(applied + 1));
        }
        Some(state.next).filter(|next| *next <= applied)
    }

    /// Entries were looked through up to `next`, each of which touches these scopes.
    pub(super) fn note(&self, next: u64, touched: &[(u64, StreamScope)]) {
        let mut state = self.state.lock();
        let WatchersState { scopes, calling, .. } = &mut *state;
        for (entry, scope) in touched {
            let Some(watched) = scopes.get_mut(scope) else { continue };
            if watched.touched > *entry {
                // An entry may touch it more than once.
                continue;
            }
            if !watched.is_calling() {
                calling.push(scope.clone());
            }
            watched.note(*entry);
        }
        state.next = next;
    }

    /// Entries before `next` cannot be looked through any more. Everybody has to see for himself.
    pub(super) fn skip(&self, next: u64) {
        let mut state = self.state.lock();
        state.next = next;
        let WatchersState { scopes, calling, .. } = &mut *state;
        *calling = scopes.keys().cloned().collect();
        for watched in scopes.values_mut() {
            (watched.since, watched.touched, watched.noted) = (next, next, VecDeque::new());
        }
    }

    /// Calls the streams whose turn it is. Tells whether others have to wait for theirs.
    pub(super) fn call(&self, now: Instant) -> bool {
        let mut due = Vec::new();
        let mut state = self.state.lock();
        let WatchersState { scopes, calling, .. } = &mut *state;
        calling.retain(|scope| {
            let watched = scopes.get_mut(scope);
            watched.is_some_and(|watched| watched.call((now, self.processors), &mut due))
        });
        let are_left = !calling.is_empty();
        drop(state);
        due.into_iter().for_each(Waker::wake);
        are_left
    }
}

/// A stream among the watchers, for as long as it is open.
pub(super) struct Watching {
    watchers: Arc<Watchers>,
    scope: StreamScope,
}

impl Watching {
    pub(super) fn begin(watchers: &Arc<Watchers>, scope: &StreamScope) -> Watching {
        let mut state = watchers.state.lock();
        let next = state.next;
        let watched = state.scopes.entry(scope.clone()).or_default();
        if watched.streams == 0 {
            watched.begin_at(next);
        }
        watched.streams += 1;
        drop(state);
        watchers.opened.notify();
        Watching { watchers: watchers.clone(), scope: scope.clone() }
    }

    /// What rings when there is something new; `None` where nobody looks.
    pub(super) fn signal(&self) -> Option<Arc<Signal>> {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope).filter(|_| state.is_followed)?;
        Some(watched.signal.clone())
    }

    /// Whether streams were called for something from `next` on, as far as somebody looks.
    pub(super) fn is_called(&self, next: u64) -> bool {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope).filter(|_| state.is_followed);
        watched.is_none_or(|watched| next < watched.called)
    }

    /// The first entry from `next` on that may be of interest, and the last one up to which all others may be too.
    pub(super) fn first_from(&self, next: u64) -> (u64, u64) {
        let state = self.watchers.state.lock();
        let watched = state.scopes.get(&self.scope);
        let Some(watched) = watched.filter(|watched| watched.since <= next) else {
            return (next, u64::MAX);
        };
        let mut noted = watched.noted.iter().copied().skip_while(|entry| *entry < next);
        let Some(first) = noted.next() else { return (state.next.max(next), u64::MAX) };
        (first, noted.fold(first, |last, entry| if entry == last + 1 { entry } else { last }))
    }
}

impl Drop for Watching {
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
    use super::{NOTED_MAX, Watchers, Watching};
    use crate::change_streams::StreamScope;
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

    /// Notes entries and calls whom they concern.
    fn note(watchers: &Watchers, entries: &[(u64, &str)], next: u64) {
        let touched = entries.iter().map(|(entry, name)| (*entry, collection(name)));
        watchers.note(next, &touched.collect::<Vec<_>>());
        assert!(!watchers.call(Instant::now()), "few are called at once");
    }

    #[test]
    fn only_those_are_woken_whom_it_concerns() {
        let watchers = watchers();
        let early = Watching::begin(&watchers, &collection("a"));
        assert!(early.signal().is_none(), "nobody looks");
        drop(early);
        assert_eq!(watchers.begin(9), None, "nobody would hear of it");
        let (a, b) = (collection("a"), collection("b"));
        let (a, b) = (Watching::begin(&watchers, &a), Watching::begin(&watchers, &b));
        let rung = || [&a, &b].map(|watching| watching.signal().unwrap().generation());
        assert_eq!(watchers.begin(9), None);
        assert_eq!(watchers.begin(20), Some(10));
        note(&watchers, &[(11, "a"), (11, "a"), (13, "a"), (14, "c")], 15);
        assert_eq!(rung(), [1, 0], "once for all of them");
        note(&watchers, &[(15, "a"), (16, "b")], 21);
        assert_eq!(rung(), [2, 1]);
        watchers.skip(30);
        assert!(!watchers.call(Instant::now()));
        assert_eq!(rung(), [3, 2], "everybody looks for himself");
        assert_eq!((a.first_from(25).0, a.first_from(30).0), (25, 30));
    }

    #[test]
    fn a_stream_passes_by_what_is_not_for_it() {
        let watchers = watchers();
        assert_eq!(watchers.begin(9), None);
        let a = Watching::begin(&watchers, &collection("a"));
        let first = |next| a.first_from(next).0;
        assert_eq!((first(5), first(10)), (5, 10), "what was before is not known");
        note(&watchers, &[(12, "a"), (15, "b"), (17, "a")], 20);
        assert_eq!([9, 10, 12, 13, 18, 20, 25].map(first), [9, 12, 12, 17, 20, 20, 25]);
        assert_eq!(a.first_from(12), (12, 12), "its neighbour is not for it");
        note(&watchers, &[(20, "a"), (21, "a"), (23, "a")], 24);
        assert_eq!(a.first_from(18), (20, 21), "these are read at once");
        assert_eq!(a.first_from(24), (24, u64::MAX), "nobody has looked there");
        let many: Vec<_> = (0..NOTED_MAX as u64).map(|n| (24 + n, "a")).collect();
        note(&watchers, &many, 200);
        assert_eq!([12, 17].map(first), [12, 17], "forgotten, so nothing is passed by");
        assert_eq!([24, 80, 150].map(first), [24, 80, 200]);
    }

    #[test]
    fn who_has_seen_all_that_he_was_called_for_need_not_look() {
        let watchers = watchers();
        let a = Watching::begin(&watchers, &collection("a"));
        assert!(a.is_called(10), "nobody looks for him");
        assert_eq!(watchers.begin(9), None);
        assert_eq!([9, 10].map(|next| a.is_called(next)), [true, false]);
        note(&watchers, &[(12, "a"), (13, "b")], 15);
        assert_eq!([12, 13, 15].map(|next| a.is_called(next)), [true, false, false]);
        let late = Watching::begin(&watchers, &collection("b"));
        assert!(late.is_called(13), "nobody has noted that for him");
        watchers.skip(30);
        assert!(!watchers.call(Instant::now()));
        assert!(a.is_called(20) && late.is_called(20));
    }

    #[test]
    fn what_happens_during_a_round_is_for_the_next_one() {
        const STREAMS: usize = 100;
        let watchers = watchers();
        let a = Watching::begin(&watchers, &collection("a"));
        assert_eq!(watchers.begin(9), None);
        let signal = a.signal().unwrap();
        let mut context = Context::from_waker(Waker::noop());
        let mut waiting: Vec<_> = (0..STREAMS).map(|_| Box::pin(signal.changed_since(0))).collect();
        for waiting in &mut waiting {
            assert!(waiting.as_mut().poll(&mut context).is_pending());
        }
        let now = Instant::now();
        watchers.note(13, &[(12, collection("a"))]);
        assert!(watchers.call(now), "they are called one after the other");
        watchers.note(15, &[(14, collection("a"))]);
        assert!(watchers.call(now));
        assert_eq!((a.is_called(12), a.is_called(14)), (true, false));
        assert!(!watchers.call(now + Duration::from_secs(1)));
        assert!(a.is_called(14));
        assert_eq!(signal.generation(), 2);
    }

    #[test]
    fn nobody_looks_where_nobody_watches() {
        let watchers = watchers();
        let mut context = Context::from_waker(Waker::noop());
        let mut first = pin!(watchers.first());
        assert!(first.as_mut().poll(&mut context).is_pending());
        let watching = Watching::begin(&watchers, &collection("a"));
        assert!(first.as_mut().poll(&mut context).is_ready());
        assert_eq!(watchers.begin(50), None, "it begins with what is new");
        assert!(watching.signal().is_some());
        assert_eq!(watchers.begin(51), Some(51));
    }

    #[test]
    fn nothing_is_left_of_streams_that_are_closed() {
        let watchers = watchers();
        let both = [(); 2].map(|()| Watching::begin(&watchers, &collection("a")));
        assert_eq!(watchers.begin(1), None, "streams from before look for themselves");
        let [one, other] = both;
        drop(one);
        assert!(other.signal().is_some());
        drop(other);
        assert!(watchers.state.lock().scopes.is_empty());
    }
}
