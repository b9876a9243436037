"""The operators and options of $search, $searchMeta and $vectorSearch."""

import json
import math
import random
import time
from contextlib import suppress
from datetime import datetime
from functools import reduce
from pathlib import Path

import pytest
from bson import Binary
from pymongo.errors import OperationFailure


def point(x, y):
    return {"type": "Point", "coordinates": [x, y]}


def square(a, b):
    return {"type": "Polygon", "coordinates": [[[a, a], [b, a], [b, b], [a, b], [a, a]]]}


def op(name, path, **options):
    return {name: {"path": path, **options}}


def text(query, path="t", **options):
    return op("text", path, query=query, **options)


def syntax(query):
    return {"queryString": {"defaultPath": "t", "query": query}}


def regex(query):
    return op("regex", "t", query=query, allowAnalyzedField=True)


# Fields that no query names. They precede the queried fields and have the same types, so reading a wrong field changes a result.
UNRELATED = {"notes": "Dark secret", "image": [9] * 8, "home": square(0, 1), "parts": [{"x": 9, "v": [9] * 8}]}


def indexed(db, documents, definition, kind="search"):
    db.c.insert_many(UNRELATED | document for document in documents)
    db.command("createSearchIndexes", "c", indexes=[{"type": kind, "definition": definition}])
    deadline = time.monotonic() + 30
    while next(db.c.list_search_indexes())["status"] != "READY":
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return db.c


def search(collection, spec, meta="searchScore", stage="$search", then=()):
    pipeline = [{stage: spec}, *then, {"$project": {"meta": {"$meta": meta}}}]
    return {it["_id"]: it["meta"] for it in collection.aggregate(pipeline)}


@pytest.fixture
def shop(db):
    db.words.insert_one({"mappingType": "equivalent", "synonyms": ["matcha", "green tea"]})
    db.words.insert_one({"mappingType": "explicit", "input": ["hot"], "synonyms": ["coffee"]})
    english = {"en": {"type": "string", "analyzer": "lucene.english"}}
    fields = {
        "t": [{"type": "string", "multi": english}, {"type": "autocomplete"}],
        "tag": {"type": "token", "normalizer": "lowercase"},
        "big": {"type": "number", "representation": "int64"},
        "at": {"type": "geo", "indexShapes": True},
        "lot": {"type": "embeddedDocuments", "dynamic": True, "storedSource": True},
        "v": {"type": "vector", "numDimensions": 2, "similarity": "cosine"},
    }
    documents = [
        {"_id": 1, "t": "Green tea leaves", "tag": "B", "n": 10, "big": 2**60, "at": point(1, 1)},
        {"_id": 2, "t": ["black tea", "cups 12"], "tag": ["a", "c"], "n": 20, "big": 2**60 + 1},
        {"_id": 3, "t": "Crème. Dark coffee", "tag": "b", "n": 100.0, "at": square(4, 8)},
        {"_id": 4, "n": None, "day": datetime(2024, 1, 2), "a": {"b": "tea"}, "v": [1, 2]},
        {"_id": 5, "lot": [{"x": 1, "y": 2}, {"x": 2, "y": 1}]},
        {"_id": 6, "lot": [{"x": 1, "y": 1}], "ok": True},
    ]
    source = {"name": "s", "analyzer": "lucene.standard", "source": {"collection": "words"}}
    options = {"synonyms": [source], "storedSource": {"include": ["a.b"]}}
    return indexed(db, documents, {"mappings": {"dynamic": True, "fields": fields}, **options})


BOTH = {"compound": {"must": [op("equals", "lot.x", value=1), op("equals", "lot.y", value=1)]}}
MATCHES = [
    (text("green tea"), [1, 2]),
    (text("green tea", matchCriteria="all"), [1]),
    (text("cofefe", fuzzy={"maxEdits": 1}), [3]),
    (text("toffee", fuzzy={"prefixLength": 1}), []),
    (text("cup", {"value": "t", "multi": "en"}), [2]),
    (text("tea", {"wildcard": "a.*"}), [4]),
    (text("hot", synonyms="s"), [3]),
    (op("phrase", "t", query="matcha leaves", synonyms="s"), [1]),
    (op("phrase", "t", query="tea cups"), []),
    (op("phrase", "t", query="tea green", slop=2), [1]),
    (op("phrase", "t", query="tea tea", slop=9), []),
    (op("autocomplete", "t", query="crem"), [3]),
    (op("autocomplete", "t", query="green te"), [1, 2]),
    (op("autocomplete", "t", query="green te", tokenOrder="sequential"), [1]),
    (op("equals", "tag", value="B"), [1, 3]),
    (op("equals", "big", value=2**60 + 1), [2]),
    (op("equals", "n", value=None), [4]),
    (op("in", "n", value=[10.0, 100]), [1, 3]),
    (op("range", "n", gt=10, lte=100), [2, 3]),
    (op("exists", "a"), [4]),
    ({"compound": {"mustNot": text("tea")}}, [3, 4, 5, 6]),
    (regex("(gre+?n|[c-d]ark)"), [1, 3]),
    (regex("<5-20>"), [2]),
    (regex(r"\d{2}"), [2]),
    (op("wildcard", "t", query="BL?c*", allowAnalyzedField=True), [2]),
    (syntax('(tea AND NOT black) OR a.b:te* "dark coffee"^2'), [1, 3, 4]),
    (syntax("t:[black TO coffee} /gr.*/"), [1, 2]),
    (syntax("+tee~1 -green"), [2]),
    ({"moreLikeThis": {"like": {"t": "black coffee"}}}, [2, 3]),
    (op("embeddedDocument", "lot", operator=BOTH), [6]),
    (BOTH, []),
    (op("geoWithin", "at", circle={"center": point(1, 2), "radius": 112_000}), [1]),
    (op("geoWithin", "at", box={"bottomLeft": point(0, 0), "topRight": point(2, 2)}), [1]),
    (op("geoWithin", "at", geometry=square(0, 9)), [1]),
    (op("geoShape", "at", relation="within", geometry=square(0, 5)), [1]),
    (op("geoShape", "at", relation="intersects", geometry=square(0, 5)), [1, 3]),
    (op("geoShape", "at", relation="disjoint", geometry=square(0, 2)), [3]),
    (op("geoShape", "at", relation="contains", geometry=square(5, 6)), [3]),
    (op("vectorSearch", "v", queryVector=[1, 1], limit=1, exact=True), [4]),
]
GAUSS = {"gauss": {"path": "n", "origin": 10, "scale": 10}}
ANY_LOT = op("exists", "lot.x", score={"boost": {"path": "lot.x"}})
MEAN = {"embedded": {"aggregate": "mean"}}
SCORES = [
    (op("near", "n", origin=10, pivot=10), {1: 1, 2: 0.5, 3: 0.1}),
    (op("near", "day", origin=datetime(2024, 1, 1), pivot=86_400_000), {4: 0.5}),
    (op("near", "at", origin=point(1, 2), pivot=111_195), {1: 0.5}),
    (text("dark", score={"constant": {"value": 7}}), {3: 7}),
    (text("dark", score={"function": {"add": [{"log": {"path": "n"}}, {"constant": 1}]}}), {3: 3}),
    (text("tea", score={"function": GAUSS}), {1: 1, 2: 0.5}),
    (op("embeddedDocument", "lot", operator=ANY_LOT), {5: 3, 6: 1}),
    (op("embeddedDocument", "lot", operator=ANY_LOT, score=MEAN), {5: 1.5, 6: 1}),
]
ERRORS = [
    ({"span": {}}, "span"),
    (op("equals", "t", value="tea"), "indexed as token"),
    ({**text("tea"), "searchAfter": "/////w=="}, "searchSequenceToken"),
    (text("a " * 2000), "too many clauses"),
    (text("a" * 2_000_000), "cannot exceed"),
    (op("phrase", "t", query="matcha " * 40, synonyms="s"), "clauses"),
    (reduce(lambda it, _: {"compound": {"must": it}}, range(60), text("a")), "nested"),
    (syntax("(" * 100_000), "nested"),
    (regex(".*a.{40}"), "too complex"),
    (regex("((a{9999}){9999}){9999}"), "too complex"),
    (regex("(" * 5000 + "a" + ")" * 5000), "too complex"),
]


def test_matches(shop):
    found = [(spec, sorted(search(shop, spec))) for spec, _ in MATCHES]
    assert [it for it in found if it not in MATCHES] == []


def test_scores(shop):
    for spec, expected in SCORES:
        assert search(shop, spec) == pytest.approx(expected, rel=1e-5), spec
        details = search(shop, {**spec, "scoreDetails": True}, "searchScoreDetails")
        assert {key: it["value"] for key, it in details.items()} == search(shop, spec)


def test_invalid_and_oversized_queries(shop):
    for spec, message in ERRORS:
        with pytest.raises(OperationFailure, match=message) as error:
            search(shop, spec)
        assert error.value.code == 8


def test_sort_and_pagination(shop):
    for order, expected in [
        (1, [4, 2, 1, 3]),
        (-1, [2, 1, 3, 4]),
        ({"order": 1, "noData": "highest"}, [2, 1, 3, 4]),
    ]:
        spec = {**op("exists", "n"), "sort": {"tag": order}}
        tokens = search(shop, spec, "searchSequenceToken")
        assert list(tokens) == expected
        for at, token in enumerate(tokens.values()):
            assert list(search(shop, {**spec, "searchAfter": token})) == expected[at + 1 :]
            assert list(search(shop, {**spec, "searchBefore": token})) == expected[:at][::-1]


def test_limit_returns_a_prefix(db):
    documents = [{"_id": n, "t": "a " * (1 + n % 7) + "b " * (n % 5)} for n in range(1500)]
    collection = indexed(db, documents, {"mappings": {"dynamic": True}})
    scores = search(collection, text("a b"))
    assert list(scores) == sorted(range(1500), key=lambda it: -scores[it])
    assert list(search(collection, text("a b"), then=[{"$limit": 60}])) == list(scores)[:60]


def test_facets(shop):
    facets = {
        "tag": {"type": "string", "path": "tag", "numBuckets": 2},
        "n": {"type": "number", "path": "n", "boundaries": [0, 50], "default": "more"},
    }
    operator = op("equals", "tag", value="b", doesNotAffect="tag")
    [meta] = shop.aggregate([{"$searchMeta": {"facet": {"operator": operator, "facets": facets}}}])
    assert meta["count"] == {"lowerBound": 2}
    buckets = [(it["_id"], it["count"]) for one in meta["facet"].values() for it in one["buckets"]]
    assert buckets == [("b", 2), ("a", 1), (0, 1), ("more", 1)]


def test_highlight_returns_the_sentence(shop):
    [passage] = search(shop, {**text("dark"), "highlight": {"path": "t"}}, "searchHighlights")[3]
    assert [tuple(it.values()) for it in passage["texts"]] == [("Dark", "hit"), (" coffee", "text")]


def test_highlight_omits_unmapped_fields(db):
    documents = [{"_id": 1, "email": "red@example.com", "title": "red shoe", "memo": ["red flag"], "title_draft": "red boot"}]
    collection = indexed(db, documents, {"mappings": {"fields": {"title": {"type": "string"}}}})

    [passage] = search(collection, {**text("red secret", "title"), "highlight": {"path": "title"}}, "searchHighlights")[1]
    assert "".join(part["value"] for part in passage["texts"]) == "red shoe"


def test_stored_source_and_scope(shop):
    scope = {"returnScope": {"path": "lot"}}
    for spec, expected in [
        (text("tea", "a.b"), {"_id": 4, "a": {"b": "tea"}}),
        ({**op("equals", "lot.x", value=2), **scope}, {"x": 2, "y": 1}),
        ({"hasRoot": {"operator": op("equals", "ok", value=True)}, **scope}, {"x": 1, "y": 1}),
    ]:
        pipeline = [{"$search": {**spec, "returnStoredSource": True}}]
        assert list(shop.aggregate(pipeline)) == [expected]


def test_ranking_equals_lucene(db):
    recorded = json.loads((Path(__file__).parents[2] / "lucene/ranking.json").read_text())
    collection = indexed(db, recorded["documents"], {"mappings": {"dynamic": True}})
    for query in recorded["queries"]:
        found = search(collection, query["search"], then=[{"$limit": 10}])
        assert found == pytest.approx(dict(query["hits"]), rel=1e-6), query["search"]
        assert list(found) == list(dict(query["hits"]))


def vector_index(db, documents, path, quantization="none", **options):
    vector = {"type": "vector", "path": path, "numDimensions": 8, "similarity": "euclidean"}
    fields = [{**vector, "quantization": quantization}, {"type": "filter", "path": "_id"}]
    collection = indexed(db, documents, {"fields": fields, **options}, "vectorSearch")
    base = {"index": "default", "path": path, "limit": 10, "exact": True}
    return lambda **spec: search(collection, base | spec, "vectorSearchScore", "$vectorSearch")


@pytest.mark.parametrize("quantization", ["none", "scalar", "binary"])
def test_exact_vector_search_equals_a_scan(db, quantization):
    rng = random.Random(1)
    vectors = [[rng.gauss(0, 1) for _ in range(8)] for _ in range(500)]
    documents = [{"_id": n, "v": v} for n, v in enumerate(vectors)]
    nearest = vector_index(db, documents, "v", quantization)
    for query in vectors[:20]:
        expected = sorted(range(100, 500), key=lambda it: math.dist(query, vectors[it]))[:10]
        assert list(nearest(queryVector=query, filter={"_id": {"$gte": 100}})) == expected


def test_bson_vectors_match_their_own_kind(db):
    vectors = [Binary(it, 9) for it in [b"\x27\0" + bytes(32), b"\x03\0" + bytes(8), b"\x10\0\0"]]
    nearest = vector_index(db, [{"_id": n, "v": v} for n, v in enumerate(vectors)], "v")
    assert [nearest(queryVector=it) for it in vectors] == [{0: 1}, {1: 1}, {2: 1}]


def test_nested_vectors(db):
    zero, unit = {"v": [0] * 8}, {"v": [1] + [0] * 7}
    documents = [{"_id": 1, "p": [unit, zero]}, {"_id": 2, "p": [unit]}]
    nearest = vector_index(db, documents, "p.v", nestedRoot="p")
    assert nearest(queryVector=zero["v"]) == {1: 1, 2: 0.5}
    options = {"nestedOptions": {"scoreMode": "avg"}, "parentFilter": {"_id": 1}}
    assert nearest(queryVector=zero["v"], **options) == {1: 0.75}


def test_cursor_ends_when_its_collection_is_renamed(db):
    collection = indexed(db, [{"t": "a"} for _ in range(300)], {"mappings": {"dynamic": True}})
    cursor = collection.aggregate([{"$search": text("a")}], batchSize=1)
    collection.rename("private")
    with pytest.raises(OperationFailure, match="renamed"):
        list(cursor)


def test_join_on_hybrid_search_is_rejected(shop):
    hybrid = {"$rankFusion": {"input": {"pipelines": {"a": [{"$search": text("a")}]}}}}
    with pytest.raises(OperationFailure, match="hybrid"):
        shop.aggregate([{"$lookup": {"from": "c", "localField": "n", "foreignField": "n", "as": "o", "pipeline": [hybrid]}}])


def test_nan_and_excluded_clauses_do_not_hide_facet_values(db):
    collection = indexed(db, [{"n": [5, math.nan]}], {"mappings": {"dynamic": True}})
    operator = {"compound": {"mustNot": [op("equals", "n", value=5, doesNotAffect="f")]}}
    facets = {"f": {"type": "number", "path": "n", "boundaries": [0, 10]}}
    (meta,) = collection.aggregate([{"$searchMeta": {"facet": {"operator": operator, "facets": facets}}}])
    assert meta["facet"]["f"]["buckets"] == [{"_id": 0, "count": 1}]


def test_expensive_queries_end(db, server):
    """Unless it is limited or interrupted, each of these takes minutes or gigabytes."""
    db.words.insert_many({"mappingType": "equivalent", "synonyms": ["a"] * 1024} for _ in range(100))
    slow = [{"type": "porterStemming"}] * 15 + [{"type": "length", "min": 200}]
    definition = {
        "mappings": {"dynamic": True, "fields": {it: {"type": "string", "analyzer": it} for it in ("long", "slow")}},
        "synonyms": [{"name": "s", "analyzer": "lucene.standard", "source": {"collection": "words"}}],
        "analyzers": [
            {"name": "long", "tokenizer": {"type": "keyword"}, "charFilters": [{"type": "mapping", "mappings": {"a": "b" * 2000}}]},
            {"name": "slow", "tokenizer": {"type": "nGram", "minGram": 1, "maxGram": 15}, "tokenFilters": slow},
        ],
    }
    collection = indexed(db, [{"t": "a." + " " * 400_000 + "a"}], definition)
    for spec in [
        regex("(.?){2000}"),
        regex("(a?){100000}"),
        {**text("a"), "highlight": {"path": "t"}},
        text("a", synonyms="s"),
        op("wildcard", "long", query="a*" * 100_000),
        syntax(("long:[" + "a" * 1000 + " TO *] ") * 600),
        text(["abcdefg" * 10_000] * 50, "slow"),
    ]:
        with server.client(socketTimeoutMS=30_000) as client, suppress(OperationFailure):
            client[db.name][collection.name].aggregate([{"$search": spec}], maxTimeMS=1000)
    assert server.peak_memory_kib() < 800_000
