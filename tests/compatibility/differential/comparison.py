"""Runs a sequence on mongod and on Quire, and reports the first difference.

Compared are: each reply, the documents of a collection after each write to it, and at the end the
catalog, all documents (on Quire's primary and on a secondary), and the change events.
"""

import itertools
import time
from collections import Counter
from collections.abc import Sequence
from typing import Any

from canonical import canonical, sort_fields
from change_events import histories
from deployments import Deployment
from steps import SERIES, VIEW, Command, Document, Expire, Restart, Step, Transaction

DUPLICATE_KEY = 11000
PARALLEL_ARRAYS = 171

# The error codes that drivers and libraries branch on. All other errors count as the same.
SIGNIFICANT_CODES = {26, 27, 48, 85, 86, 112, 121, 251, DUPLICATE_KEY}

RESULT_FIELDS = ("n", "nModified", "upserted", "lastErrorObject", "value", "numIndexesAfter")
WRITES = ("insert", "update", "delete", "findAndModify")


class Difference(AssertionError):
    def __init__(self, subject: str, expected: Any, actual: Any) -> None:
        self.subject = subject
        if isinstance(expected, list) and isinstance(actual, list):
            missing, extra = (
                Counter(expected) - Counter(actual),
                Counter(actual) - Counter(expected),
            )
            if missing or extra:
                expected, actual = list(missing.elements()), list(extra.elements())
        super().__init__(f"{subject}\n  mongod: {expected}\n  quire:  {actual}")


class TransientConflict(Difference):
    """mongod aborted a transaction that conflicted with its own threads, such as a finishing index build."""


class UndefinedState(Exception):
    """The servers may rightly hold different data now, so the sequence ends without a verdict."""


def error_codes(reply: Document) -> list[int]:
    return (
        [error["code"] for error in reply.get("writeErrors", [])]
        if reply["ok"]
        else [reply["code"]]
    )


def has_field_order(body: Document) -> bool:
    """Whether MongoDB defines the order of fields in the result.

    A time series stores fields by column. In a pipeline, the position of a field that one stage removes and
    another sets again depends on the optimizer.
    """
    collection = next(iter(body.values()))
    stages = [next(iter(stage)) for stage in body.get("pipeline", [])]
    reshaping = [name for name in stages if name not in ("$match", "$sort", "$skip", "$limit")]
    return collection != SERIES and len(reshaping) + (collection == VIEW) <= 1


def outcome(command: Command, reply: Document) -> list[str]:
    """Reduces a reply to the part that MongoDB defines."""
    if command.partial and error_codes(reply):
        return ["error"]
    # If a document violates two indexes, either may report it.
    codes = [DUPLICATE_KEY if code == PARALLEL_ARRAYS else code for code in error_codes(reply)]
    lines = [f"error {code}" if code in SIGNIFICANT_CODES else "error" for code in codes]
    lines += [f"failed at {error['index']}" for error in reply.get("writeErrors", [])]
    lines += [f"{name}: {canonical(reply[name])}" for name in RESULT_FIELDS if name in reply]
    items = reply.get("documents", reply.get("values", []))
    if "listIndexes" in command.body:
        items = [dict(sorted(index.items())) for index in items]
    elif not has_field_order(command.body):
        items = sort_fields(items)
    texts = [canonical(item, merges_numbers=command.merges_numbers) for item in items]
    return lines + (texts if command.ordered else sorted(texts))


class Comparison:
    def __init__(self, mongod: Deployment, quire: Deployment) -> None:
        self.both = (mongod, quire)
        self.names = (f"differential{number}" for number in itertools.count())
        self.database = next(self.names)
        # The number of sequences that ended early, without a verdict.
        self.inconclusive = 0

    def check(self, steps: Sequence[Step]) -> None:
        """Runs the steps in a new database. Raises `Difference`."""
        self.database = next(self.names)
        starts = [server.mark(self.database, "start") for server in self.both]
        try:
            for step in steps:
                self.run_step(step)
            self.compare_database()
            events = [server.events(self.database, at) for server, at in zip(self.both, starts)]
            expect_equal("change events", *map(histories, events))
        except UndefinedState:
            self.inconclusive += 1
        finally:
            for server in self.both:
                server.run(self.database, {"dropDatabase": 1})

    def run_step(self, step: Step) -> None:
        match step:
            case Command():
                failed = self.compare(step)
                if (name := written_collection(step.body)) is not None:
                    # mongod creates a missing collection even for an upsert that fails. Quire does not.
                    if failed and "upsert" in str(step):
                        for server in self.both:
                            server.run(self.database, {"create": name})
                    self.compare_documents(name, may_differ=failed and step.partial)
            case Transaction():
                self.run_transaction(step)
            case Restart():
                for server in self.both:
                    server.restart(crash=step.crash)
                self.compare_database()
            case Expire():
                for server in self.both:
                    server.expire()
                self.compare_database()

    def run_transaction(self, transaction: Transaction) -> None:
        """Retries on both servers after a transient error of mongod, as a driver would."""
        for pause in (0.01, 0.1, 1, 5):
            try:
                return self.attempt_transaction(transaction)
            except TransientConflict:
                time.sleep(pause)
        self.attempt_transaction(transaction)

    def attempt_transaction(self, transaction: Transaction) -> None:
        mongod, quire = self.both
        with mongod.primary.start_session() as first, quire.primary.start_session() as second:
            sessions = (first, second)
            for session in sessions:
                session.start_transaction()
            # An error aborts the transaction, as does leaving the session.
            if any(self.compare(command, sessions) for command in transaction.commands):
                return
            written = {written_collection(command.body) for command in transaction.commands}
            names = sorted(name for name in written if name)
            for name in names:
                self.compare_documents(name)
            if transaction.commit:
                for server, session in zip(self.both, sessions):
                    session.commit_transaction()
                    server.observe(session)
        for name in names:
            self.compare_documents(name)

    def compare(self, command: Command, sessions: Sequence[Any] = (None, None)) -> bool:
        """Compares the replies to a command, and returns whether it failed."""
        replies = [
            server.run(self.database, command.body, secondary=command.secondary, session=session)
            for server, session in zip(self.both, sessions)
        ]
        expected, actual = (outcome(command, reply) for reply in replies)
        codes = [code for reply in replies for code in error_codes(reply)]
        if expected != actual:
            # Whether a multi-update passes through a duplicate key depends on the order of its writes.
            if command.partial and "update" in command.body and DUPLICATE_KEY in codes:
                raise UndefinedState
            is_transient = "TransientTransactionError" in replies[0].get("errorLabels", [])
            kind = TransientConflict if is_transient else Difference
            difference = kind(f"reply to {next(iter(command.body))}", expected, actual)
            errors = [error for reply in replies for error in reply.get("writeErrors", [reply])]
            messages = [
                f"  ({error['code']}: {error['errmsg']})" for error in errors if "code" in error
            ]
            difference.args = ("\n".join([str(difference), *messages, f"  in {command}"]),)
            raise difference
        return bool(codes)

    def compare_documents(
        self, name: str, *, may_differ: bool = False, secondary: bool = False
    ) -> None:
        read = Command({"find": name})
        replies = [
            server.run(self.database, read.body, secondary=secondary) for server in self.both
        ]
        expected, actual = (outcome(read, reply) for reply in replies)
        if may_differ and expected != actual:
            raise UndefinedState
        expect_equal(f"documents of {name}", expected, actual)

    def compare_database(self) -> None:
        # System collections show how a server stores views and time series.
        command = {"listCollections": 1, "filter": {"name": {"$not": {"$regex": r"^system\."}}}}
        listings = [server.run(self.database, command)["documents"] for server in self.both]
        shown = [
            sorted(
                canonical([entry["name"], entry["type"], dict(sorted(entry["options"].items()))])
                for entry in listing
            )
            for listing in listings
        ]
        expect_equal("catalog", *shown)
        for name in (entry["name"] for entry in listings[0]):
            self.compare(Command({"listIndexes": name}))
            self.compare_documents(name)
            self.compare_documents(name, secondary=True)


def expect_equal(subject: str, expected: Any, actual: Any) -> None:
    if expected != actual:
        raise Difference(subject, expected, actual)


def written_collection(body: Document) -> str | None:
    name, collection = next(iter(body.items()))
    if name in WRITES:
        return collection
    last = (body.get("pipeline") or [{}])[-1] if name == "aggregate" else {}
    return last.get("$out") or last.get("$merge", {}).get("into") or body.get("to")
