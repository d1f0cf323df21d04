"""Tests how the start of a local cluster cleans up after Ctrl-C. No program is started."""

import pytest

from mesosctl import dev
from mesosctl.errors import MesosctlError


def test_an_interrupted_start_removes_containers_from_the_engine_in_use(tmp_path, monkeypatch):
    def interrupt(*_arguments):
        raise KeyboardInterrupt

    cleaned_sockets = []
    docker_socket = str(tmp_path / "docker.sock")
    monkeypatch.setattr(dev, "state_home", lambda: tmp_path)
    monkeypatch.setattr(dev, "find_reachable_socket", lambda: docker_socket)
    monkeypatch.setattr(dev, "_spawn", interrupt)
    monkeypatch.setattr(dev, "remove_containers", lambda path, _work_dir: cleaned_sockets.append(path))

    with pytest.raises(KeyboardInterrupt):
        dev.start(keep=False)

    assert cleaned_sockets == [docker_socket]


def test_a_state_folder_that_cannot_be_created_is_no_internal_error(monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", "/proc/missing")
    with pytest.raises(MesosctlError, match="cannot create /proc/missing"):
        dev.start(keep=False)
