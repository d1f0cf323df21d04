"""The inventory's section `zookeeper`, which configures the ZooKeeper ensemble.

This module only declares the keys. The package `tasks/zookeeper/` installs and configures the servers.
"""

from collections.abc import Mapping
from dataclasses import field
from enum import IntEnum

from mesosctl.model.distribution import TARBALL, Tarball
from mesosctl.settings import flags
from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_changed, is_lowered, is_removed
from mesosctl.settings.fields import EMPTY_MAPPING, inventory_key, setting
from mesosctl.settings.kinds import BOOLEAN, Integer, ListOf, MapOf
from mesosctl.settings.references import SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Autopurge:
    """The section `zookeeper.autopurge`."""

    interval: int = setting(24, Integer(0, 8760), "Hours between purges; 0 switches purging off.")
    retain: int = setting(
        3,
        Integer(3, 1000),
        "How many snapshots a purge keeps.",
        cautions=[Caution(is_lowered, "Older snapshots will be deleted.")],
    )


@frozen()
class Credentials:
    """A user name and password for ZooKeeper's digest authentication. Both become part of zk:// URLs."""

    username: str = field(metadata=inventory_key(form.ZK_USER, "User name, without `@`, `/` or `:`.", example="mesos"))
    password: Secret = field(
        metadata=inventory_key(SECRET, "Password, without `@`, `/` or `:`.", example="env:ZK_PASSWORD")
    )


class TlsPhase(IntEnum):
    """How far the ZooKeeper servers have switched to TLS for the connections among themselves.

    A running ensemble goes through these phases in order, so that restarted servers can always talk to the others. In
    `ACCEPTED` and the later phases, clients can use TLS too.
    """

    OFF = 0
    ACCEPTED = 1
    """The servers accept both plain and TLS connections, and open plain ones."""
    USED = 2
    """The servers accept both plain and TLS connections, and open TLS ones."""
    REQUIRED = 3
    """The servers accept and open only TLS connections among themselves."""


@frozen(kw_only=True)
class Zookeeper:
    """The section `zookeeper`."""

    tarball: Tarball | None = setting(
        None, TARBALL, "Install from this Apache ZooKeeper release. Default: the OS package, or a pinned release."
    )
    mirror: str = setting(
        "https://archive.apache.org/dist/zookeeper",
        form.HTTP_URL,
        "Apache's archive or a mirror of it, for systems without a ZooKeeper package.",
    )
    """The default is the archive, because Apache's other servers drop a release when the next one appears."""
    client_port: int = setting(
        2181,
        form.PORT,
        "Port for clients.",
        cautions=[Caution(is_changed, "Clients that connect to the old port will get no answer.")],
    )
    peer_port: int = setting(
        2888, form.PORT, "Port on which followers reach the leader; the Mesos guide uses 2333.", common=True
    )
    election_port: int = setting(
        3888, form.PORT, "Port of the leader election; the Mesos guide uses 3222.", common=True
    )
    data_dir: str = setting("/var/lib/zookeeper", form.DIRECTORY, "Directory of snapshots and myid.", common=True)
    data_log_dir: str | None = setting(
        None, form.DIRECTORY, "Directory of the transaction log. Default: `data_dir`.", example="/srv/zookeeper-log"
    )
    log_dir: str = setting("/var/log/zookeeper", form.DIRECTORY, "Directory of the server's log.")
    user: str = setting("zookeeper", form.USER, "The system user that ZooKeeper runs as.")
    heap: int = setting(512, Integer(64, 1_048_576), "Java heap in megabytes.", common=True)
    tick_time: int = setting(2000, Integer(100, 60_000), "Length of a tick in milliseconds.")
    init_limit: int = setting(10, Integer(1, 1000), "Ticks that a follower may take to connect and sync.")
    sync_limit: int = setting(5, Integer(1, 1000), "Ticks that a follower may lag behind.")
    max_client_connections: int = setting(
        60, Integer(0, 100_000), "The most connections that one address may have to a server. 0 means no limit."
    )
    admin_port: int | None = setting(
        None,
        form.PORT,
        "Port of the admin server. Default: off.",
        example="8081",
        cautions=[Caution(is_added, "The admin server will answer without a password.")],
    )
    """The admin server is off by default, because ZooKeeper's own default port, 8080, is Marathon's port."""
    commands: tuple[str, ...] = setting(
        ("srvr", "ruok", "mntr"),
        ListOf(form.COMMAND_WORD, example="srvr, ruok"),
        "Four-letter commands that are enabled.",
    )
    autopurge: Autopurge = setting(Autopurge(), Section(Autopurge), "Removal of old snapshots.")
    credentials: Credentials | None = setting(
        None,
        Section(Credentials),
        "Credentials of ZooKeeper's digest scheme, for Mesos and Marathon.",
        cautions=[
            Caution(
                is_removed, "Anyone who reaches ZooKeeper may be able to change the cluster's state.", entry="password"
            )
        ],
    )
    tls: bool = setting(
        True,
        BOOLEAN,
        "With `secure: true`, encrypt the connections to and among the servers.",
        cautions=[Caution(is_removed, "Connections to ZooKeeper will not be encrypted.")],
    )
    settings: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(flags.ZOOKEEPER_SETTING, form.FREE),
        "Further lines of zoo.cfg.",
        example="{snapCount: 50000}",
    )

    # The remaining fields are not keys of the inventory. They describe a change that is in progress.
    other_logins: tuple[Credentials, ...] = ()
    """Further credentials that must work while ZooKeeper's password is being replaced.

    During that change, some programs use the old password and others use the new password. So the znodes of Mesos and
    Marathon give access to both `credentials` and these credentials.
    """
    tls_phase: TlsPhase | None = None
    """The phase to configure during a switch to or from TLS.

    If it is None, the servers get the final phase, which depends on whether the inventory asks for TLS.
    """
