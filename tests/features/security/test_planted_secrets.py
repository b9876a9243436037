"""Restricted users send generated commands. No reply or log line may contain a secret, and no protected data may change.

SECURITY_SEED and SECURITY_COMMANDS (per user) select other or longer runs.
"""

import os
from collections.abc import Iterator

import pytest
from deployment import USERS, Deployment, Document, secret
from generator import Generator
from pymongo.client_session import ClientSession

pytestmark = pytest.mark.tier2

SEED = int(os.environ.get("SECURITY_SEED", "1"))
COMMANDS = int(os.environ.get("SECURITY_COMMANDS", "3000"))
RESET_EVERY = 150
INTERNAL_ERROR = 1

# Commands that store their results, or a way to them, in a collection of the user.
STORING = ("$out", "$merge", "viewOn", "mapReduce", "toCollection", "renameCollection")


def replies(session: ClientSession, database: str, command: Document) -> Iterator[Document]:
    """The reply to a command and to the first `getMore`s of its cursor."""
    db = session.client[database]
    reply = db.command(command, check=False, session=session)
    yield reply
    for _ in range(2):
        cursor = reply.get("cursor", {})
        if not cursor.get("id"):
            return
        name = cursor["ns"].split(".", 1)[1]
        waits = {"maxTimeMS": 1} if "postBatchResumeToken" in cursor else {}
        reply = db.command("getMore", cursor["id"], collection=name, check=False, session=session, **waits)
        yield reply
    db.command("killCursors", name, cursors=[cursor["id"]], check=False, session=session)


def test_an_administrator_finds_every_secret(deployment: Deployment) -> None:
    """Guards the other tests against secrets that are not where they search."""
    root, deployment_wide = deployment.root, deployment.root.admin.aggregate
    changes = root.app.secret.watch(start_at_operation_time=deployment.started_at, full_document_before_change="whenAvailable")
    with changes:
        deletion = next(change for change in changes if change["operationType"] == "delete")
    for location, documents in {
        "collection": root.app.hidden_view.find(),
        "view_source": root.app.hidden_from_role.find(),
        "series": root.app["system.buckets.series"].find(),
        "definition": root.app.list_collections(),
        "dropbox": root.app.dropbox.find(),
        "preimage": [deletion],
        "oplog": root.local["oplog.rs"].find(),
        "user": root.admin["system.users"].find(),
        "profiler": root.app["system.profile"].find(),
        "cursor": deployment_wide([{"$currentOp": {"allUsers": True, "idleCursors": True}}]),
        "query_shape": deployment_wide([{"$queryStats": {}}]),
    }.items():
        assert secret(location) in deployment.secrets_in(list(documents))
    assert deployment.secrets_in(root.admin["system.users"].find_one({"user": "root"})), "credentials"


@pytest.mark.parametrize("user", USERS)
def test_generated_commands_reveal_and_change_nothing(deployment: Deployment, user: str) -> None:
    generator = Generator(SEED, user, deployment.cursor_ids, deployment.started_at)
    state, positions = deployment.protected_state(), deployment.log_positions()
    sessions = [deployment.client(user, member).start_session(causal_consistency=False) for member in deployment.members]
    failures, succeeded = [], 0
    for number in range(COMMANDS):
        if number % RESET_EVERY == 0:
            deployment.reset_writable()
        database, command = generator.command()
        member = generator.pick(0, 0, 1)
        received = list(replies(sessions[member], database, command))
        succeeded += received[0]["ok"] == 1
        if received[0]["ok"] and any(word in repr(command) for word in STORING):
            for name in ("mine", "scratch", "own_view"):
                received += replies(sessions[0], generator.home, {"find": name})
        found = deployment.secrets_in(received)
        errors = [reply["errmsg"] for reply in received if reply.get("code") == INTERNAL_ERROR]
        if found or errors:
            failures.append(f"{sorted(found) or errors} from member {member}, {database}: {command}")
            deployment.reset_writable()
    assert not failures, f"{len(failures)} with seed {SEED}; the shortest:\n" + "\n".join(sorted(failures, key=len)[:10])
    assert deployment.protected_state() == state
    for member, start, end in zip(deployment.members, positions, deployment.log_positions()):
        assert end > start
        assert not [line for line in member.lines[start:end] if deployment.secrets_in(line)][:3]
    assert succeeded > COMMANDS // 50, "the generator no longer gets past the first check"


def test_no_log_line_contains_credentials(deployment: Deployment) -> None:
    deployment.log_positions()
    for member in deployment.members:
        found = deployment.secrets_in("\n".join(member.lines))
        assert not {text for text in found if not text.startswith(secret(""))}
