"""Tells systemd-resolved to send queries for the cluster's domains to mesos-names, the cluster's DNS service.

This is needed because programs on a host with nss-resolve ask systemd-resolved directly, and ignore resolv.conf. The
domains are registered on the network link (interface) that mesos-names creates.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Iterator
from pathlib import Path

from mesosctl.runtime.names.records import ZONES
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.names_trouble import NamesFinding, NamesTrouble

log = logging.getLogger(__name__)

_RUN_DIR = Path("/run/systemd/resolve")
_DOMAINS = tuple(f"~{zone}" for zone in ZONES)
"""The cluster's zones as systemd-resolved's routing domains. With the `~`, they are not used as search domains."""
_CHECK_SECONDS = 2.0
# The script below does nothing unless systemd-resolved is running. Otherwise it assigns the domains to the link, and
# keeps all other queries off the link (`default-route no`). It turns off DNSSEC and DNS over TLS for the link. Last, it
# makes mesos-names the link's DNS server.
_REGISTER_SCRIPT = """\
systemctl is-active --quiet systemd-resolved || exit 0
link=$1 address=$2
shift 2
resolvectl domain "$link" "$@" && resolvectl default-route "$link" no && resolvectl dnssec "$link" no &&
    resolvectl dnsovertls "$link" no && resolvectl dns "$link" "$address"
"""
"""The shell script that registers the domains. Its arguments are the link, mesos-names' address, and the domains.

The DNS server must be set last. If the server were set without the domains, mesos-names would get queries for all
names, and would forward them back to systemd-resolved.
"""


class DomainRegistration:
    """Registers the cluster's domains with systemd-resolved, and registers them again whenever necessary.

    The registration is lost when the link or systemd-resolved's state files are deleted, and after `resolvectl revert`.
    """

    def __init__(self, settings: NamesSettings) -> None:
        self._link = settings.namespace  # mesos-names gives its link and its network namespace the same name
        self._address = settings.address
        self._repeated_error = ""

    async def run(self) -> None:
        """Check the registration every few seconds, forever, and register the domains if they are missing.

        The first failure to register is logged. From the second failure in a row, `findings` reports the failure too.
        """
        failed_last_time = False
        while True:
            error = await self._register() if self._needs_registration() else ""
            if error and not failed_last_time:
                log.warning("systemd-resolved has not accepted our domains, trying again: %s", error)

            # A single failure may come from a restart of systemd-resolved, or from a repair of the link.
            self._repeated_error = error if failed_last_time else ""
            failed_last_time = bool(error)
            await asyncio.sleep(_CHECK_SECONDS)

    def findings(self) -> Iterator[NamesFinding]:
        """Yield a problem for the status file of mesos-names if the registration keeps failing."""
        if self._repeated_error:
            message = f"systemd-resolved does not take the cluster's domains: {self._repeated_error}"
            yield NamesFinding(NamesTrouble.SYSTEMD_RESOLVED, message)

    def _needs_registration(self) -> bool:
        """Return whether systemd-resolved is present, and lacks the domains or the DNS server for the link."""
        if not self._link or not _RUN_DIR.exists():
            return False

        # Reading systemd-resolved's state file is cheaper than running resolvectl. The file's format is private, but a
        # new format would be harmless: the domains would only be registered again at each check.
        try:
            state_of_link = (_RUN_DIR / "netif" / str(socket.if_nametoindex(self._link))).read_text()
        except OSError:
            return True
        registered_values = set(state_of_link.replace("=", " ").split())  # the file has lines of KEY=VALUE VALUE ...
        return not registered_values.issuperset((self._address, *_DOMAINS))

    async def _register(self) -> str:
        """Register the domains, unless systemd-resolved is inactive. Return an error message, or "" on success."""
        command = ("timeout", "10", "sh", "-c", _REGISTER_SCRIPT, "sh", self._link, self._address, *_DOMAINS)
        process = await asyncio.create_subprocess_exec(*command, stderr=asyncio.subprocess.PIPE)
        _, stderr = await process.communicate()
        if process.returncode == 0:
            return ""
        return stderr.decode(errors="replace").strip() or "no answer"
