"""All features at once, on three members with authentication and TLS, under faults.

With QUIRE_LONG it runs for an hour, and adds power cuts, which need root to mount a file system.
QUIRE_SEED selects other faults and data.
"""

import fcntl
import itertools
import os
import signal
import statistics
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import soak_workloads as workloads
from soak_workloads import retry

from harness.buckets import assert_equal_states, assert_nothing_missing_or_leaked
from harness.replica_set import ReplicaSet
from harness.s3 import S3Server
from harness.server import TEST_COMMANDS
from harness.waiting import eventually

IS_LONG = bool(os.environ.get("QUIRE_LONG"))
SECONDS = int(os.environ.get("QUIRE_SOAK_SECONDS", 3600 if IS_LONG else 0))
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


def usage(server):
    return {
        "memory MiB": int(Path(f"/proc/{server.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20,
        "disk MiB": int(shell(f"du -sm {server.directory} 2>/dev/null | cut -f1")),
        "descriptors": len(os.listdir(f"/proc/{server.pid}/fd")),
    }


def run_under_faults(cluster, s3):
    print(f"QUIRE_SEED={workloads.SEED}")
    rng = workloads.seeded("faults")
    faults = ["kill", "partition", "clock jump", "outage"] + ["power cut"] * IS_LONG
    names = ["change_stream", "transactions", "time_series", "search", "cold_data", "hostile"]
    steps, stopped, samples = dict.fromkeys(names, 0), threading.Event(), []

    def run(name):
        with cluster.client(username="hostile" if name == "hostile" else "root") as client:
            for pause in getattr(workloads, name)(client.shop):
                steps[name] += pause is not None
                if stopped.wait(pause or 0):
                    return

    with ThreadPoolExecutor(len(names)) as pool:
        clients, end = {name: pool.submit(run, name) for name in names}, time.monotonic() + SECONDS
        try:
            for fault in itertools.takewhile(lambda _: time.monotonic() < end or len(samples) < len(faults), itertools.cycle(faults)):
                flushed = rng.choice(cluster.members)
                retry(lambda: cluster.direct(flushed).admin.command("fsync"))
                time.sleep(rng.random() * (10 if IS_LONG else 1))
                inject(fault, cluster, s3, rng)
                cluster.wait_until_healthy()
                before = dict(steps)
                for name, it in clients.items():
                    eventually(lambda: it.result() if it.done() else steps[name] > before[name], f"{name} after a {fault}")
                samples.append(usage(cluster.members[0]))
                print(len(samples), fault, samples[-1], steps, flush=True)
        finally:
            stopped.set()
    assert not any(it.result() for it in clients.values())
    return samples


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
        cluster.initiate([cluster.server(*TEST_COMMANDS, *flags, directory=str(it)) for it in directories])
        stack.callback(lambda: [Path(f"{it.directory}.log").write_text("\n".join(it.lines)) for it in cluster.members])
        workloads.prepare(cluster.direct(cluster.primary()))
        samples = run_under_faults(cluster, s3)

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
    # Caches and the oplog fill during the first half.
    for name in samples[0] if IS_LONG else []:
        quarters = [statistics.median(it[name] for it in samples[n * len(samples) // 4 : (n + 1) * len(samples) // 4]) for n in range(4)]
        print(name, "by quarter:", quarters)
        assert quarters[3] <= 1.2 * quarters[2], name
