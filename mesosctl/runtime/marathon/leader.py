"""Elects the leader among several Marathon servers, using the ZooKeeper nodes below `<path>/leader`.

A single Marathon without ZooKeeper leads at once. A leader that loses its leadership exits, and its service manager
restarts it as a candidate.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Callable

import msgspec

from mesosctl.runtime.coordination.address import HostPort, ZooKeeperUrl
from mesosctl.runtime.coordination.detection import ip_number
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.marathon.version import VERSION
from mesosctl.runtime.protocol.basics import Address
from mesosctl.runtime.protocol.cluster import MasterInfo

log = logging.getLogger(__name__)

_CONFIRMATION_POLL_SECONDS = 0.05
"""How often `wait_until_certain` checks whether the leadership has been confirmed."""


class LostLeadershipError(Exception):
    """This Marathon does not lead any more."""


class MarathonLeadership:
    """This Marathon's part in the election, and what it knows about the leader.

    Create this object while an event loop is running. If the attribute `election` is not None, the caller must also run
    `election.run()`.
    """

    def __init__(self, own: HostPort, zookeeper: ZooKeeperUrl | None, session_timeout: float) -> None:
        """Prepare the candidacy.

        `own` is this Marathon's own address, at which clients and other Marathons reach it. Without `zookeeper`, there
        is no election, and this Marathon always leads. `session_timeout` is the timeout of the ZooKeeper session, in
        seconds.
        """
        self.own = str(own)
        """This Marathon's own address, as host:port."""
        self.ready = False
        """Whether this Marathon leads and has loaded its stored state. The main program sets this."""
        self.election: Election | None = None
        if zookeeper:
            election_url = msgspec.structs.replace(zookeeper, path=f"{zookeeper.path}/leader")
            self.election = Election(election_url, _make_candidate_info(own), session_timeout)
        self._abdicated = asyncio.Event()
        self.follow: Callable[[], None] = lambda: None
        """A callback that `wait_until_elected` calls whenever the leader may have changed. By default it does
        nothing.
        """

    @property
    def elected(self) -> bool:
        """Whether this Marathon has won the election, and its lease from ZooKeeper is still valid.

        Without an election, this is always True.
        """
        return self.election is None or (self.election.leads and self.election.has_valid_lease)

    @property
    def serves(self) -> bool:
        """Whether this Marathon may answer requests for the cluster.

        `ready` alone is not enough. If a leader's process is suspended, another Marathon can take over meanwhile. The
        old leader still has `ready` set when it resumes.
        """
        return self.ready and self.elected

    async def wait_until_certain(self) -> None:
        """Wait until ZooKeeper confirms that this Marathon leads.

        If the leadership turns out to be lost, this method never returns. `hold_until_lost` then raises an error that
        ends the program.
        """
        while not self.elected:
            await asyncio.sleep(_CONFIRMATION_POLL_SECONDS)

    @property
    def leader(self) -> str | None:
        """The leader's host:port, or None if it is not known."""
        if self.election is None:
            return self.own
        if self.election.leader and self.election.has_valid_lease:
            return str(HostPort(self.election.leader.hostname or "", self.election.leader.port))
        return None

    async def wait_until_elected(self) -> None:
        """Wait until this Marathon is elected."""
        election = self.election
        while election is not None and not self.elected:
            log.info("The leader is %s", self.leader or "not known")
            await election.changed.wait()
            election.changed.clear()
            self.follow()
        log.info("Elected")

    async def hold_until_lost(self) -> None:
        """Wait until this Marathon abdicates or loses its leadership, and then raise LostLeadershipError."""
        abdicated = asyncio.create_task(self._abdicated.wait())
        try:
            while True:
                changed = asyncio.create_task(self._wait_for_change())
                await asyncio.wait({abdicated, changed}, return_when=asyncio.FIRST_COMPLETED)
                changed.cancel()
                if abdicated.done():
                    raise LostLeadershipError("Abdicated")
                if not self.elected:
                    raise LostLeadershipError("Lost leadership")
        finally:
            abdicated.cancel()

    def abdicate(self) -> None:
        self.ready = False
        self._abdicated.set()

    async def _wait_for_change(self) -> None:
        """Wait until the state of the election changes. Without an election, wait forever."""
        if self.election is None:
            await asyncio.get_running_loop().create_future()
        else:
            await self.election.changed.wait()
            self.election.changed.clear()


def _make_candidate_info(own_address: HostPort) -> MasterInfo:
    """Return the data that a candidate stores in ZooKeeper.

    The election code is shared with the Mesos masters, so a Marathon describes itself with a `MasterInfo` too.
    """
    return MasterInfo(
        id=str(uuid.uuid4()),
        ip=ip_number(own_address.host),
        port=own_address.port,
        hostname=own_address.host,
        version=VERSION,
        address=Address(hostname=own_address.host, port=own_address.port),
    )
