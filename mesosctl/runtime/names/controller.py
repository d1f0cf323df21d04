"""Keeps unbound, HAProxy and the tasks' resolv.conf in line with Marathon and the host. Reports in `status.json`."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import logging
import os
import signal
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import msgspec

from mesosctl.marathon_model.ingress import IngressRoute
from mesosctl.marathon_model.names import VIP_DOMAIN, NamedApp
from mesosctl.marathon_model.names_trouble import NamesTrouble
from mesosctl.runtime.balancing.haproxy import STOP_SECONDS, HaproxyError, write_atomically
from mesosctl.runtime.names import host_resolvers, namespaces, records, resolv_conf
from mesosctl.runtime.names.feed import NameFeed
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.unbound import CONFIGURATION, Unbound, UnboundError, answers
from mesosctl.runtime.names.vips import VipBalancer, assign_addresses

log = logging.getLogger(__name__)

_FAILURES = (UnboundError, HaproxyError, OSError, msgspec.MsgspecError)
_FILE_SECONDS, _CHECK_SECONDS = 0.25, 2.0
_PATIENCE = 3
"""A check that gets no answer for a second is repeated this often: a packet may be lost, or the host busy."""
_replace = msgspec.structs.replace


class NamesController:
    def __init__(self, settings_file: Path) -> None:
        self._settings_file = settings_file
        self._settings = settings = msgspec.json.decode(settings_file.read_bytes(), type=NamesSettings)
        Path(settings.work_dir).mkdir(mode=0o700, parents=True, exist_ok=True)
        Path(settings.run_dir).mkdir(parents=True, exist_ok=True)
        self._changed = asyncio.Event()
        self._updating = asyncio.Lock()
        self._feed = NameFeed(lambda: self._settings, self._changed)
        self._unbound, self._balancer = Unbound(settings), VipBalancer(settings)
        self._dns = resolv_conf.read_host(settings)
        self._upstream = self._dns.host.servers[0]
        self._of_apps: dict[str, tuple[NamedApp, records.Records]] = {}
        self._records_basis: object = None
        self._is_serving, self._is_reachable = False, True
        self._mounted: object = None
        self._troubles = {NamesTrouble.UPDATE: "", NamesTrouble.FILES: "", NamesTrouble.DISK: ""}
        self._status = b""

    async def run(self) -> None:
        """Serve until SIGTERM. Raises the errors of `_FAILURES`."""
        stopping = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stopping.set)
        parts: list[asyncio.Task[object]] = []
        try:
            self._publish()
            _retire_leftovers(self._settings.run_dir)
            await self._unbound.serve(self._dns, self._upstream, self._records())
            self._is_serving = True
            self._publish()
            _tell_systemd(b"READY=1")
            self._changed.set()
            work = (self._feed.follow(), self._feed.look_up_hosts(), self._keep_updated(), self._watch())
            parts += map(asyncio.create_task, (stopping.wait(), self._choose_upstream(), self._check(), *work))
            for part in (await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED))[0]:
                part.result()
        finally:
            with contextlib.suppress(TimeoutError):  # a signal during its reload could end HAProxy and its connections
                await asyncio.wait_for(self._updating.acquire(), STOP_SECONDS)
            for part in parts:
                part.cancel()
            self._is_serving = False
            with contextlib.suppress(OSError):
                self._publish()
                Path(self._settings.run_dir, "status.json").unlink(missing_ok=True)
                await self._feed.save()
            self._unbound.stop()
            self._balancer.retire()

    async def _keep_updated(self) -> None:
        while True:
            await self._changed.wait()
            async with self._updating:
                self._changed.clear()
                await self._update()

    async def _update(self) -> None:
        trouble, current, vips = "", self._records(), list(self._vips())
        # HAProxy is first, so that a VIP accepts connections once its name resolves.
        for step in (self._balancer.serve(vips), self._unbound.serve(self._dns, self._upstream, current)):
            try:
                await step
            except _FAILURES as error:
                log.error("%s", error)
                trouble = str(error)
        self._troubles[NamesTrouble.UPDATE] = trouble
        self._report()

    def _records(self) -> records.Records:
        feed, known, settings = self._feed, self._feed.known, self._settings
        if (basis := (known.hosts, settings, feed.unresolved)) != self._records_basis:
            self._records_basis, self._of_apps = basis, {}
            feed.forget_hosts()
        cached = self._of_apps
        self._of_apps = {
            id: cached[id] if id in cached and cached[id][0] is app else (app, records.of_app(app, feed.address_of))
            for id, app in known.apps.items()
        }
        names = {vip.name for app in known.apps.values() for vip in app.vips}
        known.vips = assign_addresses(names, known.vips, settings.vip_network)
        everything = records.of_vips(known.vips)
        for _, of_app in self._of_apps.values():
            everything |= of_app
        return everything | records.of_cluster(settings, known.master, known.marathon, feed.address_of)

    def _vips(self) -> Iterator[tuple[str, IngressRoute]]:
        """Apps that share a VIP have one route."""
        known, address_of = self._feed.known, self._feed.address_of
        vips = (vip for app in known.apps.values() for vip in app.vips if vip.name in known.vips)
        ordered = sorted(vips, key=lambda vip: (vip.name, vip.port))
        for (name, port), group in itertools.groupby(ordered, lambda vip: (vip.name, vip.port)):
            shared = list(group)
            upstreams = (_replace(each, host=address_of(each.host)) for vip in shared for each in vip.upstreams)
            route = IngressRoute(
                f"/{name}",
                port,
                checked=all(vip.checked for vip in shared),
                instances=sum(vip.instances for vip in shared),
                upstreams=tuple(each for each in upstreams if each.host),
            )
            yield known.vips[name], route

    def _publish(self) -> None:
        settings = self._settings
        resolv_conf.publish(settings, self._dns, serving=self._is_serving, reachable=self._is_reachable)
        if (mounted := (self._is_serving, _identity(settings.resolv_conf))) != self._mounted:
            namespaces.mount_resolv_conf(settings.run_dir, serving=self._is_serving)
            self._mounted = mounted

    async def _watch(self) -> None:
        """Notices changed files, and programs that have exited."""
        seen: object = None
        while True:
            if self._unbound.has_exited or self._balancer.has_exited:
                raise ChildProcessError(f"{'unbound' if self._unbound.has_exited else 'HAProxy'} has exited")
            files = (str(self._settings_file), self._settings.resolv_conf, *resolv_conf.UPLINK_FILES)
            if (present := list(map(_identity, files))) != seen:
                seen = present
                self._read_files()
                await host_resolvers.register(self._settings)
            await asyncio.sleep(_FILE_SECONDS)

    def _read_files(self) -> None:
        before = (self._settings, self._dns)
        try:
            self._dns = resolv_conf.read_host(self._settings)
            if self._dns.host.servers != before[1].host.servers:
                self._upstream = self._dns.host.servers[0]
            self._publish()
            settings = msgspec.json.decode(self._settings_file.read_bytes(), type=NamesSettings)
            self._settings = self._settings if settings == self._settings else settings
            self._troubles[NamesTrouble.FILES] = ""
        except _FAILURES as error:
            self._troubles[NamesTrouble.FILES] = str(error)
        if before != (self._settings, self._dns):
            self._changed.set()

    async def _check(self) -> None:
        """Takes the resolver out of the files of tasks that it does not answer: they would wait for it every time."""
        settings = self._settings

        def ask() -> bool:
            return any(answers(settings.address, settings.port, "mesos", 1) for _ in range(_PATIENCE))

        def is_reachable() -> bool:
            results = list(itertools.islice(namespaces.in_containers(ask), 2))
            return any(results) if results else self._is_reachable

        for turn in itertools.count():
            self._is_serving = await asyncio.to_thread(ask)
            if settings.namespace and self._is_serving and turn % 3 == 0:
                self._is_reachable = await asyncio.to_thread(is_reachable)
            self._read_files()  # Docker's networks are not files
            try:
                await self._feed.save()
                self._troubles[NamesTrouble.DISK] = ""
            except OSError as error:
                self._troubles[NamesTrouble.DISK] = f"cannot write to {settings.work_dir}: {error.strerror}"
            if self._troubles[NamesTrouble.UPDATE] or self._feed.unresolved:
                self._changed.set()
            self._report()
            await asyncio.sleep(_CHECK_SECONDS)

    async def _choose_upstream(self) -> None:
        while True:
            servers = self._dns.host.servers
            chosen = await asyncio.to_thread(host_resolvers.first_answering, servers, self._settings.port)
            if servers == self._dns.host.servers and chosen != self._upstream:
                log.info("forwarding other names to %s", chosen)
                self._upstream = chosen
                self._changed.set()
            await asyncio.sleep(_CHECK_SECONDS)

    def _present_troubles(self) -> Iterator[tuple[NamesTrouble, str]]:
        """The gravest first."""
        settings = self._settings
        if not self._is_serving:
            yield NamesTrouble.RESOLVER, "unbound does not answer"
        if not self._is_reachable:
            yield NamesTrouble.FIREWALL, f"a firewall keeps containers from port 53 of {settings.address}"
        if _identity(settings.resolv_conf) is None:
            yield NamesTrouble.RESOLV_CONF, f"there is no {settings.resolv_conf}"
        yield from ((code, message) for code, message in self._troubles.items() if message)
        if self._feed.trouble:
            yield NamesTrouble.MARATHON, self._feed.trouble
        for host in self._feed.unresolved:
            yield NamesTrouble.UNRESOLVED_HOST, f"cannot resolve the host {host}"

    def _report(self) -> None:
        settings, known = self._settings, self._feed.known
        code, trouble = next(self._present_troubles(), ("", ""))
        problems = [f"{id}: {problem}" for id, app in known.apps.items() for problem in app.problems]
        problems += [
            f"{id}: {vip.name}.{VIP_DOMAIN} is not served: names.network is full"
            for id, app in known.apps.items()
            for vip in app.vips
            if vip.name not in known.vips and not self._changed.is_set()
        ]
        report = {
            "apps": sum(bool(app.tasks) for app in known.apps.values()),
            "vips": len(known.vips),
            "trouble": trouble,
            "trouble_code": code,
            "problems": sorted(problems),
        }
        if (status := msgspec.json.encode(report)) != self._status:
            with contextlib.suppress(OSError):  # a full disk must not end the service
                write_atomically(Path(settings.run_dir, "status.json"), status + b"\n")
                self._status = status


def _identity(path: str | Path) -> tuple[int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns


def _retire_leftovers(run_dir: str) -> None:
    """End the unbound and the listeners of a controller that was killed."""
    signals = {f"{run_dir}/{CONFIGURATION}": signal.SIGKILL, f"{run_dir}/haproxy.cfg": signal.SIGUSR1}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it may have ended
            program, *arguments = (process / "cmdline").read_text(errors="replace").split("\0")
            if program.endswith(("/unbound", "/haproxy")):
                for path in signals.keys() & arguments:
                    os.kill(int(process.name), signals[path])


def _tell_systemd(state: bytes) -> None:
    if path := os.environ.get("MESOS_NOTIFY_SOCKET"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            connection.sendto(state, path.replace("@", "\0", 1) if path[0] == "@" else path)


def main() -> NoReturn:
    parser = argparse.ArgumentParser(prog="mesos-names", description="Serve the names and VIPs of a Marathon's apps.")
    parser.add_argument("settings", type=Path, help="the file of settings, as JSON")
    settings_file = parser.parse_args().settings
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    os.umask(0o022)  # unbound and tasks read their files as other users
    os.environ["MESOS_NOTIFY_SOCKET"] = os.environ.pop("NOTIFY_SOCKET", "")  # HAProxy would claim to be the service

    async def serve() -> NoReturn:
        status = 0
        try:
            controller = NamesController(settings_file)
            await controller.run()
        except _FAILURES as error:
            log.error("%s", error)
            status = 1
        os._exit(status)  # asyncio would kill HAProxy, and wait for lookups

    asyncio.run(serve())
