"""Runs the dashboard's queries and the alert rules in a real Prometheus, configured as in the guide."""

import json
import re
import shutil
import subprocess
from contextlib import suppress
from urllib.parse import urlencode

import yaml

from harness.fail_points import configure
from harness.programs import REPOSITORY, Programs, http, reserve_port, tool
from harness.replica_set import ReplicaSet
from harness.server import TEST_COMMANDS, Server
from harness.waiting import eventually

MONITORING, DOCS = REPOSITORY / "deploy/monitoring", REPOSITORY / "docs/src"
RULES = yaml.safe_load((MONITORING / "alerts.yml").read_text())["groups"][0]["rules"]
QUERIES = [it["expr"] for panel in json.loads((MONITORING / "dashboard.json").read_text())["panels"] for it in panel.get("targets", [])]


def test_every_alert_links_to_a_runbook_section():
    for rule in RULES:
        page, anchor = re.search(r"}}/(.*)\.html#(.*)", rule["annotations"]["runbook_url"]).groups()
        assert f"# {anchor.replace('-', ' ')}\n" in (DOCS / f"{page}.md").read_text().lower(), rule["alert"]


def test_queries_and_alerts(tmp_path, certificates):
    tools = tool("prometheus")
    with Programs() as programs, ReplicaSet(auth=True, certificates=certificates) as cluster:
        port, metrics_port = reserve_port(), reserve_port()
        cluster.start(1, f"--httpPort={metrics_port}", f"--backupUrl={tmp_path}/backup", f"--bucketUrl={tmp_path}/bucket")
        client = cluster.direct(cluster.primary())
        client.admin.command("createUser", "prometheus", pwd="secret", roles=["clusterMonitor"])
        with client.start_session() as session, session.start_transaction():
            client.shop['a"b'].insert_many([{}, {}], session=session)
        stream = client.watch()

        config = yaml.safe_load(re.search(r"```yaml(.*?)```", (DOCS / "operations/monitoring.md").read_text(), re.DOTALL)[1])
        config["global"] |= {"scrape_interval": "2s", "evaluation_interval": "1s"}
        config["scrape_configs"][0]["static_configs"] = [{"targets": [f"127.0.0.1:{metrics_port}"]}]
        (tmp_path / "prometheus.yml").write_text(yaml.dump(config))
        (tmp_path / "password").write_text("secret")
        shutil.copy(certificates.authority, tmp_path / "ca.crt")
        shutil.copy(MONITORING / "alerts.yml", tmp_path)
        programs.spawn([tools / "prometheus", f"--web.listen-address=127.0.0.1:{port}"], cwd=tmp_path, stderr=subprocess.STDOUT)

        def query(text):
            text = text.replace("$job", "quire-rs0").replace("$instance", ".*").replace("$__rate_interval", "1m")
            with suppress(OSError):
                return json.loads(http(f"http://127.0.0.1:{port}/api/v1/query?{urlencode({'query': text})}"))["data"]["result"]

        def wait_for_alerts(*names):
            # The disk is that of the machine that runs the test.
            active = 'ALERTS{alertname!="QuireDiskAlmostFull"}'
            eventually(lambda: {it["metric"]["alertname"] for it in query(active)} == set(names), f"the alerts {names}")

        metrics = re.findall(r"(?:quire|process)_\w+", " ".join(it["expr"] for it in RULES))
        values = ["quire_transactions_committed_total == 1", "quire_change_streams_open == 1", "quire_collection_documents{collection='shop.a\"b'} == 2"]
        for text in [*QUERIES, *metrics, *values]:
            eventually(lambda: query(text), text)
        stream.close()
        wait_for_alerts()
        (tmp_path / "bucket").rename(tmp_path / "elsewhere")
        client.admin.command("fsync")
        wait_for_alerts("QuireBucketUnreachable", "QuireTaskFailing")
        cluster.primary().kill()
        wait_for_alerts("QuireMemberDown", "QuireNoPrimary")


def test_heap_profile_contains_a_leak(tmp_path, monkeypatch):
    monkeypatch.setenv("MALLOC_CONF", f"prof:true,prof_prefix:{tmp_path}/heap,lg_prof_interval:24")
    leak_bytes = 20 << 20

    with Server(*TEST_COMMANDS) as server, server.client() as client:
        configure(client, "quireTask", {"times": 3}, {"task": "disk-space", "leakBytes": leak_bytes})

        # A profile lists the number and the total size of the live allocations of each call stack.
        entry = f"t*: 1: {leak_bytes} "
        eventually(lambda: any(entry in profile.read_text() for profile in tmp_path.glob("heap.*.heap")), "a profile with the leak")
