"""Where a cluster's Mesos comes from (the inventory's key `distribution`), and which features each kind of Mesos has.

There are three kinds. The "bundled" runtime is mesosctl's own implementation of Mesos and Marathon. The others are
Apache Mesos and its fork Clusterd, which come from OS packages or a tarball, or are already installed. To find out
whether a cluster's Mesos has a feature, call `cluster.can(...)` with a `Capability`.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import field
from enum import Enum, auto
from pathlib import Path
from typing import ClassVar

from mesosctl.settings import formats as form
from mesosctl.settings.fields import REQUIRED, inventory_key, setting
from mesosctl.settings.kinds import Choice, Either, ListOf, one_of
from mesosctl.settings.section import Section, Variants
from mesosctl.support.frozen import frozen

EMPTY_SHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
"""The checksum of an empty file. The documentation's examples use it as a placeholder."""


@frozen()
class Tarball:
    """A tarball of a release to install. The machine that runs mesosctl reads or downloads it for the hosts."""

    location: str = field(
        metadata=inventory_key(
            form.TARBALL, "Path (relative to this file) or http(s) address.", example="release.tar.gz"
        )
    )
    sha256: str = field(metadata=inventory_key(form.SHA256, "Checksum of the tarball.", example=EMPTY_SHA256))

    @property
    def is_remote(self) -> bool:
        """Whether the tarball has to be downloaded."""
        return self.location.startswith(("http://", "https://"))


TARBALL = Section(Tarball)


@frozen()
class MesosTarball:
    """A tarball with a build of Apache Mesos.

    The tarball has the folders that `make install` creates below the prefix: sbin, bin, lib, libexec and so on.
    """

    tarball: str = field(
        metadata=inventory_key(
            form.TARBALL, "Path (relative to this file) or http(s) address.", example="mesos-1.11.0-el9.tar.gz"
        )
    )
    sha256: str = field(metadata=inventory_key(form.SHA256, "Checksum of the tarball.", example=EMPTY_SHA256))

    @property
    def file(self) -> Tarball:
        return Tarball(self.tarball, self.sha256)

    @property
    def version(self) -> str:
        """The file's name without its extension, such as `mesos-1.11.0-el9`. It usually contains the version."""
        name = re.sub(r"\.(tar(\.\w+)?|tgz)$", "", self.tarball.rpartition("/")[2])
        return re.sub(r"[^A-Za-z0-9._-]+", "-", name)

    @property
    def is_clusterd(self) -> bool:
        return "clusterd" in self.version.lower()


@frozen()
class MesosPackages:
    """OS packages of Apache Mesos."""

    packages: tuple[str, ...] = field(
        metadata=inventory_key(
            ListOf(form.PACKAGE, minimum=1, example="mesos"),
            "Names; a version is written mesos=1.11.0-2 for apt, mesos-1.11.0-2.el9 for dnf and yum.",
            example="[mesos=1.11.0-2]",
        )
    )
    repository: str | None = setting(
        None,
        form.REPOSITORY,
        "Address of a repository of yours, for apt followed by suite and components.",
        example="https://mirror.example.com/mesos bookworm main",
    )
    """With None, the packages come from the hosts' own repositories."""
    gpg_key: str | None = setting(
        None,
        form.HTTP_URL,
        "Address of the repository's signing key (text for dnf and yum); without one, the hosts must trust it.",
        example="https://mirror.example.com/mesos/key.asc",
    )

    @property
    def is_clusterd(self) -> bool:
        return any(name.startswith(Clusterd.PACKAGE) for name in self.packages)


@frozen()
class Clusterd(MesosPackages):
    """Clusterd, the maintained fork of Apache Mesos, installed from its maker's packages.

    The operator cannot set the inherited field `repository`. Instead, mesosctl derives the repository for each
    operating system from `mirror`.
    """

    PACKAGE: ClassVar[str] = "aventer-mesos"
    PREFIX: ClassVar[str] = "/usr"

    name: str = setting("clusterd", one_of("clusterd"), "The distribution.", key_default=REQUIRED, example="clusterd")
    mirror: str | None = setting(
        "https://rpm.aventer.biz",
        Either("none", None, form.HTTP_URL),
        "The maker's server, or a copy with its folders Debian, Ubuntu and CentOS. none: the hosts have a source.",
    )
    gpg_key: str | None = setting(
        "https://www.aventer.biz/assets/support_aventer.asc", form.HTTP_URL, "Address of the signing key."
    )
    packages: tuple[str, ...] = setting(
        (),
        ListOf(form.PACKAGE, example="aventer-mesos"),
        "The package with a version. Default: the newest.",
        example="[aventer-mesos=1.11.0-0.9.0.debian12]",
    )

    @property
    def is_clusterd(self) -> bool:
        return True


DISTRIBUTION = Variants(
    Choice({"bundled": "bundled", "preinstalled": "preinstalled", "clusterd": Clusterd()}),
    Section(Clusterd),
    Section(MesosTarball),
    Section(MesosPackages),
)
"""The values that the key `distribution` accepts."""


@frozen(kw_only=True)
class Platform:
    """The platform that the bundled runtime is built for."""

    interpreter: str
    """The real path of the host's Python, e.g. /usr/bin/python3.11."""
    python: tuple[int, int]
    """Python's version, e.g. (3, 11)."""
    architecture: str
    """The architecture, as in `uname -m`."""
    libc: str
    """`glibc 2.36`, or `musl`."""


Libraries = frozenset[tuple[str, str]]
"""The name and the version of each Python package that a build of the runtime contains."""


def parse_libraries(paths: Iterable[str]) -> Libraries:
    """Return the libraries whose metadata folders, such as `idna-3.10.dist-info`, occur in these paths."""
    folders = {part for path in paths for part in path.split("/") if part.endswith(".dist-info")}
    split_names = (folder.removesuffix(".dist-info").rpartition("-") for folder in folders)
    return frozenset((name.lower(), version) for name, _, version in split_names)


@frozen()
class Bundle:
    """A release of Mesos that is ready to be sent to hosts, as a tarball on the machine that runs mesosctl."""

    path: Path
    sha256: str
    version: str = ""
    sources: str = ""
    """For the bundled runtime, a checksum of everything but the libraries. It covers the choice of Python too."""
    libraries: Libraries = frozenset()

    @property
    def name(self) -> str:
        """The name of the release on hosts, such as `0.13.0-1f0c33e9`.

        The name includes the checksum, so that two builds of the same version have different names.
        """
        return f"{self.version}-{self.sha256[:8]}" if self.version else self.sha256[:12]


class MesosKind(Enum):
    """The implementation of the masters and agents that a cluster runs."""

    BUNDLED = "the bundled runtime"
    CLUSTERD = "Clusterd"
    APACHE = "Apache Mesos"


class MarathonKind(Enum):
    """The implementation of Marathon that a cluster runs. The two implementations cannot read each other's data."""

    BUNDLED = "the bundled Marathon"
    APACHE = "Apache's Marathon"


class Capability(Enum):
    """A feature that only some implementations of Mesos or Marathon have."""

    JOBS = auto()
    USERS = auto()
    """User accounts with hashed passwords and access levels, and a separate credential for each agent."""
    SECRETS = auto()
    """Secrets as environment variables of command tasks and pods."""
    SECRET_FILES = auto()
    DOCKER_SECRETS = auto()
    REGISTRY_LOGINS = auto()
    INGRESS = auto()
    NAMES = auto()
    """DNS names and virtual IP addresses for tasks."""
    TRASH = auto()
    """Agents keep destroyed persistent volumes for a while, so that they can be restored."""
    PRIVATE_MOUNTS = auto()
    """What an agent mounts in a sandbox is visible only to the task, and not to the host."""
    DOCKER_EXEC = auto()
    """Agents run commands in Docker tasks, so that `app exec` needs no SSH."""
    DOCKER_RESTART = auto()
    """Docker tasks survive a restart of the Docker engine."""
    HOST_SHUTDOWN = auto()
    """Agents stop their tasks gracefully when their host shuts down."""
    QUICK_DETECTION = auto()
    """Masters can tell a host that has gone silent from an agent that only restarts.

    The masters can therefore replace the tasks of a lost host sooner.
    """
    DOCKER_ON_CGROUP_V2 = auto()
    CONTAINER_PROXY = auto()
    """Agents pass the proxy's variables on to tasks, including those in Docker containers."""
    TASK_LIMITS = auto()
    """The limits in the inventory's section `tasks`."""
    TASK_SEPARATION = auto()
    """An account for each group of apps, private directories and images, and no new privileges for tasks."""
    INPUT_LIMITS = auto()
    """Adjustable limits on the size of what clients send."""
    IPV6 = auto()
    PROMETHEUS_METRICS = auto()
    BROWSER_PROTECTION = auto()
    """The servers refuse requests that come from other sites' web pages."""
    SECURE_WHILE_RUNNING = auto()
    """A running cluster can be secured with passwords and TLS."""
    TWO_PASSWORDS = auto()
    """The old and the new password both work during a rotation."""
    ZOOKEEPER_TLS = auto()
    CLOSE_ZOOKEEPER_ROOT = auto()
    """The cluster works if only Mesos and Marathon may create top-level znodes."""
    REGISTRY_IN_ZOOKEEPER = auto()
    """Masters keep their state in ZooKeeper, so that a backup includes it."""
    CHANGE_PRINCIPAL = auto()
    """A registered framework may reconnect with another principal."""
    RECONFIGURE_AGENTS = auto()
    """An agent keeps its id through any change of its resources and attributes."""
    DOMAINS_OF_AGENTS_ALONE = auto()
    """Agents may have a fault domain (a zone and region) even if the masters have no fault domain."""
    ENDLESS_ABSENCE = auto()
    """Tasks keep running while their agent's process is down, no matter for how long."""
    SET_ASIDE = auto()
    """Masters and agents report stored records that they could not read, and have therefore moved out of the way."""
    TLS_WITHOUT_SETUP = auto()
    """TLS works without the extra settings that Apache Mesos needs.

    The programs use modern ciphers by default. They present no certificate when they act as clients, and executors need
    no certificate.
    """
    EXECUTOR_TOKENS = auto()
    """An agent that issues tokens to executors accepts them without a further flag."""
    ANY_CGROUP_VERSION = auto()
    """Agents work on hosts with cgroup v2 as well as v1."""
    KNOWN_FLAGS = auto()
    """mesosctl knows all flags of the masters, the agents and Marathon, and which of them have no effect."""
    MODULES = auto()
    """Mesos' loadable C++ modules."""
    IMAGES_AND_CNI = auto()
    """Mesos' own image provisioner, and CNI networks."""


_ONLY_IN_APACHE_AND_CLUSTERD = frozenset({Capability.MODULES, Capability.IMAGES_AND_CNI})
_PROVIDED_BY_BUNDLED_MARATHON = frozenset({Capability.JOBS, Capability.SECRETS, Capability.INGRESS})

CAPABILITIES: Mapping[MesosKind | MarathonKind, frozenset[Capability]] = {
    MesosKind.BUNDLED: frozenset(Capability) - _ONLY_IN_APACHE_AND_CLUSTERD - _PROVIDED_BY_BUNDLED_MARATHON,
    MesosKind.CLUSTERD: _ONLY_IN_APACHE_AND_CLUSTERD | {Capability.DOCKER_ON_CGROUP_V2},
    MesosKind.APACHE: _ONLY_IN_APACHE_AND_CLUSTERD,
    MarathonKind.BUNDLED: _PROVIDED_BY_BUNDLED_MARATHON,
    MarathonKind.APACHE: frozenset(),
}
"""The capabilities of each implementation. A cluster has the capabilities of its Mesos plus those of its Marathon.

`Cluster.can` answers only for Mesos, because the inventory's `distribution` decides which Mesos runs. Only the hosts
know which Marathon they run, so the function `detect_marathon_kind` asks their facts. A test checks that the table of
features in docs/distributions.md agrees with this mapping.
"""


def mesos_kind_of(distribution: str | MesosTarball | MesosPackages) -> MesosKind:
    """Return the kind of Mesos that a distribution provides.

    An unknown distribution counts as Apache Mesos, which has the fewest features.
    """
    if distribution == "bundled":
        return MesosKind.BUNDLED
    is_clusterd = not isinstance(distribution, str) and distribution.is_clusterd
    return MesosKind.CLUSTERD if is_clusterd else MesosKind.APACHE
