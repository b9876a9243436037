"""The kinds of request that the suite grows. To cover a new kind, add a line to one of the tables."""

import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from bson import Binary, Code, Int64, Regex

Document = dict[str, Any]


@dataclass
class Case:
    """A command of size `n`, and the state of collection `c` that it runs against."""

    command: Callable[[int], Document]
    stored: Callable[[int], Document] = lambda n: {"a": 1}
    index: Document | None = None
    database: str = "scaling"
    # The expected error code. Checking it ensures that a request reaches the code it is meant to test.
    code: int | None = None


def names(n: int) -> list[str]:
    """In descending order, which is the worst case for insertion into a sorted list."""
    return [f"f{i:07}" for i in range(n, 0, -1)]


def fields(n: int, value: Any = 1) -> Document:
    return dict.fromkeys(names(n), value)


def user_with_roles(n: int) -> Document:
    return {"createUser": uuid.uuid4().hex, "pwd": "p", "roles": [{"role": "read", "db": name} for name in names(n)]}


def numbers(n: int) -> list[int]:
    return list(range(n))


def array(n: int) -> Document:
    return {"a": numbers(n)}


def path(n: int, name: str = "a") -> str:
    return ".".join([name] * n)


def nest(n: int, wrap: Callable[[Any], Any], value: Any = 1) -> Any:
    for _ in range(n):
        value = wrap(value)
    return value


def find(query: Document, **options: Any) -> Document:
    return {"find": "c", "filter": query, "singleBatch": True, **options}


def aggregate(*stages: Document, **options: Any) -> Document:
    return {"aggregate": "c", "pipeline": list(stages), "cursor": {}, **options}


def compute(expression: Any, **options: Any) -> Document:
    return aggregate({"$project": {"r": expression}}, {"$project": {"r": {"$type": "$r"}}}, **options)


def update(change: Any, query: Document | None = None, **options: Any) -> Document:
    return {"update": "c", "updates": [{"q": query or {}, "u": change, **options}]}


def index(key: Document, **options: Any) -> Document:
    return {"createIndexes": "c", "indexes": [{"key": key, "name": "i", **options}]}


def schema(**keywords: Any) -> Document:
    return find({"$jsonSchema": keywords})


def lookup(**options: Any) -> Document:
    return {"$lookup": {"from": "c", "as": "r", **options}}


def reduce(n: int, step: Any, initial: Any) -> Document:
    return compute({"$reduce": {"input": {"$range": [0, n]}, "initialValue": initial, "in": step}})


def variables(n: int) -> list[str]:
    return [f"$${name}" for name in names(n)]


def sessions(n: int) -> list[Document]:
    return [{"id": Binary.from_uuid(uuid.UUID(int=i))} for i in range(n)]


def text(n: int) -> Document:
    return {"a": "a" * 10 * n}


def role(**options: Any) -> Document:
    return {"createRole": uuid.uuid4().hex, "privileges": [], "roles": [], **options}


def privileges(n: int) -> list[Document]:
    return [{"resource": {"db": "scaling", "collection": name}, "actions": ["find"]} for name in names(n)]


def ring(n: int) -> list[list[float]]:
    return [[i / n, (i / n) ** 2] for i in range(n)] + [[0, 1], [0, 0]]


UNKNOWN_FIELD, OVERFLOW, TOO_LARGE, MEMORY_LIMIT, OVERLOADED = 40415, 15, 10334, 146, 462

# The cost of these must grow about linearly with n.
LINEAR: dict[str, Case] = {
    # Arguments
    "unknown arguments": Case(lambda n: find({}, **fields(n)), code=UNKNOWN_FIELD),
    "unknown statement arguments": Case(lambda n: update({}, **fields(n)), code=UNKNOWN_FIELD),
    "unknown stage options": Case(lambda n: aggregate({"$unionWith": fields(n)}), code=UNKNOWN_FIELD),
    "comment": Case(lambda n: find({}, comment=fields(n))),
    "read preference tags": Case(lambda n: find({}, **{"$readPreference": {"mode": "nearest", "tags": [fields(n, "x")]}})),
    "let": Case(lambda n: compute(variables(n), let=fields(n))),
    "let with statements": Case(
        lambda n: {"update": "c", "let": fields(n), "updates": [{"q": {"_id": 0}, "u": [], "c": {"x": 1}}] * (n // 16)}
    ),
    "serverStatus": Case(lambda n: {"serverStatus": 1, **fields(n)}),
    "getParameter": Case(lambda n: {"getParameter": 1, "logLevel": 1, **fields(n)}, database="admin"),
    "hello compression": Case(lambda n: {"hello": 1, "compression": names(n)}),
    "dbHash": Case(lambda n: {"dbHash": 1, "collections": names(n)}),
    "killCursors": Case(lambda n: {"killCursors": "c", "cursors": [Int64(i + 1) for i in range(n)]}),
    # Filters and plans
    "filter fields": Case(lambda n: find(fields(n))),
    "filter subfields": Case(lambda n: find({f"a.{name}": 1 for name in names(n)})),
    "count filter": Case(lambda n: {"count": "c", "query": fields(n)}, index={"a": 1}),
    "distinct filter": Case(lambda n: {"distinct": "c", "key": "a", "query": fields(n)}, index={"a": 1}),
    "distinct values": Case(lambda n: {"distinct": "c", "key": "a"}, array),
    "$and": Case(lambda n: find({"$and": [{"a": {"$ne": i}} for i in range(n)]}), index={"a": 1}),
    "$and of $or": Case(lambda n: find({"$and": [{"$or": [{"a": i}, {"b": i}]} for i in range(n // 2)]}), index={"a": 1}),
    "$or of values": Case(lambda n: find({"$or": [{"a": i} for i in range(n)]}), index={"a": 1}),
    "$or of ranges": Case(lambda n: find({"$or": [{"a": {"$gt": i, "$lt": i + 2}} for i in range(n // 4)]}), index={"a": 1}),
    "$or of fields": Case(lambda n: find({"$or": [{name: 1} for name in names(n // 4)]}), index={"$**": 1}),
    "$nor": Case(lambda n: find({"$nor": [{name: 1} for name in names(n)]})),
    "$in": Case(lambda n: find({"a": {"$in": numbers(n)}}), index={"a": 1}),
    "$in on two fields": Case(lambda n: find({"a": {"$in": numbers(n)}, "b": {"$in": numbers(n)}}), index={"a": 1, "b": 1}),
    "$in of patterns": Case(lambda n: find({"a": {"$in": [Regex(f"^{name}") for name in names(n // 16)]}}), index={"a": 1}),
    "$nin": Case(lambda n: find({"a": {"$nin": numbers(n)}}), array),
    "$all": Case(lambda n: find({"a": {"$all": numbers(n)}}), index={"a": 1}),
    "$elemMatch": Case(lambda n: find({"a": {"$elemMatch": fields(n)}}), index={"$**": 1}),
    "$bitsAllSet": Case(lambda n: find({"a": {"$bitsAllSet": numbers(n)}})),
    "$expr": Case(lambda n: find({"$expr": {"$and": [{"$gt": ["$a", i]} for i in range(n // 2)]}}), index={"a": 1}),
    "$text": Case(lambda n: find({"$text": {"$search": " ".join(names(n // 4))}}), index={"a": "text"}),
    "$geoWithin": Case(lambda n: find({"a": {"$geoWithin": {"$geometry": {"type": "Polygon", "coordinates": [ring(n // 4)]}}}})),
    "explain": Case(lambda n: {"explain": find(fields(n))}),
    "explain $or": Case(lambda n: {"explain": find({"$or": [{"a": i, "b": i} for i in range(n // 8)]})}, index={"a": 1}),
    "schema required": Case(lambda n: schema(required=names(n))),
    "schema properties": Case(lambda n: schema(properties=fields(n, {}), additionalProperties=False)),
    "schema enum": Case(lambda n: schema(enum=numbers(n))),
    "schema uniqueItems": Case(lambda n: schema(properties={"a": {"uniqueItems": True}}), array),
    "sort": Case(lambda n: find({}, sort=fields(n)), code=13103),
    "hint": Case(lambda n: find({}, hint=fields(n)), code=2),
    "inclusion": Case(lambda n: find({}, projection=fields(n)), fields, index={"a": 1}),
    "exclusion": Case(lambda n: find({}, projection=fields(n, 0)), fields),
    # Stages
    "$project": Case(lambda n: aggregate({"$project": fields(n, "$a")})),
    "$addFields": Case(lambda n: aggregate({"$addFields": fields(n, 2)}), fields),
    "$unset": Case(lambda n: aggregate({"$unset": names(n)}), fields),
    "$sort then $project": Case(lambda n: aggregate({"$sort": {"a": 1}}, {"$project": fields(n)}), fields),
    "$project then $match": Case(lambda n: aggregate({"$project": fields(n, "$a")}, {"$match": fields(n, 2)})),
    "$group fields": Case(lambda n: aggregate({"$group": {"_id": 1, **fields(n, {"$sum": "$a"})}})),
    "$group key": Case(lambda n: aggregate({"$group": {"_id": fields(n, "$a")}})),
    "$addToSet accumulator": Case(lambda n: aggregate({"$unwind": "$a"}, {"$group": {"_id": 1, "s": {"$addToSet": "$a"}}}), array),
    "$topN": Case(
        lambda n: aggregate({"$unwind": "$a"}, {"$group": {"_id": 1, "s": {"$topN": {"n": n, "sortBy": {"a": -1}, "output": "$a"}}}}), array
    ),
    "$bucket": Case(lambda n: aggregate({"$unwind": "$a"}, {"$bucket": {"groupBy": "$a", "boundaries": numbers(n + 1)}}), array),
    "$lookup variables": Case(lambda n: aggregate(lookup(let=fields(n), pipeline=[{"$project": {"r": variables(n)}}]))),
    "$lookup keys": Case(lambda n: aggregate(lookup(localField="a", foreignField="a")), array),
    "$graphLookup": Case(
        lambda n: aggregate({"$graphLookup": {"from": "c", "startWith": "$a", "connectFromField": "a", "connectToField": "a", "as": "r"}}), array
    ),
    "$setWindowFields": Case(lambda n: aggregate({"$setWindowFields": {"output": fields(n // 2, {"$sum": "$a"})}})),
    "$fill": Case(lambda n: aggregate({"$fill": {"output": fields(n // 2, {"value": 1})}})),
    "$fill partitions": Case(lambda n: aggregate({"$fill": {"partitionByFields": names(n), "sortBy": {"a": 1}, "output": {"b": {"method": "locf"}}}})),
    "$densify": Case(lambda n: aggregate({"$densify": {"field": "a", "partitionByFields": names(n), "range": {"step": 1, "bounds": "full"}}})),
    "$facet": Case(lambda n: aggregate({"$facet": fields(n, [])}), code=7749501),
    "$redact": Case(lambda n: aggregate({"$redact": "$$DESCEND"}), fields),
    "$merge keys": Case(lambda n: aggregate({"$merge": {"into": "d", "on": names(n)}}), code=51183),
    "$merge document": Case(lambda n: aggregate({"$merge": {"into": "c"}}), fields),
    "stages": Case(lambda n: aggregate(*[{"$skip": 0}] * n), code=7749501),
    # Expressions
    "object literal": Case(lambda n: compute({"$ifNull": [fields(n, "$a"), 0]})),
    "$let": Case(lambda n: compute({"$let": {"vars": fields(n, "$a"), "in": variables(n)}})),
    "$switch": Case(lambda n: compute({"$switch": {"branches": [{"case": "$b", "then": i} for i in range(n)], "default": 0}})),
    "$concatArrays": Case(lambda n: compute({"$concatArrays": [["$a"]] * n})),
    "$mergeObjects": Case(lambda n: compute({"$mergeObjects": [{name: "$a"} for name in names(n)]})),
    "$setUnion": Case(lambda n: compute({"$setUnion": ["$a", {"$setDifference": ["$a", "$a"]}]}), array),
    "$sortArray": Case(lambda n: compute({"$sortArray": {"input": "$a", "sortBy": -1}}), array),
    "$sortArray keys": Case(lambda n: compute({"$sortArray": {"input": [], "sortBy": fields(n)}}), code=13103),
    "$arrayToObject": Case(lambda n: compute({"$arrayToObject": {"$objectToArray": "$$ROOT"}}), fields),
    "$zip": Case(lambda n: compute({"$zip": {"inputs": [["$a"]] * n}})),
    "$percentile": Case(lambda n: compute({"$percentile": {"input": "$a", "p": [0.5] * n, "method": "approximate"}}), array),
    "$indexOfCP": Case(lambda n: compute({"$indexOfCP": ["$a", "a" * n + "b"]}), text),
    "$indexOfBytes": Case(lambda n: compute({"$indexOfBytes": ["$a", "a" * n + "b"]}), text),
    "$split": Case(lambda n: compute({"$split": ["$a", "a" * n + "b"]}), text),
    "$trim": Case(lambda n: compute({"$trim": {"input": "$a", "chars": "b" * n + "a"}}), text),
    "$regexFindAll": Case(lambda n: compute({"$regexFindAll": {"input": "$a", "regex": "a{20}"}}), text),
    "$dateToString": Case(lambda n: compute({"$dateToString": {"date": "$$NOW", "format": "%Y" * n}})),
    "$dateFromString": Case(lambda n: compute({"$dateFromString": {"dateString": "1 " * n, "onError": 0}})),
    "$toDecimal": Case(lambda n: compute({"$toDecimal": "0." + "1" * 10 * n})),
    # Writes
    "insert fields": Case(lambda n: {"insert": "c", "documents": [fields(n)]}),
    "insert documents": Case(lambda n: {"insert": "c", "documents": [{"a": i} for i in range(n // 16)]}),
    "insert duplicates": Case(lambda n: {"insert": "c", "documents": [{"_id": 1}] * (n // 16), "ordered": False}, code=11000),
    "delete statements": Case(lambda n: {"delete": "c", "deletes": [{"q": {"_id": i}, "limit": 1} for i in range(n // 16)]}),
    "$set new fields": Case(lambda n: update({"$set": fields(n)})),
    "$inc fields": Case(lambda n: update({"$inc": fields(n)}), fields),
    "$unset fields": Case(lambda n: update({"$unset": fields(n)}), fields),
    "$set positions": Case(lambda n: update({"$set": {f"a.{n - i}": -1 for i in range(n)}}), array),
    "replacement": Case(lambda n: update(dict(reversed(fields(n, 2).items()))), fields),
    "pipeline update": Case(lambda n: update([{"$set": fields(n, 2)}]), fields),
    "upsert": Case(lambda n: update({"$set": {"b": 1}}, fields(n), upsert=True)),
    "arrayFilters": Case(
        lambda n: update({"$set": {f"a.$[{name}]": 1 for name in names(n)}}, arrayFilters=[{name: 2} for name in names(n)]), lambda n: array(1)
    ),
    "$addToSet": Case(lambda n: update({"$addToSet": {"a": {"$each": numbers(2 * n)}}}), array),
    "$push sorted": Case(lambda n: update({"$push": {"a": {"$each": numbers(n), "$sort": -1, "$position": 0}}}), array),
    "$pullAll": Case(lambda n: update({"$pullAll": {"a": numbers(n)}}), array),
    "bulkWrite namespaces": Case(
        lambda n: {"bulkWrite": 1, "ops": [{"delete": i, "filter": {}} for i in range(n // 16)], "nsInfo": [{"ns": f"scaling.{name}"} for name in names(n // 16)]},
        database="admin",
    ),
    "applyOps": Case(lambda n: {"applyOps": [{"op": "n", "ns": "", "o": {}}] * (n // 16)}, database="admin"),
    # Catalog, users and sessions
    "createIndexes": Case(lambda n: {"createIndexes": "c", "indexes": [{"key": {name: 1}, "name": name} for name in names(n // 4)]}, code=67),
    "index key": Case(lambda n: index(fields(n)), code=67),
    "text weights": Case(lambda n: index({"a": "text"}, weights=fields(n))),
    "wildcardProjection": Case(lambda n: index({"$**": 1}, wildcardProjection=fields(n))),
    "partial index": Case(lambda n: index({"a": 1}, partialFilterExpression=fields(n))),
    "validator": Case(lambda n: {"collMod": "c", "validator": fields(n)}),
    "view": Case(lambda n: {"create": "d", "viewOn": "c", "pipeline": [{"$project": fields(n)}]}),
    "createRole": Case(lambda n: role(privileges=privileges(n // 4))),
    "inherited roles": Case(lambda n: role(roles=[{"role": "read", "db": name} for name in names(n // 8)]), database="admin"),
    "createUser": Case(lambda n: user_with_roles(n // 12)),
    "createUser above the size limit": Case(user_with_roles, code=10334),
    "usersInfo": Case(lambda n: {"usersInfo": names(n)}),
    "rolesInfo": Case(lambda n: {"rolesInfo": names(n)}),
    "endSessions": Case(lambda n: {"endSessions": sessions(n)}, database="admin"),
    "refreshSessions": Case(lambda n: {"refreshSessions": sessions(n // 4)}, database="admin"),
    "killSessions": Case(lambda n: {"killSessions": sessions(n)}, database="admin"),
}

# The cost of these is the product of two sizes, as in MongoDB. They must stop at maxTimeMS.
INTERRUPTIBLE: dict[str, Case] = {
    "fields of a wide document": Case(lambda n: find(fields(n)), fields),
    "computed fields of a wide document": Case(lambda n: compute([f"${name}" for name in names(n)]), fields),
    "$all on an array": Case(lambda n: find({"a": {"$all": numbers(n)}}), array),
    "$rename": Case(lambda n: update({"$rename": {name: f"x{name}" for name in names(n)}}), fields),
    "$map with $in": Case(lambda n: compute({"$map": {"input": "$a", "in": {"$in": ["$$this", "$a"]}}}), array),
    "patterns on a long string": Case(lambda n: find({"a": {"$in": [Regex(f"a[ab]{{9}}[^a]{i}") for i in range(n // 16)]}}), lambda n: text(8 * n)),
    "comparisons with a collation": Case(
        lambda n: find({"$and": [{"a": {"$ne": "a" * 20 + name}} for name in names(n)]}, collation={"locale": "fr", "strength": 1}), text
    ),
    "schema enum of documents": Case(lambda n: schema(enum=[{"a": i} for i in range(n)]), fields),
    "schema required of a wide document": Case(lambda n: schema(required=names(n)), fields),
    "$or beside $in": Case(
        lambda n: find({"a": {"$in": numbers(n)}, "$or": [{"b": {"$gt": i}} for i in range(n)]}), index={"a": 1}
    ),
    "arrayFilters on an array": Case(
        lambda n: update({"$set": {f"a.$[{name}]": 1 for name in names(n)}}, arrayFilters=[{name: -1} for name in names(n)]), array
    ),
    "$unwind twice": Case(lambda n: aggregate({"$set": {"b": "$a"}}, {"$unwind": "$a"}, {"$unwind": "$b"}, {"$count": "n"}), array),
}

LONG_PATH, DEEP_PATH = path(100_000), path(150)
MEGABYTE = {"a": "x" * 1_000_000}
COUNT = {"$count": "n"}


def repeated(stage: Document) -> Document:
    """Applies a stage to its own output as often as a pipeline allows, and then compares and decodes the result."""
    return aggregate(*[stage] * 990, {"$group": {"_id": "$$ROOT"}}, COUNT)


def chained(n: int, wrap: Callable[[str], Any]) -> Document:
    """Command variables of which each is built from the previous one."""
    return {"v0": 1, **{f"v{i + 1}": wrap(f"$$v{i}") for i in range(n)}}


def hostile(command: Document, *codes: int | None, stored: Document | None = None) -> tuple[Case, tuple[int | None, ...]]:
    return Case(lambda n: command, lambda n: stored or {"a": 1}), codes


# Small requests that ask for unbounded depth or size, with the acceptable error codes (None is success).
EXPLOSIVE: dict[str, tuple[Case, tuple[int | None, ...]]] = {
    # Long paths
    "filter path": hostile(find({LONG_PATH: 1}), 5729100),
    "upsert path": hostile(update({"$set": {"b": 1}}, {LONG_PATH: 1}, upsert=True), 5729100),
    "findAndModify path": hostile({"findAndModify": "c", "query": {LONG_PATH: 1}, "update": [], "upsert": True}, 5729100),
    "update path": hostile(update({"$set": {LONG_PATH: 1}}), OVERFLOW),
    "$rename path": hostile(update({"$rename": {"a": "b." + LONG_PATH}}), OVERFLOW),
    "sort path": hostile(find({}, sort={LONG_PATH: 1}), OVERFLOW),
    "$push sort path": hostile(update({"$push": {"b": {"$each": [{}, {}], "$sort": {LONG_PATH: 1}}}}), None, OVERFLOW),
    "distinct path": hostile({"distinct": "c", "key": LONG_PATH}, OVERFLOW),
    "projection path": hostile(find({}, projection={LONG_PATH: 1}), OVERFLOW),
    "expression path": hostile(compute("$" + LONG_PATH), OVERFLOW),
    "$unwind path": hostile(aggregate({"$unwind": {"path": "$a", "includeArrayIndex": LONG_PATH}}), OVERFLOW),
    "$lookup path": hostile(aggregate(lookup(pipeline=[], **{"as": LONG_PATH})), OVERFLOW),
    "$densify path": hostile(aggregate({"$densify": {"field": LONG_PATH, "range": {"step": 1, "bounds": [0, 2]}}}), OVERFLOW),
    "$fill path": hostile(aggregate({"$fill": {"output": {LONG_PATH: {"value": 1}}}}), OVERFLOW),
    "$merge path": hostile(aggregate({"$merge": {"into": "d", "on": LONG_PATH}}), OVERFLOW),
    "index path": hostile(index({path(1000): 1}), 10396001),
    "text weight path": hostile(index({"a": "text"}, weights={LONG_PATH: 1}), None, 67),
    "wildcardProjection path": hostile(index({"$**": 1}, wildcardProjection={LONG_PATH: 1}), OVERFLOW),
    "validator path": hostile({"collMod": "c", "validator": {LONG_PATH: 1}}, 5729100),
    # Paths within nested objects
    "nested projection": hostile(find({}, projection=nest(190, lambda inner: {path(190): inner}, "$a")), OVERFLOW),
    "nested $addFields": hostile(aggregate({"$set": nest(190, lambda inner: {path(190): inner})}), OVERFLOW),
    "deep value at a deep path": hostile(update({"$set": {path(150, "b"): nest(150, lambda v: {"a": v})}}), OVERFLOW),
    "deep scope at a deep path": hostile(update({"$set": {path(150, "b"): Code("f", nest(150, lambda v: {"a": v}))}}), OVERFLOW),
    # Depth that accumulates
    "repeated $project": hostile(repeated({"$project": {DEEP_PATH: "$$ROOT"}}), OVERFLOW),
    "repeated $addFields": hostile(repeated({"$set": {DEEP_PATH: "$a"}}), OVERFLOW),
    "repeated $group": hostile(repeated({"$group": {"_id": "$$ROOT"}}), OVERFLOW),
    "repeated $push": hostile(repeated({"$group": {"_id": 1, "a": {"$push": "$$ROOT"}}}), OVERFLOW),
    "repeated $facet": hostile(repeated({"$facet": {"a": []}}), OVERFLOW),
    "repeated window": hostile(repeated({"$setWindowFields": {"output": {DEEP_PATH: {"$push": "$a"}}}}), OVERFLOW),
    "repeated update stage": hostile(update([{"$project": {DEEP_PATH: "$$ROOT"}}] * 990), OVERFLOW),
    "nested $lookup": hostile(aggregate(*nest(19, lambda inner: [lookup(pipeline=inner, **{"as": DEEP_PATH})], [])), OVERFLOW),
    "$reduce with $setField": hostile(reduce(100_000, {"$setField": {"field": "a", "input": {}, "value": "$$value"}}, 1), OVERFLOW),
    "$reduce with arrays": hostile(reduce(100_000, ["$$value"], 1), OVERFLOW),
    "chained variables": hostile(find({}, let=chained(20_000, lambda v: {"$setField": {"field": "a", "input": {}, "value": v}})), OVERFLOW),
    # Deep syntax
    "nested $and": hostile(find(nest(95, lambda inner: {"$and": [inner, {"a": 1}]}, {})), None),
    "nested schema": hostile(schema(**nest(190, lambda inner: {"not": inner}, {})), None),
    "nested expression": hostile(compute(nest(190, lambda inner: {"$abs": inner}, "$a")), None),
    "nested groups": hostile(find({"a": Regex("(" * 15_000 + ")" * 15_000)}), 51091),
    "nested lookaheads": hostile(find({"a": Regex("(?=" * 8000 + ")" * 8000)}), 51091),
    "literal braces": hostile(find({"a": {"$in": [Regex("{" * 32_000 + f"}}{i}") for i in range(10)]}}), None),
    "nested repetition": hostile(find({"a": Regex("a" + "{1}" * 10_000)}), None, 51091),
    # Size that accumulates
    "doubling $addFields": hostile(repeated({"$set": {"a": "$$ROOT", "b": "$$ROOT"}}), TOO_LARGE, OVERLOADED, stored=MEGABYTE),
    "doubling $bucketAuto": hostile(repeated({"$bucketAuto": {"groupBy": "$_id", "buckets": 1}}), MEMORY_LIMIT, OVERLOADED, stored={"_id": "x" * 900}),
    "many $bucketAuto": hostile(
        repeated({"$bucketAuto": {"groupBy": "$a", "buckets": 1, "output": {"a": {"$first": "$a"}}}}), None, stored={"a": "x" * 200_000}
    ),
    "many row buffers": hostile(repeated({"$set": {"b": 1}}), OVERLOADED, stored=MEGABYTE),
    "many copies in $project": hostile(aggregate({"$project": fields(10_000, "$a")}, COUNT), TOO_LARGE, stored=MEGABYTE),
    "many copies in a projection": hostile(find({}, projection=fields(10_000, "$a")), TOO_LARGE, stored=MEGABYTE),
    "many copies in an array": hostile(aggregate({"$set": {"b.c": "$a"}}, COUNT), TOO_LARGE, stored={**MEGABYTE, "b": [{}] * 10_000}),
    "many copies in $group": hostile(aggregate({"$group": {"_id": 1, **fields(10_000, {"$first": "$a"})}}, COUNT), MEMORY_LIMIT, OVERLOADED, stored=MEGABYTE),
    "many copies in windows": hostile(
        aggregate({"$setWindowFields": {"output": fields(10_000, {"$first": "$a"})}}, COUNT), 5414201, stored=MEGABYTE
    ),
    "many copies in $lookup variables": hostile(aggregate(lookup(let=fields(10_000, "$a"), pipeline=[]), COUNT), MEMORY_LIMIT, OVERLOADED, stored=MEGABYTE),
    "many copies in $merge variables": hostile(
        aggregate({"$merge": {"into": "c", "let": fields(10_000, "$a"), "whenMatched": []}}), MEMORY_LIMIT, OVERLOADED, stored=MEGABYTE
    ),
    "borrowing a large row": hostile(
        aggregate({"$project": fields(100, "$a")}, {"$replaceWith": "$$ROOT"}, COUNT), None, stored={"a": [None] * 100_000}
    ),
    "decoding a large row": hostile(
        aggregate({"$project": fields(100, "$a")}, {"$match": {"$expr": {"$setUnion": [["$$ROOT"]]}}}, COUNT),
        MEMORY_LIMIT,
        stored={"a": [None] * 100_000},
    ),
    "many copies of a pattern value": hostile(compute(["$a"] * 10_000), MEMORY_LIMIT, stored={"a": Regex("x" * 1_000_000)}),
    "many copies of a variable": hostile(aggregate({"$project": fields(10_000, "$$a")}, let=MEGABYTE), OVERLOADED),
    "many large variables": hostile(find({}, let={**MEGABYTE, **fields(10_000, "$$a")}), MEMORY_LIMIT),
    "many folded constants": hostile(compute([{"$range": [0, 100_000]}] * 1000), OVERLOADED),
    "many large patterns": hostile(find({"a": {"$in": [Regex(rf"\pL{{20}}{i}") for i in range(10_000)]}}), OVERLOADED),
    "many large lookaheads": hostile(find({"a": Regex(r"(?=\pL{50})" * 2500)}), 51091),
    "many conditions": hostile(find(fields(1_400_000, True)), OVERLOADED),
    "many window functions": hostile(aggregate({"$setWindowFields": {"output": fields(200_000, {"$sum": "$a"})}}), OVERLOADED),
    "many dotted paths": hostile(find({}, projection={f"{name}.{DEEP_PATH}": 1 for name in names(30_000)}), OVERLOADED),
    "nested large schema": hostile(schema(**nest(190, lambda inner: {"not": inner}, {"title": "x" * 10_000_000})), OVERLOADED),
    "filter copied into unions": hostile(aggregate(*[{"$unionWith": "d"}] * 990, {"$match": {"a": "x" * 4_000_000}}), None),
    "$replaceAll": hostile(compute({"$replaceAll": {"input": "$a", "find": "x", "replacement": "$a"}}), 13548, stored=MEGABYTE),
    "$zip with defaults": hostile(
        compute({"$zip": {"inputs": [{"$range": [0, 10_000]}, []], "useLongestLength": True, "defaults": [0, "$a"]}}), MEMORY_LIMIT, stored=MEGABYTE
    ),
    "$regexFindAll captures": hostile(compute({"$regexFindAll": {"input": "$a", "regex": "(?=(.*))" * 500}}), MEMORY_LIMIT, stored={"a": "x" * 2000}),
}
