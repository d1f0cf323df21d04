"""The Docker containers of a real agent's tasks."""

import subprocess
from typing import Any

from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.tasks import TaskStatus
from tests.integration.agent import TERMINAL, AgentProcess
from tests.integration.docker_engine import IMAGE
from tests.integration.fake_master import FakeMaster

Docker = ContainerInfo.DockerInfo


def containers_of(agent: AgentProcess, *options: str) -> list[str]:
    label = f"label=mesos.agent.work_dir={agent.work_dir}"
    command = ["docker", "ps", "-q", "--no-trunc", "--filter", label, *options]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()


def remove_containers_of(agent: AgentProcess) -> None:
    for container in containers_of(agent, "-a"):
        subprocess.run(["docker", "rm", "-f", container], check=False, capture_output=True)


def container(docker: Docker | None = None, **fields: Any) -> ContainerInfo:
    return ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker or Docker(IMAGE), **fields)


def ended(master: FakeMaster) -> TaskStatus:
    return master.statuses_until(lambda status: status.state in TERMINAL)[-1]
