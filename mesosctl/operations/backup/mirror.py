"""Takes a consistent snapshot of trees of ZooKeeper nodes for a backup, while Mesos and Marathon keep writing.

Every node is read once, with a watch. After that, only the nodes whose watches have fired are read again. ZooKeeper
guarantees that a client gets the watch event for a change before any response that reflects a later state. So if no
watch has fired by the time of the last response, the copy equals the server's data at that time.

The snapshot is therefore complete as soon as the writers happen to be idle for one or two round trips, however large
the trees are. The writers do not have to cooperate, and every version of ZooKeeper works.
"""

import re
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from kazoo.exceptions import ConnectionLoss, KazooException, NoAuthError, NoNodeError
from kazoo.protocol.states import Callback, WatchedEvent

from mesosctl.clients.zookeeper import CREDENTIALS_ADVICE, ForeignError
from mesosctl.operations.backup.contents import Nodes, Znode

MAX_OUTSTANDING_REQUESTS = 256
"""The maximum number of requests that are outstanding at a time."""
_VALUE_NODE_PATH = re.compile(r".*/registry/[0-9a-f]{2}/[^/]+")
"""Matches the path of a node in which mesosctl's own Mesos or Marathon stores a value.

Nearly all nodes are of this kind, and such nodes never have children. The mirror does not ask for their children, which
saves half of all requests.
"""

Request = tuple[Callable[[str], Any], str]
"""An asynchronous kazoo function, and the path to call it with."""


class _Node(NamedTuple):
    content: Znode
    is_ephemeral: bool
    children: tuple[str, ...]
    """The full paths of the node's children."""


class Mirror:
    """A local copy of some ZooKeeper trees. Call `fill` once, and then `refresh` until `is_current` is true."""

    def __init__(
        self, client: Any, roots: Sequence[str], *, excluded_paths: Sequence[str] = (), acls: bool = False
    ) -> None:
        """Prepare to copy the trees at `roots`, except those at `excluded_paths`. `client` is a connected kazoo client.

        With `acls`, each node's ACL is copied too. No watch fires when an ACL changes, so a later change is missed.
        """
        self._client = client
        self._without = excluded_paths
        self._with_acls = acls
        self._nodes: dict[str, _Node] = {}
        self._unread = set(roots)
        self._changed: set[str] = set()
        self._events: list[WatchedEvent] = []
        """The watch events that have not been processed yet. Only kazoo's callback thread touches this list."""

    @property
    def is_current(self) -> bool:
        """Whether the copy equals the server's data at the time of the last response."""
        return not self._unread and not self._changed

    def fill(self) -> None:
        """Read every node once. The copy may still be inconsistent afterwards.

        Raises ForeignError if a node belongs to another ZooKeeper user, so that access is denied. Raises KazooException
        for other failures.
        """
        while self._unread:
            self._update(self._unread)
        self._changed = self._take_changes()

    def refresh(self) -> None:
        """Read the nodes that are new or have changed. Raises the same errors as `fill`."""
        self._update(self._unread | self._changed)
        self._changed = self._take_changes()

    def get_tree(self, root: str) -> Nodes:
        """Return the persistent nodes under `root`, by their paths relative to `root`, with parents before children."""
        return {path.removeprefix(root): node.content for path, node in self._walk(root)}

    def _walk(self, root: str) -> Iterator[tuple[str, _Node]]:
        level = [root]
        while level:
            nodes = [(path, node) for path in level if (node := self._nodes.get(path)) and not node.is_ephemeral]
            yield from nodes
            level = [child for _, node in nodes for child in node.children]

    def _update(self, paths: set[str]) -> None:
        """Read these nodes into the copy, and drop the nodes that no longer exist. Note any new children as unread."""
        fetched_nodes = self._read(sorted(paths))
        for path in paths:
            self._nodes.pop(path, None)
        self._nodes |= fetched_nodes
        self._unread = {child for node in fetched_nodes.values() for child in node.children if child not in self._nodes}

    def _read(self, paths: Sequence[str]) -> dict[str, _Node]:
        """Read these paths from the server, set watches on them, and return the nodes that exist.

        All requests are sent together, so that little time passes between the first response and the last.
        """
        get, get_acls, get_children = self._get, self._client.get_acls_async, self._get_children
        requests: list[Request] = [(get_acls, path) for path in paths if self._with_acls]
        requests += [(get_children, path) for path in paths if not _VALUE_NODE_PATH.fullmatch(path)]
        requests += [(get, path) for path in paths]
        responses = dict(zip(requests, send_requests(requests, may_fail=(NoNodeError,)), strict=True))

        nodes = {}
        for path in paths:
            if responses[get, path] is None:
                continue
            data, stat = responses[get, path]
            names = responses.get((get_children, path), ())
            # Another program's node may happen to match `_VALUE_NODE_PATH`, and have children after all.
            if stat.numChildren and _VALUE_NODE_PATH.fullmatch(path):
                (names,) = send_requests([(get_children, path)], may_fail=(NoNodeError,))
            acl_response = responses.get((get_acls, path), ((), None))
            # A result of None means that the node did not exist for one of the requests, so it was created or deleted
            # in between. The watch on its parent will report that change.
            if names is None or acl_response is None:
                continue

            acl_entries, _ = acl_response
            acl = tuple((entry.perms, entry.id.scheme, entry.id.id) for entry in acl_entries)
            children = tuple(f"{path}/{name}" for name in sorted(names) if f"{path}/{name}" not in self._without)
            nodes[path] = _Node(Znode(data, acl), is_ephemeral=bool(stat.ephemeralOwner), children=children)
        return nodes

    def _get(self, path: str) -> Any:
        return self._client.get_async(path, watch=self._on_watch_event)

    def _get_children(self, path: str) -> Any:
        return self._client.get_children_async(path, watch=self._on_watch_event)

    def _on_watch_event(self, event: WatchedEvent) -> None:
        self._events.append(event)

    def _take_changes(self) -> set[str]:
        """Return the paths of all watch events that arrived before the last response, and forget those events.

        kazoo delivers events on its own thread, which may lag behind the responses. So this method queues a callback on
        that thread, and waits for the callback. By the time the callback runs, all earlier events have been delivered.
        """
        events: list[WatchedEvent] = []
        is_taken = threading.Event()

        def take() -> None:
            events.extend(self._events)
            self._events.clear()
            is_taken.set()

        self._client.handler.dispatch_callback(Callback("watch", take, ()))
        is_taken.wait()

        # An event without a path means that the connection has ended, and all watches are lost.
        if any(event.path is None for event in events):
            raise ConnectionLoss
        return {event.path for event in events}


def send_requests(requests: Sequence[Request], *, may_fail: tuple[type[KazooException], ...] = ()) -> list[Any]:
    """Send the requests in batches, and return their results in order.

    A request that fails with one of the errors in `may_fail` has the result None. Raises ForeignError if ZooKeeper
    denies access to a node.
    """
    received: list[Any] = []
    for start in range(0, len(requests), MAX_OUTSTANDING_REQUESTS):
        sent = [(path, ask(path)) for ask, path in requests[start : start + MAX_OUTSTANDING_REQUESTS]]

        # Responses arrive in order. Wait for the last response first, so that no request is outstanding if an error is
        # raised below.
        _, last_result = sent[-1]
        last_result.wait()

        for path, result in sent:
            try:
                received.append(result.get())
            except may_fail:
                received.append(None)
            except NoAuthError:
                raise ForeignError(f"ZooKeeper does not allow access to {path}", fix=CREDENTIALS_ADVICE) from None
    return received
