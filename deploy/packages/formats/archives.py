"""Archives whose bytes depend on what is in them alone."""

from __future__ import annotations

import gzip
import io
import shutil
import stat
import struct
import subprocess
import tarfile
import zipfile
import zlib
from pathlib import Path

# Around the compressed bytes, where gzip knows no name of a file.
GZIP_HEADER_BYTES, GZIP_TRAILER_BYTES = 10, 8
ZIP_VERSION = 20
ZIP_MADE_ON_UNIX = 3
ZIP_NAMES_IN_UTF8 = 1 << 11
# Time and date: the first that a zip can tell, January 1 of 1980. Nothing has a time of its own.
ZIP_TIME = (0, 1 << 5 | 1)


def is_program(content: bytes) -> bool:
    return content[:4] == b"\x7fELF" or content[:2] == b"#!"


def gzipped(content: bytes) -> bytes:
    """Debian's libdeflate-tools make it 3 % smaller, where they are installed."""
    if better := shutil.which("libdeflate-gzip"):
        return subprocess.run([better, "-12", "-c"], input=content, stdout=subprocess.PIPE, check=True).stdout
    return gzip.compress(content, compresslevel=9, mtime=0)


def write_zip(target: Path, files: dict[str, bytes]) -> None:
    """Python's zipfile takes nothing that is compressed already, and compresses less well than `gzipped` may."""
    entries, directory = b"", b""
    for path, content in files.items():
        name, packed = path.encode(), gzipped(content)[GZIP_HEADER_BYTES:-GZIP_TRAILER_BYTES]
        sizes = (zlib.crc32(content), len(packed), len(content), len(name))
        facts = struct.pack("<5H3I2H", ZIP_VERSION, ZIP_NAMES_IN_UTF8, zipfile.ZIP_DEFLATED, *ZIP_TIME, *sizes, 0)
        mode = stat.S_IFREG | (0o755 if is_program(content) else 0o644)
        place = struct.pack("<3H2I", 0, 0, 0, mode << 16, len(entries))
        directory += b"PK\1\2" + bytes([ZIP_VERSION, ZIP_MADE_ON_UNIX]) + facts + place + name
        entries += b"PK\3\4" + facts + name + packed
    end = struct.pack("<4H2IH", 0, 0, len(files), len(files), len(directory), len(entries), 0)
    target.write_bytes(entries + directory + b"PK\5\6" + end)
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
