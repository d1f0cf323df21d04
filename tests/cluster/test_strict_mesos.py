"""Every command works or refuses beforehand on masters and agents that have only what Apache's have."""

from __future__ import annotations

import ipaddress
import os
import shlex
import subprocess
from pathlib import Path

import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests import recorded, strict_mesos
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of
from tests.conftest import LabFactory
from tests.strict_mesos import forked
from tests.strict_mesos.tour import STEPS, Step

SMALL = {"cpus": 0.1, "mem": 32}
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
DEFINITIONS = {
    "web": {"id": "/web", "cmd": "echo $((6 * 7)) served; exec sleep 10000", **SMALL},
    "db": {
        "id": "/db",
        "cmd": "echo row >>data/rows; exec sleep 10000",
        "container": {"type": "MESOS", "volumes": [VOLUME]},
        **SMALL,
    },
    "unplaceable": {"id": "/unplaceable", "cmd": "true", **SMALL, "mem": 10**7},
    "job": {"id": "dump", "run": {"cmd": "echo $((6 * 7)) dumped", **SMALL}},
}
PROBED = {
    "master /page/agents/unreachable",
    "master /page/agents/usage",
    "master /system/routes",
    "agent /system/routes",
}
"""Routes that commands try in order to learn whether they exist. The 404 of any other may pass for an empty answer."""
PROCESSES = "pgrep -xf 'sleep 10000'; systemctl show -p MainPID zookeeper mesos-master mesos-agent marathon"


def prepare(cluster: Cluster, folder: Path) -> dict[str, str]:
    """Install the stand-in, and write the files that the tour reads. Returns the values of its placeholders."""
    strict_mesos.install(cluster.lab, "h1", folder / "bundles")
    marathon = {"secrets": True, "flags": {"mesos_role": "marathon"}}
    cluster.edit(lambda document: document.update(distribution="preinstalled", secure=True, marathon=marathon))
    # The only host cannot leave, so it gets two more addresses and stands in for the other hosts of dry runs.
    address, second, third = (str(ipaddress.ip_address(cluster.lab.host("h1").address) + step) for step in range(3))
    cluster.sh("h1", f"ip address add {second}/32 dev eth0 && ip address add {third}/32 dev eth0")
    two = yaml.safe_load(cluster.inventory.read_text())
    two["hosts"]["h2"] = {"address": second, "roles": ["agent"]}
    for name, content in {**DEFINITIONS, "two": two}.items():
        (folder / f"{name}.yaml").write_text(yaml.safe_dump(content))
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "colleague"], check=True)
    return {"address": address, "third": third, "key": str(cluster.lab.key)}


def mistake(cluster: Cluster, step: Step, values: dict[str, str]) -> str:
    """Take a step. Returns what is wrong with its result, "" if nothing is."""
    folder, line = cluster.inventory.parent, step.command + step.arguments.format(**values)
    environment = os.environ | {"PASSPHRASE": recorded.PASSPHRASE, "HOME": str(folder)}
    before = cluster.sh("h1", PROCESSES) if step.code == ExitCode.REFUSED else None
    code, printed = forked.mesosctl(shlex.split(line), folder, environment, stdin=line)
    if code != step.code or step.prints not in printed:
        return f"expected {step}, but it ended with {code}:\n{printed}"
    if before and cluster.sh("h1", PROCESSES) != before:
        return f"mesosctl {line} stopped a task or a service before it refused"
    return ""


def test_every_command_works_or_refuses_beforehand(make_lab: LabFactory, tmp_path: Path) -> None:
    with cluster_of(
        make_lab, "strict", {"h1": "zookeeper master marathon agent"}, ImageKind.BAKED, tmp_path
    ) as cluster:
        values = prepare(cluster, tmp_path)
        mistakes = [found for step in STEPS if (found := mistake(cluster, step, values))]
        refused = set(cluster.sh("h1", f"cat {strict_mesos.REFUSED}").splitlines())
        mistakes += [f"Apache Mesos lacks the route: {route}" for route in refused - PROBED]
        assert not mistakes, "\n".join(mistakes)
        assert refused, "the stand-in has answered our own routes"
