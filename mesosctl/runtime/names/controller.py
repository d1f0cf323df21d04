"""The main program of mesos-names, the service on each agent host that gives apps DNS names and virtual IPs (VIPs).

This program, the *controller*, configures three others, which keep serving while it restarts:

- The DNS forwarder receives the DNS queries of Mesos tasks. It is also called the *resolver*.
- unbound, a DNS server, holds the cluster's DNS records.
- HAProxy accepts the connections to each VIP, and passes them on to the app's tasks.

Each program has a wrapper whose method `serve` starts the program or updates its configuration. The controller calls
`serve` whenever Marathon's apps, the settings or the host's DNS configuration change. The controller also writes
resolv.conf files, which are mounted over /etc/resolv.conf in the tasks.

Problems are written to `status.json`, which `mesosctl status` reads. A problem of the service as a whole is called a
*finding*. It has a message, and a code from the enum `NamesTrouble`.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import logging
import os
import signal
from collections.abc import Awaitable, Iterator
from pathlib import Path
from typing import NoReturn

import msgspec

from mesosctl.runtime.balancing.confirmer import Confirmer
from mesosctl.runtime.balancing.haproxy import STOP_SECONDS, HaproxyError
from mesosctl.runtime.balancing.programs import notify_systemd
from mesosctl.runtime.balancing.state_files import FRESH_ANSWER_SECONDS, STATUS_FILE, StatusWriter
from mesosctl.runtime.balancing.units import choose_supervisor
from mesosctl.runtime.names import namespaces, published, records, resolv_conf, unbound
from mesosctl.runtime.names.change_watch import watch_for_change
from mesosctl.runtime.names.dead_connections import DeadConnections
from mesosctl.runtime.names.feed import NameFeed
from mesosctl.runtime.names.forwarder import ForwarderProcess, ForwardingRules
from mesosctl.runtime.names.identity import identify_agent
from mesosctl.runtime.names.network_watch import NetworkWatch
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.systemd_resolved import DomainRegistration
from mesosctl.runtime.names.unbound import Unbound, UnboundError
from mesosctl.runtime.names.vips import VipBalancer, assign_addresses, probe_address
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from mesosctl.shared.marathon_model.names import VIP_DOMAIN, NamedApp
from mesosctl.shared.marathon_model.names_trouble import NamesFinding, NamesTrouble

log = logging.getLogger(__name__)

_FAILURES = (UnboundError, HaproxyError, OSError, msgspec.MsgspecError)
_FILE_POLL_SECONDS = 0.15
"""The pause after each look at the files and programs, in case the kernel reports changes without end."""
_SETTLE_SECONDS = 0.1
"""The kernel reports the beginning of a change, when a rewritten file is still empty."""
_HEALTH_CHECK_SECONDS = 2.0
_TASK_CHECK_SECONDS = 6.0
_replace = msgspec.structs.replace
_FileIdentity = tuple[int, int]
"""A file's inode and the time of its last change. The pair changes if the file is modified or replaced."""


class NamesController:
    """Keeps the configuration of the forwarder, unbound and HAProxy up to date."""

    def __init__(self, settings_file: Path) -> None:
        self._settings_file = settings_file
        self._settings = settings = msgspec.json.decode(settings_file.read_bytes(), type=NamesSettings)
        Path(settings.work_dir).mkdir(mode=0o700, parents=True, exist_ok=True)
        Path(settings.run_dir).mkdir(parents=True, exist_ok=True)

        self._changed = asyncio.Event()
        self._look_again = asyncio.Event()
        """Wakes up `_watch_files_and_programs`."""
        self._updating = asyncio.Lock()
        self._feed = NameFeed(lambda: self._settings, self._changed)
        """Polls Marathon. `_feed.known` has the latest apps and leaders, and the addresses of hosts and VIPs."""
        self._supervisor = supervisor = choose_supervisor(settings.run_dir)
        self._unbound, self._balancer = Unbound(settings, supervisor), VipBalancer(settings, supervisor)
        self._forwarder = ForwarderProcess(settings, supervisor)
        self._confirmer = Confirmer(
            BalancerKind.NAMES,
            self._feed,
            self._balancer,
            lambda: identify_agent(self._settings, self._feed.address_of),
        )
        self._registration = DomainRegistration(settings)
        self._network = NetworkWatch(settings, script=settings_file.with_name("network"))
        self._host_dns = resolv_conf.read_host(settings)
        """The DNS configuration of the host and of Docker."""

        self._records_by_app: dict[str, tuple[NamedApp, records.Records]] = {}
        self._inputs_of_cached_records: tuple[dict[str, str], NamesSettings, list[str]] | None = None
        """The host addresses, settings and unresolved hosts that were used to build `_records_by_app`."""

        self._is_serving = Path(settings.run_dir, published.FOLDER, published.SERVING).exists()
        """Whether tasks use the resolver. Only a deliberate stop ends that: other servers would deny our names."""
        self._unreachable_tasks: set[Upstream] = set()
        self._state_at_last_mount: tuple[bool, _FileIdentity | None] | None = None
        """The value of `_is_serving` and the identity of the host's resolv.conf when the tasks' mounts were last
        updated.
        """
        self._last_errors = {NamesTrouble.UPDATE: "", NamesTrouble.FILES: "", NamesTrouble.DISK: ""}
        """The error messages of the last `_update`, `_reload_files` and `_save_known_names`. Each is "" after a
        success.
        """
        self._status_writer = StatusWriter()

    async def run(self) -> None:
        """Start the programs, run the background loops until SIGTERM or SIGINT, and then shut down.

        If a loop fails, the service shuts down too, and the error (one of `_FAILURES`) is raised.
        """
        stopping = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stopping.set)

        loops: list[asyncio.Task[object]] = []
        try:
            loops += map(asyncio.create_task, (self._feed.follow(), self._unbound.kill_when_hung()))
            await self._start_serving()
            notify_systemd(os.environ.get("MESOS_NOTIFY_SOCKET", ""), b"READY=1")
            self._changed.set()

            following = (self._feed.look_up_hosts(), self._keep_updated())
            watching = (
                self._watch_files_and_programs(),
                self._monitor_health(),
                self._monitor_tasks(),
                DeadConnections(self._balancer).watch(),
                self._registration.run(),
                self._confirmer.run(),
            )
            loops += map(asyncio.create_task, (stopping.wait(), *following, *watching))
            finished, _ = await asyncio.wait(loops, return_when=asyncio.FIRST_COMPLETED)
            for loop_task in finished:
                loop_task.result()  # raises the exception of a loop that has failed
        finally:
            # Let a running update finish. A signal in the middle of a reload could kill HAProxy, and so break all
            # connections.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._updating.acquire(), STOP_SECONDS)

            for loop_task in loops:
                loop_task.cancel()
            with contextlib.suppress(OSError):
                Path(self._settings.run_dir, STATUS_FILE).unlink(missing_ok=True)
                await self._feed.save()
            if await self._supervisor.is_final_stop():
                await self._stop_serving()

    async def _start_serving(self) -> None:
        """Start the programs or take them over from the previous controller, and then point the tasks to them."""
        if not self._is_serving:
            self._publish_resolv_conf()
        await self._supervisor.install()
        await self._forwarder.serve(self._build_forwarding_rules())
        await self._balancer.resume()
        if self._is_serving:
            self._publish_resolv_conf()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), FRESH_ANSWER_SECONDS)

        await self._unbound.serve(await self._update_vips())
        self._is_serving = True
        self._publish_resolv_conf()

    async def _stop_serving(self) -> None:
        """Give the tasks the host's DNS servers, and close all ports."""
        self._is_serving = False
        with contextlib.suppress(OSError):
            self._publish_resolv_conf()
        await self._forwarder.stop()
        await asyncio.gather(self._unbound.stop(), self._balancer.stop())

    async def _keep_updated(self) -> None:
        """Run `_update` each time that something has changed."""
        while True:
            await self._changed.wait()
            async with self._updating:
                self._changed.clear()
                await self._update()
            self._look_again.set()  # the update may have started a program

    async def _update(self) -> None:
        """Apply the current apps to HAProxy and unbound, and write the status file.

        HAProxy is updated first, so that a VIP accepts connections by the time its name resolves.
        """
        notice = self._feed.notice
        dns_records = await self._update_vips()
        if unbound_error := await _run_and_get_error(self._unbound.serve(dns_records)):
            self._last_errors[NamesTrouble.UPDATE] = unbound_error
        if not self._last_errors[NamesTrouble.UPDATE]:
            self._confirmer.note_applied(notice, self._balancer.backends)
        self._write_status()

    async def _update_vips(self) -> records.Records:
        """Apply the current apps to HAProxy, and return the DNS records that go with them."""
        dns_records, vips = self._build_records(), list(self._build_vip_routes())
        self._last_errors[NamesTrouble.UPDATE] = await _run_and_get_error(self._balancer.serve(vips))

        # Also publish the name of the special VIP for health probes. HAProxy itself answers at that VIP.
        if self._balancer.has_vips:
            dns_records |= records.build_probe_records(probe_address(self._settings))
        return dns_records

    def _build_forwarding_rules(self) -> ForwardingRules:
        clients = self._host_dns.servers_by_client(self._settings.address)
        return ForwardingRules(
            zones=records.ZONES, authority=unbound.ADDRESS, port=self._settings.port, clients=clients
        )

    def _build_records(self) -> records.Records:
        """Return all DNS records of the cluster. As a side effect, assign addresses to new VIPs.

        An app's records are cached. They are built again only if the app, the host addresses or the settings have
        changed.
        """
        feed, known, settings = self._feed, self._feed.known, self._settings
        inputs = (known.hosts, settings, feed.unresolved)
        if inputs != self._inputs_of_cached_records:
            self._inputs_of_cached_records, self._records_by_app = inputs, {}
            # The feed keeps resolving every host name that was ever passed to `feed.address_of`. Some hosts may no
            # longer be needed, so make the feed forget all hosts. Rebuilding all records below passes the needed hosts
            # again.
            feed.forget_hosts()

        # The feed creates a new object whenever an app changes. So if the object is the same, the cached records are
        # still valid.
        cached = self._records_by_app
        records_by_app: dict[str, tuple[NamedApp, records.Records]] = {}
        for app_id, app in known.apps.items():
            if app_id in cached and cached[app_id][0] is app:
                records_by_app[app_id] = cached[app_id]
            else:
                records_by_app[app_id] = (app, records.build_app_records(app, feed.address_of))
        self._records_by_app = records_by_app

        vip_names = {vip.name for app in known.apps.values() for vip in app.vips}
        known.vips = assign_addresses(vip_names, known.vips, settings.vip_network)

        all_records = records.build_vip_records(known.vips)
        for _, app_records in self._records_by_app.values():
            all_records |= app_records
        return all_records | records.build_cluster_records(settings, known.master, known.marathon, feed.address_of)

    def _build_vip_routes(self) -> Iterator[tuple[str, IngressRoute]]:
        """Yield the address and the HAProxy route for each port of each VIP.

        A route lists the tasks ("upstreams") that get the port's connections. If several apps use the same VIP name and
        port, their tasks are merged into one route. Tasks on hosts without a known address are left out.
        """
        known, address_of = self._feed.known, self._feed.address_of
        vips = (vip for app in known.apps.values() for vip in app.vips if vip.name in known.vips)
        ordered = sorted(vips, key=lambda vip: (vip.name, vip.port))
        for (name, port), group in itertools.groupby(ordered, lambda vip: (vip.name, vip.port)):
            merged_vips = list(group)
            upstreams = (_replace(task, host=address_of(task.host)) for vip in merged_vips for task in vip.upstreams)
            route = IngressRoute(
                f"/{name}",
                port,
                checked=all(vip.checked for vip in merged_vips),
                instances=sum(vip.instances for vip in merged_vips),
                upstreams=tuple(upstream for upstream in upstreams if upstream.host),
            )
            yield known.vips[name], route

    def _publish_resolv_conf(self) -> None:
        """Write the tasks' resolv.conf files. If necessary, also mount them into the running tasks, or unmount them."""
        settings = self._settings
        reachable = self._network.containers_reach_resolver
        resolv_conf.publish(settings, self._host_dns, serving=self._is_serving, reachable=reachable)

        # The host may have replaced its own resolv.conf with a new file. The kernel then detaches the mounts over the
        # old file in all tasks, so they must be made again.
        mount_state = (self._is_serving, _get_file_identity(settings.resolv_conf))
        if mount_state != self._state_at_last_mount:
            namespaces.mount_resolv_conf(settings.run_dir, serving=self._is_serving)
            self._state_at_last_mount = mount_state

    async def _watch_files_and_programs(self) -> None:
        """Reload the settings and the host's DNS files when they change, and update a program that has restarted."""
        previous_identities: list[_FileIdentity | None] = []
        while True:
            files = (str(self._settings_file), self._settings.resolv_conf, *resolv_conf.UPLINK_FILES)
            self._look_again.clear()
            with watch_for_change(self._look_again, files, filter(None, (self._unbound.pid, self._balancer.pid))):
                # A failed update is retried by `_monitor_health`, less often.
                has_exited = self._unbound.has_exited or self._balancer.has_exited
                if has_exited and not self._last_errors[NamesTrouble.UPDATE]:
                    self._changed.set()

                if (identities := list(map(_get_file_identity, files))) != previous_identities:
                    previous_identities = identities
                    await self._reload_files()
                await asyncio.sleep(_FILE_POLL_SECONDS)
                await self._look_again.wait()
            await asyncio.sleep(_SETTLE_SECONDS)

    async def _reload_files(self) -> None:
        """Read the host's DNS configuration and the settings again, and apply them. Keep any error for the status
        file.
        """
        try:
            self._host_dns = resolv_conf.read_host(self._settings)
            await self._forwarder.serve(self._build_forwarding_rules())
            self._publish_resolv_conf()
            settings = msgspec.json.decode(self._settings_file.read_bytes(), type=NamesSettings)
        except _FAILURES as error:
            self._last_errors[NamesTrouble.FILES] = str(error)
            return

        self._last_errors[NamesTrouble.FILES] = ""
        # A new network does not exist until the service restarts.
        settings = _replace(settings, address=self._settings.address, vip_network=self._settings.vip_network)
        if settings != self._settings:
            self._settings = settings
            self._changed.set()

    async def _monitor_health(self) -> None:
        """Periodically probe the network, save the known names, retry failed updates, and write the status file."""
        while True:
            await self._network.check_and_repair(self._host_dns.bridge_networks, has_vips=self._balancer.has_vips)
            # This reload picks up what the kernel does not report, such as changes of Docker's networks.
            await self._reload_files()
            await self._save_known_names()
            if self._last_errors[NamesTrouble.UPDATE] or self._feed.unresolved:
                self._changed.set()
            self._write_status()
            await asyncio.sleep(_HEALTH_CHECK_SECONDS)

    async def _monitor_tasks(self) -> None:
        """Periodically find the tasks that HAProxy cannot reach.

        A task is reported only if it is unreachable in two checks in a row. This excludes a task that has simply
        exited, because Marathon removes such a task before the second check.
        """
        previously_unreachable: set[Upstream] = set()
        while True:
            await asyncio.sleep(_TASK_CHECK_SECONDS)
            unreachable = await self._balancer.find_unreachable_tasks()
            self._unreachable_tasks = unreachable & previously_unreachable
            previously_unreachable = unreachable

    async def _save_known_names(self) -> None:
        try:
            await self._feed.save()
            self._last_errors[NamesTrouble.DISK] = ""
        except OSError as error:
            self._last_errors[NamesTrouble.DISK] = f"cannot write to {self._settings.work_dir}: {error.strerror}"

    def _list_findings(self) -> Iterator[NamesFinding]:
        """Yield the current problems of the service as a whole, the most serious first."""
        yield from self._network.list_findings()
        if _get_file_identity(self._settings.resolv_conf) is None:
            yield NamesFinding(NamesTrouble.RESOLV_CONF, f"there is no {self._settings.resolv_conf}")
        yield from self._registration.findings()
        yield from (NamesFinding(code, message) for code, message in self._last_errors.items() if message)
        if self._feed.trouble:
            yield NamesFinding(NamesTrouble.MARATHON, self._feed.trouble)
        for host in self._feed.unresolved:
            yield NamesFinding(NamesTrouble.UNRESOLVED_HOST, f"cannot resolve the host {host}")

        # `_feed.trouble` is set while Marathon cannot be reached. The list of tasks is then out of date, and the
        # unreachable tasks may simply have exited. So do not report them.
        if self._unreachable_tasks and not self._feed.trouble:
            first, *others = sorted(self._unreachable_tasks, key=lambda upstream: upstream.task)
            message = f"VIPs cannot reach the task {first.task} at {first.host}:{first.port}"
            yield NamesFinding(NamesTrouble.TASKS, f"{message}, and {len(others)} more" if others else message)

    def _list_app_problems(self) -> Iterator[str]:
        """Yield a message for each problem that affects only one app's names."""
        known, is_up_to_date = self._feed.known, not self._changed.is_set()
        for id, app in known.apps.items():
            yield from (f"{id}: {problem}" for problem in app.problems)
            for vip in app.vips:
                # A VIP that has no address after an update did not fit into the network of the VIPs.
                if is_up_to_date and vip.name not in known.vips:
                    yield f"{id}: {vip.name}.{VIP_DOMAIN} is not served: names.network is full"

    def _write_status(self) -> None:
        known, findings = self._feed.known, list(self._list_findings())
        most_serious = findings[0] if findings else NamesFinding("", "")
        report = {
            "apps": sum(bool(app.tasks) for app in known.apps.values()),
            "vips": len(known.vips),
            "trouble": most_serious.message,
            "trouble_code": most_serious.code,
            "findings": [finding._asdict() for finding in findings],
            "problems": sorted(self._list_app_problems()),
        }
        self._status_writer.write(self._settings.run_dir, STATUS_FILE, report)


async def _run_and_get_error(step: Awaitable[None]) -> str:
    """Await `step`. If it fails, log the error and return its message; otherwise return ""."""
    try:
        await step
    except _FAILURES as error:
        log.error("%s", error)
        return str(error)
    return ""


def _get_file_identity(path: str | Path) -> _FileIdentity | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns


def main() -> NoReturn:
    parser = argparse.ArgumentParser(prog="mesos-names", description="Serve the names and VIPs of a Marathon's apps.")
    parser.add_argument("settings", type=Path, help="the file of settings, as JSON")
    settings_file = parser.parse_args().settings
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    os.umask(0o022)  # unbound and tasks read their files as other users
    # Move systemd's notification socket to another variable, to hide it from HAProxy. HAProxy would otherwise report
    # itself to systemd as the service's main process.
    os.environ["MESOS_NOTIFY_SOCKET"] = os.environ.pop("NOTIFY_SOCKET", "")

    async def serve() -> NoReturn:
        status = 0
        try:
            controller = NamesController(settings_file)
            await controller.run()
        except _FAILURES as error:
            log.error("%s", error)
            status = 1
        # Skip asyncio's cleanup, which would kill HAProxy and wait for pending DNS lookups.
        os._exit(status)

    asyncio.run(serve())
