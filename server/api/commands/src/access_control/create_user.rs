//! `createUser`: creates a user.

use super::new_password::NewPassword;
use super::{required_privileges, stored};
use quire_bson::{Binary, BinarySubtype, DocBuilder, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_privileges::{Restrictions, UserName, append_role_names, role_names};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use stored::Principals;

pub const COMMAND: Command = Command::new(
    "createUser",
    "Creates a user",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::CreateUser],
        required_privileges,
    ),
    Audit::UserChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
);

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    required.add(required_privileges::command_database(access), &[PrivilegeAction::CreateUser]);
    required_privileges::on_restrictions(access, required);
    required_privileges::on_roles(access, "roles", PrivilegeAction::GrantRole, required)
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let name = user_name(context)?;
    let mut arguments = context.arguments()?;
    let password = NewPassword::take(&mut arguments)?;
    let custom = arguments.optional_doc("customData")?;
    let roles = role_names(arguments.array("roles")?, &name.database)?;
    let restrictions = arguments.optional_array("authenticationRestrictions")?;
    arguments.finish()?;
    let problem = match &*name.database {
        "local" => Some("Cannot create users in the local database"),
        _ if name.user.contains('\0') => Some("Username cannot contain NULL characters"),
        _ if name.user.is_empty() => Some("User document needs 'user' field to be non-empty"),
        _ => None,
    };
    if let Some(why) = problem {
        return Err(CommandError::bad_value(why));
    }
    if let Some(restrictions) = restrictions {
        Restrictions::read(restrictions)?;
    }
    stored::check_roles(context, &roles)?;
    let credentials = password.credentials(context, &name).await?;
    let mut document = DocBuilder::new();
    document.append_str("_id", &name.id());
    document.append_bson("userId", &new_id(context).into());
    name.append(&mut document);
    document.append_bson("credentials", &credentials.into());
    if let Some(restrictions) = restrictions.filter(|present| !present.is_empty()) {
        document.append("authenticationRestrictions", RawValue::Array(restrictions));
    }
    if let Some(custom) = custom {
        document.append_doc("customData", custom);
    }
    document.append_array("roles", |list| append_role_names(list, &roles));
    let document = document.finish();
    stored::check_user_size(document.as_raw())?;

    match Principals::Users.insert(context, &document).await? {
        true => Ok(Reply::ok()),
        false => Err(CommandError::location(51003, format!("User \"{name}\" already exists"))),
    }
}

/// Returns the user named by the command's first field, in the command's database.
pub fn user_name(context: &Context<'_>) -> Result<UserName> {
    let RawValue::String(user) = context.target() else {
        return Err(context.arguments()?.wrong_target(context.target(), "string"));
    };
    Ok(UserName::new(user, context.database()))
}

/// Generates a `userId`, which distinguishes a user from a later one with the same name.
fn new_id(context: &Context<'_>) -> Binary {
    let bits = || context.server.host().random();
    let mut bytes = [bits().to_be_bytes(), bits().to_be_bytes()].concat();
    // Set the UUID's version (4) and variant bits.
    for (at, kept, set) in [(6, 0x0F, 0x40), (8, 0x3F, 0x80)] {
        if let Some(byte) = bytes.get_mut(at) {
            *byte = *byte & kept | set;
        }
    }
    Binary { subtype: BinarySubtype::Uuid, bytes }
}

pub fn present<'a>(body: RawDoc<'a>, name: &str) -> Option<RawValue<'a>> {
    body.get(name).filter(|value| !matches!(value, RawValue::Null | RawValue::Undefined))
}
