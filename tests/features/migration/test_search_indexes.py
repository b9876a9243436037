"""Search index definitions. MongoDB's search process is not packaged, so a stand-in lists them for a real mongod."""

import socketserver
import struct
import threading

import bson
from migration import Migration

from harness.programs import mongod, quired

OP_MSG = 2013


class IndexManager(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        while header := self.rfile.read(16):
            length, request_id, _, _ = struct.unpack("<4i", header)
            request = next(bson.decode_iter(self.rfile.read(length - 16)[5:]))
            indexes = self.server.indexes if request.get("manageSearchIndex") == "books" else []
            cursor = {"id": bson.Int64(0), "ns": "shop.books", "firstBatch": indexes}
            reply = bytes(5) + bson.encode({"ok": 1, "minWireVersion": 0, "maxWireVersion": 25, "cursor": cursor})
            self.wfile.write(struct.pack("<4i", 16 + len(reply), 0, request_id, OP_MSG) + reply)


def test_definitions_are_copied_and_refreshed_at_cutover(migration: Migration) -> None:
    manager = socketserver.ThreadingTCPServer(("127.0.0.1", 0), IndexManager)
    manager.daemon_threads = True
    manager.indexes = [{"name": "default", "latestDefinition": {"mappings": {"dynamic": True}}}]
    threading.Thread(target=manager.serve_forever, daemon=True).start()
    source = migration.source.replica_set(
        mongod("8.0.23"),
        1,
        f"--setParameter=searchIndexManagementHostAndPort=127.0.0.1:{manager.server_address[1]}",
        "--setParameter=skipAuthenticationToSearchIndexManagementServer=true",
    )
    books = migration.target.replica_set(quired(), 1).client.shop.books
    source.client.shop.books.insert_one({"title": "paper"})
    migration.start()
    assert len(list(books.aggregate([{"$search": {"text": {"path": "title", "query": "paper"}}}]))) == 1
    vector = {"type": "vector", "path": "v", "numDimensions": 2, "similarity": "cosine"}
    manager.indexes = [{"name": "vectors", "type": "vectorSearch", "latestDefinition": {"fields": [vector]}}]
    migration.run("cutover", "--force")
    assert [it["name"] for it in books.list_search_indexes()] == ["vectors"]
    manager.shutdown()
