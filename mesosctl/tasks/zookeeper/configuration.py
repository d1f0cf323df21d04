"""The guide's chapter "Zookeeper", second half: user, folders, zoo.cfg, myid, logging with rotation, and the service.

The ids of `server.N` and `myid` come from the inventory, never from the order of hosts. Reconfiguration at run time is
off, so that ZooKeeper does not rewrite zoo.cfg. Format and defaults: ZooKeeper Administrator's Guide 3.8,
"Configuration Parameters".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Host, Role, TlsPhase
from mesosctl.resources.types import Account, Directory, File, FileReverted, Resource, ServiceRemoved
from mesosctl.support.text import bracketed
from mesosctl.tasks.zookeeper import place as zookeeper_place
from mesosctl.tasks.zookeeper import snapshots, tls
from mesosctl.tasks.zookeeper.package import class_path
from mesosctl.tasks.zookeeper.place import DATA_ENTRIES, LOG_ENTRIES
from mesosctl.templates import render

TITLE = "ZooKeeper"

LAUNCHER = "/usr/local/sbin/zookeeper-server"
UNIT = "/etc/systemd/system/zookeeper.service"
SCRIPT = "/etc/init.d/zookeeper"
ADDRESS = "clientPortAddress"
"""The only setting among `zookeeper.settings` that says where a server listens."""


class ServerLine(NamedTuple):
    """A line `server.N`."""

    id: int
    address: str
    peer_port: int
    election_port: int


class ZooCfgFile(NamedTuple):
    settings: tuple[tuple[str, str], ...]
    servers: tuple[ServerLine, ...]


class ProcessSettings(NamedTuple):
    """Settings of the server's process, for the launcher, the unit and the script."""

    cluster: str
    user: str
    heap: int
    log_dir: str
    class_path: str
    launcher: str
    nofile: int
    directories: tuple[str, ...]
    """Their file systems are mounted before the service starts."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not host.has(Role.ZOOKEEPER):
        return [*_retired(facts), *tls.removed(facts)]
    zookeeper = cluster.zookeeper
    folders = (zookeeper.data_dir, zookeeper.data_log_dir or zookeeper.data_dir, zookeeper.log_dir)
    process = ProcessSettings(
        cluster=cluster.name,
        user=zookeeper.user,
        heap=zookeeper.heap,
        log_dir=zookeeper.log_dir,
        class_path=class_path(cluster, facts),
        launcher=LAUNCHER,
        nofile=cluster.limits.nofile,
        directories=tuple(dict.fromkeys(folders)),
    )

    def file(path: str, content: str, mode: str = "0644") -> File:
        return File(path=path, content=content, mode=mode, notify=("zookeeper",))

    present = zookeeper_place.present(cluster, facts)
    # Files of another user change their owner while the server is stopped.
    user = zookeeper.user if present is None else zookeeper_place.owner(facts) or zookeeper.user

    log_dir = zookeeper.data_log_dir or zookeeper.data_dir
    keys = {zookeeper.log_dir: "log_dir", log_dir: "data_log_dir", zookeeper.data_dir: "data_dir"}

    def folder(path: str) -> Directory:
        in_use = path in (facts.zookeeper.data_dir, facts.zookeeper.log_dir, zookeeper.log_dir)
        owner = user if in_use else zookeeper.user
        entries: tuple[str, ...] = DATA_ENTRIES if path in (zookeeper.data_dir, log_dir) else ()
        entries += LOG_ENTRIES if path == zookeeper.log_dir else ()
        key = f"zookeeper.{keys[path]}"
        return Directory(
            path=path, mode="0750", owner=owner, group=owner, service="zookeeper", key=key, entries=entries
        )

    service = (UNIT, "0644") if facts.init == "systemd" else (SCRIPT, "0755")
    return [
        Account(name=zookeeper.user, home=zookeeper.data_dir),
        *(folder(path) for path in dict.fromkeys(folders)),
        *snapshots.resources(facts),
        *tls.files(cluster, host),
        *_zoo_cfgs(cluster, facts, present),
        *(tls.removed(facts) if tls.phase_of(cluster) is TlsPhase.OFF else ()),
        file(f"{CONF}/java.env", render("etc/zookeeper/conf/java.env", process)),
        file(f"{CONF}/log4j.properties", render("etc/zookeeper/conf/log4j.properties", process)),
        file(f"{CONF}/logback.xml", render("etc/zookeeper/conf/logback.xml", process)),
        file(f"{(present or {}).get('dataDir', zookeeper.data_dir)}/myid", f"{host.zookeeper_id}\n"),
        file(LAUNCHER, render(LAUNCHER[1:], process), "0755"),
        file(service[0], render(service[0][1:], process), service[1]),
    ]


def _retired(facts: Facts) -> list[Resource]:
    """Removes the server from a host that is no longer a member. Its data stay."""
    if not facts.zookeeper.ours:
        return []
    files = ("zoo.cfg", "zoo.cfg.next", "java.env", "log4j.properties", "logback.xml")
    paths = [*(f"{CONF}/{name}" for name in files), LAUNCHER, UNIT if facts.init == "systemd" else SCRIPT]
    return [ServiceRemoved(name="zookeeper", manager=facts.init), *(FileReverted(path=path) for path in paths)]


def _zoo_cfgs(cluster: Cluster, facts: Facts, present: Mapping[str, str] | None) -> list[Resource]:
    """The configuration, and the future one if the server has to move."""
    path, template, notify = f"{CONF}/zoo.cfg", "etc/zookeeper/conf/zoo.cfg", ("zookeeper",)
    askers = ("mesos-metrics",)
    declared = zookeeper_place.declared(cluster)
    final = render(template, _zoo_cfg(cluster, declared))
    if present is None:
        given_up = [FileReverted(path=f"{path}.next")] if f"{path}.next" in facts.zookeeper.records else []
        return [File(path=path, content=final, notify=notify, reread_by=askers), *given_up]
    now = render(template, _zoo_cfg(cluster, present))
    return [
        File(path=path, content=now, notify=notify, reread_by=askers),
        File(path=f"{path}.next", content=final, notify=notify),
    ]


def _zoo_cfg(cluster: Cluster, place: Mapping[str, str]) -> ZooCfgFile:
    zookeeper = cluster.zookeeper
    admin = zookeeper.admin_port
    settings = {
        "tickTime": str(zookeeper.tick_time),
        "initLimit": str(zookeeper.init_limit),
        "syncLimit": str(zookeeper.sync_limit),
        **{key: value for key, value in place.items() if key != ADDRESS},
        "maxClientCnxns": str(zookeeper.max_client_connections),
        # Both lines for every version: by default the server is on, at 8080, which is Marathon's port.
        "admin.enableServer": "true" if admin else "false",
        "admin.serverPort": str(admin or 0),
        "4lw.commands.whitelist": ", ".join(dict.fromkeys(["srvr", *zookeeper.commands])),
        "autopurge.purgeInterval": str(zookeeper.autopurge.interval),
        "autopurge.snapRetainCount": str(zookeeper.autopurge.retain),
        # One server is an ensemble of one: a standalone server could never grow.
        "standaloneEnabled": "false",
        "reconfigEnabled": "false",
        # A follower tries five times to reach a new leader, by default every 100 ms. A busy machine does not listen by
        # then, and if nobody can be spared for the quorum, the next election takes 20 seconds to come.
        "leaderConnectDelayDuringRetryMs": "500",
        **zookeeper.settings,
        **tls.settings(cluster),
    }
    if ADDRESS in place:
        settings[ADDRESS] = place[ADDRESS]
    else:
        settings.pop(ADDRESS, None)
    servers = tuple(
        ServerLine(host.zookeeper_id or 0, bracketed(host.address), zookeeper.peer_port, zookeeper.election_port)
        for host in sorted(cluster.with_role(Role.ZOOKEEPER), key=lambda host: host.zookeeper_id or 0)
    )
    return ZooCfgFile(tuple(settings.items()), servers)
