//! A real S3 server (SeaweedFS) on the loopback interface.

use crate::{eventually, free_port, not_tested_without, test_file};
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// Returns the path of the installed SeaweedFS, or how to install it. Never downloads anything.
fn installed_program() -> Result<PathBuf, String> {
    let output = Command::new(test_file("../deploy/tool"))
        .args(["--installed", "seaweedfs"])
        .output()
        .map_err(|error| format!("cannot run deploy/tool: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }

    Ok(PathBuf::from(String::from_utf8_lossy(&output.stdout).trim()).join("weed"))
}

pub struct S3Server {
    process: Child,
    port: u16,
    directory: TempDir,
}

impl S3Server {
    pub const BUCKET: &str = "quire";
    pub const KEY_ID: &str = "TESTACCESSKEYID";
    pub const SECRET: &str = "testsecretaccesskey";

    /// Starts a server with one empty bucket. Returns `None` if SeaweedFS is not installed.
    pub fn start() -> Option<S3Server> {
        let program =
            installed_program().map_err(|why| not_tested_without("seaweedfs", why)).ok()?;

        let directory = TempDir::with_prefix("quire-s3-").expect("a temporary directory");
        let identities = serde_json::json!({ "identities": [{
            "name": "test",
            "credentials": [{ "accessKey": Self::KEY_ID, "secretKey": Self::SECRET }],
            "actions": ["Admin", "Read", "Write", "List"],
        }] });
        std::fs::write(directory.path().join("s3.json"), identities.to_string()).expect("a file");

        let log = std::fs::File::create(directory.path().join("log")).expect("a file");
        let mut server = Command::new(&program);
        let flags = "-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config=s3.json \
                     -s3.port.iceberg=0 -master.telemetry=false -master.peers=none -volume.max=100 \
                     -volume.minFreeSpace=0 -master.volumeSizeLimitMB=100 \
                     -filer.localSocket=filer.sock -s3.localSocket=s3.sock";
        server
            .args(flags.split(' '))
            .current_dir(directory.path())
            .stdout(Stdio::null())
            .stderr(log);
        let [master, _, filer, (port, _)] = ["master", "volume", "filer", "s3"].map(|service| {
            let (http, grpc) = (free_port(), free_port());
            server
                .arg(format!("-{service}.port={http}"))
                .arg(format!("-{service}.port.grpc={grpc}"));
            (http, grpc)
        });

        let server = S3Server { process: server.spawn().expect("weed runs"), port, directory };
        eventually("SeaweedFS to start", || {
            let log = || std::fs::read_to_string(server.directory.path().join("log"));
            TcpStream::connect(("127.0.0.1", port)).map_err(|error| format!("{error}: {:?}", log()))
        });

        let flag = |name, (http, grpc): (u16, u16)| format!("-{name}=127.0.0.1:{http}.{grpc}");
        let mut shell = Command::new(&program);
        shell.args(["-logtostderr", "shell", &flag("master", master), &flag("filer", filer)]);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut shell = shell.spawn().expect("weed runs");
        let input = shell.stdin.as_mut().expect("a pipe");
        writeln!(input, "s3.bucket.create -name {}", Self::BUCKET).expect("a pipe");
        let output = shell.wait_with_output().expect("weed exits");
        assert!(String::from_utf8_lossy(&output.stdout).contains("created"), "{output:?}");
        Some(server)
    }

    /// Returns the environment variables with which a client reaches this server.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{}", self.port)),
            ("AWS_ACCESS_KEY_ID", Self::KEY_ID.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", Self::SECRET.to_owned()),
            ("NO_PROXY", "127.0.0.1".to_owned()),
        ]
    }

    /// While the server is paused, requests hang. They are executed when it resumes.
    pub fn set_paused(&self, is_paused: bool) {
        let signal = if is_paused { Signal::STOP } else { Signal::CONT };
        kill_process(Pid::from_child(&self.process), signal).expect("the server is running");
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}
