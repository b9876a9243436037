"""Packages for Maven, Go and cargo."""

from __future__ import annotations

import json
import shutil
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import quick_start, run, without

POM = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>project</groupId>
  <artifactId>project</artifactId>
  <version>1</version>
  <properties>
    <maven.compiler.source>11</maven.compiler.source>
    <maven.compiler.target>11</maven.compiler.target>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
    {quired}
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>5.10.2</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.mongodb</groupId>
      <artifactId>mongodb-driver-sync</artifactId>
      <version>5.15.0</version>
    </dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.2.5</version>
      </plugin>
    </plugins>
  </build>
</project>
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    directory = tmp_path / "project"
    directory.mkdir()
    return directory


def test_maven_quick_start(
    built: Path,
    project: Path,
    environment: dict[str, str],
    tool_cache: Path,
    run_quick_start: Callable[..., str],
) -> None:
    if shutil.which("mvn") is None:
        without("java", "Maven is not installed")
    (jar,) = built.glob("*.jar")
    # Keep the user's own Maven repository out of the test.
    maven = ["mvn", "--batch-mode", "--quiet", f"-Dmaven.repo.local={tool_cache / 'maven'}"]
    # Older versions of the plugin do not read the coordinates from the jar.
    install = "org.apache.maven.plugins:maven-install-plugin:3.1.1:install-file"
    run(*maven, install, f"-Dfile={jar}", cwd=project, env=environment)
    (project / "pom.xml").write_text(POM.format(quired=quick_start("maven", "xml")))
    tests = project / "src/test/java/OrdersTest.java"
    tests.parent.mkdir(parents=True)
    tests.write_text(quick_start("maven", "java"))
    run_quick_start("maven", *maven, "test", cwd=project, env=environment)
    report = (project / "target/surefire-reports/OrdersTest.txt").read_text()
    assert "Tests run: 2, Failures: 0, Errors: 0, Skipped: 0" in report, report


def test_go_quick_start(
    built: Path, project: Path, environment: dict[str, str], run_quick_start: Callable[..., str]
) -> None:
    if shutil.which("go") is None:
        without("go", "Go is not installed")
    go_env = json.loads(run("go", "env", "-json", "GOCACHE", "GOPROXY"))
    # -trimpath lets the build cache work across temporary directories.
    environment |= {
        "GOCACHE": go_env["GOCACHE"],
        "GOFLAGS": "-trimpath -modcacherw",
        "GOMODCACHE": str(project.parent / "modules"),
        "GONOSUMDB": "quire.example",
        "GOPROXY": f"file://{built / 'go'},{go_env['GOPROXY']}",
    }
    run("go", "mod", "init", "orders", cwd=project, env=environment)
    modules = ["quire.example/quired", "go.mongodb.org/mongo-driver/v2/mongo@v2.10.1"]
    run("go", "get", *modules, cwd=project, env=environment)
    (project / "orders_test.go").write_text(quick_start("go", "go"))
    # -count=1 disables the test result cache.
    go_test = ["go", "test", "-count=1", "-v", "."]
    output = run_quick_start("go", *go_test, cwd=project, env=environment)
    assert output.count("--- PASS") == 2, output


def test_cargo_quick_start(
    built: Path,
    project: Path,
    environment: dict[str, str],
    tool_cache: Path,
    run_quick_start: Callable[..., str],
) -> None:
    # cargo cannot install from a .crate file, so unpack it.
    (crate,) = built.glob("*.crate")
    with tarfile.open(crate) as archive:
        archive.extractall(project.parent)
    quired = project.parent / crate.stem
    for name in ["CARGO_MANIFEST_DIR", "CARGO_ENCODED_RUSTFLAGS", "RUSTFLAGS"]:
        environment.pop(name, None)
    environment["CARGO_TARGET_DIR"] = str(tool_cache / "cargo")
    run("cargo", "init", "--lib", "--vcs", "none", "--name", "orders", cwd=project, env=environment)
    run("cargo", "add", "--dev", "--path", quired, cwd=project, env=environment)
    driver = ["mongodb@3.9", "--features", "sync"]
    run("cargo", "add", "--dev", *driver, cwd=project, env=environment)
    (project / "tests").mkdir()
    (project / "tests/orders.rs").write_text(quick_start("cargo", "rust"))
    cargo_test = ["cargo", "test", "--test", "orders"]
    output = run_quick_start("cargo", *cargo_test, cwd=project, env=environment)
    assert "2 passed" in output, output

    run("cargo", "install", "--path", quired, "--root", project, cwd=project, env=environment)
    # The launcher embeds the server, and must work without its sources.
    shutil.rmtree(quired)
    version = run(project / "bin/quired", "--version", env=environment)
    assert version.startswith("db version"), version
