//! The `tracing` layer, which filters events, formats them as log lines and queues them.

use std::sync::Arc;
use std::time::SystemTime;

use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::component::{Component, Verbosities};
use crate::line::LineParts;
use crate::queue::LineQueue;
use crate::recent::{RecentLines, RecentLog};

pub(crate) struct LineLayer {
    queue: Arc<LineQueue>,
    verbosities: Arc<Verbosities>,
    recent: Arc<RecentLines>,
}

impl LineLayer {
    pub(crate) fn new(
        queue: Arc<LineQueue>,
        verbosities: Arc<Verbosities>,
        recent: Arc<RecentLines>,
    ) -> Self {
        Self { queue, verbosities, recent }
    }
}

impl<S: Subscriber> Layer<S> for LineLayer {
    /// Tells `tracing` whether a log call site is always, never or sometimes enabled. Verbosity can
    /// change at run time, so debug events of Quire's components are checked every time.
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        // The S3 client's messages can quote requests and replies, which contain credentials.
        if metadata.is_span() || metadata.target().starts_with("object_store") {
            Interest::never()
        } else if *metadata.level() <= Level::INFO {
            Interest::always()
        } else if Component::of_target(metadata.target()).is_some() {
            Interest::sometimes()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        metadata.is_event() && self.verbosities.allow(metadata)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let component = Component::of_target(metadata.target()).unwrap_or(Component::NONE);
        let parts = LineParts::of(event);
        if *metadata.level() > Level::INFO
            && let Some(level) = parts.level()
            && u64::from(self.verbosities.effective(component)) < level
        {
            return;
        }
        let line: Arc<str> = parts.line(*metadata.level(), component, SystemTime::now()).into();
        self.recent.push(RecentLog::Global, &line);
        if parts.is_startup_warning() {
            self.recent.push(RecentLog::StartupWarnings, &line);
        }
        self.queue.push(line);
    }
}
