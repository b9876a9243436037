"""The clients of the soak test. Each is a generator that checks its own invariants, and keeps its data at a fixed size.

A client yields the seconds to pause after a step, or None if it has made no progress.
"""

import itertools
import os
import random
from contextlib import suppress
from datetime import datetime, timedelta

from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern

from harness.scaling_requests import EXPLOSIVE, INTERRUPTIBLE
from harness.waiting import eventually

SEED = int(os.environ.get("QUIRE_SEED", 1))
ACCOUNTS, ARTICLES, ARCHIVED = 20, 2000, 5000


def seeded(name):
    """Returns the generator of one thread, so that its choices do not depend on the scheduling of the others."""
    return random.Random(f"{SEED} {name}")


def retry(operation):
    """Repeats an idempotent operation until it succeeds."""
    results = []
    eventually(lambda: results.append(operation()) or True, "an operation")
    return results[0]


def prepare(client):
    shop = client.shop
    shop.accounts.insert_many({"_id": n, "balance": 0} for n in range(ACCOUNTS))
    shop.archive.insert_many({"_id": n, "payload": random.Random(n).randbytes(8000)} for n in range(ARCHIVED))
    shop.progress.insert_one({"_id": "transfers", "n": -1})
    shop.create_collection("series", timeseries={"timeField": "t", "metaField": "batch"})
    vector = {"type": "vector", "path": "v", "numDimensions": 8, "similarity": "euclidean"}
    shop.create_collection("articles").create_search_index({"definition": {"mappings": {"dynamic": True}}})
    shop.articles.create_search_index({"name": "v", "type": "vectorSearch", "definition": {"fields": [vector]}})
    client.admin.command("createUser", "hostile", pwd="secret", roles=[{"role": "readWrite", "db": "scaling"}])


def transactions(shop):
    rng = seeded("transactions")
    balances = [0] * ACCOUNTS

    def transfer():
        with shop.client.start_session() as session, session.start_transaction(ReadConcern("snapshot")):
            if shop.progress.update_one({"n": n - 1}, {"$set": {"n": n}}, session=session).matched_count:
                for account, amount in changes:
                    shop.accounts.update_one({"_id": account}, {"$inc": {"balance": amount}}, session=session)
            return [it["balance"] for it in shop.accounts.find(session=session)]

    for n in itertools.count():
        changes = list(zip(rng.sample(range(ACCOUNTS), 2), (n, -n)))
        for account, amount in changes:
            balances[account] += amount
        assert retry(transfer) == balances
        yield 0.2


def change_stream(shop):
    """Sees each transfer once, in order."""
    token = last = None
    while True:
        with suppress(PyMongoError), shop.progress.watch(resume_after=token) as stream:
            while True:
                if event := stream.try_next():
                    token, n = event["_id"], event["updateDescription"]["updatedFields"]["n"]
                    assert last in (None, n - 1)
                    last = n
                yield 0 if event else None
        retry(lambda: shop.progress.watch(resume_after=token).close())


def time_series(shop):
    with shop.client.start_session() as session:
        for n in itertools.count():
            batch = [{"t": datetime(2026, 1, 1) + timedelta(minutes=n, seconds=k), "batch": n, "k": k} for k in range(60)]
            retry(lambda: shop.series.insert_many(map(dict, batch), session=session))
            retry(lambda: shop.series.delete_many({"batch": {"$lt": n - 100}}))
            assert len(retry(lambda: shop.series.distinct("k", {"batch": max(0, n - 50)}, session=session))) == 60
            yield 0.5


def search(shop):
    rng = seeded("search")
    with shop.client.start_session() as session:
        for n in itertools.count():
            article = {"_id": n % ARTICLES, "text": f"word{n}", "v": [rng.random() for _ in range(8)]}
            retry(lambda: shop.articles.replace_one({"_id": article["_id"]}, article, upsert=True, session=session))
            for stage in [
                {"$search": {"text": {"path": "text", "query": article["text"]}}},
                {"$vectorSearch": {"index": "v", "path": "v", "queryVector": article["v"], "exact": True, "limit": 1}},
            ]:
                assert retry(lambda: list(shop.articles.aggregate([stage], session=session))) == [article]
            yield 0.3


def cold_data(shop):
    rng = seeded("cold_data")
    seeds = list(range(ARCHIVED))
    for seed in itertools.count(ARCHIVED):
        n, new = rng.randrange(ARCHIVED), random.Random(seed).randbytes(8000)
        old = retry(lambda: shop.archive.find_one_and_replace({"_id": n}, {"payload": new}))
        assert old["payload"] in (random.Random(seeds[n]).randbytes(8000), new)
        seeds[n] = seed
        yield 0.1


def hostile(shop):
    rng = seeded("hostile")
    own, cases = shop.client.scaling, [*INTERRUPTIBLE.values(), *(case for case, _ in EXPLOSIVE.values())]
    while case := rng.choice(cases):
        with suppress(PyMongoError):
            own.c.drop()
            own.c.insert_one(dict(case.stored(8000)))
            own.command({**case.command(8000), "maxTimeMS": 300})
        with suppress(PyMongoError):
            assert not shop.accounts.find_one(), "read without the privilege"
        yield 3
