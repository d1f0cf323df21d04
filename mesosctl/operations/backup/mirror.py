"""Reads trees of ZooKeeper as they were at one moment, while their owners keep writing.

Every node is read once, with a watch. After that, only the nodes whose watches have fired are read again. ZooKeeper
sends a client the event of a change before any answer that comes from a later state. So if no event is outstanding
after an answer, all that has been read is what the server held when it gave that answer.

That takes a pause in the changes of one or two round trips, however large the trees are. It asks nothing of the
writers, and works with every release of ZooKeeper.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from kazoo.exceptions import ConnectionLoss, KazooException, NoAuthError, NoNodeError
from kazoo.protocol.states import Callback, WatchedEvent

from mesosctl.clients.zookeeper import LOGIN, ForeignError
from mesosctl.operations.backup.contents import Nodes, Znode

AT_ONCE = 256
"""Requests that wait for an answer."""
_VALUE = re.compile(r".*/registry/[0-9a-f]{2}/[^/]+")
"""A value of the bundled runtime. Nearly all nodes are, and they never get children, which saves half the requests."""

Request = tuple[Callable[[str], Any], str]
"""An asynchronous call of kazoo, and the path for it."""


class _Node(NamedTuple):
    content: Znode
    is_ephemeral: bool
    children: tuple[str, ...]
    """Their paths."""


class Mirror:
    """A copy of some trees. After `fill`, each `refresh` brings it closer to the server's state."""

    def __init__(self, client: Any, roots: Sequence[str], *, without: Sequence[str] = (), acls: bool = False) -> None:
        """`client` is a connected client of kazoo. The trees at the paths `without` are left out.

        With `acls`, each node has the rights that it had when it was read: no watch fires when they change.
        """
        self._client = client
        self._without = without
        self._with_acls = acls
        self._nodes: dict[str, _Node] = {}
        self._unread = set(roots)
        self._changed: set[str] = set()
        self._events: list[WatchedEvent] = []
        """Only kazoo's thread for callbacks uses this list."""

    @property
    def is_current(self) -> bool:
        """Whether the copy is what the server held when it last answered."""
        return not self._unread and not self._changed

    def fill(self) -> None:
        """Read every node once, each at its own time. Raises ForeignError and KazooException."""
        while self._unread:
            self._update(self._unread)
        self._changed = self._take_changes()

    def refresh(self) -> None:
        """Read the nodes that are new or have changed. Raises as `fill` does."""
        self._update(self._unread | self._changed)
        self._changed = self._take_changes()

    def tree(self, root: str) -> Nodes:
        """The nodes that are not ephemeral, by path from the root, parents first."""
        return {path.removeprefix(root): node.content for path, node in self._walk(root)}

    def _walk(self, root: str) -> Iterator[tuple[str, _Node]]:
        level = [root]
        while level:
            nodes = [(path, node) for path in level if (node := self._nodes.get(path)) and not node.is_ephemeral]
            yield from nodes
            level = [child for _, node in nodes for child in node.children]

    def _update(self, paths: set[str]) -> None:
        read = self._read(sorted(paths))
        for path in paths:
            self._nodes.pop(path, None)
        self._nodes |= read
        self._unread = {child for node in read.values() for child in node.children if child not in self._nodes}

    def _read(self, paths: Sequence[str]) -> dict[str, _Node]:
        """The nodes that exist. All requests leave together, so that the last answer follows the first closely."""
        get, get_acls, get_children = self._get, self._client.get_acls_async, self._get_children
        requests: list[Request] = [(get_acls, path) for path in paths if self._with_acls]
        requests += [(get_children, path) for path in paths if not _VALUE.fullmatch(path)]
        requests += [(get, path) for path in paths]
        answered = dict(zip(requests, answers(requests, may_fail=(NoNodeError,)), strict=True))

        nodes = {}
        for path in paths:
            if answered[get, path] is None:
                continue
            data, stat = answered[get, path]
            names = answered.get((get_children, path), ())
            if stat.numChildren and _VALUE.fullmatch(path):  # another program's node, which only looks like a value
                (names,) = answers([(get_children, path)], may_fail=(NoNodeError,))
            rights = answered.get((get_acls, path), ((), None))
            if names is None or rights is None:  # it did not exist all the time, and its parent's watch will say so
                continue

            acl = tuple((entry.perms, entry.id.scheme, entry.id.id) for entry in rights[0])
            children = tuple(f"{path}/{name}" for name in sorted(names) if f"{path}/{name}" not in self._without)
            nodes[path] = _Node(Znode(data, acl), is_ephemeral=bool(stat.ephemeralOwner), children=children)
        return nodes

    def _get(self, path: str) -> Any:
        return self._client.get_async(path, watch=self._notice)

    def _get_children(self, path: str) -> Any:
        return self._client.get_children_async(path, watch=self._notice)

    def _notice(self, event: WatchedEvent) -> None:
        self._events.append(event)

    def _take_changes(self) -> set[str]:
        """The paths of all events that came before the last answer.

        kazoo delivers events on a thread of its own, which may lag behind the answers. So they are collected there.
        """
        events: list[WatchedEvent] = []
        is_taken = threading.Event()

        def take() -> None:
            events.extend(self._events)
            self._events.clear()
            is_taken.set()

        self._client.handler.dispatch_callback(Callback("watch", take, ()))
        is_taken.wait()

        if any(event.path is None for event in events):  # the watches have ended with their connection
            raise ConnectionLoss
        return {event.path for event in events}


def answers(requests: Sequence[Request], *, may_fail: tuple[type[KazooException], ...] = ()) -> list[Any]:
    """The answer to each request; None for one that failed with one of these errors."""
    received: list[Any] = []
    for start in range(0, len(requests), AT_ONCE):
        sent = [(path, ask(path)) for ask, path in requests[start : start + AT_ONCE]]
        sent[-1][1].wait()  # answers come in order, so an error leaves no request outstanding
        for path, result in sent:
            try:
                received.append(result.get())
            except may_fail:
                received.append(None)
            except NoAuthError:
                raise ForeignError(f"ZooKeeper does not allow access to {path}", fix=LOGIN) from None
    return received
