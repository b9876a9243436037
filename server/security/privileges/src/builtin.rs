//! The built-in roles, as defined by MongoDB 8.0 (manual, "Built-In Roles").
//!
//! A database role applies to its own database. Only `admin` has roles that span databases.

use crate::action::{ActionSet, PrivilegeAction as Action};
use crate::names::RoleName;
use crate::pattern::ResourcePattern;
use crate::privileges::Privileges;

/// The resource that a privilege of a built-in role applies to, relative to the role's database.
enum ResourceScope {
    Cluster,
    Anything,
    AnyNormal,
    /// The time series bucket collections of all databases.
    AnyBuckets,
    Own,
    OwnCollection(&'static str),
    Database(&'static str),
    EveryCollection(&'static str),
    Collection(&'static str, &'static str),
}

type Actions = &'static [&'static [Action]];

struct BuiltinRole {
    name: &'static str,
    /// True if the role exists only in the `admin` database.
    in_admin: bool,
    /// Inherited roles, as (name, database). `None` means this role's database.
    roles: &'static [(&'static str, Option<&'static str>)],
    grants: &'static [(ResourceScope, Actions)],
}

/// Returns the built-in roles of a database.
pub fn builtin_roles(database: &str) -> impl Iterator<Item = RoleName> {
    let known = ROLES.iter().filter(move |known| !known.in_admin || database == "admin");
    known.map(move |known| RoleName::new(known.name, database))
}

pub fn is_builtin(name: &RoleName) -> bool {
    find(name).is_some()
}

fn find(name: &RoleName) -> Option<&'static BuiltinRole> {
    let known = ROLES.iter().find(|known| known.name == name.role)?;
    (!known.in_admin || name.database == "admin").then_some(known)
}

/// Returns a built-in role's privileges, or `None` if the role is not built in. Included roles are
/// flattened, since built-in roles report no inherited roles.
pub fn builtin_privileges(name: &RoleName) -> Option<Privileges> {
    let known = find(name)?;
    let own = &*name.database;
    let mut privileges =
        if known.name == SYSTEM { Privileges::all() } else { Privileges::default() };
    for (scope, actions) in known.grants {
        let resource = match scope {
            ResourceScope::Cluster => ResourcePattern::Cluster,
            ResourceScope::Anything => ResourcePattern::Anything,
            ResourceScope::AnyNormal => ResourcePattern::AnyNormal,
            ResourceScope::AnyBuckets => ResourcePattern::Buckets { database: None, series: None },
            ResourceScope::Own => ResourcePattern::Database(own.to_owned()),
            ResourceScope::OwnCollection(collection) => collection_of(own, collection),
            ResourceScope::Database(database) => ResourcePattern::Database((*database).to_owned()),
            ResourceScope::EveryCollection(collection) => {
                ResourcePattern::EveryCollection((*collection).to_owned())
            }
            ResourceScope::Collection(database, collection) => collection_of(database, collection),
        };
        let actions: ActionSet = actions.iter().flat_map(|group| group.iter().copied()).collect();
        privileges.grant(resource, actions);
    }
    for (role, database) in known.roles {
        privileges.grant_all(&builtin_privileges(&RoleName::new(*role, database.unwrap_or(own)))?);
    }
    Some(privileges)
}

fn collection_of(database: &str, collection: &str) -> ResourcePattern {
    ResourcePattern::Collection(database.to_owned(), collection.to_owned())
}

/// The internal role of replica set members.
const SYSTEM: &str = "__system";

const READ: &[Action] = &[
    Action::ChangeStream,
    Action::CollStats,
    Action::DbHash,
    Action::DbStats,
    Action::Find,
    Action::KillCursors,
    Action::ListCollections,
    Action::ListIndexes,
    Action::ListSearchIndexes,
    Action::PlanCacheRead,
];

const WRITE: &[Action] = &[
    Action::CleanupStructuredEncryptionData,
    Action::CompactStructuredEncryptionData,
    Action::ConvertToCapped,
    Action::CreateCollection,
    Action::CreateIndex,
    Action::CreateSearchIndexes,
    Action::DropCollection,
    Action::DropIndex,
    Action::DropSearchIndex,
    Action::Insert,
    Action::Remove,
    Action::RenameCollectionSameDB,
    Action::Update,
    Action::UpdateSearchIndex,
];

const USER_ADMIN: &[Action] = &[
    Action::ChangeCustomData,
    Action::ChangePassword,
    Action::CreateRole,
    Action::CreateUser,
    Action::DropRole,
    Action::DropUser,
    Action::GrantRole,
    Action::RevokeRole,
    Action::SetAuthenticationRestriction,
    Action::ViewRole,
    Action::ViewUser,
];

const DB_ADMIN: &[Action] = &[
    Action::Analyze,
    Action::BypassDocumentValidation,
    Action::CollMod,
    Action::CollStats,
    Action::Compact,
    Action::ConfigureQueryAnalyzer,
    Action::ConvertToCapped,
    Action::CreateCollection,
    Action::CreateIndex,
    Action::CreateSearchIndexes,
    Action::DbStats,
    Action::DropCollection,
    Action::DropDatabase,
    Action::DropIndex,
    Action::DropSearchIndex,
    Action::EnableProfiler,
    Action::ListCollections,
    Action::ListIndexes,
    Action::ListSearchIndexes,
    Action::PlanCacheIndexFilter,
    Action::PlanCacheRead,
    Action::PlanCacheWrite,
    Action::ReIndex,
    Action::RenameCollectionSameDB,
    Action::StorageDetails,
    Action::UpdateSearchIndex,
    Action::Validate,
];

/// Actions on the profiler's `system.profile` collection.
const PROFILE: &[Action] =
    &[Action::ConvertToCapped, Action::CreateCollection, Action::DropCollection];

const INDEX: &[Action] =
    &[Action::CreateIndex, Action::CreateSearchIndexes, Action::DropIndex, Action::DropSearchIndex];

const MONITOR_DATA: &[Action] = &[
    Action::CollStats,
    Action::DbStats,
    Action::GetDatabaseVersion,
    Action::GetShardVersion,
    Action::IndexStats,
];

const MANAGE_DATA: &[Action] = &[
    Action::AnalyzeShardKey,
    Action::ClearJumboFlag,
    Action::ConfigureQueryAnalyzer,
    Action::EnableSharding,
    Action::MoveChunk,
    Action::MoveCollection,
    Action::RefineCollectionShardKey,
    Action::ReshardCollection,
    Action::SplitChunk,
    Action::SplitVector,
];

const CHANGE: &[Action] = &[Action::Insert, Action::Remove, Action::Update];

const RESTORE: &[Action] = &[
    Action::BypassDocumentValidation,
    Action::CollMod,
    Action::ConvertToCapped,
    Action::CreateCollection,
    Action::CreateIndex,
    Action::CreateSearchIndexes,
    Action::DropCollection,
    Action::Insert,
    Action::UpdateSearchIndex,
];

const FIND: &[Action] = &[Action::Find];

const fn of_database(
    name: &'static str,
    roles: &'static [(&'static str, Option<&'static str>)],
    grants: &'static [(ResourceScope, Actions)],
) -> BuiltinRole {
    BuiltinRole { name, in_admin: false, roles, grants }
}

const fn of_admin(
    name: &'static str,
    roles: &'static [(&'static str, Option<&'static str>)],
    grants: &'static [(ResourceScope, Actions)],
) -> BuiltinRole {
    BuiltinRole { name, in_admin: true, roles, grants }
}

const ROLES: &[BuiltinRole] = &[
    of_admin("__queryableBackup", &[], QUERYABLE_BACKUP),
    of_admin(SYSTEM, &[], &[]),
    of_admin("backup", &[("__queryableBackup", None)], BACKUP),
    of_admin("clusterAdmin", CLUSTER_ADMIN_ROLES, CLUSTER_ADMIN),
    of_admin("clusterManager", &[("read", Some("config"))], CLUSTER_MANAGER),
    of_admin(
        "clusterMonitor",
        &[("read", Some("config")), ("read", Some("local"))],
        CLUSTER_MONITOR,
    ),
    of_database(
        "dbAdmin",
        &[],
        &[
            (ResourceScope::Own, &[DB_ADMIN]),
            (ResourceScope::OwnCollection("system.profile"), &[READ, PROFILE]),
        ],
    ),
    of_admin("dbAdminAnyDatabase", &[], DB_ADMIN_ANYWHERE),
    of_database("dbOwner", &[("readWrite", None), ("dbAdmin", None), ("userAdmin", None)], &[]),
    of_admin(
        "directShardOperations",
        &[],
        &[(ResourceScope::Cluster, &[&[Action::IssueDirectShardOperations]])],
    ),
    of_database("enableSharding", &[], &[(ResourceScope::AnyNormal, &[ENABLE_SHARDING])]),
    of_admin("hostManager", &[], HOST_MANAGER),
    of_database(
        "read",
        &[],
        &[(ResourceScope::Own, &[READ]), (ResourceScope::OwnCollection("system.js"), &[READ])],
    ),
    of_admin("readAnyDatabase", &[], READ_ANYWHERE),
    of_database(
        "readWrite",
        &[],
        &[
            (ResourceScope::Own, &[READ, WRITE]),
            (ResourceScope::OwnCollection("system.js"), &[READ, WRITE]),
        ],
    ),
    of_admin(
        "readWriteAnyDatabase",
        &[("readAnyDatabase", None)],
        &[
            (ResourceScope::AnyNormal, &[READ, WRITE]),
            (ResourceScope::AnyBuckets, &[READ, WRITE]),
            (ResourceScope::EveryCollection("system.js"), &[READ, WRITE]),
        ],
    ),
    of_admin("restore", &[], RESTORE_ANYWHERE),
    of_admin("root", ROOT_ROLES, ROOT),
    of_database("userAdmin", &[], &[(ResourceScope::Own, &[USER_ADMIN])]),
    of_admin("userAdminAnyDatabase", &[], USER_ADMIN_ANYWHERE),
];

const ENABLE_SHARDING: &[Action] = &[
    Action::AnalyzeShardKey,
    Action::EnableSharding,
    Action::MoveCollection,
    Action::RefineCollectionShardKey,
    Action::ReshardCollection,
];

const READ_ANYWHERE: &[(ResourceScope, Actions)] = &[
    (ResourceScope::AnyNormal, &[READ]),
    (ResourceScope::AnyBuckets, &[READ]),
    (ResourceScope::Cluster, &[&[Action::ListDatabases]]),
    (ResourceScope::EveryCollection("system.js"), &[READ]),
];

const USER_ADMIN_ANYWHERE: &[(ResourceScope, Actions)] = &[
    (ResourceScope::AnyNormal, &[USER_ADMIN, &[Action::ListCachedAndActiveUsers]]),
    (ResourceScope::Database("local"), &[USER_ADMIN]),
    (ResourceScope::Database("config"), &[USER_ADMIN]),
    (
        ResourceScope::Cluster,
        &[&[
            Action::AuthSchemaUpgrade,
            Action::InvalidateUserCache,
            Action::ListDatabases,
            Action::ViewUser,
        ]],
    ),
    (ResourceScope::Collection("admin", "system.users"), &[READ, INDEX]),
    (ResourceScope::Collection("admin", "system.roles"), &[READ, INDEX]),
    (ResourceScope::EveryCollection("system.users"), &[READ]),
    (ResourceScope::Collection("admin", "system.version"), &[READ]),
    (ResourceScope::Collection("admin", "system.backup_users"), &[READ]),
];

const DB_ADMIN_ANYWHERE: &[(ResourceScope, Actions)] = &[
    (ResourceScope::Cluster, &[&[Action::ApplyOps, Action::ListDatabases]]),
    (ResourceScope::AnyNormal, &[DB_ADMIN]),
    (ResourceScope::AnyBuckets, &[DB_ADMIN]),
    (ResourceScope::EveryCollection("system.profile"), &[READ, PROFILE]),
];

const CLUSTER_MONITOR: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Cluster,
        &[&[
            Action::AllCollectionStats,
            Action::ConnPoolStats,
            Action::GetCmdLineOpts,
            Action::GetDefaultRWConcern,
            Action::GetLog,
            Action::GetParameter,
            Action::GetShardMap,
            Action::HostInfo,
            Action::Inprog,
            Action::ListDatabases,
            Action::ListSampledQueries,
            Action::ListSessions,
            Action::ListShards,
            Action::Netstat,
            Action::OperationMetrics,
            Action::QueryStatsRead,
            Action::QueryStatsReadTransformed,
            Action::ReplSetGetConfig,
            Action::ReplSetGetStatus,
            Action::ServerStatus,
            Action::ShardedDataDistribution,
            Action::ShardingState,
            Action::Top,
            Action::UseUUID,
        ]],
    ),
    (ResourceScope::AnyNormal, &[MONITOR_DATA]),
    (ResourceScope::Database("config"), &[MONITOR_DATA]),
    (ResourceScope::Collection("config", "system.sessions"), &[MONITOR_DATA]),
    (ResourceScope::Database("local"), &[MONITOR_DATA]),
    (ResourceScope::Collection("local", "system.replset"), &[FIND]),
    (ResourceScope::EveryCollection("system.profile"), &[FIND]),
];

const HOST_MANAGER: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Cluster,
        &[&[
            Action::ApplicationMessage,
            Action::AuditConfigure,
            Action::Compact,
            Action::ConnPoolSync,
            Action::DropConnections,
            Action::FlushRouterConfig,
            Action::Fsync,
            Action::InvalidateUserCache,
            Action::KillAnyCursor,
            Action::KillAnySession,
            Action::Killop,
            Action::LogRotate,
            Action::OidReset,
            Action::OidcListKeys,
            Action::OidcRefreshKeys,
            Action::ReplSetResizeOplog,
            Action::Resync,
            Action::RotateCertificates,
            Action::SetParameter,
            Action::Shutdown,
            Action::Touch,
            Action::TrafficRecord,
            Action::Unlock,
        ]],
    ),
    (ResourceScope::AnyNormal, &[&[Action::KillCursors]]),
];

const CLUSTER_MANAGER: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Cluster,
        &[&[
            Action::AddShard,
            Action::AppendOplogNote,
            Action::ApplicationMessage,
            Action::CheckMetadataConsistency,
            Action::CleanupOrphaned,
            Action::FlushRouterConfig,
            Action::GetChangeStreamState,
            Action::GetClusterParameter,
            Action::GetDefaultRWConcern,
            Action::ListSessions,
            Action::ListShards,
            Action::QuerySettings,
            Action::RemoveShard,
            Action::ReplSetConfigure,
            Action::ReplSetGetConfig,
            Action::ReplSetGetStatus,
            Action::ReplSetStateChange,
            Action::Resync,
            Action::RunTenantMigration,
            Action::SetChangeStreamState,
            Action::SetClusterParameter,
            Action::SetDefaultRWConcern,
            Action::SetFeatureCompatibilityVersion,
            Action::TransitionFromDedicatedConfigServer,
            Action::TransitionToDedicatedConfigServer,
        ]],
    ),
    (ResourceScope::AnyNormal, &[MANAGE_DATA]),
    (ResourceScope::AnyBuckets, &[MANAGE_DATA]),
    (ResourceScope::Database("config"), &[MANAGE_DATA, CHANGE]),
    (ResourceScope::Database("local"), &[MANAGE_DATA, CHANGE]),
    (ResourceScope::Collection("local", "system.replset"), &[READ]),
    (ResourceScope::Anything, &[&[Action::DbCheck]]),
    (ResourceScope::Collection("local", "system.healthlog"), &[READ]),
];

const CLUSTER_ADMIN_ROLES: &[(&str, Option<&str>)] =
    &[("clusterMonitor", None), ("hostManager", None), ("clusterManager", None)];

const CLUSTER_ADMIN: &[(ResourceScope, Actions)] = &[
    (ResourceScope::AnyNormal, &[&[Action::DropDatabase]]),
    (ResourceScope::Anything, &[&[Action::ImportCollection, Action::ExportCollection]]),
];

const QUERYABLE_BACKUP: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Anything,
        &[&[
            Action::CollStats,
            Action::ListCollections,
            Action::ListIndexes,
            Action::ListSearchIndexes,
        ]],
    ),
    (ResourceScope::AnyNormal, &[FIND]),
    (ResourceScope::AnyBuckets, &[FIND]),
    (ResourceScope::Cluster, &[&[Action::GetParameter, Action::ListDatabases, Action::UseUUID]]),
    (ResourceScope::Database("config"), &[FIND]),
    (ResourceScope::Database("local"), &[FIND]),
    (ResourceScope::EveryCollection("system.js"), &[FIND]),
    (ResourceScope::EveryCollection("system.users"), &[FIND]),
    (ResourceScope::EveryCollection("system.profile"), &[FIND]),
    (ResourceScope::Collection("admin", "system.backup_users"), &[FIND]),
    (ResourceScope::Collection("admin", "system.roles"), &[FIND]),
    (ResourceScope::Collection("admin", "system.version"), &[FIND]),
    (ResourceScope::Collection("config", "settings"), &[FIND]),
];

const BACKUP: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Cluster,
        &[&[Action::AppendOplogNote, Action::ServerStatus, Action::SetUserWriteBlockMode]],
    ),
    (ResourceScope::Collection("config", "settings"), &[&[Action::Insert, Action::Update]]),
];

const RESTORE_ANYWHERE: &[(ResourceScope, Actions)] = &[
    (
        ResourceScope::Cluster,
        &[&[
            Action::ApplyOps,
            Action::BypassWriteBlockingMode,
            Action::ForceUUID,
            Action::GetParameter,
            Action::SetUserWriteBlockMode,
            Action::UseUUID,
        ]],
    ),
    (ResourceScope::Database("local"), &[RESTORE]),
    (ResourceScope::Database("config"), &[RESTORE]),
    (ResourceScope::Collection("local", "system.replset"), &[RESTORE]),
    (ResourceScope::Anything, &[&[Action::ListCollections]]),
    (ResourceScope::AnyNormal, &[RESTORE, USER_ADMIN]),
    (ResourceScope::AnyBuckets, &[RESTORE]),
    (ResourceScope::EveryCollection("system.js"), &[RESTORE]),
    (ResourceScope::Collection("admin", "tempusers"), &[FIND]),
    (ResourceScope::Collection("admin", "temproles"), &[FIND]),
    (ResourceScope::Collection("admin", "system.backup_users"), &[RESTORE]),
    (ResourceScope::Collection("admin", "system.version"), &[RESTORE, FIND]),
    (ResourceScope::EveryCollection("system.users"), &[RESTORE, FIND, CHANGE]),
    (ResourceScope::Collection("admin", "system.roles"), &[&[Action::CreateIndex]]),
];

const ROOT_ROLES: &[(&str, Option<&str>)] = &[
    ("clusterAdmin", None),
    ("userAdminAnyDatabase", None),
    ("dbAdminAnyDatabase", None),
    ("readWriteAnyDatabase", None),
    ("backup", None),
    ("restore", None),
    ("directShardOperations", None),
];

const ROOT: &[(ResourceScope, Actions)] = &[
    (ResourceScope::Anything, &[&[Action::Validate]]),
    (ResourceScope::Cluster, &[&[Action::UseTenant]]),
    (ResourceScope::Collection("config", "system.preimages"), &[&[Action::Find, Action::Remove]]),
];
