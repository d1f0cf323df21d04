"""`backup` records its time on the hosts, and `doctor` reads it. The hosts are folders, and their shell is real."""

import subprocess
import time
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from mesosctl.engine.failure_causes import make_connection_lost_error
from mesosctl.engine.limit import Limit
from mesosctl.engine.run import Run
from mesosctl.inspection.doctor import overdue_backup
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.backup import instances, saving
from mesosctl.operations.backup.contents import BackupFile, Contents, Data, UnsavedInstance
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.events import Events
from mesosctl.tasks.monitoring.programs import TEXTFILES
from tests.unit.cli.command_line import INVENTORY

COMPLETE = Contents("demo", 1.0, "anna@desk", BackupFile(b"", 1.0), {}, {}, Data({}, {}))


class Hosts:
    def __init__(self):
        self.down = set()
        self.contacted = set()
        self.warnings = []
        self.configure("{every: 24hrs}")

    def configure(self, section):
        Path("inventory.yaml").write_text(f"{INVENTORY}backups: {section}\n")
        cluster = load_inventory(Path("inventory.yaml"))
        self.context = ClusterReader(cluster=cluster, limit=Limit(hosts=cluster.hosts, stages=None), connect=Mock())

    def connect(self, host):
        def run(program, on_line, timeout):
            program = program.replace(TEXTFILES, str(Path(host.name).absolute()))
            for line in subprocess.check_output(["sh"], input=program, text=True).splitlines():
                on_line(line)

        self.contacted.add(host.name)
        if host.name in self.down:
            raise make_connection_lost_error(host.name)
        return Mock(run=run)

    def is_overdue(self):
        with self.context.open_run() as run:
            return bool(overdue_backup.find_warnings(run))


@pytest.fixture
def hosts(cli, monkeypatch):
    hosts = Hosts()
    monkeypatch.setattr(Run, "connection", hosts.connect)
    monkeypatch.setattr(Events, "warn", hosts.warnings.append)
    return hosts


def test_one_server_that_has_heard_of_the_backup_is_enough(hosts):
    assert hosts.is_overdue()
    hosts.down = {"m1"}
    saving.record_on_hosts(hosts.context, COMPLETE)
    assert "could not be recorded on m1." in hosts.warnings[0]
    hosts.down = {"m2"}
    assert not hosts.is_overdue()


@pytest.mark.parametrize(("hours", "is_overdue"), [(29, False), (31, True), (-1, False), (-1000, True)])
def test_the_newest_plausible_time_counts(hosts, hours, is_overdue):
    for host, value in {"m1": round(time.time() - hours * 3600), "m2": 1, "m3": "damaged"}.items():
        Path(host).mkdir()
        Path(host, "backup.prom").write_text(f"mesosctl_backup_timestamp_seconds {value}\n")
    assert hosts.is_overdue() == is_overdue


def test_a_partial_backup_never_counts_and_one_without_volumes_only_if_allowed(hosts, monkeypatch):
    monkeypatch.setattr(instances, "find_omitted_volumes", lambda contents: [Mock(app="/db")])
    saving.record_on_hosts(hosts.context, COMPLETE)
    assert "does not count" in hosts.warnings[0]

    hosts.configure("{every: 24hrs, require_volumes: false}")
    gap = UnsavedInstance(app="/db", instance="db.1", host="a1", reason="unavailable")
    saving.record_on_hosts(hosts.context, replace(COMPLETE, unsaved=(gap,)))
    assert hosts.is_overdue()
    saving.record_on_hosts(hosts.context, COMPLETE)
    assert not hosts.is_overdue()


def test_without_the_key_no_host_is_contacted(hosts):
    hosts.configure("{}")
    saving.record_on_hosts(hosts.context, COMPLETE)
    assert (hosts.is_overdue(), hosts.contacted) == (False, set())
