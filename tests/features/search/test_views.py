"""Search metadata does not disclose the fields and documents that a view hides."""

from collections.abc import Iterator

import pytest
from pymongo.database import Database
from pymongo.errors import OperationFailure

from harness.replica_set import ReplicaSet

OPERATOR = {"text": {"query": "tea", "path": "notes", "score": {"function": {"path": "salary"}}}}
SEARCH = {"$search": {**OPERATOR, "sort": {"salary": 1}, "highlight": {"path": "notes"}, "scoreDetails": True}}
HIDE = {"$project": {"_id": 1}}
VIEWS = {
    "direct": [SEARCH, HIDE],
    "union": [{"$match": {"_id": None}}, {"$unionWith": {"coll": "staff", "pipeline": [SEARCH]}}, HIDE],
    "hybrid": [{"$rankFusion": {"input": {"pipelines": {"a": [SEARCH]}}, "scoreDetails": True}}, HIDE],
}
NAMES = ["searchSequenceToken", "searchHighlights", "searchScore", "searchScoreDetails"]
REVEAL = {"$project": {name: {"$meta": name} for name in NAMES}}
COUNT = {"$project": {"count": "$$SEARCH_META.count.lowerBound"}}


@pytest.fixture(scope="module")
def cluster() -> Iterator[ReplicaSet]:
    with ReplicaSet(auth=True).start(1) as started:
        yield started


@pytest.fixture(scope="module")
def owner(cluster: ReplicaSet) -> Iterator[Database]:
    with cluster.client() as root:
        root.firm.staff.insert_one({"_id": 1, "notes": "steals tea", "salary": 1234})
        root.firm.staff.create_search_index({"definition": {"mappings": {"dynamic": True}}})
        root.firm.one.insert_one({})
        for name, pipeline in VIEWS.items():
            root.firm.create_collection(name, viewOn="staff", pipeline=pipeline)
            root.firm.create_collection(f"on_{name}", viewOn=name, pipeline=[REVEAL])
        root.firm.create_collection(
            "published", viewOn="staff", pipeline=[SEARCH, COUNT, {"$set": {"score": {"$meta": "searchScore"}}}]
        )
        yield root.firm


@pytest.fixture(scope="module")
def reader(cluster: ReplicaSet, owner: Database) -> Iterator[Database]:
    """May read everything except the source of the views."""
    names = set(owner.list_collection_names()) - {"staff"}
    privileges = [{"resource": {"db": "firm", "collection": name}, "actions": ["find"]} for name in names]
    owner.client.admin.command("createRole", "reader", privileges=privileges, roles=[])
    owner.client.admin.command("createUser", "reader", pwd="secret", roles=["reader"])
    with cluster.client(username="reader") as client:
        yield client.firm


@pytest.mark.parametrize("view", VIEWS)
def test_metadata_of_documents_ends_with_the_view(owner: Database, reader: Database, view: str) -> None:
    for name, pipeline in [
        (view, [REVEAL]),
        (view, [{"$facet": {"a": [REVEAL]}}, {"$replaceWith": {"$first": "$a"}}]),
        (f"on_{view}", []),
        ("one", [{"$unionWith": view}, {"$skip": 1}, REVEAL]),
        ("one", [{"$lookup": {"from": view, "as": "a", "pipeline": [REVEAL]}}, {"$replaceWith": {"$first": "$a"}}]),
    ]:
        assert next(owner[name].aggregate(pipeline))["searchScore"] == 1234, pipeline
        assert list(reader[name].aggregate(pipeline)) == [{"_id": 1}], pipeline

    guess = {"$expr": {"$eq": [{"$meta": "searchScore"}, 1234]}}
    assert owner[view].find_one(guess) and not reader[view].find_one(guess)
    assert reader[view].find_one({}, REVEAL["$project"]) == {"_id": 1}


def test_counts_and_facets_end_with_the_view(owner: Database, reader: Database) -> None:
    for pipeline in [
        [COUNT],
        [{"$facet": {"a": [COUNT]}}],
        [{"$lookup": {"from": "one", "as": "a", "let": {"meta": "$$SEARCH_META"}, "pipeline": []}}],
    ]:
        assert list(owner.direct.aggregate(pipeline))
        with pytest.raises(OperationFailure, match="not authorized to read"):
            reader.direct.aggregate(pipeline)


def test_view_can_publish_metadata_as_fields(reader: Database) -> None:
    assert reader.published.find_one() == {"_id": 1, "count": 1, "score": 1234}
