//! The scope of a change stream: a collection, a database or the deployment.

use quire_documents::Namespace;

/// Internal databases, which deployment-wide streams exclude.
const INTERNAL: [&str; 3] = ["admin", "config", "local"];

/// The namespaces that a change stream watches. Collections are matched by name, not by UUID.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StreamScope {
    Collection(Namespace),
    Database(String),
    Deployment,
}

impl StreamScope {
    /// Returns all scopes that a change to this namespace may affect.
    pub(crate) fn containing(namespace: &Namespace) -> impl Iterator<Item = StreamScope> + use<> {
        let database = namespace.database();
        let deployment = StreamScope::Deployment;
        let whole = deployment.includes_database(database).then_some(deployment);
        let database = StreamScope::Database(database.to_owned());
        [StreamScope::Collection(namespace.clone()), database].into_iter().chain(whole)
    }

    pub fn includes(&self, namespace: &Namespace) -> bool {
        match self {
            StreamScope::Collection(watched) => watched == namespace,
            StreamScope::Database(_) | StreamScope::Deployment => {
                !namespace.is_system() && self.includes_database(namespace.database())
            }
        }
    }

    /// Returns whether database-level events such as `dropDatabase` are in scope.
    pub fn includes_database(&self, database: &str) -> bool {
        match self {
            // A collection stream sees only its own collection's events.
            StreamScope::Collection(_) => false,
            StreamScope::Database(watched) => watched == database,
            StreamScope::Deployment => !INTERNAL.contains(&database),
        }
    }
}
