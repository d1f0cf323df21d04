"""Checks that tasks can reach the DNS resolver and the virtual IPs (VIPs) of mesos-names, and repairs the network.

mesos-names is the service on each agent host that gives apps DNS names. The service calls
`NetworkWatch.check_and_repair` every few seconds. That method runs the tests ("probes") of `probes.py`, and restores
missing routes and firewall rules with a shell script. It keeps the results for the service's status file.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from mesosctl.runtime.names import probes
from mesosctl.runtime.names.probes import ContainerReach
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.names_trouble import NamesFinding, NamesTrouble

log = logging.getLogger(__name__)

_REPAIR_SECONDS = 10
"""The time limit of the repair script."""


class NetworkWatch:
    """Runs the network probes and the repairs, and keeps the latest results."""

    def __init__(self, settings: NamesSettings, script: Path) -> None:
        """Start with the assumption that the network works.

        `script` is the shell script that creates the network when the service starts. With the argument `repair`, the
        script restores what is missing.
        """
        self._settings, self._script = settings, script
        self._has_routes = self._vip_answers = True
        self._blocked_mark = Path(settings.run_dir, "containers-blocked")
        """A file that tells the next controller that containers cannot reach the resolver."""
        self._container_reach = ContainerReach.NOTHING if self._blocked_mark.exists() else ContainerReach.UNKNOWN
        self._bridge_is_cut_off = False
        self.resolver_answers = True

    @property
    def containers_reach_resolver(self) -> bool:
        return self._container_reach is not ContainerReach.NOTHING

    def list_findings(self) -> Iterator[NamesFinding]:
        """Yield the problems that the last check found, the most serious first."""
        address, vips = self._settings.address, self._settings.vip_network
        if not self._has_routes:
            yield NamesFinding(NamesTrouble.ROUTE, f"the routes to {address} and {vips} cannot be restored")
        if not self.resolver_answers:
            yield NamesFinding(NamesTrouble.RESOLVER, "the resolver does not answer")
        if not self._vip_answers:
            yield NamesFinding(NamesTrouble.VIPS, "the VIPs do not answer")
        if self._bridge_is_cut_off:
            yield NamesFinding(NamesTrouble.BRIDGE, "docker0 has lost its address, so its containers reach nothing")
        elif self._container_reach is ContainerReach.NOTHING:
            yield NamesFinding(NamesTrouble.FIREWALL, f"a firewall keeps containers from port 53 of {address}")
        if self._container_reach is ContainerReach.RESOLVER_ONLY:
            yield NamesFinding(NamesTrouble.CONTAINER_VIPS, f"containers cannot reach the VIPs in {vips}")

    async def check_and_repair(self, bridge_networks: Sequence[str], *, has_vips: bool) -> None:
        """Restore missing routes, and probe the resolver and the VIPs from the host and from Docker containers.

        `bridge_networks` are the IP networks of Docker's bridges.

        HAProxy normally serves the VIPs in a network namespace of its own. Raises FileNotFoundError if that namespace
        has been deleted, because HAProxy must then be restarted in a new namespace.
        """
        namespace = self._settings.namespace
        if namespace and not os.path.exists(f"/run/netns/{namespace}"):
            raise FileNotFoundError(f"the network namespace {namespace} has been deleted")

        await self._restore_routes()

        # Probe an address only if the host has the route to it. Otherwise the probe would follow the default route, and
        # could leave the host.
        self.resolver_answers = probes.has_address(self._settings) and await self._run_probe(probes.resolver_answers)
        can_try_vip = has_vips and self._has_routes
        self._vip_answers = not can_try_vip or await self._run_probe(probes.vip_answers)

        self._bridge_is_cut_off = bool(namespace) and probes.bridge_is_cut_off()
        if namespace and self.resolver_answers:
            await self._probe_from_containers(bridge_networks, with_vip=can_try_vip and self._vip_answers)

    async def _run_probe(self, probe: Callable[[NamesSettings], bool]) -> bool:
        try:
            return await asyncio.to_thread(probe, self._settings)
        except OSError:
            return False

    async def _restore_routes(self) -> None:
        if not probes.has_routes(self._settings):
            # Log only the first of several attempts in a row.
            if self._has_routes:
                log.warning("restoring the routes to %s and %s", self._settings.address, self._settings.vip_network)
            await self._repair()
        self._has_routes = probes.has_routes(self._settings)

    async def _probe_from_containers(self, bridge_networks: Sequence[str], *, with_vip: bool) -> None:
        """Find out what the containers on Docker's bridges can reach. If nothing, repair the network and probe
        again.
        """
        probe = partial(probes.probe_from_containers, self._settings, bridge_networks, with_vip=with_vip)
        reach = await asyncio.to_thread(probe)
        if reach is ContainerReach.NOTHING:
            await self._repair()
            reach = await asyncio.to_thread(probe)

        # UNKNOWN means that there was no container to probe from. In that case, keep an earlier result of NOTHING.
        # Otherwise the next container would be told to use a resolver that it cannot reach.
        keeps_last_failure = reach is ContainerReach.UNKNOWN and self._container_reach is ContainerReach.NOTHING
        if not keeps_last_failure:
            self._container_reach = reach
        with contextlib.suppress(OSError):
            if self.containers_reach_resolver:
                self._blocked_mark.unlink(missing_ok=True)
            else:
                self._blocked_mark.touch()

    async def _repair(self) -> None:
        """Run the network script to restore routes and firewall rules. The next probe shows whether it worked."""
        repair = await asyncio.create_subprocess_exec("timeout", str(_REPAIR_SECONDS), "sh", self._script, "repair")
        await repair.wait()
