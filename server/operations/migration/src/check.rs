//! Finds everything that would prevent a migration or change behaviour. Writes nothing.

use crate::definition::{self, Definition};
use crate::error::{except, excerpt, is_transient};
use crate::filter::{NamespaceFilter, POSITION_DATABASE};
use crate::local_primary::LocalPrimary;
use crate::principals::Kind;
use crate::remote::{Deployment, DeploymentKind, Remote, documents_in};
use crate::search_indexes;
use quire_bson::{Bson, Document, doc};
use quire_errors::{Code, Result};
use quire_time_series::system_buckets::SYSTEM_BUCKETS;
use std::collections::BTreeSet;

/// Further findings are omitted, to bound the reply.
const FINDINGS_MAX: usize = 2000;

/// Quire's own validation of definitions, which belongs to the commands that create them.
pub trait Validator: Sync {
    /// Returns the reasons for which Quire would reject the collection or its indexes.
    fn definition(&self, definition: &Definition) -> Vec<String>;

    /// Validates an element of `createSearchIndexes.indexes`.
    fn search_index(&self, index: &Document) -> Result<()>;

    /// Validates a document of `admin.system.users` or `admin.system.roles`.
    fn principal(&self, document: quire_bson::RawDoc<'_>) -> Result<()>;
}

#[derive(Default)]
pub(crate) struct Report {
    pub(crate) errors: Vec<String>,
    warnings: Vec<String>,
    collections: i64,
    pub(crate) bytes: i64,
}

impl Report {
    pub(crate) fn into_reply(mut self) -> Document {
        self.errors.truncate(FINDINGS_MAX);
        self.warnings.truncate(FINDINGS_MAX);
        doc! {
            "passed": self.errors.is_empty(), "errors": self.errors, "warnings": self.warnings,
            "collections": self.collections, "bytes": self.bytes,
        }
    }

    /// Records a missing privilege as a finding, so that the check can continue.
    fn attempt<T>(&mut self, what: &str, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if error.code() == Code::Unauthorized => {
                self.errors.push(format!("missing privilege: {what}"))
            }
            Err(error) if !is_transient(&error) => {
                self.errors.push(format!("{what} failed: {}", error.message()))
            }
            outcome => return outcome.map(Some),
        }
        Ok(None)
    }
}

pub(crate) struct SourceCheck<'a> {
    pub(crate) local: &'a LocalPrimary,
    pub(crate) source: &'a Remote,
    pub(crate) deployment: Deployment,
    pub(crate) filter: &'a NamespaceFilter,
    pub(crate) validator: &'a dyn Validator,
}

impl SourceCheck<'_> {
    pub(crate) async fn run(&self) -> Result<Report> {
        let mut report = Report::default();
        report.errors.extend(occupied(self.local, self.filter));
        self.deployment(&mut report).await?;
        let listed = definition::list(self.source, self.filter, None).await;
        let definitions = report
            .attempt("listDatabases, listCollections and listIndexes", listed)?
            .unwrap_or_default();
        for definition in &definitions {
            self.collection(definition, &mut report).await?;
        }
        if definitions.is_empty() {
            report.warnings.push("no collection is selected".to_owned());
        }
        for kind in Kind::ALL {
            self.principals(kind, &mut report).await?;
        }
        if self.deployment.topology != DeploymentKind::Standalone
            && let Some(login) = self.source.login().await?
        {
            let databases = definitions.iter().map(|it| it.namespace.database()).collect();
            let for_cutover = missing_for_cutover(&login, self.deployment, false);
            report.warnings.extend(
                for_cutover.iter().map(|it| format!("missing privilege for the cut-over: {it}")),
            );
            let for_way_back = missing_for_way_back(&login, self.deployment, databases);
            report.warnings.extend(
                for_way_back.iter().map(|it| format!("missing privilege for the way back: {it}")),
            );
            if self.deployment.topology == DeploymentKind::Sharded {
                report.errors.extend(
                    missing(&login, None, &["appendOplogNote"])
                        .map(|it| format!("missing privilege: {it}")),
                );
            }
        }
        if let Some(disk) =
            self.local.server.host().disk().filter(|disk| disk.free < report.bytes.unsigned_abs())
        {
            report.warnings.push(format!(
                "the data has {} MB uncompressed, and Quire's disk has {} MB free",
                report.bytes >> 20,
                disk.free >> 20
            ));
        }
        Ok(report)
    }

    async fn deployment(&self, report: &mut Report) -> Result<()> {
        let Deployment { topology, version } = self.deployment;
        let oldest = if topology == DeploymentKind::Sharded { (6, 0) } else { (4, 4) };
        if !(oldest..=(8, 3)).contains(&version) {
            report.errors.push(format!(
                "MongoDB {}.{} is not supported: replica sets need 4.4 to 8.3, and sharded clusters 6.0 to 8.3",
                version.0, version.1
            ));
        }
        if self.source.run("admin", doc! { "quireMigrate": 1, "help": true }).await.is_ok() {
            report.errors.push("the source is Quire; restore a backup instead".to_owned());
        }
        if !self.source.hello().await?.get_bool("ismaster").unwrap_or(false) {
            report.errors.push("the connection string must lead to the primary".to_owned());
        }
        match topology {
            DeploymentKind::Standalone => report.warnings.push(
                "the source is a standalone, so it is copied once; stop its writers first"
                    .to_owned(),
            ),
            DeploymentKind::ReplicaSet => {
                report.attempt(
                    "find on local.oplog.rs",
                    crate::changes::latest_entry(self.source, "majority").await,
                )?;
                let identity =
                    doc! { "find": "system.version", "filter": { "_id": "shardIdentity" } };
                if self.source.all("admin", identity).await.is_ok_and(|found| !found.is_empty()) {
                    report
                        .errors
                        .push("the source is a shard; connect to mongos instead".to_owned());
                }
                if version < (6, 0) {
                    report.warnings.push(
                        "this version cannot reject writes, so the cut-over takes the fsync lock"
                            .to_owned(),
                    );
                }
            }
            DeploymentKind::Sharded => {
                let stream = doc! { "aggregate": 1, "pipeline": [{ "$changeStream": { "allChangesForCluster": true } }], "cursor": {} };
                report.attempt(
                    "changeStream on all databases",
                    self.source.open("admin", (&stream).into()).await,
                )?;
            }
        }
        Ok(())
    }

    async fn collection(&self, definition: &Definition, report: &mut Report) -> Result<()> {
        let Definition { namespace, options, .. } = definition;
        let about = |finding: &str| format!("{namespace}: {finding:.1000}");
        report.errors.extend(self.validator.definition(definition).iter().map(|it| about(it)));
        if definition.is_view() {
            return Ok(());
        }
        report.collections += 1;
        if options.contains_key("storageEngine") || options.contains_key("indexOptionDefaults") {
            report.warnings.push(about("storage engine options have no effect"));
        }
        let prefix = if options.contains_key("timeseries") { SYSTEM_BUCKETS } else { "" };
        let (database, name) =
            (namespace.database(), format!("{prefix}{}", namespace.collection()));
        let first = self.source.all(database, doc! { "find": &name, "limit": 1 }).await;
        report.attempt(&format!("find on {database}.{name}"), first)?;
        if let Ok(stats) = self.source.run(database, doc! { "collStats": &name }).await {
            let size = stats
                .get("size")
                .and_then(quire_bson::RawValue::from_scalar)
                .and_then(quire_bson::as_exact_i64);
            report.bytes = report.bytes.saturating_add(size.unwrap_or(0));
        }
        let listed = match prefix.is_empty() && !namespace.is_system() {
            true => search_indexes::of_source(self.source, namespace).await,
            false => Ok(None),
        };
        for index in report
            .attempt(&format!("listSearchIndexes on {namespace}"), listed)?
            .flatten()
            .unwrap_or_default()
        {
            if let Err(error) = self.validator.search_index(&index) {
                let name = index.get_str("name").unwrap_or_default();
                report.errors.push(about(&format!("search index {name}: {}", error.message())));
            }
        }
        if self.deployment.topology != DeploymentKind::Sharded {
            return Ok(());
        }
        if database == "admin" {
            report.errors.push(about(
                "mongos does not report changes in the admin database; exclude the collection",
            ));
        }
        let routing = doc! { "find": "collections", "filter": { "_id": format!("{database}.{name}"), "unsplittable": { "$ne": true } } };
        let routing = report
            .attempt("find on config.collections", self.source.all("config", routing).await)?;
        let Some(key) =
            routing.iter().flatten().find_map(|it| it.as_raw().get("key")?.as_document())
        else {
            return Ok(());
        };
        report.warnings.push(about("Quire stores the collection unsharded"));
        if key.iter().any(|field| field.key() != "_id") {
            let pipeline = [
                doc! { "$group": { "_id": "$_id", "n": { "$sum": 1 } } },
                doc! { "$match": { "n": { "$gt": 1 } } },
                doc! { "$limit": 10 },
                doc! { "$project": { "n": 0 } },
            ];
            let duplicates = doc! { "aggregate": &name, "pipeline": pipeline.to_vec(), "cursor": {}, "allowDiskUse": true };
            for id in except(&[Code::Unauthorized], self.source.all(database, duplicates).await)?
                .unwrap_or_default()
            {
                report.errors.push(about(&format!(
                    "{} occurs on more than one shard",
                    excerpt(id.as_raw())
                )));
            }
        }
        Ok(())
    }

    async fn principals(&self, kind: Kind, report: &mut Report) -> Result<()> {
        let namespace = kind.namespace()?;
        if self.filter.excludes(&namespace) {
            return Ok(());
        }
        let ours = kind.read_local(self.local)?;
        let theirs =
            report.attempt(&format!("find on {namespace}"), kind.read_remote(self.source).await)?;
        for (id, document) in theirs.unwrap_or_default() {
            let label = kind.label(&id);
            if ours.contains_key(&id) {
                report
                    .warnings
                    .push(format!("{label} exists in Quire and keeps its definition there"));
            } else if let Err(error) = self.validator.principal(document.as_raw()) {
                report.errors.push(format!("{label}: {}", error.message()));
            } else if id.starts_with("$external.") {
                report.warnings.push(format!(
                    "{label} can log in with X.509 or OIDC, but not with LDAP or Kerberos"
                ));
            }
        }
        Ok(())
    }
}

/// Describes the selected namespaces that already exist in Quire.
pub(crate) fn occupied(local: &LocalPrimary, filter: &NamespaceFilter) -> Vec<String> {
    let catalog = local.catalog();
    let names = catalog.collections().map(|it| &it.namespace).filter(|it| filter.selects(it));
    names.map(|it| format!("{it} already exists in Quire; drop or exclude it")).collect()
}

pub(crate) fn missing_for_cutover(
    login: &Document,
    deployment: Deployment,
    locks: bool,
) -> Option<String> {
    let mut actions = vec!["inprog"];
    if deployment.version >= (6, 0) {
        actions.extend(["setUserWriteBlockMode", "appendOplogNote"]);
    }
    if locks || deployment.version < (6, 0) {
        actions.extend(["fsync", "unlock", "killop"]);
    }
    missing(login, None, &actions)
}

pub(crate) fn missing_for_way_back(
    login: &Document,
    deployment: Deployment,
    mut databases: BTreeSet<&str>,
) -> Vec<String> {
    const ACTIONS: &[&str] = &[
        "insert",
        "update",
        "remove",
        "bypassDocumentValidation",
        "createCollection",
        "dropCollection",
        "createIndex",
        "dropIndex",
        "collMod",
    ];
    databases.insert(POSITION_DATABASE);
    let bypass =
        missing(login, None, &["bypassWriteBlockingMode"]).filter(|_| deployment.version >= (6, 0));
    databases.into_iter().filter_map(|it| missing(login, Some(it), ACTIONS)).chain(bypass).collect()
}

/// Describes the actions that the user lacks on a database or, for `None`, on the cluster.
fn missing(login: &Document, database: Option<&str>, actions: &[&str]) -> Option<String> {
    let lacks = |action: &&str| {
        !allows(documents_in(login, "authenticatedUserPrivileges"), database, action)
    };
    let lacking: Vec<_> = actions.iter().copied().filter(lacks).collect();
    (!lacking.is_empty())
        .then(|| format!("{} on {}", lacking.join(", "), database.unwrap_or("the cluster")))
}

pub(crate) fn allows<'a>(
    mut privileges: impl Iterator<Item = &'a Document>,
    database: Option<&str>,
    action: &str,
) -> bool {
    let covers = |resource: &Document| match database {
        _ if resource.contains_key("anyResource") => true,
        None => resource.contains_key("cluster"),
        Some(name) => {
            resource.get_str("collection").is_ok_and(str::is_empty)
                && resource.get_str("db").is_ok_and(|it| it.is_empty() || it == name)
        }
    };
    privileges.any(|privilege| {
        let mut actions =
            privilege.get_array("actions").into_iter().flatten().filter_map(Bson::as_str);
        privilege.get_document("resource").is_ok_and(covers)
            && actions.any(|it| it == action || it == "anyAction")
    })
}
