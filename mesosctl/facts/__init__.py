"""The facts that hosts report. Components receive them and never ask a host (`mesosctl.engine.gather` does)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field

from mesosctl.facts.disks import DiskFacts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.firewall import FirewallFacts
from mesosctl.facts.identity import IdentityFacts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.facts.network import NetworkFacts
from mesosctl.facts.ownership import Occupant, OwnershipFacts
from mesosctl.facts.proxy import ProxyFacts, ProxyFiles
from mesosctl.facts.record import RecordFacts
from mesosctl.facts.root_login import RootLogin
from mesosctl.facts.ssh import SshFacts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.support.expiry import Expiry
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class PackageFacts:
    """The effect on other packages of installing the missing ones. `operations.package_removals` asks for it."""

    removed: tuple[str, ...] = ()
    """Installed packages that would be removed."""
    removed_for: tuple[str, ...] = ()
    """The packages to be installed that exclude or replace them."""
    upgraded: tuple[str, ...] = ()
    """Installed packages that would get a newer version."""
    unforeseen: tuple[str, ...] = ()
    """Packages that cannot be judged, because the host's package lists do not have them."""


@frozen()
class ListeningPort:
    """A listening TCP port. `process` and `pid` are "" and 0 if unknown."""

    port: int
    address: str
    process: str
    pid: int


@frozen()
class Mount:
    """A mounted file system."""

    point: str
    options: frozenset[str]


@frozen(kw_only=True)
class Facts:
    """The facts of one host. Those in `extras` are gathered only on demand."""

    os_id: str
    """ID of os-release: debian, ubuntu, rocky…"""
    os_version: str
    """VERSION_ID of os-release: 12, 22.04, 9.3…"""
    os_codename: str = ""
    family: str
    """`debian`, `redhat`, or "" for neither."""
    package_manager: str
    """`apt`, `dnf`, `yum`, or ""."""
    init: str
    """`systemd`, or `script` if systemd is not the init."""
    architecture: str = "x86_64"
    kernel: str = ""
    hostname: str = ""
    selinux: str = "absent"
    """`absent`, `disabled`, `permissive` or `enforcing`, as the kernel has it now."""
    selinux_config: str = ""
    """SELINUX= of /etc/selinux/config, "" without such a file."""
    cpus: int = 1
    memory_mb: int = 0
    disk_free_mb: Mapping[str, int] = field(default_factory=dict)
    """Free space at /, /var and /usr."""
    mounts: Mapping[str, Mount] = field(default_factory=dict)
    """The file systems of the directories that mesosctl and the services write to, by directory."""
    sudo_logs_input: bool = False
    """sudo records what the login sends to root's programs."""
    clock: float = 0.0
    """Seconds that the host's clock is ahead of the control machine's, at least."""
    clock_uncertainty: float = 0.0
    """By how many seconds it may be further ahead: the time between the question and the host's answer."""
    load_per_cpu: float = 0.0
    """The load average of the last minute, divided by the number of processors. Only the preflight check asks."""
    time_synchronised: bool | None = None
    """None if unknown."""
    pythons: tuple[tuple[str, str], ...] = ()
    """Real path and version of each python3 on PATH, the one called just so first."""
    offered_python: str = ""
    """The package of Python that the run's bundle contains, if the system has several."""
    missing_programs: frozenset[str] = frozenset()
    """Those of `tasks.packages.tools.PROGRAMS` that are not installed."""
    needrestart: bool = False
    """needrestart is installed, which restarts services after their libraries were upgraded."""
    hardening: frozenset[str] = frozenset()
    """`fips` and `fapolicyd`, if they are on."""
    libc: str = ""
    """`glibc 2.36`, `musl`, or "" if unknown."""
    java: str = ""
    """Version of the java on PATH, "" when there is none."""
    docker: str = ""
    cgroup: str = ""
    """`v1`, `v2`, `hybrid` or ""."""
    memory_cgroup: bool = True
    """False if the cgroup controller for memory is missing or read-only."""
    clusterd: bool = False
    """The package of Clusterd is installed."""
    homes: Mapping[str, str] = field(default_factory=dict)
    """Home directories by user name."""
    groups: Mapping[str, str] = field(default_factory=dict)
    """Login group by user name; one that is missing is called as the user."""
    listeners: tuple[ListeningPort, ...] = ()
    names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Addresses of the cluster's names as this host resolves them, none if it cannot."""
    port_probes: Mapping[tuple[str, int], str] = field(default_factory=dict)
    """The results of connections to other hosts' (address, port): `open`, `refused`, `silent` (no answer in time) or
    `unreachable`."""
    sources: Mapping[str, str] = field(default_factory=dict)
    """Addresses of package sources with their download errors, "" if there is none."""
    unoffered_packages: tuple[str, ...] = ()
    """Those that none of the host's repositories has: from EPEL, or a pattern for the modules of its kernel."""
    time_service: str = ""
    """The unit of the time service and its state, e.g. `chronyd active`, "" if none is installed."""
    certificates: tuple[Expiry, ...] = ()
    replaced_python: str = ""
    """The interpreter of the installed runtime, if it no longer works."""
    cloud_init_hosts: bool = False
    """cloud-init rewrites /etc/hosts at every boot."""
    container: bool = False
    """The host is a container: its clock is that of the machine that it runs on."""
    lock: str = ""
    """The lock that a run holds or left: `RUN MACHINE EXPIRY PID OWNER`, see resources/lock.sh."""
    docker_unit_files: tuple[str, ...] = ()
    """/etc/sysconfig/docker, if docker.service reads that file and it sets a proxy."""
    files: Mapping[str, str] = field(default_factory=dict)
    """Present content of the files that a component merges into (Maven's settings.xml)."""
    installed_packages: frozenset[str] = frozenset()
    """Names of OS packages that are known to be installed. Empty until mesosctl has enabled a service there."""
    uploads: frozenset[str] = frozenset()
    """SHA-256 of the archives that are on the host already."""
    releases: frozenset[tuple[str, str]] = frozenset()
    """Path and SHA-256 of the archives that are unpacked already."""
    upgrading: bool = False
    """An upgrade has begun, and has not reached all hosts yet."""
    can_roll_back: bool = False
    """It keeps the version from before an upgrade."""
    enabled: frozenset[str] = frozenset()
    """The services that mesosctl has enabled, whatever the host's roles are now."""
    started: frozenset[str] = frozenset()
    """Those that it has started, even if they were stopped since."""
    running: frozenset[str] = frozenset()
    """Those of the enabled ones that run now, as systemd says."""
    has_proxy_ca: bool = False
    """mesosctl has put an authority of a proxy into the trust store."""
    offline: bool = False
    """It was installed from a bundle, because it reaches no package source."""
    disks: Mapping[str, DiskFacts] = field(default_factory=dict)
    """The declared data disks of an agent, and its work_dir, by path."""
    docker_engine: DockerFacts = field(default_factory=DockerFacts)
    firewall: FirewallFacts = field(default_factory=FirewallFacts)
    network: NetworkFacts = field(default_factory=NetworkFacts)
    ownership: OwnershipFacts = field(default_factory=OwnershipFacts)
    occupants: tuple[Occupant, ...] = ()
    """What is in the places that `bootstrap` would take, and is not ours."""
    proxy: ProxyFacts = field(default_factory=ProxyFacts)
    root_login: RootLogin = field(default_factory=RootLogin)
    proxy_files: ProxyFiles = field(default_factory=ProxyFiles)
    ssh: SshFacts = field(default_factory=SshFacts)
    packages: PackageFacts = field(default_factory=PackageFacts)
    zookeeper: ZooKeeperFacts = field(default_factory=ZooKeeperFacts)
    mesos: MesosFacts = field(default_factory=MesosFacts)
    identity: IdentityFacts = field(default_factory=IdentityFacts)
    record: RecordFacts = field(default_factory=RecordFacts)

    @property
    def python(self) -> str:
        """Version of python3, "" if there is none."""
        return self.pythons[0][1] if self.pythons else ""


def assumed(family: str) -> Facts:
    """Facts of an ordinary host of a family (`debian` or `redhat`), for rendering without hosts."""
    if family == "redhat":
        return Facts(
            os_id="rocky",
            os_version="9",
            family="redhat",
            package_manager="dnf",
            init="systemd",
            selinux="enforcing",
            selinux_config="enforcing",
            pythons=(("/usr/bin/python3.9", "3.9.18"),),
            libc="glibc 2.34",
            docker_unit_files=("/etc/sysconfig/docker",),
            homes={"root": "/root"},
        )
    return Facts(
        os_id="debian",
        os_version="12",
        os_codename="bookworm",
        family="debian",
        package_manager="apt",
        init="systemd",
        pythons=(("/usr/bin/python3.11", "3.11.2"),),
        libc="glibc 2.36",
        homes={"root": "/root"},
    )
