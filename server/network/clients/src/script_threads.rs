//! Dedicated threads for requests that run server-side JavaScript.
//!
//! A script never blocks a runtime worker, and the number of concurrent scripts is limited. The
//! connection keeps watching its socket, and a disconnect interrupts the script.

use crate::listener::for_client;
use quire_bson::as_exact_i64;
use quire_dispatch::Response;
use quire_errors::{Code, CommandError};
use quire_memory::{FairSemaphore, PermitDuration};
use quire_protocol::Request;
use quire_request::client::Client;
use quire_request::reply::{FinishedReply, error_reply};
use quire_security::access_control::tenant_of;
use quire_server_state::Server;
use quire_threads::compute_threads::STACK_BYTES;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Maximum number of concurrent scripts; further requests wait without a thread.
const RUNNING_MAX: usize = 64;

pub struct ScriptThreads {
    permits: FairSemaphore,
}

impl Default for ScriptThreads {
    fn default() -> ScriptThreads {
        ScriptThreads { permits: FairSemaphore::new(RUNNING_MAX, PermitDuration::Unbounded) }
    }
}

impl ScriptThreads {
    /// Runs a request on a new thread. Dropping the future interrupts the operation.
    pub(crate) async fn run(
        &self,
        server: &Arc<Server>,
        client: &Arc<Client>,
        request: &Arc<Request>,
    ) -> Response {
        match self.start(server, client, request).await {
            Ok(response) => response,
            Err(error) => {
                quire_dispatch::record_rejection(server, client, &error);
                Response::Answer(FinishedReply::of(error_reply(&error)))
            }
        }
    }

    async fn start(
        &self,
        server: &Arc<Server>,
        client: &Arc<Client>,
        request: &Arc<Request>,
    ) -> Result<Response, CommandError> {
        let permit = self.permits.acquire(tenant_of(server.security(), client, request.database()));
        let queued = server.counters().queue();
        let permit = match time_limit(request) {
            Some(limit) => tokio::time::timeout(limit, permit).await.map_err(|_| expired())?,
            None => permit.await,
        };
        drop(queued);
        let mut watch =
            InterruptOnDrop { server: server.clone(), client: client.clone(), finished: false };
        let (answer, answered) = oneshot::channel();
        let (server, client, request) = (server.clone(), client.clone(), request.clone());
        let runtime = Handle::current();
        let run = move || {
            // Hold the permit until the script ends, even if the caller has stopped waiting.
            let _permit = permit;
            let work = quire_dispatch::run(&server, &client, &request);
            let _ = answer.send(runtime.block_on(for_client(&client, work)));
        };
        let thread = std::thread::Builder::new().name("script".to_owned()).stack_size(STACK_BYTES);
        let response = match thread.spawn(run) {
            Ok(_) => answered.await.map_err(|_| "the script thread exited without a result".into()),
            Err(error) => Err(format!("failed to start a script thread: {error}")),
        };
        watch.finished = true;
        response.map_err(CommandError::internal)
    }
}

/// Interrupts the client's operations when dropped, unless the request has finished.
struct InterruptOnDrop {
    server: Arc<Server>,
    client: Arc<Client>,
    finished: bool,
}

impl Drop for InterruptOnDrop {
    fn drop(&mut self) {
        if !self.finished {
            self.server.operations().on_disconnect(&self.client);
        }
    }
}

/// Returns the request's `maxTimeMS`. Waiting for a thread counts towards this limit.
fn time_limit(request: &Request) -> Option<Duration> {
    let millis = as_exact_i64(request.body().get("maxTimeMS")?)?;
    u64::try_from(millis).ok().filter(|millis| *millis > 0).map(Duration::from_millis)
}

fn expired() -> CommandError {
    CommandError::new(Code::MaxTimeMSExpired, "operation exceeded time limit")
}
