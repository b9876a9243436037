"""Generates documents, filters, updates and expressions.

The domains are small, so that values collide and filters match. Doubles are multiples of 0.5, so that
the order of additions does not matter.
"""

import random
from collections.abc import Callable
from datetime import datetime
from typing import Any

from bson import Decimal128, Int64, ObjectId, Regex
from steps import Document

# These hold any value. `n` holds a number, `s` a string, `t` a date, `l` an array of scalars and `o` an
# array of documents, if they are present and no update has put something else there.
UNTYPED = ["a", "b"]
FIELDS = [*UNTYPED, "n", "s", "t", "l", "o"]
NESTED = ["a.x", "b.y", "a.x.y", "o.x", "o.y"]
POSITIONAL = ["l.0", "l.2", "a.1", "o.0.x", "o.1.y"]

STRINGS = ["", "a", "A", "ab", "b", "B c", "é", "10", "9"]
# A TTL index expires the dates in the past, and never those in the future.
DATES = [
    datetime(2001, 2, 3, 4, 5),
    datetime(2001, 2, 3, 4, 50),
    datetime(2012, 12, 31),
    datetime(2090, 1, 1),
]
TYPES = ["number", "int", "double", "string", "array", "object", "null", "date", "bool"]
COMPARISONS = ["$eq", "$ne", "$lt", "$lte", "$gt", "$gte"]

# Operators with their number of operands, or the names of their operands. Functions such as `$exp` are
# missing because their last digit depends on the C library, and set operators because they define no order.
SIGNATURES: dict[str, int | str] = {
    **dict.fromkeys(
        "abs ceil floor sqrt size first last reverseArray not bitNot isoDayOfWeek".split(), 1
    ),
    **dict.fromkeys("toInt toLong toDouble toDecimal toBool toString toDate toUpper".split(), 1),
    **dict.fromkeys("strLenBytes binarySize bsonSize arrayToObject objectToArray".split(), 1),
    **dict.fromkeys("allElementsTrue anyElementTrue sum avg min max mergeObjects".split(), 1),
    **dict.fromkeys("add subtract multiply divide mod round trunc bitAnd bitXor cmp in".split(), 2),
    **dict.fromkeys("concat split strcasecmp indexOfCP concatArrays arrayElemAt slice".split(), 2),
    **dict.fromkeys("setEquals setIsSubset".split(), 2),
    **dict.fromkeys("substrCP substrBytes indexOfArray indexOfBytes".split(), 3),
    "trim": "input chars",
    "replaceOne": "input find replacement",
    "regexFindAll": "input regex",
    "firstN": "input n",
    "maxN": "input n",
    "getField": "input field",
    "dateToParts": "date",
    "dateFromParts": "year month day",
}


class Language(random.Random):
    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def one_of(self, *makers: Callable[[], Any]) -> Any:
        return self.choice(makers)()

    def several(self, make: Callable[[], Any], least: int, most: int) -> list[Any]:
        return [make() for _ in range(self.randint(least, most))]

    def subset(self, items: list[str], least: int, most: int) -> list[str]:
        return self.sample(items, self.randint(least, most))

    def path(self) -> str:
        return self.choice(FIELDS * 2 + NESTED)

    def disjoint(self, paths: list[str], most: int) -> list[str]:
        """Returns paths that begin with different fields, so that they cannot conflict."""
        return list({path.split(".")[0]: path for path in self.subset(paths, 1, most)}.values())

    # Values

    def number(self) -> Any:
        small = self.randint(-1, 4)
        rare = [float(small), small + 0.5, Int64(small), Decimal128(f"{small}.0"), 2**31 - 1]
        return small if self.chance(0.6) else self.choice(rare)

    def string(self) -> str:
        return self.choice(STRINGS)

    def date(self) -> datetime:
        return self.choice(DATES)

    def scalar(self) -> Any:
        def rare() -> Any:
            return self.choice([None, None, True, False, self.date(), ObjectId("0" * 24), b"x"])

        return self.one_of(self.number, self.number, self.string, rare)

    def value(self, depth: int = 2) -> Any:
        if depth == 0 or self.chance(0.55):
            return self.scalar()
        if self.chance(0.5):
            return self.several(lambda: self.value(depth - 1), 0, 3)
        return {name: self.value(depth - 1) for name in self.subset(["x", "y"], 0, 2)}

    def element(self) -> Document:
        return {name: self.value(1) for name in self.subset(["x", "y"], 1, 2)}

    def operand(self, path: str) -> Any:
        """Returns a value that is likely to occur at a path, or among its elements."""
        typed = {
            "n": self.number,
            "s": self.string,
            "t": self.date,
            "l": self.scalar,
            "o": self.element,
        }
        return typed[path]() if path in typed and self.chance(0.9) else self.value(1)

    def stored(self, path: str) -> Any:
        if path in ("l", "o"):
            return self.several(self.scalar if path == "l" else self.element, 0, 3)
        return self.value() if path in UNTYPED else self.operand(path)

    def fields(self) -> Document:
        return {name: self.stored(name) for name in self.subset(FIELDS, 3, 7)}

    # Filters

    def filter(self, depth: int = 2) -> Document:
        if depth and self.chance(0.25):
            operator = self.choice(["$and", "$or", "$or", "$nor"])
            return {operator: self.several(lambda: self.filter(depth - 1), 1, 3)}
        if self.chance(0.06):
            return {"$expr": self.boolean(1)}
        if self.chance(0.03):
            return {"$jsonSchema": self.schema()}
        paths = self.several(
            lambda: self.choice(POSITIONAL) if self.chance(0.1) else self.path(), 1, 2
        )
        return {path: self.condition(path) for path in paths[: 1 + self.chance(0.5)]}

    def condition(self, path: str) -> Any:
        if self.chance(0.2):
            return self.operand(path)
        operators = self.operator(path)
        if self.chance(0.15):
            return {"$not": operators}
        return operators | self.operator(path) if self.chance(0.15) else operators

    def operator(self, path: str) -> Document:
        def operands() -> list[Any]:
            return self.several(lambda: self.operand(path), 0, 3)

        def compare() -> Document:
            return {self.choice(COMPARISONS): self.operand(path)}

        def on_element() -> Document:
            return {name: self.condition(name) for name in self.subset(["x", "y"], 1, 2)}

        return self.one_of(
            *[compare] * 6,
            lambda: {self.choice(["$in", "$in", "$nin", "$all"]): operands()},
            lambda: {"$in": [*operands(), self.choice([None, [], Regex("^a")])]},
            lambda: {"$exists": self.chance(0.6)},
            lambda: {"$type": self.subset(TYPES, 1, 2)},
            lambda: {"$size": self.randint(0, 2)},
            lambda: {"$regex": self.choice(["^a", "b$", "^[0-9]", "(?i)^b"])},
            lambda: self.choice([{"$mod": [2, 1]}, {"$bitsAnySet": 3}, {"$bitsAllClear": [0]}]),
            lambda: {"$elemMatch": compare() | compare()},
            lambda: {"$elemMatch": on_element()},
        )

    def schema(self) -> Document:
        rules = [{"minimum": 1}, {"maxLength": 1}, {"maxItems": 2}, {"uniqueItems": True}]
        rules += [{"bsonType": self.subset(TYPES, 3, 6)}, {"items": {"not": {"type": "string"}}}]
        schema = {"properties": {name: self.choice(rules) for name in self.subset(FIELDS, 1, 2)}}
        return schema | {"required": self.subset(FIELDS, 1, 1)} if self.chance(0.3) else schema

    # Updates

    def update(self) -> Document:
        """Returns the fields `u` and `arrayFilters` of an update statement."""
        if self.chance(0.15):
            return {"u": [self.reshaping_stage()]}
        if self.chance(0.1):
            path, element = self.choice([("l.$[e]", "e"), ("o.$[e].x", "e.y")])
            condition = self.operator("l")
            # mongod rewrites `$all: []` to a constant, and then misses the identifier in it.
            filters = [{element: {"$in": []} if condition == {"$all": []} else condition}]
            return {"u": {"$set": {path: self.value(1)}}, "arrayFilters": filters}
        update: Document = {}
        for path in self.disjoint(FIELDS * 3 + NESTED + POSITIONAL + ["l.$[]", "o.$[].y"], 3):
            operator, operand = self.modifier(path)
            update.setdefault(operator, {})[path] = operand
        return {"u": update}

    def modifier(self, path: str) -> tuple[str, Any]:
        def operands() -> list[Any]:
            return self.several(lambda: self.operand(path), 0, 3)

        def push() -> Document:
            order = {"x": 1} if path == "o" else self.choice([1, -1])
            options = {
                "$position": self.randint(-2, 2),
                "$slice": self.randint(-3, 3),
                "$sort": order,
            }
            return {"$each": operands()} | {
                name: options[name] for name in self.subset(list(options), 0, 2)
            }

        makers = [
            lambda: ("$set", self.stored(path)),
            lambda: (self.choice(["$set", "$min", "$max", "$setOnInsert"]), self.stored(path)),
            lambda: self.choice([("$unset", 1), ("$rename", self.choice(["b", "a.y", "z"]))]),
        ]
        if path == "n" or self.chance(0.15):
            makers += [lambda: (self.choice(["$inc", "$mul"]), self.number())] * 3
            makers += [lambda: ("$bit", {self.choice(["and", "or", "xor"]): self.randint(0, 7)})]
        if path in ("l", "o") or self.chance(0.15):
            makers += [
                lambda: (self.choice(["$push", "$addToSet", "$pull"]), self.operand(path)),
                lambda: ("$push", push()),
                lambda: ("$addToSet", {"$each": operands()}),
                lambda: (
                    "$pull",
                    {"x": self.condition("x")} if path == "o" else self.operator(path),
                ),
                lambda: ("$pullAll", operands()),
                lambda: ("$pop", self.choice([1, -1])),
            ]
        return self.one_of(*makers)

    def reshaping_stage(self) -> Document:
        """Returns a stage that keeps `_id`, and the number and order of the documents."""
        paths = self.disjoint(FIELDS + NESTED, 3)
        return self.one_of(
            lambda: {"$set": {path: self.expression() for path in paths}},
            lambda: {"$set": {self.choice(FIELDS): self.reference()}},
            lambda: {"$unset": paths},
            lambda: {"$project": dict.fromkeys(paths, 1) | {"z": self.reference()}},
            lambda: {"$replaceWith": {"$mergeObjects": [{"b": self.expression()}, "$$ROOT"]}},
        )

    def unchecked_call(self) -> Document:
        """Returns an operator whose operands may have any type.

        They are not constants, which mongod may evaluate first, so that it skips an invalid one or fails early.
        """

        def operand() -> str:
            return self.choice(["$n", "$s", "$l", "$_id"]) if self.chance(0.5) else self.reference()

        name, signature = self.choice(list(SIGNATURES.items()))
        if isinstance(signature, str):
            return {f"${name}": {argument: operand() for argument in signature.split()}}
        return {f"${name}": [operand() for _ in range(signature)]}

    # The expressions below cannot fail, because an optimizer may skip or reorder their evaluation.

    def reference(self) -> str:
        return f"${self.path()}"

    def guarded(self, path: str, types: list[str], default: Any) -> Document:
        return {"$cond": [{"$in": [{"$type": f"${path}"}, types]}, f"${path}", default]}

    def expression(self, depth: int = 2) -> Any:
        if depth == 0:
            return self.reference() if self.chance(0.7) else {"$literal": self.value(1)}

        def inner() -> Any:
            return self.expression(depth - 1)

        return self.one_of(
            inner,
            lambda: self.numeric(depth),
            lambda: self.text(depth),
            lambda: self.array(depth),
            lambda: self.boolean(depth),
            lambda: {"$ifNull": [inner(), inner()]},
            lambda: {"$cond": [self.boolean(depth - 1), inner(), inner()]},
            lambda: {"$arrayElemAt": [self.array(depth - 1), self.randint(-2, 2)]},
            lambda: {self.choice(["$min", "$max", "$first", "$last"]): [self.array(depth - 1)]},
            lambda: {"$getField": {"field": self.text(0), "input": "$$ROOT"}},
            lambda: {"$let": {"vars": {"v": inner()}, "in": {"x": "$$v", "y": "$$v.x"}}},
            lambda: {
                "$convert": {
                    "input": inner(),
                    "to": self.choice(["int", "double", "bool"]),
                    "onError": "no",
                }
            },
            lambda: {
                "$dateTrunc": {
                    "date": self.instant(),
                    "unit": self.choice(["hour", "week", "year"]),
                }
            },
        )

    def instant(self) -> Any:
        return self.guarded("t", ["date"], DATES[0])

    def boolean(self, depth: int) -> Any:
        def inner() -> Any:
            return self.expression(max(depth - 1, 0))

        def compare() -> Document:
            return {self.choice(COMPARISONS): [inner(), inner()]}

        return self.one_of(
            *[compare] * 3,
            lambda: {self.choice(["$and", "$or"]): [compare(), inner()]},
            lambda: {self.choice(["$not", "$isArray", "$isNumber"]): [inner()]},
            lambda: {"$in": [inner(), self.array(0)]},
            lambda: {self.choice(["$setIsSubset", "$setEquals"]): [self.array(0), self.array(0)]},
        )

    def numeric(self, depth: int) -> Any:
        if depth == 0:
            return self.guarded(
                self.choice(["n", "n", "a"]), ["int", "long", "double", "decimal"], 2
            )

        def inner() -> Any:
            return self.numeric(depth - 1)

        return self.one_of(
            lambda: {self.choice(["$add", "$subtract", "$multiply"]): [inner(), self.number()]},
            lambda: {self.choice(["$divide", "$mod"]): [inner(), 2]},
            lambda: {self.choice(["$abs", "$ceil", "$floor", "$round", "$trunc"]): inner()},
            lambda: {self.choice(["$size", "$sum"]): [self.array(depth - 1)]},
            lambda: {"$strLenCP": self.text(depth - 1)},
            lambda: {"$cmp": [self.expression(depth - 1), self.expression(0)]},
            lambda: {"$indexOfArray": [self.array(depth - 1), self.expression(0)]},
            lambda: {self.choice(["$year", "$isoWeek", "$dayOfYear"]): self.instant()},
        )

    def text(self, depth: int) -> Any:
        if depth == 0:
            return self.guarded(self.choice(["s", "s", "b"]), ["string"], "n")

        def inner() -> Any:
            return self.text(depth - 1)

        return self.one_of(
            lambda: {"$concat": [inner(), inner()]},
            lambda: {self.choice(["$toUpper", "$toLower"]): inner()},
            lambda: {"$substrCP": [inner(), self.randint(0, 1), self.randint(0, 2)]},
            lambda: {"$replaceAll": {"input": inner(), "find": "a", "replacement": self.string()}},
            lambda: {"$type": [self.expression(depth - 1)]},
            lambda: {"$toString": self.numeric(depth - 1)},
            lambda: {
                "$dateToString": {
                    "date": self.instant(),
                    "timezone": "Asia/Kolkata",
                    "format": "%Y-%j %H:%M",
                }
            },
        )

    def array(self, depth: int) -> Any:
        if depth == 0:
            return self.guarded(self.choice(["l", "l", "o", "a", "o.x"]), ["array"], [1, "a"])

        def inner() -> Any:
            return self.array(depth - 1)

        keep = {self.choice(COMPARISONS): ["$$this", self.expression(0)]}
        return self.one_of(
            lambda: [self.expression(depth - 1), self.expression(0)],
            lambda: {"$concatArrays": [inner(), inner()]},
            lambda: {"$slice": [inner(), self.randint(-2, 2)]},
            lambda: {"$reverseArray": [inner()]},
            lambda: {"$filter": {"input": inner(), "cond": keep}},
            lambda: {"$map": {"input": inner(), "in": self.choice(["$$this.x", keep])}},
            lambda: {"$zip": {"inputs": [inner(), inner()], "useLongestLength": self.chance(0.5)}},
            lambda: {"$split": [self.text(depth - 1), "a"]},
            lambda: {"$objectToArray": self.guarded("a", ["object"], {"x": 1})},
        )
