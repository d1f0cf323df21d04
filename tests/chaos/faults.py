"""The faults: which host each hits, how it begins, how it ends, and what puts the host in order afterwards."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from tests.chaos.deposed import LateOrders, MarathonOrders, MasterOrders
from tests.chaos.steps import until
from tests.chaos.tasks import WANDERER, create, remove, runs_wanderer
from tests.cluster.campaign import AGENTS, MASTERS
from tests.cluster.conftest import Cluster

DISK_AGENT, OTHER_AGENT = AGENTS
"""The first one's work_dir is a small disk in memory, which would not outlive a power-off."""
AGENT_FOLDER, ZOOKEEPER_FOLDER = "/var/lib/mesos/agent", "/var/lib/zookeeper"
SMALL_DISK = "128m"
ZOOKEEPER_DISK_HOST = MASTERS[-1]
"""Of servers that know as much, the one with the highest id is elected."""
FILLER: dict[str, Any] = {
    "id": "/filler",
    "cmd": "while :; do cat /dev/zero >>filler; sleep 0.5; done 2>/dev/null",
    "cpus": 0.01,
    "mem": 32,
    "constraints": [["hostname", "LIKE", DISK_AGENT]],
}
CLOCK = "/var/tmp/clock"
"""On a host: by how much the clock of its master and Marathon is wrong. The file outlives a power-off."""
CLOCK_LIBRARY = "/usr/local/lib/libfaketimeMT.so.1"
CLOCK_SETTINGS = f"""\
[Service]
Environment=LD_PRELOAD={CLOCK_LIBRARY} FAKETIME_TIMESTAMP_FILE={CLOCK} FAKETIME_CACHE_DURATION=1
Environment=FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1
"""


@dataclass(frozen=True, slots=True)
class Site:
    """What faults are done to."""

    cluster: Cluster
    marathon: MarathonClient

    def green(self) -> None:
        """Wait until `mesosctl status` is green. Raises MesosctlError with what it says instead."""
        try:
            until("the cluster is green", lambda: bool(self.cluster.status()["green"]))
        except MesosctlError as error:
            raise MesosctlError(error.what, fix=self.cluster.status_text()) from error


Action = Callable[[Site, str], None]
"""Does something to the host of that name."""


@dataclass(frozen=True, slots=True)
class Fault:
    name: str
    choose: Callable[[Site], str]
    """Names the host to hit, after preparing what the fault needs."""
    begin: Action
    end: Action | None = None
    """None: there is nothing to undo."""
    afterwards: Action | None = None
    """For after the measurement."""
    pinned: bool = False
    """Whether the task that is launched meanwhile has to run on the host that is hit."""
    powerless: bool = False
    """Whether the tasks of `OTHER_AGENT` end with its host."""
    stays_off: bool = False
    """Whether `OTHER_AGENT` is off until its task runs on the other agent, and longer."""
    needs: Callable[[], object] = lambda: None
    """Raises MesosctlError where this machine lacks something for it."""
    late_orders: Callable[[Cluster, MarathonClient, str], LateOrders] | None = None
    """For a leader that wakes up deposed."""


def leading_master(site: Site) -> str:
    return _only("one master leads", lambda: site.cluster.status()["masters"]["leaders"])


def leading_marathon(site: Site) -> str:
    return _only("one Marathon leads", lambda: site.cluster.status()["marathon"]["leaders"])


def leading_zookeeper(site: Site) -> str:
    return _only(
        "one ZooKeeper leads", lambda: [host for host, mode in site.cluster.modes().items() if mode == "leader"]
    )


def _only(what: str, find: Callable[[], list[str]]) -> str:
    """The only one that is found, as soon as there is one."""
    found: list[str] = []

    def is_there() -> bool:
        found[:] = find()
        return len(found) == 1

    until(what, is_there)
    return found[0]


def both_leaders(site: Site) -> str:
    """The leading master's host, once its Marathon leads, too."""
    host = leading_master(site)
    if leading_marathon(site) != host:
        others = [other for other in MASTERS if other != host]
        for other in others:
            site.cluster.sh(other, "systemctl stop marathon")
        until(f"the Marathon of {host} leads", lambda: site.cluster.status()["marathon"]["leaders"] == [host])
        for other in others:
            site.cluster.sh(other, "systemctl start marathon")
        site.green()
    return host


def signal(service: str, name: str) -> Action:
    return lambda site, host: site.cluster.kill(host, service, name)


def power_off(site: Site, host: str) -> None:
    site.cluster.lab.cut_power(host)


def power_on(site: Site, host: str) -> None:
    site.cluster.lab.start(host)


def power_off_with_agent(site: Site, host: str) -> None:
    site.cluster.lab.cut_power(host, OTHER_AGENT)


def power_on_with_agent(site: Site, host: str) -> None:
    site.cluster.lab.start(host, OTHER_AGENT)


def place_wanderer(site: Site) -> None:
    """Run a task on `OTHER_AGENT` that may run anywhere. An agent that is stopped is not offered."""
    site.cluster.sh(DISK_AGENT, "systemctl stop mesos-agent")
    create(site.marathon, WANDERER)
    until(f"{WANDERER['id']} runs on {OTHER_AGENT}", lambda: runs_wanderer(site.cluster, OTHER_AGENT))
    site.cluster.sh(DISK_AGENT, "systemctl start mesos-agent")
    site.green()


def cut(site: Site, host: str) -> None:
    """From all other hosts."""
    site.cluster.lab.partition([host], [other.name for other in site.cluster.lab.hosts if other.name != host])


def heal(site: Site, host: str) -> None:
    site.cluster.lab.heal()


def small_disk(cluster: Cluster, host: str, service: str, folder: str) -> None:
    """Put the folder of a service on a small disk in memory, with what it holds, and start the service."""
    cluster.sh(
        host,
        f"mountpoint --quiet {folder} && exit; set -e; systemctl stop {service}; mkdir -p /run/small-disk; "
        f"mount -t tmpfs -o size={SMALL_DISK},mode=755 small-disk /run/small-disk; cp -a {folder}/. /run/small-disk; "
        f"mount --bind /run/small-disk {folder}; umount /run/small-disk; systemctl start {service}",
    )


def usual_disk(cluster: Cluster, host: str, service: str, folder: str) -> None:
    """Take that back."""
    cluster.sh(
        host,
        f"set -e; systemctl stop {service}; mkdir /run/kept; cp -a {folder}/. /run/kept; umount {folder}; "
        f"find {folder} -mindepth 1 -delete; cp -a /run/kept/. {folder}; rm -r /run/kept; systemctl start {service}",
    )


def is_full(cluster: Cluster, host: str, folder: str) -> bool:
    return int(cluster.sh(host, f"df --output=avail {folder} | tail -n 1")) == 0


def filled_by_a_task(site: Site, host: str) -> None:
    create(site.marathon, FILLER)
    until(f"the disk of {host} is full", lambda: is_full(site.cluster, host, AGENT_FOLDER))


def filler_ends(site: Site, host: str) -> None:
    remove(site.marathon, FILLER["id"])


def zookeeper_on_a_small_disk(site: Site) -> str:
    """A server of ZooKeeper that leads and has a small disk."""
    host, cluster = ZOOKEEPER_DISK_HOST, site.cluster
    small_disk(cluster, host, "zookeeper", ZOOKEEPER_FOLDER)
    site.green()
    while (leader := leading_zookeeper(site)) != host:
        cluster.sh(leader, "systemctl restart zookeeper")
        site.green()
    return host


def fill_zookeeper(site: Site, host: str) -> None:
    """A server that runs would not notice within that time; one that starts cannot take part."""
    site.cluster.sh(host, f"cat /dev/zero >{ZOOKEEPER_FOLDER}/filler 2>/dev/null || :")
    site.cluster.kill(host, "zookeeper")


def empty_zookeeper(site: Site, host: str) -> None:
    site.cluster.sh(host, f"rm -f {ZOOKEEPER_FOLDER}/filler")


def zookeeper_on_its_usual_disk(site: Site, host: str) -> None:
    usual_disk(site.cluster, host, "zookeeper", ZOOKEEPER_FOLDER)


def clock_library() -> Path:
    """The one of this machine, which suits the hosts, too. Raises MesosctlError."""
    found = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if not found:
        raise MesosctlError("the faults of the clock need libfaketime", fix="apt-get install libfaketime")
    return found


def both_leaders_with_clocks(site: Site) -> str:
    """As `both_leaders`; every master and Marathon reads a clock that can be set. The monotonic one stays real."""
    library = clock_library().read_bytes()
    for host in MASTERS:
        if not site.cluster.sh(host, f"cat {CLOCK} 2>/dev/null || :"):
            site.cluster.lab.exec(host, ["sh", "-c", f"cat >{CLOCK_LIBRARY}"], stdin=library)
            for service in ("mesos-master", "marathon"):
                folder = f"/etc/systemd/system/{service}.service.d"
                site.cluster.sh(host, f"mkdir -p {folder}; cat >{folder}/clock.conf <<'E'\n{CLOCK_SETTINGS}E")
            set_clock("+0")(site, host)
            site.cluster.sh(host, "systemctl daemon-reload; systemctl restart mesos-master marathon")
    site.green()
    return both_leaders(site)


def set_clock(by: str) -> Action:
    return lambda site, host: _write(site.cluster, host, CLOCK, by)


def _write(cluster: Cluster, host: str, path: str, text: str) -> None:
    """Whoever reads it meanwhile finds the old text or the new."""
    cluster.sh(host, f"echo '{text}' >{path}.new; mv {path}.new {path}")


FAULTS = (
    Fault("nothing", leading_master, lambda site, host: None),
    Fault("kill-master", leading_master, signal("mesos-master", "KILL")),
    Fault("kill-marathon", leading_marathon, signal("marathon", "KILL")),
    Fault("kill-zookeeper", leading_zookeeper, signal("zookeeper", "KILL")),
    Fault("kill-agent", lambda site: OTHER_AGENT, signal("mesos-agent", "KILL")),
    Fault("power-leaders", both_leaders, power_off, power_on),
    Fault("power-agent", lambda site: OTHER_AGENT, power_off, power_on, powerless=True),
    Fault("lost-agent", lambda site: OTHER_AGENT, power_off, power_on, powerless=True, stays_off=True),
    Fault(
        "lost-agent-and-leaders",
        both_leaders,
        power_off_with_agent,
        power_on_with_agent,
        powerless=True,
        stays_off=True,
    ),
    Fault("partition-master", leading_master, cut, heal),
    Fault(
        "stop-master",
        leading_master,
        signal("mesos-master", "STOP"),
        signal("mesos-master", "CONT"),
        late_orders=MasterOrders,
    ),
    Fault(
        "stop-marathon",
        leading_marathon,
        signal("marathon", "STOP"),
        signal("marathon", "CONT"),
        late_orders=MarathonOrders,
    ),
    Fault("disk-agent", lambda site: DISK_AGENT, filled_by_a_task, filler_ends, pinned=True),
    Fault("disk-zookeeper", zookeeper_on_a_small_disk, fill_zookeeper, empty_zookeeper, zookeeper_on_its_usual_disk),
    Fault("clock-back", both_leaders_with_clocks, set_clock("-1h"), afterwards=set_clock("+0"), needs=clock_library),
    Fault("clock-forward", both_leaders_with_clocks, set_clock("+1h"), afterwards=set_clock("+0"), needs=clock_library),
)
