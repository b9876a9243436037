"""Prints the console's load time and CPU cost: `make bench WORKLOAD=console`."""

import time
from pathlib import Path

from console import Console, address

from harness.server import Server

SECONDS = 20


def cpu_percent(pid: int) -> float:
    def nanos() -> int:
        return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{pid}/task").glob("*/schedstat"))

    before = nanos()
    time.sleep(SECONDS)
    return (nanos() - before) / SECONDS / 1e7


def test_measure(console: Console, server: Server) -> None:
    with server.client() as client:
        pid = client.admin.command("serverStatus")["pid"]
    print(f"closed: {cpu_percent(pid):.2f} % of a core")
    console.page.goto(f"http://{address(server)}/")
    drawn = console.page.wait_for_function("() => document.querySelector('canvas') && performance.now()")
    print(f"first chart: {drawn.json_value():.0f} ms")
    print(f"open: {cpu_percent(pid):.2f} % of a core")
