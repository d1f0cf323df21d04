"""The scripts that fill a volume without a trash, run by the real sh."""

import os
import pwd
import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl.clients.trash import find_executors_by_volume
from mesosctl.clients.volumes import Volume
from mesosctl.operations.storage.volume_swap import SET_ASIDE, Swap, list_host_accounts, place_of_previous
from tests.helpers.tiers import needs

pytestmark = pytest.mark.needs(needs.ROOT)
ID = "db#data#53b04e4d-0000-4000-8000-000000000001"
OLD, NEW = {"rows": "old", ".hidden": "old too"}, {"rows": "new", "-n": "new too"}


@pytest.fixture(params=[f"volumes/roles/a b/{ID}", "whole disk"])
def volume(request, tmp_path):
    path = tmp_path / request.param
    path.mkdir(parents=True)
    return Volume(host="h1", app="/db", id=ID, path=str(path), container_path="data", role="a/b", megabytes=1)


def sh(script, check=True, **variables):
    script = f"sync() {{ :; }}\n{script}"  # it would flush the files of all other tests
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=check, env=os.environ | variables)


def write(folder, contents):
    for name, text in contents.items():
        Path(folder, name).write_text(text)


def files(folder):
    return {path.name: path.read_text() for path in Path(folder).iterdir() if path.is_file()}


def received(volume, contents=NEW):
    swap = Swap.for_volume(volume)
    sh(swap.prepare())
    write(swap.incoming, contents)
    return swap


def with_fault(folder, call, fault):
    """A PATH whose mv has a fault at its call with this number."""
    program = folder / "mv"
    counted = f'echo >>"$0.calls"; [ "$(wc -l <"$0.calls")" != {call} ] || {fault}'
    program.write_text(f'#!/bin/sh\n{counted}\nexec {shutil.which("mv")} "$@"\n')
    program.chmod(0o755)
    return f"{folder}:{os.environ['PATH']}"


def test_every_filling_keeps_the_previous_contents_where_the_plan_says(volume):
    write(volume.path, OLD)
    first = received(volume)
    assert SET_ASIDE in sh(first.commit()).stderr
    second = received(volume, {"third": ""})
    sh(second.commit())
    assert [files(first.previous), files(second.previous), files(volume.path)] == [OLD, NEW, {"third": ""}]
    assert Path(first.previous).match(place_of_previous(volume))


def test_an_empty_volume_leaves_nothing_behind(volume):
    swap = received(volume)
    assert not sh(swap.commit()).stderr
    assert not Path(swap.folder).exists()


def test_an_abandoned_transfer_is_removed_and_can_no_longer_be_swapped_in(volume):
    write(volume.path, OLD)
    abandoned = received(volume)
    sh(received(volume).discard())
    assert not Path(abandoned.folder).exists()
    assert sh(abandoned.commit(), check=False).returncode
    assert files(volume.path) == OLD


@pytest.mark.parametrize("call", [1, 2])
def test_a_rename_that_fails_is_undone(volume, tmp_path, call):
    write(volume.path, OLD)
    assert sh(received(volume).commit(), check=False, PATH=with_fault(tmp_path, call, "exit 1")).returncode
    assert files(volume.path) == OLD


@pytest.mark.parametrize("signal", ["HUP", "KILL"])
def test_a_signal_between_the_renames_loses_nothing(volume, tmp_path, signal):
    write(volume.path, OLD)
    swap = received(volume)
    path = with_fault(tmp_path, 2, f'kill -{signal} "$SWAP" $$')
    sh(f"export SWAP=$$\n{swap.commit()}", check=signal == "HUP", PATH=path)
    if signal == "KILL":
        sh(received(volume).commit())
    assert (files(swap.previous), files(volume.path)) == (OLD, NEW)


def test_the_files_of_the_previous_account_go_to_that_of_this_host(volume):
    swap = received(volume)
    for name, owner in ((".", 4711), ("rows", 4711), ("-n", 70)):
        os.chown(Path(swap.incoming, name), owner, owner)
    sh(swap.hand_over(["no-such-account", "nobody"]))
    sh(swap.commit())
    nobody = pwd.getpwnam("nobody").pw_uid
    assert [Path(volume.path, name).stat().st_uid for name in (".", "rows", "-n")] == [nobody, nobody, 70]


def test_only_commands_and_pods_have_accounts_of_the_host():
    assert list_host_accounts({"container": {"type": "DOCKER"}, "user": "db"}, "task") == []
    assert list_host_accounts({"containers": [{"user": "root"}, {"user": "db"}, {}]}, "task") == ["db", "task"]


def test_apaches_state_shows_which_executor_holds_a_volume():
    def holding(id):
        return {"resources": [{"name": "cpus"}, {"name": "disk", "disk": {"persistence": {"id": id}}}]}

    running, ended = ({"task_id": {"value": id}, **holding("of db")} for id in ("db.2", "db.1"))
    pod = {"executor_info": {"executor_id": {"value": "pod.1"}, **holding("of pod")}}
    tasks = {"launched_tasks": [running], "completed_tasks": [ended]}
    holders = find_executors_by_volume({"get_tasks": tasks, "get_executors": {"executors": [pod]}})
    assert holders == {"of db": ("db.2",), "of pod": ("pod.1",)}
