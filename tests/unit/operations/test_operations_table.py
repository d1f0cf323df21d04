"""Every operation against a cluster with all features in use. GOLDEN=update writes operations_table.md.

Each command makes its real plan, unless its row prepares one. In place of `apply`, all apps stop. So the runner's error
lists exactly the apps that the operation answers for.
"""

import copy
import dataclasses
import importlib
import inspect
import pkgutil
import re
import socket
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from mesosctl import operations
from mesosctl.cli import main, root
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.master import Agent
from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.clients.volumes import Task
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inspection.status import status
from mesosctl.operations import runner
from mesosctl.operations.backup import trees, znodes
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.base import Operation, Outcome
from mesosctl.operations.events import Events
from mesosctl.operations.hosts import replace
from mesosctl.problems.accepted import Accepted
from mesosctl.shared.marathon_model.answers.residents import Resident, ResidentList, SiteVolume, VolumeSite
from mesosctl.transport.http.client import HttpAnswer
from tests.helpers.recordings.expected_files import assert_same
from tests.helpers.toolkit.fake_workload import APPS, INVENTORY, JOBS, FakeWorkload
from tests.unit.cli.command_line import commands
from tests.unit.operations.table_rows import PHRASE, ROWS

PAGE = Path(__file__).with_name("operations_table.md")
HEAD = """\
# Operations and the apps that depend on them

What each command does about apps and jobs, in a secured
cluster with three servers, an ingress on m1, and the agents a1 and a2.
`tests/unit/operations/test_operations_table.py` generates this page on fake hosts.

| app | uses |
| --- | --- |
| `/db` | a persistent volume on a1, and a VIP. All other apps run on a2. |
| `/api`, job `dump` | a secret, and a name of `/db`. The job must run on a1. |
| `/web` | a service port, and a host name with a certificate of the cluster's authority |
| `/files` | a `hostPath` |
| `/plain` | nothing else |

| command | needs `--accept` | will lose something | fails if these stop working |
| --- | --- | --- | --- |
"""
VOLUME = "db#data#1"
IDS = [app["id"] for app in APPS]


OPERATOR_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"


class Observed(BaseException):
    """Ends a command once the runner is done, because there is no real outcome to show."""


class Bench:
    def __init__(self, monkeypatch, capsys):
        self.workload, self._capsys = FakeWorkload(monkeypatch), capsys
        self.operations = set()
        self._perform = runner.perform
        self._fake_apis(monkeypatch)
        Path("other.pub").write_text(OPERATOR_KEY)
        with pytest.raises(SystemExit, match="0"):
            main(f"backup file {PHRASE}".split())

    def _fake_apis(self, patch):
        room = {"cpus": 4.0, "mem": 4096.0, "disk": 4096.0}
        agents = {name: Agent(name, name, "", False, "", total=room, free=room) for name in ("a1", "a2")}
        master = Mock(agent=lambda host: agents[host.name], find=lambda host: agents.get(host.name))
        master.configure_mock(agents=lambda: list(agents.values()), frameworks=lambda _: {}, frameworks_by_agent=dict)
        volume = StoredVolume("a1", "/db", VOLUME, f"/volumes/{VOLUME}", "data", "marathon", 16.0)
        holdings = [Holdings("a1", tasks=(Task("a1", "/db", "db.1", "marathon", "F1"),), volumes=(volume,))]
        patch.setattr(ClusterApis, "master", lambda apis: master)
        patch.setattr(ClusterApis, "marathon", MarathonClient([Mock(request=self._request, url="marathon")]))
        patch.setattr(ClusterApis, "trash", lambda apis: Mock(holdings=lambda *_, **__: holdings))
        patch.setattr(ClusterApis, "agent_reports", lambda *_: [])
        patch.setattr(znodes, "open_zookeeper", lambda cluster: nullcontext())
        patch.setattr(trees, "read_all", lambda *_: Data({}, {}, {}))
        patch.setattr(status, "is_host_working", lambda host: True)
        patch.setattr(socket.socket, "connect", lambda *_: pytest.fail("no host may be contacted"))
        patch.setattr(replace, "scan", lambda *_: [])

    def _request(self, method, path, body=None, **_):
        known = {"/v2/apps": {"apps": list(self.workload.apps.values())}, "/v2/info": {}, "/v2/deployments": []}
        site = VolumeSite("a1", "a1", (SiteVolume("data", VOLUME),))
        known["/v2/volumes"] = ResidentList((Resident(id="db.1", app="/db", incarnation=1, stopped=False, site=site),))
        return HttpAnswer(200, {}, msgspec.json.encode(known[path])) if path in known else HttpAnswer(404, {}, b"{}")

    def cells(self, row):
        with pytest.MonkeyPatch.context() as patch:
            Path("inventory.yaml").write_text(INVENTORY)
            self.workload.apps = {app["id"]: copy.deepcopy(app) for app in APPS}
            self.workload.is_answering = True
            row.prepare(self.workload, patch)
            patch.setattr(runner, "perform", self._observe)
            patch.setattr(runner, "_apply_plan", self._stop_all_apps)
            try:
                with pytest.raises(Observed) as observed:
                    main(row.line.split())
            except SystemExit:
                pytest.fail(f"{row.line}: {self._capsys.readouterr().err}")
        command = re.sub(r" -y\b| --passphrase \S+", "", row.line)
        return [f"`{command}` {row.when}".strip(), *observed.value.args]

    def _stop_all_apps(self, operation, plan, context):
        context.record_change("everything")
        self.workload.stop(*IDS)
        return Outcome()

    def _observe(self, operation, context, **options):
        """Raises Observed with the cells of the operation's row."""
        self.operations.add(type(operation))
        accepted = []
        try:
            warnings, failure = self._attempt(operation, context)
        except RefusedError as refusal:
            assert not self.workload.hosts.written
            accepted = list(dict.fromkeys(re.findall(r"--accept (\S+)", str(refusal))))
            if not accepted:
                raise
            warnings, failure = self._attempt(operation, dataclasses.replace(context, accepted=Accepted(accepted)))
        needed = ", ".join(f"`{id}`" for id in accepted)
        answered_for = re.findall(r"^  - (\S+):", failure, re.MULTILINE)
        if not answered_for:
            is_silent = any("does not answer" in warning for warning in warnings)
            raise Observed(needed, "", "not checked: Marathon does not answer" if is_silent else "not checked")
        losing = [f"`{id}`" for id in IDS if id not in answered_for]
        losing += [f"job `{job['id']}`" for job in JOBS if any(f"job {job['id']}" in line for line in warnings)]
        raise Observed(needed, ", ".join(losing), "all others" if losing else "all")

    def _attempt(self, operation, context):
        """The warnings, and the error of the rule."""
        events = Events()
        events.warn = (warnings := []).append
        try:
            self._perform(operation, dataclasses.replace(context, events=events), yes=True)
        except MesosctlError as error:
            if "worked before" not in error.what:
                raise
            return warnings, error.what
        return warnings, ""


def all_operations():
    for module in pkgutil.walk_packages(operations.__path__, f"{operations.__name__}."):
        for _, value in inspect.getmembers(importlib.import_module(module.name), inspect.isclass):
            if issubclass(value, Operation) and not inspect.isabstract(value):
                yield value


def test_the_table_has_every_operation_and_is_up_to_date(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("PHRASE", "correct horse")
    bench = Bench(monkeypatch, capsys)
    lines = [f"| {' | '.join(bench.cells(row))} |\n" for row in ROWS]
    assert set(all_operations()) - bench.operations == set(), "add a row for each"
    assert_same(HEAD + "".join(lines), PAGE)


def test_the_table_has_every_command_that_changes_hosts():
    """Several of them share one class."""
    options = {name: {word for option in command.params for word in option.opts} for name, command in commands(root)}
    on_hosts = {name for name, words in options.items() if {"--dry-run", "--step-timeout"} <= words}
    missing = {name for name in on_hosts if not any(f"{row.line} ".startswith(f"{name} ") for row in ROWS)}
    assert missing == {"exec"}, "only the operator knows what that does"
