"""Gathers the facts of a host: its operating system, packages, services, ports, and what mesosctl has installed.

Every command that works on hosts gathers their facts first, because a host's desired state depends on them. This takes
one round trip for each host. The `*.sh` files of the package `facts` are joined into one shell program, which prints
lines of the form `NONCE KEY VALUE`. The nonce is a random word that distinguishes these lines from other output.
`FactsReader` collects the lines, and converts them to a `Facts` object.
"""

import functools
import re
import secrets
import shlex
import sys
import threading
import time

from mesosctl.engine import deep_facts
from mesosctl.engine.claim_conflicts import add_occupants, add_site_listeners
from mesosctl.engine.failure_causes import make_connection_lost_error, make_lock_error
from mesosctl.engine.host_program import Execute
from mesosctl.facts import (
    Facts,
    ListeningPort,
    Mount,
    accounts,
    disks,
    docker,
    docker_start,
    firewall,
    identity,
    java,
    mesos,
    network,
    ownership,
    proxy,
    proxy_overrides,
    record,
    root_login,
    runtime,
    ssh,
    tls,
    zookeeper,
)
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.extras import Extra, Skippable, mark_not_gathered
from mesosctl.facts.sshd_query import ASK_SSHD
from mesosctl.model import Cluster, Host
from mesosctl.resources.program import (
    Lock,
    assemble_program,
    read_compact_script,
)
from mesosctl.resources.reader import LockWaitCallback, ignore_progress
from mesosctl.resources.shell_syntax import without_indentation
from mesosctl.tasks import ports
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.firewall import rules as firewall_rules
from mesosctl.tasks.mesos.python import runs_mesos
from mesosctl.tasks.mesos.service import LAUNCHER
from mesosctl.tasks.monitoring import certificate_expiry
from mesosctl.tasks.packages.tools import PROGRAMS
from mesosctl.tasks.proxy.overrides.kinds import SEARCHED_PATHS

TOPICS = {
    "accounts": accounts,
    "docker": docker,
    "network": network,
    "ssh": ssh,
    "java": java,
    "zookeeper": zookeeper,
    "mesos": mesos,
    "tls": tls,
    "disks": disks,
    "proxy": proxy,
    "proxy_overrides": proxy_overrides,
}
"""The modules of the package `facts` whose script needs shell variables.

Each module has a script of the same name, such as `docker.sh`. The module's function `variables` returns the values for
that script.
"""
_FINAL_SCRIPTS = ("docker_bridge", "docker_start", "runtime", "identity", "authorities", "record")
"""The `.sh` files that come last in the program, and need no variables of their own."""
_SKIPPABLE_SCRIPTS = {
    "docker": Skippable.DOCKER,
    "docker_bridge": Skippable.DOCKER,
    "docker_start": Skippable.DOCKER,
    "proxy_overrides": Skippable.PROXY_OVERRIDES,
}
_BUILDING = threading.Lock()
"""All hosts' threads begin at once. Without this lock, each would read and prepare the scripts that they all share."""


def gather(
    cluster: Cluster,
    host: Host,
    execute: Execute,
    *,
    lock: Lock | None = None,
    deep: bool = False,
    prerequisites: bool = True,
    skipped: frozenset[Skippable] = frozenset(),
    on_lock_wait: LockWaitCallback = ignore_progress,
) -> Facts:
    """Run the facts program on a host, and return the host's facts. `execute` runs a shell program on that host.

    A command that will change the host passes a `lock`, and the program then locks the host first. `on_lock_wait` is a
    callback. It is called if the program has to wait for the lock, and gets a description of the lock's holder.

    Some facts are costly, and are only gathered on request. The enum `Extra` divides these facts into groups:

    - PREFLIGHT, the results of network tests, is gathered with `deep`.
    - PREREQUISITES, such as free disk space, is gathered only if both `deep` and `prerequisites` are true.
    - OCCUPANTS, the other programs that use mesosctl's files or ports, is gathered together with PREREQUISITES.
    - PACKAGES, a prediction of what installing packages would change, is never gathered here.
    - SOURCES, the test of the package sources, is never gathered here either.

    The groups that were not gathered, including the `skipped` ones, are marked as missing in the result. Raises
    TransportError if the host could not be locked, or if the program's output is incomplete.
    """
    nonce = secrets.token_hex(8)
    with _BUILDING:
        program = _build_facts_program(
            cluster, host, nonce=nonce, lock=lock, deep=deep, prerequisites=prerequisites, skipped=skipped
        )

    reader = FactsReader(nonce, on_lock_wait)
    execute(program, reader.add_line)
    if reader.lock_failure:
        raise make_lock_error(host.name, reader.lock_failure, reader.first("cause"), reader.first("held_by"))
    if not reader.complete:
        raise make_connection_lost_error(host.name)

    gathered = mark_not_gathered(reader.build_facts(), *skipped)
    if deep and prerequisites:
        return add_occupants(cluster, host, mark_not_gathered(gathered, Extra.PACKAGES, Extra.SOURCES), execute)
    if deep:
        # Finding the occupants would need the files of an installation, and so all secrets of the inventory.
        omitted = (Extra.PACKAGES, Extra.SOURCES, Extra.PREREQUISITES, Extra.OCCUPANTS)
        return add_site_listeners(cluster, host, mark_not_gathered(gathered, *omitted), execute)
    return mark_not_gathered(gathered, *Extra)


def _build_facts_program(
    cluster: Cluster,
    host: Host,
    *,
    nonce: str,
    lock: Lock | None,
    deep: bool,
    prerequisites: bool,
    skipped: frozenset[Skippable],
) -> str:
    """Return the sh program that prints a host's facts. It begins with the variables that the `.sh` files expect."""
    settings = {
        "deep": str(int(deep)),
        "python": str(int(Skippable.PYTHON not in skipped and (deep or runs_mesos(host)))),
        "list_packages": str(int(Skippable.INSTALLED_PACKAGES not in skipped)),
        "programs": " ".join(PROGRAMS),
        "marathon": cluster.marathon.home,
        "components": "|".join(component.service for component in COMPONENTS),
        "ports": " ".join(f"{port.number}:{port.program}" for port in ports.list_listening_ports(cluster, host)),
        "mesos_launcher": LAUNCHER,
        "mesos_conf": configuration_directory(cluster),
        "override_paths": SEARCHED_PATHS,
        **firewall_rules.build_fact_variables(cluster, host),
    }
    for topic in TOPICS.values():
        settings |= topic.variables(cluster, host)

    variables = " ".join(f"{name}={shlex.quote(value)}" for name, value in settings.items())
    body = [
        f"{variables}\n",
        ASK_SSHD,
        _load_facts_script(skipped),
        certificate_expiry.build_certificate_query(cluster),
    ]
    if deep:
        body.append(deep_facts.build_program(cluster, host, prerequisites=prerequisites))
    return assemble_program(body, nonce=nonce, write=lock is not None, lock=lock)


@functools.cache
def _load_facts_script(skipped: frozenset[Skippable]) -> str:
    """Return the `.sh` files of the package `facts` as one text, without comments and indentation."""
    names = ("host", "ownership", "firewall", *TOPICS, *_FINAL_SCRIPTS)
    needed = (name for name in names if _SKIPPABLE_SCRIPTS.get(name) not in skipped)
    return without_indentation("".join(read_compact_script(f"facts/{name}.sh") for name in needed))


class FactsReader(PrintedValues):
    """Collects the lines that the facts program prints, and converts them to a `Facts`."""

    def __init__(self, nonce: str, on_lock_wait: LockWaitCallback = ignore_progress) -> None:
        super().__init__(nonce)
        self._on_lock_wait = on_lock_wait
        self._asked_at = time.time()
        self.clock = self.clock_uncertainty = 0.0
        """How far the host's clock is ahead of this machine's, in seconds.

        The true difference lies between `clock` and `clock + clock_uncertainty`. The uncertainty is the time from the
        creation of this reader until the host's answer, so create the reader before sending the program.
        """

    @property
    def lock_failure(self) -> str:
        """The reason why the host's lock could not be taken. It is "" if the lock was taken, or was not needed."""
        return self.first("lock").partition(" ")[2]

    def add_line(self, line: str) -> None:
        """Store a line of the program's output, and react at once to the keys `awaited` and `clock`.

        A line with `awaited` says that the program is waiting for the host's lock, and the user should be told now. A
        line with `clock` has the host's time, which must be compared with this machine's time when the line arrives.
        """
        super().add_line(line)
        if line.startswith(f"{self._prefix}awaited "):
            self._on_lock_wait(self.first("awaited"))
        if line.startswith(f"{self._prefix}clock "):
            answered_at = time.time()
            self.clock = float(self.first("clock")) - answered_at
            self.clock_uncertainty = max(0.0, answered_at - self._asked_at)

    def build_facts(self) -> Facts:
        """Return the facts that the collected lines describe. Call this after the program has ended.

        `first(key)` returns the first value that was printed for a key, and `all(key)` returns all values. `pairs(key)`
        splits each value at its first space.
        """
        # The padding makes missing fields empty.
        os_id, version, codename, like = [*self.first("os").split("|"), "", "", "", ""][:4]
        kernel = self.first("kernel").split()  # host name, kernel release, architecture
        selinux = {"1": "enforcing", "0": "permissive"}.get(self.first("selinux"))
        selinux_config = self.first("selinux_config")
        family = _detect_family(os_id, like)
        manager = _choose_package_manager(family, self.all("manager"))

        return Facts(
            os_id=os_id,
            os_version=version,
            os_codename=codename,
            family=family,
            package_manager=manager,
            installed_packages=_parse_installed_packages(
                self.first("apt_packages" if manager == "apt" else "rpm_packages")
            ),
            init=self.first("init") or "script",
            hostname=kernel[0] if kernel else "",
            kernel=kernel[1] if len(kernel) > 1 else "",
            architecture=kernel[2] if len(kernel) > 2 else "",
            selinux=selinux or ("disabled" if selinux_config else "absent"),
            selinux_config=selinux_config,
            memory_mb=int(self.first("memory") or 0) // 1024,
            disk_free_mb={path: int(free) // 1024 for free, path in self.pairs("disk")},
            mounts=dict(_parse_mount(value) for value in self.all("mount")),
            sudo_logs_input=bool(self.first("sudo_logs_input")),
            clock=self.clock,
            clock_uncertainty=self.clock_uncertainty,
            load_per_cpu=_load_per_cpu(self.first("load")),
            time_synchronised={"yes": True, "no": False}.get(self.first("synchronised")),
            pythons=tuple(dict.fromkeys((path, text.removeprefix("Python ")) for path, text in self.pairs("python"))),
            missing_programs=frozenset(self.all("missing_program")),
            needrestart=bool(self.first("needrestart")),
            site_limits=dict(self.pairs("site_limit")),
            hardening=frozenset(self.all("hardening")),
            libc=self.first("libc"),
            java=java.read(self),
            docker=self.first("docker"),
            cgroup=self.first("cgroup"),
            memory_cgroup=not self.first("no_memory_cgroup"),
            # Clusterd is a fork of Apache Mesos.
            clusterd=bool(self.first("clusterd")),
            accounts=accounts.read(self),
            tls=tls.read(self),
            listeners=tuple(parse_listener(value) for value in self.all("listener"))
            + tuple(_parse_proc_socket(value) for value in self.all("socket")),
            names={name: tuple(addresses.split()) for name, addresses in self.pairs("name")},
            port_probes=dict(parse_port_probe(value) for value in self.all("knock")),
            time_service=self.first("time_service"),
            certificates=certificate_expiry.parse_certificate_answers(self.all("certificates")),
            replaced_python=self.first("python_replaced"),
            cloud_init_hosts=bool(self.first("cloud_init_hosts")),
            container=self.first("container") not in ("", "none"),
            lock=self.first("held"),
            docker_unit_files=tuple(self.all("unit_file")),
            files=accounts.read_files(self),
            uploads=frozenset(self.all("upload")),
            releases=frozenset(self.pairs("release")),
            incomplete_releases=frozenset(path for path, _ in self.pairs("incomplete_release")),
            runtimes=runtime.read(self),
            upgrading=bool(self.first("upgrading")),
            enabled=frozenset(self.all("enabled")),
            started=frozenset(self.all("started")),
            running=frozenset(self.all("running")),
            has_proxy_ca=bool(self.first("proxy_ca")),
            offline=bool(self.first("offline")),
            disks=disks.read(self),
            docker_engine=docker.read(self),
            docker_start=docker_start.read(self),
            firewall=firewall.read(self),
            network=network.read(self),
            ownership=ownership.read(self),
            root_login=root_login.parse_sshd_settings(self.all("root_login")),
            proxy_files=proxy.read(self),
            proxy_overrides=proxy_overrides.read(self),
            ssh=ssh.read(self),
            zookeeper=zookeeper.read(self),
            mesos=mesos.read(self),
            identity=identity.read(self),
            record=record.read(self),
        )


def _detect_family(os_id: str, like: str) -> str:
    """Return `debian`, `redhat` or "", from the fields ID and ID_LIKE of /etc/os-release."""
    names = {os_id, *like.split()}
    if names & {"debian", "ubuntu"}:
        return "debian"
    return "redhat" if names & {"rhel", "fedora", "centos", "rocky", "almalinux"} else ""


def _choose_package_manager(family: str, installed: list[str]) -> str:
    """Return the installed package manager that belongs to the OS family, or else any installed package manager.

    The family matters because a host may have both kinds installed. For example, a Debian host may have dnf, although
    its own packages are managed by apt.
    """
    wants_apt = family == "debian"
    native = [name for name in installed if (name == "apt") == wants_apt]
    candidates = native or installed
    return candidates[0] if candidates else ""


@functools.lru_cache(maxsize=64)
def _parse_installed_packages(listing: str) -> frozenset[str]:
    """Return the names of the installed packages from words of the form `STATUS:NAME`.

    The result is cached, so that hosts with the same packages share one set in memory.
    """
    words = (word.partition(":") for word in listing.split())
    return frozenset(sys.intern(name) for status, _, name in words if status == "installed")


def parse_listener(value: str) -> ListeningPort:
    """Parse a listener from `ss -ltnp`: its local address and, if run as root, `users:(("name",pid=1,fd=3))`."""
    local, _, users = value.partition(" ")
    address, _, port = local.rpartition(":")
    process = re.search(r'"([^"]*)",pid=(\d+)', users)
    name, pid = (process[1], int(process[2])) if process else ("", 0)
    return ListeningPort(int(port), address.strip("[]"), name, pid)


def _load_per_cpu(value: str) -> float:
    """Return the load per processor, or 0 if it is unknown.

    `value` has the load average and the number of processors, as in `1.50 4`.
    """
    load, _, processors = value.partition(" ")
    return float(load) / int(processors) if processors.isdecimal() and int(processors) else 0.0


def _parse_mount(value: str) -> tuple[str, Mount]:
    """Parse `OPTIONS MOUNT_POINT DIRECTORY`, and return the directory and the mount that contains the directory."""
    options, point, directory = value.split(" ", 2)
    return directory, Mount(point, frozenset(options.split(",")))


def parse_port_probe(value: str) -> tuple[tuple[str, int], str]:
    """Parse the result of an attempt to connect to a port, `ADDRESS PORT RESULT`, into `((address, port), result)`."""
    address, port, result = value.split()
    return (address, int(port)), result


def _parse_proc_socket(value: str) -> ListeningPort:
    """Parse a listening socket from /proc/net/tcp, which has a hexadecimal address and port, and no process."""
    address, _, port = value.rpartition(":")
    return ListeningPort(int(port, 16), address, "", 0)
