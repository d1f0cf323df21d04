"""Marathon's main program, which builds its parts from the flags and runs them.

Every Marathon serves the REST API and takes part in the leader election. The Marathon that is elected loads the stored
state, subscribes to the Mesos master, and starts the "core". The other Marathons forward their requests to the leader.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
from aiohttp import web
from kazoo.exceptions import KazooException

from mesosctl.runtime.background import run_until_one_ends
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.coordination.address import FILE_SCHEME, HostPort, ZooKeeperUrl, parse_zookeeper, with_logins
from mesosctl.runtime.coordination.registry import DeposedError, FileStorage, MemoryStorage, Storage, TooLargeError
from mesosctl.runtime.coordination.registry_zookeeper import ZooKeeperStorage
from mesosctl.runtime.daemon import Daemon, Failure
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.framework.errors import AbortedError, FrameworkError
from mesosctl.runtime.framework.scheduler import Scheduler
from mesosctl.runtime.http.connections import ConnectionLimits, Connections
from mesosctl.runtime.http.server import create_site, set_up_runner
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.proxy import Proxy
from mesosctl.runtime.marathon.api.server import create_application
from mesosctl.runtime.marathon.api.subscriptions import HTTP_CALLBACK
from mesosctl.runtime.marathon.browser_certificate import BrowserCertificate
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.secrets import SecretStore
from mesosctl.runtime.marathon.effects import Effects
from mesosctl.runtime.marathon.event_bus import Bus
from mesosctl.runtime.marathon.event_callbacks import Callbacks
from mesosctl.runtime.marathon.leader import LostLeadershipError, MarathonLeadership
from mesosctl.runtime.marathon.master_events import forward_master_events
from mesosctl.runtime.marathon.options import load_credential, make_core_options, make_framework_info
from mesosctl.runtime.marathon.probes import Prober
from mesosctl.runtime.marathon.secret_keys import read_keys
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.server_address import choose_wildcard_address
from mesosctl.runtime.stored_data import UNKNOWN_FORMAT_STATUS, UnknownFormatError
from mesosctl.runtime.tls import Tls, has_certificate, load_client_tls

PROGRAM = "marathon"
log = logging.getLogger(PROGRAM)

# Marathon's exit statuses.
ZOOKEEPER_FAILED = 101
LOST_LEADERSHIP = 103
REFUSED_BY_MASTER = 106
FAILED = 107
UNKNOWN_FLAG = 112

_FRAMEWORK_REMOVED_TEXT = "removed"
"""The master's error message contains this word if the master has removed Marathon's framework.

That happens if somebody tears the framework down, or if Marathon stays disconnected for too long.
"""


async def run(flags: MarathonFlags) -> None:
    """Serve the API until SIGTERM or SIGINT, and act as the leader if this Marathon is elected.

    Raises LostLeadershipError or another error that ends the program. `DAEMON` maps each error to an exit status.
    """
    zookeeper = _resolve_zookeeper_url(flags)
    port = flags.http_port if flags.http else flags.https_port
    own_address = HostPort(flags.hostname or socket.gethostname(), port)
    leadership = MarathonLeadership(own_address, zookeeper if flags.ha else None, flags.zk_session_timeout / 1000)

    max_value_bytes = flags.zk_max_node_size if zookeeper else None
    writer = Writer(_create_storage(flags, zookeeper, leadership), flags.zk_max_versions, max_value_bytes)
    bus = Bus()
    context = Context(flags, leadership, bus, writer, Callbacks(bus))
    tls = _load_tls(flags)

    async with AsyncExitStack() as stack:
        proxy = await stack.enter_async_context(_create_proxy(flags, leadership, tls))
        runner = await _serve(flags, create_application(context, proxy), tls)
        stack.push_async_callback(runner.cleanup)
        stack.callback(context.bus.close)
        log.info("Marathon is listening on %s", leadership.own)

        stop = asyncio.Event()
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(signal_number, stop.set)

        coroutines: list[Coroutine[Any, Any, object]] = [stop.wait(), _lead_when_elected(context)]
        if leadership.election:
            coroutines.append(leadership.election.run())
        await run_until_one_ends(coroutines)


async def _lead_when_elected(context: Context) -> None:
    """Wait until this Marathon is elected. Then load the store, connect to the master, and run the core.

    The API starts to use the core when `leadership.ready` is set. The core runs until an error is raised.
    """
    flags, leadership, writer = context.flags, context.leadership, context.writer
    await leadership.wait_until_elected()
    await writer.open()

    async with AsyncExitStack() as stack:
        stack.push_async_callback(writer.close)
        prober = await stack.enter_async_context(Prober(flags.max_concurrent_marathon_health_checks))

        info = make_framework_info(flags, leadership.own, writer.archive.framework_id)
        master = flags.master.removeprefix("http://").rstrip("/")
        scheduler = Scheduler(
            master,
            info,
            credential=load_credential(flags),
            tls=load_client_tls(os.environ),
            verify=False,  # While a cluster is being secured, the masters offer TLS before Marathon has the CA.
            acknowledge=False,  # The core acknowledges each status update itself.
            guard=leadership.wait_until_certain,  # Send nothing while another Marathon might lead.
        )

        effects = Effects(scheduler, writer, context.bus, prober)
        read_secret_keys = partial(read_keys, flags.secret_keys) if flags.secret_keys else None
        secrets = SecretStore(writer.archive.secrets, read_secret_keys, apache_mesos=flags.apache_mesos)
        marathon = Marathon(make_core_options(flags), LoopClock(), effects, secrets=secrets)
        # Register the callback that receives the result of each health check. It could not be passed to `Effects`
        # earlier, because the core did not exist yet.
        effects.probed = marathon.handle_probe_result
        marathon.start(writer.archive.snapshot())
        marathon.history.record_server_event(f"Marathon on {leadership.own} became the leader")

        await stack.enter_async_context(scheduler)
        context.core = marathon
        leadership.ready = True
        log.info("This Marathon is now the leader")

        try:
            coroutines = [
                writer.run(),
                effects.run(),
                leadership.hold_until_lost(),
                forward_master_events(scheduler, marathon, context),
            ]
            if flags.event_subscriber == HTTP_CALLBACK:
                flag_urls = [url.strip() for url in (flags.http_endpoints or "").split(",") if url.strip()]
                unique_urls = list(dict.fromkeys([*flag_urls, *writer.archive.subscribers]))
                coroutines.append(context.callbacks.run(unique_urls))
            await run_until_one_ends(coroutines)
        except AbortedError as error:
            if _FRAMEWORK_REMOVED_TEXT in str(error):
                await _forget_framework(writer)
            raise
        finally:
            leadership.ready = False


async def _forget_framework(writer: Writer) -> None:
    """Delete the stored framework id, so that the next leader registers as a new framework.

    This is called after the master has removed the old framework and killed its tasks.
    """
    writer.write(writer.archive.set_framework_id(None), then=lambda: None)
    # `writer.run()` was cancelled when the master's error arrived. Run it again until this write is stored.
    await run_until_one_ends([writer.run(), writer.flush()])


def _resolve_zookeeper_url(flags: MarathonFlags) -> ZooKeeperUrl | None:
    """Return the ZooKeeper URL from `--zk`, or None if the state is kept in a directory or in memory.

    If `--zk` is a `file://` path, it names either a file that contains the URL, or the directory for the state. Raises
    ValueError if the flags are not valid, and OSError if the file with the URL cannot be read.
    """
    text = flags.zk
    is_folder = False
    if text.startswith(FILE_SCHEME):
        path = Path(text.removeprefix(FILE_SCHEME))
        is_folder = not path.is_file()
        text = text if is_folder else path.read_text(encoding="utf-8").strip()

    if is_folder or flags.internal_store_backend == "mem":
        if flags.ha:
            raise ValueError(
                "Only one Marathon can run without ZooKeeper: pass --disable_ha, or --zk with the URL of ZooKeeper"
                " or a file that has it"
            )
        return None
    return with_logins(parse_zookeeper(text), flags.zk_logins)


def _create_storage(flags: MarathonFlags, zookeeper: ZooKeeperUrl | None, leadership: MarathonLeadership) -> Storage:
    """Return the backend for Marathon's state: memory, a directory, or ZooKeeper."""
    if flags.internal_store_backend == "mem":
        return MemoryStorage()
    if zookeeper is None:
        return FileStorage(flags.zk.removeprefix(FILE_SCHEME))
    if leadership.election is None:
        raise ValueError("With --disable_ha state is stored in a file (--zk file:///directory) or not at all")
    return ZooKeeperStorage(leadership.election.session, zookeeper.path, leadership.election.url.path)


def _load_tls(flags: MarathonFlags) -> Tls | None:
    """Return the TLS settings of Marathon's ports, or None for plain HTTP only.

    Raises OSError if a file cannot be read, and ValueError if HTTP is disabled and there is no certificate for HTTPS.
    """
    tls: Tls | None = None
    if flags.ssl_keystore_path is not None or has_certificate(os.environ):
        # This is imported late because the code for keystores is slow to load, and most Marathons have none.
        from mesosctl.runtime.marathon.tls import load_marathon_tls

        tls = load_marathon_tls(flags, os.environ)
    if tls is None and not flags.http:
        raise ValueError("--disable_http needs --ssl_keystore_path, or LIBPROCESS_SSL_ENABLED with a certificate")

    if flags.browser_certificate is not None:
        if tls is None:
            raise ValueError("--browser_certificate needs HTTPS, for example with --ssl_keystore_path")
        environment = os.environ if flags.ssl_keystore_path is None else {}  # A keystore's port ignores the variables.
        tls.server.sni_callback = BrowserCertificate(flags.browser_certificate, environment).select
    return tls


def _create_proxy(flags: MarathonFlags, leadership: MarathonLeadership, tls: Tls | None) -> Proxy:
    """Return the proxy that forwards requests to the leader."""
    # Requests to the leader use TLS in two cases: if HTTP is disabled, or if one port serves both TLS and plain HTTP.
    # The setting for the second case is `plain_too`.
    client_settings = tls.client if tls and (tls.plain_too or not flags.http) else None
    return Proxy(
        leadership,
        scheme="http" if flags.http else "https",
        connect_timeout=flags.leader_proxy_connection_timeout / 1000,
        read_timeout=flags.leader_proxy_read_timeout / 1000,
        tls=client_settings,
    )


async def _serve(flags: MarathonFlags, app: web.Application, tls: Tls | None) -> web.AppRunner:
    """Open the HTTP and HTTPS ports that the flags ask for, and return the runner.

    With `tls.plain_too`, the HTTP port serves both TLS and plain HTTP. Raises OSError if a port is not available.
    """
    connections = Connections(
        ConnectionLimits.from_flags(flags), needs_login=bool(flags.logins or flags.http_credentials)
    )
    runner = await set_up_runner(app, connections)

    any_address = choose_wildcard_address(flags.hostname or "")
    try:
        if flags.http:
            http_port_tls = tls if tls and tls.plain_too else None
            await create_site(
                runner, flags.http_address or any_address, flags.http_port, http_port_tls, connections
            ).start()
        # The HTTPS port is opened if there is a keystore, or if it is the only port.
        if tls and (flags.ssl_keystore_path is not None or not flags.http):
            await create_site(runner, flags.https_address or any_address, flags.https_port, tls, connections).start()
    except OSError:
        await runner.cleanup()
        raise
    return runner


DAEMON = Daemon(
    PROGRAM,
    MarathonFlags,
    run,
    (
        Failure((LostLeadershipError,), status=LOST_LEADERSHIP),
        Failure((FrameworkError,), "The master refused this framework: {}", REFUSED_BY_MASTER),
        Failure((UnknownFormatError,), status=UNKNOWN_FORMAT_STATUS),
        Failure((TooLargeError,), "Cannot store state: {}", ZOOKEEPER_FAILED),
        Failure((DeposedError, KazooException, PermissionError), "Cannot store state: {!r}", ZOOKEEPER_FAILED),
        Failure((OSError, ValueError, msgspec.MsgspecError), "Cannot start: {}", FAILED),
    ),
    bad_flags_status=UNKNOWN_FLAG,
)
"""What the launcher needs to run this program. Each `Failure` maps errors to a message and an exit status."""
