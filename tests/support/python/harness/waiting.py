"""Polls for a condition, so that tests need no fixed sleeps."""

import time
from collections.abc import Callable

from pymongo.errors import PyMongoError

# Seconds to wait for a start, an election or a copy. It only detects a hang, so it allows for a busy machine.
TIMEOUT = 180.0


def until[Value](condition: Callable[[], Value], what: str, timeout: float = 10.0) -> Value:
    """Returns the condition's first true value."""
    deadline = time.monotonic() + timeout
    while True:
        value = condition()
        if value:
            return value
        assert time.monotonic() < deadline, f"timed out after {timeout} s waiting for {what}"
        time.sleep(0.02)


def eventually[Value](condition: Callable[[], Value], what: str) -> Value:
    """Like `until`, but also waits through the errors that elections and restarts cause."""

    def attempt() -> Value | None:
        try:
            return condition()
        except PyMongoError:
            return None

    return until(attempt, what, TIMEOUT)
