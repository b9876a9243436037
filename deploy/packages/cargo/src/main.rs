//! The launcher for `cargo install`: extracts the embedded server into the user's cache, and executes it.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

#[cfg(target_arch = "x86_64")]
mod embedded {
    pub const SERVER: &[u8] = include_bytes!("../bin/x86_64/quired");
    pub const DIGEST: &str = include_str!("../bin/x86_64/digest");
}

#[cfg(target_arch = "aarch64")]
mod embedded {
    pub const SERVER: &[u8] = include_bytes!("../bin/aarch64/quired");
    pub const DIGEST: &str = include_str!("../bin/aarch64/digest");
}

fn main() -> ExitCode {
    let error = match extract() {
        Ok(server) => Command::new(server).arg0("quired").args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    eprintln!("quired: {error}");
    ExitCode::FAILURE
}

fn extract() -> io::Result<PathBuf> {
    let directory = cache()?.join("quired").join(embedded::DIGEST);
    let server = directory.join("quired");
    if !server.exists() {
        fs::create_dir_all(&directory)?;
        // Write and rename, so that a concurrent process never sees a partial file.
        let part = directory.join(format!("part{}", std::process::id()));
        write_program(&part)?;
        fs::rename(part, &server)?;
    }
    Ok(server)
}

fn write_program(path: &Path) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o755).open(path)?;
    file.write_all(embedded::SERVER)
}

fn cache() -> io::Result<PathBuf> {
    if let Some(path) = std::env::var_os("XDG_CACHE_HOME").filter(|name| !name.is_empty()) {
        return Ok(path.into());
    }
    match std::env::var_os("HOME") {
        Some(home) => Ok(Path::new(&home).join(".cache")),
        None => {
            Err(io::Error::new(io::ErrorKind::NotFound, "neither XDG_CACHE_HOME nor HOME is set"))
        }
    }
}
