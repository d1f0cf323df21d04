"""Counts the requests that fail on each path during each operation, with clients that never retry.

Each test is a row of the table that is printed at the end. Select rows with `-k`, as in `-k "restart or killed"`.
"""

import socket
import time
from contextlib import contextmanager

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.name_server import NameServer, gateway
from tests.cluster.traffic import (
    CLIENT_HOSTS,
    INGRESS_HOSTS,
    PATHS,
    ROLES,
    BusyCluster,
    Release,
    count_errors,
    format_table,
)
from tests.conftest import temporary_lab
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.sites import lab_proxy
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

SERVICES = ("zookeeper", "mesos-master", "mesos-agent", "marathon", "mesos-names", "mesos-ingress")
RESOLVER_UNITS = ("mesos-names-resolver.service", "mesos-names-unbound.service")
INGRESS_PATHS = ("GET", "POST", "5 s request", "WebSocket", "order")
DATABASE_PATHS = ("order", "new VIP connection", "pooled", "DNS")
OUTAGE_SECONDS = 20


@pytest.fixture(scope="module")
def busy(request, state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("traffic")
    needs_last_release = any(item.name == test_from_the_last_release.__name__ for item in request.session.items)
    with temporary_lab("traffic", len(ROLES) + 1, ImageKind.BAKED) as hosts:
        name_server = NameServer(hosts, folder, forwards=False)
        try:
            name_server.serve({"intranet": gateway(hosts)})
            busy = BusyCluster(
                Cluster(hosts, folder / "inventory.yaml"), Release.LAST if needs_last_release else Release.THIS
            )
            busy.set_up(gateway(hosts))
            yield busy
        finally:
            name_server.stop()


@pytest.fixture(scope="module")
def rows(request):
    """The attempts during each operation. Those that involve the last release get a table of their own."""
    rows = {}
    yield rows
    with request.config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
        for is_separate in (False, True):
            if table := {name: row for name, row in rows.items() if (LAST_RELEASE in name) == is_separate}:
                print(f"\n\n{format_table(table)}")


@pytest.fixture
def measure(busy, rows):
    @contextmanager
    def measure(name, *, may_fail=(), release=Release.THIS):
        """Send traffic during the block. Only the paths in `may_fail` may have failures, and all must work again."""
        busy.move_to(release)
        busy.wait_until_all_paths_work()
        with busy.send_traffic() as attempts:
            yield attempts
            busy.cluster.green_status()
        rows[name] = attempts
        print(format_table({name: attempts}))

        assert {attempt.path for attempt in attempts} == set(PATHS)
        assert count_errors([attempt for attempt in attempts if attempt.path not in may_fail]) == {}
        if may_fail:
            busy.wait_until_all_paths_work()

    return measure


def signal_and_await_successors(cluster, hosts, units, signal):
    """Send a signal to the main processes of these units, and wait until systemd has replaced them all."""

    def list_processes(host):
        return set(cluster.sh(host, f"systemctl show --value -p MainPID {' '.join(units)}").split())

    before = {host: list_processes(host) for host in hosts}
    for host in hosts:
        cluster.sh(host, f"systemctl kill --kill-who=main --signal={signal} {' '.join(units)}")
    eventually(lambda: all(list_processes(host).isdisjoint({"0", *before[host]}) for host in hosts), interval=1)


def set_keys(busy, section, **keys):
    busy.cluster.edit(lambda document: document.setdefault(section, {}).update(keys))


def test_from_the_last_release(busy, measure):
    with measure(f"upgrade from {LAST_RELEASE}", release=Release.LAST):
        busy.upgrade()
    with measure(f"rollback to {LAST_RELEASE}"):
        busy.roll_back()
    busy.run("plan")

    with measure(f"upgrade --finalize from {LAST_RELEASE}"):
        busy.run("upgrade --finalize --yes")
    busy.run("plan")
    busy.cluster.comes_to_break(set())


def test_idle(measure):
    with measure("idle"):
        time.sleep(5)


def test_upgrade(busy, measure):
    with measure("upgrade"):
        busy.upgrade()
    for command in ("bootstrap", "upgrade", "remove h3"):
        refused = busy.by_release[Release.THIS].mesosctl(*command.split(), "--yes", expect=ExitCode.REFUSED)
        assert "[downgrade]" in refused.stderr


def test_rollback(busy, measure):
    with measure("rollback", release=Release.NEXT):
        busy.roll_back()


@pytest.mark.parametrize("service", SERVICES)
def test_restart(busy, measure, service):
    with measure(f"restart {service}"):
        busy.run(f"restart {service} --yes")


@pytest.mark.parametrize("service", ["mesos-names", "mesos-ingress"])
def test_killed_controller(busy, measure, service):
    with measure(f"{service} is killed"):
        signal_and_await_successors(
            busy.cluster, ROLES if service == "mesos-names" else INGRESS_HOSTS, [service], "KILL"
        )


def test_stalled_resolver(busy, measure):
    with measure("the resolver stalls", may_fail=("order", "new VIP connection", "DNS", "outside DNS")) as attempts:
        signal_and_await_successors(busy.cluster, CLIENT_HOSTS, RESOLVER_UNITS, "STOP")
    timeout = f"gaierror({socket.EAI_AGAIN},"
    assert [error for error in count_errors(attempts) if timeout not in error] == []


def test_deployment(busy, measure):
    with measure("app restart", may_fail=["WebSocket"]):
        busy.run("app restart /command")
        busy.run("app restart /container")


def test_scale_down(busy, measure):
    with measure("scale down", may_fail=["WebSocket"]):
        busy.run("app scale /command 2")
    busy.run("app scale /command 3")


def test_changed_settings(busy, measure):
    with measure("bootstrap: agent flag, ingress timeout"):
        set_keys(busy, "mesos", agent={"flags": {"gc_delay": "6days"}})
        set_keys(busy, "ingress", timeout=90)
        busy.run("bootstrap --yes")


def test_rotation(busy, measure):
    with measure("secure --rotate"):
        busy.run("secure --rotate --yes")


def test_backup(busy, measure, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "correct horse")
    with measure("backup --volumes, which stops the database", may_fail=DATABASE_PATHS):
        busy.run(f"backup {busy.folder}/cluster.backup --volumes --passphrase env:PASSPHRASE --yes")


def test_add_drain_and_remove(busy, measure):
    with measure("add an agent"):
        set_keys(busy, "hosts", h4={"address": busy.cluster.entry("h4"), "roles": ["agent"]})
        busy.run("hosts trust --yes")
        busy.run("bootstrap --yes")
    with measure("drain", may_fail=["WebSocket"]):
        busy.run("drain h3 --yes")
    busy.run("undrain h3")
    with measure("remove", may_fail=["WebSocket"]):
        busy.run("remove h4 --yes")


def test_proxy(busy, measure):
    address = "127.0.0.9:3128"
    for host in ROLES:
        lab_proxy.stand_in(busy.lab, host, address)

    # Docker rebuilds the rules for its containers' ports when it restarts.
    with measure("proxy set", may_fail=INGRESS_PATHS):
        busy.run(f"proxy set http://{address} --yes")
    with measure("proxy unset", may_fail=INGRESS_PATHS):
        busy.run("proxy unset --yes")


def test_changed_network(busy, measure):
    with measure("bootstrap: names.network", may_fail=(*DATABASE_PATHS, "outside DNS")):
        set_keys(busy, "names", network="198.19.224.0/20")
        busy.run("bootstrap --yes")


def test_reboot(busy, measure):
    with measure("reboot of an agent with ingress", may_fail=INGRESS_PATHS):
        busy.run("reboot --limit h3 --yes")


def test_power_cut(busy, measure):
    with measure("that host loses power", may_fail=INGRESS_PATHS):
        busy.lab.stop("h3")
        time.sleep(OUTAGE_SECONDS)
        busy.lab.start("h3")


def test_partition(busy, measure):
    with measure("that host loses only its peers", may_fail=INGRESS_PATHS):
        busy.lab.partition(["h3"], CLIENT_HOSTS)
        time.sleep(OUTAGE_SECONDS)
        busy.lab.heal()
