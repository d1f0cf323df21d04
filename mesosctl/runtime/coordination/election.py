"""Enters a master in the leader election on ZooKeeper, and tracks whether it leads.

Each master is a candidate, and creates an ephemeral sequential node below a common path. The candidate whose node has
the lowest number leads. Several times per session timeout, each candidate "checks" the election by reading the nodes.

A leader that is cut off from ZooKeeper must step down before a successor can be elected. So the result of a check is
valid only for a limited time, the "lease", and each successful check renews the lease. The lease is measured with the
master's own clock, and always ends before ZooKeeper can expire the session. While a leader's lease lasts, no other
master can take over, even if the connection breaks or the leader's process freezes.

If the leader's process exits, a successor need not wait for the lease. A watchdog process (`SessionReleaser`) then
closes the session, so that the successor is elected at once.

In every check, a leader also writes to its own node. A read would not prove that the leader still leads, because a
ZooKeeper server that has lost its quorum still answers reads.

A candidate is in one of three states:

    uncertain    the lease has run out, so no leader is known
    following    another candidate's node is the lowest
    leading      this session's node is the lowest, and a quorum has accepted a write to that node
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress

from kazoo.exceptions import AuthFailedError, KazooException, NoAuthError, NoNodeError

from mesosctl.runtime.coordination.address import ZooKeeperUrl
from mesosctl.runtime.coordination.detection import CANDIDATE_PREFIX, sort_candidates, wait_for_event
from mesosctl.runtime.coordination.release import SessionReleaser
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.errors import DecodeError

log = logging.getLogger(__name__)

CHECKS_PER_TIMEOUT = 4
LEASE_FRACTION = 0.85
"""The length of the lease, as a fraction of the session timeout.

The fraction is less than 1 because a session may expire a little earlier than its client expects. The reason is that
ZooKeeper's servers report live sessions to ZooKeeper's own leader only about once a second.
"""
RETRY_SECONDS = 0.5
RECONNECT_SECONDS = 2.0
"""How long a candidate that is shutting down waits for a connection, which it needs to close its session.

This time is longer than the longest pause between the session's attempts to connect.
"""


def monotonic() -> float:
    """Return the time in seconds of a monotonic clock that keeps running while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Election:
    """One master's part in the election. Create it in a running event loop, and call `run`."""

    def __init__(self, url: ZooKeeperUrl, info: MasterInfo, session_timeout: float) -> None:
        """`info` is what this master publishes in its node. `session_timeout` is in seconds."""
        self.url = url
        self.leader: MasterInfo | None = None
        """The leader, as far as it is known."""
        self.leads = False
        """Whether this master leads. A master that loses the lead must exit, so this becomes True at most once."""
        self.changed = asyncio.Event()
        """This event is set when `leader` or `leads` changes. Whoever waits for the event must clear it."""

        self._check_due = asyncio.Event()
        self.session = ZooKeeperSession(url, session_timeout, self._check_due.set)
        self._releaser = SessionReleaser(url)

        self._info = info
        self._valid_until = 0.0
        self._own_node: str | None = None
        self._leading_node: str | None = None

    @property
    def has_valid_lease(self) -> bool:
        """Whether the lease still holds, so that the known leader is certain."""
        return monotonic() < self._valid_until

    @property
    def _check_interval(self) -> float:
        """The seconds between two checks. They can change during a check, if the session connects meanwhile."""
        return self.session.timeout / CHECKS_PER_TIMEOUT

    @property
    def _check_timeout(self) -> float:
        """How many seconds a check may take. A leader waits only until its lease ends."""
        return max(RETRY_SECONDS, self._valid_until - monotonic()) if self.leads else self.session.timeout

    async def run(self) -> None:
        """Take part in the election until cancelled, and keep `leader` and `leads` up to date.

        On cancellation the session is closed, so that another master can lead at once. Raises PermissionError if
        ZooKeeper does not let this master write below its path.
        """
        self.session.start()
        try:
            while True:
                # Clear the event before the check, so that a change during the check causes another check.
                self._check_due.clear()
                pause = self._check_interval
                if key := self.session.key:
                    self._releaser.register_session(key)
                    started_at = monotonic()
                    try:
                        async with asyncio.timeout(self._check_timeout):
                            await self._check()
                        # A slow check has used up part of the lease, so the next one must not be late too.
                        pause = max(0.0, started_at + self._check_interval - monotonic())
                    except TimeoutError:
                        log.warning("ZooKeeper is not responding")
                        pause = min(pause, RETRY_SECONDS)
                    except (NoAuthError, AuthFailedError) as error:
                        # Trying again cannot help, and would leave a master that runs but never joins.
                        raise PermissionError(
                            f"ZooKeeper refuses access to {self.url.path} ({error!r}): specify the user and password "
                            "that it was created with, as zk://user:password@host:port/path"
                        ) from None
                    except KazooException as error:
                        log.warning("Cannot take part in the election: %r", error)
                        pause = min(pause, RETRY_SECONDS)

                # A leader steps down only when its lease ends, and not after a single failed check. Otherwise each
                # restart of a ZooKeeper server could cause a failover.
                if not self.has_valid_lease:
                    self._publish_result(None, leads=False)

                # If there is a lease, wake up no later than at its end, to step down in time.
                lease_seconds_left = self._valid_until - monotonic()
                if lease_seconds_left > 0:
                    pause = min(pause, lease_seconds_left)
                await wait_for_event(self._check_due, pause)
        finally:
            has_lease = self.has_valid_lease
            # Give up the lease first, because another master leads as soon as the session is closed.
            self._valid_until = 0.0
            try:
                await self._leave(wait_for_connection=has_lease)
            finally:
                self._releaser.dismiss()

    async def _leave(self, *, wait_for_connection: bool) -> None:
        """Close the session. With `wait_for_connection`, first wait briefly until the session is connected.

        Closing needs a connection. If ZooKeeper has just been restarted, this candidate may not have reconnected yet. A
        session that is left open makes the successor wait for the whole session timeout.
        """
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(RECONNECT_SECONDS):
                    while wait_for_connection and not self.session.connected:
                        self._check_due.clear()
                        await self._check_due.wait()
        finally:
            await self.session.close()

    async def _check(self) -> None:
        """Make sure that this master is a candidate, find the leader, and renew the lease."""
        # Count the lease from the time before the requests are sent. ZooKeeper restarts the session timeout when it
        # receives a request. A lease that was counted from the answer could therefore outlast the session.
        started_at = monotonic()

        if self._own_node is None:
            await self.session.ensure_path(self.url.path)
        # Both requests are sent together, because on a busy host each round trip costs a good part of the lease.
        names, owns_node = await asyncio.gather(self._list_candidates(), self._owns_node())
        # It is not enough that our node's name is listed. If the path was recreated, another candidate may have been
        # given the same number. So `_owns_node` also checks the node's owner.
        if self._own_node not in names or not owns_node:
            self._own_node = await self._ensure_own_node(names)
            names = await self._list_candidates()

        leading_node = names[0] if names else None
        if leading_node != self._leading_node or self.leader is None:
            leader = await self._read_candidate(leading_node) if leading_node else None
        else:
            leader = self.leader
        self._leading_node = leading_node

        leads = leading_node is not None and leading_node == self._own_node
        if leads:
            await self.session.set(f"{self.url.path}/{leading_node}", encode(self._info))
        self._valid_until = started_at + self.session.timeout * LEASE_FRACTION
        self._publish_result(leader, leads=leads)

    async def _list_candidates(self) -> list[str]:
        return sort_candidates(await self.session.children(self.url.path, watch=True))

    async def _owns_node(self) -> bool:
        """Return whether the node that this master created exists, and belongs to the current session."""
        if self._own_node is None:
            return False
        state = await self.session.exists(f"{self.url.path}/{self._own_node}")
        return state is not None and state.owner_session_id == self.session.id

    async def _ensure_own_node(self, names: list[str]) -> str:
        """Return the name of this session's candidate node, and create the node if there is none."""
        # An earlier attempt to create the node may have succeeded although its answer was lost, so look for that node
        # first. If this master created a second node, it would not recognize the first node as its own. Nobody would
        # lead once the first node had the lowest number.
        for name in names:
            state = await self.session.exists(f"{self.url.path}/{name}")
            if state is not None and state.owner_session_id == self.session.id:
                return name

        prefix = f"{self.url.path}/{CANDIDATE_PREFIX}"
        path = await self.session.create(prefix, encode(self._info), ephemeral=True, sequence=True)
        log.info("Joined the election as %s", path)
        return path.rpartition("/")[2]

    async def _read_candidate(self, name: str) -> MasterInfo | None:
        """Return the MasterInfo in a candidate's node, or None if the node is gone or unreadable."""
        with suppress(NoNodeError):
            content, _ = await self.session.get(f"{self.url.path}/{name}")
            try:
                return decode(MasterInfo, content)
            except DecodeError as error:
                log.error("Cannot read the leading master's %s: %s", name, error)
        return None

    def _publish_result(self, leader: MasterInfo | None, *, leads: bool) -> None:
        if leader != self.leader or leads != self.leads:
            self.leader, self.leads = leader, leads
            self.changed.set()
