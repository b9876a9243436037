//! `rotateCertificates`: reloads the TLS certificates without affecting open connections.

use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::host::BlockingWork;
use quire_request::reply::Reply;
use quire_request::tls::tls_not_enabled;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "rotateCertificates",
    "Reloads the TLS certificates for new connections",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::RotateCertificates]),
    Audit::Command,
    DataUse::None,
    Handler::Async(run),
)
.in_admin();

fn run<'a>(context: &'a Context<'a>) -> BoxedFuture<'a, Result<Reply>> {
    Box::pin(rotate(context))
}

async fn rotate(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let message = arguments.optional_str("message")?;
    arguments.finish()?;
    let host = context.server.host().clone();
    if host.tls().is_none() {
        return Err(tls_not_enabled());
    }
    tracing::info!(
        target: "NETWORK",
        id = 4_913_400,
        userMessage = message,
        "Rotating certificates"
    );

    let reload = move || host.tls().map(|tls| tls.rotate());
    match context.server.host().run_blocking(BlockingWork::Short, reload).await? {
        Some(Ok(())) => Ok(Reply::ok()),
        Some(Err(why)) => Err(CommandError::new(Code::InvalidSSLConfiguration, why)),
        None => Err(CommandError::internal("failed to reload the TLS certificates")),
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use quire_bson::doc;
    use quire_in_process::Rig;
    use quire_request::tls::{TlsHost, TlsStatus};

    struct RotateOnce(Mutex<Vec<String>>);

    impl TlsHost for RotateOnce {
        fn mode(&self) -> &'static str {
            "allowTLS"
        }

        fn set_mode(&self, name: &str) -> Result<(), String> {
            self.0.lock().push(name.to_owned());
            if name == "preferTLS" { Ok(()) } else { Err(format!("no way to {name}")) }
        }

        fn rotate(&self) -> Result<(), String> {
            self.0.lock().push("rotated".to_owned());
            if self.0.lock().len() == 1 { Ok(()) } else { Err("the file is gone".to_owned()) }
        }

        fn status(&self) -> TlsStatus {
            TlsStatus { subject: "CN=db".to_owned(), ..TlsStatus::default() }
        }
    }

    #[test]
    fn rotation_and_tls_mode_require_tls() {
        let rig = Rig::primary();
        assert_eq!(rig.rejected("admin", doc! {"rotateCertificates": 1}).0, 20);
        assert_eq!(rig.rejected("db", doc! {"rotateCertificates": 1}).0, 13);
        assert_eq!(rig.rejected("admin", doc! {"setParameter": 1, "tlsMode": "allowTLS"}).0, 20);
    }

    #[test]
    fn certificates_rotate_and_tls_mode_advances() {
        let rig = Rig::primary();
        let _ = rig.host.tls.set(Box::new(RotateOnce(Mutex::default())));
        rig.ok("admin", doc! {"rotateCertificates": 1, "message": "as every month"});
        let (code, why) = rig.rejected("admin", doc! {"rotateCertificates": 1});
        assert_eq!((code, &*why), (140, "the file is gone"));
        rig.ok("admin", doc! {"setParameter": 1, "sslMode": "preferSSL"});
        let shown = rig.ok("admin", doc! {"getParameter": 1, "tlsMode": 1, "sslMode": 1});
        assert_eq!(shown.get_str("tlsMode").ok(), Some("preferTLS"));
        assert_eq!(shown.get_str("sslMode").ok(), Some("preferSSL"));
        assert_eq!(rig.rejected("admin", doc! {"setParameter": 1, "tlsMode": "allowTLS"}).0, 2);
        assert_eq!(rig.rejected("admin", doc! {"setParameter": 1, "tlsMode": "maybe"}).0, 2);
    }
}
