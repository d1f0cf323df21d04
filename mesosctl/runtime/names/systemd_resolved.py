"""Tells systemd-resolved of our domains."""

from __future__ import annotations

import asyncio
import logging
import os

from mesosctl.runtime.names.records import ZONES
from mesosctl.runtime.names.settings import NamesSettings

log = logging.getLogger(__name__)

_REGISTER = """\
systemctl is-active --quiet systemd-resolved || exit 0
link=$1 address=$2
shift 2
resolvectl domain "$link" "$@" && resolvectl default-route "$link" no && resolvectl dnssec "$link" no &&
    resolvectl dnsovertls "$link" no && resolvectl dns "$link" "$address"
"""
"""The server is last: before the domains are set, it would get all names, and forward them back."""


async def register(settings: NamesSettings) -> None:
    """Route our domains to our link in systemd-resolved: with nss-resolve, programs do not read resolv.conf.

    The setting ends with the link.
    """
    if not (settings.namespace and os.path.exists("/run/systemd/resolve")):
        return
    arguments = (settings.namespace, settings.address, *(f"~{zone}" for zone in ZONES))
    process = await asyncio.create_subprocess_exec("timeout", "10", "sh", "-c", _REGISTER, "sh", *arguments)
    if await process.wait():
        log.warning("systemd-resolved has not accepted our domains, so programs that use nss-resolve lack them")
