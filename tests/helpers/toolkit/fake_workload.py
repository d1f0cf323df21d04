"""A cluster on fake hosts with all features in use, and a Marathon that answers the runner's questions about it."""

import base64
import copy
import dataclasses
import gzip
import json
from pathlib import Path

from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.dependents import after, listing
from mesosctl.security import vault
from mesosctl.tasks import components
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.without_defaults import with_defaults_off

INVENTORY = with_defaults_off("""\
name: demo
secure: true
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon, ingress], zookeeper_id: 1}
  m2: {address: 192.0.2.2, roles: [zookeeper, master, marathon], zookeeper_id: 2}
  m3: {address: 192.0.2.3, roles: [zookeeper, master, marathon], zookeeper_id: 3}
  a1: {address: 192.0.2.4, roles: [agent]}
  a2: {address: 192.0.2.5, roles: [agent]}
marathon: {secrets: true}
names: {enabled: true}
ingress: {domains: ["*.apps.example"]}
""")
VERSION = "2026-01-01T00:00:00.000Z"


def url(address, host_name=""):
    return {"url": address, "portIndex": 0, "state": "served", "hostName": host_name}


def app(id, host="a2", urls=(), **definition):
    return {
        "id": id,
        "instances": 1,
        "versionInfo": {"lastConfigChangeAt": VERSION},
        "tasks": [{"id": f"{id[1:]}.1", "state": "TASK_RUNNING", "host": host}],
        "diagnosis": {"id": id, "kind": "app", "status": "running", "instances": {}, "urls": list(urls)},
        **definition,
    }


APPS = (
    app("/plain"),
    app(
        "/web",
        urls=[url("https://shop.apps.example/", "shop.apps.example"), url("http://192.0.2.1:10000")],
        labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.apps.example"},
        portDefinitions=[{"port": 10000}],
    ),
    app(
        "/db",
        host="a1",
        container={"type": "MESOS", "volumes": [{"containerPath": "data", "persistent": {"size": 16}}]},
        portDefinitions=[{"labels": {"VIP_0": "/db:5432"}}],
    ),
    app("/api", secrets={"pw": {"source": "pw"}}, env={"DB": "db.marathon.l4lb.thisdcos.directory:5432"}),
    app("/files", container={"type": "MESOS", "volumes": [{"containerPath": "f", "hostPath": "/srv", "mode": "RW"}]}),
)
DUMP = {
    "cpus": 0.1,
    "mem": 32,
    "disk": 0,
    "cmd": "pg_dump -h db.marathon.mesos",
    "secrets": {"pw": {"source": "pw"}},
    "placement": {"constraints": [{"attribute": "hostname", "operator": "LIKE", "value": "a1|192.0.2.4"}]},
}
JOBS = ({"id": "dump", "run": DUMP},)


def answer(document, status=200):
    return base64.b64encode(gzip.compress(f"HTTP/1.0 {status} OK\n\n{json.dumps(document)}".encode())).decode()


class FakeWorkload:
    """Writes the inventory into the current directory. `hosts` run all its services."""

    def __init__(self, monkeypatch):
        Path("inventory.yaml").write_text(INVENTORY)
        self.hosts = FakeHosts(monkeypatch)
        self.apps = {definition["id"]: definition for definition in copy.deepcopy(APPS)}
        self.is_answering = True
        self.questions = 0
        self.on_question = lambda number: None
        """Called before Marathon answers, with the number of the question."""
        self.now = 0.0
        """Only the runner's waiting advances it."""
        monkeypatch.setattr(listing, "ask_one", self._ask)
        monkeypatch.setattr(after, "time", self)
        monkeypatch.setattr(after, "POLL_SECONDS", 10.0)
        cluster = load_inventory(Path("inventory.yaml"))
        vault.store_vault(cluster)
        for host in cluster.hosts:
            self._install(host)

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    def edit(self, old, new):
        text = Path("inventory.yaml").read_text()
        assert old in text
        Path("inventory.yaml").write_text(text.replace(old, new))

    def stop(self, *ids):
        for id in ids:
            self.apps[id]["tasks"] = []
            self.apps[id]["diagnosis"] |= {"status": "waiting", "message": "no agent offers resources"}

    def _install(self, host):
        services = frozenset(component.service for component in components.list_components(host))
        marathon = (
            ServiceConfiguration(runtime="bundled", flags={"secret_keys": "keys"}) if "marathon" in services else None
        )
        fake = self.hosts[host.name]
        fake.facts = dataclasses.replace(
            fake.facts, enabled=services, started=services, running=services, mesos=MesosFacts(marathon=marathon)
        )

    def _ask(self, run, host, program, answer_of, *, timeout):
        self.questions += 1
        self.on_question(self.questions)
        values = answer_of("N")
        if self.is_answering:
            values.add_line(f"N apps {answer({'apps': list(self.apps.values())})}")
            values.add_line(f"N pods {answer([])}")
            if "tell jobs" in program:
                values.add_line(f"N jobs {answer(JOBS)}")
        return values
