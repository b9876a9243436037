//! A client that sends a single command to another replica set member.
//!
//! Each command uses a new connection, since this is rare. Dropping the future closes the
//! connection, which also cancels the remote command. With internal authentication, both sides
//! authenticate first.

use crate::key_file::SecretKey;
use quire_bson::DocBuf;
use quire_privileges::MemberKeys;
use quire_request::outbound::{OutboundConnection, OutboundLogin, PasswordLogin};
use quire_sasl::ScramMechanism;
use quire_transport::tls::{MaybeTlsStream, TlsContext};
use quire_transport::wire_client::{WireClient, connect_tcp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The credential for internal authentication between members.
#[derive(Clone)]
pub enum MemberCredential {
    Key(SecretKey),
    /// The TLS client certificate (X.509).
    Certificate,
}

#[derive(Clone)]
pub struct MemberLogin {
    pub proof: MemberCredential,
    /// Whether to send the command even if authentication fails. This supports members that have no
    /// key file yet.
    pub is_optional: bool,
}

/// Sends a command to `host` and returns its reply, which may be an error reply.
pub async fn send_command(
    (tls, login): (Option<Arc<TlsContext>>, Option<MemberLogin>),
    host: String,
    command: DocBuf,
) -> Result<DocBuf, String> {
    let connected = timeout(CONNECT_TIMEOUT, connect_tcp(&host)).await;
    let stream = match connected {
        Ok(connected) => connected.map_err(|error| error.to_string())?,
        Err(_) => return Err("no answer".to_owned()),
    };
    let stream = match tls {
        None => MaybeTlsStream::Plain(stream),
        Some(tls) => match timeout(HANDSHAKE_TIMEOUT, tls.connect(&host, stream)).await {
            Ok(encrypted) => encrypted.map_err(|error| error.to_string())?,
            Err(_) => return Err("no answer".to_owned()),
        },
    };
    let mut client = WireClient::new(stream);

    if let Some(MemberLogin { proof, is_optional }) = login {
        let name = MemberKeys::name();
        let login = match &proof {
            MemberCredential::Key(key) => {
                let login =
                    PasswordLogin { database: &name.database, user: &name.user, password: key };
                OutboundLogin::Scram(ScramMechanism::Sha256, login)
            }
            MemberCredential::Certificate => OutboundLogin::Certificate,
        };
        if let Err(error) = client.log_in(login).await
            && !is_optional
        {
            return Err(format!("authentication to the member failed: {}", error.message()));
        }
    }

    let reply =
        client.exchange(command.as_raw()).await.map_err(|error| error.message().to_owned())?;
    Ok(DocBuf::from(reply.body()))
}
