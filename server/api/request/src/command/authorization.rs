//! The privileges that a command requires, each an action on a resource as in MongoDB.
//!
//! Every command must declare them. `quire-security` checks them before the command runs, and the
//! namespaces that the command then opens are checked again.

use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_privileges::{AccessRights, ActionSet, UserName};
use quire_protocol::Request;

pub use quire_privileges::{AccessTarget, PrivilegeAction, RequiredPrivileges};

#[derive(Clone, Copy)]
pub enum Authorization {
    /// Unauthenticated clients may run the command.
    Anyone,
    /// Any authenticated user may run the command, on resources that the user owns.
    AnyUser,
    /// Requires all of these actions on the resource.
    On(Resource, &'static [PrivilegeAction]),
    /// The command requires the listed actions on each of several resources.
    OnAll(&'static [(Resource, &'static [PrivilegeAction])]),
    /// A function computes the required privileges from the request. The listed resource and
    /// actions only document the typical case.
    ByRequest(Resource, &'static [PrivilegeAction], PrivilegeResolver),
    /// The command requires the privileges of the nested commands that it explains or executes.
    OfNested(PrivilegeResolver),
}

/// Computes the privileges that a request requires. Validation is left to the command, but an
/// ambiguous request must require the privileges of every interpretation. Null counts as absent, as
/// in argument parsing.
///
/// Any user can run a resolver on unvalidated input, before `maxTimeMS` applies. It must take linear time.
pub type PrivilegeResolver = fn(&AccessRequest<'_>, &mut RequiredPrivileges) -> Result<()>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Cluster,
    /// The database that the command runs in.
    Database,
    /// The collection named by the command's first field, or the database if it names none
    /// (`{aggregate: 1}`).
    Collection,
    /// A resource specific to the request, which only [`Authorization::ByRequest`] can determine.
    Named,
    Oplog,
}

/// A request to authorise, with the requesting user's privileges.
#[derive(Clone, Copy)]
pub struct AccessRequest<'a> {
    pub request: &'a Request,
    pub rights: &'a AccessRights,
    /// The authenticated user; `None` under the localhost exception, before the first user exists.
    pub user: Option<&'a UserName>,
}

impl Authorization {
    pub fn add_required(
        self,
        access: &AccessRequest<'_>,
        required: &mut RequiredPrivileges,
    ) -> Result<()> {
        match self {
            Authorization::Anyone | Authorization::AnyUser => {}
            Authorization::On(resource, actions) => {
                required.add(access.resource(resource), actions)
            }
            Authorization::OnAll(all) => {
                for (resource, actions) in all {
                    required.add(access.resource(*resource), actions);
                }
            }
            Authorization::ByRequest(_, _, resolve) | Authorization::OfNested(resolve) => {
                resolve(access, required)?;
            }
        }
        Ok(())
    }
}

impl<'a> AccessRequest<'a> {
    pub fn body(&self) -> RawDoc<'a> {
        self.request.body()
    }

    pub fn database(&self) -> &'a str {
        self.request.database()
    }

    pub fn named(&self) -> RawValue<'a> {
        self.body().nth(0).map_or(RawValue::Null, |element| element.value())
    }

    pub fn collection(&self, name: &str) -> AccessTarget {
        AccessTarget::collection(self.database(), name)
    }

    /// Returns the collection or database named by the command's first field.
    pub fn target(&self) -> AccessTarget {
        self.resource(Resource::Collection)
    }

    fn resource(&self, resource: Resource) -> AccessTarget {
        match (resource, self.named()) {
            (Resource::Cluster, _) => AccessTarget::Cluster,
            (Resource::Collection, RawValue::String(name)) => self.collection(name),
            (Resource::Database | Resource::Collection, _) => {
                AccessTarget::database(self.database())
            }
            (Resource::Named, _) => AccessTarget::Everything,
            (Resource::Oplog, _) => AccessTarget::collection("local", "oplog.rs"),
        }
    }

    pub fn has_flag(&self, option: &str) -> bool {
        self.body().get(option).is_some_and(crate::arguments::is_true)
    }

    /// Returns the documents of an array field and of the `OP_MSG` document sequence with that
    /// name.
    pub fn documents(&self, name: &str) -> Vec<RawDoc<'a>> {
        let in_body = self.body().get(name).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
        let in_body = in_body.iter().filter_map(|element| element.value().as_document());
        in_body.chain(self.request.sequence(name).into_iter().flatten()).collect()
    }

    pub fn may(&self, target: &AccessTarget, actions: &[PrivilegeAction]) -> bool {
        self.rights.privileges.allow(target, ActionSet::of(actions))
    }

    /// Returns the access request for a nested command run by the same user.
    pub fn for_nested<'p>(&'p self, part: &'p Request) -> AccessRequest<'p> {
        AccessRequest { request: part, ..*self }
    }
}

/// Requires no privileges, for commands on the user's own resources. The command itself must check
/// access to other users' resources.
pub fn own_resources(_: &AccessRequest<'_>, _: &mut RequiredPrivileges) -> Result<()> {
    Ok(())
}
