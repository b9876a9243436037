"""Assertion helper for commands that must fail."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from pymongo.errors import OperationFailure


@contextmanager
def rejected(code: int, *parts: str) -> Iterator[pytest.ExceptionInfo[OperationFailure]]:
    """Asserts that the block fails with this code and a message that contains every part."""
    with pytest.raises(OperationFailure) as failure:
        yield failure
    assert failure.value.code == code, failure.value
    for part in parts:
        assert part in str(failure.value), f"{part!r} is not in {failure.value}"
