"""The steps of the scenario with Apache Mesos that restart Docker."""

import json
from collections.abc import Sequence

import yaml

from tests.cluster.conftest import Cluster
from tests.helpers.sites import lab_proxy
from tests.helpers.waiting import eventually

PROXY = "127.0.0.99:3128"
APP = "/restarted"
BYSTANDER = "mesos-running-bystander"
# Each container appends to a file of its host, which shows whether two ever ran together.
WRITER = "trap 'echo stop >>/host/turns; exit 0' TERM QUIT; echo start >>/host/turns; sleep 100000 & wait"


def restart_docker(cluster: Cluster, agents: Sequence[str], image: str) -> None:
    """Needs a cluster without a proxy, and an image with a shell on all its agents. Leaves the cluster as it was."""
    volume = {"hostPath": "/run/restarted", "containerPath": "/host", "mode": "RW"}
    app = {
        "id": APP,
        "cmd": WRITER,
        "cpus": 0.1,
        "mem": 32,
        "instances": len(agents),
        "constraints": [["hostname", "UNIQUE"]],
        "container": {"type": "DOCKER", "docker": {"image": image}, "volumes": [volume]},
    }
    definition = cluster.inventory.with_name("restarted.json")
    definition.write_text(json.dumps(app))
    for agent in agents:
        cluster.sh(agent, "rm -rf /run/restarted && mkdir -m 777 /run/restarted")
        cluster.sh(agent, f"docker run --detach --name {BYSTANDER} --entrypoint sleep {image} 100000")
    cluster.mesosctl("app", "run", str(definition), "--stable", "0")

    _set_and_unset_a_proxy(cluster, agents)
    _lose_a_task(cluster, agents[0])

    cluster.mesosctl("app", "destroy", APP, "--yes")
    for agent in agents:
        cluster.sh(agent, f"docker rm --force {BYSTANDER}")


def _set_and_unset_a_proxy(cluster: Cluster, agents: Sequence[str]) -> None:
    for host in yaml.safe_load(cluster.inventory.read_text())["hosts"]:
        lab_proxy.stand_in(cluster.lab, host, PROXY)
    old = [_container(cluster, agent) for agent in agents]
    inventory = cluster.inventory.read_text()
    set_proxy = ("proxy", "set", f"http://{PROXY}", "--accept", "proxy-blocked")
    plan = cluster.mesosctl(*set_proxy, "--dry-run", expect=2).stdout
    assert "restart of this agent's Docker tasks" in plan

    assert f"app restart {APP}" not in cluster.mesosctl(*set_proxy, "--yes").stderr
    assert not {_container(cluster, agent) for agent in agents} & {*old}
    assert "crashed" not in cluster.mesosctl("app", "history", APP).stdout
    replaced = cluster.sh(agents[0], "stat -c %.3Y /run/restarted/turns")
    restarted = cluster.sh(agents[1], "stat -c %.3Y /run/docker.pid")
    assert float(replaced) < float(restarted), "the second agent did not wait for the first one's task"

    cluster.mesosctl("proxy", "unset", "--yes")
    cluster.inventory.write_text(inventory)
    for agent in agents:
        assert cluster.sh(agent, "cat /run/restarted/turns").split() == ["start", "stop", "start", "stop", "start"]
        assert cluster.sh(agent, f"docker ps --quiet --filter name={BYSTANDER}")
    cluster.green_status()


def _lose_a_task(cluster: Cluster, agent: str) -> None:
    """End the executor's `docker run`, as a restart of Docker by hand does."""
    stray = _container(cluster, agent)
    cluster.sh(agent, f"kill -KILL $(pgrep -f '^docker .* run .*--name {stray} ')")
    eventually(lambda: len(_containers(cluster, agent)) == 2)
    causes = cluster.report("doctor", expect=1)["causes"]
    (cause,) = (cause for cause in causes if cause["id"] == "stray-container")
    assert (cause["hosts"], cause["fix"]) == ([agent], f"run `docker stop {stray}` on that host")
    cluster.sh(agent, f"docker stop {stray}")
    cluster.green_status()


def _container(cluster: Cluster, agent: str) -> str:
    (name,) = _containers(cluster, agent)
    return name


def _containers(cluster: Cluster, agent: str) -> list[str]:
    return cluster.sh(agent, "docker ps --filter volume=/host --format '{{.Names}}'").split()
