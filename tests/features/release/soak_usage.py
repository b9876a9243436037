"""Samples the resource usage of one member during the soak test, and checks it for leaks."""

import base64
import csv
import subprocess
import time
from urllib.error import HTTPError

from leak_detector import MEMORY_MIB_PER_MINUTE_MAX, growth_per_minute

from harness.programs import http
from harness.security import ROOT

SAMPLE_SECONDS = 2
ATTEMPTS = 3
MIB = 1 << 20
GROWTH_PER_MINUTE_MAX = {"memory MiB": MEMORY_MIB_PER_MINUTE_MAX, "disk MiB": 2, "descriptors": 0.5, "threads": 0.5}


class UsageRecorder:
    def __init__(self, server, http_port, csv_path):
        self._server = server
        self._csv_path = csv_path
        self._url = f"https://127.0.0.1:{http_port}/metrics"
        self._samples = []

    def record_until(self, stopped):
        started = time.monotonic()
        with open(self._csv_path, "w", buffering=1) as file:
            writer = csv.DictWriter(file, ["seconds", *self._sample()])
            writer.writeheader()
            while not stopped.wait(SAMPLE_SECONDS):
                self._samples.append({"seconds": round(time.monotonic() - started)} | self._sample())
                writer.writerow(self._samples[-1])

    def _metrics_page(self):
        """The server closes a connection whose request takes five seconds to arrive, as it can on a busy machine."""
        credentials = base64.b64encode(f"{ROOT['username']}:{ROOT['password']}".encode()).decode()
        for attempt in range(1, ATTEMPTS + 1):
            try:
                return http(self._url, Authorization=f"Basic {credentials}").decode()
            except OSError as error:
                if attempt == ATTEMPTS or isinstance(error, HTTPError):
                    raise
                print(f"Requesting the metrics again after {error!r}")

    def _sample(self):
        page = self._metrics_page()
        lines = [line.rsplit(" ", 1) for line in page.splitlines() if not line.startswith("#")]
        metrics = {name: float(value) for name, value in lines}

        # `du` fails if a file is deleted while it runs, but still prints the total.
        disk = subprocess.run(["du", "-sm", self._server.directory], capture_output=True, check=False).stdout

        # The storage engine's caches have their own limits, but can take longer than the test to reach them.
        caches = sum(metrics[f"quire_storage_{name}_bytes"] for name in ("cache", "memtable", "time_series_cache"))
        tasks = sum(value for name, value in metrics.items() if name.startswith("quire_task_memory_bytes"))
        return {
            "memory MiB": round((metrics["process_resident_memory_bytes"] - caches) / MIB, 1),
            "caches MiB": round(caches / MIB, 1),
            "tasks MiB": round(tasks / MIB, 1),
            "disk MiB": int(disk.split()[0]),
            "descriptors": metrics["process_open_fds"],
            "threads": metrics["process_threads"],
        }

    def leaks(self):
        """Prints the growth of each resource, and returns the names of those that grow too fast."""
        leaking = []
        for name, limit in GROWTH_PER_MINUTE_MAX.items():
            growth = growth_per_minute({sample["seconds"]: sample[name] for sample in self._samples})
            print(f"{name}: {growth:+.2f} a minute, of at most {limit}")
            if growth > limit:
                leaking.append(name)
        return leaking
