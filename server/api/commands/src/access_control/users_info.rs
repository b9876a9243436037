//! `usersInfo`: returns information about users.

use super::required_privileges;
use super::stored::Principals;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use quire_privileges::{
    GrantedRoles, UserName, UserRecord, append_privileges, append_role_names, resolve,
};
use quire_query::ValueOrder;
use quire_query::filter::Filter;
use quire_query::interruption::checkpoint;
use quire_request::arguments::{integer, is_true};
use quire_request::command::{
    AccessRequest, AccessTarget, Audit, Authorization, DataUse, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_security::access_control::read_role;
use quire_server_state::{Command, Context, Handler};
use std::collections::HashSet;

pub const COMMAND: Command = Command::new(
    "usersInfo",
    "Returns information about users",
    Authorization::ByRequest(Resource::Database, &[PrivilegeAction::ViewUser], required_privileges),
    Audit::None,
    DataUse::Lists,
    Handler::Sync(run),
);

#[derive(Debug, PartialEq, Eq)]
enum UserSelection {
    All,
    OfDatabase,
    Named(HashSet<UserName>),
}

impl UserSelection {
    /// Parses the `usersInfo` argument: a user name, `{user, db}`, an array of either, `1` or
    /// `{forAllDBs: true}`.
    fn read(value: RawValue<'_>, database: &str) -> Result<UserSelection> {
        match value {
            RawValue::Document(all) if all.get("forAllDBs").is_some_and(is_true) => {
                Ok(UserSelection::All)
            }
            // MongoDB turns an empty array into an empty `$or`, hence the error message.
            RawValue::Array(names) if names.is_empty() => {
                Err(CommandError::bad_value("$and/$or/$nor must be a nonempty array"))
            }
            RawValue::Array(names) => {
                let names = names.iter().map(|element| {
                    checkpoint()?;
                    read_name(element.value(), database)
                });
                names.collect::<Result<_>>().map(UserSelection::Named)
            }
            one if integer(one) == Some(1) => Ok(UserSelection::OfDatabase),
            one => read_name(one, database).map(|name| UserSelection::Named(HashSet::from([name]))),
        }
    }

    fn includes(&self, doc: RawDoc<'_>, database: &str) -> bool {
        let text = |field: &str| doc.get(field).and_then(RawValue::as_str).unwrap_or_default();
        match self {
            UserSelection::All => true,
            UserSelection::OfDatabase => text("db") == database,
            UserSelection::Named(names) => names.contains(&UserName::new(text("user"), text("db"))),
        }
    }
}

/// Parses a user name: a string in the given database, or `{user, db}`.
fn read_name(value: RawValue<'_>, database: &str) -> Result<UserName> {
    let invalid = |why: String| CommandError::bad_value(format!("UserName {why}"));
    let named = match value {
        RawValue::String(user) => return Ok(UserName::new(user, database)),
        RawValue::Document(named) => named,
        _ => return Err(invalid("must be either a string or an object".to_owned())),
    };
    // The missing closing quote in this error message is deliberate: it matches MongoDB's message.
    if let Some(unknown) = named.iter().find(|field| !matches!(field.key(), "user" | "db")) {
        return Err(invalid(format!("contains an unknown field named: '{}", unknown.key())));
    }
    let text = |field: &str| match named.get(field) {
        Some(RawValue::String(text)) => Ok(text),
        Some(other) => {
            let found = other.type_name();
            Err(invalid(format!(
                "must contain a string field named: {field}. But, has type {found}"
            )))
        }
        None => Err(invalid(format!("must contain a field named: {field}"))),
    };
    Ok(UserName::new(text("user")?, text("db")?))
}

/// Requires `viewUser`, except for the authenticated user's own record.
fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    let view = &[PrivilegeAction::ViewUser];
    match UserSelection::read(access.named(), access.database())? {
        UserSelection::All => required.add(AccessTarget::Cluster, view),
        UserSelection::OfDatabase => {
            required.add(required_privileges::command_database(access), view)
        }
        UserSelection::Named(names) => {
            for name in names.into_iter().filter(|name| Some(name) != access.user) {
                required.add(AccessTarget::Database(name.database), view);
            }
        }
    }
    Ok(())
}

#[derive(Clone, Copy)]
struct UsersInfoOptions {
    credentials: bool,
    custom_data: bool,
    privileges: bool,
    restrictions: bool,
}

fn run(context: &Context<'_>) -> Result<Reply> {
    let selection = UserSelection::read(context.target(), context.database())?;
    let mut arguments = context.arguments()?;
    let options = UsersInfoOptions {
        credentials: arguments.flag("showCredentials")?,
        custom_data: arguments.optional_flag("showCustomData")?.unwrap_or(true),
        privileges: arguments.flag("showPrivileges")?,
        restrictions: arguments.flag("showAuthenticationRestrictions")?,
    };
    let filter = arguments.optional_doc("filter")?;
    arguments.finish()?;
    let is_exact = matches!(selection, UserSelection::Named(_)) && filter.is_none();
    if (options.privileges || options.restrictions) && !is_exact {
        return Err(CommandError::illegal_operation(
            "Privilege or restriction details require exact-match usersInfo queries",
        ));
    }
    let filter = match filter {
        Some(filter) => Filter::parse(filter, &context.constants(None, ValueOrder::BYTES)?)?,
        None => Filter::everything(),
    };
    let found =
        Principals::Users.list(context, |doc| selection.includes(doc, context.database()))?;
    let mut users = Vec::new();
    for user in &found {
        checkpoint()?;
        let described = describe(context, user.as_raw(), options)?;
        if filter.matches(described.as_raw())? {
            users.push(described);
        }
    }
    users.sort_by(|a, b| name_of(a).cmp(&name_of(b)));
    Ok(Reply::with(|reply| {
        reply.append_array("users", |list| {
            for user in &users {
                list.push_doc(user.as_raw());
            }
        });
    }))
}

fn name_of(user: &DocBuf) -> (&str, &str) {
    let text = |field: &str| user.as_raw().get(field).and_then(RawValue::as_str);
    (text("user").unwrap_or_default(), text("db").unwrap_or_default())
}

fn describe(context: &Context<'_>, user: RawDoc<'_>, options: UsersInfoOptions) -> Result<DocBuf> {
    let mut b = DocBuilder::new();
    for element in user {
        let is_shown = match element.key() {
            "credentials" => options.credentials,
            "customData" => options.custom_data,
            "authenticationRestrictions" => options.restrictions,
            _ => true,
        };
        if is_shown {
            b.append_element(element);
        }
    }
    let credentials = user.get("credentials").and_then(RawValue::as_document);
    b.append_array("mechanisms", |list| {
        for mechanism in credentials.unwrap_or(RawDoc::EMPTY) {
            list.push(RawValue::String(mechanism.key()));
        }
    });
    if options.restrictions && user.get("authenticationRestrictions").is_none() {
        b.append_array("authenticationRestrictions", |_| ());
    }
    if options.privileges || options.restrictions {
        append_inherited(context, &mut b, &UserRecord::read(user)?)?;
    }
    Ok(b.finish())
}

/// Appends the roles, privileges and restrictions that a user inherits.
fn append_inherited(context: &Context<'_>, b: &mut DocBuilder, user: &UserRecord) -> Result<()> {
    let documents = &context.server.groups().metadata().documents;
    let granted = resolve(&user.roles, &mut |role| read_role(documents, role))?;
    b.append_array("inheritedRoles", |list| append_role_names(list, &granted.roles));
    b.append_array("inheritedPrivileges", |list| append_privileges(list, &granted.privileges));
    append_inherited_restrictions(b, &granted);
    Ok(())
}

pub(super) fn append_inherited_restrictions(b: &mut DocBuilder, granted: &GrantedRoles) {
    b.append_array("inheritedAuthenticationRestrictions", |list| {
        for restrictions in &granted.restrictions {
            list.push(restrictions.to_raw());
        }
    });
}
