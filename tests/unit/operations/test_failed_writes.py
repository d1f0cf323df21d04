"""A write that fails on the control machine leaves the existing file whole, and no temporary file."""

import errno
from unittest.mock import patch

import pytest

from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inventory import edit, initial
from mesosctl.operations.setup.file_trees import _write_tree
from mesosctl.operations.setup.rendered import Rendered
from mesosctl.support.atomic_files import _remove_if_abandoned

INVENTORY = "name: c\nhosts: {h1: {address: 10.0.0.1, zookeeper_id: 1, roles: [zookeeper, master, agent]}}\n"
FULL_DISK = OSError(errno.ENOSPC, "No space left")


def read_files(folder):
    return {path.name: path.read_text() for path in folder.iterdir() if path.is_file()}


def test_an_inventory_survives_an_edit_on_a_full_disk(tmp_path):
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY)

    with patch("os.fsync", side_effect=FULL_DISK), pytest.raises(MesosctlError, match="No space left"):
        edit.write(path, b"name: other\n")
    assert read_files(tmp_path) == {path.name: INVENTORY}


def test_a_new_inventory_does_not_replace_one_that_appears_meanwhile(tmp_path):
    path = tmp_path / "inventory.yaml"

    with patch("os.fsync", lambda _: path.write_text("theirs")), pytest.raises(RefusedError):
        initial.write_new(path, INVENTORY)
    assert read_files(tmp_path) == {path.name: "theirs"}


def test_a_rendered_file_survives_a_full_disk(tmp_path):
    (tmp_path / "zoo.cfg").write_text("old")

    with patch("os.write", side_effect=FULL_DISK), pytest.raises(UsageError, match="No space left"):
        _write_tree(str(tmp_path), [Rendered(path="/zoo.cfg", content="new", mode="0644")])
    assert read_files(tmp_path) == {"zoo.cfg": "old"}


@pytest.mark.parametrize(("content", "stays"), [("", True), ("half", False)])
def test_an_unlocked_temporary_file_stays_only_if_its_writer_may_be_starting(tmp_path, content, stays):
    path = tmp_path / "unfinished"
    path.write_text(content)
    _remove_if_abandoned(path)
    assert path.exists() is stays
