"""The console of three members with authentication, a backup and test commands."""

import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
from console import HTTP, Console
from playwright.sync_api import expect

from harness.replica_set import ReplicaSet
from harness.security import ROOT
from harness.shop import application
from harness.waiting import eventually


@pytest.fixture(scope="module")
def running_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ReplicaSet]:
    directory = tmp_path_factory.mktemp("set")
    flags = (f"--backupUrl={directory}/backup", "--setParameter=enableTestCommands=1", "--auditDestination=console")
    with ReplicaSet(auth=True) as cluster:
        cluster.start(3, *HTTP, *flags)
        with cluster.client() as client:
            client.shop.orders.insert_many(
                {"customer": n % 500, "total": n / 4, "placed": datetime.now(UTC), "items": [{"sku": f"A{n}"}]}
                for n in range(5000)
            )
            client.shop.orders.create_index("total")
            client.secret.notes.insert_one({})
        yield cluster


@pytest.fixture
def cluster(running_cluster: ReplicaSet) -> ReplicaSet:
    running_cluster.wait_until_healthy()
    return running_cluster


def test_advised_index_replaces_the_scan(console: Console, cluster: ReplicaSet) -> None:
    for customer in range(10):
        list(cluster.direct(cluster.primary()).shop.orders.find({"customer": customer}).sort("placed", -1))
    console.open(cluster.primary(), "queries", ROOT)
    plan = console.main.get_by_role("row").filter(has_text="customer").get_by_role("button", name="Plan")
    plan.click()
    expect(console.dialog.locator(".plan")).to_contain_text("COLLSCAN")
    console.check_layout("plan")
    console.click("Close")
    console.follow("Index advice")
    expect(console.main).to_contain_text("createIndex({ customer: 1, placed: -1 }")
    expect(console.main).to_contain_text('dropIndex("total_1")')
    console.check_layout("advice")
    console.answer_next_question(accept=True)
    console.click("Create index")
    expect(console.main).to_contain_text("No recorded query needs")
    console.follow("Queries")
    plan.click()
    expect(console.dialog.locator(".plan")).to_contain_text("customer_1_placed_-1")


def test_operation_is_killed(console: Console, cluster: ReplicaSet) -> None:
    console.open(cluster.primary(), "queries", ROOT)
    sleeping = ThreadPoolExecutor().submit(cluster.admin, "sleep", millis=300_000, lock="none")
    kill = console.card("Running operations").get_by_role("row").filter(has_text="sleep").get_by_role("button")
    expect(kill).to_be_visible()
    console.check_layout("queries")
    kill.click()
    assert sleeping.exception().code == 11601


def test_collection_is_restored(console: Console, cluster: ReplicaSet) -> None:
    cluster.admin("quireBackup")
    time.sleep(1)
    before = datetime.now(UTC)
    cluster.direct(cluster.primary()).shop.orders.delete_many({"customer": 7})
    console.open(cluster.primary(), "backups", ROOT)
    expect(console.main).to_contain_text("Archiving")
    console.fill("Source", "shop.orders")
    # The browser's canonical form omits zero seconds.
    console.fill("Time (UTC)", f"{before:%Y-%m-%dT%H:%M:%S}".removesuffix(":00"))
    console.fill("New name", "shop.before")
    console.click("Restore")
    expect(console.main).to_contain_text("Restored 5,000 documents")
    console.check_layout("backups")
    console.follow("shop.before")
    expect(console.card("Results")).to_contain_text("customer: 7")
    console.check_layout("documents")


@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-256", "SCRAM-SHA-1"])
def test_restricted_user_is_denied_and_audited(console: Console, cluster: ReplicaSet, mechanism: str) -> None:
    user, primary = f"reader,{mechanism}", cluster.primary()
    cluster.admin("createUser", user, pwd="pässword", roles=[{"role": "read", "db": "shop"}], mechanisms=[mechanism])
    console.open(primary, "data", ROOT)
    console.click("Log out")
    console.log_in(user, "wrong")
    expect(console.page.get_by_role("alert")).to_contain_text("Authentication failed")
    console.check_layout("login")
    console.log_in(user, "pässword")
    for page in ["Overview", "Queries", "Index advice", "Backups"]:
        console.follow(page)
        expect(console.main).to_contain_text(re.compile(f"{page}.*lacks the privilege"))
    console.follow("Data")
    expect(console.card("Databases").get_by_role("link")).to_have_text(["shop"])
    console.follow("shop")
    console.follow("orders")
    console.click("Open")
    console.click("Save")
    expect(console.dialog.get_by_role("alert")).to_contain_text("not authorized")
    words = ["authCheck", user, '"update"']
    eventually(lambda: any(all(word in line for word in words) for line in primary.lines), "an audit event")
    console.open(primary, "data/secret/notes")
    expect(console.main.get_by_role("alert")).to_contain_text("not authorized on secret")


def test_faults_are_injected(console: Console, cluster: ReplicaSet) -> None:
    primary = cluster.primary()
    console.open(primary, "faults", ROOT)
    console.click("Set")
    expect(console.main).to_contain_text("Turn off failCommand")
    assert cluster.direct(primary).shop.command("insert", "c", documents=[{}], check=False)["code"] == 91
    console.click("Turn off failCommand")
    console.click("Cut link")
    expect(console.card("Members")).to_contain_text("UNREACHABLE")
    console.check_layout("faults")
    console.click("Restore link")
    expect(console.card("Members")).not_to_contain_text("UNREACHABLE")
    console.click("Step down")
    expect(console.main.get_by_role("row").filter(has_text="this server")).to_contain_text("SECONDARY")


def test_failover_is_shown(console: Console, cluster: ReplicaSet) -> None:
    primary, observer = cluster.primary(), cluster.secondaries()[0]
    with application(cluster):
        console.open(observer, "overview", ROOT)
        console.expect_healthy("All 3 members are up")
        elections = console.main.locator(".stat").filter(has_text="Elections").locator("strong")
        before = elections.inner_text()
        primary.kill()
        expect(console.main).to_contain_text("Degraded")
        expect(elections).not_to_have_text(before)
        primary.start()
        console.expect_healthy("All 3 members are up")
        console.check_layout("overview")
    observer.kill()
    expect(console.main).to_contain_text("Reconnecting")
    observer.flags[observer.flags.index("--httpPort") + 1] = console.page.evaluate("() => location.port")
    observer.start()
    console.expect_healthy("All 3 members are up")
