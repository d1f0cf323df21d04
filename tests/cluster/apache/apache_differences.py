"""The steps of the scenario with Apache Mesos that follow the advice of docs/distributions.md.

Each leaves the cluster without its apps.
"""

import json
from collections.abc import Sequence
from typing import Any

from mesosctl.errors import ExitCode
from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually

SMALL = {"cpus": 0.1, "mem": 32}
CLEANS_UP = 'trap "echo term; sleep 2; echo clean; exit" TERM QUIT; echo up; while sleep 0.2; do :; done'


def stop_gracefully(cluster: Cluster) -> None:
    """As a command and in Docker, the program cleans up exactly if there was no warning."""
    for container in ({}, {"container": {"type": "DOCKER", "docker": {"image": "nginx"}}}):
        app = {"id": "/grace", **SMALL, **container, "env": {"PROGRAM": CLEANS_UP}, "taskKillGracePeriodSeconds": 8}

        for cmd, cleans_up in (('sh -c "$PROGRAM"; true', False), ('exec sh -c "$PROGRAM"', True)):
            said = _apply(cluster, app | {"cmd": cmd})
            eventually(lambda: "up" in _output(cluster, "/grace"))
            cluster.mesosctl("app", "scale", "/grace", "0")

            assert ("put `exec`" not in said, "clean" in _output(cluster, "/grace")) == (cleans_up, cleans_up)
            cluster.mesosctl("app", "destroy", "/grace", "--yes")


def own_a_volume(cluster: Cluster, agents: Sequence[str]) -> None:
    for agent in agents:
        cluster.sh(agent, "printf 'FROM nginx\\nUSER 1801\\n' | docker build --quiet --tag shop:1 -")
        cluster.sh(agent, "useradd --uid 1801 shop")
    docker = {"image": "shop:1"}
    container = {"type": "DOCKER", "volumes": [{"containerPath": "/data", "mode": "RW", "persistent": {"size": 16}}]}
    app = {"id": "/owned", **SMALL, "cmd": "(echo >/data/row) && echo wrote || echo denied; exec sleep 100000"}

    assert "gives the volume to root" in _apply(cluster, app | {"container": container | {"docker": docker}})
    eventually(lambda: "denied" in _output(cluster, "/owned"))

    app["container"] = container | {"docker": docker | {"parameters": [{"key": "user", "value": "1801"}]}}
    assert "name of an account" in _apply(cluster, app | {"user": "1801"}, expect=ExitCode.REFUSED)

    assert "gives the volume to root" not in _apply(cluster, app | {"user": "shop"})
    eventually(lambda: "wrote" in _output(cluster, "/owned"))
    cluster.mesosctl("app", "destroy", "/owned", "--yes")


def scale_without_a_secret(cluster: Cluster) -> None:
    """The app is as a move brings it. Needs the secret `moved/password`."""
    corrected = {"id": "/moved/db", **SMALL, "container": {"type": "DOCKER", "docker": {"image": "nginx"}}}
    secret = {"secrets": {"password": {"source": "moved/password"}}, "env": {"PASSWORD": {"secret": "password"}}}
    assert "would be empty" in _apply(cluster, corrected | secret | {"instances": 0})

    assert "would be empty" in cluster.mesosctl("app", "scale", "/moved/db", "1", expect=ExitCode.FAILED).stderr

    said = _apply(cluster, corrected | {"instances": 1, "cmd": "exec false"}, "--stable", "5", expect=ExitCode.FAILED)
    assert "not valid" not in said
    assert json.loads(cluster.mesosctl("api", "/v2/apps/moved/db").stdout)["app"]["instances"] == 0
    cluster.mesosctl("app", "destroy", "/moved/db", "--yes")


def run_a_job(cluster: Cluster) -> None:
    done = cluster.mesosctl("job", "run", "--cmd", "echo out; echo err >&2")

    assert (done.stdout, "err\n" in done.stderr) == ("out\n", True)
    assert ".cpp:" not in done.stderr
    assert "LIBPROCESS" not in done.stderr


def _apply(cluster: Cluster, app: dict[str, Any], *options: str, expect: int = 0) -> str:
    file = cluster.inventory.with_name("differs.json")
    file.write_text(json.dumps(app))
    done = cluster.mesosctl("app", "apply", str(file), "--yes", *(options or ("--stable", "0")), expect=expect)
    return " ".join((done.stdout + done.stderr).split())


def _output(cluster: Cluster, id: str) -> list[str]:
    return cluster.mesosctl("app", "logs", id).stdout.split()
