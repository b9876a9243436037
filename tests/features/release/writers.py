"""Concurrent writers that tolerate no error beyond the driver's own retry.

They use the Node.js driver. PyMongo sends a write as non-retryable if another thread has just seen the server fail.
"""

from contextlib import contextmanager
from pathlib import Path
from subprocess import PIPE
from urllib.parse import urlencode

from harness.programs import Programs


@contextmanager
def strict_writers(count, members, password, **options):
    """Yields a function that waits for a write of each writer."""
    uri = f"mongodb://root:{password}@{','.join(it.address for it in members)}/?{urlencode({'replicaSet': 'rs0', **options})}"
    with Programs() as programs:
        process = programs.spawn(["node", Path(__file__).with_suffix(".js"), uri, str(count)], stdin=PIPE, stdout=PIPE, bufsize=0)

        def wait_for_writes():
            process.stdin.write(b"\n")
            assert process.stdout.readline(), "a write failed"

        wait_for_writes()
        yield wait_for_writes
        process.stdin.close()
        assert process.wait(120) == 0
