//! The table of subcommands, which their parser, help, completions and man page share.

pub(crate) struct Subcommand {
    /// One word, or two as in `backup list`.
    pub(crate) name: &'static str,
    pub(crate) arguments: &'static str,
    pub(crate) summary: &'static str,
    /// Each flag's name, the placeholder for its value (empty for a switch), and its description.
    pub(crate) flags: &'static [(&'static str, &'static str, &'static str)],
    /// The arguments of a typical invocation.
    pub(crate) example: &'static str,
}

pub(crate) const SHELLS: [&str; 3] = ["bash", "zsh", "fish"];

const KEY_FILE: (&str, &str, &str) = ("backupKeyFile", "PATH", "Key file of an encrypted backup.");

const FROM: (&str, &str, &str) =
    ("from", "URI", "MongoDB's connection string, or @FILE that contains it.");
const TO: (&str, &str, &str) =
    ("to", "URI", "Quire's connection string, or @FILE that contains it.");
const INCLUDE: (&str, &str, &str) =
    ("include", "LIST", "Namespaces such as shop,crm.users,logs.2026*. [default: all]");
const EXCLUDE: (&str, &str, &str) = ("exclude", "LIST", "Namespaces to leave out.");

pub(crate) const SUBCOMMANDS: &[Subcommand] = &[
    Subcommand {
        name: "restore",
        arguments: "URL --dbpath PATH [options]",
        summary: "Restore a backup into a new data directory.",
        flags: &[
            ("dbpath", "PATH", "Data directory to restore into."),
            ("to", "TIME", "RFC 3339 time or cluster time to restore to. [default: the latest]"),
            KEY_FILE,
            ("bucketUrl", "URL", "Preview: empty bucket prefix for the restored table files."),
            ("stateHash", "", "Print a hash of the restored data."),
        ],
        example: "s3://bucket/prefix --dbpath restored --to 2026-12-24T18:29:00Z",
    },
    Subcommand {
        name: "backup list",
        arguments: "URL [options]",
        summary: "Show the times to which a backup can be restored.",
        flags: &[KEY_FILE],
        example: "s3://bucket/prefix",
    },
    Subcommand {
        name: "backup verify",
        arguments: "URL [options]",
        summary: "Check a backup by restoring it into a temporary directory.",
        flags: &[
            KEY_FILE,
            ("tempDir", "PATH", "Directory for the restores. [default: TMPDIR or /tmp]"),
        ],
        example: "/mnt/backup --tempDir /var/tmp",
    },
    Subcommand {
        name: "backup rekey",
        arguments: "URL --backupKeyFile PATH --newKeyFile PATH",
        summary: "Change the key of an encrypted backup.",
        flags: &[KEY_FILE, ("newKeyFile", "PATH", "File with the new key.")],
        example: "/mnt/backup --backupKeyFile old.key --newKeyFile new.key",
    },
    Subcommand {
        name: "migrate check",
        arguments: "--from URI --to URI [options]",
        summary: "List what would prevent a migration from MongoDB.",
        flags: &[FROM, TO, INCLUDE, EXCLUDE],
        example: "--from mongodb://mongo1 --to mongodb://quire1",
    },
    Subcommand {
        name: "migrate status",
        arguments: "--to URI",
        summary: "Show the progress of a migration.",
        flags: &[TO],
        example: "--to mongodb://quire1",
    },
    Subcommand {
        name: "migrate verify",
        arguments: "--to URI [options]",
        summary: "Compare data and query results with MongoDB.",
        flags: &[TO, ("log", "PATH", "MongoDB log file with queries to replay.")],
        example: "--to mongodb://quire1 --log mongod.log",
    },
    Subcommand {
        name: "migrate cutover",
        arguments: "--to URI [options]",
        summary: "Block writes in MongoDB and accept them in Quire.",
        flags: &[
            TO,
            ("back", "", "Preview: return from Quire to MongoDB."),
            ("lock", "", "Also take MongoDB's fsync lock, which no user can bypass."),
            ("force", "", "Ignore connected users who can bypass the write block."),
            ("noWayBack", "", "Do not keep MongoDB up to date afterwards."),
        ],
        example: "--to mongodb://quire1",
    },
    Subcommand {
        name: "migrate resume",
        arguments: "--to URI [options]",
        summary: "Continue after an error, or unlock MongoDB.",
        flags: &[
            TO,
            FROM,
            EXCLUDE,
            ("recopy", "LIST", "Collections to copy again, or * for everything."),
            ("unlock", "", "Release the fsync lock that the cut-over took."),
        ],
        example: "--to mongodb://quire1 --recopy shop.orders",
    },
    Subcommand {
        name: "migrate finish",
        arguments: "--to URI [options]",
        summary: "End a migration and remove MongoDB's credentials.",
        flags: &[TO, ("force", "", "Abandon the migration without a cut-over.")],
        example: "--to mongodb://quire1",
    },
    Subcommand {
        name: "migrate",
        arguments: "--from URI --to URI [options]",
        summary: "Copy a running MongoDB into Quire and follow its writes.",
        flags: &[FROM, TO, INCLUDE, EXCLUDE],
        example: "--from mongodb://mongo1 --to mongodb://quire1",
    },
    Subcommand {
        name: "completions",
        arguments: "bash|zsh|fish",
        summary: "Print a shell completion script.",
        flags: &[],
        example: "fish > ~/.config/fish/completions/quired.fish",
    },
    Subcommand {
        name: "man",
        arguments: "",
        summary: "Print the man page.",
        flags: &[],
        example: "| man -l -",
    },
];

impl Subcommand {
    pub(crate) fn first_word(&self) -> &'static str {
        self.name.split_once(' ').map_or(self.name, |(first, _)| first)
    }

    pub(crate) fn usage(&self) -> String {
        format!("quired {} {}", self.name, self.arguments).trim_end().to_owned()
    }
}

pub(crate) fn by_name(name: &str) -> Option<&'static Subcommand> {
    SUBCOMMANDS.iter().find(|command| command.name == name)
}

pub(crate) fn first_words() -> Vec<&'static str> {
    let mut words: Vec<_> = SUBCOMMANDS.iter().map(Subcommand::first_word).collect();
    words.dedup();
    words
}

pub(crate) fn actions(first_word: &str) -> Vec<&'static str> {
    SUBCOMMANDS
        .iter()
        .filter_map(|command| command.name.strip_prefix(first_word)?.strip_prefix(' '))
        .collect()
}
