"""What monitoring puts on which hosts, how Prometheus asks secured programs, and what is read of Apache's programs."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import bcrypt
import pytest
import yaml

from mesosctl.facts import make_typical_facts
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Authentication, Cluster, Host, MarathonSettings, Mesos, Role, Secret, Tls
from mesosctl.model.distribution import MesosPackages, Tarball
from mesosctl.resources.types import Archive, File, FileReverted, Packages, Service, ServiceRemoved
from mesosctl.tasks import safety_checks
from mesosctl.tasks.monitoring import access
from mesosctl.tasks.monitoring import service as monitoring
from mesosctl.tasks.sections.monitoring import Monitoring
from tests.helpers.recordings.mesos_golden import FOLDER

DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")
M1 = Host(
    name="m1",
    address="10.0.0.1",
    roles=frozenset({Role.ZOOKEEPER, Role.MASTER, Role.MARATHON, Role.MONITORING}),
    zookeeper_id=1,
)
A1 = Host(name="a1", address="10.0.0.2", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", hosts=(M1, A1), path=Path("i"), state_dir=Path("s"))


def files(cluster: Cluster, host: Host = M1) -> dict[str, File]:
    return {item.path: item for item in monitoring.resources(cluster, host, DEBIAN) if isinstance(item, File)}


def jobs(cluster: Cluster) -> dict[str, Any]:
    document = yaml.safe_load(files(cluster)["/etc/mesos-prometheus/prometheus.yml"].content)
    return {job["job_name"]: job for job in document["scrape_configs"]}


def running(cluster: Cluster, host: Host) -> list[str]:
    return [item.name for item in monitoring.resources(cluster, host, DEBIAN) if isinstance(item, Service)]


def test_every_host_has_a_node_exporter_if_one_has_the_role() -> None:
    assert running(CLUSTER, M1) == ["mesos-node-exporter", "mesos-metrics", "mesos-prometheus"]
    assert running(CLUSTER, A1) == ["mesos-node-exporter"]
    without = replace(CLUSTER, hosts=(replace(M1, roles=M1.roles - {Role.MONITORING}), A1))
    for host in without.hosts:
        assert monitoring.resources(without, host, DEBIAN) == []
        before = replace(DEBIAN, enabled=frozenset({"mesos-node-exporter", "zookeeper"}))
        gone = monitoring.resources(without, host, before)
        assert gone == [
            ServiceRemoved(name="mesos-node-exporter", manager="systemd"),
            FileReverted(path="/etc/systemd/system/mesos-node-exporter.service"),
            FileReverted(path="/var/lib/mesos-node-exporter/certificates.prom"),
            *(FileReverted(path=path) for path in access.FILES),
        ]


def test_every_service_is_a_target() -> None:
    found = {
        name: [
            (group["targets"], group["labels"]["host"], group["labels"]["cluster"]) for group in job["static_configs"]
        ]
        for name, job in jobs(CLUSTER).items()
    }
    assert found == {
        "node": [(["10.0.0.1:9100"], "m1", "c"), (["10.0.0.2:9100"], "a1", "c")],
        "mesos-prometheus": [(["10.0.0.1:9090"], "m1", "c")],
        "mesos-master": [(["10.0.0.1:5050"], "m1", "c")],
        "mesos-agent": [(["10.0.0.2:5051"], "a1", "c")],
        "marathon": [(["10.0.0.1:8080"], "m1", "c")],
    }


def test_credentials_and_tls() -> None:
    credentials = {"agent": Secret("env:A", "a-secret"), "ops": Secret("env:O", "o-secret")}
    mesos = Mesos(
        authentication=Authentication(credentials=credentials, agents="agent", operators="all"),
        tls=Tls(certificate="c", key="k", ca="-----BEGIN"),
    )
    marathon = MarathonSettings(flags={"http_credentials": "web:m:secret", "disable_http": ""})
    secured = replace(CLUSTER, mesos=mesos, marathon=marathon)
    found = jobs(secured)
    for name in ("mesos-master", "mesos-agent"):
        assert found[name]["scheme"] == "https"
        assert found[name]["tls_config"] == {"ca_file": "/etc/mesos-prometheus/ca.pem"}
        login = {"username": "ops", "password_file": "/etc/mesos-prometheus/mesos-password"}
        assert found[name]["basic_auth"] == login
    assert found["marathon"]["static_configs"][0]["targets"] == ["10.0.0.1:8443"]
    assert found["marathon"]["tls_config"] == {"insecure_skip_verify": True}
    written = files(secured)
    for name, secret in (("mesos-password", "o-secret"), ("marathon-password", "m:secret")):
        file = written[f"/etc/mesos-prometheus/{name}"]
        assert (file.content, file.mode, file.group, file.secret) == (secret, "0640", "prometheus", True)
    assert not [path for path, file in written.items() if "secret" in file.content and not file.secret]
    assert FileReverted(path="/etc/mesos-prometheus/mesos-password") in monitoring.resources(CLUSTER, M1, DEBIAN)


def test_releases_elsewhere_than_on_debian() -> None:
    assert [each.id for each in safety_checks.find_refusals(CLUSTER, {"a1": REDHAT})] == ["monitoring-package"]
    release = Tarball("/x.tar.gz", "0" * 64)
    with_releases = replace(CLUSTER, own={Monitoring: Monitoring(prometheus=release, node_exporter=release)})
    assert "monitoring-package" not in [each.id for each in safety_checks.find_refusals(with_releases, {"m1": REDHAT})]
    found = monitoring.resources(with_releases, M1, REDHAT)
    assert [item.path for item in found if isinstance(item, Archive)] == ["/opt/node_exporter", "/opt/prometheus"]
    assert not [item for item in found if isinstance(item, Packages)]


@pytest.mark.parametrize(
    ("program", "expected"),
    [("master", "mesos_master_elected 1.0"), ("agent", "mesos_slave_registered 1.0")],
)
def test_metrics_of_apaches_programs(program: str, expected: str) -> None:
    apache = replace(CLUSTER, distribution=MesosPackages(("mesos",)))
    assert "mesos-master" not in jobs(apache)
    host = M1 if program == "master" else A1
    script = files(apache, host)["/usr/local/sbin/mesos-metrics"].content
    functions = script.partition("\nwhile ")[0]
    recorded = map(json.loads, (FOLDER / "endpoints" / f"{program}.jsonl").read_text().splitlines())
    snapshot = next(each["response"]["body"] for each in recorded if each["name"] == "GET_metrics_snapshot")
    answer = f"HTTP/1.1 200 OK\n\n{json.dumps(snapshot, separators=(',', ':'))}"
    done = subprocess.run(["sh", "-c", f"{functions}\nmesos"], input=answer, capture_output=True, text=True, check=True)
    assert expected in done.stdout.splitlines()


def test_a_new_cluster_gives_monitoring_tls_and_only_the_metrics_password(tmp_path: Path) -> None:
    text = generate_inventory("c", parse_given_hosts(["m1=10.0.0.1", "p1=10.0.0.2"]), secure=True)
    text = text.replace("[agent, ingress]", "[monitoring]")
    cluster = read_bytes(text.encode(), tmp_path / "inventory.yaml").cluster
    assert cluster
    assert cluster.vault
    exporter, server = (files(cluster, host) for host in cluster.hosts)
    password = server["/etc/mesos-prometheus/metrics-password"].content
    ((name, hashed),) = json.loads(exporter[access.EXPORTER_WEB].content)["basic_auth_users"].items()
    assert bcrypt.checkpw(password.encode(), hashed.encode())
    for job in yaml.safe_load(server["/etc/mesos-prometheus/prometheus.yml"].content)["scrape_configs"]:
        assert (job["scheme"], job["basic_auth"]["username"], list(job["tls_config"])) == ("https", name, ["ca_file"])
    assert not any(password in file.content for file in exporter.values())
    assert not any(cluster.vault.passwords["operator"] in file.content for file in server.values())
    assert access.KEY in server
