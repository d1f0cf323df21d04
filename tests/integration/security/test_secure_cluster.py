"""`secure: true` with the bundled programs, configured by the files that hosts get: moved from open, rotated, asked."""

import http.client
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError

from mesosctl.clients import endpoints
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.inventory import edit
from mesosctl.inventory.load import load_inventory
from mesosctl.model import MOVING, Cluster, Host, Role
from mesosctl.operations.backup.znodes import ZooKeeper as Trees
from mesosctl.resources.types import Command, File, Service
from mesosctl.security import vault
from mesosctl.tasks import STAGES, resources_of
from mesosctl.tasks.common import zookeeper_logins
from mesosctl.transport.http.client import HttpClient
from tests.helpers.ports import SITE_PORTS, free_port
from tests.helpers.sites.open_inventory import edit_inventory, format_open_inventory
from tests.helpers.waiting import eventually
from tests.integration.zookeeper import ZooKeeper

WAIT_SECONDS = 300.0
INSTANCES = 2
INVENTORY = """\
name: demo
hosts_file: false
hardening: {{protect_zookeeper_root: true}}
hosts:
  z: {{address: 127.0.0.1, roles: [zookeeper], zookeeper_id: 1}}
  m1: {{address: 127.0.1.1, roles: [master, agent, marathon]}}
  m2: {{address: 127.0.1.2, roles: [master, agent]}}
zookeeper: {{client_port: {zookeeper}}}
mesos:
  zk_path: /{path}/mesos
  master: {{port: {master}, flags: {{zk_session_timeout: 20secs}}}}
  agent: {{port: {agent}, resources: {{cpus: 4, mem: 1024, ports: "[{first}-{last}]"}}, containerizers: [mesos]}}
marathon: {{port: {marathon}, zk_path: /{path}/marathon, flags: {{zk_session_timeout: 20000}}}}
"""
FACTS = make_typical_facts("debian")
PROGRAMS = {"mesos-master": "master", "mesos-agent": "agent", "marathon": "marathon"}


class Hosts:
    """Each host of the inventory is a folder on this machine, in place of its root."""

    def __init__(self, inventory: Path, zookeeper: ZooKeeper) -> None:
        self._zookeeper = zookeeper
        self.inventory = inventory
        self._folder = inventory.parent
        self._running: dict[tuple[str, str], subprocess.Popen[bytes]] = {}

    def bootstrap(self) -> None:
        """Configure and restart one program after the other, as `mesosctl bootstrap` does."""
        cluster = load_inventory(self.inventory)
        vault.store_vault(cluster)
        self._zookeeper.kill()
        self._zookeeper.start(cluster)
        for host in cluster.hosts:
            self._configure(self._local(cluster, host), host)
        for role, service in zip((Role.MASTER, Role.AGENT, Role.MARATHON), PROGRAMS, strict=True):
            for host in cluster.with_role(role):
                self._restart(self._local(cluster, host), host, service)

    def end(self) -> None:
        for (_, service), process in self._running.items():
            process.send_signal(signal.SIGUSR1 if service == "mesos-agent" else signal.SIGTERM)
        for process in self._running.values():
            process.wait(WAIT_SECONDS)

    def logs(self) -> str:
        return "\n".join(f"{path}:\n{path.read_text()[-4000:]}" for path in sorted(self._folder.glob("*/*.log")))

    def _local(self, cluster: Cluster, host: Host) -> Cluster:
        root = self._folder / host.name
        mesos, marathon = cluster.mesos, cluster.marathon
        flags = {
            name: value.replace(marathon.home, f"{root}/marathon") if name == "ssl_keystore_path" else value
            for name, value in marathon.flags.items()
        }
        mesos = replace(
            mesos,
            prefix=str(root),
            log_dir=f"{root}/log",
            master=replace(mesos.master, work_dir=f"{root}/master"),
            agent=replace(mesos.agent, work_dir=f"{root}/agent"),
        )
        return replace(cluster, mesos=mesos, marathon=replace(marathon, home=f"{root}/marathon", flags=flags))

    def _configure(self, cluster: Cluster, host: Host) -> None:
        root = self._folder / host.name
        (root / "marathon" / "bin").mkdir(parents=True, exist_ok=True)
        start = root / "marathon" / "bin" / "start"
        start.write_text(f'#!/bin/sh\nexec {sys.executable} -m mesosctl.runtime.marathon "$@"\n')
        start.chmod(0o755)
        [stage] = [stage for stage in STAGES if stage.name == "configure"]
        for item in resources_of(stage, cluster, host, FACTS):
            if isinstance(item, File) and item.path.startswith(str(root)):
                path = Path(item.path)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(item.content)
                path.chmod(int(item.mode, 8))
            elif isinstance(item, Command) and str(root) in item.name:
                script = f"record() {{ :; }}; umask 077; {{ {item.check}; }} || {{ {item.apply}; }}"
                subprocess.run(["sh", "-c", script], check=True)

    def _restart(self, cluster: Cluster, host: Host, service: str) -> None:
        if running := self._running.pop((host.name, service), None):
            running.send_signal(signal.SIGTERM)
            running.wait(WAIT_SECONDS)
        root = self._folder / host.name
        program = f". {root}/etc/mesos/{service}-env.sh; exec {sys.executable} -m mesosctl.runtime.{PROGRAMS[service]}"
        if service == "marathon":
            program = f"exec {cluster.marathon.home}/bin/start-marathon"
        with (root / f"{service}.log").open("ab") as log:
            self._running[host.name, service] = subprocess.Popen(["sh", "-c", program], stdout=log, stderr=log)
        [ready] = [
            item.ready
            for stage in STAGES
            for item in resources_of(stage, cluster, host, FACTS)
            if isinstance(item, Service) and item.name == service
        ]
        self.wait(lambda: subprocess.run(["bash", "-c", ready], check=False, capture_output=True).returncode == 0)

    def wait(self, condition: Callable[[], object]) -> None:
        eventually(condition, WAIT_SECONDS, explain=lambda: self.logs()[-20_000:])


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hosts]:
    tmp_path.chmod(0o755)
    zookeeper = ZooKeeper(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    inventory = tmp_path / "inventory.yaml"
    text = INVENTORY.format(
        zookeeper=zookeeper.port,
        path=tmp_path.name,
        master=free_port(),
        agent=free_port(),
        marathon=free_port(),
        first=SITE_PORTS[0],
        last=SITE_PORTS[0] + 99,
    )
    inventory.write_text(format_open_inventory(text))
    hosts = Hosts(inventory, zookeeper)
    yield hosts
    hosts.end()
    zookeeper.kill()


def marathon(cluster: Cluster) -> MarathonClient:
    """Marathon as `mesosctl app` reaches it."""
    login, authorities = endpoints.find_login(cluster), endpoints.get_ca_certificates(cluster)
    return MarathonClient(
        [HttpClient(url, login=login, authorities=authorities) for url in endpoints.list_marathon_urls(cluster)]
    )


def tasks(hosts: Hosts) -> dict[str, int]:
    """The ports of the app's running tasks, by id."""
    try:
        found = marathon(load_inventory(hosts.inventory)).app("/web").document
    except MesosctlError:
        return {}
    return {each["id"]: each["ports"][0] for each in found["tasks"] if each["state"] == "TASK_RUNNING"}


def status(url: str) -> int:
    """Of the answer to somebody without a password or certificates; 0 for none."""
    asked = ["curl", "-sk", "-m", "60", "-o", os.devnull, "-w", "%{http_code}", url]
    return int(subprocess.run(asked, capture_output=True, text=True, check=False).stdout)


def switch(hosts: Hosts, value: bool | str) -> None:
    edit.write(hosts.inventory, edit.with_secure(hosts.inventory, value))
    hosts.bootstrap()


def give_data(cluster: Cluster) -> None:
    """As `mesosctl secure --rotate` does after each step, over SSH."""
    logins = zookeeper_logins(cluster)
    client = KazooClient(
        hosts=f"127.0.0.1:{cluster.zookeeper.client_port}", auth_data=[("digest", login) for login in logins]
    )
    client.start(timeout=WAIT_SECONDS)
    Trees(client).transfer_ownership((cluster.mesos.zk_path, cluster.marathon.zk_path), logins)
    client.stop()
    client.close()


def may_write_root(cluster: Cluster, logins: tuple[str, ...]) -> bool:
    client = KazooClient(f"127.0.0.1:{cluster.zookeeper.client_port}", auth_data=[("digest", each) for each in logins])
    client.start(timeout=WAIT_SECONDS)
    try:
        return bool(client.create("/new", ephemeral=True))
    except NoAuthError:
        return False
    finally:
        client.stop()
        client.close()


def run_app(hosts: Hosts) -> dict[str, int]:
    """Start the app, and return its tasks once they run."""
    app = {"id": "/web", "cmd": "exec python3 -m http.server $PORT0", "cpus": 0.1, "mem": 32, "instances": INSTANCES}
    marathon(load_inventory(hosts.inventory)).create(app)
    hosts.wait(lambda: len(tasks(hosts)) == INSTANCES)
    return tasks(hosts)


@pytest.mark.slow
def test_three_masters_are_secure_from_the_start(hosts: Hosts) -> None:
    def add_secured_master(document):
        document["secure"] = True
        document["hosts"]["m1"]["roles"].remove("marathon")
        document["hosts"] = {"m3": {"address": "127.0.1.3", "roles": ["master", "marathon"]}, **document["hosts"]}

    edit_inventory(hosts.inventory, add_secured_master)
    hosts.bootstrap()
    before = run_app(hosts)
    cluster = load_inventory(hosts.inventory)
    assert [status(f"{url}/state") for url in endpoints.list_master_urls(cluster)] == [401] * 3
    hosts.bootstrap()
    assert tasks(hosts) == before


@pytest.mark.slow
def test_a_cluster_is_secured_and_rotated_without_losing_a_task(hosts: Hosts) -> None:
    hosts.bootstrap()
    before = run_app(hosts)
    for value in (MOVING, True):
        switch(hosts, value)
        hosts.wait(lambda: tasks(hosts) == before)
    cluster = load_inventory(hosts.inventory)
    for url in (*endpoints.list_marathon_urls(cluster), *endpoints.list_master_urls(cluster)):
        assert status(f"{url}/v2/apps" if url in endpoints.list_marathon_urls(cluster) else f"{url}/state") == 401
        assert status(url.replace("https:", "http:")) == 400, "plain HTTP gets only the advice to use HTTPS"
    passwords = {cluster.vault.zookeeper} if cluster.vault else set()
    generations = 2
    while generations > 1:
        generations = len(vault.advance_rotation(cluster).generations)
        hosts.bootstrap()
        rotated = load_inventory(hosts.inventory)
        give_data(rotated)
        assert tasks(hosts) == before
        assert rotated.vault
        passwords.add(rotated.vault.zookeeper)
    assert len(passwords) == 2
    logins = [(), zookeeper_logins(cluster), zookeeper_logins(rotated)]
    assert [may_write_root(rotated, each) for each in logins] == [False, False, True]
    for port in before.values():
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        connection.request("GET", "/")
        assert connection.getresponse().status == 200
    secrets = [*cluster.vault.passwords.values(), *passwords] if cluster.vault else []
    assert not [secret for secret in secrets if secret in hosts.logs()]
