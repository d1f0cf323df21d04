"""The main program of `mesos-master`: builds the server from the command-line flags and runs it.

This module connects the HTTP server, the leader election in ZooKeeper and the *registry*, which is the master's durable
storage. `__main__.py` starts `DAEMON`, which parses the flags and calls `run`.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import uuid

from msgspec.structs import replace

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.coordination.address import parse_zookeeper, with_logins
from mesosctl.runtime.coordination.detection import ip_number
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.coordination.registry import FileStorage, MemoryStorage, Storage
from mesosctl.runtime.coordination.registry_zookeeper import ZooKeeperStorage
from mesosctl.runtime.daemon import Daemon, Failure
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.browsers import BrowserCheck
from mesosctl.runtime.http.connections import ConnectionLimits, Connections
from mesosctl.runtime.http.server import create_application, serve, without_jsonp
from mesosctl.runtime.libprocess.dialer import Dialer
from mesosctl.runtime.master import endpoints, whitelist
from mesosctl.runtime.master.allocation_flags import (
    parse_allocation_options,
    parse_rate_limits,
    parse_roles,
    parse_weights,
)
from mesosctl.runtime.master.drivers.receiver import Drivers
from mesosctl.runtime.master.leadership import Leadership
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.security import build_authentication, load_logins
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.protocol import basics
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.server_address import ServerAddress
from mesosctl.runtime.tls import load_server_tls
from mesosctl.runtime.version import VERSION
from mesosctl.shared.limits import ServerLimits

PROGRAM = "mesos-master"
COLLECT_AFTER = 50_000
"""The number of new objects after which Python collects garbage.

Most of a master's objects are permanent. With Python's default threshold, the master spent a third of its time scanning
those objects.
"""
_PING_TIMERS = frozenset({"agent_ping_timeout", "max_agent_ping_timeouts"})
"""The flags that say how long to wait for an agent that misses pings.

`quick_agent_detection` can give up on an agent sooner than these flags say. So if an operator sets one of these flags,
the master turns `quick_agent_detection` off.
"""
_FAILOVER_TIMERS = frozenset({"agent_reregister_timeout", "recovery_agent_removal_limit"})
"""The flags that say how to treat agents that are missing after a failover to a new master.

If an operator sets one of these flags, `quick_agent_detection` does not apply to those agents.
"""
log = logging.getLogger(PROGRAM)


async def run(flags: MasterFlags) -> None:
    """Start the master's HTTP server and its election, serve until SIGTERM or SIGINT, and then shut down.

    Raises OSError if the port is not available, and ValueError for an invalid flag.
    """
    gc.set_threshold(COLLECT_AFTER)
    address, tls_settings = flags.address(), load_server_tls(os.environ)
    master_options = build_master_options(flags, address)
    election = None
    if flags.zk:
        election = Election(
            with_logins(parse_zookeeper(flags.zk), flags.zk_logins), master_options.info, flags.zk_session_timeout
        )
    for warning in tls_settings.warnings if tls_settings else ():
        log.warning("%s", warning)

    server = Server(master_options, create_storage(flags, election))
    accepts_tls_and_plain = bool(tls_settings and tls_settings.plain_too)
    leadership = Leadership(server.master, election, is_mixed=accepts_tls_and_plain)
    # Before it sends anything, the server checks that this master still leads.
    server.guard = leadership.guard
    app = create_application(
        "/master",
        [
            *server.routes(),
            *endpoints.build_routes(server, flags.format_values(), tls_settings.client if tls_settings else None),
        ],
    )

    audit, logins = AuditLog("master"), load_logins(flags)
    app.middlewares.append(audit.middleware())
    app.middlewares.append(BrowserCheck((address.hostname,), flags.browser_hosts).middleware())
    auth = build_authentication(flags, logins)
    app.middlewares.append(auth.middleware())
    app.middlewares.append(leadership.middleware())
    if flags.jsonp is False:
        app.middlewares.append(without_jsonp)

    # Schedulers that use the old libmesos driver speak another protocol on the same port. The master must also connect
    # back to such a scheduler, which `Dialer` does.
    advertised = format_host_and_port(address.ip, address.port) if flags.advertise_ip or flags.advertise_port else None
    drivers = Drivers(
        server,
        lambda: leadership.is_ready,
        Dialer(advertised, tls_settings.client if tls_settings else None),
        logins,
        audit=audit,
        requires_login=flags.authenticate_frameworks or flags.authenticate_http_frameworks,
        is_alone=election is None,
    )

    connections = Connections(ConnectionLimits.from_flags(flags), needs_login=bool(auth.required))
    runner = await serve(
        app, address.listen_ip, address.listen_port, tls_settings, receive=drivers.receive, connections=connections
    )
    log.info("Master %s is listening on %s:%d", master_options.info.id, address.listen_ip, address.listen_port)

    stop = asyncio.Event()
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(signal_number, stop.set)
    background_tasks = [asyncio.create_task(leadership.run(server.storage)), asyncio.create_task(stop.wait())]
    if election:
        background_tasks.append(asyncio.create_task(election.run()))
    if flags.whitelist:
        background_tasks.append(asyncio.create_task(whitelist.watch(flags.whitelist, server.master.set_whitelist)))
    # Run until a signal arrives or a background task fails. `result()` raises the exception of a failed task.
    done, _ = await asyncio.wait(background_tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in done:
        task.result()

    server.close()
    for task in background_tasks:
        task.cancel()
    await asyncio.wait(background_tasks)
    await server.storage.close()
    await runner.cleanup()


def create_storage(flags: MasterFlags, election: Election | None) -> Storage:
    """Return the storage for the registry: memory, ZooKeeper, or a file in the work directory of a single master.

    Raises ValueError if the flags are invalid or incomplete.
    """
    if flags.registry == "in_memory":
        return MemoryStorage()
    if flags.registry != "replicated_log":
        raise ValueError(f"'{flags.registry}' is not a supported option for registry persistence")
    if flags.zk_protect_root and not (election and election.url.credentials):
        raise ValueError("--zk_protect_root needs a login in --zk: zk://user:password@host:port/path")

    if election is not None:
        return ZooKeeperStorage(election.session, election.url.path, protects_root=bool(flags.zk_protect_root))
    if flags.work_dir is None:
        raise ValueError("--work_dir needed for replicated log based registry")
    return FileStorage(flags.work_dir)


def build_master_options(flags: MasterFlags, address: ServerAddress) -> MasterOptions:
    """Convert the flags to the settings of the master's core. Raises ValueError for an invalid flag."""
    sets_ping_timers = bool(flags.given & _PING_TIMERS)
    sets_failover_timers = bool(flags.given & _FAILOVER_TIMERS)
    watch_hosts = bool(flags.quick_agent_detection) and not sets_ping_timers

    return MasterOptions(
        info=replace(create_master_info(address), domain=flags.domain),
        allocation=parse_allocation_options(flags),
        offer_timeout=flags.offer_timeout,
        agent_ping_timeout=flags.agent_ping_timeout,
        max_agent_ping_timeouts=flags.max_agent_ping_timeouts,
        agent_reregister_timeout=flags.agent_reregister_timeout,
        watch_hosts=watch_hosts,
        watch_hosts_after_failover=watch_hosts and not sets_failover_timers,
        agent_removal_interval=flags.agent_removal_rate_limit or 0.0,
        recovery_agent_removal_limit=flags.recovery_agent_removal_limit,
        registry_fetch_timeout=flags.registry_fetch_timeout,
        registry_store_timeout=flags.registry_store_timeout,
        registry_gc_interval=flags.registry_gc_interval,
        registry_max_agent_age=flags.registry_max_agent_age,
        registry_max_agent_count=flags.registry_max_agent_count,
        max_completed_frameworks=flags.max_completed_frameworks,
        max_completed_tasks_per_framework=flags.max_completed_tasks_per_framework,
        max_unreachable_tasks_per_framework=flags.max_unreachable_tasks_per_framework,
        root_submissions=flags.root_submissions,
        roles=parse_roles(flags.roles),
        weights=parse_weights(flags.weights),
        rate_limits=parse_rate_limits(flags.rate_limits),
        regex_size=flags.offer_constraints_re2_max_program_size,
        limits=flags.limits or ServerLimits(),
        require_agent_domain=flags.require_agent_domain,
        acls=flags.acls,
        confined_frameworks=frozenset((flags.confined_frameworks or "").split(",")) - {""},
    )


def create_master_info(address: ServerAddress) -> MasterInfo:
    """Create the MasterInfo of this master, with a new id.

    The field `ip` is a number in network byte order, as clients expect.
    """
    kinds = MasterInfo.Capability.Type
    return MasterInfo(
        id=str(uuid.uuid4()),
        ip=ip_number(address.ip),
        port=address.port,
        pid=f"master@{format_host_and_port(address.ip, address.port)}",
        hostname=address.hostname,
        version=VERSION,
        address=basics.Address(hostname=address.hostname, ip=address.ip, port=address.port),
        # The capability QUOTA_V2 is left out here, and shown only in /state. The protobuf definitions of Mesos 1.11
        # have no name for this capability, and the client library mesos-go rejects a MasterInfo that contains it.
        capabilities=tuple(MasterInfo.Capability(type=kind) for kind in (kinds.AGENT_UPDATE, kinds.AGENT_DRAINING)),
    )


DAEMON = Daemon(PROGRAM, MasterFlags, run, (Failure((OSError, ValueError), "Cannot start: {}"),))
