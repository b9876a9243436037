"""Archives whose bytes depend on what is in them alone."""

from __future__ import annotations

import gzip
import io
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path

# The first that a zip can tell. Nothing has a time of its own.
TIME = (1980, 1, 1, 0, 0, 0)


def is_program(content: bytes) -> bool:
    return content[:4] == b"\x7fELF" or content[:2] == b"#!"


def gzipped(content: bytes) -> bytes:
    """Debian's libdeflate-tools make it 3 % smaller, where they are installed."""
    if better := shutil.which("libdeflate-gzip"):
        return subprocess.run([better, "-12", "-c"], input=content, stdout=subprocess.PIPE, check=True).stdout
    return gzip.compress(content, compresslevel=9, mtime=0)


def write_zip(target: Path, files: dict[str, bytes]) -> None:
    with zipfile.ZipFile(target, "w") as archive:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path, TIME)
            mode = 0o755 if is_program(content) else 0o644
            entry.external_attr = (0o100000 | mode) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED, compresslevel=9)
    print(target)


def tar(files: dict[str, bytes], directories: dict[str, int] | None = None) -> bytes:
    """The directories come first, each with its owner."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path, owner in (directories or {}).items():
            entry = tarfile.TarInfo(path)
            entry.type, entry.mode, entry.uid, entry.gid = tarfile.DIRTYPE, 0o755, owner, owner
            archive.addfile(entry)
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            entry.mode = 0o755 if is_program(content) else 0o644
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()
