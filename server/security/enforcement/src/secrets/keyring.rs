//! One member's keys for sealed secrets. The file is a concatenation of the keys.

use super::sealed::{SealingKey, SealingKeyId, id_of};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const FILE_NAME: &str = "keyring";

/// How long an unused key is kept. Its secret may be in a log entry that is not applied yet.
const UNUSED_KEY_LIFETIME: Duration = Duration::from_secs(600);

const KEYS_MAX: usize = 1024;

/// The keys that this member holds. The default keyring is only in memory.
#[derive(Default)]
pub struct Keyring {
    directory: Option<PathBuf>,
    keys: Mutex<BTreeMap<SealingKeyId, HeldKey>>,
    /// The content of the file. This lock serialises writes, and is taken before `keys`.
    saved: Mutex<Vec<u8>>,
}

struct HeldKey {
    key: SealingKey,
    last_used: Instant,
}

impl Keyring {
    /// Reads the keyring of a data directory. The file does not exist until the first secret.
    pub fn open(directory: &Path) -> io::Result<Keyring> {
        let content = match fs::read(directory.join(FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            content => content?,
        };

        let keyring = Keyring { directory: Some(directory.to_owned()), ..Keyring::default() };
        for key in content.as_chunks().0 {
            keyring.insert(*key, Instant::now());
        }
        *keyring.saved.lock() = content;
        Ok(keyring)
    }

    pub(super) fn get(&self, id: &SealingKeyId) -> Option<SealingKey> {
        self.keys.lock().get(id).map(|held| held.key)
    }

    /// Adds a key in memory. Evicts the least recently used key if the keyring is full.
    pub(super) fn insert(&self, key: SealingKey, now: Instant) {
        let mut keys = self.keys.lock();
        if keys.len() >= KEYS_MAX
            && let Some((&oldest, _)) = keys.iter().min_by_key(|(_, held)| held.last_used)
        {
            keys.remove(&oldest);
        }
        keys.insert(id_of(&key), HeldKey { key, last_used: now });
    }

    pub(super) fn expire_unused(&self, in_use: &[SealingKeyId], now: Instant) {
        let mut keys = self.keys.lock();
        for (_, held) in keys.iter_mut().filter(|(id, _)| in_use.contains(id)) {
            held.last_used = now;
        }
        keys.retain(|_, held| now.duration_since(held.last_used) < UNUSED_KEY_LIFETIME);
    }

    /// Returns whether the file may be out of date, without waiting for a write in progress.
    pub(super) fn has_unsaved_changes(&self) -> bool {
        self.saved.try_lock().is_none_or(|saved| *saved != self.content())
    }

    /// Replaces the file atomically and durably. Blocks on disk I/O.
    pub(super) fn save(&self) -> io::Result<()> {
        let mut saved = self.saved.lock();
        let content = self.content();

        if let Some(directory) = &self.directory {
            let path = directory.join(FILE_NAME);
            let temporary = path.with_extension("tmp");
            let mut file = File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&temporary)?;
            file.write_all(&content)?;
            file.sync_all()?;

            fs::rename(temporary, path)?;
            File::open(directory)?.sync_all()?;
        }

        *saved = content;
        Ok(())
    }

    fn content(&self) -> Vec<u8> {
        self.keys.lock().values().flat_map(|held| held.key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_survive_a_restart_until_they_expire() {
        let directory = tempfile::tempdir().unwrap();
        let keyring = Keyring::open(directory.path()).unwrap();
        let [used, unused] = [[1; 32], [2; 32]];
        let start = Instant::now();
        keyring.insert(used, start);
        keyring.insert(unused, start);

        for (elapsed, expected) in [(Duration::ZERO, Some(unused)), (UNUSED_KEY_LIFETIME, None)] {
            keyring.expire_unused(&[id_of(&used)], start + elapsed);
            assert!(keyring.has_unsaved_changes());
            keyring.save().unwrap();

            let restarted = Keyring::open(directory.path()).unwrap();
            assert!(!restarted.has_unsaved_changes());
            assert_eq!(restarted.get(&id_of(&used)), Some(used));
            assert_eq!(restarted.get(&id_of(&unused)), expected);
        }

        let permissions = directory.path().join(FILE_NAME).metadata().unwrap().permissions();
        assert_eq!(permissions.mode() & 0o077, 0);
    }
}
