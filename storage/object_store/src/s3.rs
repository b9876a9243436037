//! Configures the S3 client in AWS's order of precedence: environment variables, then the shared
//! credentials and configuration files, then the IAM role of the container or instance.

use crate::response_limit::LimitedConnector;
use crate::{BucketError, BucketResult};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{ClientConfigKey, RetryConfig};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

// The retry limits are lower than the library's defaults, so that an outage is reported early.
const RETRIES_MAX: usize = 5;
const RETRY_TIMEOUT: Duration = Duration::from_secs(40);

/// Creates a client for the named S3 bucket, without sending a request.
pub(crate) fn client(bucket: &str) -> BucketResult<AmazonS3> {
    if bucket.is_empty() {
        let message = "the URL names no bucket: expected s3://bucket/prefix";
        return Err(BucketError::Other(message.into()));
    }

    // Installing the TLS crypto provider fails only if the process already has one.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
    builder = apply_profile(builder);

    // Validate the settings now, because `object_store` panics if they form an invalid request.
    builder = configure_endpoint(builder)?;
    check_characters(&builder)?;

    let retry = RetryConfig {
        max_retries: RETRIES_MAX,
        retry_timeout: RETRY_TIMEOUT,
        ..RetryConfig::default()
    };
    Ok(builder.with_retry(retry).with_http_connector(LimitedConnector).build()?)
}

/// Takes the region, endpoint and credentials from the AWS profile, unless environment variables
/// have already set them.
fn apply_profile(mut builder: AmazonS3Builder) -> AmazonS3Builder {
    let has_credentials = builder.get_config_value(&Key::AccessKeyId).is_some();

    for (name, value) in read_profile() {
        let Ok(key) = name.parse() else { continue };
        let applies = match key {
            Key::Region | Key::Endpoint => true,
            // An access key from the environment must not get a secret or token from the profile.
            Key::AccessKeyId | Key::SecretAccessKey | Key::Token => !has_credentials,
            _ => false,
        };
        if applies && builder.get_config_value(&key).is_none() {
            builder = builder.with_config(key, value);
        }
    }
    builder
}

/// Validates a custom endpoint URL, and allows unencrypted connections if its scheme is `http`.
fn configure_endpoint(builder: AmazonS3Builder) -> BucketResult<AmazonS3Builder> {
    let keys = [Key::S3Endpoint, Key::Endpoint];
    let Some(endpoint) = keys.iter().find_map(|key| builder.get_config_value(key)) else {
        return Ok(builder);
    };

    let invalid = || {
        let message = "the S3 endpoint (AWS_ENDPOINT_URL) must look like https://host:port";
        BucketError::Other(message.into())
    };
    if endpoint.contains(['@', ' ']) {
        return Err(invalid());
    }

    let url = reqwest::Url::parse(&endpoint).map_err(|_| invalid())?;
    match url.scheme() {
        "https" => Ok(builder),
        "http" => Ok(builder
            .with_allow_http(true)
            .with_config(Key::Client(ClientConfigKey::NoSystemCertificates), "true")),
        _ => Err(invalid()),
    }
}

/// Rejects settings with characters that are not allowed in a URL or an HTTP header.
fn check_characters(builder: &AmazonS3Builder) -> BucketResult<()> {
    let is_valid = |byte: u8| byte.is_ascii_graphic() && !b"<>`\"\\".contains(&byte);

    for key in [Key::Bucket, Key::Region, Key::AccessKeyId, Key::Token] {
        if builder.get_config_value(&key).is_some_and(|value| !value.bytes().all(is_valid)) {
            let message = format!("{} contains whitespace or an invalid character", key.as_ref());
            return Err(BucketError::Other(message));
        }
    }
    Ok(())
}

/// Returns the settings of the profile that `AWS_PROFILE` selects. Settings in
/// `~/.aws/credentials` override those in `~/.aws/config`.
fn read_profile() -> BTreeMap<String, String> {
    let profile = env::var("AWS_PROFILE").unwrap_or_else(|_| "default".to_owned());
    let config = read_aws_file("AWS_CONFIG_FILE", "config");
    let credentials = read_aws_file("AWS_SHARED_CREDENTIALS_FILE", "credentials");

    config.iter().chain(&credentials).flat_map(|text| profile_section(text, &profile)).collect()
}

/// Reads the file that an environment variable names, by default `~/.aws/<default_name>`. Returns
/// `None` if the file cannot be read.
fn read_aws_file(variable: &str, default_name: &str) -> Option<String> {
    let path = match env::var_os(variable) {
        Some(path) => PathBuf::from(path),
        None => PathBuf::from(env::var_os("HOME")?).join(".aws").join(default_name),
    };
    fs::read_to_string(path).ok()
}

/// Parses the `name = value` lines in one profile's section of an AWS configuration file.
pub(crate) fn profile_section(text: &str, profile: &str) -> Vec<(String, String)> {
    let headers = [format!("[{profile}]"), format!("[profile {profile}]")];

    text.lines()
        .map(str::trim)
        .skip_while(|line| !headers.iter().any(|header| header == line))
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
        .collect()
}
