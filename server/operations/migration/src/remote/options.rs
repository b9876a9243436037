//! Parses connection strings, and resolves their SRV records, with MongoDB's driver.
//!
//! The connection string may be an application's. Its read and write preferences are ignored,
//! because a migration must read from the primary and write to a majority.

use crate::error::{fatal, transient};
use mongodb::error::ErrorKind;
use mongodb::options::{
    self as driver, AuthMechanism, ClientOptions, ConnectionString, Credential, Tls,
};
use quire_errors::{CommandError, Result};
use quire_protocol::Compressor;
use quire_request::outbound::{OutboundLogin, OutboundTls, PasswordLogin};
use quire_sasl::ScramMechanism;
use std::time::Duration;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct RemoteOptions {
    pub(super) seeds: Vec<String>,
    pub(super) replica_set: Option<String>,
    /// Whether to use the only seed even if it is not the primary (`directConnection`).
    pub(super) is_direct: bool,
    pub(super) tls: Option<OutboundTls>,
    pub(super) compressors: Vec<Compressor>,
    pub(super) connect_timeout: Duration,
    pub(super) selection_timeout: Duration,
    credential: Option<Credential>,
}

impl RemoteOptions {
    pub(super) async fn parse(uri: &str) -> Result<RemoteOptions> {
        let parsed = ConnectionString::parse(uri).map_err(|_| {
            CommandError::failed_to_parse(
                "invalid connection string: expected mongodb://[user:password@]host/?options, with \
                 special characters percent-encoded",
            )
        })?;
        let options = ClientOptions::parse(parsed).await.map_err(|error| match *error.kind {
            ErrorKind::InvalidArgument { .. } => fatal(error.kind.to_string()),
            _ => transient(error.kind.to_string()),
        })?;
        if options.load_balanced == Some(true) {
            return Err(fatal("loadBalanced is not supported; connect to a mongos directly"));
        }

        let timeout = |value: Option<Duration>| {
            value.filter(|value| !value.is_zero()).unwrap_or(DEFAULT_TIMEOUT)
        };
        Ok(RemoteOptions {
            seeds: options.hosts.iter().map(ToString::to_string).collect(),
            replica_set: options.repl_set_name,
            is_direct: options.direct_connection == Some(true),
            tls: options.tls.and_then(tls_options),
            compressors: options.compressors.iter().flatten().filter_map(compressor).collect(),
            connect_timeout: timeout(options.connect_timeout),
            selection_timeout: timeout(options.server_selection_timeout),
            credential: options.credential,
        })
    }

    pub(super) fn password_login(&self) -> Option<PasswordLogin<'_>> {
        let credential = self.credential.as_ref()?;
        Some(PasswordLogin {
            database: credential.source.as_deref()?,
            user: credential.username.as_deref()?,
            password: credential.password.as_deref()?,
        })
    }

    /// Returns how to log in, if at all. `negotiated` applies unless `authMechanism` is set.
    pub(super) fn login(&self, negotiated: ScramMechanism) -> Result<Option<OutboundLogin<'_>>> {
        let Some(credential) = &self.credential else { return Ok(None) };
        let password = self
            .password_login()
            .ok_or_else(|| fatal("the connection string lacks a user or password"));

        Ok(Some(match &credential.mechanism {
            None => OutboundLogin::Scram(negotiated, password?),
            Some(AuthMechanism::ScramSha1) => OutboundLogin::Scram(ScramMechanism::Sha1, password?),
            Some(AuthMechanism::ScramSha256) => {
                OutboundLogin::Scram(ScramMechanism::Sha256, password?)
            }
            Some(AuthMechanism::Plain) => OutboundLogin::Plain(password?),
            Some(AuthMechanism::MongoDbX509) => OutboundLogin::Certificate,
            // The other mechanisms would send this machine's own tokens to the remote server.
            Some(other) => {
                return Err(fatal(format!(
                    "authMechanism {} is not supported; use SCRAM, PLAIN or MONGODB-X509",
                    other.as_str()
                )));
            }
        }))
    }
}

fn tls_options(tls: Tls) -> Option<OutboundTls> {
    let Tls::Enabled(options) = tls else { return None };
    let password = options.tls_certificate_key_file_password;
    Some(OutboundTls {
        ca_file: options.ca_file_path,
        certificate_key_file: options.cert_key_file_path,
        key_password: password.map(|bytes| String::from_utf8_lossy(&bytes).into_owned().into()),
        allow_invalid_certificates: options.allow_invalid_certificates == Some(true),
    })
}

fn compressor(option: &driver::Compressor) -> Option<Compressor> {
    match option {
        driver::Compressor::Snappy => Some(Compressor::Snappy),
        driver::Compressor::Zlib { .. } => Some(Compressor::Zlib),
        _ => None,
    }
}
