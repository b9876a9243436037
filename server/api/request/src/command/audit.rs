//! The audit events of a command. Every command must declare them, and `quire-security` writes them.

/// The events that a command adds to the audit log. Authorisation failures are always recorded.
///
/// A new command that changes anything other than documents normally declares [`Audit::Command`].
/// The more specific variants produce the events that MongoDB defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    /// No event. The command only reads, affects only cursors or its user's sessions, or controls a
    /// test. A command that writes cannot declare this.
    None,
    /// An event with the command's name and redacted arguments. It is recorded after a failure too,
    /// because the command may have had part of its effect.
    Command,
    /// Events only for the collections that the writes create, and for writes to users and roles.
    DocumentWrites,
    /// Events for the operations that write to users and roles. Nested commands have their own.
    ApplyOps,
    /// `authenticate`, which the authentication mechanism records once it knows the outcome.
    Login,
    Logout,
    /// An event with the command's name that describes the change to a user.
    UserChange,
    /// An event with the command's name that describes the change to a role.
    RoleChange,
    /// `directAuthMutation` for the users and roles that `mongorestore` merges.
    MergeAuthCollections,
    CreateCollection,
    DropCollection,
    RenameCollection,
    CreateIndexes,
    DropIndexes,
    DropDatabase,
    /// Events for all collections and databases that appear or disappear.
    ReplaceDatabases,
    ReplicaSetConfig,
    ApplicationMessage,
    Shutdown,
}
