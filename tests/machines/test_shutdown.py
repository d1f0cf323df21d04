"""The only host of a cluster is shut down behind mesosctl's back, while Redis and PostgreSQL are written to.

`pytest -s` prints the writes that were lost, and how the tasks have ended.
"""

import json
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial

import pytest

from mesosctl.errors import ExitCode
from tests.helpers.waiting import eventually
from tests.machines.conftest import Site, SiteFactory
from tests.machines.databases import Database, Postgres, Redis
from tests.machines.machine import Machine

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]
HOST = "h1"
PATIENCE = 400.0
STOPS = "/var/lib/mesos/agent/volumes/roles/*/slow*/stops"
SLOW = {
    "id": "/slow",
    # It needs longer than the 10 s that Docker and systemd would grant, and then a name of the cluster.
    "cmd": "trap 'sleep 12; getent hosts leader.mesos >>data/stops; exit' TERM; sleep 99999 & wait",
    "cpus": 0.1,
    "mem": 32,
    "taskKillGracePeriodSeconds": 120,
    "container": {
        "type": "MESOS",
        "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}],
    },
}


@dataclass
class Outcome:
    lost: dict[str, int] = field(default_factory=dict)
    """Acknowledged writes that are missing, by database."""
    endings: Counter[str] = field(default_factory=Counter)
    """The kinds of the new events in the apps' histories."""
    clean_stops: int = 0
    """Of the slow command."""


@dataclass
class Host:
    site: Site
    machine: Machine
    databases: list[Database]
    earlier_endings: Counter[str] = field(default_factory=Counter)

    def until_written_to(self) -> None:
        for database in self.databases:
            enough = len(database.acknowledged) + 10
            eventually(lambda: len(database.acknowledged) >= enough, PATIENCE, explain=self.site.status_text)  # noqa: B023

    def new_endings(self) -> Counter[str]:
        """How instances have ended since this was last asked."""
        with ThreadPoolExecutor() as pool:
            histories = pool.map(partial(self.site.report, "app", "history"), ("/redis", "/postgres", "/slow"))
        kinds: Counter[str] = Counter()
        for event in (event for history in histories for event in history["events"] if event["taskId"]):
            kinds[event["kind"]] += event["count"]

        new, self.earlier_endings = kinds - self.earlier_endings, kinds
        return new

    def clean_stops(self) -> int:
        return len(self.machine.ssh(f"cat {STOPS}").stdout.splitlines())

    def agent_id(self) -> str:
        return self.machine.sh("readlink /var/lib/mesos/agent/meta/slaves/latest")

    @contextmanager
    def going_down(self, how: str) -> Iterator[Outcome]:
        """The outcome is filled in after the block. Then the agent must be the same, and `doctor` find nothing."""
        outcome, began = Outcome(), time.monotonic()
        agent_id, clean_stops = self.agent_id(), self.clean_stops()
        self.until_written_to()

        yield outcome

        self.until_written_to()
        for database in self.databases:
            lost = database.lost()
            outcome.lost[database.NAME] = len(lost)
            database.acknowledged -= lost
        outcome.endings = self.new_endings()
        outcome.clean_stops = self.clean_stops() - clean_stops
        written = {database.NAME: len(database.acknowledged) for database in self.databases}
        print(f"\n{how}: {outcome}; kept so far: {written}; {time.monotonic() - began:.0f} s")

        assert self.agent_id() == agent_id
        eventually(lambda: self.site.status()["green"], PATIENCE, explain=self.site.status_text)
        self.site.mesosctl("doctor")


@pytest.fixture(scope="module")
def host(make_site: SiteFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    # This kernel has no nf_tables.
    site = make_site({HOST: ["zookeeper", "master", "marathon", "agent"]}, has_defaults=True, firewall="unmanaged")
    site.mesosctl("bootstrap", "--yes")
    site.mesosctl("start-cluster")

    machine = site.lab.host(HOST)
    host = Host(site, machine, [Redis(machine), Postgres(machine)])
    for database in host.databases:
        database.load_image()
    file = tmp_path_factory.mktemp("apps") / "app.json"
    for definition in (*(database.app() for database in host.databases), SLOW):
        file.write_text(json.dumps(definition))
        site.mesosctl("app", "run", str(file), "--no-wait")

    with ExitStack() as stack:
        for database in host.databases:
            stack.enter_context(database.written_to())
        host.until_written_to()
        host.new_endings()  # on so slow a machine, a first launch may have timed out
        yield host


GRACEFUL = Outcome(lost={"redis": 0, "postgres": 0}, endings=Counter(shutdown=3), clean_stops=1)


def test_reboot(host: Host) -> None:
    with host.going_down("reboot") as outcome:
        host.machine.reboot()
    assert outcome == GRACEFUL


def test_poweroff(host: Host) -> None:
    with host.going_down("poweroff") as outcome:
        host.machine.power_off()
        host.machine.start()
    assert outcome == GRACEFUL


def test_power_cut_right_after_bootstrap(host: Host) -> None:
    """Redis may lose what it has not saved: nobody could tell it."""
    with host.going_down("power cut") as outcome:
        host.machine.sh("rm /opt/mesos/current/.mesosctl-archive && sync")  # as in a first run or an upgrade
        assert any("/opt/mesos" in change for change in host.site.changed("bootstrap", "--yes"))
        host.machine.cut_power()
        host.machine.start()

    assert (outcome.lost["postgres"], outcome.endings) == (0, Counter(lost=3))
    plan = host.site.mesosctl("plan", expect=ExitCode.OK)
    assert "were changed or deleted" not in plan.stdout + plan.stderr


def test_poweroff_of_a_stopped_cluster(host: Host) -> None:
    """The tasks have outlived their agent, and no master hears of their end until the next boot."""
    with host.going_down("stop-cluster and poweroff") as outcome:
        host.site.mesosctl("stop-cluster", "--yes")
        host.machine.power_off()
        host.machine.start()

    assert (outcome.lost, outcome.endings) == (GRACEFUL.lost, GRACEFUL.endings)
