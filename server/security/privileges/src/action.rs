//! Authorisation: MongoDB's privilege actions (such as `find` and `insert`), and bit sets of
//! actions.

use std::fmt;

macro_rules! actions {
    ($($name:ident $text:literal,)+) => {
        /// A privilege action, named as in MongoDB's manual ("Privilege Actions"). Actions that
        /// Quire never checks are included, so that roles can be migrated in both directions.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum PrivilegeAction {
            $($name,)+
        }

        impl PrivilegeAction {
            /// All actions, sorted by name.
            pub const ALL: &[PrivilegeAction] = &[$(PrivilegeAction::$name,)+];

            pub fn name(self) -> &'static str {
                match self {
                    $(PrivilegeAction::$name => $text,)+
                }
            }
        }
    };
}

actions! {
    AddShard "addShard",
    AdvanceClusterTime "advanceClusterTime",
    AllCollectionStats "allCollectionStats",
    Analyze "analyze",
    AnalyzeShardKey "analyzeShardKey",
    AnyAction "anyAction",
    AppendOplogNote "appendOplogNote",
    ApplicationMessage "applicationMessage",
    ApplyOps "applyOps",
    AuditConfigure "auditConfigure",
    AuthSchemaUpgrade "authSchemaUpgrade",
    BypassDocumentValidation "bypassDocumentValidation",
    BypassWriteBlockingMode "bypassWriteBlockingMode",
    ChangeCustomData "changeCustomData",
    ChangeOwnCustomData "changeOwnCustomData",
    ChangeOwnPassword "changeOwnPassword",
    ChangePassword "changePassword",
    ChangeStream "changeStream",
    CheckFreeMonitoringStatus "checkFreeMonitoringStatus",
    CheckMetadataConsistency "checkMetadataConsistency",
    CleanupOrphaned "cleanupOrphaned",
    CleanupStructuredEncryptionData "cleanupStructuredEncryptionData",
    ClearJumboFlag "clearJumboFlag",
    CloseAllDatabases "closeAllDatabases",
    CollMod "collMod",
    CollStats "collStats",
    Compact "compact",
    CompactStructuredEncryptionData "compactStructuredEncryptionData",
    ConfigureQueryAnalyzer "configureQueryAnalyzer",
    ConnPoolStats "connPoolStats",
    ConnPoolSync "connPoolSync",
    ConvertToCapped "convertToCapped",
    CpuProfiler "cpuProfiler",
    CreateCollection "createCollection",
    CreateIndex "createIndex",
    CreateRole "createRole",
    CreateSearchIndexes "createSearchIndexes",
    CreateUser "createUser",
    DbCheck "dbCheck",
    DbHash "dbHash",
    DbStats "dbStats",
    DropCollection "dropCollection",
    DropConnections "dropConnections",
    DropDatabase "dropDatabase",
    DropIndex "dropIndex",
    DropRole "dropRole",
    DropSearchIndex "dropSearchIndex",
    DropUser "dropUser",
    Emptycapped "emptycapped",
    EnableProfiler "enableProfiler",
    EnableSharding "enableSharding",
    ExportCollection "exportCollection",
    Find "find",
    FlushRouterConfig "flushRouterConfig",
    ForceUUID "forceUUID",
    Fsync "fsync",
    GetChangeStreamState "getChangeStreamState",
    GetClusterParameter "getClusterParameter",
    GetCmdLineOpts "getCmdLineOpts",
    GetDatabaseVersion "getDatabaseVersion",
    GetDefaultRWConcern "getDefaultRWConcern",
    GetLog "getLog",
    GetParameter "getParameter",
    GetShardMap "getShardMap",
    GetShardVersion "getShardVersion",
    GrantRole "grantRole",
    HostInfo "hostInfo",
    Impersonate "impersonate",
    ImportCollection "importCollection",
    IndexStats "indexStats",
    Inprog "inprog",
    Insert "insert",
    Internal "internal",
    InvalidateUserCache "invalidateUserCache",
    IssueDirectShardOperations "issueDirectShardOperations",
    KillAnyCursor "killAnyCursor",
    KillAnySession "killAnySession",
    KillCursors "killCursors",
    Killop "killop",
    ListCachedAndActiveUsers "listCachedAndActiveUsers",
    ListCollections "listCollections",
    ListCursors "listCursors",
    ListDatabases "listDatabases",
    ListIndexes "listIndexes",
    ListSampledQueries "listSampledQueries",
    ListSearchIndexes "listSearchIndexes",
    ListSessions "listSessions",
    ListShards "listShards",
    LogRotate "logRotate",
    MoveChunk "moveChunk",
    MoveCollection "moveCollection",
    Netstat "netstat",
    OidReset "oidReset",
    OidcListKeys "oidcListKeys",
    OidcRefreshKeys "oidcRefreshKeys",
    OperationMetrics "operationMetrics",
    PlanCacheIndexFilter "planCacheIndexFilter",
    PlanCacheRead "planCacheRead",
    PlanCacheWrite "planCacheWrite",
    QuerySettings "querySettings",
    QueryStatsRead "queryStatsRead",
    QueryStatsReadTransformed "queryStatsReadTransformed",
    ReIndex "reIndex",
    RefineCollectionShardKey "refineCollectionShardKey",
    Remove "remove",
    RemoveShard "removeShard",
    RenameCollectionSameDB "renameCollectionSameDB",
    RepairDatabase "repairDatabase",
    ReplSetConfigure "replSetConfigure",
    ReplSetGetConfig "replSetGetConfig",
    ReplSetGetStatus "replSetGetStatus",
    ReplSetHeartbeat "replSetHeartbeat",
    ReplSetResizeOplog "replSetResizeOplog",
    ReplSetStateChange "replSetStateChange",
    ReshardCollection "reshardCollection",
    Resync "resync",
    RevokeRole "revokeRole",
    RotateCertificates "rotateCertificates",
    RunAsLessPrivilegedUser "runAsLessPrivilegedUser",
    RunTenantMigration "runTenantMigration",
    ServerStatus "serverStatus",
    SetAuthenticationRestriction "setAuthenticationRestriction",
    SetChangeStreamState "setChangeStreamState",
    SetClusterParameter "setClusterParameter",
    SetDefaultRWConcern "setDefaultRWConcern",
    SetFeatureCompatibilityVersion "setFeatureCompatibilityVersion",
    SetFreeMonitoring "setFreeMonitoring",
    SetParameter "setParameter",
    SetUserWriteBlockMode "setUserWriteBlockMode",
    ShardedDataDistribution "shardedDataDistribution",
    ShardingState "shardingState",
    Shutdown "shutdown",
    SplitChunk "splitChunk",
    SplitVector "splitVector",
    StorageDetails "storageDetails",
    Top "top",
    Touch "touch",
    TrafficRecord "trafficRecord",
    TransitionFromDedicatedConfigServer "transitionFromDedicatedConfigServer",
    TransitionToDedicatedConfigServer "transitionToDedicatedConfigServer",
    Unlock "unlock",
    Update "update",
    UpdateSearchIndex "updateSearchIndex",
    UseTenant "useTenant",
    UseUUID "useUUID",
    Validate "validate",
    ViewRole "viewRole",
    ViewUser "viewUser",
}

impl PrivilegeAction {
    pub fn named(name: &str) -> Option<PrivilegeAction> {
        PrivilegeAction::ALL.iter().copied().find(|action| action.name() == name)
    }
}

/// A bit set of privilege actions.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct ActionSet([u64; WORDS]);

/// Number of 64-bit words needed for all actions, checked by a test.
const WORDS: usize = 3;

impl ActionSet {
    /// `anyAction`: every action, including future ones.
    pub const ANY: ActionSet = ActionSet([u64::MAX; WORDS]);

    pub fn of(actions: &[PrivilegeAction]) -> ActionSet {
        actions.iter().copied().collect()
    }

    pub fn add(&mut self, action: PrivilegeAction) {
        if action == PrivilegeAction::AnyAction {
            *self = ActionSet::ANY;
        } else if let Some(word) = self.0.get_mut(action as usize / 64) {
            *word |= 1 << (action as usize % 64);
        }
    }

    pub fn contains(&self, action: PrivilegeAction) -> bool {
        let word = self.0.get(action as usize / 64).copied().unwrap_or(0);
        word & 1 << (action as usize % 64) != 0
    }

    pub fn is_empty(&self) -> bool {
        *self == ActionSet::default()
    }

    pub fn union(self, other: ActionSet) -> ActionSet {
        self.zip(other, |a, b| a | b)
    }

    pub fn without(self, other: ActionSet) -> ActionSet {
        self.zip(other, |a, b| a & !b)
    }

    fn zip(self, other: ActionSet, join: fn(u64, u64) -> u64) -> ActionSet {
        let mut joined = ActionSet::default();
        for (word, (a, b)) in joined.0.iter_mut().zip(self.0.into_iter().zip(other.0)) {
            *word = join(a, b);
        }
        joined
    }

    /// Iterates over the actions in name order. The set of all actions yields only `anyAction`.
    pub fn iter(&self) -> impl Iterator<Item = PrivilegeAction> + '_ {
        let is_any = *self == ActionSet::ANY;
        PrivilegeAction::ALL.iter().copied().filter(move |action| match is_any {
            true => *action == PrivilegeAction::AnyAction,
            false => self.contains(*action),
        })
    }
}

impl FromIterator<PrivilegeAction> for ActionSet {
    fn from_iter<I: IntoIterator<Item = PrivilegeAction>>(actions: I) -> ActionSet {
        let mut set = ActionSet::default();
        actions.into_iter().for_each(|action| set.add(action));
        set
    }
}

impl fmt::Debug for ActionSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(PrivilegeAction::name)).finish()
    }
}
