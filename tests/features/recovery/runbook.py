"""Links the sections of the operations and security chapters to the tests that execute them."""

from collections.abc import Callable
from typing import TypeVar

Test = TypeVar("Test")


def executes(*sections: str) -> Callable[[Test], Test]:
    """Declares which sections a test follows. test_runbook_coverage.py reads these declarations from the source."""
    return lambda test: test
