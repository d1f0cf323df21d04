"""`mesosctl audit` reads the requests that services have logged. The hosts' program runs in a local shell."""

import json
import subprocess
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.transport import TransportError, ssh

INVENTORY = """\
name: demo
secure: true
mesos: {{log_dir: {logs}}}
hosts:
  m1: {{address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}}
  a1: {{address: 10.0.0.2, roles: [agent]}}
"""


def line(minute, service, login, result="done"):
    time = f"2020-01-01T00:0{minute}:00.000Z"
    request = {"time": time, "service": service, "login": login, "address": "192.0.2.1", "action": "PUT"}
    request |= {"object": "/a\x1b", "result": result}
    return f"2020-01-01 00:00:00,000 I access: audit {json.dumps(request)}\n"


@pytest.fixture
def audit(cli, tmp_path, monkeypatch):
    Path("inventory.yaml").write_text(INVENTORY.format(logs=tmp_path))
    Path("mesos-master.INFO").write_text(
        line(3, "master", "ann") + f"2020-01-01 00:00:00,000 W x: {line(4, 'x', 'eve')}"
    )
    Path("mesos-master.INFO.1").write_text(line(1, "master", "ann"))
    Path("marathon.log").write_text(line(2, "marathon", "ci", "refused") + line(5, "marathon", "ci")[:70] + "\n")

    def connect(host):
        if host.name == "a1":
            raise TransportError("unreachable", "no route to host", host="a1")

        def run(program, on_line, **_):
            for each in subprocess.run(["sh"], input=program, capture_output=True, text=True).stdout.splitlines():
                on_line(each)

        return Mock(run=run)

    monkeypatch.setattr(ssh, "SshTransport", lambda _: Mock(connect=connect))
    return lambda options, code=0: cli(f"audit {options}", code)


def test_requests_are_merged_by_time_although_a_host_is_down(audit):
    printed = audit("")
    assert [row.split()[2] for row in printed.out.splitlines()[1:]] == ["ann", "ci", "ann"]
    assert "\x1b" not in printed.out
    assert "a1: its requests are missing" in printed.err


def test_the_document_has_requests_only_if_they_are_asked_for(audit):
    assert json.loads(audit("-o json").out) == []
    (request,) = json.loads(audit("--login ci -o json", 1).out)
    assert (request["host"], request["address"], request["result"]) == ("m1", "192.0.2.1", "refused")
