//! `authenticate`: X.509 authentication with the connection's client certificate.

use quire_bson::{DocBuilder, FieldReader};
use quire_compat::stable_api::Api;
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{EXTERNAL, UserName};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_sasl::X509;
use quire_security::access_control::log_in_with_certificate;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "authenticate",
    "Authenticates with an X.509 client certificate",
    Authorization::Anyone,
    Audit::Login,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_api(Api::V1)
.always_admitted();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let user = log_in(context, &mut arguments, context.database(), false).await?;
    arguments.finish()?;
    Ok(Reply::with(|reply| append(reply, &user)))
}

pub async fn log_in(
    context: &Context<'_>,
    arguments: &mut FieldReader<'_>,
    database: &str,
    is_speculative: bool,
) -> Result<UserName> {
    if arguments.optional_str("mechanism")? != Some(X509) {
        return Err(CommandError::bad_value("Auth mechanism not specified"));
    }
    let claimed = arguments.optional_str("user")?;
    if database != EXTERNAL {
        let message = "X.509 authentication must always use the $external database.";
        return Err(CommandError::new(Code::ProtocolError, message));
    }
    log_in_with_certificate(context.server.security(), context.client, claimed, is_speculative)
        .await
}

pub fn append(b: &mut DocBuilder, user: &UserName) {
    b.append_str("dbname", &user.database);
    b.append_str("user", &user.user);
}
