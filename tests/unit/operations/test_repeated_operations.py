"""Running an interrupted operation again never destroys more than its first plan announced.

Each operation is interrupted at each of its steps: a program that writes to a host, or a call of a volume's move. Then
a host loses its power, and the same command is repeated. It may fail, or be refused. But only the apps that the first
plan listed may lose data, and nothing may be undone on a host that an undisturbed run leaves alone.
"""

import dataclasses
import json
import shutil
import socket
from contextlib import contextmanager, suppress
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.apps.operations.drain import Drain
from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.cli import main
from mesosctl.operations.access import secure
from mesosctl.operations.hosts import replace
from mesosctl.operations.storage import kept_volumes
from tests.helpers.cases import sample_cases
from tests.helpers.toolkit import fake_hosts
from tests.helpers.toolkit.moving_cluster import WORK_DIR, Fault, Killed, MovingCluster
from tests.helpers.toolkit.without_defaults import with_defaults_off
from tests.unit.marathon.residents import database
from tests.unit.operations.table_rows import ROWS, Row

INVENTORY = with_defaults_off("""\
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 192.0.2.11, roles: [agent]}
  a2: {address: 192.0.2.12, roles: [agent]}
""")
HOSTS = ("a2", "m1", "a1")
LEFT_OUT = {
    "remove m1": "this cluster has one server",
    "restore": "fake hosts have no ZooKeeper",
    "reboot": "fake hosts do not boot",
    "selinux": "these hosts have none",
    "drain": "it has no step on a host",
    "keys revoke --operator": "no host has another operator's key",
}
"""Besides the rows that need a preparation, because fake hosts cannot be in the state that they start from."""
LINES = [
    *(row.line for row in ROWS if row.prepare is Row.prepare and not row.line.startswith(tuple(LEFT_OUT))),
    "replace a1 a3=192.0.2.9 --force -y",
    "reset --data --limit a1 --yes-really demo",
]


class Trial:
    """A new cluster with two volumes on a1: that of /db can move to a2, and that of /pinned never can."""

    def __init__(self, line, patch):
        self._line = line
        self.hosts, self.world = fake_hosts.FakeHosts(patch), MovingCluster(patch, hosts=("a1", "a2"))
        self.undone = set()
        """Hosts with the ids of their resources."""
        self._replace_outside(patch)
        Path("inventory.yaml").write_text(INVENTORY)
        if "--rotate" in line:
            self.run("secure -y")
            self.hosts.written.clear()
        self.hosts["a1"].facts = dataclasses.replace(self.hosts["a1"].facts, running=frozenset({"mesos-agent"}))
        self.world.deploy(database(), database(id="/pinned", constraints=[["hostname", "IS", "a1"]]))
        self._instances = self.world.site.marathon.instances()

    def _replace_outside(self, patch):
        apply = fake_hosts._apply

        def noting(host, resource, mode):
            only_keeps_a_volume = kept_volumes.FOLDER in resource.id
            if mode.write and mode.revert and not only_keeps_a_volume:
                self.undone |= {(name, resource.id) for name, fake in self.hosts.items() if fake is host}
            return apply(host, resource, mode)

        self.world.master.strangers.return_value = []
        patch.setattr(fake_hosts, "_apply", noting)
        patch.setattr(socket.socket, "connect", lambda *_: pytest.fail("no host may be contacted"))
        patch.setattr(Drain, "_make_plan", lambda drain, *_: Moves(self.world.master.agent(drain._host), (), ()))
        patch.setattr("mesosctl.apps.operations.drain.runs_by_host", lambda *_: {})
        patch.setattr("mesosctl.operations.upgrade.steps.refuse_upgrade", Mock())
        patch.setattr("mesosctl.clients.residents.UNCHECKED_SECONDS", 0)
        patch.setattr("mesosctl.operations.storage.volume_moves.PREFERRED_SECONDS", 3)
        patch.setattr(replace, "scan", lambda *_: [])
        patch.setattr(secure, "_update_zookeeper_acls", Mock())

    def run(self, line=""):
        with pytest.raises(SystemExit) as ended:
            main([*(line or self._line).split(), "--parallel", "1"])
        return ended.value.code

    def interrupt(self, kind, step):
        if kind == "program":
            self.hosts.interrupt_at = step
        else:
            self.world.fault = (step + 1, Fault.KILL)
        with suppress(Killed):
            self.run()
        assert (self.hosts.interrupt_at, self.world.fault) == (None, None), f"{kind} {step} was not reached"
        self.world.is_killed = False

    def power_off(self, host):
        self.hosts[host].is_up = False
        self.world.power_off(host)

    def lost_apps(self):
        """The apps whose instance no longer has every row that it wrote."""
        emptied = {host for host, id in self.undone if id.startswith("command") and WORK_DIR in id}
        intact = {
            instance.id
            for instance in self.world.site.marathon.residents.all()
            if instance.site
            and instance.agent.host not in emptied
            and self.world.rows[instance.reservation.volumes[0].id] == list(range(self.world.written[instance.id]))
        }
        return {instance.app_id for instance in self._instances if instance.id not in intact}


@contextmanager
def new_trial(line, folder):
    folder.mkdir()
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setenv("MESOSCTL_STATE", str(folder / "state"))
        yield Trial(line, patch)
    shutil.rmtree(folder)


def announced_losses(line, folder, capsys):
    with new_trial(line, folder) as trial:
        capsys.readouterr()
        trial.run(f"{line} --dry-run -o json")
    plan = json.loads(capsys.readouterr().out)
    return {volume["app"] for volume in plan.get("volumes" if "--data" in line else "lost_volumes", ())}


def check(line, folder, capsys, *, every=1):
    announced = announced_losses(line, folder, capsys)
    with new_trial(line, folder) as undisturbed:
        expected = 1 if line == "start-cluster" else 0  # it ends with the status, and fake services are never green
        assert undisturbed.run() == expected, capsys.readouterr().err
        assert undisturbed.lost_apps() == announced
    # The hosts take turns to be down. After a call it is also the target of the move, each time.
    cases = [("call", step, "a2") for step in range(undisturbed.world.steps)]
    cases += [("call", step, HOSTS[1 + step % 2]) for step in range(undisturbed.world.steps)]
    cases += [("program", step, HOSTS[(step + step // 3) % 3]) for step in range(len(undisturbed.hosts.written))]
    cases = sample_cases(cases[::every])
    assert cases
    for kind, step, down in cases:
        with new_trial(line, folder) as trial:
            trial.interrupt(kind, step)
            trial.power_off(down)
            capsys.readouterr()
            trial.run()
            assert trial.lost_apps() <= announced, f"after {kind} {step}, without {down}"
            assert trial.undone <= undisturbed.undone, f"after {kind} {step}, without {down}"
    capsys.readouterr()
    print(f"{len(cases)} cases")


def test_a_repeated_removal_destroys_no_more_than_it_announced(tmp_path, capsys):
    check("remove a1 -y", tmp_path / "trial", capsys, every=12)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("line", LINES)
def test_a_repeated_operation_destroys_no_more_than_it_announced(line, tmp_path, capsys):
    check(line, tmp_path / "trial", capsys)
