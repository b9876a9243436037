"""Generated queries must not examine several times as many keys or documents as on mongod.

QUIRE_QUERIES=2000   runs this many queries instead of the default
"""

import os
import random
from collections.abc import Iterator
from typing import Any

from comparison import Comparison
from deployments import Deployment, MongodDeployment
from steps import Document

DATABASE = "examined"
DOCUMENTS = 3000
QUERIES = int(os.environ.get("QUIRE_QUERIES", 400))

# Quire may examine this many times as much as mongod, plus a constant for read-ahead and seeks.
FACTOR = 3
SLACK = 150
# A fetch or a seek costs at least as much as stepping over this many keys or documents.
STEPS_PER_FETCH = 4

# The generated pipelines on which Quire is known to work more than that.
KNOWN_GAPS = [
    # The cost of an index scan ignores that a sort on its keys avoids most fetches.
    [
        {"$match": {"price": {"$gte": 185}, "owner": {"$ne": 34}}},
        {"$sort": {"price": 1, "time": 1}},
        {"$set": {"double": {"$multiply": ["$price", 2]}}},
        {"$skip": 300},
        {"$limit": 5},
    ],
    # A sort with a limit follows an index even if the filter matches almost nothing.
    [
        {"$match": {"time": 2893}},
        {"$set": {"double": {"$multiply": ["$price", 2]}}},
        {"$sort": {"_id": 1}},
        {"$skip": 300},
        {"$limit": 5},
    ],
]

# The number of values of each numeric field. `_id` and `time` are unique.
VALUES = {
    "_id": DOCUMENTS,
    "time": DOCUMENTS,
    "kind": 6,
    "owner": 40,
    "price": 500,
    "tags": 30,
    "optional": 20,
    "unindexed": 10,
}
INDEXES: list[Document] = [
    {"key": {"kind": 1, "time": -1}},
    {"key": {"owner": 1, "price": 1, "time": 1}},
    {"key": {"price": 1}},
    {"key": {"tags": 1, "time": 1}},
    {"key": {"name": 1}},
    {"key": {"optional": 1}, "sparse": True},
    {"key": {"text": "text"}},
]
SORTS = [["time"], ["_id"], ["price", "time"], ["kind", "time"], ["owner", "price", "time"]]
WORDS = ["apple", "bread", "cheese", "dates", "eggs", "flour", "grapes", "honey"]


def documents() -> Iterator[Document]:
    rng = random.Random(0)
    for number, time in enumerate(rng.sample(range(DOCUMENTS), DOCUMENTS)):
        document: Document = {field: rng.randrange(count) for field, count in VALUES.items()}
        if rng.random() < 0.8:
            del document["optional"]
        yield document | {
            "_id": number,
            "time": time,
            "tags": rng.sample(range(VALUES["tags"]), rng.randint(1, 3)),
            "name": f"{rng.choice(WORDS)}{rng.randrange(100)}",
            "text": " ".join(rng.choices(WORDS, k=rng.randint(1, 9))),
        }


def predicate(rng: random.Random) -> Document:
    field = rng.choice([*VALUES, "name"])
    if field == "name":
        return {field: {"$regex": rng.choice(["^apple1", "^eggs", "s77", "y5$"])}}
    count = VALUES[field]
    value = rng.randrange(count)
    conditions: list[Any] = [
        value,
        value,
        {"$in": rng.sample(range(count), 3)},
        {"$gte": value},
        {"$gte": value, "$lte": value + count // 20},
        {"$ne": value},
        {"$mod": [7, 0]},
        {"$exists": rng.random() < 0.5},
        None,
    ]
    return {field: rng.choice(conditions)}


def conjunction(rng: random.Random) -> Document:
    query: Document = {}
    for _ in range(rng.choice([0, 1, 1, 1, 2, 2])):
        query |= predicate(rng)
    if rng.random() < 0.1:
        query["$or"] = [predicate(rng), predicate(rng)]
    return query


def total_order(rng: random.Random) -> Document:
    direction = rng.choice([1, -1])
    fields = rng.choice(SORTS)
    # The index on `kind` has a descending second field.
    return {field: -direction if field == "kind" else direction for field in fields}


def find(rng: random.Random) -> Document:
    command = {"find": "c", "filter": conjunction(rng), "sort": total_order(rng), "limit": 5}
    if rng.random() < 0.3:
        command["skip"] = rng.choice([20, 400])
    if rng.random() < 0.3:
        command["projection"] = {"_id": 0, "time": 1}
    return command


def aggregate(*stages: Document) -> Document:
    return {"aggregate": "c", "pipeline": list(stages), "cursor": {"batchSize": DOCUMENTS}}


def group(rng: random.Random) -> Document:
    order = total_order(rng)
    key = f"${rng.choice([next(iter(order)), 'kind', 'owner'])}"
    stages = rng.choice(
        [
            [{"$group": {"_id": key}}],
            [{"$group": {"_id": key, "value": {rng.choice(["$min", "$max"]): "$time"}}}],
            [{"$group": {"_id": key, "value": {"$top": {"sortBy": order, "output": "$name"}}}}],
            [{"$sort": order}, {"$group": {"_id": key, "value": {"$first": "$name"}}}],
            [{"$sort": order}, {"$group": {"_id": key, "value": {"$last": "$time"}}}],
        ]
    )
    return aggregate({"$match": conjunction(rng)}, *stages, {"$sort": {"_id": 1}}, {"$limit": 50})


def page(rng: random.Random) -> Document:
    stages = [{"$sort": total_order(rng)}, {"$skip": rng.choice([0, 300])}, {"$limit": 5}]
    stages.insert(rng.randrange(4), {"$set": {"double": {"$multiply": ["$price", 2]}}})
    return aggregate({"$match": conjunction(rng)}, *stages)


def count(rng: random.Random) -> Document:
    return {"count": "c", "query": conjunction(rng)}


def distinct(rng: random.Random) -> Document:
    key = rng.choice(["kind", "owner", "price", "tags", "optional"])
    return {"distinct": "c", "key": key, "query": conjunction(rng)}


def search(rng: random.Random) -> Document:
    score = {"score": {"$meta": "textScore"}}
    query = conjunction(rng) | {"$text": {"$search": " ".join(rng.sample(WORDS, rng.randint(1, 3)))}}
    # The order in which the scores of several terms are added affects the last digit.
    rounded = {"$project": {"_id": 0, "score": {"$round": [score["score"], 9]}}}
    return aggregate({"$match": query}, {"$sort": score}, {"$limit": 10}, rounded)


def sample(rng: random.Random) -> Document:
    return aggregate({"$sample": {"size": rng.choice([1, 10, 40])}}, {"$count": "sampled"})


GENERATORS = [find] * 8 + [group] * 4 + [page, count, count, distinct, distinct, search, sample]


def load(deployment: Deployment) -> None:
    indexes = [index | {"name": "_".join(index["key"])} for index in INDEXES]
    for command in (
        {"dropDatabase": 1},
        {"createIndexes": "c", "indexes": indexes},
        {"insert": "c", "documents": list(documents())},
    ):
        reply = deployment.run(DATABASE, command)
        assert reply["ok"] and "writeErrors" not in reply, reply


def result(deployment: Deployment, command: Document) -> Any:
    reply = deployment.run(DATABASE, command)
    assert reply["ok"], (command, reply)
    return [reply.get(name) for name in ("documents", "n", "values")]


def work(deployment: Deployment, command: Document) -> tuple[float, str]:
    """Returns the cost of a command in fetched documents, and the counts behind it."""
    reply = deployment.run(DATABASE, {"explain": command, "verbosity": "executionStats"})
    explained = reply["stages"][0]["$cursor"] if "stages" in reply else reply
    stats = explained["executionStats"]
    keys, fetched = stats["totalKeysExamined"], stats["totalDocsExamined"]
    plan = str(explained["queryPlanner"]["winningPlan"])
    if "COLLSCAN" in plan:
        cost = fetched / STEPS_PER_FETCH
    elif "DISTINCT_SCAN" in plan and isinstance(deployment, MongodDeployment):
        # mongod seeks to every key, where Quire steps over short runs.
        cost = keys + fetched
    else:
        cost = keys / STEPS_PER_FETCH + fetched
    return cost, f"{keys} keys and {fetched} documents"


def test_work_is_comparable_to_mongod(comparison: Comparison) -> None:
    mongod, quire = comparison.both
    load(mongod)
    load(quire)
    # Estimates are coarser for data files than for memory, so a checkpoint must not decide the result.
    assert quire.run(DATABASE, {"compact": "c", "force": True})["ok"]
    rng = random.Random(1)
    failures = []
    for _ in range(QUERIES):
        command = rng.choice(GENERATORS)(rng)
        if result(quire, command) != result(mongod, command):
            failures.append(f"different results: {command}")
        (allowed, expected), (cost, actual) = work(mongod, command), work(quire, command)
        if cost > FACTOR * allowed + SLACK and command.get("pipeline") not in KNOWN_GAPS:
            failures.append(f"{actual} against {expected}: {command}")
    assert not failures, "\n".join(failures)
