//! Starts the HTTP port: health checks, metrics and the console.

use quire_config::Net;
use quire_config::exit::{ABRUPT, NET_ERROR};
use quire_http::console::ConsoleAccess;
use quire_http::history;
use quire_http::listener::{HttpLimits, HttpServer};
use quire_http::metrics::Metrics;
use quire_logging::Logging;
use quire_process::exit::FatalError;
use quire_process::shutdown::Shutdown;
use quire_server_state::Server;
use quire_tasks::run_essential;
use quire_transport::tls::TlsContext;
use std::sync::Arc;
use tokio::runtime::Handle;

pub(crate) async fn bind_http(
    net: &Net,
    tls: Option<Arc<TlsContext>>,
    http_runtime: &Handle,
) -> Result<Option<HttpServer>, FatalError> {
    let Some(address) = net.http_address else { return Ok(None) };
    let binding = http_runtime.spawn(HttpServer::bind(address, HttpLimits::default(), tls));
    let bound = binding.await.map_err(|error| FatalError::new(ABRUPT, error.to_string()))?;
    let failed = |error| {
        FatalError::new(NET_ERROR, format!("cannot listen on HTTP address {address}: {error}"))
    };
    bound.map(Some).map_err(failed)
}

pub(crate) fn serve_http(
    http_server: HttpServer,
    console: Option<Arc<ConsoleAccess>>,
    server: &Arc<Server>,
    shutdown: &Arc<Shutdown>,
    logging: &Arc<Logging>,
) -> Result<(), FatalError> {
    if let Ok(address) = http_server.local_addr() {
        tracing::info!(
            target: "NETWORK",
            id = 7_100_041,
            ctx = "listener",
            address = %address,
            "Serving health and metrics"
        );
    }
    if console.is_some() {
        history::record_samples(server)
            .map_err(|error| FatalError::new(ABRUPT, format!("cannot start threads: {error}")))?;
    }

    let metrics = Metrics {
        server: server.clone(),
        shutdown: shutdown.clone(),
        logging: logging.clone(),
        console,
        has_caught_up: false.into(),
    };
    let shutdown = shutdown.clone();
    let http_runtime = http_server.runtime.clone();
    http_runtime.spawn(run_essential(
        http_server.serve(Arc::new(metrics), async move { shutdown.started().await }),
    ));
    Ok(())
}
