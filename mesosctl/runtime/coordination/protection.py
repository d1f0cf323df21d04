"""Adds ACLs to existing ZooKeeper nodes when a cluster begins to use ZooKeeper credentials.

Nodes that were created without credentials are "open": every client may change them. To "protect" a node is to replace
its ACL, so that only clients with the credentials can change it.

A newly elected leader protects the nodes. But it first waits until all candidates in the leader election have
credentials. A candidate without credentials could not write to the protected nodes, and so could never lead. A parent
node is protected after its children, so the ACL of the topmost node shows whether the whole tree has been protected.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress

from kazoo.exceptions import KazooException, NoAuthError, NoNodeError
from kazoo.security import ACL, CREATOR_ALL_ACL, OPEN_ACL_UNSAFE

from mesosctl.runtime.coordination.detection import sort_candidates
from mesosctl.runtime.coordination.session import ZooKeeperSession

log = logging.getLogger(__name__)

RETRY_SECONDS = 2.0
CONCURRENT_CHANGES = 8
"""How many sibling nodes are changed at the same time. A small number avoids delaying the leader's own requests."""
_TOP_LEVEL_NODES = ("/zookeeper/quota", "/zookeeper", "/")
"""The nodes that every client may change in a newly installed ZooKeeper."""


async def protect_root(session: ZooKeeperSession) -> None:
    """Allow only the session's users to create nodes at the top of ZooKeeper's tree. Retries until that is done.

    The existing nodes of other programs keep their ACLs.
    """
    while True:
        try:
            for path in _TOP_LEVEL_NODES:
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
    """Protects the nodes below one path. The attribute `acl` is the ACL to use for new nodes below that path."""

    def __init__(self, session: ZooKeeperSession, path: str, election: str | None = None) -> None:
        """`election` is the parent of the candidates' nodes. Omit it if those nodes are directly below `path`.

        `election` also decides who may read the protected nodes. Without `election`, everybody may still read all
        nodes. With `election`, everybody may read `path` itself and the election's nodes, but reading any other node
        needs credentials.
        """
        self._session = session
        self._path = path
        self._election = election or path
        # `session.acl` lets everybody read a node, whereas CREATOR_ALL_ACL gives access only to its creator.
        self._data_acl = CREATOR_ALL_ACL if election else session.acl
        self.acl: list[ACL] = session.acl if session.url.credentials is None else self._data_acl
        """The ACL for new data nodes below the path. It does not apply to the candidates' nodes."""

    async def check_if_needed(self) -> bool:
        """Return whether the path needs protecting: this client has credentials, but the path is still open.

        This also updates `acl`. As long as the path is open, new nodes are created open too, because some candidates
        may still lack credentials.
        """
        if self._session.url.credentials is None:
            return False
        try:
            is_open = await self._session.is_open(self._path)
        except NoNodeError:
            return False
        self.acl = OPEN_ACL_UNSAFE if is_open else self._data_acl
        return is_open

    async def run(self) -> None:
        """Protect the path and everything below it as soon as all candidates have credentials."""
        has_warned = False
        while True:
            try:
                open_candidates = await self._list_open_candidates()
                if not open_candidates:
                    self.acl = self._data_acl
                    await self._protect_tree(self._path, self._session.acl)
                    log.info("Only clients with the credentials can change the data below %s in ZooKeeper", self._path)
                    return
                if not has_warned:
                    has_warned = True
                    log.warning(
                        "Anyone can change the data below %s in ZooKeeper until all candidates have credentials."
                        " These have none: %s",
                        self._path,
                        ", ".join(open_candidates),
                    )
            except KazooException as error:
                log.warning("Cannot protect the data below %s in ZooKeeper yet: %r", self._path, error)
            await asyncio.sleep(RETRY_SECONDS)

    async def _list_open_candidates(self) -> list[str]:
        """Return the candidates whose nodes are open, which shows that they have no credentials."""
        open_names = []
        for name in sort_candidates(await self._session.children(self._election)):
            try:
                if await self._session.is_open(f"{self._election}/{name}"):
                    open_names.append(name)
            except NoNodeError:
                continue  # the candidate has left since the children were listed
        return open_names

    async def _protect_tree(self, path: str, acl: list[ACL]) -> None:
        """Protect all nodes below `path`, and then set `acl` on `path` itself.

        The children are listed repeatedly until no new child appears, to catch nodes that are created in the meantime.
        """
        done_names: set[str] = set()
        is_protected = False
        try:
            while True:
                new_names = sorted(set(await self._session.children(path)) - done_names)
                if is_protected and not new_names:
                    return

                children = [(f"{path}/{name}", self._choose_child_acl(path, name)) for name in new_names]
                for start in range(0, len(children), CONCURRENT_CHANGES):
                    await asyncio.gather(
                        *(self._protect_tree(*child) for child in children[start : start + CONCURRENT_CHANGES])
                    )
                done_names.update(new_names)

                if not is_protected:
                    await self._session.set_acl(path, acl)
                    is_protected = True
        except NoNodeError:
            pass  # the node was deleted in the meantime
        except NoAuthError:
            log.warning("Another ZooKeeper user created %s, and can still change it", path)

    def _choose_child_acl(self, path: str, name: str) -> list[ACL]:
        is_election = f"{path}/{name}/".startswith(f"{self._election}/")
        return self._session.acl if is_election else self._data_acl
