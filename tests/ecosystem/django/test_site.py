"""Django authentication, admin site and related models."""

from pathlib import Path

import pytest
from conftest import manage


@pytest.fixture(scope="module")
def books(site: Path) -> type:
    from library.models import Author, Book, Subject

    islands, whales = (Subject.objects.create(name=name) for name in ("islands", "whales"))
    for name, titles in {
        "Melville": [("Typee", 1846, [islands]), ("Moby-Dick", 1851, [islands, whales])],
        "Stevenson": [("Treasure Island", 1883, [islands])],
        "Nobody": [],
    }.items():
        author = Author.objects.create(name=name)
        for title, year, subjects in titles:
            Book.objects.create(title=title, year=year, author=author).subjects.set(subjects)
    return Book


def test_no_pending_migrations(site: Path) -> None:
    assert "No changes detected" in manage(site, "makemigrations", "--check", "--dry-run")
    assert "[ ]" not in manage(site, "showmigrations")


def test_user_logs_in_and_out(site: Path) -> None:
    from django.contrib.auth import get_user_model
    from django.test import Client

    users = get_user_model().objects
    users.create_superuser("ada", "ada@example.org", "engine")
    browser = Client()
    assert browser.get("/admin/").status_code == 302
    rejection = browser.post("/admin/login/", {"username": "ada", "password": "loom"})
    assert b"Please enter the correct username" in rejection.content
    login = {"username": "ada", "password": "engine", "next": "/admin/"}
    assert browser.post("/admin/login/", login).status_code == 302
    assert b"Welcome" in browser.get("/admin/").content
    browser.post("/admin/logout/")
    assert browser.get("/admin/").status_code == 302


def test_group_grants_permissions(site: Path) -> None:
    from django.contrib.auth.models import Group, Permission, User

    readers = Group.objects.create(name="readers")
    readers.permissions.add(Permission.objects.get(codename="view_book"))
    user = User.objects.create_user("grace")
    user.groups.add(readers)
    user = User.objects.get(username="grace")
    assert user.has_perm("library.view_book")
    assert not user.has_perm("library.delete_book")


def test_related_models_are_joined(books: type) -> None:
    from django.db.models import Count, Max
    from library.models import Author

    by_name = books.objects.filter(author__name="Melville").order_by("year")
    assert [book.title for book in by_name] == ["Typee", "Moby-Dick"]
    book = books.objects.select_related("author").get(title="Treasure Island")
    assert book.author.name == "Stevenson"
    both = books.objects.filter(subjects__name="whales", author__name__startswith="Mel")
    assert both.get().title == "Moby-Dick"
    counted = Author.objects.annotate(count=Count("books"), last=Max("books__year"))
    assert list(counted.order_by("name").values_list("name", "count", "last")) == [
        ("Melville", 2, 1851),
        ("Nobody", 0, None),
        ("Stevenson", 1, 1883),
    ]
    assert [one.name for one in Author.objects.filter(books=None)] == ["Nobody"]
    wrote = Author.objects.filter(pk__in=books.objects.filter(year__gt=1850).values("author"))
    assert wrote.count() == 2


def test_admin_lists_searches_and_edits(books: type) -> None:
    from django.contrib.auth import get_user_model
    from django.test import Client

    browser = Client()
    browser.force_login(get_user_model().objects.create_superuser("joan"))
    page = browser.get("/admin/library/book/?q=Melville&author__name=Melville&o=-2")
    assert page.status_code == 200
    assert b"2 books" in page.content
    book = books.objects.get(title="Typee")
    change = {
        "title": "Typee",
        "year": 1847,
        "author": str(book.author_id),
        "subjects": [str(subject.pk) for subject in book.subjects.all()],
    }
    assert browser.post(f"/admin/library/book/{book.pk}/change/", change).status_code == 302
    book.refresh_from_db()
    assert book.year == 1847
    assert browser.get(f"/admin/library/book/{book.pk}/delete/").status_code == 200


def test_delete_cascades(books: type) -> None:
    from library.models import Author

    author = Author.objects.create(name="Anonymous")
    books.objects.create(title="Beowulf", year=1000, author=author)
    assert author.delete()[0] == 2
    assert not books.objects.filter(title="Beowulf").exists()


def test_dumpdata_round_trips(books: type, site: Path) -> None:
    manage(site, "dumpdata", "library", "--output", str(site / "library.json"))
    books.objects.all().delete()
    manage(site, "loaddata", "library.json")
    assert books.objects.filter(author__name="Melville").count() == 2
