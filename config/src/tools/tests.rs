//! Tests of the subcommands' argument parsing.

use super::{BackupAction, MigrateSetting, RestoreSetting, Tool, read};
use crate::exit::BAD_OPTIONS;
use crate::{BackupLocation, InvalidConfig, Launch, SecretText};

fn launch(line: &str) -> Result<Option<Launch>, InvalidConfig> {
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    read(&args)
}

fn migrate(arguments: &str) -> MigrateSetting {
    match launch(&format!("migrate {arguments}")) {
        Ok(Some(Launch::Tool(Tool::Migrate(setting)))) => setting,
        other => panic!("{arguments}: {other:?}"),
    }
}

#[test]
fn parses_backup_arguments() {
    let restore = BackupAction::Restore(RestoreSetting {
        db_path: "data".into(),
        to: Some("5,1".into()),
        prints_hash: true,
        bucket_url: Some("s3://b".into()),
    });

    for (command, action) in [
        ("restore --dbpath data --to 5,1 --stateHash --bucketUrl s3://b", restore),
        ("backup list", BackupAction::List),
        ("backup verify", BackupAction::Verify { directory: None }),
        ("backup verify --tempDir=t", BackupAction::Verify { directory: Some("t".into()) }),
        ("backup rekey --newKeyFile new", BackupAction::Rekey { new_key_file: "new".into() }),
    ] {
        let location = BackupLocation { url: "s3://a".into(), key_file: Some("key".into()) };
        let expected = Launch::Tool(Tool::Backup(location, action));
        assert_eq!(launch(&format!("{command} s3://a --backupKeyFile key")), Ok(Some(expected)));
    }
}

#[test]
fn parses_migrate_arguments() {
    let start = migrate("--from mongodb://a,b --to q --include status,crm.* --exclude check");
    assert_eq!(start.action, "start");
    assert_eq!(start.from, Some(SecretText::new("mongodb://a,b".into())));
    assert_eq!(start.to.reveal(), "q");
    assert_eq!(start.lists["include"], ["status", "crm.*"]);
    assert_eq!(start.lists["exclude"], ["check"]);

    let resume = migrate("resume --to q --recopy * --unlock");
    assert_eq!(resume.action, "resume");
    assert_eq!(resume.lists["recopy"], ["*"]);
    assert_eq!(resume.switches, ["unlock"]);

    for switch in ["back", "lock", "force", "noWayBack"] {
        assert_eq!(migrate(&format!("cutover --{switch} --to q")).switches, [switch]);
    }
    assert_eq!(migrate("finish --to q --force").switches, ["force"]);
    assert_eq!(migrate("verify --to q --log m.log").log, Some("m.log".into()));
    assert_eq!(migrate("status --to @/dev/null").to.reveal(), "");
}

#[test]
fn invalid_subcommand_arguments_are_rejected() {
    for (line, fragment) in [
        ("restore a --port 1", "unexpected argument '--port'"),
        ("restore a --to", "a value is required for '--to <TIME>'"),
        ("restore a --to 1 --to 2", "cannot be used multiple times"),
        ("restore a --stateHash=1", "unexpected value '1' for '--stateHash'"),
        ("restore a", "not provided:\n  --dbpath"),
        ("restore a --dbpath=", "a value is required for '--dbpath <PATH>'"),
        ("restore --dbpath a", "not provided:\n  <URL>"),
        ("backup", "list, verify, rekey"),
        ("backup a", "unrecognized subcommand 'a'"),
        ("backup list s3://id:secret@bucket", "without credentials"),
        ("backup rekey a", "not provided:\n  --newKeyFile"),
        ("migrate --to q", "not provided:\n  --from"),
        ("migrate check --to q", "not provided:\n  --from"),
        ("migrate status", "not provided:\n  --to"),
        ("migrate --from m --to q check", "'check'"),
    ] {
        let error = launch(line).expect_err(line);
        assert!(error.message.contains(fragment), "{line}: {error}");
        assert_eq!(error.exit_code, BAD_OPTIONS, "{line}");
    }
    assert_eq!((launch(""), launch("--port 1")), (Ok(None), Ok(None)));
}
