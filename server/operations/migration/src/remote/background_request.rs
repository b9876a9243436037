//! Runs requests to MongoDB in the background, so that network waits overlap with local writes.

use crate::error::transient;
use quire_errors::Result;
use std::time::Duration;
use tokio::task::JoinHandle;

/// How long to wait for MongoDB's reply before assuming that the connection has died silently.
const REPLY_TIMEOUT: Duration = Duration::from_secs(120);

/// A request to MongoDB that runs in its own task. Dropping the handle cancels the task.
///
/// The task is outside the job's memory limit, so it must return replies without decoding them.
pub(crate) struct BackgroundRequest<T> {
    task: JoinHandle<T>,
}

impl<T: Send + 'static> BackgroundRequest<T> {
    pub(crate) fn start(request: impl Future<Output = T> + Send + 'static) -> Self {
        BackgroundRequest { task: tokio::spawn(request) }
    }

    /// Waits for the request's result, or fails with a transient error after a timeout. Must be
    /// called at most once.
    pub(crate) async fn wait(&mut self) -> Result<T> {
        match tokio::time::timeout(REPLY_TIMEOUT, &mut self.task).await {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(_)) | Err(_) => Err(transient("MongoDB did not reply in time")),
        }
    }
}

impl<T> Drop for BackgroundRequest<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}
