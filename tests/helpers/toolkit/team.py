"""Several control machines with one cluster, on fake hosts whose facts follow from what was written to them."""

import base64
import io
import re
import shlex
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl import model
from mesosctl.cli import main
from mesosctl.clients.apis import ClusterApis
from mesosctl.facts import identity, record, ssh
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.load import read
from mesosctl.model.record import parse_record
from mesosctl.model.secret_keys import parse_keys
from mesosctl.model.state import ClusterState
from mesosctl.model.users import parse_users
from mesosctl.operations.access import users
from mesosctl.operations.backup import control_machine
from mesosctl.resources.types import Block, Command, File, Service, concerns_foreign_service
from mesosctl.tasks import safety_checks
from mesosctl.tasks.identity import PATH as IDENTITY
from mesosctl.tasks.mesos import logins
from mesosctl.tasks.network import lost_hosts
from mesosctl.tasks.record.revision import PASSWORDS, RECORD
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.snapshots import set_up_once

CONF = "/usr/local/etc/mesos"
KEYSTORE = "/usr/local/marathon/conf/keystore.p12"
NODE_KEY = f"/root/{model.NODE_KEY}"
KNOWN_HOSTS = "/etc/ssh/ssh_known_hosts nodes"
OPERATORS = "/root/.ssh/authorized_keys operator"
SERVERS = ("s1", "s2", "s3")
_PRINTED = re.compile(r"printf (?:'%s\\n'|%s) (.*?)(?: \| base64 -d)? >(\S+)\.new ")


def inventory(agents=("a1",), servers=SERVERS, name="shop"):
    def listed(names, tens):
        return ", ".join(f"{host}=192.0.2.{tens}{host[1]}" for host in names)

    return f"name: {name}\nmasters: [{listed(servers, 1)}]\nagents: [{listed(agents, 2)}]\n"


class RememberingHosts(FakeHosts):
    """Hosts that report their record, certificates, users, SSH keys and services."""

    def files(self, name):
        """The content of files by their path, and of blocks by their path and name."""
        files = {}
        for resource in self[name].resources.values():
            if isinstance(resource, File):
                files[resource.path] = resource.content
            elif isinstance(resource, Block):
                files[f"{resource.path} {resource.name}"] = resource.content
            elif isinstance(resource, Command) and (printed := _parse_printed_file(resource.apply)):
                files.update(printed)
        return files

    def record(self, name):
        return parse_record(self.files(name).get(RECORD, ""))

    def snapshot(self):
        return {name: dict(host.resources) for name, host in self.items() if host.resources}

    def _program(self, name, resources, *arguments, **options):
        """Two stages declare Docker's service differently, which a fake host would take for a change each time."""
        own = [replace(item, name="reload of docker") if concerns_foreign_service(item) else item for item in resources]
        return super()._program(name, own, *arguments, **options)

    def _gather(self, cluster, host, *arguments, **options):
        facts, files = super()._gather(cluster, host, *arguments, **options), self.files(host.name)
        answer = PrintedValues("n")
        for key, value in _told(files):
            answer.add_line(f"n {key} {value}")
        if not host.host_keys:
            answer.add_line(f"n host_key ssh-ed25519 AAAA{host.name} root@{host.name}")
        services = frozenset(item.name for item in self[host.name].resources.values() if isinstance(item, Service))
        return replace(
            facts,
            identity=identity.read(answer),
            record=record.read(answer),
            ssh=ssh.read(answer),
            mesos=replace(
                facts.mesos,
                secret_keys=parse_keys(files.get(f"{CONF}/secret-keys", "").encode()),
                users=parse_users(files.get(f"{CONF}/users.json", '{"users": []}')),
            ),
            # Other checks would ask these services for their state, so only hosts outside the inventory report them.
            **({} if cluster.has_host(host.name) else {"enabled": services, "running": services}),
        )


@lru_cache(maxsize=1024)  # shlex is slow, and every gathering of facts reads the same commands
def _parse_printed_file(command):
    """Return `{path: content}` for a command that prints a file, and otherwise None."""
    if not (printed := _PRINTED.search(command)):
        return None
    words, path = printed.groups()
    return {path: words[1:-1] if words.startswith("'{") else "\n".join(shlex.split(words))}


def _told(files):
    """The lines of the facts program."""
    for line in files.get(IDENTITY, "").splitlines():
        yield f"cluster_{line}".split(" ", 1)
    for line in files.get(OPERATORS, "").splitlines():
        yield "operator_key", f"root:{line}"
    for line in re.findall(r"(?m)^[^#\n].*", files.get(KNOWN_HOSTS, "")):
        yield "known_host", line
    yield "cluster_agents", " ".join(re.findall(r"(?m)^[^#].*", files.get(f"{CONF}/agents", "")))
    yield "node_key", base64.b64encode(files.get(NODE_KEY, "").encode()).decode()
    yield "authorities", files.get(f"{CONF}/ca.pem", "").replace("\n", "")
    for key, path in (
        ("record", RECORD),
        ("passwords", PASSWORDS),
        ("lost_hosts", lost_hosts.UNIT),
        ("seeds", f"{CONF}/seeds.json"),
        ("keystore", KEYSTORE),
        ("pem_mesos", f"{CONF}/certificate.pem"),
        ("pem_mesos", f"{CONF}/key.pem"),
    ):
        yield key, files.get(path, "").replace("\n", "|")


@dataclass
class Done:
    code: int
    text: str


class Machine:
    """A control machine with its own home and checkout."""

    def __init__(self, home, monkeypatch):
        home.mkdir()
        self._home, self._monkeypatch = home, monkeypatch
        self.inventory = home / "inventory.yaml"
        self.state = ClusterState(home / "state" / "shop")
        self.check_out(inventory())

    def check_out(self, text):
        self.inventory.write_text(text)

    def run(self, line, code=0):
        """Run a command line. Any exit code is allowed if `code` is None."""
        self.enter()
        screen = io.StringIO()
        with redirect_stdout(screen), redirect_stderr(screen), pytest.raises(SystemExit) as ended:
            main(shlex.split(line))
        assert code in (None, ended.value.code), screen.getvalue()
        return Done(ended.value.code, " ".join(screen.getvalue().split()))

    def export(self):
        """The contents of an export. Encrypting it would take longer than the rest of a test."""
        self.enter()
        loaded = read(self.inventory)
        return control_machine.collect(self.inventory, loaded, loaded.cluster)

    def import_(self, contents):
        self.enter()
        control_machine.apply(list(control_machine.plan_import(contents, self.inventory)), contents, self.inventory)

    def enter(self):
        """Make this the machine that the test runs on."""
        self._monkeypatch.chdir(self._home)
        self._monkeypatch.setenv("MESOSCTL_STATE", str(self._home / "state"))
        self._monkeypatch.setattr("mesosctl.engine.lock.describe_operator", lambda: f"{self._home.name}@office")


class Team:
    """Anna has set up the cluster, or is about to. Ben and the CI job have only a clone of the inventory."""

    def __init__(self, folder: Path, monkeypatch, *, is_set_up=True):
        self.hosts = RememberingHosts(monkeypatch)
        master = Mock(**{"find.return_value": None, "agents.return_value": [], "tasks.return_value": []})
        monkeypatch.setattr(ClusterApis, "master", lambda apis: master)
        monkeypatch.setattr("mesosctl.operations.access.secure._update_zookeeper_acls", Mock())
        monkeypatch.setattr("mesosctl.operations.hosts.replace.scan", lambda *_: [])
        # No ZooKeeper runs on fake hosts, so the only data could be on the server that is down.
        checks = [check for check in safety_checks.CHECKS if not check.name.startswith("ZooKeeper")]
        monkeypatch.setattr(safety_checks, "CHECKS", checks)
        monkeypatch.setattr(users, "_require_logins_support", Mock())
        monkeypatch.setattr(users, "STEP", replace(users.STEP, resources=logins.resources))
        self.anna, self.ben, self.ci = (Machine(folder / name, monkeypatch) for name in ("anna", "ben", "ci"))
        self.machines = (self.anna, self.ben, self.ci)
        monkeypatch.setattr("mesosctl.transport.host_key_scan.select_verifiable_hosts", lambda cluster, hosts: hosts)

        self.anna.enter()
        set_up_once("trusted team", folder / "anna", self.hosts, lambda: self.anna.run("hosts trust -y"))
        if is_set_up:
            set_up_once("bootstrapped team", folder / "anna", self.hosts, lambda: self.anna.run("bootstrap -y"))

    def check_out(self, text):
        for machine in self.machines:
            machine.check_out(text)
