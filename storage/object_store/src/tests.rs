//! Tests of the directory and in-memory buckets. The system tests cover S3.

use super::*;

#[test]
fn concurrent_replacements_lose_no_update() {
    let directory = tempfile::tempdir().unwrap();
    let on_disk = open(directory.path().to_str().unwrap(), false).unwrap();
    for bucket in [&*on_disk, &MemoryBucket::default()] {
        let append = || loop {
            let old = bucket.get("a/b").unwrap();
            let new = [old.as_deref().unwrap_or_default(), b"x"].concat();
            if bucket.replace("a/b", old.as_deref(), new.into()).unwrap() {
                break;
            }
        };
        std::thread::scope(|scope| (0..12).for_each(|_| drop(scope.spawn(append))));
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
    assert!(bucket.get("a").is_err() && bucket.put("a", Bytes::new()).is_err());
    assert!(!path.exists());
}

#[test]
fn errors_omit_credentials() {
    let message = "POST https://sts/?WebIdentityToken=secret failed: <?xml?><Error>\
                   <Code>InvalidToken</Code><Token-0>secret</Token-0></Error>";
    assert_eq!(s3::redact(message), "POST https://sts/ failed: InvalidToken");
}

#[test]
fn only_the_selected_profile_is_read() {
    let text = "[default]\nregion = a\n[profile b]\n# note\ntoken = x==\n[c]\nregion=c";
    assert_eq!(s3::profile_section(text, "b"), [("token".to_owned(), "x==".to_owned())]);
    assert_eq!(s3::profile_section(text, "d"), []);
}
