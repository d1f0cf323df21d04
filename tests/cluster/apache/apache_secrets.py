"""The step of the scenario with Apache Mesos that gives a secret to tasks, and then looks for it everywhere else."""

import base64
import hashlib
import json
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError

from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.security import vault
from tests.cluster.apache.clusters import AGENTS, ROLES
from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually

VALUE = b"nobody-may-read-this-value-1234567890"
DIGEST = hashlib.sha256(VALUE).hexdigest()
PRINT = 'printf %s "$TOKEN" | sha256sum'
SERVE = f"{PRINT}; exec sleep 100000"
SIZE = {"cpus": 0.1, "mem": 32}
SECRETS, VARIABLES = {"token": {"source": "token"}}, {"TOKEN": {"secret": "token"}}
APP = {
    "id": "/secret/app",
    "cmd": SERVE,
    **SIZE,
    "secrets": SECRETS,
    "env": VARIABLES,
    "healthChecks": [{"protocol": "COMMAND", "command": {"value": "true"}, "delaySeconds": 0}],
}
POD = {
    "id": "/secret/pod",
    "secrets": SECRETS,
    "environment": VARIABLES,
    "containers": [{"name": "only", "resources": SIZE, "exec": {"command": {"shell": SERVE}}}],
}
JOB = {"id": "secret.job", "run": {"cmd": PRINT, **SIZE, "secrets": SECRETS, "env": VARIABLES}}

OF_BOTH = "/state /flags /metrics/snapshot /files/debug GET_STATE GET_TASKS GET_EXECUTORS GET_FRAMEWORKS GET_OPERATIONS"
OF_MASTER = f"{OF_BOTH} /state-summary /tasks /frameworks /slaves /roles GET_AGENTS"
OF_AGENT = f"{OF_BOTH} /containers /monitor/statistics /containerizer/debug GET_CONTAINERS"
OF_MARATHON = "/v2/groups /v2/tasks /v2/pods/::status /v2/queue /v2/deployments /v2/info /v2/secrets /v1/jobs /metrics"
LOGS = """journalctl --all --output=cat
find /var/log/mesos /var/lib/mesos* -type f \\( -path '/var/log/*' -o -name 'std*' \\) -exec cat {} +"""

LEAKS_OF_COMMANDS = {"process list", "operator: agent GET_STATE", "operator: agent GET_EXECUTORS"}
"""An agent copies a command's variables into its executor's description and arguments. The manual says so."""


def deliver_to_a_pod(cluster: Cluster) -> None:
    command = [sys.executable, "-m", "mesosctl", "secret", "set", "token"]
    subprocess.run(command, env=cluster.environment(), input=VALUE, check=True)
    _deploy(cluster, POD)


def deliver_to_commands(cluster: Cluster) -> None:
    assert "process list" in _deploy(cluster, APP)
    cluster.mesosctl("job", "apply", _file(cluster, JOB))
    assert DIGEST in cluster.mesosctl("job", "run", JOB["id"]).stdout

    in_docker = _file(cluster, {**APP, "container": {"type": "DOCKER", "docker": {"image": "nginx"}}})
    assert "would be empty" in cluster.mesosctl("app", "apply", in_docker, "--yes", expect=ExitCode.FAILED).stderr


def _deploy(cluster: Cluster, definition: dict[str, Any]) -> str:
    done = cluster.mesosctl("app", "apply", _file(cluster, definition), "--yes", "--stable", "0")
    eventually(lambda: DIGEST in cluster.mesosctl("app", "logs", definition["id"]).stdout)
    return done.stdout + done.stderr


def leaks(cluster: Cluster) -> set[str]:
    """The places that show the value, as it is or in Base64."""
    logs = ((f"logs of {host}", cluster.sh(host, LOGS).encode()) for host in ROLES)
    processes = (("process list", cluster.sh(host, "ps -eww -o args").encode()) for host in ROLES)
    texts = (*logs, *processes, *_answers(cluster))
    return {place for place, text in texts if VALUE in text or base64.b64encode(VALUE) in text}


def _answers(cluster: Cluster) -> Iterator[tuple[str, bytes]]:
    """What each server tells each login, and a stranger."""
    state = ClusterState(load_inventory(cluster.inventory, require_secrets=False).state_dir)
    passwords = {**vault.read(state).passwords, "stranger": ""}
    tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=state.authorities))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
    (leader,) = cluster.green_status()["masters"]["leaders"]
    servers = [("master", leader, 5050, OF_MASTER), ("Marathon", "h1", 8080, OF_MARATHON)]
    for server, host, port, questions in (*servers, *(("agent", host, 5051, OF_AGENT) for host in AGENTS)):
        for question in questions.split():
            for login in ("operator", "agent", "marathon", "stranger"):
                request = _request(
                    f"https://{cluster.lab.host(host).address}:{port}", question, login, passwords[login]
                )
                try:
                    answer = opener.open(request, timeout=60)
                except HTTPError as refusal:
                    answer = refusal
                with answer:
                    assert answer.status == 200 or login != "operator", (server, question, answer.status)
                    yield f"{login}: {server} {question}", answer.read()


def _request(server: str, question: str, login: str, password: str) -> urllib.request.Request:
    """`question` is a path, or a call of the operator API."""
    headers = {"Content-Type": "application/json", "Accept": "application/json"}
    if password:
        headers["Authorization"] = "Basic " + base64.b64encode(f"{login}:{password}".encode()).decode()
    if question.startswith("/"):
        return urllib.request.Request(server + question, headers=headers)
    return urllib.request.Request(f"{server}/api/v1", json.dumps({"type": question}).encode(), headers)


def _file(cluster: Cluster, definition: dict[str, Any]) -> str:
    path = cluster.inventory.with_name(f"{definition['id'].rpartition('/')[2]}.json")
    path.write_text(json.dumps(definition))
    return str(path)
