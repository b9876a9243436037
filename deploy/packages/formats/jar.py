"""A jar for Maven and all that read its repositories, built by Maven itself."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

from formats.archives import write_zip
from formats.server import LICENCE, NAME, PACKAGES, VERSION, Server, tree, unpacked


def write(target: Path, servers: list[Server]) -> None:
    if shutil.which("mvn") is None:
        print("packages: no Maven here, so no jar", file=sys.stderr)
        return
    files = tree(PACKAGES / "maven")
    files["pom.xml"] = files["pom.xml"].replace(b"<version>0<", f"<version>{VERSION}<".encode())
    files["src/main/resources/META-INF/LICENSE"] = LICENCE
    for path, content in unpacked(servers).items():
        files[f"src/main/resources/quired/{path}"] = content
    with tempfile.TemporaryDirectory() as place:
        for path, content in files.items():
            file = Path(place, path)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(content)
        subprocess.run(["mvn", "--batch-mode", "--quiet", "package"], cwd=place, check=True)
        name = target / f"{NAME}-{VERSION}.jar"
        # Packed once more, and tighter.
        with zipfile.ZipFile(Path(place, "target", name.name)) as jar:
            write_zip(name, {file.filename: jar.read(file) for file in jar.infolist() if not file.is_dir()})
