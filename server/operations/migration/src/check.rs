//! The read-only check that precedes a migration.
//!
//! It reports errors, which prevent the migration, and warnings, such as features that behave
//! differently in Quire. It continues after an error, so that the operator sees all of them at
//! once.

use crate::changes::{OplogReadConcern, latest_oplog_time};
use crate::definition::{self, CatalogScope, Definition};
use crate::document::excerpt;
use crate::error::{ignore_codes, is_transient};
use crate::filter::NamespaceFilter;
use crate::local_primary::LocalPrimary;
use crate::principals::PrincipalType;
use crate::privileges::SourcePrivileges;
use crate::remote::{Deployment, DeploymentKind, Remote, SourceVersion};
use crate::search_indexes;
use quire_bson::{DocBuf, Document, RawDoc, RawValue, doc};
use quire_documents::Namespace;
use quire_errors::{Code, Result};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;

/// The maximum number of errors, and of warnings, in the check's reply.
const FINDINGS_MAX: usize = 2000;

const OLDEST_VERSION: SourceVersion = SourceVersion::new(4, 4);
const OLDEST_SHARDED_VERSION: SourceVersion = SourceVersion::new(6, 0);
const NEWEST_VERSION: SourceVersion = SourceVersion::new(8, 3);

/// Tests whether Quire would accept MongoDB's collections, indexes, users and roles, without
/// creating them. The commands crate implements it, because the validation rules are there.
pub trait Validator: Sync {
    /// Returns the reasons for which Quire would reject the collection or its indexes.
    fn definition_errors(&self, definition: &Definition) -> Vec<String>;

    /// Validates one search index, given in the form that `createSearchIndexes` accepts.
    fn validate_search_index(&self, index: &Document) -> Result<()>;

    /// Validates a document of `admin.system.users` or `admin.system.roles`.
    fn validate_principal(&self, document: RawDoc<'_>) -> Result<()>;
}

/// A description of a MongoDB deployment, with the problems that the check found in it.
pub(crate) struct CheckedSource {
    pub(crate) hosts: String,
    pub(crate) deployment: Deployment,
    pub(crate) report: SourceReport,
}

/// Connects to MongoDB, and checks whether the namespaces that `filter` selects can be migrated.
pub(crate) async fn check_source(
    local: &LocalPrimary,
    uri: &str,
    filter: &NamespaceFilter,
    validator: &dyn Validator,
) -> Result<CheckedSource> {
    let source = local.connect(uri).await?;
    let deployment = source.deployment().await?;

    let report = SourceReport::default();
    let mut check = SourceCheck { local, source, deployment, filter, validator, report };
    check.run().await?;

    Ok(CheckedSource { hosts: check.source.hosts, deployment, report: check.report })
}

/// Returns an error message for each collection in Quire that the migration would overwrite.
pub(crate) fn namespace_conflicts(local: &LocalPrimary, filter: &NamespaceFilter) -> Vec<String> {
    local
        .catalog()
        .collections()
        .map(|collection| &collection.namespace)
        .filter(|namespace| filter.selects(namespace))
        .map(|namespace| format!("{namespace} already exists in Quire; drop or exclude it"))
        .collect()
}

/// The errors and warnings that the check found, and the amount of data to migrate.
#[derive(Default)]
pub(crate) struct SourceReport {
    errors: Vec<String>,
    warnings: Vec<String>,
    collections: i64,
    /// The uncompressed size of the collections to migrate.
    pub(crate) bytes: i64,
}

impl SourceReport {
    pub(crate) fn passed(&self) -> bool {
        self.errors.is_empty()
    }

    pub(crate) fn into_reply(mut self) -> Document {
        self.errors.truncate(FINDINGS_MAX);
        self.warnings.truncate(FINDINGS_MAX);

        doc! {
            "passed": self.passed(),
            "errors": self.errors,
            "warnings": self.warnings,
            "collections": self.collections,
            "bytes": self.bytes,
        }
    }

    fn error(&mut self, message: impl Into<String>) {
        self.errors.push(message.into());
    }

    fn warn(&mut self, message: impl Into<String>) {
        self.warnings.push(message.into());
    }

    fn error_in(&mut self, namespace: &Namespace, message: &str) {
        self.error(format!("{namespace}: {message:.1000}"));
    }

    fn warn_in(&mut self, namespace: &Namespace, message: &str) {
        self.warn(format!("{namespace}: {message:.1000}"));
    }

    /// Adds a request's permanent failure to the report and returns `None`, so that the check can
    /// continue. A successful result or a transient error is passed on to the caller.
    fn record_failure<T>(&mut self, request: &str, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if error.code() == Code::Unauthorized => {
                self.error(format!("missing privilege: {request}"));
                Ok(None)
            }
            Err(error) if !is_transient(&error) => {
                self.error(format!("{request} failed: {}", error.message()));
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }
}

/// A running check of a MongoDB deployment. Each method adds its findings to `report`.
struct SourceCheck<'a> {
    local: &'a LocalPrimary,
    source: Remote,
    deployment: Deployment,
    filter: &'a NamespaceFilter,
    validator: &'a dyn Validator,
    report: SourceReport,
}

impl SourceCheck<'_> {
    async fn run(&mut self) -> Result<()> {
        self.report.errors.extend(namespace_conflicts(self.local, self.filter));
        self.check_version();

        // A secondary would reject the remaining checks.
        let hello = self.source.hello().await?;
        if !hello.get_bool("ismaster").unwrap_or(false) {
            self.report.error("the connection string must lead to the primary");
            return Ok(());
        }
        self.check_deployment().await?;

        let listed = definition::list(&self.source, self.filter, &CatalogScope::All).await;
        let request = "listDatabases, listCollections and listIndexes";
        let definitions = self.report.record_failure(request, listed)?.unwrap_or_default();
        for definition in &definitions {
            self.check_collection(definition).await?;
        }
        if definitions.is_empty() {
            self.report.warn("no collection is selected");
        }

        for kind in PrincipalType::ALL {
            self.check_principals(kind).await?;
        }
        self.check_privileges(&definitions).await?;
        self.check_disk_space();
        Ok(())
    }

    fn check_version(&mut self) {
        let version = self.deployment.version;
        let oldest =
            if self.deployment.is_sharded() { OLDEST_SHARDED_VERSION } else { OLDEST_VERSION };

        if !(oldest..=NEWEST_VERSION).contains(&version) {
            self.report.error(format!(
                "MongoDB {}.{} is not supported: replica sets need 4.4 to 8.3, and sharded \
                 clusters 6.0 to 8.3",
                version.major, version.minor
            ));
        }
    }

    /// Checks that the connection leads to a MongoDB deployment whose changes can be read.
    async fn check_deployment(&mut self) -> Result<()> {
        let quire_only_command = doc! { "quireMigrate": 1, "help": true };
        if self.source.run("admin", quire_only_command).await.is_ok() {
            self.report.error("the source is Quire; restore a backup instead");
        }

        match self.deployment.topology {
            DeploymentKind::Standalone => self
                .report
                .warn("the source is a standalone, so it is copied once; stop its writers first"),
            DeploymentKind::ReplicaSet => self.check_replica_set().await?,
            DeploymentKind::Sharded => self.check_change_stream().await?,
        }
        Ok(())
    }

    async fn check_replica_set(&mut self) -> Result<()> {
        let oplog_read = latest_oplog_time(&self.source, OplogReadConcern::Majority).await;
        self.report.record_failure("find on local.oplog.rs", oplog_read)?;

        let find = doc! { "find": "system.version", "filter": { "_id": "shardIdentity" } };
        let shard_identity = self.source.fetch_all("admin", find).await;
        if shard_identity.is_ok_and(|found| !found.is_empty()) {
            self.report.error("the source is a shard; connect to mongos instead");
        }

        if !self.deployment.has_write_block() {
            self.report
                .warn("this version cannot reject writes, so the cut-over takes the fsync lock");
        }
        Ok(())
    }

    async fn check_change_stream(&mut self) -> Result<()> {
        let command = doc! {
            "aggregate": 1,
            "pipeline": [{ "$changeStream": { "allChangesForCluster": true } }],
            "cursor": {},
        };
        let opened = self.source.open_cursor("admin", DocBuf::from(&command)).await;
        self.report.record_failure("changeStream on all databases", opened)?;
        Ok(())
    }

    /// Checks that Quire can create a collection or view, and can read its data from MongoDB.
    async fn check_collection(&mut self, definition: &Definition) -> Result<()> {
        let Definition { namespace, options, .. } = definition;
        for error in self.validator.definition_errors(definition) {
            self.report.error_in(namespace, &error);
        }
        if definition.is_view() {
            return Ok(());
        }

        self.report.collections += 1;
        if options.contains_key("storageEngine") || options.contains_key("indexOptionDefaults") {
            self.report.warn_in(namespace, "storage engine options have no effect");
        }

        let prefix = if definition.is_time_series() { SYSTEM_BUCKETS } else { "" };
        let physical_name = format!("{prefix}{}", namespace.collection());
        self.check_data(namespace.database(), &physical_name).await?;

        if !definition.is_time_series() && !namespace.is_system() {
            self.check_search_indexes(namespace).await?;
        }
        if self.deployment.is_sharded() {
            self.check_sharding(namespace, &physical_name).await?;
        }
        Ok(())
    }

    /// Checks that a collection's documents can be read, and adds their size to the report.
    async fn check_data(&mut self, database: &str, name: &str) -> Result<()> {
        let first = self.source.fetch_all(database, doc! { "find": name, "limit": 1 }).await;
        self.report.record_failure(&format!("find on {database}.{name}"), first)?;

        // The collection's size is used only for estimates, so a failure to read it is ignored.
        if let Ok(stats) = self.source.run(database, doc! { "collStats": name }).await {
            let size = stats.get("size").and_then(RawValue::from_scalar);
            let bytes = size.and_then(quire_bson::as_exact_i64).unwrap_or(0);
            self.report.bytes = self.report.bytes.saturating_add(bytes);
        }
        Ok(())
    }

    async fn check_search_indexes(&mut self, namespace: &Namespace) -> Result<()> {
        let listed = search_indexes::read_remote(&self.source, namespace).await;
        let request = format!("listSearchIndexes on {namespace}");
        let indexes = self.report.record_failure(&request, listed)?.flatten().unwrap_or_default();

        for index in indexes {
            if let Err(error) = self.validator.validate_search_index(&index) {
                let name = index.get_str("name").unwrap_or_default();
                let message = format!("search index {name}: {}", error.message());
                self.report.error_in(namespace, &message);
            }
        }
        Ok(())
    }

    /// Checks that a collection of a sharded cluster can become one unsharded collection in Quire.
    async fn check_sharding(&mut self, namespace: &Namespace, physical_name: &str) -> Result<()> {
        let database = namespace.database();
        if database == "admin" {
            self.report.error_in(
                namespace,
                "mongos does not report changes in the admin database; exclude the collection",
            );
        }

        let filter =
            doc! { "_id": format!("{database}.{physical_name}"), "unsplittable": { "$ne": true } };
        let find = doc! { "find": "collections", "filter": filter };
        let found = self.source.fetch_all("config", find).await;
        let routing = self.report.record_failure("find on config.collections", found)?;
        let shard_key =
            routing.iter().flatten().find_map(|entry| entry.as_raw().get("key")?.as_document());
        let Some(shard_key) = shard_key else { return Ok(()) };
        self.report.warn_in(namespace, "Quire stores the collection unsharded");

        // MongoDB keeps `_id` unique across shards only if `_id` is the whole shard key.
        if shard_key.iter().any(|field| field.key() != "_id") {
            self.check_unique_ids(namespace, physical_name).await?;
        }
        Ok(())
    }

    async fn check_unique_ids(&mut self, namespace: &Namespace, physical_name: &str) -> Result<()> {
        let command = doc! {
            "aggregate": physical_name,
            "pipeline": [
                { "$group": { "_id": "$_id", "n": { "$sum": 1 } } },
                { "$match": { "n": { "$gt": 1 } } },
                { "$limit": 10 },
                { "$project": { "n": 0 } },
            ],
            "cursor": {},
            "allowDiskUse": true,
        };
        let duplicates = self.source.fetch_all(namespace.database(), command).await;

        // Ignore a missing `find` privilege here, because `check_data` has already reported it.
        for id in ignore_codes(&[Code::Unauthorized], duplicates)?.unwrap_or_default() {
            let message = format!("{} occurs on more than one shard", excerpt(id.as_raw()));
            self.report.error_in(namespace, &message);
        }
        Ok(())
    }

    /// Checks that MongoDB's users, or its roles, can be read and are valid in Quire.
    async fn check_principals(&mut self, kind: PrincipalType) -> Result<()> {
        let namespace = kind.namespace()?;
        if self.filter.excludes(&namespace) {
            return Ok(());
        }

        let in_quire = kind.read_local(self.local)?;
        let read = kind.read_remote(&self.source).await;
        let in_source = self.report.record_failure(&format!("find on {namespace}"), read)?;

        for (id, document) in in_source.unwrap_or_default() {
            let label = kind.label(&id);
            if in_quire.contains_key(&id) {
                self.report.warn(format!("{label} exists in Quire and keeps its definition there"));
            } else if let Err(error) = self.validator.validate_principal(document.as_raw()) {
                self.report.error(format!("{label}: {}", error.message()));
            } else if id.starts_with("$external.") {
                self.report.warn(format!(
                    "{label} can log in with X.509 or OIDC, but not with LDAP or Kerberos"
                ));
            }
        }
        Ok(())
    }

    /// Checks the privileges that the migration needs for writing to MongoDB. A privilege that is
    /// not needed until the cut-over only causes a warning, because it can be granted later.
    async fn check_privileges(&mut self, definitions: &[Definition]) -> Result<()> {
        if self.deployment.is_standalone() {
            return Ok(());
        }
        let Some(auth_info) = self.source.auth_info().await? else { return Ok(()) };
        let privileges = SourcePrivileges::from_auth_info(&auth_info);

        if let Some(missing) = privileges.missing_for_cutover(self.deployment, false) {
            self.report.warn(format!("missing privilege for the cut-over: {missing}"));
        }

        let databases = definitions.iter().map(|definition| definition.namespace.database());
        for missing in privileges.missing_for_way_back(self.deployment, databases.collect()) {
            self.report.warn(format!("missing privilege for the way back: {missing}"));
        }

        if self.deployment.is_sharded()
            && let Some(missing) = privileges.missing_for_sharded_source()
        {
            self.report.error(format!("missing privilege: {missing}"));
        }
        Ok(())
    }

    fn check_disk_space(&mut self) {
        let Some(disk) = self.local.server.host().disk() else { return };
        if disk.free < self.report.bytes.unsigned_abs() {
            self.report.warn(format!(
                "the data has {} MB uncompressed, and Quire's disk has {} MB free",
                self.report.bytes >> 20,
                disk.free >> 20
            ));
        }
    }
}
