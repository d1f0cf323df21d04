"""Routes our domains to our link in systemd-resolved: with nss-resolve, programs do not read resolv.conf."""

from __future__ import annotations

import asyncio
import logging
import os

from mesosctl.runtime.names.records import ZONES
from mesosctl.runtime.names.settings import NamesSettings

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
    """The setting ends with the link, or with systemd-resolved's own files."""

    def __init__(self, settings: NamesSettings) -> None:
        self._settings = settings
        self._is_due = asyncio.Event()

    def renew(self) -> None:
        self._is_due.set()

    async def keep(self) -> None:
        while True:
            await self._is_due.wait()
            self._is_due.clear()
            await self._register()

    async def _register(self) -> None:
        """Try until it is done. systemd-resolved writes its files before it is active, and gives no later sign."""
        has_warned = False
        while self._settings.namespace and os.path.exists(_RUN_DIR):
            status, complaint = await self._run_resolvectl()
            if status == 0:
                return

            if status != _NOT_ACTIVE and not has_warned:
                log.warning("systemd-resolved has not accepted our domains, trying again: %s", complaint)
                has_warned = True
            await asyncio.sleep(_RETRY_SECONDS)

    async def _run_resolvectl(self) -> tuple[int, str]:
        arguments = (self._settings.namespace, self._settings.address, *(f"~{zone}" for zone in ZONES))
        command = ("timeout", "10", "sh", "-c", _REGISTER, "sh", *arguments)
        process = await asyncio.create_subprocess_exec(*command, stderr=asyncio.subprocess.PIPE)
        _, complaint = await process.communicate()
        return await process.wait(), complaint.decode(errors="replace").strip() or "no answer"
