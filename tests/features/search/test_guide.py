"""The guide's examples print what their comments say."""

import re
from pathlib import Path

GUIDE = Path(__file__).parents[3] / "docs/src/getting-started/search.md"


def test_examples(server, capsys):
    code = "".join(re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL))
    exec(code.replace("mongodb://127.0.0.1:27017/", server.uri), {})
    assert capsys.readouterr().out.splitlines() == re.findall(r"  # (.*)", code) != []
