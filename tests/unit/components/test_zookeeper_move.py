"""However a move of ZooKeeper's data ends, the directories that zoo.cfg lists hold exactly the server's files."""

import subprocess
from dataclasses import replace
from itertools import product
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.zookeeper import CONF, ZooKeeperFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.resources.program import STATE_DIR, assemble_program
from mesosctl.tasks.zookeeper.place import build_move_command
from tests.helpers.cases import sample_cases

INVENTORY = b"name: c\nhosts: {h1: {address: 10.0.0.1, zookeeper_id: 1, roles: [zookeeper, master, agent]}}\n"
MOVES = [("aa", "bb"), ("aa", "ab"), ("ab", "aa"), ("ab", "bb"), ("ab", "ba"), ("ab", "cd")]
"""The old and the new place. Each has a letter for the snapshots' directory, and one for the transaction log's."""
INTERRUPTIONS = {
    "before the first copy": "sync() { exit 1; }",
    "after the first copy": "sync() { case $1 in */version-2) exit 1 ;; esac; }",
    "before the switch": 'mv() { case $2 in */zoo.cfg.next) exit 1 ;; esac; command mv "$@"; }',
    "after the switch": 'sync() { [ "$1" != "$conf" ] || exit 1; }',
    "after the first deletion": "rmdir() { exit 1; }",
}


class Server:
    """A server's files in a temporary folder. Its zoo.cfg holds only the two letters of its place."""

    def __init__(self, folder, place):
        self.folder = folder
        for name in (*"abcd", "bin", "conf"):
            (folder / name).mkdir()
        (folder / "conf/zoo.cfg").write_text(place)
        self.fake_program("systemctl", f"touch {folder}/stopped")

        self.names = set()
        self.write("snapshot.1", "currentEpoch", "log.1", "log.2")

    @property
    def place(self):
        return (self.folder / "conf/zoo.cfg").read_text()

    def locate(self, name):
        data, log = self.place
        return self.folder / (log if name.startswith("log.") else data) / "version-2" / name

    def write(self, *names):
        for name in names:
            self.locate(name).parent.mkdir(exist_ok=True)
            self.locate(name).write_text(name)
            self.names.add(name)

    def purge(self, *names):
        for name in names:
            self.locate(name).unlink()
            self.names.remove(name)

    def fake_program(self, name, script):
        path = self.folder / "bin" / name
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def build_command(self, place):
        data, log, new_data, new_log = (str(self.folder / letter) for letter in self.place + place)
        cluster = read_bytes(INVENTORY, Path("inventory.yaml")).cluster
        declared = replace(cluster.zookeeper, data_dir=new_data, data_log_dir=new_log, log_dir=f"{self.folder}/logs")
        # Any entry in `moved` yields the command. The script itself finds out what is left to do.
        server = ZooKeeperFacts(settings={"dataDir": data, "dataLogDir": log}, moved={(new_data, "rest"): data})
        facts = replace(make_typical_facts("debian"), zookeeper=server)
        return build_move_command(replace(cluster, zookeeper=declared), cluster.hosts[0], facts)

    def move(self, place, functions=""):
        """Run the move with shell functions that replace programs. Return its exit status and its output."""
        pending = self.folder / "conf/zoo.cfg.next"
        pending.unlink(missing_ok=True)
        if place != self.place:
            pending.write_text(place)

        fakes = f"PATH={self.folder}/bin:$PATH\nchown() {{ :; }}\nsync() {{ :; }}\n{functions}"
        script = f"limit=60\nopen_state\n({fakes}\n{self.build_command(place).apply}) >&2 || exit\n"
        program = assemble_program([script], nonce="n", write=True)
        program = program.replace(STATE_DIR, f"{self.folder}/state").replace(CONF, f"{self.folder}/conf")

        result = subprocess.run(["sh"], input=program, capture_output=True, text=True, check=False)
        return result.returncode, result.stderr

    def assert_complete(self):
        for name in self.names:
            assert self.locate(name).read_text() == name

    def assert_no_leftovers(self, letters="abcd"):
        assert set(self.folder.glob(f"[{letters}]/version-2/*")) == set(map(self.locate, self.names))
        assert not list(self.folder.glob(f"[{letters}]/.mesosctl-*"))


@pytest.mark.parametrize(
    ("move", "interruption", "is_undone"), sample_cases(product(MOVES, INTERRUPTIONS, (False, True))), ids=str
)
def test_an_interrupted_move_is_finished_or_undone_with_what_was_written_since(tmp_path, move, interruption, is_undone):
    old, new = move
    server = Server(tmp_path, old)
    assert server.move(new, INTERRUPTIONS[interruption]) == (1, "")
    server.assert_complete()

    server.write("snapshot.3", "log.3")
    server.purge("snapshot.1", "log.1")
    target = old if is_undone else new
    assert server.move(target) == (0, "")

    assert server.place == target
    server.assert_complete()
    # The next run does not learn of a directory that neither zoo.cfg nor the inventory lists.
    server.assert_no_leftovers(old if is_undone else old + new)


@pytest.mark.parametrize("name", ["snapshot.9", "log.9"])
def test_another_servers_data_are_refused_while_ours_still_runs(tmp_path, name):
    server = Server(tmp_path, "aa")
    theirs = tmp_path / "b/version-2" / name
    theirs.parent.mkdir()
    theirs.write_text("theirs")

    status, output = server.move("bb")

    assert (status, server.place, theirs.read_text()) == (1, "aa", "theirs")
    assert "already holds data" in output
    assert not (tmp_path / "stopped").exists()
    server.assert_complete()


@pytest.mark.parametrize(("link", "target"), [("b", "a"), ("b/version-2", "a/version-2")])
def test_a_move_to_a_link_to_the_same_directory_deletes_nothing(tmp_path, link, target):
    server = Server(tmp_path, "aa")
    (tmp_path / "b").rmdir()
    (tmp_path / link).parent.mkdir(exist_ok=True)
    (tmp_path / link).symlink_to(tmp_path / target)

    assert server.move("bb") == (0, "")
    assert server.place == "bb"
    server.assert_complete()


def test_files_are_copied_where_they_cannot_be_linked(tmp_path):
    server = Server(tmp_path, "aa")
    (tmp_path / "a/notes.txt").write_text("theirs")
    server.fake_program("cp", '[ "$1" != -al ] && exec /bin/cp "$@"')

    assert server.move("bb") == (0, "")
    assert (server.place, (tmp_path / "a/notes.txt").read_text()) == ("bb", "theirs")
    server.assert_complete()
    server.assert_no_leftovers()


@pytest.mark.parametrize("program", ["cp", "systemctl"])
def test_the_data_stay_if_they_cannot_be_copied_or_the_server_cannot_be_stopped(tmp_path, program):
    server = Server(tmp_path, "aa")
    server.fake_program(program, "exit 1")

    assert server.move("bb") == (1, "")
    assert server.place == "aa"
    server.assert_complete()


@pytest.mark.parametrize("place", ["ba", "ab"])
def test_a_move_to_a_full_disk_is_refused_while_the_server_still_runs(tmp_path, place):
    server = Server(tmp_path, "aa")
    server.fake_program("du", "echo 2048 total")
    server.fake_program("df", "echo heading; echo disk 4096 3072 1024")
    separate_disks = 'stat() { if [ "$3" = %m ]; then echo "$4"; else command stat "$@"; fi; }'

    status, output = server.move(place, separate_disks)

    assert (status, server.place) == (1, "aa")
    assert f"{tmp_path}/b has 1 MB free, and the data at {tmp_path}/a take 2 MB" in output
    assert not (tmp_path / "stopped").exists()
    server.assert_no_leftovers()

    server.fake_program("df", "echo heading; echo disk 4096 0 4096")
    assert server.move(place, separate_disks) == (0, "")
    server.assert_complete()
