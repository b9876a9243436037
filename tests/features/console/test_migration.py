"""The console's page for a live migration."""

from console import Console
from mongod import Mongod
from playwright.sync_api import expect
from quired import Quired


def test_progress_and_differences_are_shown(console: Console, server: Quired) -> None:
    with Mongod() as mongod, mongod.client() as old, server.client() as new:
        old.shop.orders.insert_one({})
        new.admin.command("quireMigrate", "start", sourceUri=mongod.uri)
        console.open(server, "migration")
        verify = console.main.get_by_role("button", name="Verify now")
        expect(verify).to_be_visible()
        old.shop.orders.insert_one({"_id": "late"})
        verify.click()
        expect(console.card("Verification")).to_contain_text('"late"')
        console.check_layout("migration")
