"""No directory that a task can leave behind stops the agent from measuring or deleting it."""

import asyncio
import os
import re
from pathlib import Path

import pytest

import mesosctl.runtime.agent
from mesosctl.runtime.agent.garbage import Kind
from mesosctl.runtime.agent.sandbox_gc import SandboxGc
from mesosctl.shared.trees import delete_tree, measure_tree, walk_tree
from tests.unit.agent.deep_trees import DEPTH, nest
from tests.unit.agent.restarts import Disk, first_agent

WEEK = 7 * 86400.0


def count_descriptors():
    return len(os.listdir("/proc/self/fd"))


def test_a_very_deep_tree_is_measured_and_deleted_with_few_descriptors(tmp_path):
    tree, before = tmp_path / "tree", count_descriptors()
    nest(tree)

    assert max(count_descriptors() for _ in walk_tree(tree, pytest.fail)) < before + 40
    size = measure_tree(tree)
    assert size.inodes == DEPTH + 1
    assert size.bytes >= 8192

    delete_tree(tree)
    assert not tree.exists()
    assert count_descriptors() <= before


def test_links_are_deleted_and_never_followed(tmp_path):
    outside, tree = tmp_path / "outside", tmp_path / "tree"
    nest(outside, depth=0)
    tree.mkdir()
    for link in (tree / "link", tmp_path / "link"):
        link.symlink_to(outside)

    assert measure_tree(tree).inodes == 1
    for path in (tree, tmp_path / "link", tmp_path / "missing"):
        delete_tree(path)
    assert sorted(tmp_path.rglob("*")) == [outside, outside / "file"]


def test_a_directory_that_is_moved_away_does_not_lead_the_walk_out_of_its_tree(tmp_path):
    tree = tmp_path / "tree"
    nest(tree, depth=50)
    walk = walk_tree(tree, pytest.fail)
    assert next(walk).name == "file"

    tree.joinpath("nested").rename(tmp_path / "moved")
    with pytest.raises(OSError, match="was moved"):
        list(walk)


def test_a_file_that_cannot_be_deleted_keeps_no_other(tmp_path, monkeypatch):
    for name in ("a", "immutable", "z"):
        tmp_path.joinpath(name).touch()
    unlink = os.unlink

    def refuse_one(name, **where):
        if name == "immutable":
            raise PermissionError(name)
        unlink(name, **where)

    with monkeypatch.context() as patch:
        patch.setattr(os, "unlink", refuse_one)
        with pytest.raises(PermissionError):
            delete_tree(tmp_path)
    assert os.listdir(tmp_path) == ["immutable"]


@pytest.mark.parametrize("is_starting", [False, True])
def test_a_deep_sandbox_is_deleted_like_any_other(tmp_path, is_starting):
    bench = first_agent(tmp_path)
    sandbox = tmp_path / "slaves/a/frameworks/f/executors/e/runs/c"
    nest(sandbox)
    os.utime(sandbox, (bench.clock.now() - 2 * WEEK,) * 2)
    sandboxes = SandboxGc(str(tmp_path), WEEK, bench.clock, bench.agent.registry, Disk(tmp_path))

    if is_starting:
        (garbage,) = asyncio.run(sandboxes.list_garbage(Kind.OLD_SANDBOX))
        asyncio.run(garbage.remove())
    else:
        asyncio.run(sandboxes.expire())
    assert not sandbox.joinpath("nested").exists()


def test_the_agent_has_no_other_way_to_walk_a_tree():
    recursive = re.compile(r"\b(rmtree|copytree|walk|fwalk|rglob)\(|shutil\.rmtree")
    modules = Path(mesosctl.runtime.agent.__file__).parent.rglob("*.py")
    assert [path.name for path in modules if recursive.search(path.read_text())] == []
