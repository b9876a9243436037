"""Corners of the query language in which Quire once differed from mongod."""

from typing import Any

import pytest
from bson import Binary, DBRef, Decimal128
from comparison import Comparison
from steps import Command, Document

pytestmark = pytest.mark.tier1


def insert(*documents: Document, into: str = "c") -> Command:
    numbered = [{"_id": number} | document for number, document in enumerate(documents)]
    return Command({"insert": into, "documents": numbered, "ordered": False})


def index(key: Document, on: str = "c", **options: Any) -> Command:
    return Command({"createIndexes": on, "indexes": [{"key": key, "name": "index"} | options]})


def find(query: Document, **options: Any) -> Command:
    return Command({"find": "c", "filter": query} | options, ordered="sort" in options)


def aggregate(*stages: Document, ordered: bool = False) -> Command:
    return Command({"aggregate": "c", "pipeline": list(stages), "cursor": {}}, ordered=ordered)


def update(query: Document, change: Any, **options: Any) -> Command:
    return Command({"update": "c", "updates": [{"q": query, "u": change} | options]})


def find_and_modify(query: Document, **options: Any) -> Command:
    return Command({"findAndModify": "c", "query": query} | options)


# The random cases report whether results vary. By chance they do not with a probability below 2^-60.
HUNDRED = insert(*[{"k": 1}] * 100)
VARIES = [{"$group": {"_id": "$joined"}}, {"$limit": 2}, {"$count": "distinct results"}]
SAMPLE = [{"$sample": {"size": 1}}]
RANDOM_PIPELINES = [
    SAMPLE,
    [{"$limit": 1}, {"$project": {"r": {"$rand": {}}}}],
    [{"$limit": 3}, {"$match": {"$sampleRate": 0.5}}],
]
JOINS = [{}, {"localField": "k", "foreignField": "k"}]


def lookup(pipeline: list[Document], source: str = "c", **options: Any) -> Document:
    return {"$lookup": {"from": source, "pipeline": pipeline, "as": "joined"} | options}


def ciphertext(algorithm: int, plaintext_type: int) -> Binary:
    return Binary(bytes([algorithm, *range(16), plaintext_type]) + b"secret", 6)


def encrypted(rule: Any, **siblings: Any) -> Document:
    return {"$jsonSchema": {"properties": {"a": {"encrypt": rule} | siblings}}}


CIPHERTEXTS = [ciphertext(1, 2), ciphertext(2, 16), ciphertext(0, 2), Binary(b"\x01", 6)]
SECRETS = insert(
    {}, *({"a": value} for value in [*CIPHERTEXTS, "plain", b"plain", CIPHERTEXTS[:1]])
)
ALGORITHM = {"algorithm": "AEAD_AES_256_CBC_HMAC_SHA_512-Random"}

PLACES = [insert(*({"p": [x, 0]} for x in (1, 3, 2))), index({"p": "2d"})]
GEO_NEAR = {"$geoNear": {"near": [0, 0], "distanceField": "d"}}
BY_DISTANCE = {"d": {"$meta": "geoNearDistance"}}
SCORE = {"score": {"$meta": "textScore"}}
CAT = {"$text": {"$search": "cat"}}
DIVISION_BY_ZERO = {"$divide": [1, 0]}
SET = {"$set": {"b": 1}}

CASES: dict[str, list[Command]] = {
    "lookup draws again for each document": [
        HUNDRED,
        *(
            aggregate(lookup(pipeline, **join), *VARIES)
            for pipeline in RANDOM_PIPELINES
            for join in JOINS
        ),
        aggregate(
            lookup([{"$match": {"$expr": {"$eq": ["$k", "$$k"]}}}, *SAMPLE], let={"k": "$k"}),
            *VARIES,
        ),
        aggregate(lookup(SAMPLE), {"$unwind": "$joined"}, *VARIES),
    ],
    "lookup draws again from a random view": [
        HUNDRED,
        Command({"create": "sampled", "viewOn": "c", "pipeline": SAMPLE}),
        aggregate(lookup([], "sampled"), *VARIES),
        Command({"drop": "sampled"}),
    ],
    "sampleRate draws separately for equal documents": [
        HUNDRED,
        aggregate(
            {"$unset": "_id"},
            {"$match": {"$sampleRate": 0.5}},
            {"$count": "n"},
            {"$project": {"some": {"$lt": ["$n", 100]}}},
        ),
    ],
    "sample of size zero": [
        insert({}),
        *(aggregate({"$sample": {"size": size}}) for size in (0, 0.5, -1)),
    ],
    "merge requires its on fields": [
        insert({"a": 1}, {"a": 2}),
        index({"z": 1}, "target", unique=True),
        aggregate({"$merge": {"into": "target", "on": "z"}}),
        aggregate({"$set": {"z": None}}, {"$merge": {"into": "target", "on": "z"}}),
    ],
    "merge with null options": [
        insert({}),
        *(
            aggregate({"$merge": {"into": "t", name: None}})
            for name in ("whenNotMatched", "whenMatched", "let")
        ),
    ],
    "getField with a computed name": [
        insert({"f": "a", "a": 7, "names": ["a", "f", "none"]}),
        *(
            aggregate({"$project": {"x": expression}})
            for expression in (
                {"$getField": {"field": "$f", "input": "$$ROOT"}},
                {"$getField": "$f"},
                {"$getField": "$a"},
                {
                    "$map": {
                        "input": "$names",
                        "in": {"$getField": {"field": "$$this", "input": "$$ROOT"}},
                    }
                },
                {"$setField": {"field": "$f", "input": "$$ROOT", "value": 1}},
            )
        ),
        aggregate(
            {"$match": {"a": 0}},
            {"$project": {"x": {"$getField": {"field": 1, "input": "$$ROOT"}}}},
        ),
    ],
    "sort by metadata is descending": [
        *PLACES,
        aggregate(GEO_NEAR, {"$sort": BY_DISTANCE}, ordered=True),
        aggregate(GEO_NEAR, {"$sort": BY_DISTANCE}, {"$limit": 1}),
        find({"p": {"$near": [0, 0]}}, sort=BY_DISTANCE),
        find({"p": {"$near": [0, 0]}}, sort={}),
        find({"p": {"$near": [0, 0]}}, sort={}, skip=1, limit=1),
        find_and_modify({"p": {"$near": [0, 0]}}, sort=BY_DISTANCE, update=SET),
        aggregate({"$sample": {"size": 3}}, {"$sort": {"r": {"$meta": "randVal"}}}),
    ],
    "sort by an array position": [
        insert(
            *(
                {"a": [0, *rest]}
                for rest in ([[5, 1]], [3], [[9]], [[]], [], [{"x": 1}], [[[2]]], [None])
            )
        ),
        *(
            find({}, sort={path: direction, "_id": 1})
            for path in ("a.1", "a.1.0")
            for direction in (1, -1)
        ),
    ],
    "upsert rejects expr": [
        insert({"a": 1}),
        update({"_id": 5, "$expr": {"$eq": ["$a", 9]}}, SET, upsert=True),
        update({"$or": [{"$expr": True}, {"a": 9}]}, SET, upsert=True),
        find_and_modify({"_id": 5, "$expr": False}, update=SET, upsert=True),
        update({"$expr": True}, SET),
    ],
    "upsert stores top-level dollar fields": [
        update({"_id": number}, change, upsert=True)
        for number, change in enumerate(
            [
                {"$inc": {"$x": 1}},
                {"$setOnInsert": {"$x": 1}},
                {"$inc": {"$x.a": 1}},
                {"a": 1, "$x": 1},
            ]
        )
        # The second time the document exists.
        for _ in range(2)
    ],
    "update pipeline evaluates constants lazily": [
        insert({"a": 1}),
        *(
            update({"_id": identifier}, [{"$set": {"b": expression}}])
            for identifier in (5, 0)
            for expression in (
                DIVISION_BY_ZERO,
                {"$cond": ["$a", 1, DIVISION_BY_ZERO]},
                {"$regexMatch": {"input": "$s", "regex": "("}},
                {"$dateToString": {"date": "$$NOW", "timezone": "nowhere"}},
                {"$unknown": 1},
            )
        ),
        aggregate({"$merge": {"into": "t", "whenMatched": [{"$set": {"b": DIVISION_BY_ZERO}}]}}),
    ],
    "pipeline that only moves _id counts as a change": [
        insert({"a": 1}),
        update({}, [{"$project": {"_id": 0}}]),
        update({}, [{"$replaceWith": {"$mergeObjects": [{"a": 0}, "$$ROOT"]}}]),
        update({}, [{"$set": {"a": 1}}]),
    ],
    "rename of a missing field changes nothing": [
        insert(*({"k": 1, "o": value} for value in ([], [1, {"x": 1}], [1, {"y": 1}], [1, 2], 5))),
        *(
            update({"_id": identifier}, {"$rename": {source: target}})
            for identifier in range(5)
            for source, target in [
                ("o.1.y", "b"),
                ("o.y", "b"),
                ("o.1", "b"),
                ("none", "o.1.z"),
                ("k", "o.1.z"),
            ]
        ),
    ],
    "indexes omit flags that are not set": [
        index({"a": 1}, unique=False, hidden=False, sparse=False)
    ],
    "arithmetic with an equal result changes nothing": [
        insert({"a": Decimal128("1.5")}, {"a": 0.0}, {"a": 1}),
        *(
            update({}, change, multi=True)
            for change in (
                {"$mul": {"a": 1.0}},
                {"$mul": {"a": -1}},
                {"$inc": {"a": Decimal128("0.000")}},
            )
        ),
    ],
    "findAndModify projects the text score": [
        insert({"t": "cat cat"}, {"t": "cat dog"}),
        index({"t": "text"}),
        find_and_modify({"_id": 0}, fields=SCORE, update=SET),
        find_and_modify(CAT, fields=SCORE, sort=SCORE, update=SET),
        find_and_modify(
            CAT, fields=SCORE, sort=SCORE, update={"$set": {"t": "cat x y z"}}, new=True
        ),
        find_and_modify(CAT, fields=SCORE, sort=SCORE, remove=True),
    ],
    "wildcard index finds empty containers": [
        insert(
            {},
            *(
                {"b": value}
                for value in ([], [[]], 1, {}, [{}], [1, 2], {"c": 1}, [{"c": []}], None)
            ),
        ),
        index({"$**": 1}),
        *(
            find({path: condition}, **hint)
            for path in ("b", "b.c")
            for condition in (
                [],
                {},
                {"$in": [[], 1]},
                {"$type": "array"},
                {"$type": ["object", "int"]},
                [1, 2],
            )
            for hint in ({}, {"hint": "index"})
        ),
        *(
            Command({"count": "c", "query": {"b": value}})
            for value in ([], {}, {"$type": "object"})
        ),
    ],
    "geoNear follows a stage without effect": [
        *PLACES,
        *(
            aggregate(first, GEO_NEAR, ordered=True)
            for first in ({"$match": {}}, {"$skip": 0}, {"$skip": 1})
        ),
        aggregate({"$match": {"_id": 1}}, GEO_NEAR),
    ],
    "projection of DBRef fields": [
        insert({"r": DBRef("other", 1, "db"), "$ref": 3}),
        *(
            command
            for fields in (
                {"$ref": 1},
                {"r.$ref": 1},
                {"r": {"$ref": 1}},
                {"r": {"$id": 0}},
                {"r": {"$x": 1}},
            )
            for command in (find({}, projection=fields), aggregate({"$project": fields}))
        ),
    ],
    "center includes its edge": [
        insert(*({"p": point} for n in range(-20, 20) for point in ([n / 10, 0], [0, n / 10]))),
        *(
            find({"p": {"$geoWithin": {"$center": [center, 0.3]}}})
            for n in range(-10, 10)
            for center in ([n / 10, 0], [0, n / 10])
        ),
    ],
    "indexes keep their version": [
        *(index({"p": "2dsphere"}, f"c{n}", **{"2dsphereIndexVersion": n}) for n in range(5)),
        *(index({"t": "text"}, f"t{n}", textIndexVersion=n) for n in range(1, 5)),
        index({"p": "2dsphere"}, "c2"),
    ],
    "schema matches encrypted values": [
        SECRETS,
        *(
            find(encrypted({"bsonType": types}))
            for types in ("string", "number", ["int", "string"], [], "x")
        ),
        *(
            find(encrypted({"keyId": key}))
            for key in ("/a", "a", "/a~2", [], [1], [Binary(bytes(16), 4)])
        ),
        *(find(encrypted(rule)) for rule in ({}, ALGORITHM, {"algorithm": "x"}, {"x": 1}, 1)),
        find(encrypted({}, bsonType="binData")),
        find(encrypted({}, encryptMetadata=ALGORITHM)),
        *(
            find({"$jsonSchema": {"encryptMetadata": rule}})
            for rule in (ALGORITHM, {}, {"bsonType": "int"})
        ),
    ],
    "validator enforces encryption": [
        Command({"create": "c", "validator": encrypted({"bsonType": "string"})}),
        SECRETS,
        *(
            Command(command | lenient)
            for command in (
                {"collMod": "c"},
                {"create": "other", "validator": {"$or": [encrypted({})]}},
            )
            for lenient in ({"validationAction": "warn"}, {"validationLevel": "moderate"})
        ),
    ],
}


@pytest.mark.parametrize("name", CASES)
def test_same_as_mongod(comparison: Comparison, name: str) -> None:
    comparison.check(CASES[name])
