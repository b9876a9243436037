//! The sources whose previous login succeeded.

use super::LoginSource;
use lru::LruCache;

const SOURCES_MAX: usize = 10_000;

/// A bounded set. It evicts from the user that has the most sources, so one user cannot displace the others.
pub(super) struct FamiliarClients {
    /// No user has an empty entry.
    by_user: LruCache<[u8; 32], LruCache<LoginSource, ()>>,
    len: usize,
}

impl Default for FamiliarClients {
    fn default() -> FamiliarClients {
        FamiliarClients { by_user: LruCache::unbounded(), len: 0 }
    }
}

impl FamiliarClients {
    pub(super) fn contains(&self, source: &LoginSource) -> bool {
        self.by_user.peek(&source.user).is_some_and(|sources| sources.contains(source))
    }

    pub(super) fn insert(&mut self, source: LoginSource) {
        let sources = self.by_user.get_or_insert_mut(source.user, LruCache::unbounded);
        if sources.put(source, ()).is_none() {
            self.len += 1;
        }

        if self.len > SOURCES_MAX
            && let Some(evicted) = self.next_to_evict()
        {
            self.remove(&evicted);
        }
    }

    pub(super) fn remove(&mut self, source: &LoginSource) {
        let Some(sources) = self.by_user.peek_mut(&source.user) else { return };
        if sources.pop(source).is_some() {
            self.len -= 1;
        }
        if sources.is_empty() {
            self.by_user.pop(&source.user);
        }
    }

    /// Of users with equally many sources, this chooses the last, which has logged in least recently.
    fn next_to_evict(&self) -> Option<LoginSource> {
        let (_, sources) = self.by_user.iter().max_by_key(|(_, sources)| sources.len())?;
        sources.peek_lru().map(|(source, ())| *source)
    }
}

#[cfg(test)]
mod tests {
    use super::{FamiliarClients, LoginSource, SOURCES_MAX};

    fn source(user: usize, client: usize) -> LoginSource {
        let digest = |number: usize| std::array::from_fn(|at| number.to_le_bytes()[at % 4]);
        LoginSource { address: None, user: digest(user), client: digest(client) }
    }

    fn count(familiar: &FamiliarClients, sources: impl Iterator<Item = LoginSource>) -> usize {
        sources.filter(|source| familiar.contains(source)).count()
    }

    #[test]
    fn user_with_many_sources_displaces_only_its_own() {
        let mut familiar = FamiliarClients::default();
        let ordinary = (0..100).map(|client| source(0, client));
        let hostile = (0..2 * SOURCES_MAX).map(|client| source(1, client));
        ordinary.clone().chain(hostile.clone()).for_each(|source| familiar.insert(source));

        assert_eq!(count(&familiar, ordinary), 100);
        assert_eq!(count(&familiar, hostile), SOURCES_MAX - 100);
    }

    #[test]
    fn users_are_evicted_in_the_order_of_their_logins() {
        let mut familiar = FamiliarClients::default();
        for user in (0..SOURCES_MAX).chain([0, SOURCES_MAX]) {
            familiar.insert(source(user, 0));
        }

        assert!(familiar.contains(&source(0, 0)) && !familiar.contains(&source(1, 0)));
        assert_eq!(familiar.by_user.len(), SOURCES_MAX);
    }
}
