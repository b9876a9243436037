"""`make bench WORKLOAD=search`: Quire beside PostgreSQL with pgvector, each with one client. Requires Debian's wordnet-base.

QUIRE_VECTORS, QUIRE_TEXTS and QUIRE_QUERIES set the sizes. The first run with a number of vectors computes their embeddings.
Rates include the time in the Python driver; server CPU time does not.
"""

import ctypes
import os
import random
import re
import struct
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import corpus
import numpy as np
import pytest
from bson.binary import Binary, BinaryVectorDtype
from postgres import running_postgres
from psycopg import Connection
from psycopg.adapt import Dumper
from psycopg.pq import Format
from pymongo.collection import Collection
from pymongo.database import Database

from harness.server import Server

VECTORS = int(os.environ.get("QUIRE_VECTORS", 20_000))
TEXTS = int(os.environ.get("QUIRE_TEXTS", 0)) or None
QUERIES = int(os.environ.get("QUIRE_QUERIES", 200))
LIMIT = 10
RECALL = 0.99
CANDIDATES = (10, 15, 20, 30, 40, 50, 60, 80, 100, 150, 200, 300, 500, 1000)
CATEGORIES = 10
BATCH = 1000
SECONDS = 2


class VectorDumper(Dumper):
    """pgvector's binary format, so that neither server parses decimal numbers."""

    format = Format.BINARY

    def dump(self, vector: np.ndarray) -> bytes:
        return struct.pack(">HH", len(vector), 0) + vector.astype(">f4").tobytes()


@pytest.fixture(scope="module")
def postgres() -> Iterator[Connection]:
    with running_postgres() as connection:
        connection.adapters.register_dumper(np.ndarray, VectorDumper)
        yield connection


def cpu_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


def measure(label: str, pid: int, search: Callable, queries: Sequence) -> tuple[float, float]:
    """Returns queries per second of elapsed time and of server CPU time."""
    count, started, cpu_before = 0, time.monotonic(), cpu_seconds(pid)
    while (seconds := time.monotonic() - started) < SECONDS:
        for query in queries:
            search(query)
        count += len(queries)
    cpu = cpu_seconds(pid) - cpu_before
    print(f"  {label:56} {count / seconds:6.0f} queries/s {cpu / count * 1e6:7.0f} µs of CPU per query")
    return count / seconds, count / cpu


def measure_at_recall(label: str, pid: int, searcher: Callable, queries: Sequence, nearest: np.ndarray) -> tuple[float, float]:
    """Measures `searcher(candidates)` with the fewest candidates that reach RECALL."""
    for candidates in CANDIDATES:
        search = searcher(candidates)
        recall = sum(len(set(search(query)) & set(ids)) for query, ids in zip(queries, nearest)) / nearest.size
        if recall >= RECALL:
            return measure(f"{label}, {candidates} candidates, recall {recall:.3f}", pid, search, queries)
    pytest.fail(f"{label}: recall is {recall:.3f} with {candidates} candidates, expected {RECALL}")


def compare(quire: tuple[float, float], baseline: tuple[float, float]) -> None:
    print(f"  Quire / PostgreSQL: {quire[0] / baseline[0]:.2f} in queries/s, {quire[1] / baseline[1]:.2f} in queries per CPU second")


def insert_rate(collection: Collection, documents: list[dict]) -> float:
    started = time.monotonic()
    for first in range(0, len(documents), BATCH):
        collection.insert_many(documents[first : first + BATCH])
    return len(documents) / (time.monotonic() - started)


def load_quire(server: Server, db: Database, index: dict, documents: list[dict]) -> None:
    """Fills `db.indexed` and waits for the background merges, which build the graphs."""
    plain = insert_rate(db.create_collection("plain"), documents)
    db.plain.drop()
    db.create_collection("indexed").create_search_index(index)
    started = time.monotonic()
    indexed = insert_rate(db.indexed, documents)
    print(f"  Quire inserts: {indexed:.0f}/s indexed, {plain:.0f}/s plain, ratio {indexed / plain:.2f}")
    while True:
        [status] = db.indexed.list_search_indexes()
        detail, seconds = status["statusDetail"][0], time.monotonic() - started
        assert status["status"] != "FAILED" and seconds < 60 + len(documents) / 100, status
        if detail["documents"] == len(documents) and not detail["merging"]:
            break
        time.sleep(0.1)
    resident = int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{server.pid}/status").read_text())[1]) >> 10
    size = detail["indexBytes"] / len(documents)
    print(f"  Quire index: {seconds:.1f} s, {size:.0f} bytes per document, {detail['segments']} segments; server RSS {resident} MiB")


def load_postgres(postgres: Connection, columns: str, index: str, rows: list[tuple]) -> None:
    postgres.execute(f"DROP TABLE IF EXISTS items; CREATE TABLE items ({columns})")
    started = time.monotonic()
    with postgres.cursor().copy("COPY items FROM STDIN") as copy:
        for row in rows:
            copy.write_row(row)
    postgres.execute(f"CREATE INDEX search ON items USING {index}")
    postgres.execute("VACUUM ANALYZE items")
    [size] = postgres.execute("SELECT pg_relation_size('search')").fetchone()
    print(f"  PostgreSQL index: {time.monotonic() - started:.1f} s, {size / len(rows):.0f} bytes per row")


def bson_vectors(vectors: np.ndarray) -> list[Binary]:
    return [Binary.from_vector(it.tolist(), BinaryVectorDtype.FLOAT32) for it in vectors]


def test_vector_search(server: Server, db: Database, postgres: Connection) -> None:
    vectors, queries = np.split(corpus.embeddings(VECTORS + QUERIES), [VECTORS])
    print(f"\n{VECTORS} vectors of {corpus.DIMENSIONS} dimensions")
    # The vectors have unit length, so both servers can use the dot product.
    fields = [
        {"type": "vector", "path": "embedding", "numDimensions": corpus.DIMENSIONS, "similarity": "dotProduct"},
        {"type": "filter", "path": "category"},
    ]
    documents = [{"_id": n, "category": n % CATEGORIES, "embedding": it} for n, it in enumerate(bson_vectors(vectors))]
    load_quire(server, db, {"type": "vectorSearch", "definition": {"fields": fields}}, documents)
    rows = [(n, n % CATEGORIES, str(it.tolist())) for n, it in enumerate(vectors)]
    index = "hnsw (embedding vector_ip_ops) WITH (m = 16, ef_construction = 100)"
    load_postgres(postgres, f"id int, category int, embedding vector({corpus.DIMENSIONS})", index, rows)

    def quire(nearest: np.ndarray, **options) -> tuple[float, float]:
        def searcher(candidates: int) -> Callable:
            stage = {"index": "default", "path": "embedding", "limit": LIMIT, "numCandidates": candidates, **options}
            return lambda query: find_ids(db, {"$vectorSearch": {**stage, "queryVector": query}})

        return measure_at_recall("Quire", server.pid, searcher, bson_vectors(queries), nearest)

    def pgvector(label: str, nearest: np.ndarray, where: str = "") -> tuple[float, float]:
        def searcher(candidates: int) -> Callable:
            postgres.execute(f"SET hnsw.ef_search = {candidates}")
            statement = f"SELECT id FROM items {where} ORDER BY embedding <#> %b LIMIT {LIMIT}"
            return lambda query: [row[0] for row in postgres.execute(statement, [query])]

        return measure_at_recall(f"PostgreSQL {label}", postgres.info.backend_pid, searcher, queries, nearest)

    print("Without a filter")
    distances = -queries @ vectors.T
    nearest = distances.argsort()[:, :LIMIT]
    compare(quire(nearest), pgvector("HNSW", nearest))

    print(f"With a filter that matches 1 in {CATEGORIES}, against the faster of two PostgreSQL plans")
    nearest = distances[:, ::CATEGORIES].argsort()[:, :LIMIT] * CATEGORIES
    postgres.execute("SET hnsw.iterative_scan = relaxed_order; SET enable_seqscan = off")
    graph = pgvector("HNSW", nearest, "WHERE category = 0")
    postgres.execute("RESET enable_seqscan; DROP INDEX search; CREATE INDEX ON items (category)")
    scan = pgvector("B-tree and sort", nearest, "WHERE category = 0")
    compare(quire(nearest, filter={"category": 0}), max(graph, scan))


def find_ids(db: Database, *stages: dict) -> list[int]:
    return [it["_id"] for it in db.indexed.aggregate([*stages, {"$project": {"_id": 1}}])]


def test_full_text_search(server: Server, db: Database, postgres: Connection) -> None:
    texts = corpus.glosses()[:TEXTS]
    print(f"\n{len(texts)} texts, with English stemming and stop words")
    definition = {"analyzer": "lucene.english", "mappings": {"fields": {"text": {"type": "string"}}}}
    load_quire(server, db, {"definition": definition}, [{"_id": n, "text": text} for n, text in enumerate(texts)])
    columns = "id int, text text, terms tsvector GENERATED ALWAYS AS (to_tsvector('english', text)) STORED"
    load_postgres(postgres, columns, "gin (terms)", list(enumerate(texts)))
    queries = [re.findall(r"\w+", text)[:4] for text in random.Random(1).choices(texts, k=QUERIES)]
    statement = f"SELECT id FROM items, to_tsquery('english', %s) query WHERE terms @@ query ORDER BY ts_rank(terms, query) DESC LIMIT {LIMIT}"

    for criteria, operator in [("any", " | "), ("all", " & ")]:

        def quire(words: list[str]) -> list:
            return find_ids(db, {"$search": {"text": {"path": "text", "query": " ".join(words), "matchCriteria": criteria}}}, {"$limit": LIMIT})

        def gin(words: list[str]) -> list:
            return postgres.execute(statement, [operator.join(words)]).fetchall()

        print(f"Top {LIMIT} that match {criteria} of four words")
        results = []
        for label, pid, search in [("Quire", server.pid, quire), ("PostgreSQL", postgres.info.backend_pid, gin)]:
            hits = np.mean([len(search(query)) for query in queries])
            assert hits > 0, label
            results.append(measure(f"{label}, {hits:.1f} results per query", pid, search, queries))
        compare(*results)
