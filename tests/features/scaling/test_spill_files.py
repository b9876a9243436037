"""The temporary files of queries are limited in total, and shrink as cursors are read."""

import pytest
from monitored_server import MIB, Document, ObservedServer
from pymongo.command_cursor import CommandCursor
from pymongo.errors import OperationFailure

OUT_OF_DISK_SPACE = 14031


def disk_bytes(server: ObservedServer) -> int:
    return sum(file.st_blocks * 512 for file in server.process.data_files("_tmp/*").values())


def sorted_cursor(server: ObservedServer) -> CommandCursor[Document]:
    """Sorts 120 MB, which does not fit into the memory of one stage."""
    rows = [{"$set": {"n": {"$range": [0, 1200]}}}, {"$unwind": "$n"}]
    return server.db.c.aggregate([*rows, {"$sort": {"n": -1}}], batchSize=10)


def test_spill_files_are_limited_and_released() -> None:
    # One database may use three quarters of the limit, which is 256 MiB.
    with ObservedServer("--spillGB", "0.3333") as server:
        server.db.c.insert_one({"a": "x" * 100_000})
        first, second = sorted_cursor(server), sorted_cursor(server)
        assert disk_bytes(server) > 200 * MIB
        with pytest.raises(OperationFailure) as rejection:
            sorted_cursor(server)
        assert rejection.value.code == OUT_OF_DISK_SPACE
        assert disk_bytes(server) < 256 * MIB

        assert [next(first)["n"] for _ in range(1100)] == list(range(1199, 99, -1))
        assert disk_bytes(server) < 140 * MIB
        third = sorted_cursor(server)
        assert [row["n"] for row in first] == list(range(99, -1, -1))
        second.close()
        third.close()
        assert disk_bytes(server) == 0
