"""What keeps one account's tasks from harming another's on a host: ports, setuid programs, processes and volumes."""

import os
import shutil
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.resources import Resource, Value
from tests.integration.agent import running_agent
from tests.integration.fake_master import FakeMaster
from tests.integration.isolation import HAS_CGROUPS, ROOT, ended, remove_groups
from tests.unit.agent.restarts import volume

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can run tasks as other users")


@pytest.fixture
def folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter pytest's folders
        yield Path(name)
    remove_groups()


def port(number: int) -> Resource:
    return Resource(name="ports", type=Value.Type.RANGES, ranges=Value.Ranges((Value.Range(number, number),)))


def test_a_task_gets_no_port_on_which_a_stranger_listens(master: FakeMaster, folder: Path) -> None:
    stranger = socket.create_server(("127.0.0.1", 0))
    number = stranger.getsockname()[1]
    with stranger, running_agent(master, folder, "--check_task_ports", f"--resources=ports:[{number}-{number}]"):
        master.run("early", "true", resources=(port(number),))
        message = ended(master).message or ""
        assert f"Port {number} is already in use by " in message
        assert f"(pid {os.getpid()}, user root)" in message
        assert master.wait_for(agent_protocol.Pong).withheld.ports == {number}

        stranger.close()
        assert not master.wait_for(agent_protocol.Pong).withheld.ports
        master.run("late", "true", resources=(port(number),))
        assert ended(master).state == "TASK_FINISHED"


def test_a_confined_task_gains_no_rights_and_reads_no_other_volume(master: FakeMaster, folder: Path) -> None:
    shutil.copy("/usr/bin/id", folder)
    (folder / "id").chmod(0o4755)
    flags = ("--confined_users=nobody", "--close_volumes", "--task_process_limit=20", f"--cgroups_root={ROOT}")
    with running_agent(master, folder, *flags) as agent:

        def output(name: str, user: str, command: str, *resources: Resource) -> str:
            master.run(name, CommandInfo(value=command, user=user), resources=resources)
            ended(master)
            return (agent.sandbox(name) / "stdout").read_text()

        assert "euid=0" in output("free", "daemon", f"{folder}/id")
        assert "euid=0" not in output("confined", "nobody", f"{folder}/id")
        script = "id -u; grep NoNewPrivs /proc/self/status"
        assert "NoNewPrivs:\t1" in output("child", "nobody", f"sh -c '{script}'")

        master.send(agent_protocol.Checkpoint((volume("one"),)))
        assert "written" in output("writer", "daemon", "echo written >data/one/m; cat data/one/m", volume("one"))
        assert "written" not in output("reader", "nobody", f"cat {agent.work_dir}/volumes/roles/*/one/m")

        if HAS_CGROUPS:
            forks = output("forks", "nobody", "for n in $(seq 40); do sleep 100 & echo forked; done")
            assert 10 < forks.count("forked") < 20
