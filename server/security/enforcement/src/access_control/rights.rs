//! Loads users and roles from the `admin` database, and caches each user's resolved privileges.
//!
//! The cache is invalidated when any user or role changes, in any database. A user's roles are only
//! resolved again if its own documents have changed. Each member reads its own replicated copy of them.

use super::rights_registry::{Principal, RightsRegistry};
use parking_lot::Mutex;
use quire_bson::{Bson, RawDoc, RawValue, bson};
use quire_documents::{Documents, ReadView};
use quire_errors::{CommandError, Result};
use quire_execution::{local_failure, thread_cpu_time};
use quire_log::{Completeness, StateMachine};
use quire_memory::{MemoryAccount, MemoryCharge, MemoryUser, Tenant};
use quire_privileges::{
    AccessRights, EXTERNAL, LoginRights, ResourcePattern, Restrictions, RightsSources, RoleName,
    RoleRecord, SharedRights, UserName, UserRecord, resolve,
};
use quire_query::abort::on_long_step;
use quire_query::interruption::{checkpoint, current_budget};
use quire_sasl::ScramCredentials;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Parsing a larger user or role takes milliseconds.
const SHORT_DOCUMENT_BYTES_MAX: usize = 64 << 10;

const SHORT_RESOLUTION_MAX: Duration = Duration::from_millis(1);

const DATABASE: &str = "admin";
const USERS: &str = "system.users";
const ROLES: &str = "system.roles";

/// Maximum number of cached users. When it is reached, the cache is cleared.
const CACHED_USERS_MAX: usize = 1000;

/// Larger rights count against the memory share of the user's tenant.
const UNRESERVED_BYTES_MAX: usize = 128 << 10;

/// Whether a lookup of rights may take long.
#[derive(Clone, Copy)]
pub(super) enum Effort {
    /// The lookup fails instead.
    Short,
    Unlimited,
}

impl Effort {
    /// Fails a short lookup, and moves any other to the compute pool.
    fn begin_long_step(self) -> Result<()> {
        match self {
            Effort::Short => Err(CommandError::overloaded("resolving these roles takes too long")),
            Effort::Unlimited => {
                on_long_step();
                Ok(())
            }
        }
    }

    /// Must be called before a user or role is parsed.
    fn check_size(self, document: RawDoc<'_>) -> Result<()> {
        if document.as_bytes().len() > SHORT_DOCUMENT_BYTES_MAX {
            self.begin_long_step()?;
        }
        Ok(())
    }

    /// `started` is the thread's CPU time at the start of the resolution.
    fn check(self, started: Duration) -> Result<()> {
        if thread_cpu_time().saturating_sub(started) > SHORT_RESOLUTION_MAX {
            self.begin_long_step()?;
        }
        Ok(())
    }
}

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
        if cache.0 > version {
            return None;
        }
        if cache.0 < version || cache.1.len() >= CACHED_USERS_MAX {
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
    rights: UserCache<Option<Arc<SharedRights>>>,
    credentials: UserCache<Arc<[ScramCredentials]>>,
    registry: RightsRegistry,
}

impl RightsCache {
    /// Returns the user's current rights, or `None` for an unknown user. Roles from a certificate or
    /// token need no stored user document. The caller must check the authentication restrictions.
    pub(super) fn lookup(
        &self,
        documents: &Documents,
        name: &UserName,
        granted: Option<&[RoleName]>,
        effort: Effort,
    ) -> Result<Option<LoginRights>> {
        // Read the version of the user data before the data itself, so that any later change
        // triggers another lookup.
        let version = documents.user_data_version();
        let for_login = |shared| LoginRights { validated_at: version, shared };
        if granted.is_none()
            && let Some(known) = self.rights.get(version, name)
        {
            return Ok(known.map(for_login));
        }

        // Read the user and all roles from one snapshot. A mixture of versions could grant
        // privileges that the user never had.
        let view = documents.view();
        let user = match granted {
            Some(roles) => Some(UserRecord {
                name: name.clone(),
                id: None,
                credentials: Vec::new(),
                roles: roles.to_vec(),
                restrictions: Restrictions::default(),
            }),
            None => stored_user(&view, name, effort)?,
        };
        let refresh = |user| self.refresh(documents, &view, version, user, granted, effort);
        let found = user.map(refresh).transpose()?;

        // A reservation must end with the user's last connection, so the cache may not keep it.
        let is_reserved = found.as_ref().is_some_and(|shared| shared.get().memory.is_some());
        if granted.is_none() && !is_reserved {
            self.rights.insert(version, name, found.clone());
        }
        Ok(found.map(for_login))
    }

    /// Returns a stored user's credentials. They are cached because any client can request them before it
    /// authenticates, and the user's document can be large. Unknown names are not cached, so they evict nothing.
    pub(super) fn credentials(
        &self,
        documents: &Documents,
        name: &UserName,
    ) -> Result<Option<Arc<[ScramCredentials]>>> {
        let version = documents.user_data_version();
        if let Some(known) = self.credentials.get(version, name) {
            return Ok(Some(known));
        }

        // Such a name would read another user's document (see `stored_user`), and would never be cached.
        if name.database.contains('.') {
            return Ok(None);
        }

        let stored = look_up(&documents.view(), USERS, &name.id(), UserRecord::read_credentials)?;
        let Some((_, credentials)) =
            stored.map(|stored| stored.value).filter(|(owner, _)| owner == name)
        else {
            return Ok(None);
        };
        let credentials: Arc<[ScramCredentials]> = credentials.into();
        self.credentials.insert(version, name, credentials.clone());
        Ok(Some(credentials))
    }

    /// Frees the rights that no connection uses.
    pub(super) fn shrink(&self) {
        let is_unused = |_: &UserName, rights: &mut Option<Arc<SharedRights>>| {
            rights.as_ref().is_none_or(|rights| Arc::strong_count(rights) == 1)
        };

        // Free them after releasing the lock.
        let unused: Vec<_> = self.rights.0.lock().1.extract_if(is_unused).collect();
        drop(unused);
        self.registry.shrink();
    }

    /// Brings the user's shared rights up to `version`. Each user gets a copy of its roles, so this
    /// fails if memory is short. Must be called within an operation, whose limits bound the work.
    fn refresh(
        &self,
        documents: &Documents,
        view: &ReadView,
        version: u64,
        user: UserRecord,
        granted: Option<&[RoleName]>,
        effort: Effort,
    ) -> Result<Arc<SharedRights>> {
        let unsupervised = || CommandError::internal("cannot resolve roles outside an operation");
        let budget = current_budget().ok_or_else(unsupervised)?;

        // Roles can be missing during a resynchronisation, which must not affect other connections.
        let name = user.name.clone();
        let principal =
            Principal { name: name.clone(), id: user.id, granted: granted.map(Vec::from) };
        let shared = match documents.completeness() {
            Completeness::Partial => Arc::default(),
            Completeness::Complete | Completeness::Installed => self.registry.entry(principal),
        };
        if shared.has_reached(version) {
            return Ok(shared);
        }

        let known = shared.get();
        if are_unchanged(view, &user, &known, effort)? {
            shared.advance(version, known);
            return Ok(shared);
        }

        let account = MemoryAccount::current().unwrap_or_default();
        let bytes_before = account.bytes();
        let mut resolved = account.enter(|| rights(view, user, effort))?;
        let bytes = account.bytes().saturating_sub(bytes_before);

        // This copy is discarded if another connection was faster.
        if bytes > UNRESERVED_BYTES_MAX && !shared.has_reached(version) {
            let tenant = paying_tenant(&name, &resolved);
            let mut memory = tenant.enter(|| MemoryCharge::new(&budget, MemoryUser::Connections));
            memory.hold(bytes)?;
            resolved.memory = Some(memory);
        }
        shared.advance(version, Arc::new(resolved));
        Ok(shared)
    }
}

/// Returns whether the user is defined in `admin` or `$external`, which hold the users of all tenants.
pub(super) fn is_in_shared_database(user: &UserName) -> bool {
    matches!(user.database.as_str(), DATABASE | EXTERNAL)
}

/// Returns the database that defines the user. If that is shared, a user whose privileges name only one database
/// counts for that one.
fn paying_tenant(user: &UserName, rights: &AccessRights) -> Tenant {
    let mut databases =
        rights.privileges.iter().filter_map(|privilege| match &privilege.resource {
            ResourcePattern::Database(name) | ResourcePattern::Collection(name, _) => Some(name),
            _ => None,
        });
    if is_in_shared_database(user)
        && let Some(first) = databases.next()
        && databases.all(|database| database == first)
    {
        return Tenant::of_database(first);
    }
    Tenant::of_database(&user.database)
}

/// Returns whether resolving the user's roles would give `known` again. Parses none of them.
fn are_unchanged(
    view: &ReadView,
    user: &UserRecord,
    known: &AccessRights,
    effort: Effort,
) -> Result<bool> {
    let Some(sources) = &known.sources else { return Ok(false) };
    if known.roles != user.roles || sources.user_restrictions != user.restrictions {
        return Ok(false);
    }

    let started = thread_cpu_time();
    for (name, revision) in &sources.role_revisions {
        effort.check(started)?;
        checkpoint()?;
        let stored = look_up(view, ROLES, &name.id(), |_| Ok(()))?;
        if stored.map(|stored| stored.revision) != *revision {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(super) fn rights(view: &ReadView, user: UserRecord, effort: Effort) -> Result<AccessRights> {
    let started = thread_cpu_time();
    let mut role_revisions = Vec::new();
    let granted = resolve(&user.roles, &mut |name| {
        effort.check(started)?;
        let stored = stored_role(view, name, effort)?;
        role_revisions.push((name.clone(), stored.as_ref().map(|stored| stored.revision)));
        Ok(stored.and_then(|stored| stored.value))
    })?;
    let sources = RightsSources { user_restrictions: user.restrictions.clone(), role_revisions };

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
        sources: Some(sources),
        memory: None,
    })
}

/// Builds an element of `$$USER_ROLES`.
fn role_document(name: &RoleName) -> Bson {
    bson!({ "_id": name.id(), "role": &*name.role, "db": &*name.database })
}

pub fn read_user(documents: &Documents, name: &UserName) -> Result<Option<UserRecord>> {
    stored_user(&documents.view(), name, Effort::Unlimited)
}

fn stored_user(view: &ReadView, name: &UserName, effort: Effort) -> Result<Option<UserRecord>> {
    let stored = look_up(view, USERS, &name.id(), |user| {
        effort.check_size(user)?;
        UserRecord::read(user)
    })?;
    let record = stored.map(|stored| stored.value);

    // Check the name as well as the `_id`, since user `a.b` of database `c` and user `b` of a
    // database `c.a` would have the same `_id`.
    Ok(record.filter(|record| record.name == *name))
}

pub fn read_role(documents: &Documents, name: &RoleName) -> Result<Option<RoleRecord>> {
    Ok(stored_role(&documents.view(), name, Effort::Unlimited)?.and_then(|stored| stored.value))
}

/// Reads the document with the role's `_id`. Its value is `None` if it defines another role (see `stored_user`).
fn stored_role(
    view: &ReadView,
    name: &RoleName,
    effort: Effort,
) -> Result<Option<Stored<Option<RoleRecord>>>> {
    checkpoint()?;
    look_up(view, ROLES, &name.id(), |role| {
        effort.check_size(role)?;
        let record = RoleRecord::read(role)?;
        Ok((record.name == *name).then_some(record))
    })
}

/// A value that was read from a user or role document.
struct Stored<T> {
    value: T,
    /// The timestamp of the document's last write.
    revision: u64,
}

fn look_up<T>(
    view: &ReadView,
    collection: &str,
    id: &str,
    read: impl Fn(RawDoc<'_>) -> Result<T>,
) -> Result<Option<Stored<T>>> {
    let Some(collection) = view.catalog().find_by_name(DATABASE, collection) else {
        return Ok(None);
    };
    let mut found = None;
    let key = collection.id_key(RawValue::String(id));
    view.get_by_id(collection, &key, &mut |row| {
        found = Some(read(row.doc).map(|value| Stored { value, revision: row.revision.0 }));
    })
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
