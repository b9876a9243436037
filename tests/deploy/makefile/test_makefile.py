"""The Makefile uses the cache that it is given, and repairs interrupted installations. Nothing is downloaded."""

import subprocess
from pathlib import Path

import pytest

from harness.programs import REPOSITORY


def write_program(path, script):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.fixture
def make(tmp_path):
    """Runs make with an empty home directory, on a machine that appears to have Rust and libclang."""
    write_program(tmp_path / "bin/rustc", "echo rustc 99.0.0")
    environment = {"HOME": str(tmp_path), "PATH": f"{tmp_path}/bin:/usr/bin:/bin", "LIBCLANG_PATH": "/unused"}

    def make(*arguments):
        command = ["make", "--silent", *arguments]
        return subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, check=False)

    return make


def test_cache_argument_selects_the_rocksdb_library(make, tmp_path):
    rule = "show: ; @printenv ROCKSDB_LIB_DIR; deploy/rocksdb --directory"
    linked, compiled = make("--eval", rule, "show", f"QUIRE_CACHE={tmp_path}/other").stdout.splitlines()

    assert linked == compiled
    assert Path(linked).is_relative_to(tmp_path / "other")


def test_cache_with_a_space_is_rejected(make, tmp_path):
    result = make("help", f"QUIRE_CACHE={tmp_path}/my cache")

    assert result.returncode != 0
    assert "must not contain spaces" in result.stderr


def test_interrupted_compiler_installation_is_repeated_once(make, tmp_path):
    compiler = tmp_path / ".cache/quire/tools/compiler/bin/c++"
    installations = tmp_path / "installations"
    write_program(compiler, "exit 1")
    write_program(tmp_path / "bin/micromamba", f'install -D /bin/true {compiler}; echo "$*" >>{installations}')

    for _ in range(2):
        result = make("prepare-build")
        assert result.returncode == 0, result.stderr

    subprocess.run([compiler], check=True)
    assert len(installations.read_text().splitlines()) == 1


def test_cached_and_system_compilers_use_separate_libraries(make, tmp_path):
    rule = "show: ; @printenv ROCKSDB_LIB_DIR"
    arguments = ("--eval", rule, "show", f"QUIRE_TOOLS={tmp_path}/tools")
    with_system_compiler = make(*arguments).stdout

    write_program(tmp_path / "tools/compiler/bin/c++", "exit 0")
    assert make(*arguments).stdout != with_system_compiler


def test_packages_are_built_without_the_cached_compiler(make, tmp_path):
    tools = tmp_path / ".cache/quire/tools"
    write_program(tools / "compiler/bin/c++", "exit 0")
    write_program(tmp_path / "bin/micromamba", f"mkdir -p {tools}/node")
    for program in ("c++", "sudo", "apt-get"):
        write_program(tmp_path / "bin" / program, "exit 0")

    result = make("--eval", "show: ; @command -v c++", "prepare-packages", "show")
    assert result.returncode == 0, result.stderr
    assert result.stdout == f"{tmp_path}/bin/c++\n"


def test_cross_build_adds_its_target_to_the_cached_rust(make, tmp_path):
    rust = tmp_path / ".cache/quire/tools/rust"
    write_program(tmp_path / "bin/aarch64-linux-gnu-g++", "exit 0")
    # The failure ends the script before it compiles anything.
    write_program(rust / "rustup/bin/rustup", 'echo "$RUSTUP_HOME" "$@"; exit 1')

    result = make("--eval", "cross: ; @deploy/cross aarch64", "cross")
    assert result.stdout == f"{rust} target add aarch64-unknown-linux-gnu\n"
