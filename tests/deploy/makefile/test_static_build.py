"""deploy/build links a working static program with the compiler of a conda environment."""

import os
import shutil
import subprocess

import pytest

from harness.programs import REPOSITORY, tool

# A stand-in for the server, which takes half an hour to build. Like RocksDB, it needs the C++ library.
MANIFEST = 'package = { name = "quired", edition = "2024" }'
SOURCE = """
#[link(name = "stdc++")]
unsafe extern "C" {
    safe fn __cxa_get_globals() -> usize;
}

fn main() {
    assert_ne!(__cxa_get_globals(), 0);
    print!("{}", std::fs::read_to_string("/proc/self/maps").unwrap());
}
"""


@pytest.mark.tier2
def test_conda_compiler_links_a_static_program(tmp_path, monkeypatch):
    (tmp_path / "src").mkdir()
    (tmp_path / "src/main.rs").write_text(SOURCE)
    (tmp_path / "Cargo.toml").write_text(MANIFEST)
    (tmp_path / "deploy").mkdir()
    shutil.copy(REPOSITORY / "deploy/build", tmp_path / "deploy")

    # In the shared tool directory, this compiler would replace the machine's own for later builds.
    for name in ("QUIRE_CACHE", "QUIRE_TOOLS", "CARGO_TARGET_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setenv("PATH", str(tool("compiler")), prepend=os.pathsep)
    # deploy/build ignores the compiler in its own tool directory.
    monkeypatch.delenv("QUIRE_TOOLS")
    monkeypatch.setenv("ROCKSDB_LIB_DIR", "/unused")

    # rustup selects the toolchain by the working directory.
    shutil.copy(REPOSITORY / "rust-toolchain.toml", tmp_path)
    subprocess.run(["cargo", "generate-lockfile", "--offline"], cwd=tmp_path, check=True)
    subprocess.run([tmp_path / "deploy/build"], check=True)

    mapped_files = subprocess.check_output([tmp_path / "release/quired"], text=True)
    assert "quired" in mapped_files
    assert ".so" not in mapped_files
