"""Expanded change events equal mongod's, so that a follower can reproduce every DDL command."""

from typing import Any

import ddl
from conftest import Servers

from harness.replica_set import ReplicaSet

COMMANDS = ddl.CREATE + ddl.MODIFY + ddl.NOT_REPLAYABLE + ddl.DROP
VARIABLE = ("_id", "clusterTime", "wallTime", "collectionUUID", "uuid", "dropTarget")


def normalized(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    return {
        name: "present" if name in VARIABLE else normalized(field) for name, field in value.items()
    }


def events_by_command(cluster: ReplicaSet) -> list[list[dict[str, Any]]]:
    database = cluster.direct(cluster.members[0]).events
    database.create_collection("separator")
    found: list[list[dict[str, Any]]] = [[]]
    with database.watch(show_expanded_events=True) as stream:
        for command in COMMANDS:
            ddl.run(database, command)
            database.separator.insert_one({})
        while len(found) <= len(COMMANDS):
            event = stream.next()
            if event["ns"]["coll"] == "separator":
                found.append([])
            else:
                found[-1].append(normalized(event))
    return found[:-1]


def test_ddl_events_match_mongod(servers: Servers) -> None:
    expected, actual = (
        events_by_command(servers(product, "source")) for product in ("mongod", "quire")
    )
    differences = [
        f"{c}\n  mongod: {e}\n  quire:  {a}"
        for c, e, a in zip(COMMANDS, expected, actual)
        if e != a
    ]
    assert not differences, "\n".join(differences)
