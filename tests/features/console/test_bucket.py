"""The console's card and the metrics for table files in object storage."""

import re
from pathlib import Path

from console import HTTP, Console, address
from playwright.sync_api import expect

from harness.server import Server


def bucket_metrics(console: Console, server: Server) -> dict[str, int]:
    text = console.page.request.get(f"http://{address(server)}/metrics").text()
    return {name: int(value) for name, value in re.findall(r"(?m)^quire_bucket_(\w+) (\d+)$", text)}


def test_uploads_are_shown(console: Console, tmp_path: Path) -> None:
    with Server(*HTTP, "--bucketUrl", str(tmp_path), "--bucketCacheGB", "1", is_secured=False) as server, server.client() as client:
        client.shop.orders.insert_one({})
        client.admin.command("fsync")
        console.open(server)
        for text in ("Available", "Cache size 1.07 GB", r"In the bucket[\d.]+ kB", r"hit rate[\d.]+ %"):
            expect(console.card("Object storage")).to_contain_text(re.compile(text))
        console.check_layout("bucket")
        metrics = bucket_metrics(console, server)
        assert (metrics["available"], metrics["capacity_bytes"], metrics["damaged_tables"]) == (1, 1 << 30, 0)
        assert metrics["remote_bytes"] > 0 and metrics["requests_total"] > 0


def test_nothing_is_shown_without_a_bucket(console: Console, server: Server) -> None:
    console.open(server)
    console.expect_healthy()
    expect(console.card("Object storage")).to_have_count(0)
    assert bucket_metrics(console, server) == {}
