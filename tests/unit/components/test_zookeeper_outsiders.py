"""What `doctor` says about a ZooKeeper server that stays outside the quorum, and about other services' stored data."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.failure_causes import REPAIR_DATA, make_crash_loop_error
from mesosctl.facts import make_typical_facts, zookeeper
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status import status
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.backup.trees import UNFINISHED_MARK
from mesosctl.runtime.stored_data import UnknownFormatError, read_counter
from mesosctl.tasks.zookeeper import outsiders
from tests.helpers.repository.advice import commands_in
from tests.unit.engine.zookeeper_facts import FUNCTIONS

HOSTS = tuple(
    Host(name=f"z{n}", address=f"192.0.2.{n}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=n) for n in (1, 2, 3)
)
CLUSTER = Cluster(name="demo", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"))


def server(mode, epoch=5, **fields):
    facts = zookeeper.ZooKeeperFacts(mode=mode, epoch=epoch, settings={"dataDir": "/data"}, **fields)
    return replace(make_typical_facts("debian"), zookeeper=facts)


@pytest.mark.parametrize(
    ("second", "third", "unreadable", "id", "moved"),
    [
        ("follower", server("silent", has_empty_log=True), [], "zookeeper-damaged", ["z3"]),
        ("follower", server("silent", 4), ["z3"], "zookeeper-damaged", ["z3"]),
        ("follower", server("idle", 6), [], "zookeeper-newer", ["z1,z2"]),
        ("follower", server("silent", 6, has_empty_log=True), ["z3"], "zookeeper-newer", []),
        ("follower", server("silent"), [], None, []),
        ("follower", server("follower", 6), [], None, []),
        ("idle", server("silent", has_empty_log=True), ["z3"], None, []),
    ],
)
def test_only_older_or_damaged_data_are_moved_aside_and_only_beside_a_quorum(second, third, unreadable, id, moved):
    facts = {"z1": server("leader"), "z2": server(second), "z3": third}
    problems = list(outsiders.find_problems(CLUSTER, facts, unreadable))
    assert [problem.id for problem in problems] == ([id] if id else [])
    commands = [words for problem in problems for words in commands_in(problem.fix) if words[0] == "exec"]
    assert [words[2] for words in commands] == moved
    assert all("rm " not in words[3] for words in commands)


@pytest.mark.parametrize(
    ("files", "epoch", "has_empty_log"),
    [
        ({}, 0, False),
        ({"currentEpoch": "3", "snapshot.0": "", "log.200000001": "x" * 16}, 3, False),
        ({"currentEpoch": "", "log.1a00000007": ""}, 26, True),
        ({"currentEpoch": "junk", "snapshot.400000002.gz": "x"}, 0, False),
    ],
)
def test_a_server_reports_its_epoch_and_an_empty_log(tmp_path, files, epoch, has_empty_log):
    (tmp_path / "version-2").mkdir()
    for name, content in files.items():
        (tmp_path / "version-2" / name).write_text(content)
    script = f'{FUNCTIONS}\ntell() {{ echo "n $*"; }}\n_data={tmp_path} _log={tmp_path} _said=silent; zk_epochs'
    answer = PrintedValues("n")
    for line in subprocess.check_output(["sh", "-c", script], text=True).splitlines():
        answer.add_line(line)
    facts = zookeeper.read(answer)
    assert (facts.epoch, facts.has_empty_log) == (epoch, has_empty_log)


def test_unreadable_data_are_not_blamed_on_a_flag():
    assert make_crash_loop_error("z3", "zookeeper", ["java.io.EOFException", "ERROR Exiting JVM"]).fix == REPAIR_DATA
    assert "flag" in make_crash_loop_error("z3", "zookeeper", ["Invalid config, exiting abnormally"]).fix


def test_an_interrupted_restore_is_not_taken_for_a_newer_release():
    with pytest.raises(UnknownFormatError) as error:
        read_counter(UNFINISHED_MARK + b"[]", "/registry")
    assert "format" not in str(error.value)
    of_earlier_release = f"/registry is in an unknown format, marked {UNFINISHED_MARK[2:]!r}; this program knows 1"
    for line in (str(error.value), of_earlier_release):
        problem = status._explain_exiting_service("m1", "marathon", [line])
        assert (problem.id, commands_in(problem.fix)) == ("unfinished-restore", [["restore", "FILE"]])
