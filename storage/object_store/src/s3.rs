//! Configures the S3 client by AWS's conventions: environment variables, then the shared
//! credentials and configuration files, then the role of the container or instance.

use crate::{BucketError, BucketResult};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{ClientConfigKey, RetryConfig};
use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) fn client(bucket: &str) -> BucketResult<AmazonS3> {
    if bucket.is_empty() {
        return Err(BucketError("the URL names no bucket: expected s3://bucket/prefix".into()));
    }
    // This fails only if a provider is already installed.
    _ = rustls::crypto::ring::default_provider().install_default();
    let mut builder = AmazonS3Builder::from_env();
    let has_credentials = builder.get_config_value(&Key::AccessKeyId).is_some();
    for (name, value) in profile() {
        let key = match name.parse() {
            Ok(key @ (Key::Region | Key::Endpoint)) => key,
            Ok(key @ (Key::AccessKeyId | Key::SecretAccessKey | Key::Token))
                if !has_credentials =>
            {
                key
            }
            _ => continue,
        };
        if builder.get_config_value(&key).is_none() {
            builder = builder.with_config(key, value);
        }
    }
    let endpoint =
        [Key::S3Endpoint, Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
    // `object_store` panics if it cannot build a request from its settings.
    if let Some(endpoint) = endpoint {
        let url = reqwest::Url::parse(&endpoint).ok().filter(|_| !endpoint.contains(['@', ' ']));
        builder = match url.as_ref().map(reqwest::Url::scheme) {
            Some("https") => builder,
            Some("http") => builder
                .with_allow_http(true)
                .with_config(Key::Client(ClientConfigKey::NoSystemCertificates), "true"),
            _ => {
                let expected =
                    "the S3 endpoint (AWS_ENDPOINT_URL) must look like https://host:port";
                return Err(BucketError(expected.into()));
            }
        };
    }
    builder = builder.with_bucket_name(bucket);
    for key in [Key::Bucket, Key::Region, Key::AccessKeyId, Key::Token] {
        let is_valid = |byte: u8| byte.is_ascii_graphic() && !b"<>`\"\\".contains(&byte);
        if builder.get_config_value(&key).is_some_and(|value| !value.bytes().all(is_valid)) {
            let name = key.as_ref();
            return Err(BucketError(format!("{name} contains whitespace or an invalid character")));
        }
    }
    // Give up early, so that the caller can report an outage.
    let retry_timeout = Duration::from_secs(40);
    let retry = RetryConfig { max_retries: 5, retry_timeout, ..RetryConfig::default() };
    Ok(builder.with_retry(retry).build()?)
}

/// Returns the settings of the selected profile in `~/.aws/config` and `~/.aws/credentials`.
fn profile() -> BTreeMap<String, String> {
    let name = env::var("AWS_PROFILE").unwrap_or_else(|_| "default".to_owned());
    let files = [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")];
    let texts = files.iter().filter_map(|(variable, file)| {
        let default = || Some(PathBuf::from(env::var_os("HOME")?).join(".aws").join(file));
        std::fs::read_to_string(env::var_os(variable).map(PathBuf::from).or_else(default)?).ok()
    });
    texts.flat_map(|text| profile_section(&text, &name)).collect()
}

pub(crate) fn profile_section(text: &str, name: &str) -> Vec<(String, String)> {
    let headers = [format!("[{name}]"), format!("[profile {name}]")];
    let lines = text.lines().map(str::trim).skip_while(|line| !headers.iter().any(|it| it == line));
    let lines = lines.skip(1).take_while(|line| !line.starts_with('['));
    let pairs = lines.filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect()
}

/// Removes the parts of an error message that can contain credentials: query strings, and the
/// server's XML reply apart from its error code.
pub(crate) fn redact(message: &str) -> String {
    let (text, reply) = message.split_once('<').unwrap_or((message, ""));
    let code = reply.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let words = text.split_whitespace().filter_map(|word| word.split('?').next());
    words.chain(code).collect::<Vec<_>>().join(" ")
}
