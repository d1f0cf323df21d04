"""Copies trees of ZooKeeper nodes to and from this machine, for backups and restores.

This module can also change the ACLs of trees after a password has changed. A "login" is a ZooKeeper digest credential,
`user:password`. Ephemeral nodes are always left out, because they belong to live sessions, for example in a leader
election.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from kazoo.exceptions import KazooException, NoAuthError, NodeExistsError, NoNodeError, NotEmptyError
lazy from kazoo.security import ACL, CREATOR_ALL_ACL, Id, make_digest_acl_credential

from mesosctl.clients.zookeeper import ForeignError, open_session
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster
from mesosctl.operations.backup.contents import Nodes
from mesosctl.operations.backup.mirror import Mirror, send_requests
from mesosctl.tasks.common import zookeeper_logins

SETTLE_SECONDS = 60
"""How long to follow the changes of a tree after reading it, before giving up on a consistent copy."""
INTERNAL_ROOT = "/zookeeper"
"""The tree that the ZooKeeper servers use themselves."""


class ZooKeeper:
    """A session with a cluster's ZooKeeper servers."""

    def __init__(self, client: Any, private_root: str = "") -> None:
        """Wrap a connected kazoo client.

        If `private_root` is given, new nodes below that path are accessible only with the client's login.
        """
        self._client = client
        self._private_root = private_root

    def copy(self, root: str, *, excluded_paths: Sequence[str] = (), acls: bool = False) -> Nodes:
        """Return a consistent snapshot of the tree below `root`, by relative path.

        The result is empty if `root` is missing. The subtrees in `excluded_paths` are left out. With `acls`, the ACLs
        are copied too.

        Raises MesosctlError if the tree never stops changing. Raises ForeignError if the tree belongs to another login,
        so that the nodes or their ACLs cannot be read.
        """
        (nodes,) = self.copy_together(root, excluded_paths=excluded_paths, acls=acls)
        # In an ACL, ZooKeeper shows a login's password digest only to that login. Everybody else sees `user:x`. An ACL
        # with a hidden digest could not be restored.
        if any(scheme == "digest" and id.endswith(":x") for node in nodes.values() for _, scheme, id in node.acl):
            raise ForeignError(f"{root} has nodes that belong to another ZooKeeper user")
        return nodes

    def copy_together(self, *roots: str, excluded_paths: Sequence[str] = (), acls: bool = False) -> list[Nodes]:
        """Return several trees as they were at the same moment. The options and the errors are those of `copy`.

        The trees are read, and their changes are then followed until the copy is a consistent snapshot.
        """
        mirror = Mirror(self._client, roots, excluded_paths=excluded_paths, acls=acls)
        mirror.fill()

        end = time.monotonic() + SETTLE_SECONDS
        while not mirror.is_current:
            if time.monotonic() > end:
                raise MesosctlError(
                    f"{' and '.join(roots)} in ZooKeeper changed faster than this machine could follow for "
                    f"{SETTLE_SECONDS} seconds, so no consistent copy could be made",
                    fix="run this again from a machine closer to the servers, or once no deployment is in progress",
                )
            mirror.refresh()
        return [mirror.get_tree(root) for root in roots]

    def write(self, root: str, nodes: Nodes, *, last: str | None = None) -> None:
        """Make the tree below `root` equal to `nodes`, by deleting, creating and updating nodes.

        Nodes that are already correct are skipped, so an interrupted call can be repeated. `last` is the path of a node
        that is updated or deleted only after all other nodes. A caller can use that node to mark the tree as
        unfinished.
        """
        self._client.ensure_path(root)
        acl = self._choose_acl(f"{root}/")
        present = self._read_tree(root)

        obsolete = [root + path for path in present if path not in nodes and path != last]
        for level in reversed(_group_by_depth(obsolete)):
            self._request_each(self._client.delete_async, level, may_fail=(NotEmptyError, NoNodeError))

        for level in _group_by_depth([path for path in nodes if path not in present]):
            self._request_each(lambda path: self._client.create_async(root + path, nodes[path].data, acl=acl), level)

        changed: list[str] = []
        for path, node in nodes.items():
            if path != last and path in present and present[path].data != node.data:
                changed.append(path)
        self._request_each(lambda path: self._client.set_async(root + path, nodes[path].data), changed)

        if last in nodes:
            self._client.set(root + last, nodes[last].data)
        elif last:
            self._client.delete(root + last)

    def put(self, path: str, data: bytes) -> None:
        """Write one node, creating it if it does not exist."""
        self._client.ensure_path(path.rpartition("/")[0] or "/")
        self._client.ensure_path(path, acl=self._choose_acl(path))
        self._client.set(path, data)

    def _choose_acl(self, path: str) -> Any:
        """Return the ACL for a new node, or None for the default ACL.

        Below the private root, only this session's login gets access.
        """
        return CREATOR_ALL_ACL if self._private_root and path.startswith(f"{self._private_root}/") else None

    def add(self, nodes: Nodes) -> None:
        """Create the `nodes` that do not exist yet, with their saved ACLs."""

        def create(path: str) -> Any:
            acl = [ACL(perms, Id(scheme, id)) for perms, scheme, id in nodes[path].acl]
            return self._client.create_async(path, nodes[path].data, acl=acl or None)

        for level in _group_by_depth([*nodes]):
            self._request_each(create, level, may_fail=(NodeExistsError,))

    def transfer_ownership(self, roots: Sequence[str], logins: Sequence[str]) -> None:
        """Give a ZooKeeper user's rights in all ACLs to `logins`, in place of that user's old logins.

        All `logins` have the same user name, and differ in their passwords. The change covers the trees below `roots`,
        and the ancestors of `roots`. It also covers ZooKeeper's built-in nodes, such as `/zookeeper`, because the
        masters may have protected those nodes too. Ephemeral nodes are left out, because their sessions end before the
        old login is retired.
        """
        user = logins[0].partition(":")[0]
        ids = [Id("digest", make_digest_acl_credential(*login.split(":", 1))) for login in logins]
        paths = [
            "/",
            INTERNAL_ROOT,
            f"{INTERNAL_ROOT}/quota",
            *(path for root in roots for path in _list_ancestors(root)),
        ]
        paths += [root + path for root in roots for path in self._read_tree(root)]

        new_acls = {}
        answers = self._request_each(self._client.get_acls_async, paths, may_fail=(NoNodeError, NoAuthError))
        for path, answer in zip(paths, answers, strict=True):
            acls, _ = answer or ((), None)
            present = set(acls)
            user_acls = {acl for acl in present if acl.id.scheme == "digest" and acl.id.id.startswith(f"{user}:")}
            replacement_acls = {ACL(acl.perms, id) for acl in user_acls for id in ids}
            if replacement_acls != user_acls:
                new_acls[path] = [*replacement_acls, *(present - user_acls)]

        self._request_each(
            lambda path: self._client.set_acls_async(path, new_acls[path]), [*new_acls], may_fail=(NoNodeError,)
        )

    def children(self, path: str) -> list[str]:
        return [str(name) for name in self._client.get_children(path)]

    def _read_tree(self, root: str) -> Nodes:
        """Return the tree below a node. Unlike `copy`, this is not a consistent snapshot if the tree is changing."""
        mirror = Mirror(self._client, [root])
        mirror.fill()
        return mirror.get_tree(root)

    def _request_each(
        self, ask: Callable[[str], Any], paths: Sequence[str], *, may_fail: tuple[type[KazooException], ...] = ()
    ) -> list[Any]:
        """Make one asynchronous request for each path, and return the results. Errors in `may_fail` are tolerated."""
        return send_requests([(ask, path) for path in paths], may_fail=may_fail)


@contextmanager
def open_zookeeper(cluster: Cluster) -> Iterator[ZooKeeper]:
    """Open a ZooKeeper session with the credentials that Mesos and Marathon use. Raise MesosctlError on failure."""
    with open_session(cluster) as client:
        yield ZooKeeper(client, cluster.marathon.zk_path if zookeeper_logins(cluster) else "")


def _list_ancestors(path: str) -> list[str]:
    """Return the paths of a node's ancestors, without the root."""
    parts = path.strip("/").split("/")
    return ["/" + "/".join(parts[:depth]) for depth in range(1, len(parts))]


def _group_by_depth(paths: Sequence[str]) -> list[list[str]]:
    """Group paths by their depth, so that parents come before their children."""
    by_depth: dict[int, list[str]] = {}
    for path in paths:
        by_depth.setdefault(path.count("/"), []).append(path)
    return [by_depth[depth] for depth in sorted(by_depth)]
