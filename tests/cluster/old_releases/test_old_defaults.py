"""Running clusters of 0.12.0 get today's defaults by following the messages, and lose no task and no row.

The tests follow each other on one host for each edition. `pytest -s` shows the messages and the figures.
"""

import re
from functools import reduce
from operator import getitem

import pytest
import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import released
from tests.cluster.written_databases import assert_nothing_is_lost, running_databases
from tests.conftest import temporary_lab
from tests.machines.databases import Postgres

pytestmark = [pytest.mark.hosts, pytest.mark.slow]


class PostgresInHostPath(Postgres):
    """Without an edition, Marathon has no role, and so no persistent volumes."""

    def app(self):
        app = super().app()
        app["container"]["volumes"] = [{"containerPath": self.DATA, "hostPath": "/srv/postgres", "mode": "RW"}]
        return app


@pytest.fixture(scope="module", params=[3, 1, None], ids=lambda edition: f"edition {edition}")
def edition(request):
    return request.param


@pytest.fixture(scope="module")
def cluster(edition, state_home, tmp_path_factory):
    with temporary_lab(f"edition{edition or 0}", 1, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, tmp_path_factory.mktemp("edition") / "inventory.yaml")
        cluster.inventory.write_text(lab.read_inventory() + (f"defaults: {edition}\n" if edition else ""))
        yield cluster


@pytest.fixture(scope="module")
def previous(cluster, tmp_path_factory):
    previous = released(cluster, "0.12.0", tmp_path_factory.mktemp("release"))
    previous.mesosctl("bootstrap", "--yes")
    previous.mesosctl("start-cluster")
    return previous


@pytest.fixture(scope="module")
def databases(edition, previous):
    with running_databases(previous, [Postgres if edition else PostgresInHostPath]) as databases:
        yield databases


@pytest.fixture
def unharmed(cluster, databases, request):
    def find_processes():
        return cluster.sh("h1", "pgrep --exact --full 'sleep 99999'; pgrep --oldest --exact postgres").split()

    before = find_processes()
    assert len(before) == 2
    yield
    assert find_processes() == before
    assert_nothing_is_lost(databases, request.node.name)


def delete_defaults_line(cluster):
    cluster.inventory.write_text(re.sub(r"(?m)^defaults: .*\n", "", cluster.inventory.read_text()))


def test_the_old_inventory_can_be_read_and_backed_up(edition, cluster, unharmed, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "for tests only")
    cluster.green_status()
    assert "/postgres" in cluster.mesosctl("app", "list").stdout
    backup = ("backup", str(tmp_path / "cluster.backup"), "--passphrase", "env:PASSPHRASE")
    cluster.mesosctl(*backup, expect=ExitCode.FAILED if edition else ExitCode.OK)  # it lacks the volume
    cluster.mesosctl(*backup, "--check")


def test_the_lines_of_the_refusal_keep_every_setting(edition, cluster, unharmed):
    if edition == 3:
        delete_defaults_line(cluster)
    else:
        refusal = cluster.mesosctl("upgrade", "--yes", expect=ExitCode.REFUSED).stderr
        print(refusal)
        delete_defaults_line(cluster)
        lines = refusal[refusal.index("\ndefaults: 3") :].partition("\n\n")[0]
        cluster.inventory.write_text(f"{cluster.inventory.read_text()}{lines}\n")

    assert cluster.report("plan", expect=ExitCode.CHANGES_PENDING)["changed_settings"] == []
    cluster.mesosctl("upgrade", "--yes")


def test_the_lines_of_the_rollback_leave_the_previous_release_nothing_to_do(cluster, previous, unharmed):
    upgraded = cluster.inventory.read_text()
    advice = cluster.mesosctl("rollback", "--yes").stdout
    print(advice)

    document = yaml.safe_load(upgraded)
    for key in re.findall(r"[\w.]+", "".join(re.findall(r"delete these keys: (.*)", advice))):
        *sections, name = key.split(".")
        del reduce(getitem, sections, document)[name]
    for lines in re.findall(r"(?s)set these keys:\n\n(.*?)\n\n", advice):
        document.update(yaml.safe_load(lines))

    cluster.inventory.write_text(yaml.safe_dump(document, sort_keys=False))
    previous.mesosctl("plan")
    cluster.inventory.write_text(upgraded)


def test_a_finalized_upgrade_needs_no_defaults_line(cluster, unharmed):
    cluster.mesosctl("upgrade", "--yes")
    cluster.mesosctl("upgrade", "--finalize", "--yes")
    cluster.mesosctl("plan")

    delete_defaults_line(cluster)
    cluster.mesosctl("plan")


def test_without_the_lines_the_cluster_gets_all_defaults(edition, cluster, unharmed):
    if edition is None:
        cluster.mesosctl("secure", "--yes")
    cluster.inventory.write_text(cluster.lab.read_inventory())

    changes = cluster.report("plan", expect=ExitCode.OK if edition == 3 else ExitCode.CHANGES_PENDING)
    changed_keys = {change["key"] for change in changes["changed_settings"]}
    assert ("tasks.enforce_cpus" in changed_keys) is (edition != 3)
    assert ("hardening.task_user" in changed_keys) is (edition is None)

    cluster.mesosctl("bootstrap", "--yes")
    cluster.green_status()
    cluster.mesosctl("plan")
