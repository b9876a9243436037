"""Drives the console in a browser. QUIRE_SCREENSHOTS names a directory for pictures of its pages."""

import os
import re
import shutil
import tempfile

from playwright.sync_api import Locator, Page, expect

from harness.server import Server

SERVING_HTTP = 7100041
HTTP = ("--httpPort", "0")

# The console warns below 5 %. The margin allows for other tests that write meanwhile.
NEARLY_FULL_FREE_SHARE = 0.06


def address(server: Server) -> str:
    return server.wait_for_log(SERVING_HTTP)["attr"]["address"]


class Console:
    def __init__(self, page: Page) -> None:
        self.page = page
        self.main = page.locator("main")
        self.dialog = page.get_by_role("dialog")

    def open(self, server: Server, path: str = "", login: dict[str, str] | None = None) -> None:
        self.page.goto(f"http://{address(server)}/#/{path}")
        if login:
            self.log_in(**login)
        expect(self.page.locator("h1")).to_be_visible()

    def log_in(self, username: str, password: str) -> None:
        self.fill("User", username)
        self.fill("Password", password)
        self.click("Log in")

    def follow(self, link: str) -> None:
        self.page.get_by_role("link", name=link, exact=True).first.click()

    def click(self, button: str) -> None:
        self.page.locator("button").get_by_text(button, exact=True).first.click()

    def fill(self, label: str, text: str) -> None:
        self.page.get_by_label(label, exact=True).fill(text)

    def card(self, title: str) -> Locator:
        return self.page.get_by_role("region", name=title, exact=True)

    def expect_healthy(self, explanation: str = "Accepting writes") -> None:
        """On a machine whose disk is nearly full, the overview of a healthy server rightly warns about that."""
        disk = shutil.disk_usage(tempfile.gettempdir())
        accepted = [f"Healthy{explanation}"]
        if disk.free < disk.total * NEARLY_FULL_FREE_SHARE:
            accepted.append("Low on disk")
        expect(self.main).to_contain_text(re.compile("|".join(accepted)))

    def answer_next_question(self, accept: bool) -> list[str]:
        """Returns a list that receives the question."""
        asked: list[str] = []

        def answer(question) -> None:
            asked.append(question.message)
            (question.accept if accept else question.dismiss)()

        self.page.once("dialog", answer)
        return asked

    def check_layout(self, name: str) -> None:
        assert self.page.evaluate("() => document.documentElement.scrollWidth <= innerWidth"), name
        if directory := os.environ.get("QUIRE_SCREENSHOTS"):
            for scheme in ("dark", "light"):
                self.page.emulate_media(color_scheme=scheme)
                self.page.screenshot(path=f"{directory}/{name}-{scheme}.png")
