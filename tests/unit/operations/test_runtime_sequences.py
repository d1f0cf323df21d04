"""Installations of one release with different libraries share a cluster. After any sequence of their commands:

1. `bootstrap` neither replaces a complete runtime nor restarts its services, and `plan` has no changes for it.
2. `bootstrap` leaves every host with a complete runtime. `verify` reports exactly the incomplete ones.
3. Only `rollback` and `upgrade --finalize` take away the build that an upgrade has replaced.
4. `upgrade` installs and lists newer libraries, and never older ones.
5. `rollback` restores the build that was kept.
"""

import random
import shutil
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest

from mesosctl.errors import ExitCode
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor import unfinished_upgrade
from mesosctl.inspection.probes.host_faults import EDITED_RUNTIMES, read_functions
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.resources.program import STATE_DIR
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.status import HostStatus
from mesosctl.verify.managed_files import compare_managed_files
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.helpers.toolkit.without_defaults import with_defaults_off
from tests.unit.cli.command_line import run
from tests.unit.operations.runtime_hosts import RuntimeHosts

OLD, NEW, MIXED = ("idna-3.9", "tzdata-2026.4"), ("idna-3.10", "tzdata-2026.4"), ("idna-3.8", "tzdata-2026.6")
LOSSES = ("sbin/mesos-agent", "lib", ".mesosctl-archive", ".mesosctl-contents", ".mesosctl-sources", ".")
INVENTORY = (
    with_defaults_off("name: demo")
    + "hosts:\n  h1: {address: 192.0.2.1, roles: [zookeeper, master, agent], zookeeper_id: 1}\n"
)


class Runtime(NamedTuple):
    build: str
    kept: str
    libraries: tuple[str, ...]
    is_complete: bool


def _has_content(path):
    return path.is_dir() or (path.is_file() and bool(path.read_bytes()))


class Team:
    """Runs commands from either installation, and checks the invariants against the hosts' folders."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.names = ["h1"]
        self.upgraded = set()
        """The hosts on which a rollback would undo an `upgrade`."""
        Path("inventory.yaml").write_text(INVENTORY)
        self.add_host(OLD)

    def read_runtimes(self):
        runtimes = {}
        for name in self.names:
            link = self.hosts.path(name, CURRENT)
            kept = self.hosts.path(name, f"{STATE_DIR}/former/files").glob("*current")
            runtimes[name] = Runtime(
                build=link.resolve().name,
                kept="".join(path.readlink().name for path in kept),
                libraries=tuple(sorted(path.stem for path in link.glob("lib/*/lib/*/*/*.dist-info"))),
                is_complete=all(_has_content(link / path) for path in LOSSES),
            )
        return runtimes

    def run(self, libraries, line, interrupt_after=None):
        self.hosts.libraries, self.hosts.changes_until_interrupt = libraries, interrupt_after
        before = self.read_runtimes()
        done = run(*line.split(), "--parallel=1")
        print(libraries, line, interrupt_after, done.returncode, *self.read_runtimes().values())

        if line == "plan":
            is_complete = all(runtime.is_complete for runtime in before.values())
            assert done.returncode == (ExitCode.OK if is_complete else ExitCode.CHANGES_PENDING)
        else:
            assert done.returncode in (ExitCode.OK, ExitCode.INTERRUPTED, ExitCode.REFUSED), done.stdout + done.stderr
        for name, after in self.read_runtimes().items():
            self._check_host(name, before[name], after, line, done)
        return done

    def _check_host(self, name, before, after, line, done):
        restarts = list(self.hosts.path(name, f"{STATE_DIR}/dirty").glob("*"))
        for mark in restarts:
            mark.unlink()
        succeeded = done.returncode == ExitCode.OK

        if done.returncode == ExitCode.REFUSED:
            assert after == before
        if line == "bootstrap -y":
            assert after.kept == before.kept
            assert after.is_complete or done.returncode == ExitCode.INTERRUPTED
            if before.is_complete:
                assert (after, restarts) == (before, [])
            elif succeeded:
                assert restarts
        elif line == "upgrade -y":
            assert before.kept in ("", after.kept) or name not in self.upgraded
            if succeeded:
                assert after.libraries == (NEW if self.hosts.libraries == NEW else before.libraries)
            if after.build != before.build:
                assert "idna 3.9 → 3.10" in done.stdout
                assert after.kept in {before.kept, before.build} - {""}
                self.upgraded.add(name)
        elif line == "rollback -y" and succeeded:
            assert (after.build, after.kept) == (before.kept or before.build, "")
        elif line == "upgrade --finalize -y" and succeeded:
            assert after == before._replace(kept="")

        if after.kept in ("", after.build):
            self.upgraded.discard(name)

    def add_host(self, libraries):
        number = len(self.names) + 1
        self.names.append(f"h{number}")
        with open("inventory.yaml", "a") as inventory:
            inventory.write(f"  h{number}: {{address: 192.0.2.{number}, roles: [agent]}}\n")
        self.run(libraries, "bootstrap -y")

    def damage(self, name, loss):
        print("damage", name, loss)
        path = self.hosts.path(name, CURRENT).resolve() / loss
        if path.is_dir():
            shutil.rmtree(path)
        path.unlink(missing_ok=True)

        cluster = resolve_cluster(load_inventory(Path("inventory.yaml")))
        comparisons = compare_managed_files(cluster, cluster.hosts, parallel=1)
        for host, runtime in self.read_runtimes().items():
            assert bool(comparisons[host].differences) != runtime.is_complete, comparisons


@pytest.fixture
def team(cli, monkeypatch, tmp_path):
    return Team(RuntimeHosts(monkeypatch, tmp_path))


@pytest.mark.parametrize("seed", range(25 if CHANCE else limit_cases(2)))
def test_the_invariants_hold_for_generated_sequences(team, seed):
    chance = random.Random(None if CHANCE else seed)
    commands = (
        "plan",
        "bootstrap -y",
        "bootstrap -y",
        "upgrade -y",
        "upgrade -y",
        "rollback -y",
        "upgrade --finalize -y",
    )
    team.run(NEW, "upgrade -y", interrupt_after=chance.randint(1, 9))

    for _ in range(12 if CHANCE else 7):
        libraries, step = chance.choice((OLD, NEW)), chance.choice((*commands, "damage", "damage", "add"))
        if step == "damage":
            team.damage(chance.choice(team.names), chance.choice(LOSSES))
        elif step == "add":
            team.add_host(libraries)
        else:
            team.run(libraries, step, interrupt_after=chance.choice((None, None, 1, 2, 3)))

    # No state is a dead end.
    team.run(chance.choice((OLD, NEW)), "bootstrap -y")
    if team.run(NEW, "upgrade -y").returncode == ExitCode.REFUSED:
        assert team.run(NEW, "upgrade --finalize -y").returncode == ExitCode.OK
        assert team.run(NEW, "upgrade -y").returncode == ExitCode.OK


def test_an_upgrade_outlasts_an_interruption_a_repair_and_a_new_host(team):
    team.run(NEW, "upgrade -y", interrupt_after=4)
    team.run(OLD, "bootstrap -y")
    assert team.run(NEW, "upgrade -y").returncode == ExitCode.OK
    assert "will be kept: idna 3.10" in " ".join(team.run(OLD, "upgrade -y").stdout.split())

    team.damage("h1", "lib")
    team.add_host(NEW)
    team.damage("h2", "sbin/mesos-agent")
    assert "idna 3.10 → 3.9 (older)" in " ".join(team.run(OLD, "bootstrap -y").stderr.split())
    assert "no previous version on h3" in team.run(OLD, "rollback -y").stderr


def test_a_runtime_without_both_of_its_descriptions_is_repaired(team):
    team.damage("h1", ".mesosctl-sources")
    team.damage("h1", ".mesosctl-contents")
    assert team.run(OLD, "bootstrap -y").returncode == ExitCode.OK


def test_an_interrupted_upgrade_whose_rollback_is_lost_can_be_finalized(team):
    team.run(NEW, "upgrade -y", interrupt_after=4)
    shutil.rmtree(team.hosts.path("h1", f"/opt/mesos/{team.read_runtimes()['h1'].kept}"))
    assert team.run(NEW, "upgrade --finalize -y").returncode == ExitCode.OK


@pytest.mark.parametrize(("is_upgrading", "reported"), [(True, [("h2",)]), (False, [])])
def test_other_libraries_are_a_problem_only_during_an_upgrade(is_upgrading, reported):
    old = HostStatus(host="h2", version="1.0", release="1.0-a")
    new = replace(old, host="h1", release="1.0-b", former_version="1.0", former_release="1.0-a", upgrading=is_upgrading)
    assert [problem.hosts for problem in unfinished_upgrade.find_problems([new, old])] == reported


def test_an_older_library_among_newer_ones_must_be_accepted(team):
    assert "pip install --upgrade idna" in " ".join(team.run(MIXED, "upgrade -y").stderr.split())
    team.run(MIXED, "upgrade -y --accept downgrade")
    assert {runtime.libraries for runtime in team.read_runtimes().values()} == {MIXED}


def test_other_sources_are_an_upgrade_even_with_the_same_version(team):
    team.hosts.source.write_text("# patched")
    team.run(OLD, "bootstrap -y --no-canary")
    assert all(runtime.kept not in ("", runtime.build) for runtime in team.read_runtimes().values())


def test_doctor_finds_an_edited_runtime_until_its_advice_is_followed(team):
    def find_edits():
        script = f'{read_functions()}tell edited "$({EDITED_RUNTIMES.function})"\n'
        return team.hosts.query("h1", script, PrintedValues).first("edited").split()

    assert find_edits() == []
    team.hosts.path("h1", f"{CURRENT}/sbin/mesos-agent").write_text("# patched")
    assert find_edits() == [CURRENT]

    marker = f"{CURRENT}/.mesosctl-archive"
    assert f"delete {marker} " in EDITED_RUNTIMES.describe("h1", [CURRENT]).fix
    team.hosts.path("h1", marker).unlink()
    team.run(OLD, "bootstrap -y")
    assert find_edits() == []
