"""Generates a sequence of steps from a seed.

Each step has one right result. A statement that changes one document names its `_id` or sorts by it, and
an order is compared only after a sort that ends in `_id`.
"""

from dataclasses import replace
from typing import Any

from language import FIELDS, NESTED, Language
from steps import SERIES, VIEW, Command, Document, Expire, Restart, Step, Transaction

COLLECTIONS = ["first", "first", "second"]
INDEX_NAMES = ["i0", "i1", "i2"]
CASE_INSENSITIVE = {"locale": "en", "strength": 2}
STEPS = 60


def sequence(seed: int) -> list[Step]:
    return Generator(seed).sequence()


class Generator(Language):
    # The `_id` of the latest measurement. A time series has no unique index that would reject a repeated one.
    measurements = 0

    def sequence(self) -> list[Step]:
        steps: list[Step] = [self.create(name) for name in ("first", "second")]
        steps += [self.insert(name, 8, 14) for name in ("first", "second")]
        stages = [{"$match": self.filter()}, self.reshaping_stage()][self.randint(0, 1) :]
        steps.append(Command({"create": VIEW, "viewOn": "first", "pipeline": stages}))
        weights = {
            self.read_anywhere: 40,
            self.write: 35,
            self.change_indexes: 8,
            self.transaction: 5,
            self.write_pipeline: 4,
            self.change_collection: 1.5,
            Expire: 0.7,
            lambda: Restart(crash=self.chance(0.5)): 0.3,
        }
        if self.chance(0.4):
            options = {"timeField": "t", "metaField": "m"}
            steps += [Command({"create": SERIES, "timeseries": options}), self.measure()]
            weights[self.on_series] = 25
        return steps + [
            make() for make in self.choices(list(weights), list(weights.values()), k=STEPS)
        ]

    def collection(self) -> str:
        return self.choice(COLLECTIONS)

    def identifier(self) -> int:
        return self.randint(0, 19)

    def order(self) -> Document:
        paths = self.disjoint(FIELDS + NESTED, 1) if self.chance(0.8) else []
        return {path: self.choice([1, -1]) for path in [*paths, "_id"]}

    # The catalog

    def create(self, name: str) -> Command:
        options: Document = {}
        if self.chance(0.3):
            options["changeStreamPreAndPostImages"] = {"enabled": True}
        if self.chance(0.15):
            options["validator"] = {"$jsonSchema": self.schema()}
        if self.chance(0.15):
            options["clusteredIndex"] = {"key": {"_id": 1}, "unique": True}
        return Command({"create": name} | options)

    def change_collection(self) -> Command:
        source, target = self.sample(["first", "second"], 2)
        level = self.choice(["strict", "moderate"])
        return self.one_of(
            lambda: Command(
                {"renameCollection": source, "to": target, "dropTarget": self.chance(0.7)}
            ),
            lambda: Command(
                {"collMod": source, "validator": self.filter(0), "validationLevel": level}
            ),
            lambda: Command({"drop": "second"}),
            lambda: self.create(source),
        )

    def change_indexes(self) -> Command:
        collection, name = self.collection(), self.choice(INDEX_NAMES)
        if self.chance(0.15):
            return Command({"dropIndexes": collection, "index": name})
        if self.chance(0.08):
            return Command(
                {"collMod": collection, "index": {"name": name, "hidden": self.chance(0.5)}}
            )
        key = {path: self.choice([1, -1]) for path in self.subset(FIELDS + NESTED, 1, 2)}
        options = self.choice(
            [
                *[{}] * 4,
                {"sparse": True},
                {"unique": True, "sparse": True},
                {"partialFilterExpression": {"n": {"$gt": 0}}, "unique": self.chance(0.3)},
                {"collation": CASE_INSENSITIVE},
                {"key": {self.choice(["$**", "a.$**"]): 1}},
                {"key": {self.choice(["n", "s"]): "hashed"}},
                *[{"key": {"t": 1}, "expireAfterSeconds": 60}] * 2,
            ]
        )
        # A build can fail for several reasons at once, such as a duplicate key and parallel arrays.
        index = {"key": key, "name": name} | options
        return Command({"createIndexes": collection, "indexes": [index]}, partial="unique" in index)

    # Writes

    def insert(self, collection: str, least: int = 1, most: int = 4) -> Command:
        documents = self.several(lambda: {"_id": self.identifier()} | self.fields(), least, most)
        return Command(
            {"insert": collection, "documents": documents, "ordered": most < 5 and self.chance(0.5)}
        )

    def write(self) -> Command:
        collection = self.collection()
        upsert = self.chance(0.3)
        # A bug in mongod: an upsert ignores all of a filter that its optimizer finds unsatisfiable.
        conditions = self.satisfiable_filter() if upsert else self.filter(1)
        one = (conditions if self.chance(0.4) else {}) | {"_id": self.identifier()}

        def update(statement: Document) -> Command:
            return Command(
                {"update": collection, "updates": [statement]}, partial="multi" in statement
            )

        def positional() -> Command:
            array, path = self.choice([("l", "l.$"), ("o.x", "o.$.y")])
            match = {array: {self.choice(["$eq", "$gt", "$lte"]): self.scalar()}}
            return update({"q": match, "u": {"$set": {path: self.value(1)}}, "multi": True})

        def find_and_modify() -> Command:
            body = {"findAndModify": collection, "query": self.filter(), "sort": self.order()}
            if self.chance(0.3):
                body["fields"] = self.projection()
            if self.chance(0.15):
                return Command(body | {"remove": True})
            if upsert:
                body |= {"query": one, "upsert": True}
            change = self.update()
            return Command(body | {"update": change.pop("u"), "new": self.chance(0.5)} | change)

        def delete() -> Command:
            many = {"q": {"$and": [self.filter(), self.filter()]}, "limit": 0}
            return Command(
                {"delete": collection, "deletes": [self.choice([many, {"q": one, "limit": 1}])]}
            )

        return self.one_of(
            *[lambda: self.insert(collection)] * 2,
            *[lambda: update({"q": one, "upsert": upsert} | self.update())] * 3,
            *[lambda: update({"q": self.filter(), "multi": True} | self.total_update())] * 2,
            lambda: update({"q": one, "u": self.fields(), "upsert": upsert}),
            *[find_and_modify] * 2,
            positional,
            delete,
        )

    def satisfiable_filter(self) -> Document:
        """Names one field, because the order in which an upsert copies several is undefined."""
        path = self.path()
        value = self.operand(path)
        operators = [{"$eq": value}, {"$in": [value]}, {"$all": [value]}, {"$ne": value}]
        return {path: self.choice([value, *operators])}

    def total_update(self) -> Document:
        """Returns an update that rarely fails, because a multi-update that fails may end the sequence."""
        if self.chance(0.1):
            return self.update()
        if self.chance(0.4):
            return {"u": [self.reshaping_stage()]}
        name = self.choice(FIELDS)
        return {"u": {self.choice(["$set", "$min", "$max", "$unset"]): {name: self.stored(name)}}}

    def transaction(self) -> Transaction:
        commands = self.several(lambda: self.one_of(self.write, self.write, self.read), 1, 5)
        # `count` is not allowed in a transaction.
        return Transaction(
            tuple(it for it in commands if "count" not in it.body), commit=self.chance(0.75)
        )

    def write_pipeline(self) -> Command:
        source, target = self.sample(["first", "second"], 2)
        stages = [{"$match": self.filter()}, {"$sort": {"_id": 1}}, self.reshaping_stage()]
        if self.chance(0.35):
            stages.append({"$out": self.choice(["second", "copy"])})
        else:
            matched = ["replace", "merge", "keepExisting", [{"$set": {"b": "$$new.a"}}]]
            merge = {"into": target, "whenMatched": self.choice(matched)}
            if merge["whenMatched"] != "keepExisting" and self.chance(0.3):
                merge["whenNotMatched"] = "discard"
            stages.append({"$merge": merge})
        return Command({"aggregate": source, "pipeline": stages, "cursor": {}}, partial=True)

    # Reads

    def read_anywhere(self) -> Command:
        return replace(self.read(), secondary=self.chance(0.3))

    def read(self) -> Command:
        name = VIEW if self.chance(0.1) else self.collection()
        distinct = {
            "distinct": name,
            "key": self.path(),
            "query": self.filter() if self.chance(0.6) else {},
        }
        return self.one_of(
            *[lambda: self.find(name)] * 4,
            *[lambda: self.aggregate(name)] * 4,
            *[lambda: self.evaluate(name)] * 2,
            lambda: Command({"count": name, "query": self.filter()}),
            lambda: Command(distinct, merges_numbers=True),
        )

    def evaluate(self, name: str) -> Command:
        """Applies one operator to arbitrary operands, so that it may fail."""
        stages = [
            {"$match": {"_id": self.identifier()}},
            {"$project": {"z": self.unchecked_call()}},
        ]
        return Command({"aggregate": name, "pipeline": stages, "cursor": {}})

    def projection(self) -> Document:
        paths = self.disjoint(FIELDS + NESTED, 3)
        return self.one_of(
            lambda: dict.fromkeys(paths, 1) | {"_id": self.randint(0, 1)},
            lambda: dict.fromkeys(paths, 0),
            lambda: {"l": {"$slice": self.choice([1, -2, [1, 1]])}},
            lambda: {"o": {"$elemMatch": {"x": self.condition("x")}}},
            lambda: {"z": {"$ifNull": [self.expression(), 0]}},
        )

    def find(self, name: str) -> Command:
        body = {"find": name, "filter": self.filter(), "batchSize": self.choice([1, 5, 101])}
        if self.chance(0.4) and name not in (VIEW, SERIES):
            body["projection"] = self.projection()
        if self.chance(0.1) and name != VIEW:
            body["collation"] = CASE_INSENSITIVE
        if self.chance(0.5):
            body |= {
                "sort": self.order(),
                "skip": self.choice([0, 0, 2]),
                "limit": self.choice([0, 1, 4]),
            }
        return Command(body, ordered="sort" in body)

    def aggregate(self, name: str) -> Command:
        stages = [{"$match": self.filter()}] if self.chance(0.5) else []
        ordered, merges_numbers = self.chance(0.6), False
        if ordered:
            stages.append({"$sort": self.order()})
            for _ in range(self.randint(1, 3)):
                stages += self.one_of(
                    self.streaming_stages, self.streaming_stages, self.ordered_stages
                )
        else:
            for _ in range(self.randint(1, 3)):
                stages += self.one_of(self.streaming_stages, self.multiplying_stages)
            if merges_numbers := self.chance(0.4):
                stages.append(self.unordered_group())
        body = {
            "aggregate": name,
            "pipeline": stages,
            "cursor": {"batchSize": self.choice([2, 101])},
        }
        return Command(body, ordered=ordered, merges_numbers=merges_numbers)

    def streaming_stages(self) -> list[Document]:
        """Returns stages that keep `_id` unique, and the order of the documents."""
        join = {"from": self.choice([*COLLECTIONS, VIEW]), "as": "o"}
        by_fields = {"localField": self.path(), "foreignField": self.choice([self.path(), "_id"])}
        correlated = {"$expr": {self.choice(["$eq", "$eq", "$lt"]): [self.reference(), "$$v"]}}
        inner = [{"$match": correlated}, {"$sort": self.order()}, {"$limit": 2}]
        graph = {
            "startWith": "$n",
            "connectFromField": "n",
            "connectToField": "_id",
            "depthField": "z",
        }
        sort_joined = {"$set": {"o": {"$sortArray": {"input": "$o", "sortBy": {"_id": 1}}}}}
        return self.one_of(
            *[lambda: [self.reshaping_stage()]] * 4,
            *[lambda: [{"$match": self.filter()}]] * 2,
            lambda: [{"$redact": {"$cond": [self.boolean(0), "$$PRUNE", "$$DESCEND"]}}],
            lambda: [{"$lookup": join | by_fields}, sort_joined],
            lambda: [{"$lookup": join | {"let": {"v": self.reference()}, "pipeline": inner}}],
            lambda: [{"$graphLookup": join | graph}, sort_joined],
        )

    def ordered_stages(self) -> list[Document]:
        """Returns stages that depend on the order of their input, and whose output has a defined order."""

        def accumulator() -> Document:
            operand = self.expression(1)
            return self.one_of(
                lambda: {
                    self.choice(["$first", "$last", "$push", "$min", "$max", "$sum"]): operand
                },
                lambda: {"$avg": self.numeric(0)},
                lambda: {self.choice(["$firstN", "$lastN"]): {"input": operand, "n": 2}},
                lambda: {
                    self.choice(["$top", "$bottom"]): {"output": operand, "sortBy": {"_id": 1}}
                },
            )

        def window() -> Document:
            bounds = {"documents": self.choice([["unbounded", "current"], [-1, 1], [1, 2]])}
            return self.one_of(
                lambda: {
                    self.choice(["$push", "$first", "$last"]): self.reference(),
                    "window": bounds,
                },
                lambda: {"$count": {}, "window": bounds},
                lambda: {"$shift": {"output": self.reference(), "by": self.choice([-1, 2])}},
                lambda: {"$documentNumber": {}},
            )

        # The key is wrapped in a document, because arrays would sort by their smallest element.
        group = {"_id": {"k": self.expression(1)}, "a": accumulator(), "n": accumulator()}
        fill = self.choice([{"method": "locf"}, {"value": self.number()}])
        windows = {"partitionBy": self.text(0), "sortBy": {"_id": 1}, "output": {"b": window()}}
        return self.choice(
            [
                [{"$skip": self.randint(0, 3)}],
                [{"$limit": self.randint(1, 6)}],
                [{"$sort": self.order()}],
                [{"$fill": {"sortBy": {"_id": 1}, "output": {"n": fill}}}, {"$sort": {"_id": 1}}],
                [{"$facet": {"o": [{"$limit": 2}], "l": [{"$skip": 1}, {"$count": "x"}]}}],
                *[[{"$group": group}, {"$sort": {"_id": 1}}]] * 2,
                [{"$setWindowFields": windows}, {"$sort": {"_id": 1}}],
            ]
        )

    def multiplying_stages(self) -> list[Document]:
        """Returns stages after which `_id` is not unique."""
        unwind: Document = {"path": f"${self.choice(['l', 'o', 'a', 'a.x'])}"}
        if self.chance(0.5):
            unwind |= {"preserveNullAndEmptyArrays": self.chance(0.7), "includeArrayIndex": "z"}
        join = {
            "from": self.collection(),
            "localField": self.path(),
            "foreignField": self.path(),
            "as": "b",
        }
        return self.choice(
            [
                *[[{"$unwind": unwind}]] * 2,
                [
                    {
                        "$unionWith": {
                            "coll": self.collection(),
                            "pipeline": [{"$match": self.filter()}],
                        }
                    }
                ],
                [{"$lookup": join}, {"$unwind": "$b"}],
            ]
        )

    def unordered_group(self) -> Document:
        extreme = {self.choice(["$min", "$max"]): self.reference()}
        buckets = {"groupBy": self.reference(), "boundaries": [0, 2, 4], "default": "other"}
        return self.choice(
            [
                *[{"$group": {"_id": self.reference(), "n": {"$sum": 1}, "a": extreme}}] * 3,
                {"$sortByCount": self.reference()},
                {"$bucket": buckets},
                {"$count": "n"},
            ]
        )

    # Time series

    def meta(self) -> Any:
        return self.choice(["a", "b", 1, None, {"x": 1}, {"x": 2}])

    def measure(self) -> Command:
        def measurement() -> Document:
            self.measurements += 1
            meta = {"m": self.meta()} if self.chance(0.9) else {}
            return {"_id": self.measurements} | self.fields() | {"t": self.date()} | meta

        return Command({"insert": SERIES, "documents": self.several(measurement, 2, 8)})

    def on_series(self) -> Command:
        on_meta = self.choice([{"m": self.meta()}, {"m.x": {"$gte": self.randint(1, 2)}}])
        update = {"q": on_meta, "u": {"$set": {"m": self.meta()}}, "multi": True}
        delete = {"q": self.choice([on_meta, {"n": self.number()}, {"t": self.date()}]), "limit": 0}
        key = {path: self.choice([1, -1]) for path in self.subset(["m", "t"], 1, 2)}
        hour = {"$dateTrunc": {"date": "$t", "unit": "hour"}}
        group = {"_id": self.choice(["$m", hour]), "n": {"$sum": "$n"}, "t": {"$max": "$t"}}
        stages = [{"$match": self.choice([on_meta, self.filter()])}, {"$group": group}]
        return self.one_of(
            self.measure,
            *[lambda: replace(self.find(SERIES), secondary=self.chance(0.3))] * 3,
            lambda: Command(
                {"aggregate": SERIES, "pipeline": stages, "cursor": {}}, merges_numbers=True
            ),
            lambda: Command({"update": SERIES, "updates": [update]}),
            lambda: Command({"delete": SERIES, "deletes": [delete]}),
            lambda: Command(
                {
                    "createIndexes": SERIES,
                    "indexes": [{"key": key, "name": self.choice(INDEX_NAMES)}],
                }
            ),
        )
