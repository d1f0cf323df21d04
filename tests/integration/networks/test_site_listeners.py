"""The search for the site's services at task ports, with real processes in a network namespace."""

import os
import socket
import subprocess

import pytest

from mesosctl.engine.scripts import TELL, render_script
from mesosctl.facts import site_listeners
from mesosctl.facts.answer import PrintedValues
from tests.helpers.tiers import needs
from tests.integration.namespaces import temporary_namespace

pytestmark = pytest.mark.needs(needs.NETWORK_NAMESPACES, "ip", "ss")


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
@pytest.mark.parametrize(("environment", "ports"), [({}, [31443]), ({"MESOS_SANDBOX": "/sandbox"}, [])])
def test_a_service_is_listed_but_a_task_is_not(kind: int, environment: dict[str, str], ports: list[int]) -> None:
    variables = {"n": "n", "port_filter": "sport >= :31000", "cgroups_root": "mesos", "docker_client": ""}
    answer = PrintedValues("n")

    with temporary_namespace("listeners") as host:
        with host.open_socket("0.0.0.0", 31443, kind) as server:
            if kind == socket.SOCK_STREAM:
                server.listen()
            # The child clears its environment, as some servers do.
            command = ["sh", "-c", "env -i cat; exit"]
            holder = subprocess.Popen(
                command, stdin=subprocess.PIPE, pass_fds=[server.fileno()], env=os.environ | environment
            )
        with holder:
            for line in host.sh("sh", TELL + render_script("facts/site_listeners.sh", variables)).splitlines():
                answer.add_line(line)

    assert [listener.port for listener in site_listeners.read(answer)] == ports
