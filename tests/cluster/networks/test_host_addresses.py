"""Members change their spelling and their address, or are reached at forwarded ports."""

import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

import pytest

from mesosctl.errors import ExitCode
from tests.cluster.control_machines import sh
from tests.cluster.named_hosts import SLEEPER, agent_id, move, run, site, sleepers
from tests.cluster.sites import Site
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually, wait_for_port

__all__ = ["site"]  # fixtures

pytestmark = pytest.mark.slow

DATABASE = {
    "id": "/db",
    "cmd": "[ -f data/id ] || date +%N >data/id; cat data/id; sleep 3600",
    "cpus": 0.1,
    "mem": 32,
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 8}}]},
}


def rewrite(site: Site, old: str, new: str) -> None:
    inventory = site.desk.folder / "inventory.yaml"
    assert old in inventory.read_text()
    inventory.write_text(inventory.read_text().replace(old, new))


def test_members_change_their_spelling_and_their_address(site: Site) -> None:
    master, agent, spare = (host.address for host in site.lab.hosts)
    site.desk.save("inventory.yaml", f"masters: [{master}]\nslaves: [{agent}]\n")
    site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes && mesosctl start-cluster")
    run(site, DATABASE)
    before = agent_id(site, "h2"), sleepers(site, "h2")

    # Addresses become names, as the refusal says.
    for address, name in ((master, site.entries["h1"]), (agent, site.entries["h2"])):
        rewrite(site, address, name)
    refusal = site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes", ExitCode.REFUSED)
    lines = re.findall(r"(?m)^ +(\S+)=(\S+)$", refusal)
    assert (len(lines), refusal.count("[host-renamed]")) == (2, 1)
    for address, name in lines:
        rewrite(site, name, f"{address}={name}")
    site.type("mesosctl bootstrap --yes")
    for address, _ in lines:
        rewrite(site, f"{address}=", "")
    site.type("mesosctl bootstrap --yes")
    assert (agent_id(site, "h2"), sleepers(site, "h2")) == before

    # The name of the agent with the volume moves.
    move(site, "h2", agent)
    assert "wrong address" in site.type("mesosctl doctor", ExitCode.FAILED)
    site.type("mesosctl bootstrap --yes")
    assert agent_id(site, "h2") == before[0]
    eventually(lambda: len(set(sleepers(site, "h2")) - set(before[1])) == len(sleepers(site, "h2")) == 1, 120)

    # One machine cannot join twice.
    rewrite(site, "slaves: [", f"slaves: [{master}, ")
    assert "[host-twice]" in site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes", ExitCode.REFUSED)
    rewrite(site, f"slaves: [{master}, ", f"slaves: [{spare}, ")
    site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes && mesosctl start-cluster")

    # An empty agent that is named after its address becomes a new one.
    site.type(f"mesosctl drain {spare} --yes")
    former_id, network = agent_id(site, "h3"), spare.rpartition(".")[0]
    sh(site.lab, "h3", f"ip address del {spare}/24 dev eth0; ip address add {network}.99/24 dev eth0")
    rewrite(site, spare, f"{network}.99")
    site.type(f"mesosctl hosts trust --yes && mesosctl bootstrap --yes --limit {network}.99")
    assert agent_id(site, "h3") != former_id
    site.type("mesosctl bootstrap --yes && mesosctl verify")


@contextmanager
def forwarding(targets: Mapping[int, str]) -> Iterator[None]:
    """Ports of loopback lead to the sshd at these addresses."""
    with ExitStack() as stack:
        for port, address in targets.items():
            listening = f"TCP-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork"
            process = stack.enter_context(subprocess.Popen(["socat", listening, f"TCP:{address}:22"]))
            stack.callback(process.terminate)
            wait_for_port(port, "127.0.0.1", process)
        yield


def test_hosts_at_forwarded_ports_are_told_apart_by_their_machines(site: Site) -> None:
    master, agent, spare = (host.address for host in site.lab.hosts)
    first, second, third, mistyped = (free_port() for _ in range(4))
    site.desk.save("inventory.yaml", f"masters: [m1=127.0.0.1:{first}]\nslaves: [a1=127.0.0.1:{second}]\n")

    with forwarding({first: master, second: agent, third: spare}):
        assert f"a1  {agent}" in site.type("mesosctl hosts trust --yes && mesosctl bootstrap --yes")
        site.type("mesosctl start-cluster")
        run(site, SLEEPER)

        rewrite(site, "masters: [", f"masters: [127.0.0.1:{mistyped}, ")
        assert "[server-unreached]" in site.type("mesosctl bootstrap --yes", ExitCode.REFUSED)
        rewrite(site, f"127.0.0.1:{mistyped}, ", "")

        site.type(f"mesosctl replace a1 a2=127.0.0.1:{third} --yes && mesosctl verify")
        assert (len(sleepers(site, "h2")), len(sleepers(site, "h3"))) == (0, 1)

    with forwarding({first: spare, third: master}):
        site.type("mesosctl hosts trust --yes --replace m1,a2")
        assert "[other-member]" in site.type("mesosctl remove a2 --yes", ExitCode.REFUSED)
    sh(site.lab, "h1", "systemctl is-active zookeeper mesos-master")
