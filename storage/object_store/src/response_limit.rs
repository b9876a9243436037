//! Limits the size of HTTP responses from S3 and from credential providers.
//!
//! `object_store` allocates the length that a response announces, and buffers a body of any size.

use async_trait::async_trait;
use http_body_util::{BodyExt, Limited};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};
use reqwest::header::{CONTENT_LENGTH, RANGE};
use reqwest::{Method, StatusCode};

/// The limit for a whole object. It exceeds the largest object that a backup can contain.
const OBJECT_BYTES_MAX: usize = 1040 << 20;

/// The limit for other responses: byte ranges, pages of a listing, and errors.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct LimitedConnector;

impl HttpConnector for LimitedConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(LimitedClient(client)))
    }
}

#[derive(Debug)]
struct LimitedClient(HttpClient);

#[async_trait]
impl HttpService for LimitedClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let requests_object = matches!(*request.method(), Method::GET | Method::HEAD)
            && request.uri().query().is_none()
            && !request.headers().contains_key(RANGE);
        let response = self.0.execute(request).await?;

        let is_object = requests_object && response.status() == StatusCode::OK;
        limit(response, if is_object { OBJECT_BYTES_MAX } else { RESPONSE_BYTES_MAX })
    }
}

/// Rejects a response that announces more than `bytes_max`, and makes a longer body fail.
fn limit(response: HttpResponse, bytes_max: usize) -> Result<HttpResponse, HttpError> {
    let too_large = move || {
        let message = format!("the response exceeds {bytes_max} bytes");
        HttpError::new_boxed(HttpErrorKind::Decode, message.into())
    };

    let header = response.headers().get(CONTENT_LENGTH);
    let announced = header.and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if announced.is_some_and(|length| length > bytes_max) {
        return Err(too_large());
    }

    // A network error keeps its kind, which decides whether the request is retried.
    Ok(response.map(|body| {
        HttpResponseBody::new(Limited::new(body, bytes_max).map_err(move |error| {
            error.downcast::<HttpError>().map_or_else(|_| too_large(), |error| *error)
        }))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn announced_length_is_limited() {
        let mut response = HttpResponse::new(Vec::new().into());
        response.headers_mut().insert(CONTENT_LENGTH, (1_u64 << 50).into());
        assert!(limit(response, OBJECT_BYTES_MAX).is_err());
    }

    #[test]
    fn body_without_a_length_is_limited() {
        let read = |length| {
            let response = limit(HttpResponse::new(vec![0; length].into()), 10).unwrap();
            response.into_body().bytes().now_or_never().unwrap()
        };
        assert!(read(10).is_ok());
        assert!(read(11).is_err());
    }
}
