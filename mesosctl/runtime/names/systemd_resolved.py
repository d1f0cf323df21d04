"""Routes our domains to our link in systemd-resolved: with nss-resolve, programs do not read resolv.conf."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Iterator

from mesosctl.runtime.names.records import ZONES
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.names_trouble import NamesFinding, NamesTrouble

log = logging.getLogger(__name__)

_RUN_DIR = "/run/systemd/resolve"
_RETRY_SECONDS = 2.0
_NOT_ACTIVE = 3
_REGISTER = f"""\
systemctl is-active --quiet systemd-resolved || exit {_NOT_ACTIVE}
link=$1 address=$2
shift 2
resolvectl domain "$link" "$@" && resolvectl default-route "$link" no && resolvectl dnssec "$link" no &&
    resolvectl dnsovertls "$link" no && resolvectl dns "$link" "$address"
"""
"""The server is last: before the domains are set, it would get all names, and forward them back."""


class DomainRegistration:
    """Tells systemd-resolved which domains are ours. It forgets them when our link or its own files are deleted."""

    def __init__(self, settings: NamesSettings) -> None:
        self._settings = settings
        self._is_requested = asyncio.Event()
        self._refusal = ""

    def request(self) -> None:
        self._is_requested.set()

    async def run(self) -> None:
        while True:
            await self._is_requested.wait()
            self._is_requested.clear()
            await self._register()
            self._refusal = ""

    def findings(self) -> Iterator[NamesFinding]:
        if self._refusal:
            message = f"systemd-resolved does not take the cluster's domains: {self._refusal}"
            yield NamesFinding(NamesTrouble.SYSTEMD_RESOLVED, message)

    async def _register(self) -> None:
        """Try until it is done. systemd-resolved writes its files before it is active, and gives no later sign."""
        was_refused = False
        while self._settings.namespace and os.path.exists(_RUN_DIR):
            status, complaint = await self._run_resolvectl()
            if status == 0:
                return

            is_refused = status != _NOT_ACTIVE
            if is_refused and not was_refused:
                log.warning("systemd-resolved has not accepted our domains, trying again: %s", complaint)

            # A single refusal may come from a restart of systemd-resolved, or from a repair of our link.
            self._refusal = complaint if is_refused and was_refused else ""
            was_refused = is_refused
            await asyncio.sleep(_RETRY_SECONDS)

    async def _run_resolvectl(self) -> tuple[int, str]:
        arguments = (self._settings.namespace, self._settings.address, *(f"~{zone}" for zone in ZONES))
        command = ("timeout", "10", "sh", "-c", _REGISTER, "sh", *arguments)
        process = await asyncio.create_subprocess_exec(*command, stderr=asyncio.subprocess.PIPE)
        _, complaint = await process.communicate()
        return await process.wait(), complaint.decode(errors="replace").strip() or "no answer"
