"""A host of the cluster, and the roles that it can have, such as master or agent."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum
from typing import Any

from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.disks import DISKS, DISKS_EXAMPLE, Disk
from mesosctl.model.mesos import CONTAINERIZERS
from mesosctl.model.ssh import SSH, Ssh
from mesosctl.settings import flags
from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_changed, is_removed
from mesosctl.settings.docker_daemon import DAEMON_SETTINGS
from mesosctl.settings.fields import EMPTY_MAPPING, inventory_key, setting
from mesosctl.settings.flag_values import FlagValue
from mesosctl.settings.kinds import Choice, Integer, ListOf, MapOf
from mesosctl.settings.section import Overrides, Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen


class Role(StrEnum):
    """A host's role in the cluster. An inventory may also use Mesos' former word `slave` for `agent`."""

    ZOOKEEPER = "zookeeper"
    MASTER = "master"
    AGENT = "agent"
    MARATHON = "marathon"
    MONITORING = "monitoring"
    INGRESS = "ingress"
    NAMES = "names"
    """The service for the apps' DNS names.

    An inventory never lists this role for a host. Every agent has the role if the feature is turned on.
    """


LISTED_ROLES = tuple(role for role in Role if role is not Role.NAMES)
"""The roles that an inventory can give to a host. Only these roles appear in `Host.roles`."""
SERVER_ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.MARATHON})
"""The roles that make a host a server."""
RECORD_KEEPER_ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER})
"""The roles of the servers that keep a copy of the cluster record. Marathon alone does not make a host keep one."""
MAJORITY_ROLES = frozenset({Role.ZOOKEEPER})
"""The roles whose service never becomes ready without a majority of its servers. A bundled master can lead alone."""


ROLE = Choice(
    {str(role): role for role in LISTED_ROLES},
    {"slave": "agent", "slaves": "agent", "agents": "agent", "masters": "master", "zookeepers": "zookeeper"},
)
"""Parses a role. The second mapping has the synonyms that are accepted too."""


@frozen(kw_only=True)
class Host:
    """A machine of the cluster, with the settings that the inventory gives it.

    A host has three identifiers. `name` is what the operator calls the host, such as `node1`. `entry` is the address or
    SSH alias under which the inventory lists the host, such as `db1.example.com`. `address` is what the other hosts
    connect to, such as `10.0.0.11`.

    The fields from `zone` to `disks` can also be set in the inventory's `host_settings`. These fields hold only what is
    specific to this host, and are otherwise None or empty. `Cluster.agent` combines them with the settings for all
    agents.
    """

    address: str = field(
        metadata=inventory_key(
            form.ADDRESS,
            "The host's IP address, or a name or SSH alias, from which mesosctl finds the address. Default: the "
            "host's name.",
            key_default=None,
            cautions=[Caution(is_changed, "Clients that connect to the old address may get no answer.")],
        )
    )
    roles: frozenset[Role] = field(
        metadata=inventory_key(
            ListOf(ROLE, minimum=1, example="zookeeper, master, marathon"),
            "Which services run on the host.",
            example="[zookeeper, master, marathon]",
            cautions=[
                Caution(is_removed, "Clients that connect to this host will get no answer.", entry="ingress"),
                Caution(is_removed, "Clients that know only this host will get no answer.", entry="ma*"),
                Caution(is_removed, "Clients that know only this host will get no answer.", entry="zookeeper"),
                Caution(is_removed, "This host will collect no metrics, and send no alerts.", entry="monitoring"),
                Caution(is_removed, "The tasks and volumes of this host will be out of reach.", entry="agent"),
            ],
        )
    )
    ssh: Ssh = setting(
        Ssh(),
        Overrides(SSH),
        "Overrides of the top-level `ssh` settings for this host.",
        key_default=None,
        example="{port: 2222}",
    )
    host_keys: tuple[str, ...] = setting(
        (),
        ListOf(form.HOST_KEY, example="ssh-ed25519 AAAA…", items_may_contain_separators=True),
        "Pinned SSH host keys. Default: those that `mesosctl hosts trust` stored.",
    )
    zookeeper_id: int | None = setting(
        None,
        Integer(1, 255, "an id"),
        "ZooKeeper's persistent id (myid) of the host; never change or reuse one.",
        example="1",
    )
    """Loading an inventory sets this field for every host with the role zookeeper. It is None for the other hosts."""
    zone: str | None = setting(
        None,
        form.WORD,
        "The host's zone, such as a data centre. Apps can choose or spread over zones with the constraint `@zone`.",
        example="fra-1",
    )
    region: str | None = setting(
        None, form.WORD, "The host's region. Apps can choose a region with the constraint `@region`.", example="fra"
    )
    packages: tuple[str, ...] = setting(
        (),
        ListOf(form.PACKAGE_NAME, example="nfs-common"),
        "OS packages for this host, in addition to the top-level `packages` and those of its sets.",
        example="[nfs-common]",
    )
    attributes: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(form.ATTRIBUTE, form.ATTRIBUTE_VALUE),
        "Agent attributes, in addition to `mesos.agent.attributes`.",
        example="{rack: r1}",
    )
    resources: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(form.RESOURCE, form.RESOURCE_VALUE),
        "Agent resources, in addition to `mesos.agent.resources`.",
        example="{mem: 4096}",
    )
    flags: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(flags.AGENT_FLAG, FlagValue("agent")),
        "Flags of this host's agent, in addition to `mesos.agent.flags`.",
        example="{gc_delay: 2days}",
    )
    work_dir: str | None = setting(
        None,
        form.DIRECTORY,
        "The work directory of this host's agent, instead of `mesos.agent.work_dir`.",
        example="/srv/mesos",
    )
    containerizers: tuple[str, ...] | None = setting(
        None,
        CONTAINERIZERS,
        "The containerizers of this host's agent, instead of `mesos.agent.containerizers`.",
        example="[mesos]",
    )
    docker_settings: Mapping[str, Any] = setting(
        EMPTY_MAPPING,
        DAEMON_SETTINGS,
        "Settings of this host's Docker, in addition to `docker.settings`. `null` leaves one of those out.",
        example="{data-root: /srv/docker}",
    )
    disks: tuple[Disk, ...] | None = setting(
        None,
        DISKS,
        "This host's further disks for persistent volumes, instead of `mesos.agent.disks`.",
        example=DISKS_EXAMPLE,
    )

    # The remaining fields are not keys of the inventory. They are filled in while the inventory is loaded, or by a
    # running command.
    name: str
    place: ClusterAddress | None = None
    """The host's `entry`, the IP address that was found for that entry, and how the address was found.

    The value is None if the other hosts simply connect to the entry. `address` then equals the entry.
    """
    has_pinned_keys: bool = False
    """Whether `host_keys` come from the inventory."""
    reported_keys: tuple[str, ...] = ()
    """The SSH host keys that the hosts have reported, if `host_keys` is empty. They only serve logins between hosts.

    mesosctl does not trust them itself, because Ansible may be configured to accept any host key.
    """
    has_own_ssh_user: bool = field(default=False, compare=False)
    """Whether the inventory names an SSH user for this host in particular, as in `root@node1`."""
    adopts_system_ssh_config: bool = field(default=False, compare=False)
    """Whether the system's ssh_config may change the machine, user or route, although the host's key is known."""
    origins: Mapping[tuple[str, ...], tuple[str, ...]] = field(default_factory=dict, compare=False)
    """Maps each agent setting that is specific to this host to the inventory key that sets it. See `origin`."""
    certificate: str = ""
    """The host's certificate for the TLS of Mesos, as PEM. It is empty without TLS."""
    key: Secret | None = None
    """The private key of `certificate`."""
    with_names: bool = False
    """Whether the cluster gives DNS names to its tasks. If so, every agent has the role `NAMES`."""
    left_out: frozenset[Role] = frozenset()
    """The roles that the host would have by default, but that its operating system does not support."""
    learned_ssh_port: int | None = None
    """The port of the host's sshd, if it differs from `ssh.port`.

    The ports differ if ~/.ssh/config sets another port, or if a gateway forwards `ssh.port` to the host.
    """

    @property
    def sshd_port(self) -> int:
        """The port at which the other hosts reach this host's sshd."""
        return self.learned_ssh_port or self.ssh.port

    @property
    def entry(self) -> str:
        """The host's name or address as the inventory lists it. SSH connects to it unless `ssh.address` is set."""
        return self.place.entry if self.place else self.address

    @property
    def ip(self) -> str:
        """The host's IP address. If mesosctl has not found that out yet, this is the host name from the inventory."""
        return self.place.ip if self.place else self.address

    @property
    def aliases(self) -> tuple[str, ...]:
        """All names and addresses by which people and programs may refer to the host."""
        return tuple(dict.fromkeys((self.name, self.address, self.entry)))

    @property
    def names_in_cluster(self) -> tuple[str, ...]:
        """The `aliases` that the other hosts may use. `entry` is included only if the other hosts can resolve it."""
        is_resolved = self.place is not None and self.place.kind is AddressKind.RESOLVED
        return self.aliases if is_resolved else tuple(dict.fromkeys((self.name, self.address)))

    def has(self, role: Role) -> bool:
        """Whether the host has a role. Unlike `roles`, this also covers the implicit role `NAMES`."""
        if role is Role.NAMES:
            return self.with_names and Role.AGENT in self.roles and role not in self.left_out
        return role in self.roles

    def origin(self, *setting: str) -> tuple[str, ...]:
        """Return the path of the inventory key that gives this host's agent a setting, for use in messages.

        For example, `origin("flags", "isolation")` returns the path of a key in this host's own settings, if that flag
        is set there. Otherwise it returns `("mesos", "agent", "flags", "isolation")`.
        """
        return self.origins.get(setting, ("mesos", "agent", *setting))

    @property
    def is_server(self) -> bool:
        """Whether the host runs ZooKeeper, a master or Marathon. Such a host has secrets for the whole cluster."""
        return bool(self.roles & SERVER_ROLES)


HOST = Section(Host)
