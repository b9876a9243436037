//! Writes user and role documents through the ordinary write path. The `quire-security` crate reads
//! them.

use quire_bson::{DocBuf, Document, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_execution::local_failure;
use quire_execution::writes::{self, DeleteStatement, InsertOptions, Selection, UpdateStatement};
use quire_privileges::{RoleName, is_builtin};
use quire_query::ValueOrder;
use quire_query::interruption::checkpoint;
use quire_query::update::{Update, UpdateOptions};
use quire_request::namespaces::namespace;
use quire_security::access_control::read_role;
use quire_server_state::Context;
use std::ops::ControlFlow;

const DATABASE: &str = "admin";

/// Maximum total size of the users or roles returned in one reply.
const RESULT_BYTES_MAX: usize = 16 << 20;

/// Any client can make the server read a user's document, so that must be cheap. Only imported users can be larger.
const USER_BYTES_MAX: usize = 128 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Principals {
    Users,
    Roles,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Update,
    /// Replaces one document with an imported one.
    Import,
}

impl Principals {
    fn collection(self) -> &'static str {
        match self {
            Principals::Users => "system.users",
            Principals::Roles => "system.roles",
        }
    }

    /// Inserts a user or role. Returns false if it already exists.
    pub async fn insert(self, context: &Context<'_>, document: &DocBuf) -> Result<bool> {
        let options = InsertOptions { ordered: true, keep_empty_timestamps: false, validate: None };
        let namespace = namespace(DATABASE, self.collection())?;
        let constants = context.constants(None, ValueOrder::BYTES)?;
        let writer = context.principals_writer(&namespace, &constants)?;
        let inserted = writes::insert(&writer, &[document.as_raw()], options).await?;
        match inserted.errors.into_iter().next() {
            None => Ok(true),
            Some((_, error)) if error.code() == Code::DuplicateKey => Ok(false),
            Some((_, error)) => Err(error),
        }
    }

    pub async fn update(
        self,
        context: &Context<'_>,
        filter: &Document,
        change: &Document,
    ) -> Result<u64> {
        self.change(context, filter, change, Change::Update).await
    }

    pub async fn replace(
        self,
        context: &Context<'_>,
        filter: &Document,
        document: &Document,
    ) -> Result<u64> {
        self.change(context, filter, document, Change::Import).await
    }

    async fn change(
        self,
        context: &Context<'_>,
        filter: &Document,
        change: &Document,
        kind: Change,
    ) -> Result<u64> {
        let multi = kind == Change::Update;
        let namespace = namespace(DATABASE, self.collection())?;
        let constants = context.constants(None, ValueOrder::BYTES)?;
        let (filter, change) = (DocBuf::from(filter), DocBuf::from(change));
        let update = RawValue::Document(change.as_raw());
        let options = UpdateOptions { multi, ..UpdateOptions::default() };
        let statement = UpdateStatement {
            selection: Selection::parse(filter.as_raw(), None, None, &constants)?,
            update: Update::parse(update, &constants, options)?,
            multi,
            upsert: false,
            validate: match (self, kind) {
                (Principals::Users, Change::Update) => Some(check_user_growth),
                (Principals::Roles, _) | (_, Change::Import) => None,
            },
        };
        let writer = context.principals_writer(&namespace, &constants)?;
        Ok(writes::update(&writer, &statement).await?.matched)
    }

    pub async fn delete(self, context: &Context<'_>, filter: &Document) -> Result<u64> {
        let namespace = namespace(DATABASE, self.collection())?;
        let constants = context.constants(None, ValueOrder::BYTES)?;
        let filter = DocBuf::from(filter);
        let selection = Selection::parse(filter.as_raw(), None, None, &constants)?;
        let writer = context.principals_writer(&namespace, &constants)?;
        writes::delete(&writer, &DeleteStatement { selection, multi: true }).await
    }

    /// Returns the documents that satisfy `predicate`, in `_id` order.
    pub fn list(
        self,
        context: &Context<'_>,
        predicate: impl Fn(RawDoc<'_>) -> bool,
    ) -> Result<Vec<DocBuf>> {
        documents_of(context, self.collection(), predicate)
    }
}

pub fn check_user_size(user: RawDoc<'_>) -> Result<()> {
    let bytes = user.as_bytes().len();
    if bytes <= USER_BYTES_MAX {
        return Ok(());
    }

    let message = format!(
        "the user's document would have {bytes} bytes, but the limit is {USER_BYTES_MAX}; \
         store less customData, or move its roles and authenticationRestrictions into a role"
    );
    Err(CommandError::new(Code::BSONObjectTooLarge, message))
}

/// An imported user beyond the limit can still lose a role or change its password.
fn check_user_growth(before: RawDoc<'_>, after: RawDoc<'_>) -> Result<()> {
    let has_grown = after.as_bytes().len() > before.as_bytes().len();
    if has_grown { check_user_size(after) } else { Ok(()) }
}

pub fn documents_of(
    context: &Context<'_>,
    collection: &str,
    predicate: impl Fn(RawDoc<'_>) -> bool,
) -> Result<Vec<DocBuf>> {
    let view = context.view()?;
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(Vec::new());
    };
    let (mut found, mut bytes, mut stopped) = (Vec::new(), 0usize, Ok(()));
    view.scan_by_id(collection, &quire_documents::Range::ALL, &mut |_, row| {
        if predicate(row.doc) {
            bytes = bytes.saturating_add(row.doc.as_bytes().len());
            found.push(DocBuf::from(row.doc));
        }
        stopped = match bytes > RESULT_BYTES_MAX {
            true => Err(CommandError::new(
                Code::BSONObjectTooLarge,
                "too many users or roles to fit in one reply; request specific ones instead",
            )),
            false => checkpoint(),
        };
        if stopped.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(local_failure)?;
    stopped.map(|()| found)
}

pub fn check_roles(context: &Context<'_>, roles: &[RoleName]) -> Result<()> {
    for role in roles {
        let exists = is_builtin(role)
            || read_role(&context.server.groups().metadata().documents, role)?.is_some();
        if !exists {
            return Err(missing_role(role));
        }
    }
    Ok(())
}

pub fn missing_role(role: &RoleName) -> CommandError {
    CommandError::new(Code::RoleNotFound, format!("Could not find role: {role}"))
}
