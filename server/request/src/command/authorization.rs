//! Who may run a command, in MongoDB's terms: privileges, each an action on a resource.
//!
//! Each command says here what it takes, or it does not compile. `quire-security` checks that before
//! the command runs. The namespaces that the command then opens are checked again.

use quire_access::{AccessRights, ActionSet, UserName};
use quire_bson::{RawDoc, RawValue};
use quire_errors::Result;
use quire_protocol::Request;
use quire_query::Vocabulary;

pub use quire_access::{AccessTarget, Demands, PrivilegeAction};

/// What a user needs for a command.
#[derive(Clone, Copy)]
pub enum Authorization {
    /// Nothing: it is for everybody, also before a client has said who it is.
    Anyone,
    /// To be a user; what is his own is his to use.
    AnyUser,
    /// All these actions on the resource.
    On(Resource, &'static [PrivilegeAction]),
    /// Actions on several resources.
    OnAll(&'static [(Resource, &'static [PrivilegeAction])]),
    /// These for an ordinary request. What a request takes, the function says, all of it.
    ByRequest(Resource, &'static [PrivilegeAction], RequestDemands),
    /// What the commands take that it explains or carries out.
    OfParts(RequestDemands),
}

/// Says what a request takes. It reads no more than that, and leaves it to the command to refuse what makes no
/// sense; but where a request could be read in two ways, it takes what both do. Null is as good as nothing, as it is
/// to the command.
pub type RequestDemands = fn(&AccessRequest<'_>, &mut Demands) -> Result<()>;

/// What an action is done to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Cluster,
    /// The database that the command is sent to.
    Database,
    /// The collection that the first field names, or the database where it names none: `{aggregate: 1}`.
    Collection,
    /// What the request names in a way of its own, which only [`Authorization::ByRequest`] can tell.
    Named,
    /// `local.oplog.rs`.
    Oplog,
}

/// A request, and who makes it.
#[derive(Clone, Copy)]
pub struct AccessRequest<'a> {
    pub request: &'a Request,
    pub rights: &'a AccessRights,
    /// `None` for whoever sets up the first user.
    pub user: Option<&'a UserName>,
    /// What the stages are called that it may ask for.
    pub vocabulary: Vocabulary,
}

impl Authorization {
    /// Adds what a request takes.
    pub fn demand(self, asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
        match self {
            Authorization::Anyone | Authorization::AnyUser => {}
            Authorization::On(resource, actions) => demands.add(asked.resource(resource), actions),
            Authorization::OnAll(all) => {
                for (resource, actions) in all {
                    demands.add(asked.resource(*resource), actions);
                }
            }
            Authorization::ByRequest(_, _, say) | Authorization::OfParts(say) => {
                say(asked, demands)?;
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

    /// The value of the command's first field.
    pub fn named(&self) -> RawValue<'a> {
        self.body().nth(0).map_or(RawValue::Null, |element| element.value())
    }

    /// A collection of the database that the command is sent to.
    pub fn collection(&self, name: &str) -> AccessTarget {
        AccessTarget::collection(self.database(), name)
    }

    /// What the first field names.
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

    /// Whether an option is switched on, in whatever way that can be said.
    pub fn asks_for(&self, option: &str) -> bool {
        self.body().get(option).is_some_and(crate::arguments::is_true)
    }

    /// The documents of a field, or of the sequence that stands for it.
    pub fn documents(&self, name: &str) -> Vec<RawDoc<'a>> {
        let in_body = self.body().get(name).and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
        let in_body = in_body.iter().filter_map(|element| element.value().as_document());
        in_body.chain(self.request.sequence(name).into_iter().flatten()).collect()
    }

    /// Whether its client may do these things, for a request that takes more of some than of others.
    pub fn may(&self, target: &AccessTarget, actions: &[PrivilegeAction]) -> bool {
        self.rights.privileges.allow(target, ActionSet::of(actions))
    }

    /// The same client with another command, which is a part of this one.
    pub fn at_part<'p>(&'p self, part: &'p Request) -> AccessRequest<'p> {
        AccessRequest { request: part, ..*self }
    }
}

/// For commands that are about one's own things: those take no privilege. Whoever wants to have others' is asked
/// for one by the command itself, which alone knows whose they are.
pub fn own_things(_: &AccessRequest<'_>, _: &mut Demands) -> Result<()> {
    Ok(())
}
