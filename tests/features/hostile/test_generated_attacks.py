"""A hostile tenant sends amplified requests to three members, while another tenant works.

QUIRE_LONG=1 sends every attack, and QUIRE_SEED selects another sample. QUIRE_ATTACKS=REGEX selects attacks by their description.
"""

import os
import random
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from decimal import Decimal
from statistics import median
from tempfile import TemporaryDirectory

import generator
import pytest
from attacker import Attacker, prepare
from bson import Decimal128
from generator import Attack, Example
from observers import LIMIT, TOLERATED_MIB, Bystander, memory_mib, repeating
from operands import stored

from harness.replica_set import ReplicaSet
from harness.server import Server

IS_LONG = os.environ.get("QUIRE_LONG") == "1"
SEED = int(os.environ.get("QUIRE_SEED", "1"))
SELECTION = os.environ.get("QUIRE_ATTACKS", "")

FLAGS = (*LIMIT, "--emulateVersion", "9.0")
ATTACKERS = 4
CONNECTIONS_TO_PRIMARY = 6
MAX_TIME_MILLIS = 1000
REPORT_EVERY = 200
ROUND_MAX_CPU_SECONDS = 10
INTERNAL_ERROR = 1
UNAUTHORIZED = 13
COMMAND_NOT_FOUND = 59

# These need another operator beside them, an earlier request, an unsupported feature, or privileges that the attacker lacks.
ALWAYS_REJECTED = {
    *(f"command {name}" for name in ["abortTransaction", "commitTransaction", "getMore", "saslContinue", "setIndexCommitQuorum"]),
    *(f"command {name}" for name in ["authenticate", "cleanupStructuredEncryptionData", "compactStructuredEncryptionData", "reIndex"]),
    *(f"search option {name} of search operators" for name in ["model", "query"]),
    *(f"field_filter {name}" for name in ["$maxDistance", "$minDistance", "$options"]),
    *(f"stage {name}" for name in ["$changeStreamSplitLargeEvent", "$indexStats", "$listSessions", "$querySettings", "$queryStats"]),
    *(f"Search operators {name}" for name in ["hasAncestor", "hasRoot"]),
}

EXPRESSION_TABLES = {"expression", "accumulator", "window_function"}
# Under a collation, a comparison can cost as much as its larger operand, or more.
SKEWED_ARRAYS = {
    "long string": ["z" * 1_500_000] + ["a"] * 100_000,
    "large document": [{"z": [1] * 100_000}] + [{"a": 1}] * 100_000,
    "common prefixes": ["\u0301" * 60_000 + last for last in "abcdefghij"],
    "expanding strings": ["\ufdfa" * 1000] * 2000,
}

# Comparing a decimal with an equal double is slow, and so is adding decimals of very different magnitudes.
SLOW_NUMBERS = {
    "doubles": [2.0**-48] * 20_000,
    "decimals": [Decimal128(Decimal(2.0**-48))] * 20_000,
    "different": [Decimal128(Decimal(2.0**-48))] * 19_999 + [1],
    "extremes": [Decimal128("1" * 34 + "E-6100"), Decimal128("9" * 34 + "E+6100")] * 10_000,
}
# References to a stored array multiply the work without allocating memory.
REPEATED_REFERENCES = [
    ["$different", ["$doubles"] * 400],
    [["$doubles"] * 400, "$different"],
    [["$decimals"] * 100, ["$doubles"] * 100],
    {"$concatArrays": ["$extremes"] * 50},
]

FILTER_TABLES = {"field_filter", "top_level_filter"}
STORED_FILTERS = {
    "validator": lambda condition: {"collMod": "items", "validator": condition},
    "partial index": lambda condition: {"createIndexes": "items", "indexes": [{"key": {"n": 1}, "name": "i", "partialFilterExpression": condition}]},
}
USES_OF_STORED_FILTERS = [
    {"insert": "items", "ordered": False, "documents": [{"array": [1], "text": "x"}] * 1000},
    {"update": "items", "ordered": False, "updates": [{"q": {}, "u": {"$inc": {"n": 1}}, "multi": True}] * 1000},
    {"validate": "items"},
    {"delete": "items", "deletes": [{"q": {}, "limit": 0}]},
]


@pytest.fixture(scope="module")
def examples() -> list[Example]:
    """Returns the valid examples, after checking that every entry has one."""
    chosen, rejected = [], {}
    with ReplicaSet(auth=True).start(1, *FLAGS) as cluster:
        prepare(cluster.direct(cluster.primary()), members=1)
        with closing(Attacker(cluster.members)) as attacker:
            for entry, candidates in generator.candidates().items():
                errors = [attacker.try_example(example) for example in candidates]
                valid = [example for example, error in zip(candidates, errors, strict=True) if error is None]
                chosen += generator.choose(candidates, valid)
                if valid or entry in ALWAYS_REJECTED:
                    continue

                # The attacker may not run most administrative commands, and test commands are disabled.
                is_unavailable = all(error["code"] in (UNAUTHORIZED, COMMAND_NOT_FOUND) for error in errors)
                if not (is_unavailable and candidates[0].table == "command"):
                    rejected[entry] = [error["errmsg"] for error in errors]

    assert not rejected, "these entries need a valid operand in operands.py"
    return chosen


def term(cluster: ReplicaSet) -> int:
    return cluster.admin("replSetGetStatus")["term"]


def send_attacks(attacker: Attacker, queue: Iterator[tuple[int, Attack]], observers: list[Future[None]]) -> Counter[int]:
    outcomes: Counter[int] = Counter()
    with closing(attacker):
        for number, attack in queue:
            if number % REPORT_EVERY == 0:
                print(f"Sending attack {number}", flush=True)
            outcomes.update(attacker.send(attack, MAX_TIME_MILLIS))
            assert INTERNAL_ERROR not in outcomes, str(attack)
            if any(observer.done() for observer in observers):
                print("A check failed during", attack)
                break
    return outcomes


def check_term(cluster: ReplicaSet, expected: int) -> None:
    if term(cluster) != expected:
        for member in cluster.members:
            print(member.address, *[line[:400] for line in member.lines if '"c":"COMMAND"' not in line][-30:], sep="\n")
        pytest.fail("an election occurred")


def check_memory(members: list[Server], attackers: list[Attacker]) -> None:
    used = [round(memory_mib(member)) for member in members]
    assert max(used) <= TOLERATED_MIB, "\n".join([f"{used} MiB during:", *(str(attacker.current) for attacker in attackers)])


def check_bystander(bystander: Bystander, primary: Server, attackers: list[Attacker], delays: list[float]) -> None:
    """Adds the duration of one round to `delays`. It is measured in the primary's CPU time, which a busy machine does not inflate."""
    before = primary.cpu_seconds()
    bystander.work()
    delays.append(primary.cpu_seconds() - before)
    assert delays[-1] <= ROUND_MAX_CPU_SECONDS, "\n".join(["the bystander starved during:", *(str(attacker.current) for attacker in attackers)])


@contextmanager
def audited_cluster() -> Iterator[ReplicaSet]:
    with TemporaryDirectory() as directory, ReplicaSet(auth=True) as cluster:
        audit = ["--auditDestination", "file", "--auditFormat", "JSON", "--auditPath"]
        yield cluster.initiate([cluster.server(*FLAGS, *audit, f"{directory}/{number}") for number in range(3)])


def attack_and_restart(attacks: list[Attack]) -> None:
    with audited_cluster() as cluster, cluster.client(retryReads=False, retryWrites=False) as client:
        prepare(client, members=3)
        bystander = Bystander(client.bystander)
        first_term = term(cluster)
        targets = [cluster.primary()] * CONNECTIONS_TO_PRIMARY + cluster.secondaries()
        attackers = [Attacker(targets) for _ in range(ATTACKERS)]

        print(f"{len(attacks)} attacks to send", flush=True)
        queue = enumerate(attacks, start=1)
        delays: list[float] = []
        checks = [
            lambda: check_bystander(bystander, targets[0], attackers, delays),
            lambda: check_memory(cluster.members, attackers),
            lambda: check_term(cluster, first_term),
        ]
        with ExitStack() as observing, ThreadPoolExecutor(ATTACKERS) as threads:
            observers = [observing.enter_context(repeating(check)) for check in checks]
            outcomes = sum(threads.map(lambda attacker: send_attacks(attacker, queue, observers), attackers), Counter())
        peaks = [round(memory_mib(member)) for member in cluster.members]
        print(f"{len(attacks)} attacks, replies {outcomes.most_common(6)}, peaks {peaks} MiB")
        print(f"{len(delays)} rounds of the bystander, median {median(delays):.2f} s, longest {max(delays):.2f} s of CPU time")
        check_memory(cluster.members, attackers)
        check_term(cluster, first_term)

        # A kill makes the members replay their logs, and rebuild everything that derives from the data.
        cluster.forget_clients()
        for member in cluster.members:
            member.kill()
        for member in cluster.members:
            member.start()
        cluster.wait_until_healthy()
        bystander.items = cluster.direct(cluster.primary()).bystander.items
        bystander.work()
        check_memory(cluster.members, [])


def shuffled_attacks(examples: list[Example]) -> list[Attack]:
    attacks = [attack for example in examples for attack in generator.attacks(example) if re.search(SELECTION, str(attack))]
    random.Random(SEED).shuffle(attacks)
    return attacks


def test_sample_of_attacks(examples: list[Example]) -> None:
    attack_and_restart(shuffled_attacks(examples)[:80])


@pytest.mark.tier2
def test_attacks_on_every_entry(examples: list[Example]) -> None:
    attacks = shuffled_attacks(examples)
    one_for_each_entry = {attack.example.entry: attack for attack in attacks}
    attack_and_restart(attacks if IS_LONG else list(one_for_each_entry.values()))


@pytest.mark.tier2
@pytest.mark.parametrize("array", SKEWED_ARRAYS)
def test_every_operator_on_arrays_under_a_collation(examples: list[Example], array: str) -> None:
    source = {"$documents": [stored(2) | {"array": SKEWED_ARRAYS[array]}]}
    options = {"aggregate": 1, "collation": {"locale": "en"}, "maxTimeMS": 100}
    reading = [example for example in examples if example.table in EXPRESSION_TABLES and "$array" in str(example.operand)]
    assert len(reading) > 30

    # The server's teardown fails after a stall.
    with Server(*FLAGS) as server, server.client() as client:
        for example in reading:
            command = example.build("", example.operand) | options
            command["pipeline"].insert(0, source)
            assert client.hostile.command(command, check=False).get("code") != INTERNAL_ERROR, example.entry
        assert memory_mib(server) <= TOLERATED_MIB


@pytest.mark.tier2
def test_every_operator_on_slow_numbers(examples: list[Example]) -> None:
    one_for_each_entry = {example.entry: example for example in examples if example.table in EXPRESSION_TABLES}

    # The server's teardown fails after a stall.
    with Server("--memoryLimitGB=2", "--emulateVersion", "9.0") as server, server.client() as client:
        client.hostile.items.insert_one(stored(2) | SLOW_NUMBERS)
        for example in one_for_each_entry.values():
            for operand in REPEATED_REFERENCES:
                command = example.build("items", operand) | {"maxTimeMS": 300}
                assert client.hostile.command(command, check=False).get("code") != INTERNAL_ERROR, example.entry


@pytest.mark.tier2
@pytest.mark.parametrize("definition", STORED_FILTERS)
def test_writes_under_stored_filters(examples: list[Example], definition: str) -> None:
    """A short write evaluates the collection's filters for each of its documents."""
    attacks = shuffled_attacks([example for example in examples if example.table in FILTER_TABLES])
    one_for_each_entry = {attack.example.entry: attack for attack in attacks}

    accepted = 0
    with Server(*FLAGS) as server, server.client() as client:
        for attack in attacks if IS_LONG else one_for_each_entry.values():
            client.hostile.items.drop()
            client.hostile.items.insert_many({"array": [1], "text": "x"} for _ in range(1000))
            define = STORED_FILTERS[definition](attack.command("items")["filter"])
            if not client.hostile.command(define | {"maxTimeMS": MAX_TIME_MILLIS}, check=False)["ok"]:
                continue

            accepted += 1
            for command in USES_OF_STORED_FILTERS:
                reply = client.hostile.command(command | {"maxTimeMS": 50}, check=False)
                assert reply.get("code") != INTERNAL_ERROR, str(attack)
        assert memory_mib(server) <= TOLERATED_MIB
    assert accepted
