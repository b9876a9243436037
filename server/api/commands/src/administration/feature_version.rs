//! `setFeatureCompatibilityVersion`.
//!
//! Quire has its own format version, so the command accepts only the version of MongoDB that the
//! server emulates. It exists because upgrade scripts run it as their last step.

use quire_bson::RawValue;
use quire_compat::emulated_version::{Behaviour, EmulatedVersion};
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "setFeatureCompatibilityVersion",
    "Sets the feature compatibility version",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::SetFeatureCompatibilityVersion]),
    Audit::Command,
    DataUse::Alters,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    let RawValue::String(wanted) = context.target() else {
        return Err(args.wrong_type("setFeatureCompatibilityVersion", context.target(), "string"));
    };
    let confirmed = args.flag("confirm")?;
    args.ignore("fromConfigServer");
    args.finish()?;
    check(context.server.info().emulated_version, wanted, confirmed)?;
    Ok(Reply::ok())
}

fn check(version: EmulatedVersion, wanted: &str, confirmed: bool) -> Result<()> {
    let own = version.feature_compatibility_version();
    let before = version.predecessor().map(EmulatedVersion::feature_compatibility_version);
    if wanted != own && before.as_deref() != Some(wanted) {
        let before = before.map(|before| format!("'{before}' or ")).unwrap_or_default();
        return Err(CommandError::location(
            4_926_900,
            format!(
                "Invalid feature compatibility version value '{wanted}'; expected {before}'{own}'. \
                 See https://docs.mongodb.com/manual/release-notes/{own}-compatibility/\
                 #feature-compatibility."
            ),
        ));
    }
    if wanted != own {
        return Err(CommandError::illegal_operation(format!(
            "cannot set featureCompatibilityVersion to '{wanted}': this server supports only \
                 '{own}'"
        )));
    }
    if !confirmed && version.has(Behaviour::ConfirmedFeatureVersion) {
        return Err(CommandError::location(
            7_369_100,
            format!(
                "Once you have upgraded to {own}, you will not be able to downgrade FCV and binary \
                 version without support assistance. Please re-run this command with 'confirm: \
                 true' to acknowledge this and continue with the FCV upgrade."
            ),
        ));
    }
    Ok(())
}
