"""A small file system that a test can fill."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from pymongo.errors import OperationFailure

from harness.server import Client

OUT_OF_DISK_SPACE = 14031


@contextmanager
def small_disk(mount_point: Path) -> Iterator[str]:
    """Mounts 400 MiB, of which a server reserves a tenth. Yields an empty data directory on it."""
    mounting = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", mount_point], capture_output=True)
    if mounting.returncode:
        pytest.skip("mounting a file system is not permitted")

    try:
        (mount_point / "db").mkdir()
        yield str(mount_point / "db")
    finally:
        subprocess.run(["umount", "--lazy", mount_point], check=True)


def fill_disk(ballast: Path, free_bytes: int) -> None:
    """Creates the file `ballast`, and extends it until its file system has at most `free_bytes` left."""
    with ballast.open("wb") as file:
        # In small steps, because the server allocates and frees space at the same time.
        size, step = 0, 1 << 20
        while shutil.disk_usage(ballast).free > free_bytes:
            os.posix_fallocate(file.fileno(), size, step)
            size += step


def is_out_of_disk_space(client: Client) -> bool:
    """Inserts a document, and returns whether the server rejects it for lack of space."""
    try:
        client.shop.marks.insert_one({})
    except OperationFailure as error:
        if error.code == OUT_OF_DISK_SPACE:
            return True
        raise
    return False
