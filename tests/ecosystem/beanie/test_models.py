"""Beanie models with the text and geospatial indexes from its tutorial."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Annotated

import pymongo
from beanie import Document, Indexed, init_beanie
from beanie.operators import Box, GeoIntersects, GeoWithin, Near, Text
from pydantic import BaseModel
from pymongo import AsyncMongoClient

from harness.server import Server


class Note(Document):
    """A text index declared on a field."""

    body: Annotated[str, Indexed(index_type=pymongo.TEXT)]


class Article(Document):
    """A weighted text index on two fields, declared in the settings."""

    title: str
    body: str
    year: Annotated[int, Indexed()]

    class Settings:
        indexes = [
            pymongo.IndexModel(
                [("title", pymongo.TEXT), ("body", pymongo.TEXT)],
                name="words",
                weights={"title": 10},
            )
        ]


class Found(BaseModel):
    title: str
    score: float


class Point(BaseModel):
    type: str = "Point"
    coordinates: tuple[float, float]


class Place(Document):
    name: str
    at: Point

    class Settings:
        indexes = [[("at", pymongo.GEOSPHERE)]]


def run(server: Server, program: Callable[[], Awaitable[None]]) -> None:
    """Initialises Beanie twice, as after an application restart, then runs `program`."""

    async def whole() -> None:
        async with AsyncMongoClient(server.uri) as client:
            for _ in range(2):
                await init_beanie(client.beanie, document_models=[Note, Article, Place])
            await program()

    asyncio.run(whole())


def test_text_search_stems_and_folds(server: Server) -> None:
    async def program() -> None:
        for body in ["Coffee and cakes", "No cake today", "Tea", "Café au lait"]:
            await Note(body=body).insert()
        for words, bodies in {
            "cake": {"Coffee and cakes", "No cake today"},
            "cake -coffee": {"No cake today"},
            "cafe": {"Café au lait"},
        }.items():
            assert {note.body for note in await Note.find(Text(words)).to_list()} == bodies
        assert await Note.find(Text("cafe", diacritic_sensitive=True)).count() == 0
        assert await Note.find(Text("COFFEE", case_sensitive=True)).count() == 0

    run(server, program)


def test_text_score_ranks_by_weight(server: Server) -> None:
    async def program() -> None:
        await Article(title="Gardens", body="Roses, and a whale of stone", year=1999).insert()
        await Article(title="The whale", body="It lives in the sea", year=2001).insert()
        await Article(title="Whales", body="Old ones", year=1851).insert()
        score = {"$meta": "textScore"}
        recent = Article.find(Text("whale"), Article.year > 1900)
        pipeline = [{"$set": {"score": score}}, {"$sort": {"score": score}}]
        found = await recent.aggregate(pipeline, projection_model=Found).to_list()
        assert [article.title for article in found] == ["The whale", "Gardens"]
        assert found[0].score > 5 * found[1].score
        indexes = await Article.get_pymongo_collection().index_information()
        assert indexes["words"]["weights"] == {"title": 10, "body": 1}

    run(server, program)


def test_geospatial_operators(server: Server) -> None:
    async def program() -> None:
        for name, at in {
            "Vienna": (16.37, 48.21),
            "Bratislava": (17.11, 48.14),
            "Prague": (14.42, 50.08),
        }.items():
            await Place(name=name, at=Point(coordinates=at)).insert()
        around = [[[16, 48], [17, 48], [17, 49], [16, 49], [16, 48]]]
        for where, names in [
            (Near(Place.at, 16.4, 48.2, max_distance=100_000), ["Vienna", "Bratislava"]),
            (GeoWithin(Place.at, "Polygon", around), ["Vienna"]),
            (GeoIntersects(Place.at, "Polygon", around), ["Vienna"]),
            (Box(Place.at, lower_left=[14, 50], upper_right=[15, 51]), ["Prague"]),
        ]:
            assert [place.name for place in await Place.find(where).to_list()] == names

    run(server, program)
