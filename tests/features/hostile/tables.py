"""Reads the server's tables from the reference page, which a Rust test generates from them and keeps current."""

import re
from pathlib import Path

PAGE = (Path(__file__).parents[3] / "docs/src/reference/commands.md").read_text()


def section(title: str) -> str:
    """Returns the text under a heading, including its subsections."""
    found = re.search(rf"^(#+) {re.escape(title)}(?: \(\d+\))?\n(.*?)(?=^(?!\1#)#|\Z)", PAGE, re.MULTILINE | re.DOTALL)
    assert found, f"the reference page has no section {title}"
    return found[2]


def quoted(text: str) -> list[str]:
    return re.findall(r"`([^`]+)`", text)


def names(*titles: str) -> list[str]:
    return [name for title in titles for name in quoted(section(title))]


def rows(title: str) -> dict[str, list[str]]:
    """Returns the first name in each row of a table, with the other names in that row."""
    lines = [quoted(line) for line in section(title).splitlines() if line.startswith("| `")]
    return {first: others for first, *others in lines}
