//! Minimal HTTP client for the admin port.

use crate::HANG_TIMEOUT;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

#[derive(Debug)]
pub struct TestHttpResponse {
    pub status: u16,
    pub head: String,
    pub body: String,
}

/// Sends an HTTP request without a body.
///
/// # Panics
///
/// Panics if the connection fails or the response is not HTTP.
pub fn get(address: SocketAddr, method: &str, path: &str) -> TestHttpResponse {
    let mut stream = TcpStream::connect(address).expect("the admin port accepts");
    stream.set_read_timeout(Some(HANG_TIMEOUT)).expect("a timeout can be set");
    let request =
        format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the request is sent");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("a UTF-8 response");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|word| word.parse().ok()).expect("a status");
    TestHttpResponse { status, head: head.to_owned(), body: body.to_owned() }
}
