"""Protects znodes that everybody may change, once the programs that write them have credentials for ZooKeeper.

The leader does this when it takes over. While a candidate has no credentials yet, nothing changes: it could not lead
then. The path itself is protected last, so it tells whether everything below it is.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress

from kazoo.security import ACL, CREATOR_ALL_ACL, OPEN_ACL_UNSAFE

from mesosctl.runtime.coordination.detection import candidates
from mesosctl.runtime.coordination.session import KazooException, NoAuthError, NoNodeError, ZooKeeperSession

log = logging.getLogger(__name__)

RETRY_SECONDS = 2.0
AT_ONCE = 8
"""Nodes that are changed at the same time, so that the leader's own requests to ZooKeeper are not delayed."""
_ROOTS = ("/zookeeper/quota", "/zookeeper", "/")
"""The nodes that a new ensemble lets everybody change."""


async def protect_root(session: ZooKeeperSession) -> None:
    """Let only the session's logins create nodes at the top of the tree. Existing nodes of others keep their rights."""
    while True:
        try:
            for path in _ROOTS:
                with suppress(NoNodeError):
                    if await session.is_open(path):
                        await session.set_acl(path, session.acl)
                        log.info("Only clients with the credentials can create ZooKeeper nodes in %s", path)
            return
        except NoAuthError:
            log.warning("Another ZooKeeper user administers the root, so it is left unchanged")
            return
        except KazooException as error:
            log.warning("Cannot protect the root of ZooKeeper yet: %r", error)
        await asyncio.sleep(RETRY_SECONDS)


class Protection:
    def __init__(self, session: ZooKeeperSession, path: str, election: str | None = None) -> None:
        """`election`: the path of the candidates, if it is below `path`. Then everything else below is hidden, too."""
        self._session = session
        self._path = path
        self._election = election or path
        self._hidden = CREATOR_ALL_ACL if election else session.acl
        self.acl: list[ACL] = session.acl if session.url.credentials is None else self._hidden
        """For new nodes below the path, except candidates."""

    async def is_missing(self) -> bool:
        """Check whether there is something to protect. Until then, new nodes are open as well."""
        if self._session.url.credentials is None:
            return False
        try:
            is_open = await self._session.is_open(self._path)
        except NoNodeError:
            return False
        self.acl = OPEN_ACL_UNSAFE if is_open else self._hidden
        return is_open

    async def run(self) -> None:
        """Protect the path and everything below it as soon as all candidates have credentials."""
        is_told = False
        while True:
            try:
                open_candidates = await self._open_candidates()
                if not open_candidates:
                    self.acl = self._hidden
                    await self._protect(self._path, self._session.acl)
                    log.info("Only clients with the credentials can change the data below %s in ZooKeeper", self._path)
                    return
                if not is_told:
                    is_told = True
                    log.warning(
                        "Anyone can change the data below %s in ZooKeeper until all candidates have credentials."
                        " These have none: %s",
                        self._path,
                        ", ".join(open_candidates),
                    )
            except KazooException as error:
                log.warning("Cannot protect the data below %s in ZooKeeper yet: %r", self._path, error)
            await asyncio.sleep(RETRY_SECONDS)

    async def _open_candidates(self) -> list[str]:
        open_names = []
        for name in candidates(await self._session.children(self._election)):
            try:
                if await self._session.is_open(f"{self._election}/{name}"):
                    open_names.append(name)
            except NoNodeError:
                continue  # it ended in between
        return open_names

    async def _protect(self, path: str, acl: list[ACL]) -> None:
        """Protect a node, after those below it, including those that were created in the meantime."""
        done: set[str] = set()
        is_protected = False
        try:
            while (new := sorted(set(await self._session.children(path)) - done)) or not is_protected:
                below = [(f"{path}/{name}", self._acl_below(path, name)) for name in new]
                for start in range(0, len(below), AT_ONCE):
                    await asyncio.gather(*(self._protect(*child) for child in below[start : start + AT_ONCE]))
                done.update(new)
                if not is_protected:
                    await self._session.set_acl(path, acl)
                    is_protected = True
        except NoNodeError:
            pass  # it was removed in between
        except NoAuthError:
            log.warning("Another ZooKeeper user created %s, and can still change it", path)

    def _acl_below(self, path: str, name: str) -> list[ACL]:
        is_election = f"{path}/{name}/".startswith(f"{self._election}/")
        return self._session.acl if is_election else self._hidden
