"""Commands and containers get their share of a host with cgroup v2, swap, and Docker's systemd driver.

The tests build on each other.
"""

from __future__ import annotations

import subprocess

import pytest

from mesosctl.lab.docker import engine
from mesosctl.lab.image import ensure_nginx
from mesosctl.lab.state import locked
from tests.cluster import shares
from tests.cluster.shares import HOST, PATIENCE
from tests.machines.conftest import Site, SiteFactory
from tests.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]
SLICE = "/sys/fs/cgroup/mesos.slice"


@pytest.fixture(scope="module")
def site(make_site: SiteFactory) -> Site:
    site = make_site({HOST: ["zookeeper", "master", "marathon", "agent"]}, **shares.SETTINGS)
    site.mesosctl("bootstrap", "--yes")
    site.mesosctl("start-cluster")

    with locked("labs", lambda: None):
        docker = engine(lambda text: None)
        image = ensure_nginx(docker, lambda text: None)
    load = [*site.lab.host(HOST).ssh_command(), f"docker load --quiet && docker tag {image} nginx"]
    with subprocess.Popen(docker.command("save", image), stdout=subprocess.PIPE) as save:
        subprocess.run(load, stdin=save.stdout, check=True)
    return site


def settings(site: Site, groups: str) -> list[str]:
    names = "cpu.weight cpu.max memory.max memory.swap.max memory.low"
    return site.sh(HOST, f"for group in {groups}; do for name in {names}; do grep -H . $group/$name; done; done").split(
        "\n"
    )


def test_a_busy_core_is_shared_in_proportion_to_cpus(site: Site) -> None:
    shares.check_proportions(site)


def test_cpu_limits_hold_for_commands_and_containers(site: Site) -> None:
    shares.check_limits(site)


def test_tasks_shows_shared_memory(site: Site) -> None:
    shares.check_shared_memory(site)


def test_a_command_cannot_take_all_swap(site: Site) -> None:
    site.sh(HOST, "fallocate -l 400M /swap && chmod 600 /swap && mkswap /swap && swapon /swap")
    greedy = "python3 -c 'import time; x = b\"x\" * (200 << 20); time.sleep(1000)'"
    shares.create(site, {"id": "greedy", "cmd": greedy, "cpus": 1, "mem": 32, "backoffSeconds": 3600})

    failure = eventually(lambda: shares.get(site, 8080, "/v2/apps/greedy")["app"].get("lastTaskFailure"), PATIENCE)
    assert failure["message"].startswith("Memory limit exceeded")


def test_systemd_leaves_the_weights_and_limits_alone(site: Site) -> None:
    commands = f"{SLICE} {SLICE}/????????-*"
    before = settings(site, f"{commands} {SLICE}/docker-*")
    assert f"{SLICE}/memory.low:{768 << 20}" in before
    assert site.sh(HOST, "systemctl show --value -p DefaultDependencies mesos.slice").strip() == "no"

    site.sh(HOST, "systemctl daemon-reload")
    assert settings(site, f"{commands} {SLICE}/docker-*") == before

    # Without containers, systemd has no use for the controllers in the slice.
    for app in ("half", "tenth", "boxed", "cache"):
        shares.destroy(site, app)
    eventually(lambda: not site.sh(HOST, "docker ps --quiet"), PATIENCE)
    site.sh(HOST, "systemctl daemon-reload")
    assert settings(site, commands) == [line for line in before if "/docker-" not in line]


def test_an_agent_without_the_flags_keeps_its_tasks_and_removes_their_groups(site: Site) -> None:
    tasks = shares.running(site)
    site.sh(HOST, "sed -i '/enforce_container_cpus/Id' /usr/local/etc/mesos/mesos-agent-env.sh")
    site.sh(HOST, "systemctl restart mesos-agent")

    shares.run(site, shares.command("later", 0.1))

    assert shares.running(site).items() > tasks.items()
    assert len(site.sh(HOST, "ls -d /sys/fs/cgroup/mesos/*/*/").split()) == 1
    for app in tasks:
        shares.destroy(site, app)
    eventually(lambda: not site.sh(HOST, f"find {SLICE} -maxdepth 1 -name '????????-*'"), PATIENCE)
