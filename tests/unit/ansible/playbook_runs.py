"""Plays the tasks of the roles on fake hosts, without Ansible."""

import secrets
from collections.abc import Collection, Sequence
from functools import cache
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from mesosctl.ansible import components
from mesosctl.ansible.components import AppliedComponents, ApplyOptions, HostComponents, Request
from mesosctl.ansible.gate import Gate
from mesosctl.ansible.memory import RunMemory
from mesosctl.inventory.load import load_inventory
from mesosctl.resources.program import Mode
from mesosctl.transport.pool import open_transport
from tests.helpers.toolkit.fake_hosts import FakeHosts

ROLES = Path(__file__).parents[3] / "roles"
INVENTORY = Path("inventory.yaml")


@cache
def first_tasks() -> dict[str, list[str]]:
    """The components of the task with which each role begins."""
    tasks = {path.parents[1].name: yaml.safe_load(path.read_text())[0] for path in ROLES.glob("*/tasks/main.yml")}
    return {role: task["mesosctl_chapters"]["chapters"] for role, task in sorted(tasks.items())}


class PlaybookRun:
    """One run of `ansible-playbook` with the inventory in the working directory."""

    def __init__(
        self, folder: Path, *, limit: Collection[str] = (), check: bool = False, accepted: Collection[str] = ()
    ) -> None:
        self.warnings: list[str] = []
        self.gate = Gate(
            read=lambda: load_inventory(INVENTORY),
            connect=open_transport,
            is_selected=lambda cluster, host: not limit or host.name in limit,
            memory=RunMemory(folder, secrets.token_hex(4)),
            warn=self.warnings.append,
            run_id="playbook",
            accepted=accepted,
            may_change_hosts=not check,
        )

    def task(self, host: str, names: Sequence[str], part: ApplyOptions | None = None) -> AppliedComponents:
        on_host = HostComponents(gate=self.gate, name=host, execute=Mock(), put=Mock())
        mode = Mode(write=self.gate.may_change_hosts)
        return on_host.apply(Request(components=names, mode=mode, step_timeout=60, part=part or ApplyOptions()))


@pytest.fixture
def playbook(hosts: FakeHosts, monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory):
    """Starts a run."""
    monkeypatch.setattr(components, "gather", hosts._gather)
    monkeypatch.setattr(components, "HostProgram", hosts._program)
    folder = tmp_path_factory.mktemp("ansible")
    return lambda **options: PlaybookRun(folder, **options)
