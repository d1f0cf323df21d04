"""The validated model of a cluster: what the inventory declares, complete and immutable.

`mesosctl.inventory.load` makes a `Cluster`; everything after it (tasks, engine, transport) only reads it. All defaults
are filled in here, so that two readers cannot disagree. The field names of these classes are the keys of the inventory.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from enum import IntEnum, StrEnum
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, TypeVar

from mesosctl.errors import InventoryError
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import (
    CAPABILITIES,
    Bundle,
    Capability,
    MesosKind,
    MesosPackages,
    MesosTarball,
    Platform,
    Tarball,
    mesos_kind_of,
)
from mesosctl.model.origins import Origins
from mesosctl.model.places import Place, PlaceKind
from mesosctl.model.secret_keys import SecretKeys
from mesosctl.model.users import Users
from mesosctl.model.vault import Vault
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracketed

if TYPE_CHECKING:
    from mesosctl.model.record import Record

Settings = TypeVar("Settings")

MOVING = "moving"
"""The value of `secure` while a running cluster is secured."""
NOTHING: Mapping[str, str] = MappingProxyType({})


def _nothing() -> Mapping[str, str]:
    """A default must be hashable for `dataclass`, which a mapping proxy is not before Python 3.12."""
    return NOTHING


class Role(StrEnum):
    """A host's role in the cluster. The guide's word `slave` is accepted for `agent`."""

    ZOOKEEPER = "zookeeper"
    MASTER = "master"
    AGENT = "agent"
    MARATHON = "marathon"
    MONITORING = "monitoring"
    INGRESS = "ingress"
    NAMES = "names"
    """Not given to a host: every agent has it if the inventory enables names."""


GIVEN_ROLES = tuple(role for role in Role if role is not Role.NAMES)
"""Those that `Host.roles` can have."""


class FirewallMode(StrEnum):
    MANAGED = "managed"
    """The cluster's ports are opened where firewalld or ufw is active."""
    UNMANAGED = "unmanaged"


class SelinuxMode(StrEnum):
    ENFORCING = "enforcing"
    PERMISSIVE = "permissive"
    DISABLED = "disabled"
    UNMANAGED = "unmanaged"
    """Leave SELinux as it is."""


@frozen()
class Secret:
    """A value that must not be shown. Its text form is its reference, never its value.

    `reference` is `env:NAME`, `file:PATH` or `literal` (written in the inventory itself, which causes a warning).
    """

    reference: str
    value: str | None = field(repr=False)

    def reveal(self) -> str:
        """The secret's value. Raises InventoryError if the reference could not be resolved."""
        if self.value is None:
            raise InventoryError(f"secret {self.reference} has no value", fix="set the variable or create the file")
        return self.value

    def __str__(self) -> str:
        return f"<secret {self.reference}>"


@frozen(kw_only=True)
class Ssh:
    """How to reach a host, and to become root there."""

    address: str | None = None
    """`host[:port]` at which the control machine reaches sshd; None: the host's `entry`, and `port`."""
    user: str = "root"
    port: int = 22
    key: Path | None = None
    """Private key file; None: the SSH agent, the cluster's own key, then the user's default keys."""
    passphrase: Secret | None = None
    password: Secret | None = None
    """Login password, used when no key is accepted."""
    jump: str | None = None
    """`[user@]host[:port]` of a bastion, or a comma-separated chain of them; host keys are verified there too."""
    sudo: bool = False
    """Become root with sudo. Needed when `user` is not root."""
    sudo_password: Secret | None = None
    config: Path | None = None
    """An OpenSSH client configuration whose aliases apply; None: ~/.ssh/config where it exists."""
    connect_timeout: float = 10.0
    """Seconds."""


class DiskType(StrEnum):
    PATH = "path"
    """A directory that several volumes share."""
    MOUNT = "mount"
    """A file system that one volume gets whole."""


@frozen(kw_only=True)
class Disk:
    """A place for an agent's persistent volumes outside its work_dir."""

    path: str
    type: DiskType
    size: int | None = None
    """Megabytes. None: those of the file system."""


@frozen(kw_only=True)
class Host:
    """A machine. The operator calls it `name` and lists it as `entry`. The other hosts connect to `address`."""

    name: str
    address: str
    roles: frozenset[Role]
    place: Place | None = None
    """None if `address` is the entry."""
    ssh: Ssh = Ssh()
    host_keys: tuple[str, ...] = ()
    """Public host keys pinned in the inventory or stored by `hosts trust`: `ssh-ed25519 AAAA…`."""
    has_pinned_keys: bool = False
    """Whether `host_keys` come from the inventory."""
    zookeeper_id: int | None = None
    """`myid`, 1-255. Set for every host with the role zookeeper, None otherwise."""
    attributes: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Agent attributes, merged over `mesos.agent.attributes`."""
    resources: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Agent resources in Mesos' own notation, e.g. {"cpus": "4", "ports": "[31000-32000]"}; merged likewise."""
    flags: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Flags of its agent; merged likewise."""
    work_dir: str | None = None
    """None: that of `mesos.agent`, as for the next two. `Cluster.agent` has the settings in effect."""
    containerizers: tuple[str, ...] | None = None
    disks: tuple[Disk, ...] | None = None
    zone: str | None = None
    region: str | None = None
    origins: Mapping[tuple[str, ...], tuple[str, ...]] = field(default_factory=dict, compare=False)
    """For each of these settings that the host has, the key of the inventory that gives it."""
    certificate: str = ""
    """For TLS of Mesos, as PEM; "" without TLS."""
    key: Secret | None = None
    with_names: bool = False
    """Whether the cluster has names."""
    left_out: frozenset[Role] = frozenset()
    """Roles that it would have by default, but that its system does not support."""
    learned_ssh_port: int | None = None
    """The port of its sshd, if that is not `ssh.port`: ~/.ssh/config names another, or `ssh.port` is forwarded."""

    @property
    def sshd_port(self) -> int:
        """The port at which the other hosts reach its sshd."""
        return self.learned_ssh_port or self.ssh.port

    @property
    def entry(self) -> str:
        """Its name or address in the inventory. SSH connects to it unless `ssh.address` is set."""
        return self.place.entry if self.place else self.address

    @property
    def ip(self) -> str:
        """The IP address behind `address`. It is a name only for a host that nobody has reached or resolved."""
        return self.place.ip if self.place else self.address

    @property
    def aliases(self) -> tuple[str, ...]:
        """Everything by which people and programs may refer to it."""
        return tuple(dict.fromkeys((self.name, self.address, self.entry)))

    @property
    def names_in_cluster(self) -> tuple[str, ...]:
        """Those of its `aliases` that the other hosts may use. Another way in for SSH changes nothing for them."""
        is_resolved = self.place is not None and self.place.kind is PlaceKind.RESOLVED
        return self.aliases if is_resolved else tuple(dict.fromkeys((self.name, self.address)))

    def has(self, role: Role) -> bool:
        if role is Role.NAMES:
            return self.with_names and Role.AGENT in self.roles and role not in self.left_out
        return role in self.roles

    def origin(self, *setting: str) -> tuple[str, ...]:
        """The key of the inventory from which its agent has a setting, such as `"flags", "isolation"`."""
        return self.origins.get(setting, ("mesos", "agent", *setting))

    @property
    def is_server(self) -> bool:
        """Whether it runs ZooKeeper, a master or Marathon, and so has secrets that are valid in the whole cluster."""
        return bool(self.roles & {Role.ZOOKEEPER, Role.MASTER, Role.MARATHON})


@frozen()
class ProxyUrl:
    """A proxy's address without credentials."""

    scheme: str
    host: str
    port: int

    def __str__(self) -> str:
        host = bracketed(self.host)
        return f"{self.scheme}://{host}:{self.port}/"


@frozen(kw_only=True)
class NoProxy:
    """Addresses that are reached without the proxy. Rendered for each tool as far as it can express them."""

    hosts: tuple[str, ...] = ("localhost", "127.0.0.1")
    """Exact names and addresses."""
    domains: tuple[str, ...] = ()
    """Domains with all below them, stored without a leading dot."""
    cidrs: tuple[str, ...] = ()
    """Networks such as 10.0.0.0/8."""
    nodes: bool = True
    """Add the name and address of every host of the cluster."""


@frozen(kw_only=True)
class ProxyTools:
    """The tools that are configured for the proxy. Settings of one that is switched off are removed."""

    profile: bool = True
    wget: bool = True
    docker: bool = True
    maven: bool = True
    git: bool = True
    packages: bool = True
    """apt, dnf or yum."""
    sudo: bool = True
    containers: bool = False
    """Docker tasks."""


@frozen(kw_only=True)
class Proxy:
    http: ProxyUrl | None = None
    https: ProxyUrl | None = None
    ftp: ProxyUrl | None = None
    username: str | None = None
    password: Secret | None = None
    ca: str | None = None
    """The certificates with which the proxy intercepts TLS, as PEM."""
    no_proxy: NoProxy = NoProxy()
    tools: ProxyTools = ProxyTools()
    users: tuple[str, ...] = ("root",)
    """The users whose own files (~/.wgetrc, ~/.m2/settings.xml) are written."""

    @property
    def configured(self) -> bool:
        return bool(self.http or self.https or self.ftp)

    @property
    def authorities(self) -> tuple[str, ...]:
        """Each certificate of `ca`."""
        return tuple(f"-----BEGIN{rest}" for rest in (self.ca or "").split("-----BEGIN")[1:])

    @property
    def servers(self) -> tuple[str, ...]:
        """The names or addresses of the proxies."""
        return tuple(url.host for url in (self.http, self.https, self.ftp) if url)


@frozen(kw_only=True)
class RegistryLogin:
    username: str
    password: Secret


@frozen(kw_only=True)
class DockerSettings:
    source: str = "auto"
    """`os` (docker.io of Debian and Ubuntu), `docker` (Docker's own repository), `none`, or `auto`: os on the Debian
    family, docker on the RHEL family, whose own repositories have no engine. Installed on agents."""
    repository: str = "https://download.docker.com"
    """Docker's repository or a mirror of it."""
    rpm_folder: str = "auto"
    """The folder of that repository for RHEL and its rebuilds: `rhel`, `centos`, or `auto` to choose for each host."""
    channel: str = "stable"
    gpg_key: str | None = None
    """Address of the repository's signing key; None: the one below `repository`."""
    logins: Mapping[str, RegistryLogin] = field(default_factory=lambda: MappingProxyType({}), hash=False)
    """By the registry's host, with its port if images name one."""
    mirrors: tuple[str, ...] = ()
    """Addresses of registries that are asked for the images of Docker Hub first."""
    authorities: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """The certificates that verify a registry, as PEM. Its key is as in `logins`."""
    live_restore: bool | None = None
    """Containers survive any restart of the engine."""


@frozen(kw_only=True)
class Java:
    package: str = "auto"
    """OS package with a Java runtime; `auto`: the family's headless default; `none`: the operator brings it."""


@frozen(kw_only=True)
class Limits:
    nofile: int = 65536
    nproc: int = 32768


@frozen(kw_only=True)
class TaskLimits:
    """What the bundled agents do so that tasks cannot exhaust a host. The defaults limit nothing."""

    enforce_mem: bool | None = None
    enforce_cpus: bool | None = None
    limit_swap: bool | None = None
    log_size: str | None = None
    """A size of Mesos."""
    log_files: int = 5
    image_retention: str | None = None
    """A duration of Mesos."""
    process_limit: int | None = None
    check_ports: bool | None = None


@frozen(kw_only=True)
class Names:
    enabled: bool = False
    network: str = "198.19.240.0/20"
    """From the range for benchmarks (RFC 2544), which is not routed. The upper half is for VIPs."""
    data_dir: str = "/var/lib/mesos-names"


@frozen(kw_only=True)
class Time:
    max_skew: float = 2.0
    """Seconds that a host's clock may differ from the median of all."""


@frozen(kw_only=True)
class Autopurge:
    interval: int = 24
    """Hours between purges of old snapshots; 0 switches purging off."""
    retain: int = 3
    """Snapshots kept, at least 3."""


@frozen()
class Credentials:
    """A principal of ZooKeeper's digest scheme, carried in zk:// URLs."""

    username: str
    password: Secret


class TlsPhase(IntEnum):
    """How far ZooKeeper's servers use TLS among themselves. Clients can use it from `ACCEPTED` on."""

    OFF = 0
    ACCEPTED = 1
    """They accept both kinds of connections, and open plain ones."""
    USED = 2
    """They accept both kinds, and open encrypted ones."""
    REQUIRED = 3


@frozen(kw_only=True)
class Zookeeper:
    tarball: Tarball | None = None
    """Install from this Apache ZooKeeper release; None: from the OS package, or the pinned release if there is none."""
    mirror: str = "https://archive.apache.org/dist/zookeeper"
    """Where the pinned release comes from. Apache's other servers drop a release when the next one appears."""
    client_port: int = 2181
    peer_port: int = 2888
    """Followers connect to the leader here. The guide writes 2333."""
    election_port: int = 3888
    """The guide writes 3222."""
    data_dir: str = "/var/lib/zookeeper"
    data_log_dir: str | None = None
    """Directory of the transaction log; None: `data_dir`."""
    log_dir: str = "/var/log/zookeeper"
    user: str = "zookeeper"
    heap: int = 512
    """Megabytes for the Java heap."""
    tick_time: int = 2000
    """Milliseconds."""
    init_limit: int = 10
    """Ticks."""
    sync_limit: int = 5
    """Ticks."""
    max_client_connections: int = 60
    admin_port: int | None = None
    """Port of the admin server; None: switched off. ZooKeeper's own default, 8080, is Marathon's port."""
    commands: tuple[str, ...] = ("srvr", "ruok", "mntr")
    """Four-letter commands that are enabled."""
    autopurge: Autopurge = Autopurge()
    credentials: Credentials | None = None
    other_logins: tuple[Credentials, ...] = ()
    """Those that own the data of Mesos and Marathon beside `credentials`, while its password is being replaced."""
    tls: bool = True
    """Whether a secured cluster encrypts the connections to and among the servers."""
    tls_phase: TlsPhase | None = None
    """Set by a run that finds the servers in another phase than the declared one."""
    settings: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Further lines of zoo.cfg."""


@frozen(kw_only=True)
class MesosMaster:
    port: int = 5050
    work_dir: str = "/var/lib/mesos"
    flags: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Further flags of mesos-master, without dashes."""
    limits: Mapping[str, int] = field(default_factory=lambda: MappingProxyType({}), hash=False)


@frozen(kw_only=True)
class MesosAgent:
    port: int = 5051
    work_dir: str = "/var/lib/mesos/agent"
    """The guide's /var/run/mesos is emptied by a reboot, and with it what the agent needs to recover its tasks."""
    containerizers: tuple[str, ...] = ("docker", "mesos")
    attributes: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    resources: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    flags: Mapping[str, str] = field(default_factory=_nothing, hash=False)
    """Further flags of mesos-agent, without dashes."""
    disks: tuple[Disk, ...] = ()


@frozen(kw_only=True)
class Authentication:
    """Credentials that Mesos requires. Without them, everybody may do everything."""

    credentials: Mapping[str, Secret] = field(hash=False)
    """Secrets by principal."""
    agents: str | None = None
    """The principal that agents show to masters; None: they need none."""
    marathon: str | None = None
    """The principal that Marathon registers with; None: it shows none."""
    frameworks: bool = True
    """Frameworks need a credential."""
    operators: str = "changes"
    """Requests of people and tools that need a credential: `none`, `changes`, or `all`."""
    acls: str | None = None
    """Access control lists: JSON."""


@frozen(kw_only=True)
class Tls:
    """TLS of masters and agents. Each host has its own certificate and key: `Host.certificate`, `Host.key`."""

    certificate: str
    """Path on the control machine, with `{host}` for the host's name."""
    key: str
    ca: str | None = None
    """Certificates, as PEM, by which servers are verified; None: they are not."""


@frozen(kw_only=True)
class Mesos:
    prefix: str = "/usr/local"
    cluster: str = ""
    """Name shown by the master; the loader fills in the name of the cluster."""
    log_dir: str = "/var/log/mesos"
    zk_path: str = "/mesos"
    quorum: int = 1
    """Masters that must agree; the loader fills in the majority of the masters."""
    quick_detection: bool | None = None
    """The bundled masters notice a lost host sooner than Apache's timers do."""
    master: MesosMaster = MesosMaster()
    agent: MesosAgent = MesosAgent()
    authentication: Authentication | None = None
    tls: Tls | None = None


@frozen(kw_only=True)
class MarathonSettings:
    home: str = "/usr/local/marathon"
    port: int = 8080
    zk_path: str = "/marathon"
    native_library: str | None = None
    """The guide's MESOS_NATIVE_JAVA_LIBRARY; None: the one below `mesos.prefix`."""
    secrets: bool = False
    limits: Mapping[str, int] = field(default_factory=lambda: MappingProxyType({}), hash=False)
    flags: Mapping[str, str] = field(default_factory=_nothing, hash=False)

    @property
    def keystore(self) -> str:
        """The path of the certificate of a secured cluster's Marathon."""
        return f"{self.home}/conf/keystore.p12"

    @property
    def https_only(self) -> bool:
        return "disable_http" in self.flags

    @property
    def client_port(self) -> int:
        """The port of its API and page: `port`, or Marathon's `https_port` if it speaks HTTPS only."""
        return int(self.flags.get("https_port", "8443")) if self.https_only else self.port


@frozen(kw_only=True)
class Hardening:
    """Restrictions that could break the apps, scripts or dashboards of an existing cluster, so they are opt-in."""

    admin_credentials: tuple[str, ...] | None = None
    """The principals of `mesos.authentication.credentials` that are administrators; None: all of them."""
    protect_zookeeper_root: bool = False
    restrict_node_key: bool = False
    task_user: str | None = None
    """The account of commands and pods that name none; None: root."""
    group_users: bool = False
    protect_monitoring: bool = False
    no_new_privileges: bool | None = None
    private_directories: bool | None = None
    private_images: bool | None = None


@frozen(kw_only=True)
class SharedLogin:
    """How far a cluster has left behind the credential that all agents shared in earlier releases."""

    accepted: bool | None = None
    """Whether masters accept it; None: each of them as it does now."""
    agents: frozenset[str] = frozenset()
    """The hosts that have to use it for now."""


NODE_KEY = ".ssh/id_ed25519_mesosctl"
"""The private half of the nodes' key on a master, below root's home."""
SCRIPTS_SSH_CONFIG = ".ssh/config_mesosctl"
"""The client configuration of the start scripts, next to it."""


@frozen(kw_only=True)
class Keys:
    """The cluster's SSH keys, created by `keys push`. Empty strings if there are none."""

    operator_public: str = ""
    """Public half of the key with which the control machine logs in."""
    node_public: str = ""
    """Public half of the key with which the masters reach all nodes (the guide's start scripts use ssh)."""
    node_private: Secret | None = None
    replaced: str = ""
    """Public halves that this control machine has replaced or revoked, one a line: no host may accept them any more."""
    leaves_node_key: bool = False
    """No master could tell this machine the nodes' key, so hosts keep what they have of it. Set by a run."""
    colleagues: tuple[str, ...] = ()
    """The operators' keys that open the servers. A new host gets them too. Set by a run."""


@frozen(kw_only=True)
class Cluster:
    """The declaration of a cluster."""

    name: str
    hosts: tuple[Host, ...]
    path: Path
    """The inventory that it was read from."""
    defaults: int | None = None
    """The edition of the defaults. None: those of these classes."""
    origins: Origins = Origins()
    secure: bool | str = False
    """Everybody needs a password, and all connections to Mesos and Marathon are encrypted. With `MOVING`, all of that
    is accepted, but not required yet."""
    hardening: Hardening = Hardening()
    state_dir: Path
    """The control machine's folder for this cluster's known_hosts, keys, audit log and lock."""
    optional_roles: tuple[Role, ...] = ()
    """Roles that are left out where they are not supported, instead of being refused."""
    proxy: Proxy = Proxy()
    selinux: SelinuxMode = SelinuxMode.PERMISSIVE
    firewall: FirewallMode = FirewallMode.UNMANAGED
    hosts_file: bool = True
    """Write the names of all hosts into /etc/hosts."""
    lost_hosts: tuple[str, ...] = ()
    """Addresses of former hosts that are lost for good. The other hosts do not answer them."""
    browser_hosts: tuple[str, ...] = ()
    """Further names, with a port where it is not 80 or 443, under which browsers find the pages of the cluster."""
    volume_retention: str | None = None
    """How long agents keep the data of destroyed persistent volumes, as a duration of Mesos. None: not at all."""
    tasks: TaskLimits = TaskLimits()
    names: Names = Names()
    limits: Limits = Limits()
    time: Time = Time()
    docker: DockerSettings = DockerSettings()
    java: Java = Java()
    zookeeper: Zookeeper = Zookeeper()
    mesos: Mesos = Mesos()
    marathon: MarathonSettings = MarathonSettings()
    distribution: str | MesosTarball | MesosPackages = "bundled"
    """Source of Mesos: `bundled` (mesosctl's runtime), `preinstalled`, a tarball or packages."""
    bundle: Path | None = None
    """The file with all that hosts without internet need. None: they have package sources."""
    keys: Keys = Keys()
    record: Record | None = None
    """What the cluster remembers, before the inventory is applied. Set by a run."""
    vault: Vault | None = None
    """The certificates and passwords of a secured cluster."""
    users: Users = ()
    """The logins of people and CI jobs in a secured cluster."""
    secret_keys: SecretKeys = field(default=(), repr=False)
    """The keys that encrypt the secrets of apps. Set by a run."""
    shared_login: SharedLogin = SharedLogin()
    """Set by a run that finds the agents' shared credential on the hosts."""
    bundles: Mapping[Platform, Bundle] = field(default_factory=dict, hash=False)
    """The bundled runtime, packed for the platforms of the hosts (`mesosctl.distribution.bundled` fills it in)."""
    own: Mapping[type, Any] = field(default_factory=dict, hash=False)
    """Settings of components that declare their own section of the inventory, by the class of the section."""
    derived: dict[Any, Any] = field(default_factory=dict, init=False, repr=False, compare=False)
    """Values derived from the cluster, cached by `once_per_cluster`."""

    @property
    def moving(self) -> bool:
        """Whether the cluster is being moved from open to secure."""
        return self.secure == MOVING

    @property
    def mesos_kind(self) -> MesosKind:
        """Whose masters and agents run. For what they can do, ask `can`."""
        return mesos_kind_of(self.distribution)

    def can(self, capability: Capability) -> bool:
        """Whether the masters and agents have a capability."""
        return capability in CAPABILITIES[self.mesos_kind]

    @once_per_cluster
    def with_role(self, role: Role) -> tuple[Host, ...]:
        """The hosts that have a role, in the inventory's order."""
        return tuple(host for host in self.hosts if host.has(role))

    def agent(self, host: Host) -> MesosAgent:
        """The settings of a host's agent: those of `mesos.agent`, and over them the host's own."""
        general = self.mesos.agent
        return MesosAgent(
            port=general.port,
            work_dir=host.work_dir or general.work_dir,
            containerizers=host.containerizers or general.containerizers,
            attributes={**general.attributes, **host.attributes},
            resources={**general.resources, **host.resources},
            flags={**general.flags, **host.flags},
            disks=general.disks if host.disks is None else host.disks,
        )

    def settings(self, section: type[Settings]) -> Settings:
        """The settings of a component with its own section of the inventory, or the defaults."""
        settings = self.own.get(section)
        return settings if isinstance(settings, section) else section()

    def host(self, name: str) -> Host:
        """The host of that name; KeyError when there is none."""
        return self._by_name()[name]

    def has_host(self, name: str) -> bool:
        return name in self._by_name()

    @once_per_cluster
    def _by_name(self) -> Mapping[str, Host]:
        return {host.name: host for host in self.hosts}
