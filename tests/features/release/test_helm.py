"""The Helm chart. Its pods run as local processes, because a test machine cannot be a Kubernetes node."""

import base64
import os
import re
import shutil
import subprocess
from contextlib import ExitStack, suppress

import pytest
import yaml
from pymongo import MongoClient
from writers import strict_writers

from harness.programs import REPOSITORY, Programs, http, reserve_port, tool
from harness.replica_set import ReplicaSet
from harness.server import Server
from harness.waiting import eventually

CHART = REPOSITORY / "deploy/helm/quire"
EVERYTHING = "tls.secretName=tls,backup.url={0}/backups,backup.keySecretName=key,bucket.url={0}/tables,bucket.cacheGB=1,s3SecretName=s3"


def helm(*arguments) -> str:
    return subprocess.check_output([tool("helm") / "helm", *arguments], text=True)


def test_lint_and_invalid_values():
    helm("lint", "--strict", CHART)
    assert f'version = "{yaml.safe_load(helm("show", "chart", CHART))["appVersion"]}"' in (REPOSITORY / "Cargo.toml").read_text()
    for values in ("members=2", "console.expose=true", "resources.limits.memory=4G", "resources.limits.memory=512Mi"):
        with pytest.raises(subprocess.CalledProcessError):
            helm("template", CHART, "--set", values)


def test_console_is_exposed_only_on_request():
    assert "--consoleLocalOnly" in helm("template", CHART)
    assert "--consoleLocalOnly" not in helm("template", CHART, "--set", "console.expose=true,tls.secretName=tls")


@pytest.mark.parametrize("values", ["members=1", EVERYTHING], ids=["one", "three"])
def test_pods_form_a_set_and_restart_without_errors(tmp_path, certificates, monkeypatch, values):
    rendered = helm("template", "shop", CHART, "--set", values.format(tmp_path), "--set", "resources.limits.memory=2560Mi")
    objects = {it["kind"]: it for it in yaml.safe_load_all(rendered)}
    spec, secret = objects["StatefulSet"]["spec"], {key: base64.b64decode(it).decode() for key, it in objects["Secret"]["data"].items()}
    (container,) = spec["template"]["spec"]["containers"]
    assert "--wiredTigerCacheSizeGB=1" in container["args"]
    for variable in container["env"]:
        monkeypatch.setenv(variable["name"], variable.get("value") or secret[variable["valueFrom"]["secretKeyRef"]["key"]])
    secrets = {"tls": {"tls-combined.pem": certificates.server, "ca.crt": certificates.authority}, "backup": {"key": certificates.server}}
    for mount in container["volumeMounts"][1:]:
        (directory := tmp_path / mount["mountPath"][1:]).mkdir(parents=True)
        for name, source in secrets[mount["name"]].items():
            os.chmod(shutil.copy(source, directory / name), 0o440)

    with ExitStack() as running:
        ports = [(reserve_port(), reserve_port()) for _ in range(spec["replicas"])]
        arguments = " ".join(container["args"]).replace("=/etc", f"={tmp_path}/etc")
        arguments = re.sub(r"shop-(\d)\.shop\.\w+\.svc\.cluster\.local:27017", lambda it: f"127.0.0.1:{ports[int(it[1])][0]}", arguments)
        pods = [Server(*arguments.split(), f"--httpPort={http_port}") for _, http_port in ports]
        for pod, (pod.port, _) in zip(pods, ports):
            running.enter_context(pod)

        def are_ready():
            probes = [container[f"{it}Probe"]["httpGet"] for it in ("startup", "liveness", "readiness")]
            with suppress(OSError):
                return all(http(f"{it['scheme']}://127.0.0.1:{port}{it['path']}") for it in probes for _, port in ports)

        eventually(are_ready, "the probes")
        tls = {"tls": "true", "tlsCAFile": str(certificates.authority)} if "requireTLS" in arguments else {}
        client = running.enter_context(MongoClient([it.address for it in pods], username="root", password=secret["password"], **tls))
        eventually(client.list_database_names, "the root user")
        with strict_writers(8, pods, secret["password"], **tls) as wait_for_writes:
            for pod in reversed(pods) if len(pods) > 1 else []:
                assert pod.stop() == 0
                pod.start()
                eventually(are_ready, "the probes")
                wait_for_writes()


def test_api_server_accepts_install_and_upgrade(tmp_path, certificates, monkeypatch, capfd):
    tools = tool("kubernetes")
    with Programs() as programs:
        port, etcd, peer = reserve_port(), *(f"http://127.0.0.1:{reserve_port()}" for _ in range(2))
        (tmp_path / "tokens").write_text("token,admin,admin,system:masters")
        for command in [
            f"etcd --listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls={peer}",
            f"""kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=192.0.2.1 --secure-port={port}
                --cert-dir=. --token-auth-file=tokens --service-cluster-ip-range=10.0.0.0/24 --service-account-issuer=test
                --service-account-key-file={certificates.server} --service-account-signing-key-file={certificates.server}""",
        ]:
            programs.spawn(f"{tools}/{command}".split(), cwd=tmp_path, stderr=subprocess.STDOUT)
        monkeypatch.setenv("KUBECONFIG", os.devnull)

        def api(path, content=None):
            with suppress(OSError):
                return yaml.safe_load(http(f"https://127.0.0.1:{port}/api/v1/namespaces{path}", content, Authorization="Bearer token", **{"Content-Type": "application/yaml"}))

        eventually(lambda: api("/default/services/kubernetes"), "the API server")
        assert api("", b"metadata: {name: shop, labels: {pod-security.kubernetes.io/warn: restricted}}")
        cluster = ["-n", "shop", f"--kube-apiserver=https://127.0.0.1:{port}", "--kube-token=token", "--kube-insecure-skip-tls-verify"]
        assert "mongodb://root" in helm("install", "shop", CHART, *cluster)
        generated = api("/shop/secrets/shop-auth")["data"]
        helm("upgrade", "shop", CHART, *cluster, "--set", EVERYTHING.format("s3://bucket"))
        helm("uninstall", "shop", *cluster)
        assert api("/shop/secrets/shop-auth")["data"] == generated
        assert not re.search("PodSecurity|unknown field", capfd.readouterr().err)


def test_restarted_member_is_not_ready_without_a_primary():
    with ReplicaSet(auth=True).start(2) as cluster:
        cluster.admin("fsync")
        port, member = reserve_port(), cluster.members[0]
        for it in cluster.members:
            it.kill()
        member.start(f"--httpPort={port}")
        eventually(lambda: cluster.hello(member)["secondary"], "the state SECONDARY")
        with pytest.raises(OSError, match="503"):
            http(f"http://127.0.0.1:{port}/readyz")
