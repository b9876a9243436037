//! Atomic and durable writes of a file below an open directory.
//!
//! The content goes into a temporary file, which is synced, closed and renamed, so a reader never
//! sees a partial file. Each directory on the way is synced too, so the name survives a power loss.
//!
//! `object_store` writes by path, and creates all missing ancestors. If a bucket's directory is
//! unmounted or moved during a request, that would start a second bucket in its place.

use rustix::fs::{AtFlags, CWD, Mode, OFlags, mkdirat, openat, renameat, unlinkat};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Creates or replaces the file at the relative `path`, and creates its missing parents.
pub(crate) fn write(directory: &File, path: &str, content: &[u8]) -> io::Result<()> {
    if let Some((first, rest)) = path.split_once('/') {
        return write(&open_subdirectory(directory, first)?, rest, content);
    }

    let (file, temporary_name) = create_temporary_file(directory, path)?;
    let outcome = write_and_close(file, content)
        .and_then(|()| Ok(renameat(directory, &temporary_name, directory, path)?));

    if let Err(error) = outcome {
        // If this fails too, the file only wastes space.
        let _ = unlinkat(directory, &temporary_name, AtFlags::empty());
        return Err(error);
    }
    directory.sync_all()
}

fn write_and_close(mut file: File, content: &[u8]) -> io::Result<()> {
    file.write_all(content)?;
    file.sync_all()?;

    // Some FUSE file systems store a file only when it is closed. Dropping it would hide a failure.
    Ok(nix::unistd::close(file)?)
}

/// Opens a subdirectory, and creates it if it is missing.
fn open_subdirectory(parent: &File, name: &str) -> io::Result<File> {
    match mkdirat(parent, name, Mode::from_raw_mode(0o777)) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }

    // Sync an existing entry too: its creator may have crashed, or may not have synced it yet.
    parent.sync_all()?;
    open_directory(parent, name.as_ref())
}

/// Opens a directory. A relative `path` starts at `parent`.
pub(crate) fn open_directory(parent: impl AsFd, path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(openat(parent, path, flags, Mode::empty())?.into())
}

/// Creates a directory with its missing ancestors, and syncs the readable ones on its file system.
pub(crate) fn create_directories(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)?;
    let device = path.metadata()?.dev();

    for ancestor in path.canonicalize()?.ancestors().skip(1) {
        if ancestor.metadata()?.dev() != device {
            break;
        }
        match open_directory(CWD, ancestor).and_then(|directory| directory.sync_all()) {
            Ok(()) => {}
            // Syncing needs read permission, which an ancestor such as `/home` may not grant.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            Err(error) => {
                let message = format!("cannot sync {}: {error}", ancestor.display());
                return Err(io::Error::new(error.kind(), message));
            }
        }
    }
    Ok(())
}

/// Creates `name#N` with the first free number. `object_store` omits such files from listings.
fn create_temporary_file(directory: &File, name: &str) -> io::Result<(File, String)> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;

    let mut number = 1_u64;
    loop {
        let temporary_name = format!("{name}#{number}");
        match openat(directory, &temporary_name, flags, Mode::from_raw_mode(0o666)) {
            Ok(file) => return Ok((file.into(), temporary_name)),
            Err(Errno::EXIST) => number += 1,
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::BucketDirectory;
    use seccompiler::{
        BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
        SeccompRule,
    };
    use std::os::fd::AsRawFd;
    use std::{env, thread};

    /// Runs `operation` on a thread where a system call fails with `EIO`, for one file or for all.
    fn with_failing_call<T: Send>(
        system_call: libc::c_long,
        only_for: Option<&File>,
        operation: impl FnOnce() -> T + Send,
    ) -> T {
        let rule = only_for.map(|file| {
            let descriptor = u64::try_from(file.as_raw_fd()).unwrap();
            let is_file =
                SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, descriptor);
            SeccompRule::new(vec![is_file.unwrap()]).unwrap()
        });
        let filter = SeccompFilter::new(
            [(system_call, Vec::from_iter(rule))].into(),
            SeccompAction::Allow,
            SeccompAction::Errno(libc::EIO.cast_unsigned()),
            env::consts::ARCH.try_into().unwrap(),
        );
        let program = BpfProgram::try_from(filter.unwrap()).unwrap();

        thread::scope(|scope| {
            let filtered = scope.spawn(|| {
                seccompiler::apply_filter(&program).unwrap();
                operation()
            });
            filtered.join().unwrap()
        })
    }

    #[test]
    fn failed_write_keeps_the_old_file() {
        let root = tempfile::tempdir().unwrap();
        let directory = File::open(&root).unwrap();
        write(&directory, "a", b"old").unwrap();

        for system_call in [libc::SYS_write, libc::SYS_fsync, libc::SYS_close] {
            let outcome = with_failing_call(system_call, None, || write(&directory, "a", b"new"));

            assert_eq!(outcome.unwrap_err().raw_os_error(), Some(libc::EIO));
            assert_eq!(fs::read(root.path().join("a")).unwrap(), b"old");
            assert_eq!(fs::read_dir(&root).unwrap().count(), 1);
        }
    }

    #[test]
    fn write_syncs_the_directory_entries_of_its_path() {
        let root = tempfile::tempdir().unwrap();
        let directory = File::open(&root).unwrap();
        fs::create_dir(root.path().join("existing")).unwrap();

        for path in ["file", "new/file", "existing/file"] {
            let outcome = with_failing_call(libc::SYS_fsync, Some(&directory), || {
                write(&directory, path, b"")
            });
            assert!(outcome.is_err(), "{path}");
        }
    }

    #[test]
    fn new_bucket_is_unavailable_until_it_is_synced() {
        let root = tempfile::tempdir().unwrap();
        let bucket = BucketDirectory::new(&root.path().join("a/b"), true).unwrap();

        // The second attempt finds the directories that the first one created.
        for _ in 0..2 {
            let outcome = with_failing_call(libc::SYS_fsync, None, || bucket.open().map(drop));
            assert!(outcome.unwrap_err().to_string().contains("/a: Input/output error"));
        }
        bucket.open().unwrap();
    }

    #[test]
    fn failed_lock_reports_its_cause() {
        let root = tempfile::tempdir().unwrap();
        let bucket = BucketDirectory::new(root.path(), false).unwrap();

        let outcome = with_failing_call(libc::SYS_flock, None, || bucket.open()?.lock());
        assert!(outcome.unwrap_err().to_string().contains("Input/output error"));
    }
}
