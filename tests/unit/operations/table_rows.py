"""Every operation, with what it needs to run against a cluster that uses all features."""

import dataclasses
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.cli.setup import check
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.volumes import AgentReport, Task
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.access import users
from mesosctl.operations.backup import volumes as volume_backup
from mesosctl.operations.base import Operation, Plan
from mesosctl.operations.hosts import remove, unlock
from mesosctl.operations.recovery import recover_quorum, recover_vault, refill_servers, without_backup
from mesosctl.operations.recovery.apps import operation as restore_apps
from mesosctl.operations.storage import lost_volumes, volume_transfer, volumes
from mesosctl.operations.upgrade import forward
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.problems import Problem
from tests.helpers.toolkit.fake_workload import FakeWorkload

PHRASE = "--passphrase env:PHRASE"


@dataclasses.dataclass
class Row:
    line: str
    when: str = ""
    prepare: Callable[[FakeWorkload, pytest.MonkeyPatch], object] = lambda workload, patch: None


def edited(old, new=""):
    return lambda workload, patch: workload.edit(old, new)


def without_ingress(workload, patch):
    workload.edit(", ingress]", "]")
    workload.edit('domains: ["*.apps.example"], ', "")


def planned(operation, plan=None, *, is_answering=True):
    """For a plan that needs a state which fake hosts cannot have, and that has no say in the operation's `impact`."""

    def prepare(workload, patch):
        workload.is_answering = is_answering
        patch.setattr(operation, "plan", lambda self, context: plan or Plan())
        patch.setattr(operation, "check", Operation.check)

    return prepare


def upgraded(workload, patch):
    former = upgrade.Former(releases={"m1": "old"}, zookeepers={}, packages={}, obstacles=[])
    patch.setattr(upgrade, "gather_former_version", lambda run: former)


def half_removed(workload, patch):
    remove.get_departure_marker(load_inventory(Path("inventory.yaml")), "a9").touch()


def with_a_newer_app(workload, patch):
    task = Task("a2", "/plain", "plain.1", "marathon", "F1")
    patch.setattr(ClusterApis, "agent_reports", lambda *_: [AgentReport("a2", tasks=(task,))])


def refilling(app):
    refilled = restore_apps.AppPlan(saved=Mock(id=app, volumes=[]), definition={}, refill=Mock())

    def prepare(workload, patch):
        planned(restore_apps.RestoreApps, restore_apps.RestoreAppsPlan(apps=[refilled]))(workload, patch)

    return prepare


def with_a_finding(workload, patch):
    finding = Problem("names", ("m1",), "unknown")
    patch.setattr(check, "_run_checks", lambda session: ([finding], {"m1": make_typical_facts("debian")}))


ROWS = (
    Row("bootstrap -y"),
    Row("bootstrap -y", "without secrets", edited("secrets: true", "secrets: false")),
    Row("bootstrap -y", "without names", edited("enabled: true", "enabled: false")),
    Row("bootstrap -y", "without the ingress", without_ingress),
    Row("bootstrap -y", "with other service ports", edited("{domains:", "{service_ports: [20000-20099], domains:")),
    Row("bootstrap -y", "with another group", edited("{domains:", "{groups: [public], domains:")),
    Row("bootstrap -y", "with a `task_user`", edited("task_user: null", "task_user: tasks")),
    Row("bootstrap -y", "in which a1 is no agent", edited("4, roles: [agent]", "4, roles: [monitoring]")),
    Row("start-cluster"),
    Row("start-cluster", "without the ingress", without_ingress),
    Row("stop-cluster -y"),
    Row("restart marathon -y"),
    Row("check --fix -y", prepare=with_a_finding),
    Row("secure -y"),
    Row("secure --rotate -y"),
    Row("secure --rotate --pause -y"),
    Row("upgrade -y"),
    Row("upgrade --finalize -y", prepare=planned(forward.Finalize)),
    Row("rollback -y", prepare=upgraded),
    Row("drain a1 -y"),
    Row(
        "undrain a1",
        prepare=lambda workload, patch: patch.setattr("mesosctl.apps.operations.drain.Drain.is_unfinished", True),
    ),
    Row("patch -y", prepare=lambda workload, patch: patch.setattr("mesosctl.operations.patch.needs.Needs.any", True)),
    Row("reboot -y"),
    Row("remove a1 -y"),
    Row("remove a1 --delete-volumes -y"),
    Row("remove a1 --force -y"),
    Row("remove m1 -y"),
    Row("remove a9 -y", "after an interruption", half_removed),
    Row("replace a1 a3=192.0.2.9 -y"),
    Row("replace m1 m4=192.0.2.9 -y"),
    Row("reset --limit a1 --yes-really demo"),
    Row("reset --yes-really demo"),
    Row(f"backup other --volumes {PHRASE} -y", prepare=planned(volume_backup.BackUpWithVolumes)),
    Row(f"restore file {PHRASE} -y", "of a backup without `/plain`", with_a_newer_app),
    Row(f"restore file --app /db --replace-volume {PHRASE} -y", prepare=refilling("/db")),
    Row("recover quorum m2 m3 -y", prepare=planned(recover_quorum.RecoverQuorum, is_answering=False)),
    Row("recover quorum -y", prepare=planned(refill_servers.RefillServers, is_answering=False)),
    Row("recover without-backup -y", prepare=planned(without_backup.WithoutBackup, is_answering=False)),
    Row("recover secrets -y", prepare=planned(recover_vault.RecoverSecrets, recover_vault.RecoveryPlan())),
    Row("volume export /db db.tar -y", prepare=planned(volume_transfer.ExportVolume)),
    Row("volume import /db file -y", prepare=planned(volume_transfer.ImportVolume)),
    Row("volume restore /db -y", prepare=planned(volumes.RestoreVolume)),
    Row("volume start-empty /db -y", prepare=planned(lost_volumes.StartEmpty)),
    Row("volume purge /db -y", prepare=planned(volumes.PurgeVolumes)),
    Row("user add ci --level read -y", prepare=planned(users.AddUser)),
    Row("user remove ci -y", prepare=planned(users.RemoveUser)),
    Row("proxy set http://192.0.2.8:3128 -y"),
    Row("proxy unset -y"),
    Row("selinux set -y"),
    Row("keys push"),
    Row("keys rotate"),
    Row("keys revoke -y"),
    Row("keys revoke --operator other.pub"),
    Row("unlock -y", prepare=planned(unlock.Unlock)),
)
