//! The table of behaviours that differ between emulated MongoDB versions, each with its version
//! range.

use super::ServerVersion;

const FIRST: ServerVersion = (0, 0);
const NEVER: ServerVersion = (u8::MAX, 0);

macro_rules! behaviours {
    ($($(#[doc = $about:literal])+ $name:ident: $since:expr, $before:expr;)+) => {
        /// A behaviour that only some MongoDB versions have.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Behaviour {
            $($(#[doc = $about])+ $name,)+
        }

        impl Behaviour {
            /// Returns the first version with the behaviour and the first version without it.
            pub const fn span(self) -> (ServerVersion, ServerVersion) {
                match self {
                    $(Behaviour::$name => ($since, $before),)+
                }
            }

            #[cfg(test)]
            pub(super) const ALL: &[Behaviour] = &[$(Behaviour::$name,)+];
        }
    };
}

behaviours! {
    /// A primary closes client connections when it steps down.
    CloseOnStepDown: FIRST, (4, 2);
    /// The `hello` command exists, and `isMaster` reports `helloOk`.
    HelloCommand: (4, 2), NEVER;
    /// Operations are interrupted when their client disconnects.
    InterruptOnDisconnect: (4, 2), NEVER;
    /// Message checksums are verified and included in replies; earlier versions ignore them.
    Checksums: (4, 2), NEVER;
    /// Error code 100 is named `UnsatisfiableWriteConcern`.
    UnsatisfiableName: (4, 2), NEVER;
    /// `update` takes a hint.
    HintOnUpdate: (4, 2), NEVER;
    /// The `failCommand` fail point can block connections, and can filter commands by application,
    /// namespace and thread.
    FailCommandFilters: (4, 2), NEVER;
    /// The `$merge` stage exists.
    MergeStage: (4, 2), NEVER;
    /// `listIndexes` and `idIndex` include each index's namespace.
    IndexNamespaces: FIRST, (4, 4);
    /// `hello` and state-change errors carry a `topologyVersion`, and `hello` can wait for a change.
    TopologyVersion: (4, 4), NEVER;
    /// The server and `failCommand` attach error labels to errors. With earlier versions, drivers
    /// rely on error codes instead.
    RetryableLabels: (4, 4), NEVER;
    /// `delete` and `findAndModify` take a hint.
    HintOnDelete: (4, 4), NEVER;
    /// `find` takes `allowDiskUse`.
    FindAllowDiskUse: (4, 4), NEVER;
    /// Every command accepts a `comment` of any BSON type.
    Comments: (4, 4), NEVER;
    /// Indexes can be hidden.
    HiddenIndexes: (4, 4), NEVER;
    /// Index builds wait for a commit quorum.
    CommitQuorum: (4, 4), NEVER;
    /// The `setDefaultRWConcern` and `getDefaultRWConcern` commands exist.
    DefaultConcerns: (4, 4), NEVER;
    /// The `waitForFailPoint` command exists.
    WaitForFailPoint: (4, 4), NEVER;
    /// Error messages say "primary" instead of "master".
    PrimaryWording: (5, 0), NEVER;
    /// The implicit default write concern is `majority`.
    MajorityByDefault: (5, 0), NEVER;
    /// Clients may declare a Stable API version.
    StableApi: (5, 0), NEVER;
    /// Commands take variables in `let`.
    Let: (5, 0), NEVER;
    /// Stored documents may have `$`-prefixed field names.
    DollarNames: (5, 0), NEVER;
    /// Snapshot reads are allowed outside transactions.
    SnapshotReads: (5, 0), NEVER;
    /// Secondaries accept pipelines with `$out` or `$merge`.
    SinksOnSecondaries: (5, 0), NEVER;
    /// Quiesce mode: a member announces its shutdown to monitors and keeps serving for a while.
    Quiesce: (5, 0), NEVER;
    /// The reply to `dropDatabase` names the dropped database.
    DropNamesDatabase: FIRST, (5, 0);
    /// The `getLastError` and `resetError` commands exist.
    LastError: FIRST, (5, 1);
    /// Legacy opcodes are supported, as is any command in an `OP_QUERY`.
    LegacyOpCodes: FIRST, (5, 1);
    /// The `NoWritesPerformed` error label exists.
    NoWritesPerformed: (6, 0), NEVER;
    /// Stages may spill to disk by default (`allowDiskUseByDefault`).
    DiskUseByDefault: (6, 0), NEVER;
    /// The `getnonce` command exists.
    Nonce: FIRST, (6, 2);
    /// `setFeatureCompatibilityVersion` requires `confirm: true`.
    ConfirmedFeatureVersion: (7, 0), NEVER;
    /// Dropping a nonexistent collection succeeds.
    IdempotentDrop: (7, 0), NEVER;
    /// `distinct` takes a hint.
    HintOnDistinct: (7, 1), NEVER;
    /// The `bulkWrite` command exists.
    BulkWrite: (8, 0), NEVER;
    /// Single-document updates accept a `sort`.
    UpdateSort: (8, 0), NEVER;
    /// The server can rate-limit incoming requests and labels overload errors. Only late MongoDB
    /// 8.0 patch releases have this.
    IngressLimits: (8, 0), NEVER;
    /// Query features of 8.1: `$sigmoid`, the `$concatArrays` and `$setUnion`
    /// accumulators, and `$convert` between numbers and binary data.
    Vocabulary8_1: (8, 1), NEVER;
    /// Query features of 8.2: `$currentDate` and `$minMaxScaler`.
    Vocabulary8_2: (8, 2), NEVER;
    /// Query features added in 8.3: array index variables in `$map` and similar operators,
    /// `$toArray`, `$toObject`, `$convert` with a base, `$subtype`, `$hash`, `$createObjectId` and
    /// Extended JSON.
    Vocabulary8_3: (8, 3), NEVER;
    /// Query semantics of 9.0: `{"a.b": null}` also matches `{a: [1]}` and `{a: []}`.
    Vocabulary9_0: (9, 0), NEVER;
    /// Error code 64 is named `WriteConcernTimeout`.
    WriteConcernTimeoutName: (8, 1), NEVER;
    /// Overload errors include the time for which the client should back off.
    ClientBackoff: (9, 0), NEVER;
}
