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


def create_library(make, arch=""):
    """Puts an empty RocksDB library for the current compiler into the cache, and returns its directory."""
    rule = f"show: ; @QUIRE_ARCH={arch} deploy/rocksdb --directory"
    directory = Path(make("--eval", rule, "show").stdout.strip())
    directory.mkdir(parents=True)
    (directory / "librocksdb.a").touch()
    return directory


@pytest.fixture
def libraries(make, tmp_path):
    """Gives the machine a system compiler and a cached one, and returns the directory of each one's library."""
    for program in ("cc", "c++"):
        write_program(tmp_path / "bin" / program, "exit 0")
    system = create_library(make)

    compiler = tmp_path / ".cache/quire/tools/compiler/bin/c++"
    write_program(compiler, "exit 0")
    write_program(tmp_path / "bin/micromamba", f"install -D /bin/true {compiler}")
    return {"system": system, "cached": create_library(make)}


def test_cache_argument_selects_the_rocksdb_library(make, tmp_path):
    rule = "show: ; @printenv ROCKSDB_LIB_DIR; deploy/rocksdb --directory"
    linked, compiled = make("--eval", rule, "show", f"QUIRE_CACHE={tmp_path}/other").stdout.splitlines()

    assert linked == compiled
    assert Path(linked).is_relative_to(tmp_path / "other")


def test_env_exports_the_cache(make, tmp_path, libraries):
    assert f"export QUIRE_CACHE={tmp_path}/.cache/quire" in make("env").stdout.splitlines()


def test_cache_with_a_space_is_rejected(make, tmp_path):
    result = make("help", f"QUIRE_CACHE={tmp_path}/my cache")

    assert result.returncode != 0
    assert "must not contain spaces" in result.stderr


@pytest.mark.parametrize("cache", ["cache", "~/cache"])
def test_relative_cache_is_rejected(make, cache):
    result = make("help", f"QUIRE_CACHE={cache}")

    assert result.returncode != 0
    assert "must be absolute" in result.stderr


def test_unwritable_cache_is_reported(make, libraries):
    result = make("prepare-build", "QUIRE_CACHE=/dev/null/cache")

    assert result.returncode != 0
    assert "set QUIRE_CACHE" in result.stderr


@pytest.mark.parametrize(("git", "is_clean"), [("exit 0", True), ("echo M Makefile", False), ("exit 128", False)])
def test_release_needs_a_checkout_that_is_known_to_be_clean(make, tmp_path, git, is_clean):
    write_program(tmp_path / "bin/git", git)

    assert (make("clean-checkout").returncode == 0) == is_clean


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


@pytest.mark.parametrize("targets", [("server", "build"), ("build", "server")])
def test_only_the_release_build_uses_the_system_compiler(make, tmp_path, libraries, targets):
    write_program(tmp_path / "bin/cargo", 'echo "$(command -v c++)" "$ROCKSDB_LIB_DIR"')
    expected = {
        "server": f"{tmp_path}/.cache/quire/tools/compiler/bin/c++ {libraries['cached']}",
        "build": f"{tmp_path}/bin/c++ {libraries['system']}",
    }

    assert make(*targets).stdout.splitlines() == [expected[target] for target in targets]


def test_release_build_compiles_its_own_library(make, tmp_path, libraries):
    write_program(tmp_path / "bin/cargo", "exit 1")
    (libraries["system"] / "librocksdb.a").unlink()

    # `make env` exports this variable.
    result = make("build", f"ROCKSDB_LIB_DIR={libraries['cached']}")
    assert f"into {libraries['system']}\n" in result.stderr


def test_release_build_keeps_the_users_library(make, tmp_path, libraries):
    write_program(tmp_path / "bin/cargo", "printenv ROCKSDB_LIB_DIR")

    assert make("build", "ROCKSDB_LIB_DIR=/opt/rocksdb").stdout == "/opt/rocksdb\n"


def test_cross_build_passes_the_compilers_headers_to_libclang(make, tmp_path):
    for program in ("aarch64-linux-gnu-gcc", "aarch64-linux-gnu-g++", "rustup"):
        write_program(tmp_path / "bin" / program, "exit 0")
    write_program(tmp_path / "bin/cargo", "printenv BINDGEN_EXTRA_CLANG_ARGS_aarch64_unknown_linux_gnu")
    create_library(make, "aarch64")

    result = make("--eval", "cross: ; @deploy/cross aarch64", "cross")
    assert "-idirafter" in result.stdout.split()


def test_cross_build_for_x86_links_the_static_libraries_as_a_group(make, tmp_path):
    static_library = tmp_path / "static.a"
    static_library.touch()
    for program in ("x86_64-linux-gnu-gcc", "x86_64-linux-gnu-g++", "rustup"):
        write_program(tmp_path / "bin" / program, f'case "$1" in -print-file-name=*.a) echo {static_library} ;; esac')
    write_program(tmp_path / "bin/getconf", "echo glibc 2.36")
    write_program(tmp_path / "bin/cargo", 'echo "$@"')
    create_library(make, "x86_64")

    assert "--start-group" in make("--eval", "cross: ; @deploy/cross x86_64", "cross").stdout


def test_cross_build_adds_its_target_to_the_cached_rust(make, tmp_path):
    rust = tmp_path / ".cache/quire/tools/rust"
    write_program(tmp_path / "bin/aarch64-linux-gnu-g++", "exit 0")
    # The failure ends the script before it compiles anything.
    write_program(rust / "rustup/bin/rustup", 'echo "$RUSTUP_HOME" "$@"; exit 1')

    result = make("--eval", "cross: ; @deploy/cross aarch64", "cross")
    assert result.stdout == f"{rust} target add aarch64-unknown-linux-gnu\n"
