"""With services that are down, an upgrade or a rollback either reaches its end or is refused before any change."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest
import yaml

from mesosctl.engine.host_program import HostProgram
from mesosctl.errors import ExitCode
from mesosctl.inspection.status import status
from mesosctl.model.distribution import MesosKind
from mesosctl.operations.upgrade import steps, voters
from mesosctl.resources.types import Service
from mesosctl.tasks import quorum
from mesosctl.tasks.common.former_version import make_discard_command
from mesosctl.tasks.components import list_components
from mesosctl.tasks.status import HostStatus, RoleState, ServiceState
from mesosctl.tasks.zookeeper.package import HOME
from tests.helpers.toolkit import fake_hosts
from tests.helpers.toolkit.without_defaults import turn_off_defaults

MASTER = "mesos-master"
SERVERS = ("m1", "m2", "m3")


class UpgradedHosts(fake_hosts.FakeHosts):
    """Fake hosts whose services have states. A service is identified by the pair of its host and its name."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch)
        self.down = {}
        """The state of each service that is not active."""
        self.unstartable = set()
        self.leaderless = set()
        self.unchanged = set()
        """The names of the services that the upgrade has not touched."""
        self.started = []

        monkeypatch.setattr(status, "gather_status", lambda run: Mock(hosts=self._list_statuses(run)))
        monkeypatch.setattr(steps, "gather_former_version", self._gather_former)

    @property
    def unfinished(self):
        return {name for name, host in self.items() if make_discard_command().id not in host.resources}

    def _gather_former(self, run):
        releases = {host.name: "old" for host in run.hosts if host.name in self.unfinished}
        return steps.Former(releases=releases, zookeepers={}, packages={}, obstacles=[])

    def _list_statuses(self, run):
        run.gather()
        return [self._make_status(host) for host in run.alive]

    def _make_status(self, host):
        services, standings = [], {}
        for component in list_components(host):
            state = self.down.get((host.name, component.service), "active")
            services.append(ServiceState(name=component.service, state=state))
            works = state == "active" and (host.name, component.service) not in self.leaderless
            standings[component.role] = Mock(state=RoleState.FOLLOWER if works else RoleState.NONE)
        return HostStatus(
            host=host.name,
            services=tuple(services),
            standings=standings,
            release="old" if host.name in self.written else "new",
            former_release="old",
            awaiting_restart=tuple(one.name for one in services if (host.name, one.name) not in self.started),
        )

    def _program(self, name, resources, mode, *, lock=None, unlock=False, **options):
        program = HostProgram(name, resources, mode, **options)
        nonce = program.reader._prefix

        def execute(text, on_line):
            host = self._reach(name)
            host.take_lock(name, lock)
            if mode.write:
                self.written.append(name)
            for index, item in enumerate(resources):
                is_service = isinstance(item, Service)
                for line in self._control(name, item, mode) if is_service else [fake_hosts._apply(host, item, mode)]:
                    on_line(f"{nonce}{index} {line}")
            if unlock:
                host.lock = ""
            on_line(f"{nonce}end")

        return Mock(reader=program.reader, run=lambda _: program.run(execute))

    def _control(self, host, service, mode):
        """Yield the lines that the shell function `service` would print."""
        key = host, service.name
        if service.member and key not in self.down:
            yield "member follower"

        is_running = self.down.get(key) not in ("inactive", "failed")
        is_outdated = key not in self.started and service.name not in self.unchanged
        if not (service.restart and is_outdated if is_running else service.start):
            yield "ok"
            return

        yield "does restart" if is_running else "does start"
        if not mode.write:
            yield "pending"
        elif key in self.unstartable:
            self.down[key] = "activating"
            yield "failed the service keeps exiting"
        else:
            self.down.pop(key, None)
            self.started.append(key)
            yield "changed"


@pytest.fixture
def hosts(cli, monkeypatch):
    """The masters need a majority, as Apache's do."""
    monkeypatch.setattr(quorum, "MesosKind", Mock())
    return UpgradedHosts(monkeypatch)


@pytest.mark.parametrize("service", ["zookeeper", MASTER])
@pytest.mark.parametrize(
    ("state", "names"),
    [("inactive", SERVERS[2:]), ("inactive", SERVERS), ("failed", SERVERS[1:]), ("activating", SERVERS)],
)
def test_voters_that_are_down_start_before_the_others_restart(cli, hosts, service, state, names):
    hosts.down = {(name, service): state for name in names}

    assert f"{service} is down on m3" in cli("rollback -y").err

    assert not (hosts.down)
    assert not (hosts.unfinished)
    assert not (hosts.locked)
    if len(names) == 1:
        assert [name for name, started in hosts.started if started == service] == ["m3", "m1", "m2"]


@pytest.mark.parametrize("key", [("m3", "zookeeper"), ("m1", "marathon"), ("a1", "mesos-agent")])
def test_a_stopped_service_that_nothing_needs_stays_stopped(cli, hosts, key):
    hosts.down, hosts.unchanged = {key: "inactive"}, {"zookeeper"}
    cli("rollback -y")
    assert key in hosts.down
    assert not hosts.unfinished


def test_a_stopped_cluster_stays_stopped(cli, hosts):
    hosts.down = MagicMock(get=lambda *_: "inactive")
    cli("rollback -y")
    assert not (hosts.started)
    assert not (hosts.unfinished)


@pytest.mark.parametrize("state", ["failed", "activating"])
@pytest.mark.parametrize(
    "keys", [[("m3", MASTER)], [("a1", "mesos-agent")], [("m1", "zookeeper"), ("m1", MASTER), ("m1", "marathon")]]
)
def test_services_that_stay_broken_do_not_stop_it(cli, hosts, keys, state):
    hosts.down, hosts.unstartable = dict.fromkeys(keys, state), set(keys)

    printed = cli("rollback -y", ExitCode.FAILED)

    assert "The rollback is complete" in printed.out
    assert not (hosts.unfinished)
    assert not (hosts.locked)
    assert hosts.started.count(("m2", MASTER)) == 1


def test_a_previous_version_that_does_not_start_costs_one_master_however_often_it_is_tried(cli, hosts):
    hosts.unstartable = {(name, MASTER) for name in SERVERS}
    for _ in range(2):
        assert "previous mesosctl" not in cli("rollback -y", ExitCode.FAILED).out
        assert list(hosts.down) == [("m1", MASTER)]


def test_it_is_refused_if_it_leaves_out_most_of_the_crashing_masters(cli, hosts):
    hosts.down = {(name, MASTER): "activating" for name in SERVERS}
    assert "no-spare-voter" in cli("rollback -y --limit m1", ExitCode.REFUSED).err
    assert not hosts.written


def test_it_is_refused_if_it_cannot_start_a_master_that_it_needs(cli, hosts):
    hosts.down = {("m3", MASTER): "inactive"}
    assert "no-spare-voter" in cli("rollback -y --limit m1", ExitCode.REFUSED).err
    assert not hosts.written

    cli("rollback -y --limit a1")
    cli("rollback -y --limit m1,m3")


@pytest.mark.parametrize(
    ("lost", "unchanged", "down", "is_refused"),
    [
        pytest.param("m3", {"zookeeper"}, {}, True, id="no master can be spared"),
        pytest.param("m3", {"zookeeper"}, {("m1", MASTER): "activating"}, False, id="the upgrade has broken a master"),
        pytest.param("m3", {"zookeeper", MASTER}, {}, False, id="no master restarts"),
        pytest.param("a1", set(), {}, False, id="only an agent is lost"),
    ],
)
def test_a_rollback_without_one_host(cli, hosts, lost, unchanged, down, is_refused):
    hosts[lost].is_up, hosts.unchanged, hosts.down = False, unchanged, dict(down)

    printed = cli("rollback -y", ExitCode.REFUSED if is_refused else ExitCode.FAILED)

    assert ("no-spare-voter" in printed.err) == is_refused
    assert not hosts.written if is_refused else hosts.unfinished == {lost}
    assert "previous mesosctl" not in printed.out


@pytest.fixture
def outdated_hosts(hosts, monkeypatch):
    """The same hosts before an upgrade. Its canaries are m1 and a1."""
    former = steps.Former(releases={}, zookeepers={}, packages={}, obstacles=[])
    monkeypatch.setattr(steps, "gather_former_version", Mock(return_value=former))
    monkeypatch.setattr(steps, "list_irreversible_changes", Mock(return_value=[]))
    return hosts


@pytest.mark.parametrize(
    ("key", "state"),
    [
        (("m1", MASTER), "inactive"),
        (("m3", MASTER), "inactive"),
        (("m3", MASTER), "activating"),
        (("m3", "zookeeper"), "inactive"),
    ],
)
def test_an_upgrade_is_refused_until_the_quorum_can_spare_a_voter(cli, outdated_hosts, key, state):
    outdated_hosts.down = {key: state}
    for options in ("", "", "--limit m2"):
        refusal = cli(f"upgrade -y {options}", ExitCode.REFUSED).err
        assert f"{key[0]}: {key[1]} is down" in refusal
        assert "no-spare-voter" in refusal
    assert not outdated_hosts.written

    outdated_hosts.down = {}
    cli("upgrade -y")
    assert {(name, MASTER) for name in SERVERS} <= set(outdated_hosts.started)


@pytest.mark.parametrize(
    ("down", "unchanged", "options"),
    [
        pytest.param({("m3", "zookeeper"): "inactive"}, {"zookeeper"}, "", id="ZooKeeper does not restart"),
        pytest.param({("m1", "zookeeper"): "inactive"}, set(), "", id="the canary starts its ZooKeeper"),
        pytest.param({("m1", MASTER): "activating"}, set(), "", id="the new version repairs the canary"),
        pytest.param({("m3", MASTER): "activating"}, set(), "--limit m3", id="only the broken master"),
        pytest.param({("m3", MASTER): "inactive"}, set(), "--limit a1", id="only an agent"),
        pytest.param({("m3", "marathon"): "inactive"}, set(), "", id="no voter is down"),
        pytest.param({(name, MASTER): "inactive" for name in SERVERS}, set(), "", id="all masters are stopped"),
    ],
)
def test_an_upgrade_that_costs_no_quorum_is_made(cli, outdated_hosts, down, unchanged, options):
    outdated_hosts.down, outdated_hosts.unchanged = dict(down), unchanged
    cli(f"upgrade -y {options}")
    assert outdated_hosts.started


@pytest.mark.parametrize(("stopped", "code"), [(SERVERS[2:], ExitCode.OK), (SERVERS[1:], ExitCode.REFUSED)])
def test_an_upgrade_of_bundled_masters_needs_two_that_serve(cli, outdated_hosts, monkeypatch, stopped, code):
    monkeypatch.setattr(quorum, "MesosKind", MesosKind)
    outdated_hosts.down = {(name, MASTER): "inactive" for name in stopped}
    cli("upgrade -y", code)
    assert (("m1", MASTER) in outdated_hosts.started) == (code is ExitCode.OK)


def test_an_upgrade_waits_for_a_master_that_briefly_knows_no_leader(cli, outdated_hosts, monkeypatch):
    outdated_hosts.leaderless = {("m3", MASTER)}
    monkeypatch.setattr(voters, "time", Mock())
    assert "no-spare-voter" in cli("upgrade -y", ExitCode.REFUSED).err

    voters.time.sleep = lambda _: outdated_hosts.leaderless.clear()
    cli("upgrade -y")


def test_a_voter_that_starts_after_the_canaries_counts_for_the_later_restarts(cli, outdated_hosts):
    outdated_hosts.down, outdated_hosts.started = {("m3", "zookeeper"): "inactive"}, [("m1", "zookeeper")]
    cli("upgrade -y")
    assert [name for name, service in outdated_hosts.started if service == "zookeeper"] == ["m1", "m3", "m2"]


def test_a_refusal_tells_a_stopped_voter_from_an_unreachable_one(cli, outdated_hosts):
    servers = {f"m{n}": {"address": f"192.0.2.{n}", "roles": ["master"]} for n in range(1, 6)}
    servers["m1"]["roles"] += ["zookeeper", "agent"]
    Path("inventory.yaml").write_text(yaml.safe_dump(turn_off_defaults({"name": "demo", "hosts": servers})))
    outdated_hosts["m5"].is_up, outdated_hosts.down = False, {("m4", MASTER): "inactive"}
    refusal = cli("upgrade -y", ExitCode.REFUSED).err
    assert "m4: mesos-master is down" in refusal
    assert "m5: cannot be reached" in refusal


def test_bootstrap_tries_no_canary_that_would_cost_the_quorum(cli, outdated_hosts, monkeypatch):
    monkeypatch.setattr("mesosctl.distribution.tarball.ensure_declared", Mock())
    inventory, installed, new = Path("inventory.yaml"), "a" * 64, "b" * 64
    zookeeper = {"tarball": {"location": "https://example.org/zk-3.9.3.tar.gz", "sha256": installed}}
    inventory.write_text(yaml.safe_dump(yaml.safe_load(inventory.read_text()) | {"zookeeper": zookeeper}))
    cli("bootstrap -y")

    outdated_hosts.started.clear()
    for name in SERVERS:
        outdated_hosts[name].facts = replace(outdated_hosts[name].facts, releases=frozenset({(HOME, installed)}))
    inventory.write_text(inventory.read_text().replace(installed, new))
    assert "Canary: m1." in cli("plan", 2).out

    outdated_hosts.down = {("m3", "zookeeper"): "inactive"}
    assert "No canary: a server is down" in cli("plan", 2).out
