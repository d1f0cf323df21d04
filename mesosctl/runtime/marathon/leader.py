"""Leader election between several Marathons, in ZooKeeper below `<path>/leader`. A single Marathon leads at once.

A deposed leader exits; its service restarts it as a candidate.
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

_DOUBT_SECONDS = 0.05


class LostLeadershipError(Exception):
    """This Marathon does not lead any more."""


class MarathonLeadership:
    """Takes part in the election while `run` runs. Needs a running event loop."""

    def __init__(self, own: HostPort, zookeeper: ZooKeeperUrl | None, session_timeout: float) -> None:
        """`own` is the address of this Marathon for others; without `zookeeper` it is the only one. Timeout in
        seconds."""
        self.own = str(own)
        self.ready = False
        """Whether this Marathon leads and has loaded the store. Set by the program."""
        self.election: Election | None = None
        if zookeeper:
            below = msgspec.structs.replace(zookeeper, path=f"{zookeeper.path}/leader")
            self.election = Election(below, _info(own), session_timeout)
        self._abdicated = asyncio.Event()
        self.follow: Callable[[], None] = lambda: None
        """Called before this Marathon is elected, whenever another leader may be known."""

    @property
    def elected(self) -> bool:
        return self.election is None or (self.election.leads and self.election.valid)

    @property
    def serves(self) -> bool:
        """Whether this Marathon may answer for the cluster. One that was frozen is still `ready` when it wakes up."""
        return self.ready and self.elected

    async def certain(self) -> None:
        """Wait while another Marathon may lead: until ZooKeeper confirms this one, or `hold` ends it."""
        while not self.elected:
            await asyncio.sleep(_DOUBT_SECONDS)

    @property
    def leader(self) -> str | None:
        """host:port of the leader, if it is known."""
        if self.election is None:
            return self.own
        return _address(self.election.leader) if self.election.leader and self.election.valid else None

    async def wait(self) -> None:
        """Wait until this Marathon is elected."""
        election = self.election
        while election is not None and not self.elected:
            log.info("The leader is %s", self.leader or "not known")
            await election.changed.wait()
            election.changed.clear()
            self.follow()
        log.info("Elected")

    async def hold(self) -> None:
        """Wait until this Marathon does not lead any more, then raise LostLeadershipError."""
        abdicated = asyncio.create_task(self._abdicated.wait())
        try:
            while True:
                changed = asyncio.create_task(self._changed())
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

    async def _changed(self) -> None:
        if self.election is None:
            await asyncio.get_running_loop().create_future()
        else:
            await self.election.changed.wait()
            self.election.changed.clear()


def _info(own: HostPort) -> MasterInfo:
    """The candidate's data, in the same form as a master's."""
    return MasterInfo(
        id=str(uuid.uuid4()),
        ip=ip_number(own.host),
        port=own.port,
        hostname=own.host,
        version=VERSION,
        address=Address(hostname=own.host, port=own.port),
    )


def _address(info: MasterInfo) -> str:
    return str(HostPort(info.hostname or "", info.port))
