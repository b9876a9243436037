"""The stored data, and valid operands for the table entries that accept none of the generic ones."""

import uuid
from datetime import datetime
from typing import Any

from bson import Binary, Int64, Timestamp

Document = dict[str, Any]

DATABASE = "hostile"
DATE = datetime(2020, 1, 1)
POINT = {"type": "Point", "coordinates": [1, 1]}
POLYGON = {"type": "Polygon", "coordinates": [[[0, 0], [2, 0], [2, 2], [0, 0]]]}
SESSION = {"id": Binary.from_uuid(uuid.UUID(int=1))}


def stored(size: int) -> Document:
    """Returns a document of about 45 × `size` bytes."""
    return {
        "number": 1,
        "date": DATE,
        "point": POINT,
        "vector": [1.0, 2.0],
        "title": "a b",
        "array": list(range(size)),
        "text": "a bc " * (3 * size),
        "object": {f"f{number}": None for number in range(size)},
        "pairs": [{"k": f"f{number}", "v": 1} for number in range(size // 4 + 1)],
    }


# Each entry is tried with the generic operands of its table, unless it has its own.
GENERIC_VALUES = [1, "a", [1, 2], {"a": 1}, True]
GENERIC_STAGES = [{}, 1, "$array", "array", {"x": "$array"}, {"array": 1}, ["array"]]
GENERIC_UPDATES = [{"number": 1}, {"array": [1, 2]}, {"array": 1}, {"x": True}]
GENERIC_EXPRESSIONS = [
    *("$array", "$text", "$object", "$pairs", "$number", {"date": "$date", "timezone": "UTC"}, {}),
    *(["$array", "$array"], ["$text", "$text"], ["$object", "$object"], ["$text", " "], ["$array", 1], ["$number", 2]),
    *(["$text", 0, 1], {"input": "$array", "n": 1}, {"input": "$text", "chars": "a"}, {"input": "$text", "regex": "(a)"}),
    {"input": "$object"},
]
GENERIC_ACCUMULATORS = [
    *("$array", "$object", "$number", {}, ["$number", "$number"], {"input": "$number"}, {"input": "$array", "n": 1}),
    *({"output": "$array", "sortBy": {"array": 1}}, {"output": "$array", "sortBy": {"array": 1}, "n": 1}),
]

FILTERS = {
    "$elemMatch": [{"$gt": 1}, {"a": 1}],
    "$not": [{"$in": [1]}],
    "$geoIntersects": [{"$geometry": POLYGON}],
    **dict.fromkeys(["$geoWithin", "$within"], [{"$geometry": POLYGON}, {"$polygon": [[0, 0], [2, 0], [2, 2]]}]),
    **dict.fromkeys(["$near", "$nearSphere", "$geoNear"], [{"$geometry": POINT, "$minDistance": 0, "$maxDistance": 9}]),
    **dict.fromkeys(["$and", "$or", "$nor"], [[{"array": -1}], [{"text": {"$regex": "a.*x"}}]]),
    "$jsonSchema": [{"required": ["array"], "properties": {"array": {"uniqueItems": True, "anyOf": [{"enum": [1]}]}}}],
    "$text": [{"$search": "a"}],
    "$where": ["function () { return this.array.map(n => this.text + n).join() }"],
}

UPDATES = {
    "$addToSet": [{"array": {"$each": [1]}}],
    "$bit": [{"number": {"or": 1}}],
    "$push": [{"array": {"$each": [1], "$position": 1, "$sort": {"a": 1}, "$slice": 9}}],
    "$rename": [{"array": "x"}],
    "$set": [{"x": 1}, {"array.$[]": "a"}, {"array.1400000": 1}],
}

PERCENTILES = {
    "$median": [{"input": "$array", "method": "approximate"}],
    "$percentile": [{"input": "$array", "p": [0.5], "method": "approximate"}],
}

EXPRESSIONS = {
    **PERCENTILES,
    **dict.fromkeys(["$dateAdd", "$dateSubtract"], [{"startDate": "$date", "unit": "day", "amount": 1}]),
    **dict.fromkeys(["$replaceAll", "$replaceOne"], [{"input": "$text", "find": "a", "replacement": "$text"}]),
    **dict.fromkeys(["$tsIncrement", "$tsSecond"], [Timestamp(1, 1)]),
    **dict.fromkeys(["$hash", "$hexHash"], [{"input": "$text", "algorithm": "sha256"}]),
    "$convert": [{"input": "$array", "to": "string", "onError": 1}],
    "$dateDiff": [{"startDate": "$date", "endDate": "$date", "unit": "day"}],
    "$dateFromParts": [{"year": 2000, "day": 1}],
    "$dateFromString": [{"dateString": "2020-01-01", "format": "%Y-%m-%d"}],
    "$dateToString": [{"date": "$date", "format": "%Y"}],
    "$dateTrunc": [{"date": "$date", "unit": "day", "binSize": 1}],
    "$filter": [{"input": "$array", "cond": {"$in": [-1, "$array"]}}],
    "$function": [{"body": "function (n, x) { return Array(n).fill(x) }", "args": [1, "$array"], "lang": "js"}],
    "$let": [{"vars": {"x": {"$reverseArray": "$array"}}, "in": ["$$x"]}],
    "$map": [{"input": "$array", "in": "$text"}, {"input": "$array", "in": {"$reverseArray": "$array"}}],
    "$meta": ["indexKey"],
    "$reduce": [{"input": "$array", "initialValue": [1], "in": {"$concatArrays": ["$$value", "$$value"]}}],
    "$setField": [{"field": "a", "input": "$object", "value": "$array"}],
    "$sortArray": [{"input": "$pairs", "sortBy": {"k": 1}}],
    "$subtype": [b"a"],
    "$switch": [{"branches": [{"case": {"$in": [-1, "$array"]}, "then": 1}], "default": 1}],
    "$toArray": ["[1]"],
    "$toDate": ["2020-01-01"],
    "$toObject": ['{"a": 1}'],
    "$toObjectId": ["0" * 24],
    "$toUUID": [str(uuid.UUID(int=1))],
    "$unsetField": [{"field": "a", "input": "$object"}],
    "$zip": [{"inputs": ["$array", "$array"], "useLongestLength": True}],
}

APPEND = "function (all, more) { return all.concat(more) }"
ACCUMULATORS = {
    **PERCENTILES,
    "$accumulator": [
        {"init": "function () { return [] }", "accumulate": APPEND, "accumulateArgs": ["$array"], "merge": APPEND, "lang": "js"}
    ],
    "$expMovingAvg": [{"input": "$number", "N": 2}],
    "$shift": [{"output": "$array", "by": 1, "default": 1}],
}

SEARCH = {"text": {"path": "title", "query": "a"}}
STAGES = {
    "$bucket": [{"groupBy": "$number", "boundaries": [0, 2], "output": {"x": {"$push": "$array"}}}],
    "$bucketAuto": [{"groupBy": "$array", "buckets": 2, "output": {"x": {"$push": "$array"}}}],
    "$currentOp": [{"idleCursors": True}],
    "$densify": [{"field": "number", "partitionByFields": ["text"], "range": {"step": 1, "bounds": [0, 3]}}],
    "$documents": [[{"x": {"$range": [0, 3]}}]],
    "$facet": [{"x": [{"$sort": {"array": 1}}]}, {"x": [{"$unwind": "$array"}]}],
    "$fill": [{"sortBy": {"_id": 1}, "partitionByFields": ["text"], "output": {"x": {"method": "locf"}}}],
    "$geoNear": [{"near": POINT, "distanceField": "x", "query": {"number": 1}}],
    "$graphLookup": [
        {"from": "large", "startWith": "$array", "connectFromField": "array", "connectToField": "array", "as": "x", "maxDepth": 0}
    ],
    "$group": [{"_id": {"x": "$array"}, "x": {"$push": "$$ROOT"}}],
    "$lookup": [
        {"from": "large", "localField": "array", "foreignField": "array", "as": "x"},
        {"from": "small", "let": {"x": "$array"}, "pipeline": [{"$set": {"x": "$$x"}}], "as": "x"},
    ],
    "$merge": [{"into": "output", "on": ["_id"], "let": {"x": "$array"}, "whenMatched": [{"$set": {"x": "$$x"}}]}],
    "$out": ["output"],
    "$rankFusion": [{"input": {"pipelines": {"x": [{"$sort": {"number": 1}}]}}}],
    "$redact": ["$$DESCEND"],
    "$replaceRoot": [{"newRoot": {"x": "$$ROOT"}}],
    "$sample": [{"size": 1}],
    "$score": [{"score": "$number"}],
    "$scoreFusion": [{"input": {"pipelines": {"x": [{"$score": {"score": "$number"}}]}, "normalization": "minMaxScaler"}}],
    "$search": [SEARCH | {"highlight": {"path": ["title"], "maxNumPassages": 1}, "sort": {"number": 1}, "scoreDetails": True}],
    "$searchMeta": [{"facet": {"facets": {"x": {"type": "number", "path": "number", "boundaries": [0, 2]}}}}],
    "$setWindowFields": [{"partitionBy": "$text", "sortBy": {"_id": 1}, "output": {"x": {"$push": "$array"}}}],
    "$unionWith": [{"coll": "large", "pipeline": [{"$sort": {"array": 1}}]}],
    "$vectorSearch": [{"index": "default", "path": "vector", "queryVector": [1.0, 2.0], "numCandidates": 2, "limit": 1}],
}

# The fields of commands. The name of the collection is added, unless the command has a value here.
QUERY = {"array": {"$in": [1]}}
PIPELINE = [{"$set": {"x": "$array"}}]
PRIVILEGE = {"resource": {"db": DATABASE, "collection": "c"}, "actions": ["find"]}
SYNONYMS = [{"name": "a", "analyzer": "lucene.standard", "source": {"collection": "synonyms"}}]
SEARCH_DEFINITION = {"mappings": {"dynamic": True}, "synonyms": SYNONYMS, "storedSource": {"include": ["title"]}}
READ_COMMANDS = {
    "aggregate": [{"pipeline": PIPELINE, "let": {"x": [1]}, "cursor": {"batchSize": 0}}],
    "count": [{"query": QUERY, "hint": {"_id": 1}}],
    "currentOp": [{"currentOp": 1, "$ownOps": True, "$or": [{"ns": "a"}], "$db": "admin"}],
    "dataSize": [{"dataSize": f"{DATABASE}.large", "keyPattern": {"_id": 1}, "min": {"_id": 0}, "max": {"_id": 9}}],
    "dbHash": [{"dbHash": 1, "collections": ["large"]}],
    "dbStats": [{"dbStats": 1, "scale": 1}],
    "distinct": [{"key": "array", "query": QUERY}],
    "endSessions": [{"endSessions": [SESSION]}],
    "explain": [
        {"explain": {"find": "small", "filter": {"$or": [QUERY]}, "projection": {"a": 1}}},
        {"explain": {"aggregate": "small", "pipeline": PIPELINE, "cursor": {}}},
    ],
    "find": [{"filter": QUERY, "sort": {"array": 1}, "projection": {"x": "$array"}, "collation": {"locale": "de"}, "batchSize": 1}],
    "hello": [{"hello": 1, "compression": ["zlib"], "saslSupportedMechs": "a.b"}],
    "killCursors": [{"cursors": [Int64(1)]}],
    "killOp": [{"killOp": 1, "op": 2**30, "$db": "admin"}],
    "killSessions": [{"killSessions": [SESSION]}],
    "listCollections": [{"listCollections": 1, "filter": {"a": 1}}],
    "mapReduce": [
        {
            "map": "function () { this.array.forEach(n => emit(n, this.text)) }",
            "reduce": "function (key, values) { return values.join() }",
            "scope": {"a": 1},
            "out": {"inline": 1},
        }
    ],
    "ping": [{"ping": 1, "comment": {"a": [1]}, "$readPreference": {"mode": "nearest", "tags": [{"a": "b"}]}}],
    "profile": [{"profile": 0, "filter": {"$or": [{"ns": "a"}]}}],
    "quireAdviseIndex": [{"quireAdviseIndex": {"find": "large", "filter": {"$or": [QUERY]}, "sort": {"number": 1}}}],
    "refreshSessions": [{"refreshSessions": [SESSION]}],
    "rolesInfo": [{"rolesInfo": ["dbOwner"], "showPrivileges": True}],
    "saslStart": [{"saslStart": 1, "mechanism": "SCRAM-SHA-256", "payload": b"n,,n=hostile,r=a", "options": {"skipEmptyExchange": True}}],
    "usersInfo": [{"usersInfo": ["hostile"]}],
}
WRITE_COMMANDS = {
    "bulkWrite": [
        {"bulkWrite": 1, "ops": [{"insert": 0, "document": {"a": 1}}], "nsInfo": [{"ns": f"{DATABASE}.output"}], "$db": "admin"}
    ],
    "cloneCollectionAsCapped": [{"toCollection": "capped", "size": 4096}],
    "collMod": [{"validator": {"$or": [{"a": 1}]}, "validationAction": "warn"}],
    "convertToCapped": [{"size": 4096}],
    "createIndexes": [{"indexes": [{"key": {"number": 1}, "name": "i", "partialFilterExpression": QUERY, "collation": {"locale": "de"}}]}],
    "createSearchIndexes": [{"indexes": [{"name": "i", "definition": SEARCH_DEFINITION}]}],
    "delete": [{"deletes": [{"q": QUERY, "limit": 0}]}],
    "findAndModify": [{"query": QUERY, "update": PIPELINE, "fields": {"x": 1}, "upsert": True}],
    "insert": [{"documents": [{"_id": 1, "a": [1]}], "ordered": False}],
    "planCacheSetFilter": [{"query": QUERY, "indexes": [{"_id": 1}]}],
    "renameCollection": [{"to": f"{DATABASE}.renamed", "dropTarget": True, "$db": "admin"}],
    "update": [{"updates": [{"q": {"number": 1}, "u": {"$set": {"array.$[x]": 1}}, "arrayFilters": [{"x": 1}], "upsert": True}]}],
}
CREATING_COMMANDS = {
    "create": [{"viewOn": "small", "pipeline": PIPELINE}, {"validator": QUERY}, {"timeseries": {"timeField": "date", "metaField": "m"}}],
    "createRole": [{"privileges": [PRIVILEGE], "roles": ["read"]}],
    "createUser": [{"pwd": "a", "roles": ["read"], "customData": {"a": [1]}}],
}
INDEX_COMMANDS = {
    "dropIndexes": [{"index": ["default"]}, {"index": {"number": 1}}],
    "dropSearchIndex": [{"name": "default"}],
    "updateSearchIndex": [{"name": "default", "definition": SEARCH_DEFINITION}],
}
USER_COMMANDS = {
    **dict.fromkeys(["grantPrivilegesToRole", "revokePrivilegesFromRole"], [{"privileges": [PRIVILEGE]}]),
    **dict.fromkeys(["grantRolesToRole", "grantRolesToUser", "revokeRolesFromRole", "revokeRolesFromUser"], [{"roles": ["read"]}]),
    **dict.fromkeys(["dropRole", "dropUser"], [{"comment": "a"}]),
    "updateUser": [{"pwd": "a", "customData": {"a": [1]}, "authenticationRestrictions": [{"clientSource": ["127.0.0.1"]}]}],
}

# Search options by name. An entry gets its required options, and each of the others in turn.
REQUIRED_SEARCH_OPTIONS = {
    **dict.fromkeys(["minGram", "origin", "pivot", "gte", "k", "limit", "group", "value"], 1),
    **dict.fromkeys(["maxGram", "minShingleSize", "maxShingleSize", "maxTokenCount", "dimensions", "numDimensions", "numCandidates"], 2),
    **dict.fromkeys(["vector", "queryVector"], [1.0, 2.0]),
    **{"path": "title", "defaultPath": "title", "query": "a", "allowAnalyzedField": True, "like": [{"title": "a"}]},
    **{"should": [SEARCH], "operator": SEARCH, "geometry": POLYGON, "relation": "intersects", "ancestorPath": "pairs"},
    **{"pattern": "(.*b|a)", "replacement": "aa", "matches": "all", "mappings": {"a": "bb"}, "tokens": ["a"]},
    **{"stemmerName": "english", "dynamic": True},
}
OPTIONAL_SEARCH_OPTIONS = {
    **dict.fromkeys(["must", "mustNot", "filter"], [SEARCH]),
    **dict.fromkeys(["fields", "multi"], {"a": {"type": "string"}}),
    **{"fuzzy": {"maxEdits": 2, "maxExpansions": 9}, "score": {"function": {"add": [{"constant": 1}, {"constant": 1}]}}},
    **{"ignoredTags": ["a"], "protectedWords": {"words": ["a"]}, "tokenization": "nGram", "hnswOptions": {"maxEdges": 16}},
    **dict.fromkeys(["exact", "foldDiacritics", "ignoreCase", "indexDoubles", "indexIntegers", "indexShapes", "store"], True),
    **dict.fromkeys(["analyzer", "searchAnalyzer"], "lucene.english"),
    **dict.fromkeys(["norms", "originalTokens", "termNotInBounds"], "include"),
    **{"box": {"bottomLeft": POINT, "topRight": {"type": "Point", "coordinates": [2, 2]}}, "circle": {"center": POINT, "radius": 9}},
    **{"doesNotAffect": ["a"], "matchCriteria": "all", "minimumShouldMatch": 1, "synonyms": "a", "tokenOrder": "sequential"},
    **{"indexOptions": "offsets", "normalizer": "lowercase", "representation": "int64", "similarity": {"type": "bm25"}},
    **{"indexingMethod": "flat", "quantization": "scalar", "storedSource": {"include": ["k"]}},
    **{"delimiterOptions": {"concatenateAll": True, "preserveOriginal": True}, "normalizationForm": "nfkd"},
}
# Options that take the place of a required one.
ALTERNATIVE_SEARCH_OPTIONS = {"box": "geometry", "circle": "geometry", "exact": "numCandidates", "gt": "gte"}
# Options that differ for one entry. None omits an option.
SEARCH_OVERRIDES = {
    **dict.fromkeys(["equals", "near", "range"], {"path": "number"}),
    **dict.fromkeys(["geoShape", "geoWithin"], {"path": "point"}),
    **dict.fromkeys(["knnBeta", "vectorSearch"], {"path": "vector", "query": None}),
    **dict.fromkeys(["knnVector", "vector"], {"similarity": "cosine"}),
    "embeddedDocument": {"path": "parts", "operator": {"exists": {"path": "parts.a"}}},
    "in": {"path": "number", "value": [1]},
    "text": {"path": ["title"], "query": ["a"]},
}
SEARCH_FIELDS = {
    "title": [{"type": "string"}, {"type": "autocomplete"}],
    "number": {"type": "number"},
    "point": {"type": "geo", "indexShapes": True},
    "vector": {"type": "vector", "numDimensions": 2, "similarity": "cosine"},
    "parts": {"type": "embeddedDocuments", "dynamic": True},
}
