//! Secrets that the server must store, such as the password of a migration's source.
//!
//! Replicated data holds only a [`SealedSecret`]. Its key is in each member's [`Keyring`], which no
//! command can read and no backup contains. See design record 0025.
//!
//! 1. The primary creates a key, syncs it, and broadcasts it. Only then does the caller commit the
//!    ciphertext, so at least one member has the key of every committed secret.
//! 2. Each member periodically requests the keys that it lacks. This repairs a lost broadcast, and
//!    supplies new members. Replies go only to the members of the replica set's configuration.
//! 3. Each member deletes the keys of deleted secrets, which makes all old copies unreadable.

mod keyring;
mod sealed;

pub use keyring::Keyring;
pub use sealed::SealedSecret;

use quire_errors::{CommandError, Result};
use quire_groups::GroupRouter;
use quire_replset::set::PeerNotice;
use quire_request::host::{BlockingWork, Host};
use quire_sasl::Zeroizing;
use sealed::{SealingKey, SealingKeyId};
use std::sync::Arc;
use std::time::Instant;

/// Encrypts and decrypts secrets, and shares their keys with the other members.
pub struct Secrets {
    keyring: Arc<Keyring>,
    groups: Arc<GroupRouter>,
    host: Arc<dyn Host>,
}

impl Secrets {
    pub fn new(keyring: Keyring, groups: Arc<GroupRouter>, host: Arc<dyn Host>) -> Secrets {
        Secrets { keyring: Arc::new(keyring), groups, host }
    }

    /// Encrypts a secret. Its key expires unless the result is passed to [`Self::maintain_keys`].
    pub async fn seal(&self, plaintext: &str) -> Result<SealedSecret> {
        let (sealed, key) = SealedSecret::new(plaintext)
            .map_err(|_| CommandError::internal("failed to encrypt a secret"))?;

        self.keyring.insert(key, Instant::now());
        self.save_keyring().await?;
        self.broadcast(&PeerNotice::SecretKey(key));
        Ok(sealed)
    }

    /// Decrypts a secret. Returns `None` if this member lacks the key, or the secret is corrupt.
    pub fn open(&self, sealed: &SealedSecret) -> Option<Zeroizing<String>> {
        sealed.open(&self.keyring.get(&sealed.key_id()?)?)
    }

    /// Requests missing keys, stores received ones, and deletes expired ones. Every member must call
    /// this periodically, with all secrets that its data contains.
    pub async fn maintain_keys(&self, in_use: &[SealedSecret]) -> Result<()> {
        let ids: Vec<_> = in_use.iter().filter_map(SealedSecret::key_id).collect();
        for id in ids.iter().filter(|id| self.keyring.get(id).is_none()) {
            self.broadcast(&PeerNotice::SecretKeyRequest(*id));
        }

        self.keyring.expire_unused(&ids, Instant::now());
        if self.keyring.has_unsaved_changes() {
            self.save_keyring().await?;
        }
        Ok(())
    }

    pub fn on_key_received(&self, key: SealingKey) {
        self.keyring.insert(key, Instant::now());
    }

    pub fn on_key_requested(&self, id: &SealingKeyId) {
        if let Some(key) = self.keyring.get(id) {
            self.broadcast(&PeerNotice::SecretKey(key));
        }
    }

    async fn save_keyring(&self) -> Result<()> {
        let keyring = self.keyring.clone();
        let saved = self.host.run_blocking(BlockingWork::Short, move || keyring.save()).await?;
        saved.map_err(|error| CommandError::internal(format!("cannot write the keyring: {error}")))
    }

    fn broadcast(&self, notice: &PeerNotice) {
        if let Some(set) = self.groups.replica_set() {
            set.broadcast(notice);
        }
    }
}
