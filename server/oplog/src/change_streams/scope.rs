//! Which collections a stream is about.

use quire_documents::Namespace;

/// Databases that are the server's own.
const INTERNAL: [&str; 3] = ["admin", "config", "local"];

/// What is watched. Collections are known by their names, whichever have them at the time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StreamScope {
    Collection(Namespace),
    Database(String),
    /// All databases but the server's own.
    Deployment,
}

impl StreamScope {
    /// All that what happens to a collection of this name may belong to.
    pub(super) fn around(namespace: &Namespace) -> impl Iterator<Item = StreamScope> + use<> {
        let database = namespace.database();
        let deployment = StreamScope::Deployment;
        let whole = deployment.includes_database(database).then_some(deployment);
        let database = StreamScope::Database(database.to_owned());
        [StreamScope::Collection(namespace.clone()), database].into_iter().chain(whole)
    }

    /// Whether what happens to a collection of this name belongs to it.
    pub fn includes(&self, namespace: &Namespace) -> bool {
        match self {
            StreamScope::Collection(watched) => watched == namespace,
            StreamScope::Database(_) | StreamScope::Deployment => {
                !namespace.is_system() && self.includes_database(namespace.database())
            }
        }
    }

    /// Whether the end of a database is told as such.
    pub fn includes_database(&self, database: &str) -> bool {
        match self {
            // It hears of its collection alone.
            StreamScope::Collection(_) => false,
            StreamScope::Database(watched) => watched == database,
            StreamScope::Deployment => !INTERNAL.contains(&database),
        }
    }
}
