//! Tests of the directory and in-memory buckets. The system tests cover S3.

use super::*;
use std::io::{self, ErrorKind};

/// Appends one byte to an object with a compare-and-swap loop.
fn append_byte(bucket: &dyn Bucket, name: &str) {
    loop {
        let old = bucket.get(name).unwrap();
        let new = [old.as_deref().unwrap_or_default(), b"x"].concat();
        let is_written = bucket.replace(name, old.as_deref(), new.into()).unwrap();
        if is_written {
            return;
        }
    }
}

#[test]
fn concurrent_replacements_lose_no_update() {
    let directory = tempfile::tempdir().unwrap();
    let on_disk = open(directory.path().to_str().unwrap(), false).unwrap();

    for bucket in [&*on_disk, &MemoryBucket::default()] {
        std::thread::scope(|scope| {
            for _ in 0..12 {
                scope.spawn(|| append_byte(bucket, "a/b"));
            }
        });
        assert_eq!(bucket.get("a/b").unwrap().unwrap().len(), 12);

        bucket.put("ab/c", Bytes::new()).unwrap();
        assert_eq!(bucket.list("a").unwrap(), ["a/b"]);

        bucket.delete(&["a/missing".into(), "a/b".into()]).unwrap();
        assert_eq!(bucket.get("a/b").unwrap(), None);
    }
}

#[test]
fn vanished_directory_is_an_error() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("backup");
    let bucket = open(&format!("file://{}", path.display()), true).unwrap();
    assert_eq!(bucket.get("a").unwrap(), None);

    std::fs::remove_dir(&path).unwrap();

    assert!(bucket.get("a").is_err());
    assert!(bucket.put("a", Bytes::new()).is_err());
    assert!(!path.exists());
}

#[test]
fn concurrent_writes_do_not_recreate_a_vanished_directory() {
    for _ in 0..100 {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("backup");
        let bucket = open(path.to_str().unwrap(), true).unwrap();
        bucket.put("source", Bytes::new()).unwrap();

        std::thread::scope(|scope| {
            let writers = [
                scope.spawn(|| bucket.put("a/b/put", Bytes::new())),
                scope.spawn(|| bucket.copy("source", "a/copy")),
                scope.spawn(|| bucket.replace("replaced", None, Bytes::new()).map(drop)),
            ];
            let is_writing = || writers.iter().any(|writer| !writer.is_finished());

            while bucket.traffic().requests < 3 && is_writing() {
                std::thread::yield_now();
            }
            std::fs::rename(&path, parent.path().join("away")).unwrap();
        });

        assert!(!path.exists());
    }
}

#[test]
fn replacement_fails_if_its_directory_is_exchanged() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().canonicalize().unwrap().join("backup");
    std::fs::create_dir(&path).unwrap();
    let bucket = open(path.to_str().unwrap(), false).unwrap();

    let lock = std::fs::File::open(&path).unwrap();
    lock.lock().unwrap();
    let count_handles = || {
        let descriptors = std::fs::read_dir("/proc/self/fd").unwrap();
        let targets = descriptors.filter_map(|entry| entry.unwrap().path().read_link().ok());
        targets.filter(|target| *target == path).count()
    };

    std::thread::scope(|scope| {
        // Exchange the directory after the writer has opened it, and before it has the lock.
        let writer = scope.spawn(|| bucket.replace("a", None, Bytes::new()));
        while count_handles() < 2 && !writer.is_finished() {
            std::thread::yield_now();
        }
        std::fs::rename(&path, parent.path().join("away")).unwrap();
        std::fs::create_dir(&path).unwrap();
        drop(lock);

        assert!(writer.join().unwrap().is_err());
    });
    assert!(!path.join("a").exists());
}

#[test]
fn unfinished_writes_leave_no_object() {
    let directory = tempfile::tempdir().unwrap();
    let bucket = open(directory.path().to_str().unwrap(), false).unwrap();
    bucket.put("a/b/c d", "old and long".into()).unwrap();
    std::fs::write(directory.path().join("a/b/c d#1"), "left by a crash").unwrap();

    bucket.put("a/b/c d", "new".into()).unwrap();
    assert!(bucket.put("a/b", "in place of a directory".into()).is_err());

    assert_eq!(bucket.get("a/b/c d").unwrap().unwrap(), "new");
    assert_eq!(bucket.list("a").unwrap(), ["a/b/c d"]);
    assert_eq!(directory.path().join("a").read_dir().unwrap().count(), 1);
}

#[test]
fn errors_omit_credentials() {
    let message = "POST https://sts/?WebIdentityToken=secret failed: <?xml?><Error>\
                   <Code>InvalidToken</Code><Token-0>secret</Token-0></Error>";
    assert_eq!(error::redact(message), "POST https://sts/ failed: InvalidToken");
}

#[test]
fn rejected_credentials_are_recognised_by_type() {
    use object_store::Error::{self, Generic, PermissionDenied, Unauthenticated};
    let kind_of = |error: Error| io::Error::from(BucketError::from(error)).kind();

    let forbidden = PermissionDenied { path: "a".into(), source: "403".into() };
    assert_eq!(kind_of(forbidden), ErrorKind::PermissionDenied);

    let unauthenticated = Unauthenticated { path: "a".into(), source: "401".into() };
    let wrapped = Generic { store: "S3", source: unauthenticated.into() };
    assert_eq!(kind_of(wrapped), ErrorKind::PermissionDenied);

    let similar_wording = Generic { store: "S3", source: "The operation lacked time".into() };
    assert_eq!(kind_of(similar_wording), ErrorKind::HostUnreachable);
}

#[test]
fn only_the_selected_profile_is_read() {
    let text = "[default]\nregion = a\n[profile b]\n# note\ntoken = x==\n[c]\nregion=c";
    assert_eq!(s3::profile_section(text, "b"), [("token".to_owned(), "x==".to_owned())]);
    assert_eq!(s3::profile_section(text, "d"), []);
}
