"""OP_MSG framing, for tests that control a connection themselves."""

import struct
import zlib
from collections.abc import Mapping
from typing import Any

import bson

OP_COMPRESSED = 2012
OP_MSG = 2013
ZLIB = 2

HEADER_BYTES = 16
# The message header, the flags and the kind of the first section.
BODY_OFFSET = 21

MORE_TO_COME = 1 << 1
EXHAUST_ALLOWED = 1 << 16


def op_msg(command: Mapping[str, Any], flags: int = 0) -> bytes:
    """Returns the request that sends `command`, which must name its `$db`."""
    body = bson.encode(command)
    return struct.pack("<iiiiIB", BODY_OFFSET + len(body), 1, 0, OP_MSG, flags, 0) + body


def op_compressed(message: bytes, leading_blocks: bytes = b"") -> bytes:
    """Compresses an OP_MSG with zlib. `leading_blocks` are deflate blocks without content."""
    content = message[HEADER_BYTES:]
    stream = zlib.compress(content)
    payload = struct.pack("<iiB", OP_MSG, len(content), ZLIB) + stream[:2] + leading_blocks + stream[2:]
    return struct.pack("<iiii", HEADER_BYTES + len(payload), 1, 0, OP_COMPRESSED) + payload
