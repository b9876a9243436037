"""Browsing and editing data on a single server."""

import math
from datetime import datetime

import bson
import pytest
from bson.raw_bson import DEFAULT_RAW_BSON_OPTIONS, RawBSONDocument
from console import HTTP, Console, address
from playwright.sync_api import Browser, expect

from harness.server import Server


def stored(server: Server) -> bytes:
    with server.client() as client:
        return client.db.get_collection("c", DEFAULT_RAW_BSON_OPTIONS).find_one().raw


def open_editor(console: Console, server: Server, document: object) -> None:
    with server.client() as client:
        client.db.c.insert_one(document)
    console.open(server, "data/db/c")
    console.click("Open")


def append_field(console: Console) -> None:
    console.page.get_by_label("Document", exact=True).press("Control+End")
    console.page.keyboard.press("ArrowLeft")
    console.page.keyboard.insert_text(", added: 1")
    console.click("Save")
    expect(console.dialog).to_have_count(0)


def test_empty_server(console: Console, server: Server) -> None:
    console.open(server)
    console.follow("Overview")
    console.expect_healthy()
    console.check_layout("empty Overview")
    for page, text in [
        ("Queries", "No queries have run yet"),
        ("Index advice", "No recorded query needs"),
        ("Backups", "--backupUrl"),
        ("Migration", "quired migrate"),
        ("Faults", "enableTestCommands"),
        ("Data", "Databases"),
    ]:
        console.follow(page)
        expect(console.main).to_contain_text(text)
        console.check_layout(f"empty {page}")
    console.click("New collection")
    console.fill("Database", "db")
    console.fill("Collection", "c")
    console.click("Create")
    console.click("Insert")
    console.fill("Document", "{_id: 1, price: 2.0}")
    console.click("Save")
    expect(console.card("Results")).to_contain_text("price: 2.0")
    assert stored(server) == bson.encode({"_id": 1, "price": 2.0})
    console.click("Open")
    console.answer_next_question(accept=True)
    console.click("Delete")
    expect(console.card("Results")).to_contain_text("No documents")


def test_server_without_users_asks_for_one(console: Console) -> None:
    with Server(*HTTP, "--auth", is_secured=False) as server:
        console.page.goto(f"http://{address(server)}/")
        expect(console.page.locator("form")).to_contain_text("create the first user")


def test_queries_show_results_and_errors(console: Console, server: Server) -> None:
    server.client().db.c.insert_many({"_id": n, "name": f"name {n}"} for n in range(50))
    console.open(server, "data/db/c")
    console.click("Next")
    expect(console.card("Results")).to_contain_text("21–40")
    error = console.main.locator("form").get_by_role("alert")
    for text, message in [
        ("{a: alert(1)}", "Expected a value"),
        ("{a: new Date(2026, 0, 15)}", "Too many arguments"),
        ("{a: ISODate('2026-02-30')}", "Invalid date"),
        ("{a: Double('1,5')}", "1,5"),
        ("{a: Decimal128(0.1)}", "as a string"),
        ("{a: {$no: 1}}", "unknown operator: $no"),
    ]:
        console.fill("Filter", text)
        console.click("Run")
        expect(error).to_contain_text(message)
    console.check_layout("error")
    console.fill("Filter", "{name: /^NAME 4./i}")
    console.click("Run")
    expect(console.card("Results")).to_contain_text("1–10,")
    console.click("Pipeline")
    console.fill("Stages", "[{$match: {_id: {$gt: -1}}}, {$group: {_id: null, sum: {$sum: '$_id'}}}]")
    console.click("Run")
    expect(console.card("Results")).to_contain_text("sum: 1225")
    console.click("Explain")
    expect(console.dialog).to_contain_text("IXSCAN")


def test_edit_preserves_types_and_field_order(console: Console, server: Server) -> None:
    document = {
        "_id": bson.ObjectId(),
        "10": [1, 1.0, -0.0, 1e21, 5e-324, math.inf, -math.inf, math.nan, -(2**31)],
        "2": [bson.Int64(1), -(2**63), 2**53 + 1, bson.Decimal128("1.50")],
        "__proto__": {"_bsontype": "Long", "$date": 1, "": "\ufeff\x00\r\n\u2028😀\"\\"},
        "times": [datetime(1, 1, 1), datetime(2026, 1, 1, 1, 1, 1, 1000), bson.Timestamp(2**32 - 1, 1)],
        "binary": [b"", bson.Binary(bytes(16), 4), bson.Binary(bytes(16), 3), bson.Binary(b"x", 2)],
        "other": [None, True, bson.Regex("a/(?i)b", "mx"), bson.Code("f()"), bson.MinKey(), bson.DBRef("a.b", 1)],
    }
    open_editor(console, server, document)
    console.check_layout("editor")
    append_field(console)
    assert stored(server) == bson.encode(document | {"added": 1})


def test_type_change_needs_confirmation(console: Console, server: Server) -> None:
    open_editor(console, server, {"_id": 1, "a": [{"price": 5.0}]})
    console.fill("Document", "{_id: 1, a: [{price: 6}]}")
    for accept, price in [(False, 5.0), (True, 6)]:
        asked = console.answer_next_question(accept)
        console.click("Save")
        expect(console.dialog).to_have_count(0 if accept else 1)
        assert "a.0.price: Double → Int32" in asked[0]
        assert stored(server) == bson.encode({"_id": 1, "a": [{"price": price}]})


@pytest.mark.parametrize("value", [2, 1.0])
def test_concurrent_change_is_not_overwritten(console: Console, server: Server, value: float) -> None:
    open_editor(console, server, {"_id": 1, "a": 1})
    server.client().db.c.replace_one({}, {"a": value})
    console.fill("Document", "{_id: 1, a: 3}")
    console.click("Save")
    expect(console.dialog.get_by_role("alert")).to_contain_text("Another client has changed")
    assert stored(server) == bson.encode({"_id": 1, "a": value})


def test_document_that_text_cannot_represent_is_read_only(console: Console, server: Server) -> None:
    duplicate = bson.encode({"_id": 1, "a": 1, "b": 2}).replace(b"b\0", b"a\0")
    open_editor(console, server, RawBSONDocument(duplicate))
    expect(console.dialog.get_by_role("button", name="Save")).to_be_disabled()


def test_16_mb_document(console: Console, server: Server) -> None:
    document = {"_id": 1, "numbers": list(range(50_000)), "text": "word " * 3_200_000, "last": True}
    open_editor(console, server, document)
    assert len(console.card("Results").inner_text()) < 5000
    editor = console.page.get_by_label("Document", exact=True)
    editor.press("Control+End")
    expect(editor).to_contain_text("last: true")
    assert len(editor.text_content()) < 100_000, "the browser lays out far more than the visible text"
    append_field(console)
    assert stored(server) == bson.encode(document | {"added": 1})


def test_10_000_collections(console: Console, server: Server) -> None:
    database = server.client().db
    for n in range(10_000):
        database.command("create", f"c{n}")
    database.c9876.insert_many({} for _ in range(123))
    database.c9876.create_index("unused")
    console.open(server, "data")
    expect(console.card("Databases")).to_contain_text("10,000")
    console.follow("db")
    expect(console.card("Collections")).to_contain_text("1–25 of 10,000")
    console.check_layout("collections")
    console.page.get_by_placeholder("Search").fill("9876")
    expect(console.main.get_by_role("cell", name="123", exact=True)).to_be_visible()
    console.follow("Index advice")
    expect(console.main).to_contain_text("unused_1")


def test_stored_markup_stays_text(console: Console, server: Server) -> None:
    markup = "</code><img src=x onerror=alert(1)>%"
    collection = server.client().db[markup]
    collection.insert_one({markup: markup})
    collection.create_index("a", name=markup)
    collection.create_search_index({"name": markup, "definition": {"mappings": {"dynamic": True}}})
    collection.find_one({markup: markup})
    console.open(server, "data/db")
    console.follow(markup)
    for tab, card in [("Documents", "Results"), ("Indexes", "Indexes"), ("Changes", "Changes")]:
        console.click(tab)
        if tab == "Indexes":
            expect(console.card("Search indexes").get_by_role("cell")).to_contain_text([markup, "search", "READY", "1", "B"])
        if tab == "Changes":
            expect(console.card(card)).to_contain_text("Live")
            collection.insert_one({"type": "img", "props": {"src": markup}})
        expect(console.card(card)).to_contain_text(markup)
        expect(console.main.locator("img[src]")).to_have_count(0)
    console.follow("Queries")
    expect(console.card("Query shapes")).to_contain_text(markup)


def test_other_sites_cannot_connect(browser: Browser, server: Server) -> None:
    own = address(server)
    rebound = own.replace("127.0.0.1", "attacker.example")
    connects = """host => new Promise(resolve => Object.assign(new WebSocket(`ws://${host}/wire`),
        { onopen: () => resolve(true), onerror: () => resolve(false) }))"""
    page = browser.new_page(bypass_csp=True)
    for site, host, expected in [(own, own, True), (rebound, own, False), (rebound, rebound, False)]:
        page.goto(f"http://{site}/healthz")
        assert page.evaluate(connects, host) == expected, (site, host)
    page.close()
