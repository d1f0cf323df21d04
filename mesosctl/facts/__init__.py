"""Defines `Facts`: what a host reports about itself before mesosctl plans any change to the host.

`mesosctl.engine.gather` runs the shell scripts of this package on each host, and the package's Python modules parse the
output. The code in `mesosctl.tasks` then decides from the facts what a host must have installed. That code never
queries a host itself.
"""

from collections.abc import Mapping
from dataclasses import field

from mesosctl.facts.disks import DiskFacts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.docker_start import DockerStartFacts
from mesosctl.facts.firewall import FirewallFacts
from mesosctl.facts.identity import IdentityFacts
from mesosctl.facts.java import JavaFacts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.facts.network import NetworkFacts
from mesosctl.facts.ownership import Occupant, OwnershipFacts
from mesosctl.facts.package_sources import SourceFacts
from mesosctl.facts.proxy import ProxyFacts, ProxyFiles
from mesosctl.facts.proxy_overrides import OverrideFacts
from mesosctl.facts.record import RecordFacts
from mesosctl.facts.root_login import RootLogin
from mesosctl.facts.runtime import InstalledRuntime
from mesosctl.facts.ssh import SshFacts
from mesosctl.facts.tls import TlsFacts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model.user_account import USUAL_ROOT, UserAccount
from mesosctl.support.expiry import Expiry
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class PackageFacts:
    """How installing the missing packages would affect other packages. These facts are gathered only on demand."""

    removed: tuple[str, ...] = ()
    """Installed packages that would be removed."""
    removed_for: tuple[str, ...] = ()
    """The new packages that cause those removals, by conflicting with or replacing an installed package."""
    upgraded: tuple[str, ...] = ()
    """Installed packages that would get a newer version."""
    unforeseen: tuple[str, ...] = ()
    """New packages whose effect cannot be predicted, because the package manager's index does not list them."""
    held: tuple[str, ...] = ()
    """Packages that the installation must change, but that the site has put on hold with `apt-mark`."""
    unmet_dependency: str = ""
    """The package manager's first complaint about a package that it cannot install with its present lists."""
    replaced_files: tuple[tuple[str, str], ...] = ()
    """The name and a file of each service that the site has set up by hand, and that a package would replace."""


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
    """The facts of one host: what it reports about itself before anything is planned.

    Some fields are costly, and are gathered only on demand. `extras.py` lists them. Using such a field when it has not
    been gathered raises an error.
    """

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
    """`systemd`, or `script` if the host has another init system."""
    architecture: str = "x86_64"
    kernel: str = ""
    hostname: str = ""
    selinux: str = "absent"
    """The current SELinux mode: `absent`, `disabled`, `permissive` or `enforcing`."""
    selinux_config: str = ""
    """SELINUX= of /etc/selinux/config, "" without such a file."""
    memory_mb: int = 0
    disk_free_mb: Mapping[str, int] = field(default_factory=dict)
    """Free space at /, /var and /usr."""
    mounts: Mapping[str, Mount] = field(default_factory=dict)
    """For each directory that mesosctl or the services write to, the file system that holds it."""
    sudo_logs_input: bool = False
    """Whether sudo logs the standard input of the commands that it runs for the SSH user."""
    clock: float = 0.0
    """How far the host's clock is ahead of the machine that runs mesosctl, in seconds. This is a lower bound."""
    clock_uncertainty: float = 0.0
    """The true clock difference is at most `clock + clock_uncertainty`. This is how long the host took to answer."""
    load_per_cpu: float = 0.0
    """The load average of the last minute, divided by the number of processors. Only `mesosctl check` gathers it."""
    time_synchronised: bool | None = None
    """None if unknown."""
    pythons: tuple[tuple[str, str], ...] = ()
    """The real path and the version of each complete Python 3 on PATH. The command `python3` comes first."""
    offered_python: str = ""
    """The Python package to install, if the operating system has several to choose from.

    This is only used for installations from an offline bundle, which is an archive of packages for hosts without
    internet access.
    """
    missing_programs: frozenset[str] = frozenset()
    """The helper programs that mesosctl needs (`tasks.packages.tools.PROGRAMS`) and that are not installed."""
    needrestart: bool = False
    """Whether needrestart is installed, which restarts services after their libraries were upgraded."""
    site_limits: Mapping[str, str] = field(default_factory=dict)
    """For `nofile` and `nproc`, the file in which the site had set that limit for logins before mesosctl came."""
    hardening: frozenset[str] = frozenset()
    """The hardening features that are turned on. The possible names are `fips` and `fapolicyd`."""
    libc: str = ""
    """`glibc 2.36`, `musl`, or "" if unknown."""
    java: JavaFacts = field(default_factory=JavaFacts)
    docker: str = ""
    """Version of the `docker` command of an agent whose engine has not answered, otherwise ""."""
    cgroup: str = ""
    """`v1`, `v2`, `hybrid` or ""."""
    memory_cgroup: bool = True
    """False if the cgroup controller for memory is missing or read-only."""
    clusterd: bool = False
    """Whether the package of Clusterd, a fork of Apache Mesos, is installed."""
    accounts: Mapping[str, UserAccount] = field(default_factory=lambda: {"root": USUAL_ROOT})
    """By name, the accounts of root, of the SSH user and of `proxy.users`. Those that the host lacks are left out."""
    listeners: tuple[ListeningPort, ...] = ()
    names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """For the name of each host in the cluster, the addresses to which this host resolves the name.

    The tuple is empty if the name does not resolve.
    """
    port_probes: Mapping[tuple[str, int], str] = field(default_factory=dict)
    """The result of connecting to each (address, port) on other hosts.

    It is `open`, `refused`, `silent` (no answer in time) or `unreachable`.
    """
    sources: SourceFacts = field(default_factory=SourceFacts)
    time_service: str = ""
    """The unit of the time service and its state, e.g. `chronyd active`, "" if none is installed."""
    certificates: tuple[Expiry, ...] = ()
    """The expiry times of the certificates that mesosctl has installed on the host."""
    replaced_python: str = ""
    """The path of a Python interpreter that no longer works, although mesosctl's Mesos was installed for it.

    mesosctl's implementation of Mesos is written in Python. The value is normally "".
    """
    cloud_init_hosts: bool = False
    """Whether cloud-init rewrites /etc/hosts at every boot."""
    container: bool = False
    """Whether the host is a container, and so uses the clock of the machine that it runs on."""
    lock: str = ""
    """The content of the host's lock, which keeps two mesosctl commands from changing the host at once.

    The value is "" if the host is not locked. A killed command may have left its lock behind. The format is `RUN
    MACHINE EXPIRY PID OWNER` (see resources/lock.sh).
    """
    docker_unit_files: tuple[str, ...] = ()
    """The environment files of docker.service that set a proxy. Only /etc/sysconfig/docker is looked for."""
    files: Mapping[str, str] = field(default_factory=dict)
    """By path, the content of the files into which mesosctl merges its settings, such as Maven's settings.xml.

    The host's backup of such a file has the key `original PATH`.
    """
    installed_packages: frozenset[str] = frozenset()
    """Names of OS packages that are known to be installed.

    The packages are only listed on hosts where mesosctl has already enabled a service. On other hosts the set is empty.
    """
    uploads: frozenset[str] = frozenset()
    """The SHA-256 of each archive that mesosctl has already uploaded to the host."""
    releases: frozenset[tuple[str, str]] = frozenset()
    """The path and the SHA-256 of each archive that mesosctl has already unpacked on the host."""
    incomplete_releases: frozenset[str] = frozenset()
    """The paths of the unpacked runtimes that lack a file."""
    runtimes: Mapping[str, InstalledRuntime] = field(default_factory=dict)
    """The builds in use, by the path of the symlink that points to each."""
    upgrading: bool = False
    """Whether `mesosctl upgrade` has begun, and has not reached all hosts yet."""
    enabled: frozenset[str] = frozenset()
    """The services that mesosctl has enabled, including services that the inventory no longer assigns to the host."""
    started: frozenset[str] = frozenset()
    """The services that mesosctl has started, even if they were stopped since."""
    running: frozenset[str] = frozenset()
    """The enabled services that are running now, according to systemd."""
    has_proxy_ca: bool = False
    """Whether mesosctl has added a proxy's CA certificate to the trust store."""
    offline: bool = False
    """Whether the host was installed from an offline bundle, because it reaches no package source."""
    disks: Mapping[str, DiskFacts] = field(default_factory=dict)
    """By path, the data disks that the inventory declares for an agent, and the agent's work_dir."""
    docker_engine: DockerFacts = field(default_factory=DockerFacts)
    docker_start: DockerStartFacts = field(default_factory=DockerStartFacts)
    firewall: FirewallFacts = field(default_factory=FirewallFacts)
    network: NetworkFacts = field(default_factory=NetworkFacts)
    ownership: OwnershipFacts = field(default_factory=OwnershipFacts)
    """Which files and ports on the host belong to mesosctl."""
    occupants: tuple[Occupant, ...] = ()
    """The files, directories and listening processes of other programs that would obstruct an installation."""
    proxy: ProxyFacts = field(default_factory=ProxyFacts)
    """The results of test requests through the inventory's HTTP proxy."""
    root_login: RootLogin = field(default_factory=RootLogin)
    """sshd's settings for a login as root."""
    proxy_files: ProxyFiles = field(default_factory=ProxyFiles)
    """The proxy settings that are in the host's files now."""
    proxy_overrides: OverrideFacts = field(default_factory=OverrideFacts)
    """The files whose proxy settings may win over mesosctl's."""
    ssh: SshFacts = field(default_factory=SshFacts)
    packages: PackageFacts = field(default_factory=PackageFacts)
    zookeeper: ZooKeeperFacts = field(default_factory=ZooKeeperFacts)
    mesos: MesosFacts = field(default_factory=MesosFacts)
    identity: IdentityFacts = field(default_factory=IdentityFacts)
    """Which cluster the host belongs to."""
    tls: TlsFacts = field(default_factory=TlsFacts)
    record: RecordFacts = field(default_factory=RecordFacts)
    """The host's copies of the cluster's member list, passwords and certificates."""

    @property
    def is_new_host(self) -> bool:
        """Whether mesosctl has not enabled any service on the host yet."""
        return not self.enabled

    @property
    def python(self) -> str:
        """Version of python3, "" if there is none."""
        if not self.pythons:
            return ""
        _, version = self.pythons[0]
        return version

    def has_complete_release(self, path: str, sha256: str) -> bool:
        """Return whether this archive is unpacked at `path`, and none of its files is missing."""
        return (path, sha256) in self.releases and path not in self.incomplete_releases


def make_typical_facts(family: str) -> Facts:
    """Return the facts of a typical host of a family (`debian` or `redhat`), to render files without a real host."""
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
    )
