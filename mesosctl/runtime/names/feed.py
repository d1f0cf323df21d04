"""Keeps a local copy of the DNS names and virtual IPs (VIPs) of Marathon's apps, for the service mesos-names.

`NameFeed` long-polls Marathon's `/v2/names`, and resolves the host names in the answers to IP addresses. It also saves
the names and addresses to disk. After a restart, the service can therefore answer DNS queries even while Marathon is
unreachable.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import ipaddress
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import aiohttp
import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.runtime.balancing.host_addresses import look_up_host
from mesosctl.runtime.balancing.state_files import read_stored
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.shared.marathon_model.answers.balancers import StopNotice
from mesosctl.shared.marathon_model.ingress import PortNumber
from mesosctl.shared.marathon_model.names import NamedApp, NamesAnswer, RelativeName

_RETRY_SECONDS = 0.5
_LOOKUP_SECONDS = 60.0
"""How long the address of a host is used before the host's name is looked up again."""
_NO_STATE_MESSAGE = "Marathon has no state at all, so the last names are kept; deploying any app replaces them"
_replace = msgspec.structs.replace


class KnownNames(msgspec.Struct):
    """Everything that the service knows about the cluster's names. It is stored in `names.json`."""

    apps: dict[str, NamedApp] = {}
    """The apps by id. Each app's VIPs list only the tasks that should get traffic."""
    master: tuple[str, PortNumber] | None = None
    """The host and port of the leading master."""
    marathon: tuple[str, PortNumber] | None = None
    """The host and port of the leading Marathon."""
    hosts: dict[str, str] = {}
    """The IP address for each host name. It is "" if the name has never been resolved."""
    vips: dict[RelativeName, str] = {}
    """The address that each VIP has on this host."""


@functools.lru_cache(maxsize=2**14)
def _normalize_ip(host: str) -> str:
    """Return `host` in canonical form if it is an IP address, and "" otherwise."""
    try:
        return str(ipaddress.ip_address(host.partition("%")[0]))
    except ValueError:
        return ""


class NameFeed(MarathonFollower):
    """Updates `known` from Marathon and from DNS lookups, and sets the event `changed` after each update.

    The base class calls `_poll` in a loop. The inherited attribute `trouble` is a message that says why the names may
    be out of date. It is empty if nothing is wrong.
    """

    def __init__(self, settings: Callable[[], NamesSettings], changed: asyncio.Event) -> None:
        super().__init__(settings, data_name="names", retry_seconds=_RETRY_SECONDS)
        self._changed = changed
        self._file = Path(settings().work_dir) / "names.json"
        self._saved = b""
        self._writer = ThreadPoolExecutor(1)
        """The thread that writes `names.json`.

        A single thread keeps the writes in order, so that an earlier write cannot overwrite the last one at shutdown.
        """
        self._needed_hosts: set[str] = set()
        """The host names that have been passed to `address_of`. `look_up_hosts` keeps resolving these names."""
        self._has_new_host = asyncio.Event()
        self.known = read_stored(self._file, KnownNames, "names") or KnownNames()
        self.notice: StopNotice | None = None
        """The tasks that have left `known`, and wait to be stopped."""

    def address_of(self, host: str) -> str:
        """Return the IP address of a host, or "" if it is not known yet. A new name is queued for `look_up_hosts`."""
        if address := _normalize_ip(host):
            return address
        if host not in self._needed_hosts:
            self._needed_hosts.add(host)
            self._has_new_host.set()
        return _normalize_ip(self.known.hosts.get(host, ""))

    @property
    def unresolved(self) -> list[str]:
        """The needed hosts whose names could not be resolved."""
        return sorted(host for host in self._needed_hosts if self.known.hosts.get(host) == "")

    def forget_hosts(self) -> None:
        """Stop resolving all hosts. A host is resolved again once it is passed to `address_of`."""
        self._needed_hosts = set()

    async def look_up_hosts(self) -> None:
        """Keep resolving the needed host names. A new name is looked up at once, and a known name every minute.

        Names that have no address yet are retried every few seconds. A host keeps its last address if a lookup fails.
        """
        next_lookup_at: dict[str, float] = {}
        while True:
            self._has_new_host.clear()
            now, hosts = time.monotonic(), self.known.hosts
            due = [host for host in self._needed_hosts if not hosts.get(host) or next_lookup_at.get(host, 0) < now]
            addresses = zip(due, await asyncio.gather(*map(_look_up, due)), strict=True)
            next_lookup_at |= dict.fromkeys(due, now + _LOOKUP_SECONDS)

            # Replace the dict instead of modifying it. `controller.py` keeps the previous dict, and detects changes by
            # comparing the two.
            self.known.hosts = hosts | {host: address or hosts.get(host, "") for host, address in addresses}
            if self.known.hosts != hosts:
                self._changed.set()

            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._has_new_host.wait(), 5)

    async def save(self) -> None:
        """Write `known` to disk if it has changed. Raises OSError."""
        if (content := msgspec.json.encode(self.known)) != self._saved:
            await asyncio.wrap_future(self._writer.submit(write_atomically, self._file, content))
            self._saved = content

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        """Wait for Marathon's next answer, apply the answer, and return its digest.

        `digest` is a hash that identifies the previous answer. Marathon does not respond until it has something newer,
        or until a timeout.
        """
        answer = await self._fetch_next_answer(session, url, "/v2/names", digest, NamesAnswer)
        if answer.digest != digest:
            self.apply_answer(answer)
            self._changed.set()
        return answer.digest

    def apply_answer(self, answer: NamesAnswer) -> None:
        """Merge an answer of Marathon into `known`. The answer lists either all apps or only the changed apps."""
        known = self.known
        known.master, known.marathon = answer.master or known.master, answer.marathon or known.marathon

        # Marathon may have lost its data, so keep serving the last names.
        if answer.blank and known.apps:
            self.trouble = _NO_STATE_MESSAGE
            return

        # A `complete` answer lists all apps. The first answer after a blank one must replace all apps too, because the
        # old apps were kept while Marathon had no state.
        replaces_all_apps = answer.complete or self.trouble == _NO_STATE_MESSAGE
        apps = {} if replaces_all_apps else dict(known.apps)
        for id, raw in answer.apps.items():
            try:
                app = msgspec.json.decode(raw, type=NamedApp | None)
            except msgspec.ValidationError as error:
                app = NamedApp(problems=(f"its names are not served: {error}",))
            if app is None:  # the app has been removed
                apps.pop(id, None)
                continue

            # Keep only those tasks ("upstreams") of each VIP that should get traffic. A task whose health is still
            # unknown is kept only if it is already getting traffic (`in_use`).
            previous_app = known.apps.get(id, NamedApp())
            in_use = {upstream.task for vip in previous_app.vips for upstream in vip.upstreams}
            vips = tuple(_replace(vip, upstreams=tuple(select_upstreams(vip.upstreams, in_use))) for vip in app.vips)
            apps[id] = _replace(app, vips=vips)

        known.apps, self.notice, self.trouble = apps, answer.notice, ""


async def _look_up(host: str) -> str:
    """Return the IP address of a host, or "" if the lookup fails."""
    try:
        return (await look_up_host(host)).preferred
    except (OSError, ValueError):
        return ""
