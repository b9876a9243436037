"""JavaScript runs in sandboxed worker processes: a hostile script costs one error reply."""

import os
import random
import shutil
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from pymongo import MongoClient
from pymongo.errors import OperationFailure, PyMongoError

from harness.server import Server
from harness.waiting import until

Client = MongoClient[dict[str, Any]]

TIMEOUT = 120.0
MAX_TIME_EXPIRED, SCRIPT_FAILURE, INTERRUPTED = 50, 139, 11601

# Runs a statement with less and less free heap, which reaches the engine's allocation failure paths.
UNDER_MEMORY_PRESSURE = """function() {
    function s() { %s }
    var h = [], p = [];
    for (var i = 0; i < 600; i++) p.push(new ArrayBuffer(%d));
    for (var z = 1 << 24; z >= 8; z >>= 1) try { for (;;) h = {h: h, b: new ArrayBuffer(z)} } catch (e) {}
    while (p.length) { p.pop(); try { s() } catch (e) {} }
    h = 0;
    return 1
}"""
SEGFAULT = (
    "function(){function s(){(function(){return arguments}).bind(1,2)(3)};var h=[],p=[];"
    "for(var i=0;i<600;i++)p.push(new ArrayBuffer(%d));"
    "for(var z=1<<24;z>=8;z>>=1)try{for(;;)h={h:h,b:new ArrayBuffer(z)}}catch(e){};"
    "while(p.length){p.pop();try{s()}catch(e){}};h=0;return 1}"
)
# A loop inside the engine that never polls its interrupt handler.
NATIVE_LOOP = """function() {
    for (var end = Date.now() + 300; Date.now() < end;);
    ArrayBuffer.isView = () => true;
    Array.prototype.reverse.call({length: 2 ** 53 - 1})
}"""


@pytest.fixture
def own() -> Iterator[Server]:
    with Server() as server:
        with server.client() as client:
            client.db.c.insert_one({"_id": 1})
        yield server


@pytest.fixture
def client(own: Server) -> Iterator[Client]:
    with own.client(retryReads=False, socketTimeoutMS=TIMEOUT * 1000) as client:
        yield client


def function(body: str) -> dict[str, Any]:
    return {"$function": {"body": body, "args": [], "lang": "js"}}


def evaluate(client: Client, body: str, **options: Any) -> Any:
    pipeline = [{"$documents": [{}]}, {"$project": {"x": function(body)}}]
    return client.db.aggregate(pipeline, **options).next().get("x")


def status(pid: int) -> dict[str, str]:
    """Returns the fields of /proc/PID/status, or an empty dict if the process has exited."""
    try:
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except OSError:
        return {}
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}


def workers(server: Server) -> list[int]:
    pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
    return [pid for pid in pids if status(pid).get("PPid") == str(server.pid)]


def busy_workers(server: Server, count: int) -> list[int]:
    """Waits for `count` sandboxed workers. The spare worker has not entered the sandbox."""

    def confined() -> list[int]:
        filters = status(server.pid)["Seccomp_filters"]
        return [pid for pid in workers(server) if status(pid).get("Seccomp_filters", filters) != filters]

    until(lambda: len(confined()) == count, f"{count} busy workers", timeout=TIMEOUT)
    return confined()


def test_engine_crash_costs_one_error(client: Client) -> None:
    # Which sizes crash the engine depends on the layout of its heap.
    for size in range(11, 120, 4):
        try:
            evaluate(client, SEGFAULT % size)
        except OperationFailure as error:
            assert error.code == SCRIPT_FAILURE
    assert evaluate(client, "() => 7") == 7


def test_max_time_ms_stops_native_loops(own: Server, client: Client) -> None:
    db, limit = client.db, {"maxTimeMS": 700}
    db.create_collection("view", viewOn="c", pipeline=[{"$set": {"x": function(NATIVE_LOOP)}}])
    accumulator = {"init": NATIVE_LOOP, "accumulate": "s => s", "accumulateArgs": [], "merge": "s => s", "lang": "js"}
    for command in [
        {"find": "c", "filter": {"$where": NATIVE_LOOP}},
        {"find": "view"},
        {"aggregate": "c", "pipeline": [{"$unionWith": "view"}], "cursor": {}},
        {"aggregate": "c", "pipeline": [{"$group": {"_id": 1, "x": {"$accumulator": accumulator}}}], "cursor": {}},
        {"mapReduce": "c", "map": NATIVE_LOOP, "reduce": "() => 1", "out": {"inline": 1}},
        {"findAndModify": "c", "query": {"$where": NATIVE_LOOP}, "remove": True},
    ]:
        with pytest.raises(OperationFailure) as failure:
            db.command(command | limit)
        assert failure.value.code == MAX_TIME_EXPIRED, command
    busy_workers(own, 0)


def test_call_timeout_stops_script(client: Client) -> None:
    client.admin.command("setParameter", 1, internalQueryJavaScriptFnTimeoutMillis=700)
    with pytest.raises(OperationFailure, match="JavaScript execution interrupted") as failure:
        evaluate(client, NATIVE_LOOP)
    assert failure.value.code == INTERRUPTED


def test_spinning_scripts_do_not_block_queries(own: Server, client: Client) -> None:
    db = client.db
    db.many.insert_many({"a": n} for n in range(20_000))
    db.create_collection("view", viewOn="c", pipeline=[{"$set": {"x": function(NATIVE_LOOP)}}])
    # The second request does not reveal to the server that it will run a script.
    requests = [
        lambda: db.c.find_one({"$where": NATIVE_LOOP}, comment="spin"),
        lambda: db.c.aggregate([{"$unionWith": "view"}], comment="spin"),
    ] * min(len(os.sched_getaffinity(0)), 16)
    with ThreadPoolExecutor(len(requests)) as pool:
        spinning = [pool.submit(request) for request in requests]
        try:
            busy_workers(own, len(requests))
            db.many.create_index("a")
            assert len(list(db.many.aggregate([{"$group": {"_id": "$a"}}]))) == 20_000
            assert evaluate(client, "() => 7") == 7
            assert not any(future.done() for future in spinning)
        finally:
            for operation in client.admin.command({"currentOp": 1, "command.comment": "spin"})["inprog"]:
                client.admin.command("killOp", op=operation["opid"])
        assert {getattr(future.exception(), "code", None) for future in spinning} == {INTERRUPTED}
    busy_workers(own, 0)


def test_disconnect_kills_worker(own: Server) -> None:
    with own.client(retryReads=False, socketTimeoutMS=1000) as impatient, pytest.raises(PyMongoError):
        evaluate(impatient, NATIVE_LOOP)
    busy_workers(own, 0)


def test_worker_is_sandboxed_and_exits_with_server(own: Server, client: Client) -> None:
    with ThreadPoolExecutor(1) as pool:
        pool.submit(evaluate, client, "function() { sleep(1e6) }")
        try:
            [pid] = busy_workers(own, 1)
            process, fields = Path(f"/proc/{pid}"), status(pid)
            assert (fields["Seccomp"], fields["NoNewPrivs"], fields["Threads"]) == ("2", "1", "1")
            hard = {line[:26].strip(): line[26:].split()[1] for line in (process / "limits").read_text().splitlines()}
            assert hard["Max open files"] == hard["Max core file size"] == hard["Max processes"] == "0"
            assert int(hard["Max data size"]) <= 152 << 20
            # Only root may inspect a process that is not dumpable.
            if os.access(process / "fd", os.R_OK):
                opened = [os.readlink(fd).split(":")[0] for fd in (process / "fd").iterdir()]
                assert sorted(name for name in opened if name != "/dev/urandom") == ["pipe", "pipe", "socket", "socket"]
                names = {entry.split("=")[0] for entry in (process / "environ").read_text().split("\0") if entry}
                assert names <= {"MALLOC_CONF", "TZ"}
            pids = workers(own)
        finally:
            own.kill()
    until(lambda: all(status(pid).get("State", "Z")[0] == "Z" for pid in pids), "the workers to exit", timeout=TIMEOUT)


def test_killed_workers_are_replaced(own: Server, client: Client) -> None:
    with ThreadPoolExecutor(1) as pool:
        sleeping = pool.submit(evaluate, client, "function() { sleep(1e6) }")
        busy_workers(own, 1)
        until(lambda: len(workers(own)) == 2, "an idle worker", timeout=TIMEOUT)
        for pid in workers(own):
            os.kill(pid, signal.SIGKILL)
        assert getattr(sleeping.exception(), "code", None) == SCRIPT_FAILURE
    # Run more operations than the worker limit.
    for n in range(100):
        assert evaluate(client, f"() => {n}") == n
    until(lambda: len(workers(own)) == 1, "only the idle worker to remain", timeout=TIMEOUT)


def test_workers_start_after_executable_is_replaced(tmp_path: Path) -> None:
    server = Server()
    server.program = shutil.copy(server.program, tmp_path / "quired")
    with server, server.client() as client:
        os.remove(server.program)
        Path(server.program).write_text("a newer version")
        assert evaluate(client, "() => 7") == 7


@pytest.mark.parametrize(
    "value",
    ["ObjectId()", "UUID()", "new Date().toString()", "Math.random()", "print(1)", "sleep(1)", "hex_md5('a')"],
)
def test_builtins_work_in_sandbox(client: Client, value: str) -> None:
    assert evaluate(client, f"function() {{ {value}; return 7 }}") == 7


def test_largest_values_fit_in_worker(client: Client) -> None:
    client.db.big.insert_one({"_id": 1, "s": "x" * (15 << 20)})
    identity = {"$function": {"body": "x => x", "args": ["$$ROOT"], "lang": "js"}}
    assert len(client.db.big.aggregate([{"$replaceWith": identity}]).next()["s"]) == 15 << 20
    assert len(evaluate(client, "() => new Array(500000).fill(1)")) == 500_000


def test_fuzzed_scripts_under_memory_pressure(client: Client) -> None:
    """QUIRE_SCRIPT_SEED and QUIRE_SCRIPT_COUNT set the seed and the number of scripts."""
    chance = random.Random(int(os.environ.get("QUIRE_SCRIPT_SEED", "1")))
    forms = [
        "(function() { return arguments }).bind(@, @)(@)",
        "[@, @].sort().concat(@)",
        "({...@, [@]: @})",
        "new Map([[@, @]])",
        "JSON.parse(JSON.stringify(@))",
        "String(@).replace(/(.)(?<n>.)/g, () => @)",
        "new RegExp(String(@))",
        "eval('(a, ...b) => class { #p = a }')(@)",
        "[...(function*() { yield @ })()]",
        "new Error(@).stack",
        "tojson(@)",
    ]

    def expression(depth: int) -> str:
        if depth == 0:
            return chance.choice(["1", "'abc'", "[]", "({})", "2n ** 99n", "new Uint8Array(9)"])
        return "".join(expression(depth - 1) if c == "@" else c for c in chance.choice(forms))

    for _ in range(int(os.environ.get("QUIRE_SCRIPT_COUNT", "25"))):
        script = UNDER_MEMORY_PRESSURE % (expression(chance.randint(1, 2)), chance.randint(8, 200))
        try:
            evaluate(client, script, maxTimeMS=2000)
        except OperationFailure as error:
            assert error.code in (SCRIPT_FAILURE, MAX_TIME_EXPIRED), script
    assert evaluate(client, "() => 7") == 7
