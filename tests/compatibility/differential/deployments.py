"""The two replica sets under comparison, behind one interface."""

from contextlib import ExitStack
from typing import Any

from bson import CodecOptions, DatetimeConversion, Timestamp
from pymongo.client_session import ClientSession
from pymongo.errors import OperationFailure
from steps import Document

from harness.programs import mongod
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Client
from harness.waiting import TIMEOUT, until

# mongod can cut a character in half when it quotes a value in an error.
CODEC = CodecOptions(
    datetime_conversion=DatetimeConversion.DATETIME_AUTO, unicode_decode_error_handler="replace"
)


class Deployment:
    """Runs commands, and returns errors as replies."""

    primary: Client
    secondary: Client
    # The time of the latest reply, for which reads on a secondary wait.
    time = Timestamp(0, 1)
    cluster_time: Document | None = None

    def run(
        self,
        database: str,
        body: Document,
        *,
        secondary: bool = False,
        session: ClientSession | None = None,
    ) -> Document:
        """Returns the reply, with all documents of its cursor in `documents`."""
        client = self.secondary if secondary else self.primary
        if session is None:
            with client.start_session(causal_consistency=False) as own:
                return self.run(database, body, secondary=secondary, session=own)
        if client is not self.primary:
            session.advance_cluster_time(self.cluster_time)
            body = body | {"readConcern": {"afterClusterTime": self.time}}
        if "renameCollection" in body:
            names = {key: f"{database}.{body[key]}" for key in ("renameCollection", "to")}
            database, body = "admin", body | names

        def send(command: Document) -> Document:
            return client[database].command(command, session=session, codec_options=CODEC)

        try:
            reply = send(body)
            if cursor := reply.get("cursor"):
                reply["documents"] = cursor["firstBatch"]
                name = cursor["ns"].split(".", 1)[1]
                while cursor["id"]:
                    more = {"getMore": cursor["id"], "collection": name, "batchSize": 7}
                    cursor = send(more)["cursor"]
                    reply["documents"] += cursor["nextBatch"]
        except OperationFailure as failure:
            reply = dict(failure.details or {})
        self.observe(session)
        return reply

    def observe(self, session: ClientSession) -> None:
        if session.operation_time and session.operation_time > self.time:
            self.time, self.cluster_time = session.operation_time, session.cluster_time

    def mark(self, database: str, label: str) -> Timestamp:
        """Writes a marker for `events`, and returns its time."""
        reply = self.run(database, {"insert": "markers", "documents": [{"_id": label}]})
        assert reply.get("n") == 1, reply
        return reply["operationTime"]

    def events(self, database: str, start: Timestamp) -> list[Document]:
        """Returns the change events from `start` until now."""
        self.mark(database, "end")
        events = []
        options: dict[str, Any] = {
            "full_document": "whenAvailable",
            "full_document_before_change": "whenAvailable",
            "start_at_operation_time": start,
            "max_await_time_ms": 20,
        }
        with self.secondary.get_database(database, CODEC).watch(**options) as stream:

            def reached_end() -> bool:
                while event := stream.try_next():
                    if event.get("documentKey") == {"_id": "end"}:
                        return True
                    events.append(event)
                return False

            until(reached_end, "the last change event", timeout=TIMEOUT)
        return events

    def expire(self) -> None:
        raise NotImplementedError

    def restart(self, *, crash: bool) -> None:
        """Only Quire restarts."""


class MongodDeployment(Deployment):
    """A set of one member, whose TTL monitor is held at a fail point between passes."""

    HOLD_TTL = "hangTTLMonitorBetweenPasses"

    def __init__(self, cleanup: ExitStack) -> None:
        ttl = ("--setParameter", "ttlMonitorSleepSecs=1")
        cluster = cleanup.enter_context(ReplicaSet(program=mongod()))
        server = cluster.server(*TEST_COMMANDS, *ttl)
        with server.client(directConnection=True) as client:
            client.admin.command("configureFailPoint", self.HOLD_TTL, mode="alwaysOn")
        cluster.initiate([server])
        # A client that saw the server before it had a set would assume that it has no sessions.
        self.primary = self.secondary = cleanup.enter_context(server.client(directConnection=True))

    def run(self, database: str, body: Document, **options: Any) -> Document:
        # A bug in mongod: if `distinct` uses an index, it reports null for a missing field.
        if "distinct" in body:
            body = body | {"hint": {"$natural": 1}}
        return super().run(database, body, **options)

    def expire(self) -> None:
        def passes() -> int:
            return self.primary.admin.command("serverStatus")["metrics"]["ttl"]["passes"]

        before = passes()
        self.primary.admin.command("configureFailPoint", self.HOLD_TTL, mode={"skip": 1})
        until(lambda: passes() > before, "a TTL monitor pass", timeout=TIMEOUT)


class QuireDeployment(Deployment):
    """A set of three members, whose TTL monitor runs only on request."""

    def __init__(self, cleanup: ExitStack) -> None:
        ttl = ("--setParameter", "ttlMonitorEnabled=false")
        self.set = cleanup.enter_context(ReplicaSet().start(3, *TEST_COMMANDS, *ttl))
        self.clients: list[Client] = []
        cleanup.callback(self.disconnect)
        self.connect()
        # An election in the middle of a sequence would be reported as a difference, so a busy machine
        # must not cause one. `restart` starts its election explicitly.
        config = self.primary.admin.command("replSetGetConfig")["config"]
        config["version"] += 1
        config["settings"]["electionTimeoutMillis"] = 60_000
        self.primary.admin.command("replSetReconfig", config)

    def connect(self) -> None:
        self.open_clients()

        def has_primary() -> bool:
            if not any(map(is_primary, self.clients)):
                # A member whose log is behind cannot win, so the candidates take turns.
                self.clients.append(self.clients.pop(0))
                self.clients[0].admin.command("replSetStepUp", check=False)
            return any(map(is_primary, self.clients))

        until(has_primary, "a primary", timeout=TIMEOUT)
        self.set.wait_until_healthy()
        # A client that saw a member during its startup would assume that it has no sessions.
        self.open_clients()
        self.secondary, _, self.primary = sorted(self.clients, key=is_primary)

    def open_clients(self) -> None:
        self.disconnect()
        self.clients = [member.client(directConnection=True) for member in self.set.members]

    def disconnect(self) -> None:
        for client in self.clients:
            client.close()

    def expire(self) -> None:
        assert self.run("admin", {"quireExpire": 1})["ok"]

    def restart(self, *, crash: bool) -> None:
        self.disconnect()
        for member in self.set.members:
            member.kill() if crash else member.stop()
        for member in self.set.members:
            member.start()
        self.connect()


def is_primary(client: Client) -> bool:
    return client.admin.command("hello")["isWritablePrimary"]
