"""The Testcontainers MongoDB modules start the image with no configuration but its name.

QUIRE_IMAGE contains only the server; QUIRE_IMAGE_MONGOSH also contains mongosh.
"""

import os
import subprocess
from pathlib import Path

import pytest
from testcontainers.community.mongodb import MongoDbContainer

HERE = Path(__file__).parent
NODE = ["node", f"{HERE}/client.js"]
JAVA = ["java", "-cp", f"{os.environ['QUIRE_CLIENT_JAVA']}/lib/*", f"{HERE}/java/Client.java"]


def test_python_module() -> None:
    with MongoDbContainer(os.environ["QUIRE_IMAGE"]) as container, container.get_connection_client() as client:
        with client.start_session() as session:
            session.with_transaction(lambda session: client.test.things.insert_one({}, session=session))
        assert client.test.things.count_documents({}) == 1


@pytest.mark.parametrize(
    ("client", "image", "words"),
    [
        pytest.param(JAVA, "QUIRE_IMAGE", [], id="Java"),
        pytest.param(JAVA, "QUIRE_IMAGE_MONGOSH", ["set"], id="Java, replica set"),
        pytest.param(NODE, "QUIRE_IMAGE_MONGOSH", [], id="Node"),
        pytest.param(NODE, "QUIRE_IMAGE_MONGOSH", ["alice"], id="Node, with a user"),
    ],
)
def test_java_and_node_modules(client: list[str], image: str, words: list[str]) -> None:
    done = subprocess.run([*client, os.environ[image], *words], capture_output=True, text=True, timeout=180)
    assert (done.returncode, done.stdout) == (0, "1 committed\n"), done.stderr
