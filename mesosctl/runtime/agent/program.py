"""The main program of mesos-agent: creates the parts of the agent, connects them, and handles signals.

The agent keeps its state on disk, in a "checkpoint". When it starts, it "recovers": it reads the checkpoint of the
previous agent process, and takes over the executors that are still running. Only then does it register with the master.

The entry point is `DAEMON`, at the end of this file. `launch.py` runs it.
"""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import host, host_shutdown, stranded_data
from mesosctl.runtime.agent.collector import Collector
from mesosctl.runtime.agent.containers import Containers
from mesosctl.runtime.agent.core import Agent, Settings
from mesosctl.runtime.agent.drivers.receiver import ExecutorDrivers
from mesosctl.runtime.agent.effects import AgentEffects
from mesosctl.runtime.agent.endpoints import make_routes
from mesosctl.runtime.agent.environment import write_tls_file
from mesosctl.runtime.agent.executor_api import ExecutorApi, ExecutorStreams
from mesosctl.runtime.agent.group_accounts import is_host_user
from mesosctl.runtime.agent.journal import Journal, WriteAheadEffects
from mesosctl.runtime.agent.local_copies import LocalCopies
from mesosctl.runtime.agent.log_rotation import make_equal_limits, parse_logger_limits
from mesosctl.runtime.agent.master_link import AgentRefusedError, MasterLink
from mesosctl.runtime.agent.nested.containers import NestedContainers
from mesosctl.runtime.agent.own_executors import OwnExecutors
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, RecoveryError, forget_agent_id
from mesosctl.runtime.agent.recovery.gate import RecoveryGate
from mesosctl.runtime.agent.recovery.processes import kill_orphans
from mesosctl.runtime.agent.recovery.takeover import CLEANUP, SHUTDOWN, take_over
from mesosctl.runtime.agent.reserve import Reserve, is_full
from mesosctl.runtime.agent.sandbox_gc import SandboxGc
from mesosctl.runtime.agent.security import configure_authentication, load_executor_tokens, make_master_headers
from mesosctl.runtime.agent.task_logs import LogKeeper
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.background import keep_running, start_essential
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.daemon import Daemon, Failure
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.authentication import Realm
from mesosctl.runtime.http.browsers import BrowserCheck
from mesosctl.runtime.http.connections import ConnectionLimits, Connections
from mesosctl.runtime.http.server import create_application, serve, without_jsonp
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.resources import ResourcesError
from mesosctl.runtime.server_address import ServerAddress
from mesosctl.runtime.stored_data import UNKNOWN_FORMAT_STATUS, UnknownFormatError
from mesosctl.runtime.tls import Tls, load_server_tls
from mesosctl.runtime.tls_validity import is_out_of_date

PROGRAM = "mesos-agent"
ROUTE_PREFIX = "/slave(1)"
"""As in Apache Mesos, each HTTP route is also served below this path."""
_RECOVERY_POLL_SECONDS = 0.02
_SHUTDOWN_POLL_SECONDS = 0.1
_REPORT_SECONDS = 5.0
"""How long a host's shutdown waits for schedulers to acknowledge that tasks have ended.

The wait is short, because the schedulers may be shutting down too.
"""
log = logging.getLogger(PROGRAM)


async def run(flags: AgentFlags) -> None:
    """Build the agent from its flags, start its HTTP server, recover, and work for the master until a signal arrives.

        SIGTERM, SIGINT    The agent exits. Its executors keep running if their framework has enabled checkpointing.
        SIGUSR1            All tasks are killed, and the agent leaves the cluster for good.
        SIGUSR2            The host is shutting down. All tasks are stopped gracefully, and then the agent exits.

    With `--recover=cleanup`, the agent only destroys the executors of its predecessor, and returns. With
    `--recover=shutdown`, it recovers and then acts as on SIGUSR2.
    """
    # Read the flags and the environment.
    address = flags.address()
    Path(flags.work_dir).mkdir(parents=True, exist_ok=True)
    resources = host.detect_resources(flags.resources, flags.work_dir, reserved_memory=flags.reserved_memory)
    info = AgentInfo(
        hostname=address.hostname,
        port=address.port,
        resources=resources.to_messages(),
        attributes=host.parse_attributes(flags.attributes),
        domain=flags.domain,
    )
    tls_settings = load_server_tls(os.environ)
    clock = LoopClock()
    began = clock.monotonic()
    log_limits = parse_logger_limits(flags.container_logger, flags.modules) or make_equal_limits(
        flags.task_log_size, flags.log_files
    )

    tokens = load_executor_tokens(flags)
    auth = configure_authentication(flags, tokens)
    # The master uses this key to sign the requests that it forwards to this agent. The agent sends the key to the
    # master when it registers.
    auth.delegation_key = secrets.token_hex(32)
    audit = AuditLog("agent")

    settings = Settings(
        ip=address.ip,
        registration_timeout=flags.executor_registration_timeout,
        is_registration_timeout_explicit="executor_registration_timeout" in flags.given,
        reregistration_timeout=flags.executor_reregistration_timeout,
        is_certificate_out_of_date=partial(_is_certificate_out_of_date, tls_settings, address),
        recovery_timeout=flags.recovery_timeout,
        shutdown_grace_period=flags.executor_shutdown_grace_period,
        max_completed_executors=flags.max_completed_executors_per_framework,
        switch_user=flags.switch_user,
        is_host_user=partial(is_host_user, flags.group_users),
        acls=flags.acls,
    )

    if tls_settings:
        for warning in tls_settings.warnings:
            log.warning("%s", warning)
    try:
        write_tls_file(flags.work_dir, os.environ)
    # The disk may be full. That must not stop the agent here, because `_read_checkpoint` will free space later.
    except OSError as error:
        log.warning("Cannot pass the changed TLS settings to running executors: %s", error)

    journal = Journal(flags.work_dir, _abort)  # writes the checkpoint

    def make_agent(effects: AgentEffects) -> Agent:
        return Agent(info, settings, clock, WriteAheadEffects(effects, journal), journal)

    def connect_to_master(agent: Agent) -> MasterLink:
        return MasterLink(
            flags.master,
            flags.registration_backoff_factor,
            agent,
            clock,
            session_timeout=flags.zk_session_timeout,
            headers=make_master_headers(flags),
            tls=tls_settings.client if tls_settings else None,
            delegation_key=auth.delegation_key,
        )

    # Create the agent, its containers, and the parts that free disk space.
    streams = ExecutorStreams()
    volumes = VolumeKeeper(flags.work_dir, flags.volume_retention or 0.0, clock.now)
    collector = Collector(flags.gc_disk_headroom, clock.monotonic)
    logs = LogKeeper(log_limits)
    containers = Containers(flags, address, streams, tokens, volumes, collector, logs, make_agent, connect_to_master)
    agent, nested = containers.agent, containers.nested
    api = ExecutorApi(agent, streams)
    sandboxes = SandboxGc(flags.work_dir, flags.gc_delay, clock, agent.registry, journal)
    collector.watch(sandboxes, volumes, LocalCopies(flags.work_dir, lambda: agent.checkpointed))
    reserve = Reserve(flags.work_dir)  # disk space that is held back for the checkpoint
    recovery_metrics: dict[str, float] = {}

    def metrics() -> dict[str, float]:
        return containers.metrics() | sandboxes.metrics() | recovery_metrics

    # Start the HTTP server.
    gate = RecoveryGate(ROUTE_PREFIX)
    routes = make_routes(
        agent,
        api,
        nested,
        volumes,
        flags,
        address,
        clock,
        containers.usage,
        containers.find_first_process,
        metrics,
        containers.docker_sessions,
        read_log_page=logs.read_page,
    )
    app = create_application(ROUTE_PREFIX, routes)
    browsers = BrowserCheck((address.hostname,), flags.browser_hosts)
    # An executor on this host can also be recognized by its TCP connection, without a token.
    own_executors = OwnExecutors(agent)
    auth.by_connection = own_executors.identify_caller
    # The gate must come before authentication, because executors can only be recognized after the recovery.
    app.middlewares.extend((audit.middleware(), browsers.middleware(), gate.middleware(), auth.middleware()))
    if flags.jsonp is False:
        app.middlewares.append(without_jsonp)

    # Executors that use libmesos' driver speak a protocol of their own, on the same port.
    drivers = ExecutorDrivers(
        agent,
        api,
        streams,
        address,
        tls_settings.client if tls_settings else None,
        tokens,
        requires_tokens=Realm.EXECUTOR in auth.required,
        audit=audit,
    )
    connections = Connections(
        ConnectionLimits.from_flags(flags),
        needs_login=bool(auth.required),
        checks_executors=Realm.EXECUTOR in auth.required,
    )
    runner = await serve(
        app,
        address.listen_ip,
        address.listen_port,
        tls_settings,
        receive=drivers.receive,
        may_be_plain=own_executors.is_from_executor,
        connections=connections,
    )
    log.info("Agent is listening on %s:%d with %s", address.listen_ip, address.listen_port, info.hostname)

    try:
        # Recover. Start the fetcher (the downloader) first. It deletes its old cache, which frees space for the next
        # steps if the disk is full.
        containers.fetcher.start()
        recovered_state = await _read_checkpoint(flags, info, reserve, collector)
        volumes.recover(recovered_state.resources)
        # A bug in mesosctl before 0.3 left the data of some volumes in sandboxes. Move that data out before any sandbox
        # can be deleted.
        await asyncio.to_thread(stranded_data.rescue, flags.work_dir, recovered_state)
        _recover(flags, agent, nested, recovered_state)
        sandboxes.has_recovered = True
        recovery_metrics["slave/recovery_errors"] = float(recovered_state.errors)

        if flags.recover != CLEANUP:
            containers.start()
            # Work out which disks the master must not offer, because they still hold the data of a destroyed volume.
            containers.withholding.on_volumes_changed()
            gate.open()
            drivers.start()
            recovery_metrics["slave/recovery_time_secs"] = clock.monotonic() - began
            background_loops = (
                partial(collector.run, flags.disk_watch_interval, reserve),
                partial(sandboxes.run, flags.disk_watch_interval),
                volumes.run,
                containers.prune_images,
                containers.watch_engine,
                partial(logs.run, containers.list_active_sandboxes),
                containers.withholding.run,
            )
            await _work_until_stopped(flags, containers, *background_loops)
        else:
            await _discard_previous_agent(flags, agent, containers)
    finally:
        await runner.cleanup()
        await containers.close()
        journal.close()


def _is_certificate_out_of_date(tls: Tls | None, address: ServerAddress) -> bool:
    """Check whether the agent's certificate has expired or is not valid yet. Without TLS, the result is False."""
    return tls is not None and is_out_of_date(tls, tls.client.choose_expected_name(address.hostname) or address.ip)


async def _read_checkpoint(
    flags: AgentFlags, info: AgentInfo, reserve: Reserve, collector: Collector
) -> RecoveredState:
    """Read the checkpoint of the previous agent process, and record this start on disk. Raises OSError.

    The disk may be too full to write to. The agent then makes room in three steps. First it deletes the less valuable
    files, such as the sandboxes of finished tasks. Next it releases the space that it has held back in `reserve`. As a
    last resort, it deletes valuable data, such as destroyed volumes, one item at a time.
    """
    work_dir = Path(flags.work_dir)
    await collector.relieve_full_disk(work_dir)
    while True:
        try:
            return await asyncio.to_thread(reserve.spend, partial(take_over, flags, info))
        except OSError as error:
            if not (is_full(error) and await collector.delete_cheapest_valuable(work_dir)):
                raise


def _recover(flags: AgentFlags, agent: Agent, nested: NestedContainers, recovered: RecoveredState) -> None:
    """Restore the records of the previous agent's executors and nested containers. Raises OSError.

    Then kill the previous agent's leftover processes that belong to none of these executors.
    """
    agent.recover(recovered)
    nested.recover({executor.container_id for _, executor in agent.registry.executors() if executor.pid is not None})
    kill_orphans(flags.work_dir, agent.registry.list_sandboxes())


async def _work_until_stopped(flags: AgentFlags, containers: Containers, *loops: Callable[[], Awaitable[None]]) -> None:
    """Stay connected to the master and run the background `loops`, until a signal stops the agent (see `run`).

    If the master refuses the agent, destroy all containers, give up the agent's id, and raise AgentRefusedError.
    """
    connection = asyncio.create_task(connect_after_recovery(containers.agent, containers.master))
    background_tasks = [keep_running(run_loop) for run_loop in loops]

    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, connection.cancel)
    loop.add_signal_handler(signal.SIGUSR1, _leave_cluster, flags, containers, connection)

    def stop_tasks() -> None:
        background_tasks.append(start_essential(_stop_tasks(containers, connection)))

    loop.add_signal_handler(signal.SIGUSR2, stop_tasks)
    if flags.recover == SHUTDOWN:
        stop_tasks()

    try:
        with suppress(asyncio.CancelledError):
            await connection
    except AgentRefusedError:
        containers.destroy_all()
        forget_agent_id(flags.work_dir)
        raise
    finally:
        for task in background_tasks:
            task.cancel()


async def connect_after_recovery(agent: Agent, master: MasterLink) -> None:
    """Stay connected to the master, but first wait until every recovered executor has subscribed again or timed out.

    `agent.missing` holds the executors that the agent is still waiting for.
    """
    while agent.missing:
        await asyncio.sleep(_RECOVERY_POLL_SECONDS)
    await master.run()


async def _stop_tasks(containers: Containers, connection: asyncio.Task[None]) -> None:
    """Stop all tasks because the host is shutting down, and then stop the agent."""
    shutdown = containers.agent.host_shutdown
    shutdown.begin()
    containers.withholding.report_if_changed()

    await _wait_until(lambda: shutdown.are_tasks_stopped, host_shutdown.LONGEST_SECONDS)
    await _wait_until(lambda: shutdown.are_statuses_acknowledged, _REPORT_SECONDS)
    log.info("The host can shut down now")
    connection.cancel()


async def _wait_until(condition: Callable[[], bool], seconds: float) -> None:
    """Wait until `condition` is true, but for at most `seconds`."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while not condition():
                await asyncio.sleep(_SHUTDOWN_POLL_SECONDS)


async def _discard_previous_agent(flags: AgentFlags, agent: Agent, containers: Containers) -> None:
    """Destroy the executors of the previous agent and give up its id. The next start will register as a new agent."""
    containers.destroy_all()
    while agent.missing:
        await asyncio.sleep(_RECOVERY_POLL_SECONDS)
    forget_agent_id(flags.work_dir)


def _leave_cluster(flags: AgentFlags, containers: Containers, connection: asyncio.Task[None]) -> None:
    """Tell the master that this agent leaves the cluster for good, kill all tasks, and stop the agent."""
    containers.master.send(agent_protocol.Unregister())
    containers.destroy_all()
    forget_agent_id(flags.work_dir)
    # Wait a second before closing the connection, so that the message can be sent.
    asyncio.get_running_loop().call_later(1.0, connection.cancel)


def _abort(error: Exception) -> None:
    """Exit at once because a checkpoint cannot be written. Executors keep running.

    If the agent went on, it would launch tasks and send messages that it could not remember after a restart.
    """
    log.critical("Cannot write a checkpoint: %s", error)
    os._exit(1)


DAEMON = Daemon(
    PROGRAM,
    AgentFlags,
    run,
    (
        Failure((UnknownFormatError,), status=UNKNOWN_FORMAT_STATUS),
        Failure((RecoveryError,), "Failed to perform recovery: {}"),
        Failure((OSError, ValueError, ResourcesError), "Failed to start: {}"),
        Failure((AgentRefusedError,), "The master refused this agent: {}"),
    ),
)
