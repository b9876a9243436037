"""OP_MSG framing, for tests that control a connection themselves."""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Any

import bson

OP_MSG = 2013
# The message header, the flags and the kind of the first section.
BODY_OFFSET = 21


def op_msg(command: Mapping[str, Any]) -> bytes:
    """Returns the request that sends `command`, which must name its `$db`."""
    body = bson.encode(command)
    return struct.pack("<iiiiIB", BODY_OFFSET + len(body), 1, 0, OP_MSG, 0, 0) + body
