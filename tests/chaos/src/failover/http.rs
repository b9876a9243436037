//! A minimal HTTP client for etcd's JSON gateway, with one connection per request.

use quire_tests::{TestFailure, TestResult};
use serde_json::Value;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Posts `body`. Fails unless the response has status 200 and a JSON body.
pub(super) async fn post(
    port: u16,
    path: &str,
    body: &Value,
    time_limit: Duration,
) -> TestResult<Value> {
    let exchange = exchange(port, path, body.to_string());
    let response = tokio::time::timeout(time_limit, exchange).await;
    let response = response.map_err(TestFailure::during(path))??;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or((&response, ""));
    if !head.starts_with("HTTP/1.1 200") && !head.starts_with("HTTP/1.0 200") {
        return Err(TestFailure::new(format!("{path}: {response}")));
    }
    serde_json::from_str(body).map_err(TestFailure::during(path))
}

async fn exchange(port: u16, path: &str, body: String) -> TestResult<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    let length = body.len();
    // Use HTTP/1.0, so that the response is not chunked and ends with the connection.
    let request = format!(
        "POST {path} HTTP/1.0\r\nHost: 127.0.0.1:{port}\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}
