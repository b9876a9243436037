"""The console's page for a live migration."""

from console import Console
from playwright.sync_api import expect

from harness.programs import mongod
from harness.server import Server


def test_progress_and_differences_are_shown(console: Console, server: Server) -> None:
    with Server(program=mongod()) as source, source.client() as old, server.client() as new:
        old.shop.orders.insert_one({})
        new.admin.command("quireMigrate", "start", sourceUri=source.uri)
        console.open(server, "migration")
        verify = console.main.get_by_role("button", name="Verify now")
        expect(verify).to_be_visible()
        old.shop.orders.insert_one({"_id": "late"})
        verify.click()
        expect(console.card("Verification")).to_contain_text('"late"')
        console.check_layout("migration")
