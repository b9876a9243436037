"""Django with a transaction per request."""

from pathlib import Path


def test_request_is_atomic(site: Path) -> None:
    from django.db import connection
    from django.test import Client
    from library.models import Author

    browser = Client(raise_request_exception=False)
    assert browser.get("/publish/Homer/?title=Iliad").content == b"1"
    assert browser.get("/publish/Hesiod/").status_code == 500
    assert [author.name for author in Author.objects.all()] == ["Homer"]
    Author.objects.all().delete()
    metrics = connection.connection.admin.command("serverStatus")["transactions"]
    assert metrics["totalCommitted"] >= 1 and metrics["totalAborted"] >= 1
