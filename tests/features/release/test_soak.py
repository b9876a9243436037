"""All features at once, on three members with authentication and TLS, under faults.

With QUIRE_LONG it runs for an hour, and adds power cuts, which need root to mount a file system.
QUIRE_SEED selects other faults and data, and QUIRE_SOAK_SECONDS another duration. A run of an hour or more fails if it finds a leak.
QUIRE_SOAK_LEAK=1 plants a memory leak of 1 MiB a minute, and the test then passes only if it finds that leak.
"""

import fcntl
import itertools
import os
import signal
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import soak_workloads as workloads
from leak_detector import MINUTES_MIN, WARM_UP
from soak_usage import MIB, UsageRecorder
from soak_workloads import retry

from harness.buckets import assert_equal_states, assert_nothing_missing_or_leaked
from harness.fail_points import configure
from harness.programs import reserve_port
from harness.replica_set import ReplicaSet
from harness.s3 import S3Server
from harness.server import TEST_COMMANDS
from harness.waiting import eventually

IS_LONG = bool(os.environ.get("QUIRE_LONG"))
SECONDS = int(os.environ.get("QUIRE_SOAK_SECONDS", 3600 if IS_LONG else 0))
PLANTS_LEAK = bool(os.environ.get("QUIRE_SOAK_LEAK"))
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


def shell(command):
    return subprocess.check_output(command, shell=True, text=True)


def inject(fault, cluster, s3, rng):
    # The first member is never restarted, so that a leak accumulates in it.
    victim = rng.choice(cluster.members[1:] if fault in ("kill", "power cut") else [*cluster.members, cluster.primary()])

    def for_a_while(begin, end):
        retry(lambda: cluster.direct(victim).admin.command(begin))
        time.sleep(3)
        retry(lambda: cluster.direct(victim).admin.command(end))

    match fault:
        case "kill":
            victim.kill()
            victim.start(timeout=120)
        case "power cut":
            os.kill(victim.pid, signal.SIGSTOP)
            with open(f"{victim.directory}/mongod.lock") as file:
                fcntl.ioctl(file, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
            victim.kill()
            shell(f"umount {victim.directory} && mount -o loop {victim.directory}.img {victim.directory}")
            victim.start(timeout=120)
        case "partition":
            point = {"configureFailPoint": "quirePeerTraffic"}
            for_a_while(point | {"mode": "alwaysOn", "data": {"action": "drop"}}, point | {"mode": "off"})
        case "clock jump":
            for_a_while({"quireClock": 1, "advanceMS": rng.randrange(600_000)}, {"quireClock": 1, "reset": True})
        case "outage":
            with s3.outage(hangs=rng.random() < 0.5):
                time.sleep(6)


def run_under_faults(cluster, s3, usage):
    print(f"QUIRE_SEED={workloads.SEED}")
    rng = workloads.seeded("faults")
    faults = ["kill", "partition", "clock jump", "outage"] + ["power cut"] * IS_LONG
    names = ["change_stream", "transactions", "time_series", "search", "cold_data", "hostile"]
    steps = dict.fromkeys(names, 0)
    stopped = threading.Event()

    def run(name):
        with cluster.client(username="hostile" if name == "hostile" else "root") as client:
            for pause in getattr(workloads, name)(client.shop):
                steps[name] += pause is not None
                if stopped.wait(pause or 0):
                    return

    with ThreadPoolExecutor(len(names) + 1) as pool:
        recording = pool.submit(usage.record_until, stopped)
        clients, end = {name: pool.submit(run, name) for name in names}, time.monotonic() + SECONDS
        try:
            for number, fault in enumerate(itertools.cycle(faults)):
                if recording.done() or (number >= len(faults) and time.monotonic() >= end):
                    break

                flushed = rng.choice(cluster.members)
                retry(lambda: cluster.direct(flushed).admin.command("fsync"))
                time.sleep(rng.random() * (10 if IS_LONG else 1))
                inject(fault, cluster, s3, rng)
                cluster.wait_until_healthy()
                before = dict(steps)
                for name, it in clients.items():
                    eventually(lambda: it.result() if it.done() else steps[name] > before[name], f"{name} after a {fault}")
                print(number, fault, steps, flush=True)
        finally:
            stopped.set()
    assert not any(it.result() for it in clients.values())
    recording.result()


def test_everything_at_once(tmp_path, certificates):
    with ExitStack() as stack:
        s3 = stack.enter_context(S3Server()).start()
        tables, backup, directories = s3.new_url(), s3.new_url(), [tmp_path / name for name in "abc"]
        for path in directories:
            path.mkdir()
            if IS_LONG:
                shell(f"truncate -s 4G {path}.img && mkfs.ext4 -q {path}.img && mount -o loop {path}.img {path}")
                stack.callback(shell, f"umount {path} && rm {path}.img")
        flags = f"""--bucketUrl={tables} --bucketCacheGB=0.016 --bucketGraceSeconds=10 --backupUrl={backup} --backupKeepDays=0.02
            --wiredTigerCacheSizeGB=0.25 --oplogSize=100 --quiet --slowms=10000""".split()
        cluster = stack.enter_context(ReplicaSet(auth=True, certificates=certificates))
        http_ports = [reserve_port() for _ in directories]
        cluster.initiate([cluster.server(*TEST_COMMANDS, *flags, f"--httpPort={port}", directory=str(path)) for path, port in zip(directories, http_ports)])
        stack.callback(lambda: [Path(f"{it.directory}.log").write_text("\n".join(it.lines)) for it in cluster.members])
        workloads.prepare(cluster.direct(cluster.primary()))

        observed = cluster.members[0]
        print(f"Recording the usage of process {observed.pid} in {tmp_path}/usage.csv")
        usage = UsageRecorder(observed, http_ports[0], tmp_path / "usage.csv")
        if PLANTS_LEAK:
            # This task runs once a second, and 16 KiB is a size that the allocator does not round up.
            configure(cluster.direct(observed), "quireTask", "alwaysOn", {"task": "transaction-expiry", "leakBytes": MIB // 64})
        run_under_faults(cluster, s3, usage)

        assert not [line for it in cluster.members for line in it.lines if any(word in line for word in ("panicked", "is damaged", "is corrupt"))]
        assert_equal_states(cluster)
        retry(lambda: cluster.admin("quireBackup"))
        retry(lambda: cluster.direct(cluster.primary()).shop.marks.insert_one({}))
        state = retry(lambda: cluster.admin("quireStateHash"))
        retry(lambda: cluster.admin("quireBackup"))
        target = f"Timestamp({state['at'].time}, {state['at'].inc})"
        assert state["hash"] in shell(f"{cluster.members[0].program} restore {backup} --dbpath {tmp_path}/restored --stateHash --to '{target}'")
        # Leases that were renewed during a clock jump end up to ten minutes late.
        for member in cluster.members:
            cluster.direct(member).admin.command("quireClock", advanceMS=600_000)
        assert_nothing_missing_or_leaked(s3, tables, cluster.members)

    if PLANTS_LEAK or SECONDS * (1 - WARM_UP) >= MINUTES_MIN * 60:
        assert usage.leaks() == (["memory MiB"] if PLANTS_LEAK else [])
