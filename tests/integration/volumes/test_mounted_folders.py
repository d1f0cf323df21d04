"""Nothing that deletes a folder enters a mount. The mounts are real, and from the folder's own file system."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from mesosctl.clients.volumes import Volume
from mesosctl.operations.storage import mounted_folders
from mesosctl.operations.storage.volume_swap import Swap
from mesosctl.resources.program import read_compact_script
from mesosctl.runtime.agent.trash import EntryState, Trash
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.shared.trees import delete_tree
from tests.helpers.tiers import needs

pytestmark = pytest.mark.needs(needs.HOSTS)


@pytest.fixture
def mount(tmp_path):
    """Mounts the site's folder at a path, or its file if the path is a file. The site's data must survive the test."""
    file = tmp_path / "site/file"
    file.parent.mkdir()
    file.write_text("precious")

    def bind(target):
        if not target.exists():
            target.mkdir(parents=True)
        subprocess.run(["mount", "--bind", file.parent if target.is_dir() else file, target], check=True)

        # A descriptor finds the mount even after a folder above it has been renamed.
        descriptor = os.open(target, os.O_PATH)
        cleanup.callback(os.close, descriptor)
        unmount = ["umount", "--lazy", "--no-canonicalize", f"/proc/self/fd/{descriptor}"]
        cleanup.callback(subprocess.run, unmount, pass_fds=[descriptor], check=True)

    with ExitStack() as cleanup:
        yield bind
    assert file.read_text() == "precious"


def run_script(script, *arguments, shell="sh"):
    done = subprocess.run([shell, "-c", script, shell, *arguments], capture_output=True, text=True)
    if done.returncode:
        raise OSError(done.stderr)


@pytest.fixture(params=["python", "dash", "bash"])
def delete(request):
    if request.param == "python":
        return delete_tree
    script = f'set -eu\n{read_compact_script("resources/trees.sh")}delete_tree "$1"'
    return lambda path: run_script(script, path, shell=request.param)


@pytest.mark.parametrize("name", ["plain", "a b\tc\nd", r"back\040slash\n", "[ä]*&"])
@pytest.mark.parametrize("mounted", [".", "deep/in side", "mounted file"])
def test_a_folder_with_a_mount_stays_whole_and_the_error_names_the_mount(tmp_path, mount, delete, name, mounted):
    tree = tmp_path / "parent" / name
    tree.mkdir(parents=True)
    for file in ("ours", "mounted file"):
        tree.joinpath(file).touch()
    tmp_path.joinpath("link").symlink_to("parent")
    mount(tree / mounted)
    before = set(tree.rglob("*"))

    for path in (tree, f"{tree}/", tmp_path / "link" / name, os.path.relpath(tree)):
        with pytest.raises(OSError, match="was left as it is") as refusal:
            delete(path)
        assert f"unmount {tree / mounted}" in str(refusal.value)
    assert set(tree.rglob("*")) == before


def test_mounts_above_beside_or_behind_a_link_are_no_obstacle(tmp_path, mount, delete):
    mounted = tmp_path / "tree 2"
    mount(mounted)
    for folder in (tmp_path / "tree", mounted / "ours"):
        folder.mkdir()
        folder.joinpath("link").symlink_to(mounted)
    tmp_path.joinpath("link").symlink_to(mounted)

    for path in (tmp_path / "tree", mounted / "ours", tmp_path / "link", tmp_path / "missing/too"):
        delete(path)
        assert not os.path.lexists(path)


def test_a_plan_finds_the_mounts_in_the_folders_that_the_host_lists_as_ours(tmp_path, mount):
    mount(tmp_path / "ours/back\\slash and blank ")
    mount(tmp_path / "theirs/archive")
    tmp_path.joinpath("manifest").write_text(f"created {tmp_path}/ours\n")

    def execute(program, on_line, **_):
        program = program.replace("S=/var/lib/mesosctl", f"S={tmp_path}")
        for line in subprocess.check_output(["sh"], input=program, text=True).splitlines():
            on_line(line)

    host, context = Mock(), MagicMock()
    run = context.open_run().__enter__()
    run.connection().run, run.mask = execute, str
    run.on_hosts = lambda stage, hosts, work, **_: work(host)
    query = f'for path in {tmp_path}/*; do if is_ours "$path"; then list_mounts "$path"; fi; done'
    assert mounted_folders.find_refusals(context, lambda *_: query) == [
        mounted_folders.make_refusal(host.name, [f"{tmp_path}/ours/back\\slash and blank "])
    ]


@pytest.mark.parametrize(("retention", "mounted"), [(0, "."), (0, "archive"), (60, "archive")])
def test_the_trash_keeps_a_volume_with_a_mount(tmp_path, mount, retention, mounted):
    disk = Resource.DiskInfo(persistence=Resource.DiskInfo.Persistence("db"))
    reserved = Resource.ReservationInfo(type=Resource.ReservationInfo.Type.DYNAMIC, role="db")
    volume = Resource(name="disk", type=Value.Type.SCALAR, scalar=Value.Scalar(1), disk=disk, reservations=(reserved,))
    trash = Trash(str(tmp_path), now=lambda: 0)
    entry = trash.record_destruction(volume, retention)
    mount(entry.origin / mounted)
    if retention:
        trash.move_to_trash(entry)

    with pytest.raises(OSError, match="first unmount"):
        trash.purge(entry)
    assert entry.state is not EntryState.PURGING


def test_filling_a_volume_spares_mounts_in_leftovers_and_refuses_one_in_the_volume(tmp_path, mount):
    path = tmp_path / "volumes/roles/db/id"
    volume = Volume(host="h1", app="/db", id="id", path=str(path), container_path="data", role="db", megabytes=1)
    mount(Path(Swap.for_volume(volume).incoming, "archive"))
    run_script(Swap.for_volume(volume).prepare())

    mount(path / "archive")
    with pytest.raises(OSError, match="first unmount"):
        run_script(Swap.for_volume(volume).prepare())


def test_moving_zookeeper_deletes_its_old_files_but_no_mount(tmp_path, mount):
    script = read_compact_script("resources/trees.sh") + read_compact_script("tasks/zookeeper/move.sh")
    data = tmp_path / "version-2"
    data.joinpath("a folder").mkdir(parents=True)
    for name in ("log.1", "snapshot.1", "a folder/file"):
        data.joinpath(name).touch()

    run_script(f'{script}zk_delete rest "$1"', tmp_path)
    assert os.listdir(data) == ["log.1"]

    mount(data / "archive")
    with pytest.raises(OSError, match="first unmount"):
        run_script(f'{script}zk_delete rest "$1"', tmp_path)
