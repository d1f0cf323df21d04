"""The hosts' libraries are downloaded once, beside the checks and the question, and before any change."""

import socket
import threading
from pathlib import Path, PurePosixPath

import pytest

from mesosctl.distribution import bundled, dependencies, library_cache
from mesosctl.distribution.packing import BackgroundPacking
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.facts import make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model.distribution import Platform
from mesosctl.operations import runner
from tests.unit.cli.command_line import run
from tests.unit.operations.runtime_hosts import RuntimeHosts

HOST = Platform(interpreter="/usr/bin/python3.11", python=(3, 11), architecture="x86_64", libc="glibc 2.36")
INVENTORY = "name: demo\nhosts:\n  h1: {address: 192.0.2.1, roles: [zookeeper, master, agent], zookeeper_id: 1}\n"
MODULE = PurePosixPath("library.py")


@pytest.fixture(autouse=True)
def own_folders(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    Path("inventory.yaml").write_text(INVENTORY)


@pytest.fixture
def downloads(tmp_path, monkeypatch):
    """The platform of each download, which yields one module."""
    platforms = []
    (tmp_path / MODULE).write_text("answer = 42")
    monkeypatch.setattr(dependencies, "fetch", lambda platform, *_: platforms.append(platform))
    monkeypatch.setattr(dependencies, "list_package_files", lambda _: {MODULE: tmp_path / MODULE})
    return platforms


def read_module():
    return library_cache.ensure_libraries(HOST)[MODULE].read_text()


def test_libraries_are_downloaded_once_for_their_versions(downloads, monkeypatch):
    assert (read_module(), read_module(), len(downloads)) == ("answer = 42", "answer = 42", 1)

    monkeypatch.setattr(dependencies, "list_requirements", lambda _: ["aiohttp==99"])
    assert (read_module(), len(downloads)) == ("answer = 42", 2)


@pytest.mark.parametrize("damage", [lambda data: data[:-30], lambda data: data.replace(b"= 42", b"= 43")])
def test_a_damaged_cache_is_replaced(downloads, damage):
    read_module()
    cached = library_cache.locate_libraries(HOST)
    cached.write_bytes(damage(cached.read_bytes()))
    assert (read_module(), read_module(), len(downloads)) == ("answer = 42", "answer = 42", 2)


def test_it_works_without_a_writable_cache(downloads):
    Path("cache").write_text("not a folder")
    assert read_module() == "answer = 42"


def test_without_an_index_the_error_leads_to_a_bundle_or_a_folder_of_wheels(monkeypatch):
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_CONFIG_FILE", "/dev/null")
    monkeypatch.delenv("PIP_FIND_LINKS", raising=False)
    with pytest.raises(MesosctlError) as raised:
        read_module()
    for advice in ("docs/offline.md", "PIP_FIND_LINKS=FOLDER", "pip download", "--python-version=3.11", "aiohttp=="):
        assert advice in raised.value.fix


def test_cancelling_stops_a_pip_that_waits_for_its_index(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as silent_index:
        monkeypatch.setenv("PIP_CONFIG_FILE", "/dev/null")
        monkeypatch.setenv("PIP_INDEX_URL", f"http://127.0.0.1:{silent_index.getsockname()[1]}/")
        monkeypatch.setenv("no_proxy", "*")
        monkeypatch.delenv("PIP_NO_INDEX", raising=False)
        packing = BackgroundPacking(load_inventory(Path("inventory.yaml")), {"h1": make_typical_facts("debian")}, print)
        silent_index.settimeout(60)
        with silent_index.accept()[0] as connection:
            assert packing.is_downloading()
            packing.cancel()
            connection.settimeout(10)
            with connection.makefile("rb") as request:
                request.read()  # times out unless pip has exited
    assert not packing.is_downloading()


@pytest.mark.parametrize("succeeds", [True, False])
def test_the_question_comes_before_the_download_ends_and_the_changes_after_it(tmp_path, monkeypatch, succeeds):
    hosts = RuntimeHosts(monkeypatch, tmp_path)
    pack, asked = bundled.ensure_bundle, threading.Event()

    def download_and_pack(*arguments):
        dependencies.pip_signals.get(dependencies.PipSignals()).started.set()
        assert asked.wait(60)
        if not succeeds:
            raise MesosctlError("no index")
        return pack(*arguments)

    monkeypatch.setattr(bundled, "ensure_bundle", download_and_pack)
    monkeypatch.setattr("mesosctl.cli.questions.has_terminal", lambda: True)
    monkeypatch.setattr(runner, "_ask_operator", lambda *_, **__: asked.set())
    done = run("bootstrap", "inventory.yaml")

    assert done.returncode == (ExitCode.OK if succeeds else ExitCode.FAILED), done.stdout + done.stderr
    assert bool(hosts.written) == succeeds
    releases = [path.name for path in hosts.path("h1", "/opt/mesos").glob("0.*")]
    assert len(releases) == succeeds
    assert "pending" not in str(releases)
