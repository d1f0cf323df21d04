"""Copies of trees in a real ZooKeeper, through the client that `mesosctl backup` has."""

import random
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NoAuthError
from kazoo.security import CREATOR_ALL_ACL, READ_ACL_UNSAFE, make_digest_acl

from mesosctl.clients.zookeeper import ForeignError
from mesosctl.errors import MesosctlError
from mesosctl.operations.backup import server_files, znodes
from mesosctl.operations.backup.contents import Znode
from mesosctl.operations.backup.znodes import ZooKeeper as Trees
from tests.integration.zookeeper import ZooKeeper


@pytest.fixture
def client(zookeeper: ZooKeeper) -> Iterator[Any]:
    client = KazooClient(hosts=zookeeper.server)
    client.start(timeout=60)
    yield client
    client.stop()
    client.close()


def test_a_tree_is_copied_without_ephemeral_nodes_and_written_back(client: Any) -> None:
    trees = Trees(client)
    for path, data in {
        "/one/registry/0a/x": b"1",
        "/one/registry/0b": b"",
        "/one/leader": b"",
        "/one/gone/a": b"2",
    }.items():
        client.create(path, data, makepath=True)
    client.create("/one/leader/candidate", b"me", ephemeral=True)
    copy = trees.copy("/one")
    assert copy == {
        path: Znode(data)
        for path, data in {
            "": b"",
            "/gone": b"",
            "/gone/a": b"2",
            "/leader": b"",
            "/registry": b"",
            "/registry/0a": b"",
            "/registry/0a/x": b"1",
            "/registry/0b": b"",
        }.items()
    }
    client.create("/two/registry/0c/deep/er", b"old", makepath=True)
    client.create("/two/registry/0a", b"old")
    for _ in range(2):
        trees.put("/two/registry", b"unfinished")
        trees.write("/two", copy, last="/registry")
        assert trees.copy("/two") == copy
    trees.write("/one", {"": Znode(b"new")}, last="/registry")
    assert trees.copy("/one") == {"": Znode(b"new"), "/leader": Znode()}, "candidates stay, with the node above them"
    assert trees.copy("/nothing") == {}


class Interrupted:
    """A client before each of whose reads something else happens."""

    def __init__(self, client: Any, meanwhile: Callable[[], object]) -> None:
        self._client = client
        self._meanwhile = meanwhile
        self.reads: Counter[str] = Counter()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def get_async(self, path: str, watch: Any) -> Any:
        self._meanwhile()
        self.reads[path] += 1
        return self._client.get_async(path, watch)


@pytest.mark.parametrize("seed", range(5))
def test_trees_that_change_during_their_copy_are_those_of_one_moment(client: Any, seed: int) -> None:
    choices = random.Random(seed)
    roots = (f"/moment{seed}/a", f"/moment{seed}/b")
    state = {root + path: b"" for root in roots for path in ("", "/registry", "/registry/00")}
    for path in state:
        client.create(path, makepath=True)
    moments = []

    def change() -> None:
        """Creates, writes or deletes in both trees at once. Names return, and nodes get and lose children."""
        data, both = choices.randbytes(4), client.transaction()
        for root in roots:
            path = root + choices.choice(("/x", "/x/y", "/x/y/z", "/registry/00/k", "/registry/00/l"))
            if path.rpartition("/")[0] not in state:
                continue
            has_children = any(other.startswith(f"{path}/") for other in state)
            if path in state and not has_children and choices.random() < 0.5:
                both.delete(path)
                del state[path]
            else:
                (both.set_data if path in state else both.create)(path, data)
                state[path] = data
        assert not any(isinstance(result, Exception) for result in both.commit())
        moments.append(dict(state))

    change()
    trees = Trees(Interrupted(client, lambda: choices.random() < 0.2 and change()))
    for _ in range(5):
        del moments[:-1]
        copies = zip(roots, trees.copy_together(*roots), strict=True)
        assert {root + path: node.data for root, nodes in copies for path, node in nodes.items()} in moments


def test_only_nodes_that_have_changed_are_read_again(client: Any) -> None:
    for path in ("/again/busy", "/again/quiet"):
        client.create(path, makepath=True)
    reader = Interrupted(client, lambda: reader.reads["/again/busy"] == 1 and client.set("/again/busy", b"new"))
    assert Trees(reader).copy("/again")["/busy"] == Znode(b"new")
    assert (reader.reads["/again"], reader.reads["/again/quiet"]) == (1, 1)


def test_a_copy_is_given_up_if_the_changes_never_pause(client: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(znodes, "SETTLE_SECONDS", 0.05)
    client.create("/endless")
    client.create("/endless/first")
    with pytest.raises(MesosctlError, match="/endless in ZooKeeper changed faster than this machine could follow"):
        Trees(Interrupted(client, lambda: client.create("/endless/n", sequence=True))).copy("/endless")


def test_a_copy_fails_if_its_watches_end_with_their_connection(client: Any) -> None:
    client.create("/lost/node", makepath=True)
    reader = Interrupted(client, lambda: reader.reads and client._reset_watchers())
    with pytest.raises(ConnectionLoss):
        Trees(reader).copy("/lost")


def test_a_node_that_only_looks_like_a_value_keeps_its_children(client: Any) -> None:
    client.create("/alike/registry/0a/service/member", b"1", makepath=True)
    assert Trees(client).copy("/alike")["/registry/0a/service/member"] == Znode(b"1")


def test_trees_of_others_keep_their_rights(client: Any) -> None:
    trees = Trees(client)
    acl = make_digest_acl("kafka", "secret", all=True)
    client.create("/kafka", b"a")
    client.create("/kafka/topics", b"b")
    client.set_acls("/kafka/topics", [acl])
    with pytest.raises(ForeignError):
        trees.copy("/kafka", acls=True)
    client.add_auth("digest", "kafka:secret")
    copy = {f"/kafka{path}": node for path, node in trees.copy("/kafka", acls=True).items()}
    client.delete("/kafka", recursive=True)
    trees.add(copy)
    assert client.get_acls("/kafka/topics")[0] == [acl]
    client.set("/kafka", b"newer")
    trees.add(copy)
    assert client.get("/kafka")[0] == b"newer"


def test_rights_that_zookeeper_hides_are_not_copied(client: Any) -> None:
    client.create("/hidden", b"a", acl=[make_digest_acl("kafka", "secret", all=True), *READ_ACL_UNSAFE])
    with pytest.raises(ForeignError):
        Trees(client).copy("/hidden", acls=True)
    assert Trees(client).copy("/hidden") == {"": Znode(b"a")}


def test_restored_apps_are_for_nobody_else_to_read(client: Any, zookeeper: ZooKeeper) -> None:
    login = KazooClient(hosts=zookeeper.server, auth_data=[("digest", "mesos:secret")])
    login.start(timeout=60)
    try:
        trees = Trees(login, "/secured/marathon")
        nodes = {"": Znode(b""), "/registry": Znode(b""), "/registry/app": Znode(b"with a password")}
        trees.write("/secured/marathon", nodes)
        trees.put("/secured/marathon/mark", b"1")
    finally:
        login.stop()
        login.close()
    assert client.get_children("/secured/marathon")
    for path in ("registry/app", "mark"):
        with pytest.raises(NoAuthError):
            client.get(f"/secured/marathon/{path}")


def test_data_go_over_to_another_password_while_both_are_in_use(client: Any, zookeeper: ZooKeeper) -> None:
    """As in a rotation: before it all have the old one, then both, then the new one."""
    first, both, last = (("mesos:old",), ("mesos:old", "mesos:new"), ("mesos:new",))
    other = make_digest_acl("kafka", "secret", read=True)

    def session(logins: tuple[str, ...]) -> Any:
        found = KazooClient(
            hosts=zookeeper.server,
            auth_data=[("digest", login) for login in logins],
            default_acl=[*CREATOR_ALL_ACL, *READ_ACL_UNSAFE],
        )
        found.start(timeout=60)
        return found

    old = session(first)
    old.create("/cluster/mesos/registry", makepath=True)
    old.create("/cluster/marathon", acl=CREATOR_ALL_ACL)
    old.set_acls("/cluster/mesos", [*CREATOR_ALL_ACL, other])
    mixed = session(both)
    roots = ("/cluster/mesos", "/cluster/marathon")
    Trees(mixed).transfer_ownership(roots, both)
    new = session(last)
    for number, its in enumerate((old, mixed, new)):
        its.create(f"/cluster/mesos/registry/{number}")
        its.set("/cluster/marathon", b"written")
    old.set("/cluster/mesos/registry/1", b"made with both passwords")
    Trees(mixed).transfer_ownership(roots, last)
    for path in ("/cluster", *roots, "/cluster/mesos/registry", "/cluster/mesos/registry/0"):
        new.set(path, b"new")
        with pytest.raises(NoAuthError):
            old.set(path, b"old")
    assert other in new.get_acls("/cluster/mesos")[0], "others keep their rights"
    assert client.get("/cluster/mesos/registry")[0] == b"new", "everybody can still read"
    with pytest.raises(NoAuthError):
        client.get("/cluster/marathon")
    for its in (old, mixed, new):
        its.stop()
        its.close()


def test_the_files_of_a_killed_server_give_the_tree_that_its_clients_saw(tmp_path: Path) -> None:
    server = ZooKeeper(tmp_path)

    def write_and_kill(root: str) -> tuple[int, dict[str, bytes]]:
        server.start()
        client = KazooClient(hosts=server.server)
        try:
            client.start(timeout=60)
            for name in ("changed", "deleted", "kept"):
                client.create(f"{root}/{name}", name.encode(), makepath=True)
            client.create(f"{root}/ephemeral", ephemeral=True)
            client.create(f"{root}/numbered", sequence=True, include_data=True)
            for version in (-1, 99):  # the second transaction fails as a whole
                both = client.transaction()
                both.create(f"{root}/multi{version}")
                both.set_data(f"{root}/changed", b"%d" % version, version=version)
                both.commit()
            client.delete(f"{root}/deleted")
            zxid = client.set(root, b"last").mzxid
            return zxid, {f"/tree{path}": node.data for path, node in Trees(client).copy("/tree").items()}
        finally:
            server.kill()
            client.stop()
            client.close()

    def stored() -> tuple[int, dict[str, bytes]]:
        state = server_files.load([str(path) for path in folder.iterdir()], lambda path: Path(path).read_bytes())
        return state.zxid, {path: data for path, data in state.nodes.items() if path.startswith("/tree")}

    folder = tmp_path / "data" / "version-2"
    write_and_kill("/tree/first")
    expected = write_and_kill("/tree/second")  # its start has written a snapshot of the first
    assert stored() == expected
    oldest, newest = sorted(folder.glob("snapshot.*"))
    first_log = folder / "log.1"
    first_log.rename(tmp_path / "log.1")
    assert stored() == expected, "the snapshot has what that log had"
    (tmp_path / "log.1").rename(first_log)
    newest.write_bytes(newest.read_bytes()[:300])
    assert stored() == expected, "an earlier snapshot and the logs make up for one that is cut off"
    oldest.write_bytes(b"")
    with pytest.raises(server_files.DamagedFiles, match="no snapshot"):
        stored()
