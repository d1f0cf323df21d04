"""Configures a ZooKeeper server: its user, folders, zoo.cfg, myid, log rotation and service files.

If the inventory changes the place or the user, the server must *move*. The move happens later, while the server is
stopped during a rolling restart (see `place.py`).

The ids in `server.N` and `myid` come from the inventory, never from the order of hosts. Dynamic reconfiguration is off,
so that ZooKeeper does not rewrite zoo.cfg. For the format and the defaults, see "Configuration Parameters" in the
ZooKeeper Administrator's Guide 3.8.

Common settings of zoo.cfg have their own inventory key, such as `zookeeper.tick_time`. `_render_zoo_cfg` passes those
to the template by name. All other settings come from `DEFAULTS` or from the inventory's `zookeeper.settings`.
"""

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Host, Role, TlsPhase
from mesosctl.resources.types import Account, Directory, File, FileReverted, Resource, ServiceRemoved
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.zookeeper import place, scripts, snapshots, tls
from mesosctl.tasks.zookeeper.java import find_java_home
from mesosctl.tasks.zookeeper.package import build_class_path, locate_faulty_jar
from mesosctl.templates import render

TITLE = "ZooKeeper"

SERVICE = "zookeeper"
ZOO_CFG = f"{CONF}/zoo.cfg"
NEXT_ZOO_CFG = f"{ZOO_CFG}.next"
"""The future zoo.cfg of a server that has to move. The move renames this file to zoo.cfg."""
JAVA_FILES = (f"{CONF}/java.env", f"{CONF}/log4j.properties", f"{CONF}/logback.xml")
LAUNCHER = "/usr/local/sbin/zookeeper-server"
UNIT = "/etc/systemd/system/zookeeper.service"
INIT_SCRIPT = "/etc/init.d/zookeeper"

DEFAULTS = {
    # Even a single server runs as an ensemble, because a standalone server could never get more members.
    "standaloneEnabled": "false",
    "reconfigEnabled": "false",
    # A follower tries five times to reach a new leader, by default every 100 ms. On a busy machine, the leader may not
    # be listening yet after the last try. If the quorum needs that follower, the next election starts only after 20
    # seconds. A longer delay avoids this outage.
    "leaderConnectDelayDuringRetryMs": "500",
}
"""Settings of zoo.cfg that `zookeeper.settings` can override.

Changing a default here restarts the servers of all existing clusters.
"""


class ProcessSettings(NamedTuple):
    """Settings of the server's process, for the templates of the launcher, the systemd unit and the init script."""

    cluster: str
    user: str
    heap: int
    log_dir: str
    is_log_volatile: bool
    class_path: str
    faulty_jar: str
    launcher: str
    nofile: int
    directories: tuple[str, ...]
    """The directories whose file systems must be mounted before the service starts."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that configure a host's server, or that remove the server if the host has lost the role."""
    if not host.has(Role.ZOOKEEPER):
        return [*_build_server_removal(facts), *tls.remove_files(facts)]

    zookeeper = cluster.zookeeper
    # A server that has to move keeps its current place until it is restarted. This is None if no move is needed.
    place_before_move = place.find_place_before_move(cluster, facts)
    unused_tls_files = tls.remove_files(facts) if tls.get_phase(cluster) is TlsPhase.OFF else []

    return [
        Account(name=zookeeper.user, home=zookeeper.data_dir),
        *_build_directories(cluster, facts, will_move=place_before_move is not None),
        *snapshots.resources(facts),
        *tls.build_files(cluster, host),
        *_build_zoo_cfg_files(cluster, facts, place_before_move),
        *unused_tls_files,
        *_build_java_files(cluster, host, facts),
        _build_myid_file(host, place_before_move or place.get_declared_place(cluster)),
        *_build_service_files(cluster, facts),
        *scripts.build_files(cluster, host, facts, zoo_cfg=ZOO_CFG, launcher=LAUNCHER),
    ]


def _build_zoo_cfg_files(cluster: Cluster, facts: Facts, place_before_move: Mapping[str, str] | None) -> list[Resource]:
    """Return zoo.cfg, and zoo.cfg.next if the server has to move.

    Until the move, zoo.cfg keeps the current place, and zoo.cfg.next has the new place.
    """
    declared = _render_zoo_cfg(cluster, place.get_declared_place(cluster))
    current = _render_zoo_cfg(cluster, place_before_move) if place_before_move else declared
    files: list[Resource] = [File(path=ZOO_CFG, content=current, notify=(SERVICE,), reread_by=("mesos-metrics",))]

    if place_before_move:
        files.append(File(path=NEXT_ZOO_CFG, content=declared, notify=(SERVICE,)))
    elif NEXT_ZOO_CFG in facts.zookeeper.records:  # mesosctl has written the file earlier
        files.append(FileReverted(path=NEXT_ZOO_CFG))  # a move was prepared, but is no longer wanted
    return files


def _render_zoo_cfg(cluster: Cluster, server_place: Mapping[str, str]) -> str:
    """Return the text of zoo.cfg for a server with the directories, port and address in `server_place`."""
    zookeeper = cluster.zookeeper
    members = sorted(cluster.with_role(Role.ZOOKEEPER), key=lambda host: host.zookeeper_id or 0)

    return render(
        ZOO_CFG,
        tick_time=zookeeper.tick_time,
        init_limit=zookeeper.init_limit,
        sync_limit=zookeeper.sync_limit,
        data_dir=server_place["dataDir"],
        data_log_dir=server_place.get("dataLogDir"),
        client_port=server_place.get("clientPort"),
        max_client_connections=zookeeper.max_client_connections,
        admin_port=zookeeper.admin_port or 0,
        commands=tuple(dict.fromkeys(["srvr", *zookeeper.commands])),  # mesosctl itself needs srvr
        autopurge=zookeeper.autopurge,
        further_settings=tuple(_merge_further_settings(cluster, server_place).items()),
        servers=tuple((host.zookeeper_id or 0, bracket_ipv6(host.address)) for host in members),
        peer_port=zookeeper.peer_port,
        election_port=zookeeper.election_port,
    )


def _merge_further_settings(cluster: Cluster, server_place: Mapping[str, str]) -> dict[str, str]:
    """Return the settings of zoo.cfg that have no key of their own in the inventory."""
    settings = {**DEFAULTS, **cluster.zookeeper.settings, **tls.build_settings(cluster)}

    # The operator sets clientPortAddress in `zookeeper.settings`. But like the port, the address may change only when
    # the server moves. So the value in `server_place` overrides the inventory's value.
    if "clientPortAddress" in server_place:
        settings["clientPortAddress"] = server_place["clientPortAddress"]
    else:
        settings.pop("clientPortAddress", None)
    return settings


def _build_myid_file(host: Host, server_place: Mapping[str, str]) -> File:
    content = render("/var/lib/zookeeper/myid", zookeeper_id=host.zookeeper_id or 0)
    return File(path=f"{server_place['dataDir']}/myid", content=content, notify=(SERVICE,))


def _build_directories(cluster: Cluster, facts: Facts, *, will_move: bool) -> list[Directory]:
    """Return the server's directories for data and for logs."""
    zookeeper = cluster.zookeeper
    data_paths = (zookeeper.data_dir, zookeeper.data_log_dir)
    paths_in_use = (facts.zookeeper.data_dir, facts.zookeeper.log_dir, zookeeper.log_dir)

    # If the inventory changes ZooKeeper's user, the running server must keep access to its directories. So the
    # directories keep their owner for now. The move changes the owner once the server is stopped.
    running_user = zookeeper.user
    if will_move:
        running_user = place.get_data_owner(facts) or zookeeper.user

    directories = []
    for path, key in _map_directories_to_keys(cluster).items():
        owner = running_user if path in paths_in_use else zookeeper.user
        entries: tuple[str, ...] = ()
        if path in data_paths:
            entries += place.DATA_ENTRIES
        if path == zookeeper.log_dir:
            entries += place.LOG_ENTRIES

        directories.append(
            Directory(path=path, mode="0750", owner=owner, group=owner, service=SERVICE, key=key, entries=entries)
        )
    return directories


def _map_directories_to_keys(cluster: Cluster) -> dict[str, str]:
    """Return each of the server's directories with the first inventory key that declares it."""
    zookeeper = cluster.zookeeper
    keys = {zookeeper.data_dir: "zookeeper.data_dir"}
    if zookeeper.data_log_dir:
        keys.setdefault(zookeeper.data_log_dir, "zookeeper.data_log_dir")
    keys.setdefault(zookeeper.log_dir, "zookeeper.log_dir")
    return keys


def _build_java_files(cluster: Cluster, host: Host, facts: Facts) -> list[File]:
    """Return the JVM's options, and log rotation settings for both logging libraries that ZooKeeper releases use."""
    process = _build_process_settings(cluster, facts)
    java_home = find_java_home(cluster, host, facts)
    return [
        File(path=path, content=render(path, process, java_home=java_home), notify=(SERVICE,)) for path in JAVA_FILES
    ]


def _build_service_files(cluster: Cluster, facts: Facts) -> list[File]:
    """Return the launcher, which runs the server in the foreground, and the unit or script that runs the launcher."""
    process = _build_process_settings(cluster, facts)
    launcher = _render_file(LAUNCHER, process, mode="0755")

    if facts.init == "systemd":
        return [launcher, _render_file(UNIT, process)]
    return [launcher, _render_file(INIT_SCRIPT, process, mode="0755")]


def _build_process_settings(cluster: Cluster, facts: Facts) -> ProcessSettings:
    zookeeper = cluster.zookeeper
    return ProcessSettings(
        cluster=cluster.name,
        user=zookeeper.user,
        heap=zookeeper.heap,
        log_dir=zookeeper.log_dir,
        is_log_volatile=facts.zookeeper.is_log_volatile,
        class_path=build_class_path(cluster, facts),
        faulty_jar=locate_faulty_jar(cluster, facts),
        launcher=LAUNCHER,
        nofile=cluster.limits.nofile,
        directories=tuple(_map_directories_to_keys(cluster)),
    )


def _render_file(path: str, process: ProcessSettings, mode: str = "0644") -> File:
    """Return the file at `path`, rendered from its template. A change to the file restarts the server."""
    return File(path=path, content=render(path, process), mode=mode, notify=(SERVICE,))


def _build_server_removal(facts: Facts) -> list[Resource]:
    """Return the resources that remove mesosctl's server from a host that is no longer a member. Its data is kept."""
    if not facts.zookeeper.ours:  # mesosctl has not written this host's zoo.cfg
        return []

    service_file = UNIT if facts.init == "systemd" else INIT_SCRIPT
    paths = (ZOO_CFG, NEXT_ZOO_CFG, *JAVA_FILES, LAUNCHER, service_file)
    return [
        ServiceRemoved(name=SERVICE, manager=facts.init),
        *(FileReverted(path=path) for path in paths),
        *scripts.remove_files(facts),
    ]
