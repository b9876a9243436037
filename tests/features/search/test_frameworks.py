"""Unmodified frameworks with a real embedding model. No test waits for an index or for a write to become searchable."""

from collections.abc import Iterator

import corpus
import django
import numpy as np
import pytest
from django.conf import settings
from django.db import connection, models
from django_mongodb_backend import expressions as search
from django_mongodb_backend.fields import ArrayField, ObjectIdAutoField
from django_mongodb_backend.indexes import SearchIndex, VectorSearchIndex
from langchain_core.embeddings import Embeddings
from langchain_mongodb import MongoDBAtlasVectorSearch
from langchain_mongodb.retrievers import MongoDBAtlasFullTextSearchRetriever, MongoDBAtlasHybridSearchRetriever
from langgraph.store.mongodb import MongoDBStore, create_vector_index_config
from llama_index.core.schema import TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, VectorStoreQuery
from llama_index.vector_stores.mongodb import MongoDBAtlasVectorSearch as LlamaIndexStore
from pymongo import AsyncMongoClient
from pymongo.database import Database

from harness.programs import without
from harness.server import Server

pytestmark = pytest.mark.tier2

PUPPY = "The puppy chased the ball across the park"
DOG = "The dog chased the ball across the muddy park all day"
CAT = "Cats sleep on warm windowsills"
BREAD = "Bake the bread in a hot oven"
BANK = "The central bank raised interest rates"
TOPICS = {PUPPY: "pets", DOG: "pets", CAT: "pets", BREAD: "food", BANK: "finance"}

# Closest to PUPPY and then DOG, but shares no word with any text.
SEMANTIC_QUERY = "puppies chasing balls"
# Also closest to PUPPY, and shares a word only with BANK.
HYBRID_QUERY = "puppies chasing balls with interest"


class MiniLM(Embeddings):
    def embed_query(self, text: str) -> list[float]:
        return corpus.embed([text])[0].tolist()

    def embed_documents(self, texts: list[str]) -> list[list[float]]:
        return [self.embed_query(text) for text in texts]

    def expected_score(self, query: str, text: str):
        return pytest.approx((1 + np.dot(*self.embed_documents([query, text]))) / 2, abs=1e-5)


@pytest.fixture(scope="module")
def model() -> MiniLM:
    try:
        corpus.embed(["download"])
    except OSError as error:
        without("embedding-model", f"cannot download {corpus.MODEL}: {error}")
    return MiniLM()


@pytest.fixture
def langchain(db: Database, model: MiniLM) -> MongoDBAtlasVectorSearch:
    store = MongoDBAtlasVectorSearch(db.texts, model)
    store.create_vector_search_index(corpus.DIMENSIONS, filters=["topic"])
    store.add_texts(list(TOPICS), [{"topic": topic} for topic in TOPICS.values()])
    return store


def contents(documents) -> list[str]:
    return [it.page_content for it in documents]


def test_langchain_vector_store(langchain: MongoDBAtlasVectorSearch, model: MiniLM) -> None:
    [(best, score)] = langchain.similarity_search_with_score(SEMANTIC_QUERY, k=1)
    assert (best.page_content, score) == (PUPPY, model.expected_score(SEMANTIC_QUERY, PUPPY))
    assert contents(langchain.similarity_search(SEMANTIC_QUERY, k=1, pre_filter={"topic": {"$eq": "food"}})) == [BREAD]
    diverse = langchain.max_marginal_relevance_search(SEMANTIC_QUERY, k=2, lambda_mult=0.2, pre_filter={"topic": "pets"})
    assert contents(diverse) == [PUPPY, CAT]
    langchain.delete([best.id])
    assert contents(langchain.similarity_search(SEMANTIC_QUERY, k=1)) == [DOG]


def test_langchain_retrievers(langchain: MongoDBAtlasVectorSearch) -> None:
    full_text = MongoDBAtlasFullTextSearchRetriever(collection=langchain.collection, search_index_name="text", search_field="text")
    assert contents(full_text.invoke("muddy ball")) == [DOG, PUPPY]
    assert full_text.invoke(SEMANTIC_QUERY) == []
    hybrid = MongoDBAtlasHybridSearchRetriever(vectorstore=langchain, search_index_name="text", k=2, fulltext_weight=2)
    assert contents(hybrid.invoke(HYBRID_QUERY)) == [BANK, PUPPY]


def test_langgraph_store(db: Database, model: MiniLM) -> None:
    config = create_vector_index_config(corpus.DIMENSIONS, model, fields=["text"], filters=["topic"])
    store = MongoDBStore(db.memories, index_config=config)
    for text, topic in TOPICS.items():
        store.put(("users", "bob" if text == PUPPY else "ada"), text, {"text": text, "topic": topic})

    def best(*namespace: str, **options) -> str:
        [item] = store.search(namespace, query=SEMANTIC_QUERY, limit=1, **options)
        assert item.score == model.expected_score(SEMANTIC_QUERY, item.value["text"])
        return item.key

    assert best("users") == PUPPY
    assert best("users", "ada") == DOG
    assert best("users", filter={"topic": "finance"}) == BANK
    store.put(("users", "ada"), CAT, {"text": SEMANTIC_QUERY, "topic": "finance"})
    assert best("users", filter={"topic": "finance"}) == CAT


def test_llama_index_query_modes(server: Server, db: Database, model: MiniLM) -> None:
    store = LlamaIndexStore(db.client, AsyncMongoClient(server.uri), db.name)
    store.create_vector_search_index(corpus.DIMENSIONS, "embedding", "cosine", ["metadata.topic"])
    store.create_fulltext_search_index("text")
    store.add([TextNode(text=text, embedding=model.embed_query(text), metadata={"topic": topic}) for text, topic in TOPICS.items()])

    def find(mode: str, text: str, **options) -> list[str]:
        query = VectorStoreQuery(model.embed_query(text), similarity_top_k=2, query_str=text, mode=mode, **options)
        return [node.text for node in store.query(query).nodes]

    food = MetadataFilters(filters=[MetadataFilter(key="topic", value="food")])
    assert find("default", SEMANTIC_QUERY) == [PUPPY, DOG]
    assert find("default", SEMANTIC_QUERY, filters=food) == [BREAD]
    assert find("text_search", "muddy ball") == [DOG, PUPPY]
    assert find("text_search", "the", filters=food) == [BREAD]
    assert find("hybrid", HYBRID_QUERY, alpha=0.3) == [BANK, PUPPY]


@pytest.fixture(scope="module")
def articles(server: Server) -> Iterator[models.Manager]:
    """The nth text has `number` n, and lies at longitude n, except that PUPPY has no location."""
    settings.configure(DATABASES={"default": {"ENGINE": "django_mongodb_backend", "HOST": server.uri, "NAME": "django"}})
    django.setup()
    mappings = {
        "text": [{"type": "string"}, {"type": "autocomplete"}],
        "topic": {"type": "token"},
        "number": {"type": "number"},
        "location": {"type": "geo", "indexShapes": True},
    }

    class Article(models.Model):
        id = ObjectIdAutoField(primary_key=True)
        text = models.TextField()
        topic = models.TextField()
        number = models.IntegerField()
        location = models.JSONField(null=True)
        embedding = ArrayField(models.FloatField(), size=corpus.DIMENSIONS, null=True)

        class Meta:
            app_label = "news"
            indexes = [
                SearchIndex(name="text", field_mappings=mappings),
                VectorSearchIndex(name="vector", fields=["embedding", "topic"], similarities="cosine"),
            ]

    with connection.schema_editor() as editor:
        editor.create_model(Article)
    for number, (text, topic) in enumerate(TOPICS.items()):
        location = {"type": "Point", "coordinates": [number, 0]} if number else None
        Article.objects.create(text=text, topic=topic, number=number, location=location)
    yield Article.objects
    connection.close_pool()


AROUND_CAT = {"type": "Polygon", "coordinates": [[[1.5, -1], [2.5, -1], [2.5, 1], [1.5, 1], [1.5, -1]]]}
PETS, BALL = search.SearchEquals("topic", "pets"), search.SearchText("text", "ball")
EXPRESSIONS = {
    "autocomplete": (search.SearchAutocomplete("text", "windo"), [CAT]),
    "combined": ((PETS & search.SearchText("text", "muddy oven")) | search.SearchEquals("number", 4), [DOG, BANK]),
    "compound": (search.CompoundExpression(filter=[PETS], must_not=[BALL]), [CAT]),
    "equals": (PETS, [PUPPY, DOG, CAT]),
    "exists": (search.SearchExists("number"), list(TOPICS)),
    "fuzzy": (search.SearchText("text", "braed", fuzzy={"maxEdits": 1}), [BREAD]),
    "geo_shape": (search.SearchGeoShape("location", "disjoint", AROUND_CAT), [DOG, BREAD, BANK]),
    "geo_within": (search.SearchGeoWithin("location", "geometry", AROUND_CAT), [CAT]),
    "in": (search.SearchIn("topic", ["food", "finance"]), [BREAD, BANK]),
    "more_like_this": (search.SearchMoreLikeThis(models.Value([{"text": "fresh bread"}])), [BREAD]),
    "negated": (~BALL, [CAT, BREAD, BANK]),
    "phrase": (search.SearchPhrase("text", "the park"), [PUPPY]),
    "query_string": (search.SearchQueryString("text", "(ball AND muddy) OR oven"), [DOG, BREAD]),
    "range": (search.SearchRange("number", gt=1, lte=3), [CAT, BREAD]),
    "regex": (search.SearchRegex("text", "ba(nk|ke)", allow_analyzed_field=True), [BREAD, BANK]),
    "text": (search.SearchText("text", "ball puppy", match_criteria="all"), [PUPPY]),
    "wildcard": (search.SearchWildcard("text", "c?t*", allow_analyzed_field=True), [CAT]),
}


@pytest.mark.parametrize(("expression", "expected"), EXPRESSIONS.values(), ids=EXPRESSIONS)
def test_django_expression(articles: models.Manager, expression: models.Expression, expected: list[str]) -> None:
    assert [it.text for it in articles.annotate(score=expression).order_by("number")] == expected


def test_django_lookup_and_score_option(articles: models.Manager) -> None:
    assert articles.get(text__search="oven").text == BREAD
    constant = search.SearchScoreOption({"constant": {"value": 7}})
    assert articles.annotate(score=search.SearchText("text", "oven", score=constant)).get().score == 7


def test_django_vector_search(articles: models.Manager, model: MiniLM) -> None:
    for text in TOPICS:
        articles.filter(text=text).update(embedding=model.embed_query(text))
    for options, texts in [({"num_candidates": 10}, [PUPPY, DOG]), ({"exact": True, "filter": {"topic": "food"}}, [BREAD])]:
        found = articles.annotate(score=search.SearchVector("embedding", model.embed_query(SEMANTIC_QUERY), 2, **options))
        assert [(it.text, it.score) for it in found.order_by("-score")] == [(it, model.expected_score(SEMANTIC_QUERY, it)) for it in texts]


def test_django_introspects_adds_and_removes_indexes(articles: models.Manager) -> None:
    def indexes() -> dict:
        return connection.introspection.get_constraints(None, articles.model._meta.db_table)

    index = SearchIndex(name="topics", fields=["topic"])
    with connection.schema_editor() as editor:
        editor.add_index(articles.model, index)
        assert indexes()["topics"]["columns"] == ["topic"]
        assert indexes()["vector"]["columns"] == ["embedding", "topic"]
        editor.remove_index(articles.model, index)
    assert "topics" not in indexes()
