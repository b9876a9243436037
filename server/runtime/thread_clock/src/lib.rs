//! The CPU time of another thread, which distinguishes a thread that computes from one that waits.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The unit of times in `/proc`, on all supported architectures.
const CLOCK_TICK: Duration = Duration::from_millis(10);

thread_local! {
    static CURRENT: ThreadClock = ThreadClock::locate();
}

/// A handle to one thread's CPU clock, which any thread can read.
#[derive(Clone, Debug)]
pub struct ThreadClock {
    /// The thread's `stat` file, or `None` without `/proc`.
    stat: Option<Arc<Path>>,
}

impl ThreadClock {
    /// Returns the clock of the calling thread.
    pub fn current() -> ThreadClock {
        CURRENT.try_with(ThreadClock::clone).unwrap_or_else(|_| ThreadClock::locate())
    }

    fn locate() -> ThreadClock {
        let directory = fs::read_link("/proc/thread-self").ok();
        let stat = directory.map(|directory| Path::new("/proc").join(directory).join("stat"));
        ThreadClock { stat: stat.map(Arc::from) }
    }

    /// Returns the thread's CPU time in user mode, or `None` if it has ended or there is no `/proc`.
    pub fn user_time(&self) -> Option<Duration> {
        let stat = fs::read_to_string(self.stat.as_ref()?).ok()?;
        // The thread's name may contain any character. `utime` is the twelfth field after it.
        let (_, fields) = stat.rsplit_once(')')?;
        Some(CLOCK_TICK * fields.split_whitespace().nth(11)?.parse().ok()?)
    }
}
