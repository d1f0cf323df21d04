"""Sandbox files read from an agent, and where Marathons, masters and agents are."""

import base64
from pathlib import Path
from typing import Any

import pytest

from mesosctl.clients import endpoints
from mesosctl.clients.log_reader import LogReader, list_lines
from mesosctl.clients.sandbox import Agents, SandboxError, SandboxFiles
from mesosctl.clients.state import Instance
from mesosctl.errors import UsageError
from mesosctl.inventory.load import load_inventory
from mesosctl.transport.http.client import HttpClient, Login
from tests.helpers.runtime.app_server import serving

TASK = "web.instance-c7357586-8a90-4769-ab5c-96adb30d5f5c._app.1"
MOST = 1000
"""Bytes in one answer of the agent of these tests."""


def instance(task: str = TASK, agent: str = "S1", host: str = "a1") -> Instance:
    return Instance(task, "TASK_RUNNING", host, (), agent, None, False, "", "")


class Agent:
    """Plays an agent of Apache Mesos with one sandbox."""

    def __init__(self, executor: dict[str, Any] | None = None, group: str = "executors") -> None:
        self.files: dict[str, bytes] = {}
        self._framework = {group: [executor or {"id": TASK, "directory": "/box"}]}

    def __call__(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        if path == "/state":
            return 200, {"frameworks": [{}], "completed_frameworks": [self._framework]}
        if path.startswith("/files/read?"):
            return 200, {"data": "", "offset": 0}
        if path.startswith("/files/browse?"):
            return 200, [{"path": name} for name in self.files]
        assert (method, path, body["type"]) == ("POST", "/api/v1", "READ_FILE")
        call = body["read_file"]
        if call["path"] not in self.files:
            return 404, b""
        data = self.files[call["path"]]
        piece = data[call["offset"] :][: min(call["length"], MOST)]
        return 200, {
            "type": "READ_FILE",
            "read_file": {"size": len(data), "data": base64.b64encode(piece).decode()},
        }


def open_stdout(url: str, task: Instance) -> LogReader:
    return LogReader(SandboxFiles(HttpClient(url), task), "stdout")


def read_last(reader: LogReader, count: int) -> list[str]:
    reader.seek(count)
    return list_lines(reader.read())


class TestTail:
    @pytest.mark.parametrize("count", [1, 3, 300, 5000])
    @pytest.mark.parametrize("lines", [4, 500])
    def test_the_last_lines(self, lines: int, count: int, monkeypatch: pytest.MonkeyPatch) -> None:
        """The long file has several pages, and a whole page takes several answers."""
        monkeypatch.setattr("mesosctl.clients.log_reader.MIN_PAGE_BYTES", 2 * MOST + 1)
        text = "".join(f"línea {n}\n" for n in range(lines))
        agent = Agent()
        agent.files["/box/stdout"] = text.encode()
        with serving(agent) as asked:
            tail = open_stdout(asked.url, instance())
            assert read_last(tail, count) == text.splitlines()[-count:]
            assert list_lines(tail.read()) == list_lines(tail.finish()) == []

    def test_what_is_added(self) -> None:
        agent = Agent()
        with serving(agent) as asked:
            tail = open_stdout(asked.url, instance())
            assert read_last(tail, 10) == []  # it is not there yet
            agent.files["/box/stdout"] = b"one\ntw" + "ö".encode()[:1]
            assert list_lines(tail.read()) == ["one"]
            agent.files["/box/stdout"] += "ö".encode()[1:] + b"\n" + b"x" * (3 * MOST) + b"\nrest\xff"
            assert list_lines(tail.read()) == ["twö", "x" * (3 * MOST)]
            assert list_lines(tail.finish()) == ["rest�"]
            agent.files["/box/stdout"] = b"anew\n"
            assert list_lines(tail.read()) == ["anew"]

    @pytest.mark.parametrize(
        ("executor", "path"),
        [
            ({"id": TASK, "directory": "/box"}, "/box/stdout"),
            ({"id": "custom", "directory": "/box", "tasks": [{"id": TASK}]}, "/box/stdout"),
            (
                {"id": "pod", "type": "DEFAULT", "directory": "/box", "tasks": [{"id": TASK}]},
                f"/box/tasks/{TASK}/stdout",
            ),
            (
                {"id": "pod", "type": "DEFAULT", "directory": "/box", "completed_tasks": [{"id": TASK}]},
                f"/box/tasks/{TASK}/stdout",
            ),
        ],
    )
    @pytest.mark.parametrize("group", ["executors", "completed_executors"])
    def test_finds_the_sandbox(self, executor: dict[str, Any], path: str, group: str) -> None:
        agent = Agent(executor, group)
        agent.files[path] = b"found\n"
        with serving(agent) as asked:
            assert read_last(open_stdout(asked.url, instance()), 1) == ["found"]

    @pytest.mark.parametrize(("name", "fix"), [("acess.log", "did you mean access.log?"), ("x", "it has access.log")])
    def test_a_misspelt_file_is_an_error_and_an_empty_one_is_not(self, name: str, fix: str) -> None:
        agent = Agent()
        agent.files["/box/access.log"] = b""
        with serving(agent) as asked:
            files = SandboxFiles(HttpClient(asked.url), instance())
            assert read_last(LogReader(files, "access.log"), 1) == []
            with pytest.raises(SandboxError, match=f"{TASK} has no file {name}") as raised:
                read_last(LogReader(files, name), 1)
        assert raised.value.fix == fix

    def test_no_sandbox(self) -> None:
        with serving(Agent()) as asked, pytest.raises(SandboxError, match="no sandbox for other"):
            read_last(open_stdout(asked.url, instance("other")), 1)

    @pytest.mark.parametrize(
        ("status", "body", "said"),
        [(401, b"", "--agent-user"), (200, b"<html>", "as a Mesos agent"), (500, b"", "status 500")],
    )
    def test_an_agent_that_does_not_answer(self, status: int, body: bytes, said: str) -> None:
        with serving(lambda *_: (status, body)) as asked, pytest.raises(SandboxError, match=said):
            read_last(open_stdout(asked.url, instance()), 1)


class TestAgents:
    def test_agent_addresses_come_from_the_leading_master(self) -> None:
        slaves = {"slaves": [{"id": "S1", "pid": "slave(1)@127.0.0.9:5999"}, {"id": "S2"}]}
        with serving(lambda *_: (307, b"")) as follower, serving(lambda *_: (200, slaves)) as leader:
            agents = Agents(HttpClient, ["http://127.0.0.1:1", follower.url, leader.url])
            assert agents.connect_to_agent(instance()).url == "http://127.0.0.9:5999"
            assert agents.connect_to_agent(instance()) is agents.connect_to_agent(instance())
        assert len(leader.requests) == 1

    def test_without_a_master(self) -> None:
        agents = Agents(HttpClient, [], agent_port=5999)
        assert agents.connect_to_agent(instance(host="::1")).url == "http://[::1]:5999"


class TestEndpoints:
    def cluster(self, folder: Path, marathon: str, roles: str = "zookeeper, master, marathon") -> Any:
        path = folder / "inventory.yaml"
        path.write_text(
            f"name: t\nsecure: false\nhosts:\n  m1: {{address: 10.0.0.1, roles: [{roles}], zookeeper_id: 1}}\n"
            f"  m2: {{address: 'fd00::2', roles: [agent]}}\nmarathon: {marathon}\n"
        )
        return load_inventory(path)

    @pytest.mark.parametrize(
        ("marathon", "url"),
        [
            ("{}", "http://10.0.0.1:8080"),
            ("{port: 9090}", "http://10.0.0.1:9090"),
            ("{flags: {disable_http: '', ssl_keystore_path: /k}}", "https://10.0.0.1:8443"),
            ("{flags: {disable_http: '', https_port: '9443', ssl_keystore_path: /k}}", "https://10.0.0.1:9443"),
        ],
    )
    def test_marathons(self, tmp_path: Path, marathon: str, url: str) -> None:
        cluster = self.cluster(tmp_path, marathon)
        assert endpoints.list_marathon_urls(cluster) == [url]
        assert endpoints.list_master_urls(cluster) == ["http://10.0.0.1:5050"]
        assert endpoints.find_login(cluster) is None

    def test_the_login_of_the_inventory(self, tmp_path: Path) -> None:
        cluster = self.cluster(tmp_path, "{flags: {http_credentials: 'ops:a:b'}}")
        assert endpoints.find_login(cluster) == Login("ops", "a:b")

    def test_no_marathon(self, tmp_path: Path) -> None:
        with pytest.raises(UsageError, match="role marathon"):
            endpoints.list_marathon_urls(self.cluster(tmp_path, "{}", roles="zookeeper, master"))
