"""Background tasks survive panics, report their failures, and end promptly on SIGTERM."""

import json
import subprocess
import threading
from datetime import datetime
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

from harness.fail_points import configure, fail_point
from harness.programs import http, mongod, quired, reserve_port
from harness.replica_set import ReplicaSet
from harness.server import LOOPBACK, TEST_COMMANDS, Server
from harness.waiting import TIMEOUT, eventually

pytestmark = pytest.mark.tier1

TASK_ABANDONED = '"id":7148202,'


def tasks(client):
    return client.admin.command("serverStatus")["backgroundTasks"]


@pytest.fixture
def oidc_flags(tmp_path):
    """Serves an identity provider that has no keys, and returns the flags that make a server trust it."""
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as web:
        issuer = f"http://127.0.0.1:{web.server_port}"
        (tmp_path / ".well-known").mkdir()
        (tmp_path / ".well-known/openid-configuration").write_text(json.dumps({"issuer": issuer, "jwks_uri": f"{issuer}/keys"}))
        (tmp_path / "keys").write_text('{"keys": []}')
        threading.Thread(target=web.serve_forever, daemon=True).start()

        provider = {"issuer": issuer, "audience": "quire", "authNamePrefix": "idp", "authorizationClaim": "roles", "clientId": "shell"}
        yield ["--setParameter=authenticationMechanisms=SCRAM-SHA-256,MONGODB-OIDC", f"--setParameter=oidcIdentityProviders={json.dumps([provider])}"]
        web.shutdown()


def panic_and_await_recovery(client, name):
    configure(client, "quireTask", {"times": 1}, {"task": name, "action": "panic"})
    eventually(lambda: tasks(client)[name]["panics"] == 1, f"a panic in {name}")
    eventually(lambda: tasks(client)[name]["consecutiveFailures"] == 0, f"the recovery of {name}")

    status = tasks(client)[name]
    assert status["instances"] > 0 and status["lastError"].startswith("panicked"), name


def search(collection, word):
    return [found["text"] for found in collection.aggregate([{"$search": {"text": {"query": word, "path": "text"}}}])]


def assert_features_work(client):
    shop = client.shop
    shop.visits.create_index("at", expireAfterSeconds=0)
    with shop.visits.watch([{"$match": {"operationType": "delete"}}]) as deletions:
        shop.visits.insert_one({"at": datetime(2000, 1, 1)})
        eventually(deletions.try_next, "a TTL deletion in the change stream")

    shop.articles.insert_one({"text": "after"})
    assert search(shop.articles, "after") == ["after"]

    client.admin.command("quireBackup")

    def uploaded_bytes():
        return client.admin.command("serverStatus")["bucket"]["uploadedBytes"]

    before = uploaded_bytes()
    client.admin.command("fsync")
    eventually(lambda: uploaded_bytes() > before, "an upload to the bucket")

    # A migration needs an empty target.
    client.drop_database(shop)
    with ReplicaSet(program=mongod()).start(1) as source:
        source.direct(source.primary()).legacy.orders.insert_one({})
        report = client.admin.command("quireMigrate", "start", sourceUri=f"mongodb://{source.primary().address}/?replicaSet={source.name}")
        assert report["passed"], str(report)
        eventually(client.legacy.orders.find_one, "a migrated document")


def test_every_task_recovers_from_a_panic(tmp_path, certificates, oidc_flags):
    flags = [f"--backupUrl={tmp_path}/backup", f"--bucketUrl={tmp_path}/bucket", f"--httpPort={reserve_port()}", "--setParameter=ttlMonitorSleepSecs=1"]
    with ReplicaSet(auth=True, certificates=certificates).start(1, *TEST_COMMANDS, *flags, *oidc_flags) as cluster:
        server = cluster.primary()
        client = cluster.direct(server)
        client.shop.articles.insert_one({"text": "before"})
        client.shop.articles.create_search_index({"definition": {"mappings": {"dynamic": True}}})
        assert search(client.shop.articles, "before") == ["before"]

        # The server lists its tasks, so that a new one is covered without a change to this test.
        running = {name for name, status in tasks(client).items() if status["instances"] > 0}
        features = {name.split("-")[0] for name in running}
        assert features >= {"ttl", "backup", "bucket", "migration", "ocsp", "oidc", "metrics", "replica", "search"}
        for name in sorted(running):
            panic_and_await_recovery(client, name)

        assert_features_work(client)
        assert server.stop() == 0
        assert not [line for line in server.lines if TASK_ABANDONED in line]


@pytest.mark.parametrize("name", ["first-start", "replica-set-initiate"])
def test_startup_task_recovers_from_a_panic(tmp_path, name):
    (tmp_path / "init.js").write_text("db.marks.insertOne({})")
    fault = json.dumps({"mode": {"times": 1}, "data": {"task": name, "action": "panic"}})
    server = Server(*TEST_COMMANDS, f"--setParameter=failpoint.quireTask={fault}", f"--initScripts={tmp_path}", is_secured=False)
    server.flags += ["--replSet=rs0", f"--replSetInitiate={server.address}"]

    with server, server.client() as client:
        eventually(client.test.marks.find_one, "the init script")
        assert tasks(client)[name]["panics"] == 1


def test_metrics_report_failures_and_memory():
    port = reserve_port()

    def metric(name):
        page = http(f"http://127.0.0.1:{port}/metrics").decode()
        return int(page.split(f'quire_task_{name}{{task="ttl"}} ')[1].split()[0])

    with Server(*TEST_COMMANDS, f"--httpPort={port}", "--setParameter=ttlMonitorSleepSecs=3600", is_secured=False) as server, server.client() as client:
        with fail_point(client, "quireTask", "alwaysOn", task="ttl", action="fail"):
            eventually(lambda: metric("consecutive_failures") >= 3, "three failures")
            assert metric("last_success_timestamp_seconds") == 0

        eventually(lambda: metric("last_success_timestamp_seconds") > 0, "a success")
        assert metric("failures_total") >= 3
        assert metric("consecutive_failures") == metric("panics_total") == 0

        configure(client, "quireTask", {"times": 1}, {"task": "ttl", "leakBytes": 8 << 20})
        eventually(lambda: metric("memory_bytes") >> 20 == 8, "the leaked memory")


def test_errors_require_the_privilege_to_read_the_log():
    with ReplicaSet(auth=True).start(1, *TEST_COMMANDS) as cluster, cluster.client() as root:
        root.admin.command("createRole", "status", privileges=[{"resource": {"cluster": True}, "actions": ["serverStatus"]}], roles=[])
        root.admin.command("createUser", "monitor", pwd="secret", roles=["status"])
        panic_and_await_recovery(root, "ttl")

        with cluster.client(username="monitor", password="secret") as monitor:
            assert "lastError" not in tasks(monitor)["ttl"]


LOCKED_WRITE = "db.adminCommand({fsync: 1, lock: true}); print('blocking'); db.marks.insertOne({})"
BLOCKED_SCRIPTS = {
    "locked write": LOCKED_WRITE,
    "caught error": f"try {{ {LOCKED_WRITE} }} catch (error) {{}}",
    "endless query": "db.marks.insertOne({}); print('blocking'); db.marks.findOne({$where: 'while (true) {}'})",
}


@pytest.mark.parametrize("case", BLOCKED_SCRIPTS)
def test_sigterm_stops_a_blocked_init_script(tmp_path_factory, case):
    data = tmp_path_factory.mktemp("data")
    scripts = tmp_path_factory.mktemp("scripts")
    (scripts / "init.js").write_text(BLOCKED_SCRIPTS[case])

    command = [quired(), *LOOPBACK, f"--port={reserve_port()}", f"--dbpath={data}", f"--initScripts={scripts}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert any("blocking" in line for line in server.stdout)
            with pytest.raises(subprocess.TimeoutExpired):
                server.wait(0.3)

            server.terminate()
            assert server.wait(TIMEOUT) == 1
        finally:
            server.kill()
    assert (data / "initializing").exists(), "the next start must know that the script is incomplete"
