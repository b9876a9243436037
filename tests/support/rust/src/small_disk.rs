//! A small tmpfs mount for disk-full tests.
//!
//! Mounting requires privileges; tests that lack them report the skip and continue.

use rustix::mount::{MountFlags, UnmountFlags, mount, mount_remount, unmount};
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// A size-limited tmpfs, unmounted on drop.
pub struct SmallDisk {
    // The mount point. `drop` unmounts the disk before this directory is removed.
    directory: TempDir,
}

impl SmallDisk {
    /// Mounts a tmpfs of the given size. Fails without mount privileges.
    pub fn mount(megabytes: u32) -> io::Result<SmallDisk> {
        let directory = TempDir::with_prefix("quire-small-disk-")?;
        let options = CString::new(format!("size={megabytes}m")).map_err(io::Error::other)?;
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        mount("tmpfs", directory.path(), "tmpfs", flags, options.as_c_str())?;
        Ok(SmallDisk { directory })
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn make_read_only(&self) -> io::Result<()> {
        mount_remount(self.path(), MountFlags::RDONLY, "")?;
        Ok(())
    }

    pub fn resize(&self, megabytes: u32) -> io::Result<()> {
        mount_remount(self.path(), MountFlags::empty(), format!("size={megabytes}m"))?;
        Ok(())
    }

    pub fn free_bytes(&self) -> io::Result<u64> {
        let space = rustix::fs::statvfs(self.path())?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }

    /// Creates or extends a ballast file until only `free_bytes` remain. Retries if a concurrent
    /// flush or compaction takes the space first.
    pub fn fill_to(&self, free_bytes: u64) -> io::Result<PathBuf> {
        let ballast = self.path().join("ballast");
        let file = File::options().create(true).append(true).open(&ballast)?;
        let length = file.metadata()?.len();
        let flags = rustix::fs::FallocateFlags::empty();
        loop {
            let count = self.free_bytes()?.saturating_sub(free_bytes);
            if count == 0 {
                return Ok(ballast);
            }
            match rustix::fs::fallocate(&file, flags, length, count) {
                Err(rustix::io::Errno::NOSPC) => {}
                outcome => return outcome.map(|()| ballast).map_err(io::Error::from),
            }
        }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazy unmount, in case a failed test left a server running.
        let _ = unmount(self.directory.path(), UnmountFlags::DETACH);
    }
}
