//! The server's output on a pseudo-terminal, which util-linux's `script` provides.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

/// Returns the output of a server until it is ready, and stops it with Ctrl-C.
fn startup_output(flags: &str) -> String {
    let data = tempfile::tempdir().expect("a directory");
    let command =
        format!("exec timeout --foreground 60 \"$SERVER\" --port 0 --dbpath \"$DATA\" {flags}");
    let mut script = Command::new("script")
        .args(["--quiet", "--command", command.as_str(), "/dev/null"])
        .env("SHELL", "/bin/sh")
        .env("SERVER", quire_harness::binary())
        .env("DATA", data.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("script from util-linux");
    let mut screen = BufReader::new(script.stdout.take().expect("a pipe"));
    let mut output = String::new();
    while !output.contains("Waiting for connections") {
        assert_ne!(screen.read_line(&mut output).expect("a line"), 0, "{output}");
    }
    script.stdin.as_mut().expect("a pipe").write_all(b"\x03").expect("Ctrl-C");
    script.wait().expect("an exit status");
    output
}

#[test]
fn terminal_shows_plain_lines_unless_json_is_forced() {
    let plain = startup_output("--httpPort 0");
    assert!(plain.starts_with("Quire ") && !plain.contains("$date"), "{plain}");
    for text in [
        "warning: Access control is not enabled",
        "Data:     /",
        "Connect:  mongodb://127.0.0.1:",
        "Console:  http://127.0.0.1:",
    ] {
        assert!(plain.contains(text), "{text}: {plain}");
    }
    assert!(!plain.contains(":0/"), "expected the bound ports: {plain}");

    let json = startup_output("--logFormat json");
    assert!(json.lines().all(|line| line.starts_with("{\"t\":")), "{json}");
}
