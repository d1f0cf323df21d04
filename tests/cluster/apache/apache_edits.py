"""The step of the scenario with Apache Mesos in which `bootstrap` checks edits with a test app and with requests."""

import json
from typing import Any

from mesosctl.errors import ExitCode
from tests.cluster.conftest import Cluster

APP = {
    "id": "/edited",
    "cmd": "exec python3 -m http.server $PORT0",
    "cpus": 0.1,
    "mem": 64,
    "labels": {"HAPROXY_GROUP": "internal", "HAPROXY_0_VHOST": "edited.example.com"},
}


def judge_edits(cluster: Cluster) -> None:
    """A good edit must pass every check, and a harmful one shows that they ran. Leaves the cluster as it was."""
    inventory, definition = cluster.inventory.read_text(), cluster.inventory.with_name("edited.json")
    definition.write_text(json.dumps(APP))
    cluster.mesosctl("app", "apply", str(definition), "--stable", "0")

    cluster.edit(_edit_harmlessly)
    notes = cluster.mesosctl("bootstrap", "--yes").stderr
    assert "not checked" not in notes
    assert "left out" not in notes

    cluster.edit(_edit_harmfully)
    errors = " ".join(cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.FAILED).stderr.split())
    assert "it gets no variable PORT0" in errors
    assert "the ingress answers 403" in errors

    cluster.inventory.write_text(inventory)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("app", "destroy", "/edited", "--yes")
    assert "mesosctl-probe" not in cluster.mesosctl("app", "list").stdout


def _edit_harmlessly(document: dict[str, Any]) -> None:
    document["ingress"]["domains"].append("*.example.org")
    document["marathon"]["flags"] = {"task_launch_timeout": 400000}
    document.setdefault("mesos", {}).setdefault("agent", {})["flags"] = {"gc_delay": "6days"}


def _edit_harmfully(document: dict[str, Any]) -> None:
    document["ingress"]["internal_networks"] = ["100.64.0.0/10"]
    document["marathon"]["flags"] = {"env_vars_prefix": "MARATHON_"}
