//! `updateUser`: changes a user's password, roles, custom data or authentication restrictions.

use super::create_user::{present, user_name};
use super::new_password::{self, NewPassword};
use super::required_privileges;
use super::stored::{self, Principals};
use quire_bson::{Bson, Document, RawDoc, RawValue, doc};
use quire_errors::{Code, CommandError, Result};
use quire_privileges::{Restrictions, UserName, role_names};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_sasl::ScramMechanism;
use quire_security::access_control::read_user;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "updateUser",
    "Updates a user",
    Authorization::ByRequest(
        Resource::Database,
        &[PrivilegeAction::ChangeCustomData, PrivilegeAction::ChangePassword],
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
    use PrivilegeAction::{
        ChangeCustomData, ChangeOwnCustomData, ChangeOwnPassword, ChangePassword, GrantRole,
        RevokeRole,
    };
    let body = access.body();
    let changes_login = new_password::is_in(body) || present(body, "mechanisms").is_some();
    let changes_data = present(body, "customData").is_some();
    for (changes, any, own) in [
        (changes_login, ChangePassword, ChangeOwnPassword),
        (changes_data, ChangeCustomData, ChangeOwnCustomData),
    ] {
        let database = required_privileges::command_database(access);
        if changes && !(is_self(access) && access.may(&database, &[own])) {
            required.add(database, &[any]);
        }
    }
    if present(body, "roles").is_some() {
        // `revokeRole` is required on all databases, because the roles being replaced may belong to
        // any of them.
        required.add(AccessTarget::AnyNormal, &[RevokeRole]);
        required_privileges::on_roles(access, "roles", GrantRole, required)?;
    }
    required_privileges::on_restrictions(access, required);
    Ok(())
}

fn is_self(access: &AccessRequest<'_>) -> bool {
    let named = access.named().as_str().map(|user| UserName::new(user, access.database()));
    named.is_some() && named.as_ref() == access.user
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let name = user_name(context)?;
    let mut arguments = context.arguments()?;
    let password = NewPassword::take(&mut arguments)?;
    let custom = arguments.optional_doc("customData")?;
    let roles = arguments.optional_array("roles")?;
    let restrictions = arguments.optional_array("authenticationRestrictions")?;
    arguments.finish()?;
    let (mut set, mut unset) = (Document::new(), Document::new());
    if let Some(custom) = custom {
        set.insert("customData", custom.to_document());
    }
    if let Some(roles) = roles {
        let roles = role_names(roles, &name.database)?;
        stored::check_roles(context, &roles)?;
        set.insert("roles", role_documents(&roles));
    }
    if let Some(restrictions) = restrictions {
        change_restrictions(restrictions, &mut set, &mut unset)?;
    }
    if password.is_set() {
        set.insert("credentials", password.credentials(context, &name).await?);
    } else if let Some(kept) = &password.mechanisms {
        drop_mechanisms(context, &name, kept, &mut unset)?;
    }
    if set.is_empty() && unset.is_empty() {
        return Err(CommandError::bad_value(
            "Must specify at least one field to update in updateUser",
        ));
    }
    change(context, &name, &changes(set, unset)).await?;
    Ok(Reply::ok())
}

/// Removes a user's credentials for all SCRAM mechanisms not listed in `kept`. Adding a mechanism
/// fails, since that needs a new password.
fn drop_mechanisms(
    context: &Context<'_>,
    name: &UserName,
    kept: &[ScramMechanism],
    unset: &mut Document,
) -> Result<()> {
    let user = read_user(&context.server.groups().metadata().documents, name)?
        .ok_or_else(|| missing(name))?;
    if kept.iter().any(|mechanism| user.credentials_for(*mechanism).is_none()) {
        return Err(CommandError::bad_value(
            "mechanisms field must be a subset of previously set mechanisms",
        ));
    }
    for known in &user.credentials {
        if !kept.contains(&known.mechanism()) {
            unset.insert(format!("credentials.{}", known.mechanism().name()), "");
        }
    }
    Ok(())
}

/// Sets `authenticationRestrictions` in an update, or unsets it if the list is empty.
pub fn change_restrictions(
    restrictions: RawDoc<'_>,
    set: &mut Document,
    unset: &mut Document,
) -> Result<()> {
    const FIELD: &str = "authenticationRestrictions";
    Restrictions::read(restrictions)?;
    match restrictions.is_empty() {
        true => _ = unset.insert(FIELD, ""),
        false => _ = set.insert(FIELD, RawValue::Array(restrictions).to_bson()),
    }
    Ok(())
}

pub fn changes(set: Document, unset: Document) -> Document {
    let parts = [("$set", set), ("$unset", unset)];
    let parts = parts.into_iter().filter(|(_, fields)| !fields.is_empty());
    parts.map(|(operator, fields)| (operator.to_owned(), Bson::Document(fields))).collect()
}

/// Applies an update to a user. Fails if the user does not exist.
pub async fn change(context: &Context<'_>, name: &UserName, change: &Document) -> Result<()> {
    match Principals::Users.update(context, &doc! { "_id": name.id() }, change).await? {
        0 => Err(missing(name)),
        _ => Ok(()),
    }
}

pub fn missing(name: &UserName) -> CommandError {
    CommandError::new(Code::UserNotFound, format!("User {name} not found"))
}

pub fn role_documents<'a>(
    roles: impl IntoIterator<Item = &'a quire_privileges::RoleName>,
) -> Vec<Document> {
    let document =
        |role: &quire_privileges::RoleName| doc! { "role": &role.role, "db": &role.database };
    roles.into_iter().map(document).collect()
}

pub fn require_non_empty(command: &str, field: &str, array: RawDoc<'_>) -> Result<()> {
    match array.is_empty() {
        false => Ok(()),
        true => Err(CommandError::bad_value(format!(
            "{command} command requires a non-empty \"{field}\" array"
        ))),
    }
}
