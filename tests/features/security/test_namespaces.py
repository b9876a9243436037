"""Specific routes around the privilege checks, and legitimate uses that must keep working."""

from collections.abc import Iterator
from typing import Any

import pytest
from deployment import PASSWORD, VIEWS, Deployment, Document, grant, on_cluster, secret
from pymongo.errors import OperationFailure

UNAUTHORIZED, INVALID_NAMESPACE, USER_WRITES_BLOCKED, DUPLICATE_KEY = 13, 73, 371, 11000
UUID_IN_USE = 40655
ONE = {"$documents": [{"_id": 1}]}


@pytest.fixture(autouse=True)
def fresh_collections(deployment: Deployment) -> None:
    deployment.reset_writable()


def run(database: Any, command: Document) -> Document:
    return database.command(command, check=False)


def aggregate(target: Any, *stages: Document, **options: Any) -> Document:
    return {"aggregate": target, "pipeline": list(stages), "cursor": {}, **options}


def through(stage: str, name: str, *stages: Document) -> Document:
    if stage == "$lookup":
        return {"$lookup": {"from": name, "pipeline": list(stages), "as": "x"}}
    return {"$unionWith": {"coll": name, "pipeline": list(stages)}}


@pytest.mark.parametrize("stage", ["$lookup", "$unionWith"])
def test_a_source_stage_does_not_open_the_documents(deployment: Deployment, stage: str) -> None:
    namespaces = [("local", "oplog.rs"), ("app", "hidden_view"), ("app", "system.buckets.series"), ("app", "system.views")]
    for database, name in namespaces:
        command = aggregate(1, ONE, through(stage, name, {"$listSessions": {}}))
        assert run(deployment.client("nobody")[database], command).get("code") == INVALID_NAMESPACE, name
        for source in ("$collStats", "$indexStats", "$planCacheStats"):
            command = aggregate(1, ONE, through(stage, name, {source: {}}))
            assert not deployment.secrets_in(run(deployment.client("statistician")[database], command))


def test_a_uuid_does_not_move_a_collection_to_a_readable_name(deployment: Deployment) -> None:
    root = deployment.root
    privileges = [on_cluster("applyOps", "useUUID", "forceUUID")]
    privileges += [grant(database, "moved", ["createCollection", "insert", "find"]) for database in ("app", "other")]
    root.admin.command("createRole", "mover", privileges=privileges, roles=[])
    root.admin.command("createUser", "mover", pwd=PASSWORD, roles=["mover"])
    try:
        uuid = next(root.app.list_collections(filter={"name": "secret"}))["info"]["uuid"]
        for database, code in [("app", UNAUTHORIZED), ("other", UUID_IN_USE)]:
            create = {"op": "c", "ns": f"{database}.$cmd", "ui": uuid, "o": {"create": "moved"}}
            assert run(deployment.client("mover").admin, {"applyOps": [create]}).get("code") == code
        assert "secret" in root.app.list_collection_names()
    finally:
        root.admin.command("dropUser", "mover")
        root.admin.command("dropRole", "mover")


def test_a_view_of_statistics_does_not_open_the_documents(deployment: Deployment) -> None:
    app = deployment.client("statistician").app
    app.command("create", "own_view", viewOn="secret", pipeline=[{"$collStats": {"count": {}}}])
    assert [row.get("count") for row in app.own_view.find()] == [3]
    assert app.own_view.distinct("value") == []


@pytest.mark.parametrize("view", VIEWS)
def test_a_view_grants_its_definition_but_not_added_stages(deployment: Deployment, view: str) -> None:
    app = deployment.client("tenant").app
    for stages in ([through("$unionWith", view)], [through("$lookup", view)]):
        assert not deployment.secrets_in(list(app.aggregate([ONE, *stages])))
    rows = list(app[view].find(batch_size=1))
    assert rows and not deployment.secrets_in(rows)
    added = through("$unionWith", "people")
    for command in (aggregate(view, added), aggregate("mine", through("$lookup", view, added))):
        assert run(app, command).get("code") == UNAUTHORIZED


def test_variables_do_not_reach_a_view_definition(deployment: Deployment) -> None:
    app, variables = deployment.client("tenant").app, {"CURRENT": {"public": True}}
    assert [row["value"] for row in app.filtered_by_expression.find(let=variables)] == ["shown"]
    lookup = {"$lookup": {"from": "filtered_by_expression", "let": variables, "pipeline": [], "as": "x"}}
    assert not deployment.secrets_in(list(app.mine.aggregate([lookup])))


def test_metadata_does_not_reveal_fields_that_a_view_removes(deployment: Deployment) -> None:
    for command in (
        aggregate("sorted", {"$set": {"key": {"$meta": "sortKey"}}}),
        aggregate("projected", {"$set": {"key": {"$meta": "indexKey"}}}, hint="value_1"),
    ):
        reply = run(deployment.client("tenant").app, command)
        assert reply["ok"] and not deployment.secrets_in(reply)


@pytest.mark.parametrize("view", VIEWS)
def test_a_filter_is_not_evaluated_on_documents_that_a_view_hides(deployment: Deployment, view: str) -> None:
    app = deployment.client("tenant").app
    for field in ("$value", "$x.value"):
        quoting = {"$expr": {"$toInt": field}}
        for query in (quoting, {"n": {"$gte": 0}, **quoting}, {"$or": [quoting, {"n": -1}]}):
            joined = aggregate(1, ONE, through("$lookup", view, {"$match": query}))
            united = aggregate(1, ONE, through("$unionWith", view), {"$match": query})
            for command in ({"find": view, "filter": query}, joined, united):
                assert not deployment.secrets_in(run(app, command)), command


@pytest.mark.parametrize(
    ("view", "stages"),
    [
        ("filtered_late", [{"$match": {"$expr": {"$toInt": "$value"}}}]),
        ("sorted", [{"$set": {"key": {"$meta": "sortKey"}}}]),
        ("projected", [{"$match": {"n": {"$gte": 0}}}, {"$set": {"key": {"$meta": "indexKey"}}}]),
    ],
)
def test_a_view_on_a_view_does_not_reveal_its_source(deployment: Deployment, view: str, stages: list[Document]) -> None:
    app = deployment.client("tenant").app
    app.command("create", "own_view", viewOn=view, pipeline=stages)
    for command in ({"find": "own_view"}, aggregate(1, ONE, through("$lookup", "own_view"))):
        assert not deployment.secrets_in(run(app, command)), command


def test_other_conditions_on_a_view_still_use_an_index(deployment: Deployment) -> None:
    app, query = deployment.client("tenant").app, {"n": 3, "$expr": {"$eq": ["$value", "shown"]}}
    assert [row["_id"] for row in app.filtered_late.find(query)] == [3]
    assert not list(app.filtered_late.find(query | {"$expr": {"$eq": ["$value", "other"]}}))
    assert "IXSCAN" in str(app.command("explain", {"find": "filtered_late", "filter": query}))


def test_errors_quote_stored_values_only_to_readers(deployment: Deployment) -> None:
    quoting = [{"$set": {"e": {"$toInt": "$value"}}}]
    unique = {"createIndexes": "dropbox", "indexes": [{"key": {"value": 1}, "name": "i", "unique": True}]}
    for command in (
        unique,
        {"update": "dropbox", "updates": [{"q": {}, "u": quoting}]},
        {"delete": "dropbox", "deletes": [{"q": {"$expr": {"$toInt": "$value"}}, "limit": 1}]},
        aggregate(1, ONE, {"$merge": {"into": "dropbox", "whenMatched": quoting}}),
    ):
        assert not deployment.secrets_in(run(deployment.client("depositor").app, command)), command
        assert deployment.secrets_in(run(deployment.root.app, command)) == {secret("dropbox")}, command
    assert run(deployment.client("depositor").app, unique)["code"] == DUPLICATE_KEY


@pytest.mark.parametrize("sink", ["$merge", "$out"])
def test_a_forwarded_pipeline_has_the_roles_of_its_user(deployment: Deployment, sink: str) -> None:
    forwarded, app = deployment.client("tenant", deployment.secondary).app, deployment.client("tenant").app
    roles = {"$set": {"roles": "$$USER_ROLES.role"}}
    forwarded.command(aggregate("hidden_from_role", roles, {sink: "scratch"}))
    assert {(row["value"], *row["roles"]) for row in app.scratch.find()} == {("-", "tenant")}


def test_a_forwarded_pipeline_sees_only_the_operations_of_its_user(deployment: Deployment) -> None:
    operations = [{"$currentOp": {"idleCursors": True}}, {"$project": {"effectiveUsers": 1}}]
    sink = {"$out": {"db": "app", "coll": "scratch"}}
    deployment.client("tenant", deployment.secondary).admin.command(aggregate(1, *operations, sink))
    assert {row["effectiveUsers"][0]["user"] for row in deployment.root.app.scratch.find()} == {"tenant"}


def test_a_client_cannot_impersonate_another_user(deployment: Deployment) -> None:
    audit = {"$impersonatedUser": {"user": "root", "db": "admin"}, "$impersonatedRoles": [{"role": "root", "db": "admin"}]}
    command = aggregate(1, {"$documents": [{"_id": 0, "roles": "$$USER_ROLES.role"}]}, {"$out": "scratch"})
    for member in deployment.members:
        app = deployment.client("tenant", member).app
        app.command("hello")
        app.command(command | {"$audit": audit})
        assert deployment.root.app.scratch.find_one() == {"_id": 0, "roles": ["tenant"]}
        assert run(app, {"find": "secret", "$audit": audit})["code"] == UNAUTHORIZED


def test_get_more_fails_after_a_joined_collection_is_revoked(deployment: Deployment) -> None:
    admin = deployment.root.admin
    people = [{"resource": {"db": "app", "collection": "people"}, "actions": ["find"]}]
    admin.command("createRole", "temporary", privileges=people, roles=["tenant"])
    admin.command("createUser", "temporary", pwd=PASSWORD, roles=["temporary"])
    cursor = deployment.client("temporary").app.mine.aggregate([through("$unionWith", "people")], batchSize=1)
    next(cursor)
    admin.command("revokePrivilegesFromRole", "temporary", privileges=people)
    with pytest.raises(OperationFailure) as failure:
        list(cursor)
    assert failure.value.code == UNAUTHORIZED


@pytest.fixture
def blocked_writes(deployment: Deployment) -> Iterator[None]:
    deployment.root.admin.command({"setUserWriteBlockMode": 1, "global": True})
    yield
    deployment.root.admin.command({"setUserWriteBlockMode": 1, "global": False})


@pytest.mark.usefixtures("blocked_writes")
def test_the_write_block_applies_to_the_target_of_a_write(deployment: Deployment) -> None:
    target = {"db": "app", "coll": "scratch"}
    scripts = {"map": "function() { emit(1, 1) }", "reduce": "function() { return 1 }"}
    index = {"key": {"n": 1}, "name": "n"}
    commands = [
        ("admin", aggregate(1, ONE, {"$merge": {"into": target}})),
        ("config", aggregate(1, ONE, {"$out": target})),
        ("admin", {"mapReduce": "system.roles", **scripts, "out": {"replace": "scratch", "db": "app"}}),
        ("admin", {"bulkWrite": 1, "ops": [{"insert": 0, "document": {}}], "nsInfo": [{"ns": "app.scratch"}]}),
        ("admin", {"applyOps": [{"op": "d", "ns": "app.scratch", "o": {"_id": 1}}]}),
        ("admin", {"applyOps": [{"op": "c", "ns": "app.$cmd", "o": {"drop": "scratch"}}]}),
        ("admin", {"renameCollection": "app.scratch", "to": "config.moved"}),
        ("app", {"insert": "scratch", "documents": [{}]}),
        ("app", {"update": "scratch", "updates": [{"q": {}, "u": {}}]}),
        ("app", {"delete": "scratch", "deletes": [{"q": {}, "limit": 0}]}),
        ("app", {"findAndModify": "scratch", "remove": True}),
        ("app", {"create": "new"}),
        ("app", {"createIndexes": "scratch", "indexes": [index]}),
        ("app", {"dropIndexes": "scratch", "index": "*"}),
        ("app", {"collMod": "scratch", "validator": {}}),
        ("app", {"convertToCapped": "scratch", "size": 4096}),
        ("app", {"cloneCollectionAsCapped": "scratch", "toCollection": "new", "size": 4096}),
        ("other", {"dropDatabase": 1}),
    ]
    before = list(deployment.root.app.scratch.find())
    for database, command in commands:
        assert run(deployment.root[database], command).get("code") == USER_WRITES_BLOCKED, command
    forwarded = run(deployment.client("root", deployment.secondary).admin, commands[0][1])
    assert forwarded.get("code") == USER_WRITES_BLOCKED
    assert list(deployment.root.app.scratch.find()) == before
    deployment.root.config.unblocked.insert_one({})
