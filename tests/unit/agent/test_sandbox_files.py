"""Root opens files in a sandbox in one way, which no link, pipe or device misleads."""

from __future__ import annotations

import ast
import os
from collections.abc import Callable
from pathlib import Path

import pytest

import mesosctl.runtime
from mesosctl.runtime.agent.containerizer.login import find_task_login
from mesosctl.runtime.agent.fetching import _read_last_error_line
from mesosctl.runtime.agent.sandbox import create_link_in_sandbox, open_output
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.sandbox_files import open_in_sandbox

RUNTIME = Path(mesosctl.runtime.__file__).parent
OPENING = {"open", "read_text", "read_bytes", "write_text", "write_bytes", "touch", "chdir", "copyfile"}
OUTSIDE_SANDBOXES = {
    "the kernel's files": "agent/containerizer/cgroups agent/listeners agent/nested/docker_session agent/own_executors "
    "agent/real_use agent/recovery/processes docker/shell_stop process/processes process/spawn "
    "agent/containerizer/cgroup_isolators docker/cpu_weight docker/first_process process/control_groups "
    "agent/engine_watch agent/containerizer/open_files process/stop_order",
    "the agent's own files": "agent/checkpoint agent/image_pruning agent/journal agent/nested/checkpoint "
    "agent/recovery/checkpoint_reader agent/reserve agent/secret_files agent/trash "
    "agent/volume_keeper agent/local_copies agent/no_proxy",
    "files that an admin names": "agent/container_proxy agent/docker_garbage docker/parameters",
}
"""Modules that never open a file of a task."""
CALLS_OUTSIDE_SANDBOXES = {
    "agent/environment": {"new.write_bytes", "Path(ca_file).read_bytes"},
    "agent/nested/containers": {"open(os.devnull"},
    "agent/stranded_data": {"mark.touch"},
    "agent/volume_owner": {"os.open(name, os.O_PATH | os.O_NOFOLLOW"},  # it can neither block nor read
    "executor/agent_link": {"open(environment[TLS_FILE_VARIABLE]"},
    "executor/fork_server": {"os.open(os.devnull", "os.chdir(sandbox)"},
}


def opening_calls(path: Path) -> list[str]:
    calls = [node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.Call)]
    named = [call for call in calls if getattr(call.func, "attr", getattr(call.func, "id", "")) in OPENING]
    not_files = ("self._agent.open(", "self._streams.open(", "gate.open(", "self.open(")
    return [text for text in map(ast.unparse, named) if not text.startswith(not_files)]


def test_no_other_code_opens_files_where_tasks_can_write() -> None:
    """The fetcher is left out: it runs as the task's user."""
    exempt = " ".join(OUTSIDE_SANDBOXES.values()).split()
    paths = [
        path for package in ("agent", "executor", "docker", "process") for path in (RUNTIME / package).rglob("*.py")
    ]
    unsafe = [
        f"{module}: {call}"
        for path in (*paths, RUNTIME / "http/files.py")
        if (module := str(path.relative_to(RUNTIME).with_suffix(""))) not in exempt
        for call in opening_calls(path)
        if not call.startswith(tuple(CALLS_OUTSIDE_SANDBOXES.get(module, ())))
    ]
    assert not unsafe, "use mesosctl.runtime.sandbox_files"


@pytest.fixture
def sandbox(tmp_path: Path) -> Path:
    path = tmp_path / "executors/e/runs/c"
    path.mkdir(parents=True)
    (tmp_path / "host").mkdir()
    for name in ("stderr", ".dockercfg"):
        (tmp_path / "host" / name).write_text("only for root")
    return path


@pytest.mark.parametrize(
    "plant", [lambda path, host: os.mkfifo(path), Path.symlink_to, lambda path, host: path.mkdir()]
)
def test_only_a_regular_file_is_opened(sandbox: Path, tmp_path: Path, plant: Callable[[Path, Path], None]) -> None:
    for name in ("stderr", ".dockercfg"):
        plant(sandbox / name, tmp_path / "host" / name)
    assert _read_last_error_line(str(sandbox)) == "the fetcher failed"
    assert find_task_login("image", str(sandbox), None) is None
    with pytest.raises(OSError, match="stderr"):
        open_output(str(sandbox), "stderr", None)


@pytest.mark.parametrize("nested", ["containers/x", "containers/runs/containers/x"])
def test_no_link_is_followed_on_the_way_to_a_nested_sandbox(sandbox: Path, tmp_path: Path, nested: str) -> None:
    (tmp_path / "host" / nested).mkdir(parents=True)
    (sandbox / "containers").symlink_to(tmp_path / "host/containers")
    with pytest.raises(NotADirectoryError):
        open_output(str(sandbox / nested), "stderr", None)
    with pytest.raises(NotADirectoryError):
        create_link_in_sandbox(str(sandbox), sandbox / nested / "data", "/")
    assert not list((tmp_path / "host" / nested).iterdir())


@pytest.mark.parametrize("path", ["../../../../host/stderr", "/etc/passwd"])
def test_a_path_cannot_leave_the_sandbox(sandbox: Path, path: str) -> None:
    with pytest.raises(OSError, match="leads out of the sandbox"):
        open_in_sandbox(str(sandbox), path, os.O_RDONLY)


def test_a_listing_does_not_tell_the_size_of_a_secret(sandbox: Path, tmp_path: Path) -> None:
    secret = tmp_path / "host/stderr"
    (sandbox / "secret").symlink_to(secret)
    (sandbox / "file").write_text("12345")
    (sandbox / "link").symlink_to("file")
    files = Files(lambda: {"/box": str(sandbox)}, lambda path: ("access_sandboxes", None))
    sizes = {info.path: info.size for info in files.browse("/box")}
    assert sizes == {"/box/file": 5, "/box/link": 5, "/box/secret": len(str(secret))}
