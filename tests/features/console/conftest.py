"""Fixtures of the console's browser tests."""

import os
from collections.abc import Iterator

import pytest
from console import HTTP, Console
from playwright.sync_api import Browser, expect, sync_playwright

from harness.server import Server

TIMEOUT_MILLIS = int(os.environ.get("QUIRE_BROWSER_TIMEOUT_MILLIS", 120_000))
expect.set_options(timeout=TIMEOUT_MILLIS)


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    flags = ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP *.example 127.0.0.1"]
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=os.environ["QUIRE_CHROMIUM"], args=flags)


@pytest.fixture
def console(browser: Browser) -> Iterator[Console]:
    """Fails the test on a script error, a policy violation, or a request to another host."""
    page = browser.new_page(viewport={"width": 1366, "height": 860})
    page.set_default_timeout(TIMEOUT_MILLIS)
    problems: list[str] = []
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.on("console", lambda it: it.type != "error" or "WebSocket" in it.text or problems.append(it.text))
    page.on("request", lambda it: it.url.startswith(("http://127.0.0.1:", "data:")) or problems.append(it.url))
    yield Console(page)
    page.close()
    assert problems == []


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(*HTTP, is_secured=False) as started:
        yield started
