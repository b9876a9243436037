//! Loads users and roles from the `admin` database, and caches each user's resolved privileges.
//!
//! The cache is invalidated when any user or role changes. Each member reads its own replicated
//! copy of the documents.

use parking_lot::Mutex;
use quire_bson::{Bson, RawValue, bson};
use quire_documents::Documents;
use quire_errors::Result;
use quire_execution::{local_failure, thread_cpu_time};
use quire_memory::{MemoryAccount, MemoryCharge, MemoryUser, Tenant};
use quire_privileges::{
    AccessRights, Restrictions, RoleName, RoleRecord, UserName, UserRecord, resolve,
};
use quire_query::abort::on_long_step;
use quire_query::interruption::{checkpoint, current_budget};
use quire_sasl::ScramCredentials;
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Parsing a larger role takes milliseconds.
const SHORT_ROLE_BYTES_MAX: usize = 64 << 10;

const SHORT_RESOLUTION_MAX: Duration = Duration::from_millis(1);

const DATABASE: &str = "admin";
const USERS: &str = "system.users";
const ROLES: &str = "system.roles";

/// Maximum number of cached users. When it is reached, the cache is cleared.
const CACHED_USERS_MAX: usize = 1000;

/// Larger rights count against the memory share of the database that defines the user.
const UNRESERVED_BYTES_MAX: usize = 128 << 10;

/// Values by user name, which are valid for one version of the user and role data.
struct UserCache<V>(Mutex<(u64, HashMap<UserName, V>)>);

impl<V> Default for UserCache<V> {
    fn default() -> UserCache<V> {
        UserCache(Mutex::default())
    }
}

impl<V> fmt::Debug for UserCache<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserCache").finish_non_exhaustive()
    }
}

impl<V: Clone> UserCache<V> {
    fn get(&self, version: u64, name: &UserName) -> Option<V> {
        let mut cache = self.0.lock();
        if cache.0 != version || cache.1.len() >= CACHED_USERS_MAX {
            *cache = (version, HashMap::new());
        }
        cache.1.get(name).cloned()
    }

    /// `version` must have been read before the data on which `value` is based.
    fn insert(&self, version: u64, name: &UserName, value: V) {
        let mut cache = self.0.lock();
        if cache.0 == version {
            cache.1.insert(name.clone(), value);
        }
    }
}

/// A cache of users' resolved privileges and credentials, valid until any user or role changes.
#[derive(Debug, Default)]
pub(super) struct RightsCache {
    rights: UserCache<Option<Arc<AccessRights>>>,
    credentials: UserCache<Arc<[ScramCredentials]>>,
    reservations: Mutex<Vec<ReservedRights>>,
}

/// Connections keep their rights, also after the cache has dropped them.
#[derive(Debug)]
struct ReservedRights {
    rights: Weak<AccessRights>,
    _memory: MemoryCharge,
}

impl RightsCache {
    /// Returns the version of the user and role data, and the user's privileges (`None` for an
    /// unknown user). Roles from a certificate or token need no stored user document.
    pub(super) fn lookup(
        &self,
        documents: &Documents,
        name: &UserName,
        granted: Option<&[RoleName]>,
    ) -> Result<(u64, Option<Arc<AccessRights>>)> {
        // Read the version of the user data before the data itself, so that any later change
        // triggers another lookup.
        let version = documents.server_data_version();
        if let Some(roles) = granted {
            let user = UserRecord {
                name: name.clone(),
                id: None,
                credentials: Vec::new(),
                roles: roles.to_vec(),
                restrictions: Restrictions::default(),
            };
            return Ok((version, Some(self.resolve(documents, user)?)));
        }
        if let Some(known) = self.rights.get(version, name) {
            return Ok((version, known));
        }

        let found =
            read_user(documents, name)?.map(|user| self.resolve(documents, user)).transpose()?;
        self.rights.insert(version, name, found.clone());
        Ok((version, found))
    }

    /// Returns a stored user's credentials. They are cached because any client can request them before it
    /// authenticates, and the user's document can be large. Unknown names are not cached, so they evict nothing.
    pub(super) fn credentials(
        &self,
        documents: &Documents,
        name: &UserName,
    ) -> Result<Option<Arc<[ScramCredentials]>>> {
        let version = documents.server_data_version();
        if let Some(known) = self.credentials.get(version, name) {
            return Ok(Some(known));
        }

        // Such a name would read another user's document (see `read_user`), and would never be cached.
        if name.database.contains('.') {
            return Ok(None);
        }

        let stored = look_up(documents, USERS, &name.id(), UserRecord::read_credentials)?;
        let Some((_, credentials)) = stored.filter(|(owner, _)| owner == name) else {
            return Ok(None);
        };
        let credentials: Arc<[ScramCredentials]> = credentials.into();
        self.credentials.insert(version, name, credentials.clone());
        Ok(Some(credentials))
    }

    /// Frees the rights that no connection uses. The others stay cached, so that new connections need no copy.
    pub(super) fn shrink(&self) {
        let is_unused = |_: &UserName, rights: &mut Option<Arc<AccessRights>>| {
            rights.as_ref().is_none_or(|rights| Arc::strong_count(rights) == 1)
        };

        // Free them after releasing the lock.
        let unused: Vec<_> = self.rights.0.lock().1.extract_if(is_unused).collect();
        drop(unused);
        self.release_unused_reservations();
    }

    fn release_unused_reservations(&self) {
        self.reservations.lock().retain(|reserved| reserved.rights.strong_count() > 0);
    }

    /// Resolves a user's roles. Each user gets a copy of them, so this fails if memory is short.
    fn resolve(&self, documents: &Documents, user: UserRecord) -> Result<Arc<AccessRights>> {
        self.release_unused_reservations();

        let tenant = Tenant::of_database(&user.name.database);
        let account = MemoryAccount::current().unwrap_or_default();
        let bytes_before = account.bytes();
        let resolved = Arc::new(account.enter(|| rights(documents, user))?);
        let bytes = account.bytes().saturating_sub(bytes_before);

        if bytes > UNRESERVED_BYTES_MAX
            && let Some(budget) = current_budget()
        {
            let mut memory = tenant.enter(|| MemoryCharge::new(&budget, MemoryUser::Connections));
            memory.hold(bytes)?;
            self.reservations
                .lock()
                .push(ReservedRights { rights: Arc::downgrade(&resolved), _memory: memory });
        }
        Ok(resolved)
    }
}

pub(super) fn rights(documents: &Documents, user: UserRecord) -> Result<AccessRights> {
    // A login that leaves the login queue skips admission control, so it must not stay on its worker for long.
    let started = thread_cpu_time();
    let granted = resolve(&user.roles, &mut |name| {
        if thread_cpu_time().saturating_sub(started) > SHORT_RESOLUTION_MAX {
            on_long_step();
        }
        read_role(documents, name)
    })?;

    // Warn about missing roles only for users stored in the database. An externally authenticated
    // user often has many identity provider groups that are not roles here.
    for missing in granted.missing.iter().filter(|_| user.id.is_some()) {
        tracing::warn!(
            target: "ACCESS",
            id = 7_100_101,
            user = %user.name,
            role = %missing,
            "User has a role that does not exist"
        );
    }
    let own = Some(user.restrictions).filter(|own| !own.is_empty());
    Ok(AccessRights {
        id: user.id,
        is_expected: false,
        privileges: granted.privileges,
        roles: user.roles,
        role_documents: granted.roles.iter().map(role_document).collect(),
        all_roles: granted.roles,
        restrictions: granted.restrictions.into_iter().chain(own).collect(),
    })
}

/// Builds an element of `$$USER_ROLES`.
fn role_document(name: &RoleName) -> Bson {
    bson!({ "_id": name.id(), "role": &*name.role, "db": &*name.database })
}

pub fn read_user(documents: &Documents, name: &UserName) -> Result<Option<UserRecord>> {
    let record = look_up(documents, USERS, &name.id(), UserRecord::read)?;
    // Check the name as well as the `_id`, since user `a.b` of database `c` and user `b` of a
    // database `c.a` would have the same `_id`.
    Ok(record.filter(|record| record.name == *name))
}

pub fn read_role(documents: &Documents, name: &RoleName) -> Result<Option<RoleRecord>> {
    checkpoint()?;
    let record = look_up(documents, ROLES, &name.id(), |role| {
        if role.as_bytes().len() > SHORT_ROLE_BYTES_MAX {
            on_long_step();
        }
        RoleRecord::read(role)
    })?;
    Ok(record.filter(|record| record.name == *name))
}

fn look_up<T>(
    documents: &Documents,
    collection: &str,
    id: &str,
    read: fn(quire_bson::RawDoc<'_>) -> Result<T>,
) -> Result<Option<T>> {
    let view = documents.view();
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(None);
    };
    let mut found = None;
    let key = collection.id_key(RawValue::String(id));
    view.get_by_id(collection, &key, &mut |row| found = Some(read(row.doc)))
        .map_err(local_failure)?;
    found.transpose()
}

pub(super) fn any_exist(documents: &Documents) -> Result<bool> {
    let view = documents.view();
    for name in [USERS, ROLES] {
        if let Some(collection) = view.catalog().find_by_name(DATABASE, name)
            && view.counts(collection.id).map_err(local_failure)?.documents > 0
        {
            return Ok(true);
        }
    }
    Ok(false)
}
